"""Helpers for the Kubernetes suites: kubectl, test steps, waits and log collection.

A suite is a script whose steps run in order. It exits at the first step that fails.
e2e/kubernetes/run.sh prepares the cluster and the environment variables.
"""

import base64
import json
import os
import re
import select
import subprocess
import sys
import threading
import time
from contextlib import contextmanager

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "..", "..", "clients"))
from statements import expect

CHART = os.path.join(HERE, "..", "..", "..", "charts", "millrace")
# The suite's directory for pod logs and, after a failure, a dump of all objects.
RESULTS = os.environ["RESULTS"]
BROKER_IMAGE = os.environ["BROKER_IMAGE"]
OPERATOR_IMAGE = os.environ["OPERATOR_IMAGE"]
__all__ = [
    "BROKER_IMAGE",
    "BROKERS",
    "HERE",
    "OPERATOR",
    "OPERATOR_IMAGE",
    "SYSTEM",
    "Logs",
    "Namespace",
    "CommandError",
    "expect",
    "helm",
    "host_address",
    "install",
    "kubectl",
    "load_image",
    "operator_metrics",
    "operator_writes",
    "run",
    "signal",
    "step",
    "wait_until",
]
MILLRACE_PODS = "app.kubernetes.io/name in (millrace, millrace-operator, millrace-gateway)"
SYSTEM = "millrace-system"
BROKERS = "app.kubernetes.io/component=broker"
OPERATOR = "app.kubernetes.io/component=operator"
# Where a tool's pod mounts the Secret of a KafkaUser.
USER_DIRECTORY = "/etc/kafka-user"
# A resource's `template` that shortens the start of its JVMs.
QUICK_JVM = {
    "podOverrides": {
        "spec": {
            "containers": [
                {
                    "name": "main",
                    "env": [{"name": "JDK_JAVA_OPTIONS", "value": "-XX:TieredStopAtLevel=1"}],
                }
            ]
        }
    }
}


class CommandError(Exception):
    """A command exited with an error. The message includes its output."""


def run(*command, stdin=None, timeout_s=120):
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout_s)
    if result.returncode:
        raise CommandError(
            f"{' '.join(command[:6])}: {result.stderr.strip() or result.stdout.strip()}"
        )
    return result.stdout


def kubectl(*arguments, stdin=None):
    return run("kubectl", *arguments, stdin=stdin)


def helm(*arguments):
    return run("helm", *arguments)


def install(*options):
    """Installs or upgrades the operator with Helm."""
    helm(
        "upgrade",
        "--install",
        "millrace",
        CHART,
        "--namespace",
        SYSTEM,
        "--create-namespace",
        *options,
    )


def load_image(name):
    """Builds the optional image millrace/NAME and copies it to the nodes."""
    image = run(os.path.join(HERE, "../../../tools/images.sh"), name, timeout_s=900).strip()
    run(os.path.join(HERE, "../cluster.sh"), "load", image, timeout_s=600)


def host_address():
    """Returns the address at which pods reach servers on the host."""
    gateways = "{{range .IPAM.Config}}{{.Gateway}} {{end}}"
    output = run("docker", "network", "inspect", "kind", "--format", gateways)
    return next(address for address in output.split() if "." in address)


def operator_metrics(pod=None):
    """Returns the metrics page of an operator, by default of the one that holds the lease."""
    holder = "jsonpath={.spec.holderIdentity}"
    pod = pod or kubectl("get", "lease", "millrace", "--namespace", SYSTEM, "-o", holder)
    return kubectl("get", "--raw", f"/api/v1/namespaces/{SYSTEM}/pods/{pod}:8080/proxy/metrics")


def operator_writes(pod=None):
    """Returns the number of an operator's write requests, excluding those for its lease."""
    pattern = r"^millrace_operator_writes_total\{.*\} (\d+)$"
    return sum(map(int, re.findall(pattern, operator_metrics(pod), re.MULTILINE)))


def signal(pod, name):
    """Sends a signal to a pod's first container from its node, because the images have no shell."""
    status = pod["status"]["containerStatuses"][0]
    container_id = status["containerID"].rpartition("/")[2]
    script = (
        f"kill -{name} $(grep -l {container_id} /proc/[0-9]*/cgroup 2>/dev/null | cut -d / -f 3)"
    )
    subprocess.run(
        ["docker", "exec", pod["spec"]["nodeName"], "sh", "-c", script],
        check=True,
        capture_output=True,
    )


def wait_until(description, probe, timeout_s=60, interval_s=0.25):
    """Polls `probe` until it returns a truthy value, and returns that value.

    A CommandError, or a string that starts with "not ", also means that the condition is not met
    yet. The last such result appears in the timeout message.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            value = probe()
        except CommandError as error:
            value = f"not available: {error}"
        if value and not (isinstance(value, str) and value.startswith("not ")):
            return value
        if time.monotonic() > deadline:
            raise AssertionError(
                f"timed out after {timeout_s} s waiting until {description}; last result: {value!r}"
            )
        time.sleep(interval_s)


def step(description):
    """Runs the decorated function at once as a test step, and exits if it raises.

    The function may return a measurement, which is printed with the result.
    """

    def run_step(body):
        started = time.monotonic()
        try:
            measurement = body()
        except Exception as error:  # Any exception fails the step.
            kind = "" if isinstance(error, AssertionError) else f"{type(error).__name__}: "
            print(f"FAIL {description}: {kind}{error}", flush=True)
            save_diagnostics()
            print(f"logs and objects are in {RESULTS}", flush=True)
            sys.exit(1)
        print(
            f"ok {description}, {time.monotonic() - started:.1f} "
            f"s{f': {measurement}' if measurement else ''}",
            flush=True,
        )
        return body

    return run_step


@contextmanager
def background(command, pattern, timeout_s=30):
    """Runs a command during the `with` block. Yields the match of `pattern` in its first line."""
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        has_output = select.select([process.stdout], [], [], timeout_s)[0]
        line = process.stdout.readline() if has_output else f"no output in {timeout_s} s"
        if not (found := re.search(pattern, line)):
            raise CommandError(f"{' '.join(command)}: {line.strip()}")
        yield found[0]
    finally:
        process.kill()
        process.wait()


def save_diagnostics():
    kinds = (
        "kafka,pods,jobs,statefulsets,deployments,services,configmaps,"
        "persistentvolumeclaims,poddisruptionbudgets,networkpolicies,leases"
    )
    for name, arguments in {
        "objects.yaml": ["get", kinds, "-A", "-o", "yaml"],
        "secrets.txt": ["get", "secrets", "-A", "--show-labels"],
        "events.txt": ["get", "events", "-A", "--sort-by=.lastTimestamp"],
        "pods.txt": ["describe", "pods", "-A", "-l", MILLRACE_PODS],
        "nodes.txt": ["describe", "nodes"],
    }.items():
        try:
            text = kubectl(*arguments)
        except (CommandError, subprocess.TimeoutExpired) as error:
            text = str(error)
        with open(os.path.join(RESULTS, name), "w") as file:
            file.write(text)


class Namespace:
    """A new namespace for a suite. A leftover one from an earlier run is deleted first."""

    def __init__(self, name):
        self.name = name
        kubectl("delete", "namespace", name, "--ignore-not-found", "--wait=true")
        kubectl("create", "namespace", name)
        # All pods must satisfy the strictest Pod Security Standard.
        kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")

    def kubectl(self, *arguments, stdin=None):
        return kubectl("--namespace", self.name, *arguments, stdin=stdin)

    def apply(self, manifest):
        return self.kubectl("apply", "-f", "-", stdin=manifest)

    def apply_resource(self, kind, name, spec):
        resource = {"apiVersion": "millrace.dev/v1", "kind": kind, "metadata": {"name": name}}
        return self.apply(json.dumps(resource | {"spec": spec}))

    def patch(self, kind, name, patch, *options):
        return self.kubectl("patch", kind, name, "--type=merge", "-p", json.dumps(patch), *options)

    def exists(self, kind, name):
        return bool(self.kubectl("get", kind, name, "--ignore-not-found", "-o", "name"))

    def secret(self, name):
        """Returns the decoded values of a Secret, as bytes."""
        values = self.get("secret", name).get("data", {})
        return {key: base64.b64decode(value) for key, value in values.items()}

    def get(self, kind, name=None, selector=None):
        """Returns the named object, or a list of all objects that match the selector."""
        arguments = [name] if name else ["--selector", selector or ""]
        found = json.loads(self.kubectl("get", kind, *arguments, "-o", "json"))
        return found if name else found["items"]

    def ready(self, kind, name):
        """Returns the Ready condition, or status Unknown if it is for an older generation."""
        resource = self.get(kind, name)
        conditions = {c["type"]: c for c in resource.get("status", {}).get("conditions", [])}
        ready = conditions.get("Ready", {})
        is_current = ready.get("observedGeneration") == resource["metadata"]["generation"]
        return ready if is_current else {"status": "Unknown", "message": "not reconciled yet"}

    def await_ready(self, kind, name, timeout_s=180):
        def probe():
            ready = self.ready(kind, name)
            return ready["status"] == "True" or f"not ready: {ready}"

        wait_until(f"{kind} {self.name}/{name} is ready", probe, timeout_s)

    def await_reason(self, kind, name, reason, timeout_s=60):
        """Waits until the Ready condition is false for this reason, and returns its message."""

        def probe():
            ready = self.ready(kind, name)
            is_met = (ready["status"], ready.get("reason")) == ("False", reason)
            return ready if is_met else f"not yet: {ready}"

        description = f"{kind} {self.name}/{name} reports {reason}"
        return wait_until(description, probe, timeout_s)["message"]

    def listener(self, cluster, name):
        """Returns the status of a listener."""
        listeners = self.get("kafkacluster", cluster)["status"]["listeners"]
        return {listener["name"]: listener for listener in listeners}[name]

    def incarnations(self, cluster):
        """Returns a value for each broker pod that changes when the pod or a container restarts."""
        return {
            pod["metadata"]["name"]: (
                pod["metadata"]["uid"],
                sum(it["restartCount"] for it in pod["status"].get("containerStatuses", [])),
            )
            for pod in self.get("pods", selector=f"{BROKERS},app.kubernetes.io/instance={cluster}")
        }

    def restarted(self, cluster, before):
        """Returns the pods that have restarted since `incarnations` returned `before`."""
        now = self.incarnations(cluster)
        return sorted(pod for pod in before if now.get(pod) != before[pod])

    @contextmanager
    def port_forward(self, pod, port):
        """Yields a loopback address that leads to a pod's port. A reset connection ends it."""
        command = ["kubectl", "--namespace", self.name, "port-forward", pod, f":{port}"]
        with background(command, r"127\.0\.0\.1:\d+") as address:
            yield address

    def uids(self, selector):
        return {
            pod["metadata"]["name"]: pod["metadata"]["uid"]
            for pod in self.get("pods", selector=selector)
        }

    def start(self, name, tool, *arguments, node=None, secret=None):
        """Starts a pod that runs a Kafka tool from the broker image, optionally on a given node.

        The tool takes its client settings from `secret`, which is the Secret of a KafkaUser.
        """
        if secret:
            arguments += ("--command-config", f"{USER_DIRECTORY}/client.properties")
        script = f"/opt/millrace/bin/{tool}.sh"
        self.run(name, BROKER_IMAGE, script, *arguments, node=node, secret=secret)

    def run(self, name, image, *command, node=None, secret=None):
        """Starts a pod that runs one command and can write only to /tmp."""
        volumes = [{"name": "tmp", "emptyDir": {}}]
        mounts = [{"name": "tmp", "mountPath": "/tmp"}]
        if secret:
            volumes.append({"name": "user", "secret": {"secretName": secret}})
            mounts.append({"name": "user", "mountPath": USER_DIRECTORY})
        self.kubectl("delete", "pod", name, "--ignore-not-found", "--wait=true")
        security_context = {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
        self.apply(
            json.dumps(
                {
                    "apiVersion": "v1",
                    "kind": "Pod",
                    "metadata": {"name": name},
                    "spec": {
                        **({"nodeName": node} if node else {}),
                        "restartPolicy": "Never",
                        "automountServiceAccountToken": False,
                        "terminationGracePeriodSeconds": 5,
                        "securityContext": {
                            "runAsNonRoot": True,
                            "seccompProfile": {"type": "RuntimeDefault"},
                        },
                        "volumes": volumes,
                        "containers": [
                            {
                                "name": "tool",
                                "image": image,
                                "imagePullPolicy": "IfNotPresent",
                                "securityContext": security_context,
                                "volumeMounts": mounts,
                                "command": [*map(str, command)],
                            }
                        ],
                    },
                }
            )
        )

    def admin_tool(self, pod, name, *arguments):
        """Runs a Kafka tool in a broker's pod as a super user, whatever the listeners are."""
        config = ["--command-config", "/etc/millrace/config/admin.properties"]
        return self.tool(pod, name, *arguments, *config, port=9646)

    def tool(self, pod, name, *arguments, port=9092):
        """Runs a Kafka tool in a broker's pod, which avoids a pod start. Returns its output."""
        bootstrap_option = ["--bootstrap-server", f"localhost:{port}"]
        return self.kubectl(
            "exec",
            pod,
            "--container",
            "broker",
            "--",
            f"/opt/millrace/bin/{name}.sh",
            *map(str, arguments),
            *bootstrap_option,
        )

    @contextmanager
    def load(self, topic, bootstrap, pod, rate=100, keys=None):
        """Produces with acks=all during the `with` block, from the node of the broker pod `pod`.

        The records cycle through `keys` different keys, if that is given.
        Afterward, asserts that no send failed and that every acknowledged record can be read.
        """
        node = self.get("pod", pod)["spec"]["nodeName"]
        self.start(
            topic,
            "kafka-verifiable-producer",
            "--bootstrap-server",
            bootstrap,
            "--topic",
            topic,
            "--throughput",
            rate,
            "--acks",
            -1,
            *(["--repeating-keys", keys] if keys else []),
            node=node,
        )
        wait_until("the producer is sending", lambda: len(self.events_of(topic)) > rate)
        yield
        events = self.events_of(topic)
        expect(
            "failed sends",
            [],
            [event for event in events if event["name"] == "producer_send_error"][:5],
        )
        self.kubectl("delete", "pod", topic, "--grace-period=1")
        ends = self.tool(pod, "kafka-get-offsets", "--topic", topic).split()
        acknowledged = {
            event["value"] for event in events if event["name"] == "producer_send_success"
        }
        assert len(acknowledged) > rate, f"only {len(acknowledged)} records were acknowledged"
        read = self.consume(topic, sum(int(end.rpartition(":")[2]) for end in ends), bootstrap)
        expect("lost acknowledged records", [], sorted(acknowledged - set(read))[:5])

    def events_of(self, name):
        """Returns the JSON events that a verifiable producer or consumer has printed so far."""
        return [
            json.loads(line)
            for line in self.kubectl("logs", name).splitlines()
            if line.startswith("{")
        ]

    def await_success(self, name, timeout_s=120):
        def probe():
            phase = self.get("pod", name)["status"]["phase"]
            return phase if phase in ("Succeeded", "Failed") else f"not finished: {phase}"

        phase = wait_until(f"pod {self.name}/{name} finishes", probe, timeout_s)
        assert phase == "Succeeded", (
            f"pod {self.name}/{name} failed: {self.kubectl('logs', name, '--tail=5')}"
        )

    def produce(self, topic, count, bootstrap, name="producer", secret=None):
        """Produces `count` records with acks=all, and returns how many were acknowledged."""
        self.start(
            name,
            "kafka-verifiable-producer",
            "--bootstrap-server",
            bootstrap,
            "--topic",
            topic,
            "--max-messages",
            count,
            "--acks",
            -1,
            # Give each record a distinct key, because compacted topics require keys.
            "--repeating-keys",
            count,
            secret=secret,
        )
        self.await_success(name)
        return len(
            [event for event in self.events_of(name) if event["name"] == "producer_send_success"]
        )

    def consume(self, topic, count, bootstrap, name="consumer", secret=None, group=None):
        """Returns the first `count` records of a topic."""
        self.start(
            name,
            "kafka-console-consumer",
            "--bootstrap-server",
            bootstrap,
            "--topic",
            topic,
            "--from-beginning",
            "--max-messages",
            count,
            "--timeout-ms",
            60000,
            *(["--group", group] if group else []),
            secret=secret,
        )
        self.await_success(name)
        # The pod's log mixes the tool's summary line from stderr with the records.
        return [
            line
            for line in self.kubectl("logs", name).splitlines()
            if not line.startswith("Processed a total of ")
        ]


class Logs(threading.Thread):
    """Streams the log of every Millrace container, even a short-lived one, to a file in RESULTS."""

    # Use a Go template, because jsonpath output fails on the second pod of a watch.
    CONTAINERS = "{{range .status.%s}}{{if .containerID}} {{.name}}={{.containerID}}{{end}}{{end}}"
    FIELDS = (
        "{{.metadata.namespace}} {{.metadata.name}}"
        + CONTAINERS % "initContainerStatuses"
        + CONTAINERS % "containerStatuses"
        + '{{"\\n"}}'
    )

    def __init__(self):
        super().__init__(daemon=True)
        self.directory = os.path.join(RESULTS, "logs")
        os.makedirs(self.directory, exist_ok=True)
        self.followed = {}
        self.start()

    def run(self):
        while True:
            # The API server closes watches periodically, so restart the watch when it exits.
            watch = subprocess.Popen(
                [
                    "kubectl",
                    "get",
                    "pods",
                    "-A",
                    "-l",
                    MILLRACE_PODS,
                    "--watch",
                    "-o",
                    f"go-template={self.FIELDS}",
                ],
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                text=True,
            )
            for line in watch.stdout:
                namespace, pod, *containers = line.split()
                for name, _, container_id in (container.partition("=") for container in containers):
                    if container_id and container_id not in self.followed:
                        self.follow(namespace, pod, name, container_id)
            time.sleep(0.5)

    def follow(self, namespace, pod, container, container_id):
        path = os.path.join(
            self.directory, f"{namespace}.{pod}.{container}.{container_id[-8:]}.log"
        )
        with open(path, "w") as file:
            self.followed[container_id] = subprocess.Popen(
                [
                    "kubectl",
                    "logs",
                    "--follow",
                    "--namespace",
                    namespace,
                    pod,
                    "--container",
                    container,
                ],
                stdout=file,
                stderr=subprocess.DEVNULL,
            )

    def check(self):
        """Asserts that every WARN and ERROR line matches a pattern in explained.txt."""
        with open(os.path.join(HERE, "explained.txt")) as lines:
            explained = [
                re.compile(line.partition(" | ")[0])
                for line in lines
                if line.strip() and not line.startswith("#")
            ]
        problems = []
        for name in sorted(os.listdir(self.directory)):
            with open(os.path.join(self.directory, name), errors="replace") as log:
                problems += [
                    f"{name}: {line.strip()}"
                    for line in log
                    if is_warning_or_error(line) and not any(p.search(line) for p in explained)
                ]
        assert self.followed, "no container logs were collected"
        assert not problems, f"{len(problems)} unexplained lines, starting with:\n" + "\n".join(
            problems[:10]
        )
        return f"{len(self.followed)} containers checked"


def is_warning_or_error(line):
    """A line that is not a JSON log entry, such as a panic message, counts as an error."""
    try:
        return json.loads(line)["level"] in ("WARN", "ERROR")
    except (ValueError, KeyError, TypeError):
        return bool(line.strip())
