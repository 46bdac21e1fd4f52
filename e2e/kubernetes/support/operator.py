"""The operator's Helm release, pods and metrics."""

import hashlib
import json
import re
from contextlib import contextmanager

from harness import assert_stays, logs, wait_until

from .commands import CHART, CommandError, helm
from .images import TAG
from .kind import CONTROL_PLANE_LABEL
from .namespace import Namespace, is_ready
from .sharing import require_whole_cluster
from .wait import wait_for

RELEASE = "millrace"
PODS = "app.kubernetes.io/component=operator"
IMAGES = ("image", "brokerImage", "streamsImage", "connectImage", "connectJvmImage", "gatewayImage")
CHART_RESOURCES = (
    *("serviceaccounts", "roles", "rolebindings", "clusterroles", "clusterrolebindings"),
    *("validatingadmissionpolicies", "validatingadmissionpolicybindings"),
)
VALUES = {
    **{image: {"tag": TAG} for image in IMAGES},
    # Every rolling restart would otherwise wait for two minutes after its first broker.
    "rolloutSoakSeconds": 1,
    # The operator must keep updating the status while a test stops a worker node.
    "nodeSelector": {CONTROL_PLANE_LABEL: ""},
    # CPU time is shared in proportion to the requests. With the chart's request, a debug build
    # beside busy brokers gets too little to renew its lease.
    "resources": {"requests": {"cpu": "300m"}},
}
# Helm deletes the operator's roles and service account before the operator has stopped.
ACCESS_REVOKED = ("code: 40[13]",)
# The token of a deleted pod is invalid at once, while its process may run for another moment.
OPERATOR_KILLED = ("ApiError: Unauthorized",)
# The operator has finished reacting to a change when it has not written for this long.
SETTLE_S = 3


class Operator:
    def __init__(self, kind):
        self.namespace = Namespace(kind, "millrace-system")

    def install(self, **values):
        """Installs or upgrades the release, and waits until only its new pods run."""
        options = ["--install", "--create-namespace", "--values=-"]
        options.append(f"--description={_digest(values)}")
        self._helm("upgrade", CHART, *options, stdin=json.dumps(VALUES | values))
        self.namespace.kubectl("rollout", "status", f"deployment/{RELEASE}")
        self.wait_until_running(values.get("replicas", 1))

    def has_default_installation(self):
        """Returns whether Helm's last operation was `install()` with the current chart."""
        try:
            release = json.loads(self._helm("history", "--max=1", "--output=json"))[-1]
        except CommandError:
            return False
        return (release["status"], release["description"]) == ("deployed", _digest({}))

    def restart(self):
        self.namespace.kubectl("delete", "pods", "--selector", PODS)
        self.wait_until_running()

    def discard_installation(self):
        """Stops the operator and deletes the release, except for the CRDs.

        Helm refuses to upgrade a release whose last operation was interrupted. Without its records,
        it installs the release again, but cannot delete objects that the chart no longer has.
        """
        self.namespace.kubectl("delete", "secrets", "--selector=owner=helm")
        self.namespace.kubectl("delete", "deployments,jobs", "--all")
        self.wait_until_running(0)
        self.namespace.kubectl("delete", ",".join(CHART_RESOURCES), "--selector", PODS)

    @contextmanager
    def configured(self, **values):
        """Sets values of the chart during the block."""
        require_whole_cluster("configure the operator")
        try:
            self.install(**values)
            yield
        finally:
            self.install()

    @contextmanager
    def stopped(self):
        require_whole_cluster("stop the operator")
        try:
            self.namespace.kubectl("scale", f"deployment/{RELEASE}", "--replicas=0")
            self.wait_until_running(0)
            yield
        finally:
            self.namespace.kubectl("scale", f"deployment/{RELEASE}", "--replicas=1")
            self.wait_until_running()

    @contextmanager
    def uninstalled(self):
        require_whole_cluster("uninstall the operator")
        try:
            with logs.expecting(*ACCESS_REVOKED):
                self._helm("uninstall", "--wait")
                self.wait_until_running(0)
            yield
        finally:
            self.install()

    def wait_until_running(self, replicas=1):
        wait_for(
            f"the operator has {replicas} pods, which are ready",
            lambda: {name: is_ready(pod) for name, pod in self.pods().items()},
            lambda readiness: list(readiness.values()) == [True] * replicas,
        )
        if replicas:
            wait_for("a running operator holds the lease", lambda: self.leader() in self.pods())

    def force_delete_pod(self):
        require_whole_cluster("kill the operator")
        self.namespace.kubectl("delete", "pods", "--selector", PODS, "--grace-period=0", "--force")

    def pods(self):
        return self.namespace.list("pods", PODS)

    def leader(self):
        return self.namespace.get("leases", RELEASE)["spec"].get("holderIdentity")

    def metric(self, name, pod=None, namespace=None):
        """Returns the sum of a metric's series, by default the leader's for all namespaces."""
        if namespace:
            labels = f'{{kafka_cluster="{namespace.name}/.*"}}'
        else:
            require_whole_cluster("read a metric of all namespaces")
            labels = "(?:{.*})?"

        page = self.namespace.fetch(pod or self.leader(), 8080, "/metrics")
        return sum(map(int, re.findall(rf"(?m)^millrace_operator_{name}{labels} (\d+)$", page)))

    def writes(self, pod=None):
        """Returns the number of write requests to the API server, except those for the lease."""
        return self.metric("writes_total", pod)

    def wait_until_idle(self):
        counts = [None]

        def is_unchanged():
            counts.append(self.writes())
            return counts[-1] == counts[-2]

        wait_until("the operator stops writing", is_unchanged, interval_s=SETTLE_S)

    def assert_no_writes(self, duration_s, trigger=lambda: None):
        """Fails if the idle operator writes within `duration_s` of a call to `trigger`."""
        self.wait_until_idle()
        before = self.writes()
        assert before, "the operator's metrics count no writes"
        trigger()
        assert_stays("the operator writes nothing", lambda: self.writes() == before, duration_s)

    def _helm(self, command, *arguments, stdin=""):
        return helm(command, RELEASE, *arguments, "--namespace", self.namespace.name, stdin=stdin)


def _digest(values):
    """Returns a hash of the chart's files and of the values of an installation."""
    files = [path.read_bytes() for path in sorted(CHART.rglob("*")) if path.is_file()]
    return hashlib.sha256(repr([files, VALUES | values]).encode()).hexdigest()
