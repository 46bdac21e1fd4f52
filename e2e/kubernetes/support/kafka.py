"""A KafkaCluster resource: its spec, its status, its pods, and the faults that tests inject."""

import json
from contextlib import contextmanager
from functools import partial

from harness import logs
from harness.faults import CLUSTER_STARTING

from .commands import kubectl
from .namespace import is_ready
from .tools import ConsoleClients
from .wait import wait_for, wait_for_value

NO_REBALANCE_DELAY = {"group.initial.rebalance.delay.ms": 0}
OPERATOR_PORT = 9646
STATIC_SETTING = "socket.request.max.bytes"


class KafkaCluster:
    """With `is_secured`, tools connect to the operator's listener as a super user."""

    def __init__(self, namespace, name, is_secured=False):
        self.namespace, self.name, self._is_secured = namespace, name, is_secured
        self.bootstrap = f"{name}-bootstrap.{namespace.name}:9092"
        self.selector = f"app.kubernetes.io/component=broker,app.kubernetes.io/instance={name}"
        # Tools run in this pod, which is faster than starting a pod for each.
        self.tool_pod = self.pod_name(0)
        self.clients = ConsoleClients(partial(self.tool, bootstrap=self.bootstrap))

    def create(self, **spec):
        with self.starting():
            self.apply(**spec)
        return self

    @contextmanager
    def starting(self):
        """Waits for the cluster that the block creates, and begins to check its pods' logs."""
        with logs.expecting(*CLUSTER_STARTING, only=[self.namespace.log]):
            yield
            logs.watch(self.namespace.log)
            self.wait_until_ready()

    def apply(self, **spec):
        return self.namespace.apply_resource("KafkaCluster", self.name, spec)

    def change(self, **spec):
        self.namespace.change("kafkaclusters", self.name, **spec)

    def scale(self, replicas):
        self.namespace.kubectl("scale", f"kafkacluster/{self.name}", f"--replicas={replicas}")

    def delete(self):
        self.namespace.kubectl("delete", "kafkacluster", self.name, "--ignore-not-found")
        wait_for_value("the brokers' pods", lambda: list(self.pods()), [])

    def declare(self, kind, name, namespace=None, **spec):
        """Applies a KafkaTopic or a KafkaUser of this cluster, optionally in another namespace."""
        reference = {"name": self.name} | ({"namespace": self.namespace.name} if namespace else {})
        (namespace or self.namespace).apply_resource(kind, name, {"clusterRef": reference, **spec})

    def add(self, kind, name, namespace=None, **spec):
        """Like `declare`, and waits until the resource is ready."""
        self.declare(kind, name, namespace, **spec)
        (namespace or self.namespace).wait_until_ready(f"{kind.lower()}s", name)

    def spec(self):
        return self.namespace.get("kafkaclusters", self.name)["spec"]

    def status(self):
        return self.namespace.status("kafkaclusters", self.name)

    def claims(self, plural):
        """Returns the operator's record of the topics, users or jobs of other namespaces."""
        return json.loads(self.namespace.secret(f"{self.name}-{plural}-claims")["claims.json"])

    def listener(self, name):
        return next(status for status in self.status()["listeners"] if status["name"] == name)

    def addresses(self, listener):
        return {entry["broker"]: entry["address"] for entry in self.listener(listener)["brokers"]}

    def trusted_certificates(self, listener):
        return "\n".join(self.listener(listener)["certificates"])

    def wait_until_ready(self, **options):
        self.namespace.wait_until_ready("kafkaclusters", self.name, **options)

    def wait_until_not_ready(self, reason="", **options):
        return self.namespace.wait_until_not_ready("kafkaclusters", self.name, reason, **options)

    def wait_until_recovered(self):
        """Waits until the cluster is Ready with its current pods."""

        def is_recovered():
            uids = {pod["metadata"]["uid"] for pod in self.pods().values() if is_ready(pod)}
            return uids == {broker["podUid"] for broker in self.status().get("brokers", [])}

        wait_for("all pods are ready, and in the status", is_recovered)
        self.wait_until_ready()

    def pod_name(self, broker):
        return f"{self.name}-broker-{broker}"

    def pod(self, broker):
        return self.namespace.get("pods", self.pod_name(broker))

    def pods(self):
        return self.namespace.list("pods", self.selector)

    def node_of(self, broker):
        return self.pod(broker)["spec"]["nodeName"]

    def incarnations(self):
        """Returns a value for each pod that changes when the pod or its container restarts."""
        return {
            name: (
                pod["metadata"]["uid"],
                sum(
                    status["restartCount"] for status in pod["status"].get("containerStatuses", [])
                ),
            )
            for name, pod in self.pods().items()
        }

    def restarted_since(self, incarnations):
        now = self.incarnations()
        return {pod for pod, before in incarnations.items() if now.get(pod) != before}

    @contextmanager
    def restarting_only(self, *brokers):
        """Checks that these brokers, and no others, restart during the block."""
        before = self.incarnations()
        yield
        assert self.restarted_since(before) == set(map(self.pod_name, brokers))

    def no_restarts(self):
        return self.restarting_only()

    def tool(self, name, *arguments, bootstrap="localhost:9092"):
        """Runs a tool such as kafka-topics, and returns its output."""
        if self._is_secured:
            bootstrap = f"localhost:{OPERATOR_PORT}"
            arguments += ("--command-config", "/etc/millrace/config/admin.properties")
        command = [f"{name}.sh", *arguments, "--bootstrap-server", bootstrap]
        return self.namespace.kubectl("exec", self.tool_pod, "--", *command)

    def create_topic(self, name, partitions=1, *options):
        self.tool("kafka-topics", "--create", "--topic", name, "--partitions", partitions, *options)

    def topics(self):
        return set(self.tool("kafka-topics", "--list").split())

    def change_dynamic_setting(self, name, value):
        self.change(config={name: value})
        describe = ["kafka-configs", "--describe", "--entity-type", "brokers", "--entity-default"]
        wait_for(f"the brokers have {name}", lambda: f"{name}={value} " in self.tool(*describe))

    def change_static_setting(self):
        """Makes a change that needs a rolling restart."""
        current = self.spec().get("config", {}).get(STATIC_SETTING, 50_000_000)
        self.change(config={STATIC_SETTING: current + 1})

    def wait_for_rolling_restart(self, incarnations):
        """Returns the largest number of brokers that were unavailable at the same time."""
        unavailable = []

        def is_finished():
            has_replaced_all = self.restarted_since(incarnations) == set(incarnations)
            unavailable.append(len(incarnations) - sum(map(is_ready, self.pods().values())))
            return has_replaced_all and not unavailable[-1]

        wait_for("all brokers have restarted", is_finished, interval_s=0.25)
        self.wait_until_recovered()
        return max(unavailable)

    def replace_pod(self, broker, *options):
        """Deletes a broker's pod with kubectl's `options`, and waits for the recovery."""
        before = self.pod(broker)["metadata"]["uid"]
        self.namespace.kubectl("delete", "pod", self.pod_name(broker), *options)
        wait_for("the pod is replaced", lambda: self.pod(broker)["metadata"]["uid"] != before)
        self.wait_until_recovered()

    def replace_volume(self, broker):
        self.namespace.kubectl("delete", "pvc", f"data-{self.pod_name(broker)}", "--wait=false")
        self.replace_pod(broker)

    def restart_node(self, node):
        """Stops a node until the operator reports the failure, and waits for the recovery."""
        with self.namespace.kind.stopped(node):
            self.wait_until_not_ready()
        self.wait_until_recovered()

    @contextmanager
    def evicted(self, broker):
        """Drains a broker's pod from its node. Its local volume keeps it down during the block."""
        node = self.node_of(broker)
        selector = f"statefulset.kubernetes.io/pod-name={self.pod_name(broker)}"
        with self.namespace.kind.cordoned(node):
            kubectl("drain", node, "--pod-selector", selector, "--timeout=100s")
            self.wait_until_not_ready()
            yield
        self.wait_until_recovered()
