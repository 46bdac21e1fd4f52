#!/usr/bin/env python3
"""Asks a real API server what it says to the manifests of operator/tests/refused, and to the examples: each message has to be the expected one.

It needs no cluster: node/programs.sh builds etcd, kube-apiserver and kubectl, which run for some seconds in a folder of their own.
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
TABLES = ROOT / "operator/tests/refused"
START_S = 60


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class ApiServer:
    """etcd and a kube-apiserver that lets one token do all."""

    def __init__(self, folder, programs):
        self.folder, self.programs, self.running = pathlib.Path(folder), pathlib.Path(programs), []
        etcd, peer, port, token = free_port(), free_port(), free_port(), secrets.token_hex(16)
        (self.folder / "tokens").write_text(f'{token},admin,admin,"system:masters"\n')
        key = self.folder / "key.pem"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        self.start(
            "etcd",
            "--data-dir",
            self.folder / "etcd",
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
            f"--cert-dir={self.folder}",
            f"--token-auth-file={self.folder}/tokens",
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
            f"--cache-dir={self.folder}/cache",
        ]
        deadline = time.monotonic() + START_S
        while self.kubectl("get", "namespace", "default")[0]:
            gone = [process.args[0] for process in self.running if process.poll() is not None]
            if gone or time.monotonic() > deadline:
                raise AssertionError(
                    f"no API server within {START_S} s; ended: {gone}\n"
                    + (self.folder / "kube-apiserver.log").read_text()[-3000:]
                )
            time.sleep(0.2)

    def start(self, program, *arguments):
        with open(self.folder / f"{program}.log", "w") as log:
            self.running.append(
                subprocess.Popen([self.programs / program, *arguments], stdout=log, stderr=log)
            )

    def stop(self):
        for process in reversed(self.running):
            process.terminate()
            process.wait()

    def kubectl(self, *arguments, given=None):
        """Its exit code, and all that it says."""
        done = subprocess.run(
            [self.programs / "kubectl", *self.arguments, *arguments],
            input=given,
            capture_output=True,
            text=True,
            env={"HOME": str(self.folder)},
        )
        return done.returncode, done.stdout + done.stderr

    def must(self, *arguments, given=None):
        code, said = self.kubectl(*arguments, given=given)
        assert not code, f"kubectl {' '.join(map(str, arguments))}: {said}"
        return said


def cases(path):
    for document in path.read_text().split("---\n"):
        said = dict(
            line[2:].split(": ", 1)
            for line in document.splitlines()
            if line.startswith(("# says: ", "# before: ", "# becomes: "))
        )
        yield document, said.get("says"), said.get("before"), json.loads(said.get("becomes", "{}"))


def lacks(wanted, there):
    """What of `wanted` is otherwise: items of a list are compared one by one, and null is what is not there."""
    if isinstance(wanted, dict) and isinstance(there, dict):
        return [
            f".{name}{what}"
            for name, value in wanted.items()
            for what in lacks(value, there.get(name))
        ]
    if isinstance(wanted, list) and isinstance(there, list) and len(wanted) == len(there):
        return [
            f"[{at}]{what}" for at, value in enumerate(wanted) for what in lacks(value, there[at])
        ]
    return [] if wanted == there else [f": {there!r} instead of {wanted!r}"]


def judge(server, document, says, before, becomes):
    """What is amiss, or nothing."""
    server.must("delete", "kafkaclusters,kafkatopics", "--all")
    if before:
        server.must("apply", "-f", "-", given=before)
    code, said = server.kubectl("apply", "-f", "-", "-o", "json", given=document)
    if says:
        return None if code and says in said else f"expected: {says}\nsaid: {said}"
    if code:
        return f"refused: {said}"
    otherwise = lacks(becomes, json.loads(said).get("spec", {}))
    return f"spec{', spec'.join(otherwise)}" if otherwise else None


def main():
    programs = subprocess.run(
        [HERE / "node/programs.sh", "etcd", "kube-apiserver", "kubectl"],
        check=True,
        stdout=subprocess.PIPE,
        text=True,
    ).stdout.strip()
    with tempfile.TemporaryDirectory(prefix="millrace-definitions-") as folder:
        server = ApiServer(folder, programs)
        try:
            # As users do, who have to be able to: it keeps a copy in an annotation of limited size.
            server.must("apply", "-f", ROOT / "crds")
            server.must("wait", "--for=condition=Established", "--timeout=30s", "-f", ROOT / "crds")
            amiss, count = [], 0
            for path in sorted(TABLES.glob("*.yaml")) + sorted(
                (ROOT / "manifests/examples").glob("*.yaml")
            ):
                for document, *expected in cases(path):
                    count += 1
                    wrong = judge(server, document, *expected)
                    if wrong:
                        amiss.append(f"{path.name}: {document.strip().splitlines()[-1]}\n{wrong}")
            use(server)
        finally:
            server.stop()
    print("\n\n".join(amiss))
    print(f"definitions: {count - len(amiss)} passed, {len(amiss)} failed")
    return bool(amiss)


def use(server):
    """Short names, the category, the columns, and `kubectl scale`."""
    server.must("delete", "kafkaclusters,kafkatopics", "--all")
    server.must("apply", "-f", ROOT / "manifests/examples/cluster.yaml")
    assert "BOOTSTRAP" in server.must("get", "kc"), "no column says where clients connect"
    assert "demo" in server.must("get", "kafka"), "clusters are not in the category"
    server.must("scale", "kafkacluster/demo", "--replicas=5")
    assert server.must("get", "kc", "demo", "-o", "jsonpath={.spec.replicas}") == "5", (
        "kubectl scale changes nothing"
    )
    code, said = server.kubectl("scale", "kafkacluster/demo", "--replicas=3")
    assert code and "brokers cannot be taken away yet" in said, f"scaled down: {said}"
    assert "log.retention.hours" in server.must("explain", "kafkacluster.spec.config"), (
        "kubectl explain says nothing"
    )


if __name__ == "__main__":
    sys.exit(main())
