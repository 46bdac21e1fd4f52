"""The kind cluster of cluster.sh: its API server, and its nodes, which are Docker containers."""

import base64
import json
import re
import shutil
import ssl
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.faults import BROKER_DOWN
from harness.http_api import HttpApi
from harness.installed import REPOSITORY, execute

from .commands import CLUSTER_SCRIPT, CommandError, docker, kubectl
from .sharing import require_whole_cluster
from .wait import wait_for, wait_for_value

CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"
ZONE_LABEL = "topology.kubernetes.io/zone"
METRICS_API_SERVICE = "v1beta1.metrics.k8s.io"
DIAGNOSTICS = REPOSITORY / "target" / "kubernetes"
# A restarted node assigns its IP addresses again, so a broker can get that of another broker.
NODE_STOPPED = (*BROKER_DOWN, "closing inter-broker connection after a failed handshake")
# Installs the unit on the standard input, and deletes the logs that only an earlier run needed.
KEEP_LOGS = """
systemctl is-active keep-logs || {
    cat >/etc/systemd/system/keep-logs.service && systemctl enable --now keep-logs
}
mkdir -p /var/log/kept && find /var/log/kept -type f -links 1 -delete
"""


class KindCluster:
    def start(self):
        """Starts the nodes unless they run, and undoes the faults of an interrupted run."""
        execute(CLUSTER_SCRIPT, "up")
        self.connect()

        kubectl("uncordon", *self.nodes)
        # An APIService without its server blocks the deletion of every namespace.
        kubectl("delete", "apiservice", METRICS_API_SERVICE, "--ignore-not-found")
        for node in self.nodes:
            self.wait_until_usable(node)
            self.shell(node, KEEP_LOGS, Path(__file__).with_name("keep-logs.service").read_text())

    def connect(self):
        """Finds the nodes of a cluster that is running."""
        self.api = _connect()
        nodes = [node["metadata"] for node in self.api.get("/api/v1/nodes")["items"]]
        self.zones = {node["name"]: node["labels"][ZONE_LABEL] for node in nodes}
        self.nodes = list(self.zones)
        self.workers = [node["name"] for node in nodes if CONTROL_PLANE_LABEL not in node["labels"]]
        (self.control_plane,) = set(self.nodes) - set(self.workers)

    def read(self, path, **query):
        """Returns the API server's response to a GET request, as text."""
        response = self.api.request("GET", path, **query)
        if response.status != 200:
            raise CommandError(f"GET {path} returned {response.status}: {response.content[:500]}")
        return response.content.decode(errors="replace")

    def shell(self, node, script, stdin=""):
        return docker("exec", "--interactive", node, "bash", "-c", script, stdin=stdin)

    def host_address(self):
        """Returns the address at which pods reach servers on the host."""
        gateway = "{{.NetworkSettings.Networks.kind.Gateway}}"
        return docker("inspect", "--format", gateway, self.control_plane).strip()

    def signal(self, pod, name):
        """Signals a pod's first container from its node, because the images have no shell."""
        container = pod["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
        script = f"ctr --namespace k8s.io tasks kill --signal SIG{name} {container}"
        self.shell(pod["spec"]["nodeName"], script)

    @contextmanager
    def stopped(self, node):
        require_whole_cluster("stop a node")
        try:
            docker("stop", node)
            yield
        finally:
            docker("start", node)
            self.wait_until_usable(node)

    @contextmanager
    def deleted(self, node):
        """Stops a node and deletes its object during the block."""
        path = f"/api/v1/nodes/{node}"
        saved = self.api.get(path)
        metadata = {key: saved["metadata"][key] for key in ("name", "labels", "annotations")}

        with self.stopped(node):
            self.api.call("DELETE", path)
            try:
                yield
            finally:
                # If the kubelet registered the node again, its pods would get another network.
                restored = {"metadata": metadata, "spec": saved["spec"]}
                self.api.call("POST", "/api/v1/nodes", restored)

    @contextmanager
    def cordoned(self, node):
        require_whole_cluster("cordon a node")
        try:
            kubectl("cordon", node)
            yield
        finally:
            kubectl("uncordon", node)

    def save_diagnostics(self, name):
        """Writes the objects, the events and the containers' logs to a directory and returns it."""
        directory = DIAGNOSTICS / re.sub(r"[^\w.-]", "_", name)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        kinds = "kafka,all,configmaps,pvc,pdb,networkpolicies,leases,nodes"
        listings = {
            "objects.yaml": [kinds, "--output=yaml"],
            "secrets.txt": ["secrets", "--show-labels"],
            "events.txt": ["events", "--sort-by=.lastTimestamp"],
        }
        # The failure may be that the cluster does not respond.
        with suppress(CommandError, subprocess.TimeoutExpired):
            for node in self.nodes:
                docker("cp", f"{node}:/var/log/kept/.", directory / "logs")
            for file, arguments in listings.items():
                (directory / file).write_text(kubectl("get", "--all-namespaces", *arguments))
        return directory

    def wait_until_usable(self, node):
        """Waits for a node's kubelet and Services. Its Ready condition may predate its restart."""
        logs = f"/api/v1/nodes/{node}/proxy/logs/"
        wait_for(f"the kubelet of {node} responds", lambda: self.read(logs))
        for path in ("default/services/kubernetes", "kube-system/services/kube-dns"):
            spec = self.api.get(f"/api/v1/namespaces/{path}")["spec"]
            script = (
                f"timeout 2 bash -c ': </dev/tcp/{spec['clusterIP']}/{spec['ports'][0]['port']}'"
            )
            wait_for_value(f"errors from {node} to {path}", lambda: self.shell(node, script), "")


def _connect():
    config = json.loads(kubectl("config", "view", "--raw", "--minify", "--output=json"))
    cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    trusted = base64.b64decode(cluster["certificate-authority-data"]).decode()
    context = ssl.create_default_context(cadata=trusted)
    with tempfile.NamedTemporaryFile(buffering=0) as identity:
        for key in ("client-certificate-data", "client-key-data"):
            identity.write(base64.b64decode(user[key]))
        context.load_cert_chain(identity.name)
    return HttpApi(cluster["server"], context)
