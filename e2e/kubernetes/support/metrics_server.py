"""Kubernetes' Metrics Server, as a process on the host, where it needs no image."""

import json
import os
import socket
from contextlib import contextmanager

from harness.installed import cached, go
from harness.server import Server

from .commands import environment, kubectl
from .kind import METRICS_API_SERVICE
from .namespace import manifest
from .wait import wait_for

PACKAGE = "sigs.k8s.io/metrics-server/cmd/metrics-server@v0.9.2"
METRICS_API = "/apis/metrics.k8s.io/v1beta1"


def _program():
    def build(directory):
        # The server does little work, and compiles much faster without optimizations.
        options = ["-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"]
        variables = {"GOBIN": str(directory), "CGO_ENABLED": "0", "GOGC": "400"}
        go("install", *options, PACKAGE, env=os.environ | variables)

    return cached("metrics-server", [PACKAGE], build) / "metrics-server"


class MetricsServer(Server):
    def __init__(self, directory, kind):
        super().__init__(directory, kind.host_address())
        self._port = self.ports.take()
        kubeconfig = environment()["KUBECONFIG"]
        self.environment = {"NO_PROXY": "*"}
        self.command = [
            _program(),
            *(f"--bind-address={self.host}", f"--secure-port={self._port}", "--cert-dir=."),
            f"--kubeconfig={kubeconfig}",
            f"--authentication-kubeconfig={kubeconfig}",
            f"--authorization-kubeconfig={kubeconfig}",
            "--metric-resolution=15s",
            # The kubelets have self-signed certificates, and names that the host cannot resolve.
            *("--kubelet-insecure-tls", "--kubelet-preferred-address-types=InternalIP"),
        ]

    def probe(self):
        socket.create_connection((self.host, self._port), timeout=2).close()

    @contextmanager
    def registered(self, namespace):
        """Makes the API server forward the metrics API to this server during the block."""
        address = {"type": "ExternalName", "externalName": self.host}
        namespace.apply(manifest("Service", "metrics", spec=address))
        registration = {
            "apiVersion": "apiregistration.k8s.io/v1",
            "kind": "APIService",
            "metadata": {"name": METRICS_API_SERVICE},
            "spec": {
                "group": "metrics.k8s.io",
                "version": "v1beta1",
                "groupPriorityMinimum": 100,
                "versionPriority": 100,
                "service": {"namespace": namespace.name, "name": "metrics", "port": self._port},
                "insecureSkipTLSVerify": True,
            },
        }

        namespace.apply(json.dumps(registration))
        try:
            wait_for("the metrics API responds", lambda: namespace.kind.read(METRICS_API))
            yield
        finally:
            kubectl("delete", "apiservice", METRICS_API_SERVICE)
