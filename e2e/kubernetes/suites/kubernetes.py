"""What the suites share: kubectl, steps, waits that say what they waited for, and the logs of every pod of ours, kept and judged.

A suite is a program: its steps follow each other, and it ends with the first that fails. What it needs stands in e2e/kubernetes/run.sh.
"""

import json
import os
import re
import subprocess
import sys
import threading
import time
from contextlib import contextmanager

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "..", "..", "clients"))
from statements import expect

CHART = os.path.join(HERE, "..", "..", "..", "charts", "millrace")
# Logs and, after a failure, all objects: run.sh names a folder for each suite.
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
    "Refused",
    "expect",
    "helm",
    "install",
    "kubectl",
    "run",
    "step",
    "until",
]
OURS = "app.kubernetes.io/name in (millrace, millrace-operator)"
SYSTEM = "millrace-system"
BROKERS = "app.kubernetes.io/component=broker"
OPERATOR = "app.kubernetes.io/component=operator"


class Refused(Exception):
    """A program said no; what it said."""


def run(*command, given=None, patience_s=120):
    done = subprocess.run(command, input=given, capture_output=True, text=True, timeout=patience_s)
    if done.returncode:
        raise Refused(f"{' '.join(command[:6])}: {done.stderr.strip() or done.stdout.strip()}")
    return done.stdout


def kubectl(*arguments, given=None):
    return run("kubectl", *arguments, given=given)


def helm(*arguments):
    return run("helm", *arguments)


def install(*options):
    """The operator, or another release of it."""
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


def until(what, look, patience_s=60, every_s=0.25):
    """Returns what `look` does once that is true. It may raise Refused meanwhile, or return a text that begins with `not`: why it is not so yet."""
    deadline = time.monotonic() + patience_s
    while True:
        try:
            seen = look()
        except Refused as refusal:
            seen = f"not answered: {refusal}"
        if seen and not (isinstance(seen, str) and seen.startswith("not ")):
            return seen
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {patience_s} s: {what}; last seen: {seen!r}")
        time.sleep(every_s)


def step(statement):
    """Decorates a body that holds if it returns. What it returns is a figure worth showing."""

    def judge(body):
        began = time.monotonic()
        try:
            figure = body()
        except Exception as why:  # whatever it is, it is why the step fails
            kind = "" if isinstance(why, AssertionError) else f"{type(why).__name__}: "
            print(f"FAIL {statement}: {kind}{why}", flush=True)
            keep_objects()
            print(f"logs and objects are in {RESULTS}", flush=True)
            sys.exit(1)
        print(
            f"ok {statement}, {time.monotonic() - began:.1f} s{f': {figure}' if figure else ''}",
            flush=True,
        )
        return body

    return judge


def keep_objects():
    kinds = "kafkaclusters,kafkatopics,pods,statefulsets,deployments,services,configmaps,persistentvolumeclaims,poddisruptionbudgets,networkpolicies,leases"
    for name, arguments in {
        "objects.yaml": ["get", kinds, "-A", "-o", "yaml"],
        "events.txt": ["get", "events", "-A", "--sort-by=.lastTimestamp"],
        "pods.txt": ["describe", "pods", "-A", "-l", OURS],
        "nodes.txt": ["describe", "nodes"],
    }.items():
        try:
            text = kubectl(*arguments)
        except (Refused, subprocess.TimeoutExpired) as refusal:
            text = str(refusal)
        with open(os.path.join(RESULTS, name), "w") as file:
            file.write(text)


class Namespace:
    """Where a suite works. It is deleted before it is made, if an earlier run left it."""

    def __init__(self, name):
        self.name = name
        kubectl("delete", "namespace", name, "--ignore-not-found", "--wait=true")
        kubectl("create", "namespace", name)
        # What we make has to do with the strictest rules that there are.
        kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")

    def kubectl(self, *arguments, given=None):
        return kubectl("--namespace", self.name, *arguments, given=given)

    def apply(self, manifest):
        return self.kubectl("apply", "-f", "-", given=manifest)

    def get(self, kind, name=None, selector=None):
        """An object, or all that there are."""
        arguments = [name] if name else ["--selector", selector or ""]
        found = json.loads(self.kubectl("get", kind, *arguments, "-o", "json"))
        return found if name else found["items"]

    def ready(self, kind, name):
        """The condition, once it is about the object as it is now."""
        there = self.get(kind, name)
        conditions = {c["type"]: c for c in there.get("status", {}).get("conditions", [])}
        ready = conditions.get("Ready", {})
        is_current = ready.get("observedGeneration") == there["metadata"]["generation"]
        return (
            ready if is_current else {"status": "Unknown", "message": "nobody has looked at it yet"}
        )

    def await_ready(self, kind, name, patience_s=180):
        def look():
            ready = self.ready(kind, name)
            return ready["status"] == "True" or f"not ready: {ready}"

        until(f"{kind} {self.name}/{name} is ready", look, patience_s)

    def uids(self, selector):
        return {
            pod["metadata"]["name"]: pod["metadata"]["uid"]
            for pod in self.get("pods", selector=selector)
        }

    def start(self, name, tool, *arguments, node=None):
        """A pod with one of Kafka's tools, which are in the brokers' image; on any node, or on the one that is named."""
        self.run(name, BROKER_IMAGE, f"/opt/millrace/bin/{tool}.sh", *arguments, node=node)

    def run(self, name, image, *command, node=None):
        """A pod that does one thing, and may write to /tmp only."""
        self.kubectl("delete", "pod", name, "--ignore-not-found", "--wait=true")
        strict = {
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
                        "volumes": [{"name": "tmp", "emptyDir": {}}],
                        "containers": [
                            {
                                "name": "tool",
                                "image": image,
                                "imagePullPolicy": "IfNotPresent",
                                "securityContext": strict,
                                "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
                                "command": [*map(str, command)],
                            }
                        ],
                    },
                }
            )
        )

    def tool(self, pod, name, *arguments):
        """One of Kafka's tools in a broker's own pod, which is quicker than a pod for it; what it prints."""
        where = ["--bootstrap-server", "localhost:9092"]
        return self.kubectl(
            "exec",
            pod,
            "--container",
            "broker",
            "--",
            f"/opt/millrace/bin/{name}.sh",
            *map(str, arguments),
            *where,
        )

    @contextmanager
    def load(self, topic, bootstrap, pod, a_second=100):
        """Records with acks=all while the body runs: none may be refused, and all that were acknowledged are there afterwards. They come from the node of `pod`, a broker's."""
        node = self.get("pod", pod)["spec"]["nodeName"]
        self.start(
            topic,
            "kafka-verifiable-producer",
            "--bootstrap-server",
            bootstrap,
            "--topic",
            topic,
            "--throughput",
            a_second,
            "--acks",
            -1,
            node=node,
        )
        until("records flow", lambda: len(self.events_of(topic)) > a_second)
        yield
        events = self.events_of(topic)
        expect(
            "records refused",
            [],
            [event for event in events if event["name"] == "producer_send_error"][:5],
        )
        self.kubectl("delete", "pod", topic, "--grace-period=1")
        ends = self.tool(pod, "kafka-get-offsets", "--topic", topic).split()
        acknowledged = {
            event["value"] for event in events if event["name"] == "producer_send_success"
        }
        assert len(acknowledged) > a_second, f"only {len(acknowledged)} records were acknowledged"
        read = self.consume(topic, sum(int(end.rpartition(":")[2]) for end in ends), bootstrap)
        expect("acknowledged records that are lost", [], sorted(acknowledged - set(read))[:5])

    def events_of(self, name):
        """What a verifiable producer or consumer has said so far: a line of JSON each."""
        return [
            json.loads(line)
            for line in self.kubectl("logs", name).splitlines()
            if line.startswith("{")
        ]

    def await_end(self, name, patience_s=120):
        def look():
            phase = self.get("pod", name)["status"]["phase"]
            return phase if phase in ("Succeeded", "Failed") else f"not ended: {phase}"

        phase = until(f"pod {self.name}/{name} ends", look, patience_s)
        assert phase == "Succeeded", (
            f"pod {self.name}/{name} failed: {self.kubectl('logs', name, '--tail=5')}"
        )

    def produce(self, topic, count, bootstrap, name="producer"):
        """Returns how many were acknowledged by all replicas that have to."""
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
            # Compacted topics take no record without a key; these have one each.
            "--repeating-keys",
            count,
        )
        self.await_end(name)
        return len(
            [event for event in self.events_of(name) if event["name"] == "producer_send_success"]
        )

    def consume(self, topic, count, bootstrap, name="consumer"):
        """Reads so many from the beginning."""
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
        )
        self.await_end(name)
        # What a tool says about itself is in the same log, anywhere between the records.
        return [
            line
            for line in self.kubectl("logs", name).splitlines()
            if not line.startswith("Processed a total of ")
        ]


class Logs(threading.Thread):
    """Follows the log of every container of ours, also of those that do not live long, into files of RESULTS."""

    # Not jsonpath, which gives up on the second pod.
    CONTAINERS = "{{range .status.%s}}{{if .containerID}} {{.name}}={{.containerID}}{{end}}{{end}}"
    FIELDS = (
        "{{.metadata.namespace}} {{.metadata.name}}"
        + CONTAINERS % "initContainerStatuses"
        + CONTAINERS % "containerStatuses"
        + '{{"\\n"}}'
    )

    def __init__(self):
        super().__init__(daemon=True)
        self.folder = os.path.join(RESULTS, "logs")
        os.makedirs(self.folder, exist_ok=True)
        self.followed = {}
        self.start()

    def run(self):
        while True:
            # The API server ends a watch now and then.
            watch = subprocess.Popen(
                [
                    "kubectl",
                    "get",
                    "pods",
                    "-A",
                    "-l",
                    OURS,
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
                for name, _, identity in (container.partition("=") for container in containers):
                    if identity and identity not in self.followed:
                        self.follow(namespace, pod, name, identity)
            time.sleep(0.5)

    def follow(self, namespace, pod, container, identity):
        path = os.path.join(self.folder, f"{namespace}.{pod}.{container}.{identity[-8:]}.log")
        with open(path, "w") as file:
            self.followed[identity] = subprocess.Popen(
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

    def judge(self):
        """Every WARN and ERROR has to stand in explained.txt, with the reason."""
        with open(os.path.join(HERE, "explained.txt")) as lines:
            explained = [
                re.compile(line.partition(" | ")[0])
                for line in lines
                if line.strip() and not line.startswith("#")
            ]
        amiss = []
        for name in sorted(os.listdir(self.folder)):
            with open(os.path.join(self.folder, name), errors="replace") as log:
                amiss += [
                    f"{name}: {line.strip()}"
                    for line in log
                    if is_worth_a_look(line) and not any(p.search(line) for p in explained)
                ]
        assert self.followed, "no log was followed"
        assert not amiss, f"{len(amiss)} lines, the first of them:\n" + "\n".join(amiss[:10])
        return f"of {len(self.followed)} containers"


def is_worth_a_look(line):
    """A line that is not ours, a panic's say, is as bad as an error."""
    try:
        return json.loads(line)["level"] in ("WARN", "ERROR")
    except (ValueError, KeyError, TypeError):
        return bool(line.strip())
