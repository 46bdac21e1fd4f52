#!/usr/bin/env python3
"""Tests the CRDs' rules and defaults, and the chart's admission policy, against a real API server.

Applies the manifests in operator/tests/refused and the examples, and compares each result with the
expected one. No cluster is needed: node/programs.sh builds etcd, kube-apiserver, kubectl and
helm, which run briefly in a temporary directory.
"""

import json
import pathlib
import secrets
import socket
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
CASES_DIR = ROOT / "operator/tests/refused"
KINDS = ",".join(path.stem for path in (ROOT / "crds").glob("*.yaml"))
START_TIMEOUT_S = 60
POLICY_TIMEOUT_S = 30


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class ApiServer:
    """Runs etcd and a kube-apiserver with a single admin token."""

    def __init__(self, directory, programs):
        self.directory, self.programs, self.running = (
            pathlib.Path(directory),
            pathlib.Path(programs),
            [],
        )
        etcd, peer, port, token = free_port(), free_port(), free_port(), secrets.token_hex(16)
        (self.directory / "tokens").write_text(f'{token},admin,admin,"system:masters"\n')
        key = self.directory / "key.pem"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        self.start(
            "etcd",
            "--data-dir",
            self.directory / "etcd",
            "--unsafe-no-fsync",
            "--log-level=error",
            f"--listen-client-urls=http://127.0.0.1:{etcd}",
            f"--advertise-client-urls=http://127.0.0.1:{etcd}",
            f"--listen-peer-urls=http://127.0.0.1:{peer}",
            f"--initial-advertise-peer-urls=http://127.0.0.1:{peer}",
            f"--initial-cluster=default=http://127.0.0.1:{peer}",
        )
        self.start(
            "kube-apiserver",
            f"--etcd-servers=http://127.0.0.1:{etcd}",
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            f"--cert-dir={self.directory}",
            f"--token-auth-file={self.directory}/tokens",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.0.0.0/24",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--disable-admission-plugins=ServiceAccount",
        )
        self.arguments = [
            f"--server=https://127.0.0.1:{port}",
            f"--token={token}",
            "--insecure-skip-tls-verify",
            f"--cache-dir={self.directory}/cache",
        ]
        deadline = time.monotonic() + START_TIMEOUT_S
        while self.kubectl("get", "namespace", "default")[0]:
            exited = [process.args[0] for process in self.running if process.poll() is not None]
            if exited or time.monotonic() > deadline:
                raise AssertionError(
                    f"the API server did not start within {START_TIMEOUT_S} s; exited processes: "
                    f"{exited}\n" + (self.directory / "kube-apiserver.log").read_text()[-3000:]
                )
            time.sleep(0.2)

    def start(self, program, *arguments):
        with open(self.directory / f"{program}.log", "w") as log:
            self.running.append(
                subprocess.Popen([self.programs / program, *arguments], stdout=log, stderr=log)
            )

    def stop(self):
        for process in reversed(self.running):
            process.terminate()
            process.wait()

    def kubectl(self, *arguments, stdin=None):
        """Runs kubectl, and returns its exit code and combined output."""
        result = subprocess.run(
            [self.programs / "kubectl", *self.arguments, *arguments],
            input=stdin,
            capture_output=True,
            text=True,
            env={"HOME": str(self.directory)},
        )
        return result.returncode, result.stdout + result.stderr

    def kubectl_ok(self, *arguments, stdin=None):
        code, output = self.kubectl(*arguments, stdin=stdin)
        assert not code, f"kubectl {' '.join(map(str, arguments))}: {output}"
        return output


def cases(path):
    """Yields (manifest, expected error, manifest to apply first, expected spec) for each case."""
    for document in path.read_text().split("---\n"):
        directives = dict(
            line[2:].split(": ", 1)
            for line in document.splitlines()
            if line.startswith(("# says: ", "# before: ", "# becomes: "))
        )
        yield (
            document,
            directives.get("says"),
            directives.get("before"),
            json.loads(directives.get("becomes", "{}")),
        )


def differences(expected, actual):
    """Lists where `actual` differs from `expected`, ignoring fields that `expected` omits.

    Lists are compared item by item. An expected null means that the field must be absent.
    """
    if isinstance(expected, dict) and isinstance(actual, dict):
        return [
            f".{name}{difference}"
            for name, value in expected.items()
            for difference in differences(value, actual.get(name))
        ]
    if isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        return [
            f"[{index}]{difference}"
            for index, value in enumerate(expected)
            for difference in differences(value, actual[index])
        ]
    return [] if expected == actual else [f": {actual!r} instead of {expected!r}"]


def check_case(server, document, expected_error, before, expected_spec):
    """Applies one manifest. Returns a description of the problem, or None if it behaves as
    expected.
    """
    server.kubectl_ok("delete", KINDS, "--all")
    if before:
        server.kubectl_ok("apply", "-f", "-", stdin=before)
    code, output = server.kubectl("apply", "-f", "-", "-o", "json", stdin=document)
    if expected_error:
        return (
            None
            if code and expected_error in output
            else f"expected: {expected_error}\ngot: {output}"
        )
    if code:
        return f"rejected: {output}"
    mismatches = differences(expected_spec, json.loads(output).get("spec", {}))
    return f"spec{', spec'.join(mismatches)}" if mismatches else None


def main():
    programs = subprocess.run(
        [HERE / "node/programs.sh", "etcd", "kube-apiserver", "kubectl", "helm"],
        check=True,
        stdout=subprocess.PIPE,
        text=True,
    ).stdout.strip()
    with tempfile.TemporaryDirectory(prefix="millrace-definitions-") as directory:
        server = ApiServer(directory, programs)
        try:
            # Use client-side apply, as users do. It copies each CRD into a size-limited annotation.
            server.kubectl_ok("apply", "-f", ROOT / "crds")
            server.kubectl_ok(
                "wait", "--for=condition=Established", "--timeout=30s", "-f", ROOT / "crds"
            )
            problems, count = [], 0
            for path in sorted(CASES_DIR.glob("*.yaml")) + sorted(
                (ROOT / "manifests/examples").rglob("*.yaml")
            ):
                for document, *expected in cases(path):
                    count += 1
                    problem = check_case(server, document, *expected)
                    if problem:
                        problems.append(
                            f"{path.name}: {document.strip().splitlines()[-1]}\n{problem}"
                        )
            check_kubectl_features(server)
            check_admission_policy(server)
        finally:
            server.stop()
    print("\n\n".join(problems))
    print(f"definitions: {count - len(problems)} passed, {len(problems)} failed")
    return bool(problems)


def check_kubectl_features(server):
    """Checks short names, the category, printer columns, `kubectl scale` and `kubectl explain`."""
    server.kubectl_ok("delete", KINDS, "--all")
    server.kubectl_ok("apply", "-f", ROOT / "manifests/examples/cluster.yaml")
    assert "BOOTSTRAP" in server.kubectl_ok("get", "kc"), "the BOOTSTRAP column is missing"
    assert "demo" in server.kubectl_ok("get", "kafka"), "clusters are not in the category"
    for replicas in ("5", "3"):
        server.kubectl_ok("scale", "kafkacluster/demo", f"--replicas={replicas}")
        actual = server.kubectl_ok("get", "kc", "demo", "-o", "jsonpath={.spec.replicas}")
        assert actual == replicas, f"kubectl scale set spec.replicas to {actual}, not {replicas}"
    assert "log.retention.hours" in server.kubectl_ok("explain", "kafkacluster.spec.config"), (
        "kubectl explain does not describe spec.config"
    )


def overrides(**pod_spec):
    """Returns the spec of a cluster or a pool with these fields in its podOverrides."""
    return {"template": {"podOverrides": {"spec": pod_spec}}}


def broker(**fields):
    return overrides(containers=[{"name": "broker", **fields}])


def pool(name, spec):
    return {"name": name, "replicas": 1, "storage": {"size": "1Gi"}, **spec}


def policy_cases():
    """Yields a cluster's spec and a part of the expected error, or None if the spec is valid."""
    host_network = overrides(hostNetwork=True)
    privileged = {"securityContext": {"privileged": True}}
    yield host_network, "remove spec.template.podOverrides.spec.hostNetwork, or ask an admin"
    yield overrides(hostPID=True, hostIPC=True), "hostPID, spec.template.podOverrides.spec.hostIPC"
    yield overrides(volumes=[{"name": "root", "hostPath": {"path": "/"}}]), "volumes[root].hostPath"
    yield overrides(volumes=[{"name": "share", "nfs": {}}]), "must be of type configMap"
    yield overrides(serviceAccountName="admin"), "spec.serviceAccountName"
    yield overrides(serviceAccount="admin"), "spec.serviceAccount,"
    yield broker(**privileged), "containers[broker].securityContext.privileged"
    yield overrides(initContainers=[{"name": "tune", **privileged}]), "initContainers[tune]"
    yield broker(securityContext={"capabilities": {"add": ["CHOWN", "BPF"]}}), "add[BPF], or"
    yield broker(ports=[{"containerPort": 1}, {"hostPort": 2}]), "[broker].ports[].hostPort"
    yield {"pools": [pool("a", {}), pool("b", host_network)]}, "spec.pools[b].template"
    yield {"pools": [pool("a", {}), pool("b", broker())], **host_network}, "remove spec.template"

    yield {}, None
    yield {"template": {"podOverrides": {}}}, None
    yield overrides(hostNetwork=False, serviceAccountName="events", serviceAccount=""), None
    yield overrides(volumes=[{"name": "a", "emptyDir": {}}, {"name": "b", "secret": {}}]), None
    yield overrides(volumes=[{"name": "config", "hostPath": None}]), None
    yield broker(securityContext={"privileged": False, "capabilities": {"add": ["CHOWN"]}}), None
    yield broker(ports=[{"containerPort": 1, "hostPort": 0}]), None
    # No pool uses the cluster's template.
    yield {"pools": [pool("a", {"template": {}})], **host_network}, None
    # The operator merges these items, and the second removes the field.
    containers = [{"name": "a", **privileged}, {"name": "a", "securityContext": None}]
    yield overrides(containers=containers), None

    for junk in [None, 0, 1.5, "", False, [], [None, 1, [], {}, {"name": []}], {}, {"a": 1}]:
        contexts = [
            junk,
            {"privileged": junk, "capabilities": junk},
            {"capabilities": {"add": junk}},
        ]
        specs = [
            {"template": {"podOverrides": {"metadata": junk, "spec": junk}}},
            overrides(hostPID=junk, serviceAccountName=junk, volumes=junk, containers=junk),
            overrides(volumes=[junk, {"name": junk}], initContainers=[junk, {"name": junk}]),
            broker(ports=junk),
            broker(ports=[junk, {"name": junk, "hostPort": junk}]),
            *(broker(securityContext=context) for context in contexts),
        ]
        yield {"pools": [pool(f"p{index}", spec) for index, spec in enumerate(specs)]}, None


def check_admission_policy(server):
    """Checks the chart's policy for podOverrides, installed with watchNamespace=shop."""

    def create(spec, *options, name="events", namespace="shop"):
        metadata = {"name": name, "namespace": namespace}
        cluster = {"apiVersion": "millrace.dev/v1", "kind": "KafkaCluster", "metadata": metadata}
        manifest = json.dumps({**cluster, "spec": spec})
        return server.kubectl("create", "-f", "-", *options, stdin=manifest)

    host_network, dry_run = overrides(hostNetwork=True), "--dry-run=server"
    server.kubectl_ok("create", "namespace", "shop")
    code, output = create(host_network, name="old")
    assert not code, f"a privileged template was rejected without the policy: {output}"

    helm = [server.programs / "helm", "template", "millrace", ROOT / "charts/millrace"]
    options = ["--show-only=templates/admission-policy.yaml", "--set=watchNamespace=shop"]
    policy = subprocess.check_output([*helm, *options], text=True)
    # Turn errors in the expressions into rejections, so that the cases detect them.
    assert "failurePolicy: Ignore" in policy, "the policy does not ignore evaluation errors"
    policy = policy.replace("failurePolicy: Ignore", "failurePolicy: Fail")
    server.kubectl_ok("apply", "-f", "-", stdin=policy)
    deadline = time.monotonic() + POLICY_TIMEOUT_S
    while not create(host_network, dry_run)[0]:
        assert time.monotonic() < deadline, f"the policy had no effect after {POLICY_TIMEOUT_S} s"
        time.sleep(0.2)

    for spec, expected_error in policy_cases():
        code, output = create(spec, dry_run)
        is_as_expected = code and expected_error in output if expected_error else not code
        assert is_as_expected, f"{json.dumps(spec)}\nexpected: {expected_error}\ngot: {output}"

    code, output = create(host_network, dry_run, namespace="default")
    assert not code, f"the policy applies outside watchNamespace: {output}"
    patch = ["patch", "--namespace=shop", "kafkacluster/old", "--type=merge", "--patch"]
    server.kubectl_ok(*patch, json.dumps({"metadata": {"finalizers": ["example.com/keep"]}}))
    code, output = server.kubectl(*patch, json.dumps({"spec": overrides(hostPID=True)}))
    assert code and "hostPID" in output, f"an update added a privilege: {output}"
    server.kubectl_ok(*patch, json.dumps({"spec": overrides(hostNetwork=None)}))


if __name__ == "__main__":
    sys.exit(main())
