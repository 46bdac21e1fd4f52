"""etcd and kube-apiserver as local processes, which node/programs.sh installs on first use."""

import secrets
import socket
from contextlib import contextmanager

import pytest
from harness.installed import E2E, REPOSITORY, execute
from harness.server import Server

from ..support.commands import kubectl, run


class Etcd(Server):
    def __init__(self, directory, programs):
        super().__init__(directory)
        self._port = self.ports.take()
        self.url, peer = (f"http://{self.host}:{port}" for port in (self._port, self.ports.take()))
        self.command = [
            *(f"{programs}/etcd", "--data-dir=data", "--unsafe-no-fsync", "--log-level=error"),
            *(f"--listen-client-urls={self.url}", f"--advertise-client-urls={self.url}"),
            *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
            f"--initial-cluster=default={peer}",
        ]

    def probe(self):
        socket.create_connection((self.host, self._port), timeout=2).close()


class ApiServer(Server):
    def __init__(self, directory, programs, etcd):
        super().__init__(directory)
        port, token = self.ports.take(), secrets.token_hex(16)
        (directory / "tokens").write_text(f'{token},admin,admin,"system:masters"\n')
        run("openssl", "genrsa", "-out", directory / "key.pem", 2048)
        self.command = [
            *(f"{programs}/kube-apiserver", f"--etcd-servers={etcd.url}", "--cert-dir=."),
            *(f"--bind-address={self.host}", f"--secure-port={port}"),
            *("--token-auth-file=tokens", "--authorization-mode=RBAC"),
            *("--service-account-key-file=key.pem", "--service-account-signing-key-file=key.pem"),
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-cluster-ip-range=10.0.0.0/24",
            "--disable-admission-plugins=ServiceAccount",
        ]
        self._options = [
            *("--kubeconfig=/dev/null", f"--cache-dir={directory}/cache", f"--token={token}"),
            *(f"--server=https://{self.host}:{port}", "--insecure-skip-tls-verify"),
        ]

    def probe(self):
        self.kubectl("get", "namespace", "default")

    def kubectl(self, *arguments, stdin=""):
        # kubectl 1.32 parses input that starts with a brace as JSON, even if it is YAML.
        return kubectl(*self._options, *arguments, stdin=stdin and f"---\n{stdin}")

    def apply(self, manifest, *options):
        return self.kubectl("apply", "--filename=-", *options, stdin=manifest)

    @contextmanager
    def applied(self, manifest, *options):
        self.apply(manifest, *options)
        try:
            yield
        finally:
            self.kubectl("delete", "--filename=-", *options, stdin=manifest)


@pytest.fixture(scope="package")
def api_server(tmp_path_factory):
    """An API server that has the CRDs."""
    programs = execute(E2E / "kubernetes" / "node" / "programs.sh", "etcd", "kube-apiserver")
    with (
        Etcd(tmp_path_factory.mktemp("etcd"), programs) as etcd,
        ApiServer(tmp_path_factory.mktemp("api-server"), programs, etcd) as server,
    ):
        # Use client-side apply, as users do. It copies each CRD into a size-limited annotation.
        server.kubectl("apply", "--filename", REPOSITORY / "crds")
        server.kubectl("wait", "--for=condition=Established", "--timeout=2m", "crds", "--all")
        yield server
