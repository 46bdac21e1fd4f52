"""The CRDs of the Kubernetes Gateway API, and Traefik as its implementation.

Traefik runs as a process on the control plane's node, where it needs no image, reaches the pods,
and is reachable from the host.
"""

import json
import subprocess
from contextlib import contextmanager
from pathlib import Path

from harness.installed import conda_prefix, go

from .commands import docker, kubectl

TRAEFIK_VERSION = "3.7.1"
# The release that this version of Traefik is built with.
GATEWAY_API_MODULE = "sigs.k8s.io/gateway-api@v1.5.1"
TLS_PORT, HTTP_PORT = 443, 8000
OPTIONS = (
    "--providers.kubernetesgateway",
    f"--entrypoints.kafka.address=:{TLS_PORT}",
    f"--entrypoints.web.address=:{HTTP_PORT}",
    "--global.checknewversion=false",
    "--log.level=INFO",
)
PROGRAM = "/usr/local/bin/traefik"
# Ends Traefik when the standard input closes, which also happens if pytest is killed.
RUN = 'env -i KUBECONFIG=/etc/kubernetes/admin.conf "$@" & read -r; kill -KILL $!'
GATEWAY = f"""
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: traefik}}
spec: {{controllerName: traefik.io/gateway-controller}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: edge, namespace: default}}
spec:
  gatewayClassName: traefik
  listeners:
    - name: kafka
      port: {TLS_PORT}
      protocol: TLS
      tls: {{mode: Passthrough}}
      allowedRoutes: {{namespaces: {{from: All}}}}
    - name: web
      port: {HTTP_PORT}
      protocol: HTTP
      allowedRoutes: {{namespaces: {{from: All}}}}
"""


def parent_refs(listener):
    return [{"name": "edge", "namespace": "default", "sectionName": listener}]


def crd_options():
    """Returns kubectl's options for the standard CRDs, without their admission policy."""
    module = json.loads(go("mod", "download", "-json", GATEWAY_API_MODULE))
    files = Path(module["Dir"], "config", "crd", "standard").glob("*.yaml")
    return [f"--filename={path}" for path in files if "_vap_" not in path.name]


@contextmanager
def running_traefik(kind):
    """Installs the CRDs and a Gateway for the duration of the block, and yields its IP address."""
    node, crds = kind.control_plane, crd_options()
    docker("cp", f"{conda_prefix('traefik', TRAEFIK_VERSION)}/bin/traefik", f"{node}:{PROGRAM}")
    command = ["docker", "exec", "--interactive", node, "bash", "-c", RUN, "-", PROGRAM, *OPTIONS]
    address = docker("inspect", "--format", "{{.NetworkSettings.Networks.kind.IPAddress}}", node)

    try:
        kubectl("apply", "--server-side", *crds)
        kubectl("wait", "--for=condition=Established", "--timeout=2m", *crds)
        kubectl("apply", "--filename=-", stdin=GATEWAY)
        with subprocess.Popen(command, stdin=subprocess.PIPE):
            kubectl("wait", "--for=condition=Accepted", "--timeout=2m", "gatewayclass/traefik")
            yield address.strip()
    finally:
        kubectl("delete", "--ignore-not-found", *crds)
        kind.shell(node, f"rm {PROGRAM}")
