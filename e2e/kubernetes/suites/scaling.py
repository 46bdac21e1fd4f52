"""Tests scaling up and down under load, dedicated controllers, and replacing a pool."""

import json
import re
import time
from collections import Counter, namedtuple
from contextlib import ExitStack

from kubernetes import (
    BROKERS,
    OPERATOR,
    SYSTEM,
    Logs,
    Namespace,
    expect,
    install,
    kubectl,
    signal,
    step,
    wait_until,
)

BOOTSTRAP = "events-bootstrap:9092"
# The pods in which the tools run, in the first and the second cluster.
FIRST_POD, OLD_POD = "events-broker-0", "split-old-1000"
TOPIC, PARTITIONS, GROUP = "orders", 60, "billing"
TOLERANCE = 0.1
BALANCER_INTERVAL_S = 2
MAX_MOVES = "millrace.balancer.max.moves.per.broker"
DEFAULT_MAX_MOVES = 8
MOVE_TIMEOUT_S = 150

Partition = namedtuple("Partition", "topic index leader replicas")

logs = Logs()
data, pools = Namespace("elastic"), Namespace("pools")
# Holds the producer, which runs for as long as the first cluster is scaled.
load = ExitStack()
# The UIDs of the first five volume claims, by name.
first_claims = {}


def partitions(namespace=data, pod=FIRST_POD):
    """Returns all partitions. The replicas of a moving partition include the old and the new."""
    pattern = r"Topic: (\S+)\tPartition: (\d+)\tLeader: (\S+)\tReplicas: (\S+)"
    return [
        Partition(
            topic,
            int(index),
            None if leader == "none" else int(leader),
            frozenset(map(int, replicas.split(","))),
        )
        for topic, index, leader, replicas in re.findall(
            pattern, namespace.tool(pod, "kafka-topics", "--describe")
        )
    ]


def replica_counts(partitions):
    return Counter(broker for partition in partitions for broker in partition.replicas)


def replicas_on(*brokers):
    """Counts the replicas on these brokers. It retries, since the tool's pod may be restarting."""
    counts = replica_counts(wait_until("the partitions are described", partitions))
    return sum(counts[broker] for broker in brokers)


def nodes(column, namespace=data, pod=FIRST_POD):
    """Returns one column of the balancer's status, by the ID of each registered node."""
    lines = namespace.tool(pod, "millrace-balancer", "status").splitlines()
    header = next(line.split() for line in lines if line.startswith("NODE"))
    rows = [line.split() for line in lines if line[:1].isdigit()]
    return {int(row[0]): row[header.index(column)] for row in rows}


def claims(namespace=data):
    return {it["metadata"]["name"]: it["metadata"]["uid"] for it in namespace.get("pvc")}


def scale(replicas):
    data.kubectl("scale", "kafkacluster/events", f"--replicas={replicas}")


def scale_down_status():
    return data.get("kafkacluster", "events")["status"].get("scaleDown")


def set_max_moves(count):
    data.patch("kafkacluster", "events", {"spec": {"config": {MAX_MOVES: count}}})
    describe = ["kafka-configs", "--describe", "--entity-type", "brokers", "--entity-default"]
    wait_until(
        f"the brokers have {MAX_MOVES}={count}",
        lambda: f"{MAX_MOVES}={count} " in data.tool(FIRST_POD, *describe),
    )


def await_drain_progress(brokers, before):
    """Waits until fewer than `before` replicas are on `brokers`, and returns how many."""

    def probe():
        left = replicas_on(*brokers)
        assert left, "the drain finished before the suite could interrupt it"
        return left if left < before else f"not yet: {left} replicas are left"

    return wait_until(f"replicas leave brokers {brokers}", probe, interval_s=0.5)


def is_even(counts, broker_count):
    average = counts.total() / broker_count
    return counts.keys() == set(range(broker_count)) and all(
        abs(count - average) <= TOLERANCE * average for count in counts.values()
    )


def await_balance(broker_count, topic=None):
    """Waits until nothing moves, and the replicas and actual leaders are spread evenly, in the
    whole cluster and in `topic`. Returns their counts by broker.
    """

    def probe():
        everything = partitions()
        scopes = {"the cluster": everything}
        if topic:
            scopes[topic] = [it for it in everything if it.topic == topic]
        counts = {}
        for name, scope in scopes.items():
            counts[f"replicas of {name}"] = replica_counts(scope)
            counts[f"leaders of {name}"] = Counter(it.leader for it in scope)
        summary = ", ".join(
            f"{name} {[by_broker[broker] for broker in range(broker_count)]}"
            for name, by_broker in counts.items()
        )
        if any(len(it.replicas) != 3 for it in everything):
            return f"not settled: {summary}"
        if not all(is_even(by_broker, broker_count) for by_broker in counts.values()):
            return f"not even: {summary}"
        plan = data.tool(FIRST_POD, "millrace-balancer", "plan")
        return summary if plan.startswith("No moves") else f"not settled: {plan}"

    return wait_until(f"{broker_count} brokers are balanced", probe, MOVE_TIMEOUT_S, interval_s=1)


def await_active(broker_count):
    """Waits until no scale-down is in progress, and checks that all brokers accept replicas."""
    data.await_ready("kafkacluster", "events")
    expect("status.scaleDown", None, scale_down_status())
    expect("registered brokers", dict.fromkeys(range(broker_count), "active"), nodes("STATE"))


@step("three brokers serve a producer with acks=all and a consumer group")
def _():
    install()
    config = {
        "millrace.balancer.interval.ms": BALANCER_INTERVAL_S * 1000,
        "group.initial.rebalance.delay.ms": 0,
    }
    wait_until(
        "the API server accepts a KafkaCluster",
        lambda: data.apply_resource("KafkaCluster", "events", {"replicas": 3, "config": config}),
    )
    data.await_ready("kafkacluster", "events")
    size = ["--partitions", PARTITIONS, "--replication-factor", 3]
    data.tool(FIRST_POD, "kafka-topics", "--create", "--topic", TOPIC, *size)
    options = ["--topic", TOPIC, "--group", GROUP, "--from-beginning"]
    data.start(GROUP, "kafka-console-consumer", "--bootstrap-server", BOOTSTRAP, *options)
    # Keys spread the records over all partitions.
    load.enter_context(data.load(TOPIC, BOOTSTRAP, FIRST_POD, rate=50, keys=10 * PARTITIONS))
    wait_until("the group is reading", lambda: re.search(r"(?m)^\d+$", data.kubectl("logs", GROUP)))


@step("scaling to five brokers spreads replicas and leaders within 10 % of even")
def _():
    scale(5)
    await_active(5)
    first_claims.update(claims())
    return await_balance(5, TOPIC)


@step("a drain continues after the operator and the active controller are killed")
def _():
    set_max_moves(1)
    left = replicas_on(3, 4)
    scale(3)
    at_operator_kill = await_drain_progress([3, 4], left)
    status = scale_down_status()
    expect("phase and brokers", ("Draining", [3, 4]), (status["phase"], status["brokers"]))
    operators = json.loads(kubectl("get", "pods", "-n", SYSTEM, "-l", OPERATOR, "-o", "json"))
    for pod in operators["items"]:
        if "deletionTimestamp" not in pod["metadata"]:
            signal(pod, "KILL")

    await_drain_progress([3, 4], replicas_on(3, 4))
    quorum = data.tool(FIRST_POD, "kafka-metadata-quorum", "describe", "--status")
    controller = "events-broker-" + re.search(r"LeaderId:\s+(\d+)", quorum)[1]
    before = data.incarnations("events")
    signal(data.get("pod", controller), "KILL")
    wait_until("the controller restarts", lambda: controller in data.restarted("events", before))
    at_controller_kill = replicas_on(3, 4)
    assert at_controller_kill, "the drain finished before the controller was killed"
    await_drain_progress([3, 4], at_controller_kill)
    set_max_moves(DEFAULT_MAX_MOVES)
    return f"{at_operator_kill} and {at_controller_kill} of {left} replicas were left"


@step("the drained brokers lose their pods, volumes and IDs, and the other three are even")
def _():
    await_active(3)
    expect("pods", {f"events-broker-{n}" for n in range(3)}, set(data.uids(BROKERS)))
    wait_until(
        "only three volumes remain",
        lambda: set(claims()) == {f"data-events-broker-{n}" for n in range(3)},
    )
    return await_balance(3, TOPIC)


@step("scaling up again gives broker 3 a new volume and replicas")
def _():
    scale(4)
    await_active(4)
    name = "data-events-broker-3"
    assert claims()[name] != first_claims[name], "broker 3 has its old volume"
    return await_balance(4)


@step("restoring the spec cancels a drain, and the broker keeps its pod and volume")
def _():
    pods, volumes = data.incarnations("events"), claims()
    set_max_moves(1)
    left = replicas_on(3)
    scale(3)
    await_drain_progress([3], left)
    scale(4)
    await_active(4)
    set_max_moves(DEFAULT_MAX_MOVES)
    await_balance(4)
    expect("restarted pods", [], data.restarted("events", pods))
    expect("volumes", volumes, claims())


@step("scaling below the replication factor is blocked with the reason, and moves nothing")
def _():
    def assignment():
        return {(it.topic, it.index): it.replicas for it in partitions()}

    pods, before = data.incarnations("events"), assignment()
    scale(2)
    message = data.await_reason("kafkacluster", "events", "ScaleDownBlocked")
    assert "has 3 replica(s), and no other broker" in message, f"unexpected reason: {message}"
    time.sleep(2 * BALANCER_INTERVAL_S)  # Long enough for the balancer to start a move.
    status = scale_down_status()
    expect("phase and brokers", ("Blocked", [2, 3]), (status["phase"], status["brokers"]))
    expect("states", {"active"}, set(nodes("STATE").values()))
    expect("moved partitions", [], sorted(dict(assignment().items() - before.items())))
    scale(4)
    await_active(4)
    expect("restarted pods", [], data.restarted("events", pods))


@step("no write failed, and the group and a new consumer read every acknowledged record")
def _():
    sent = [it for it in data.events_of(TOPIC) if it["name"] == "producer_send_success"]
    expect("partitions that were written", PARTITIONS, len({it["partition"] for it in sent}))

    def probe():
        unread = {it["value"] for it in sent} - set(data.kubectl("logs", GROUP).splitlines())
        return not unread or f"not read: {len(unread)} records, such as {min(unread)}"

    wait_until("the group has read every record", probe, interval_s=1)
    expect("the group's consumer", "Running", data.get("pod", GROUP)["status"]["phase"])
    # A producer that is stuck reports no error until its delivery timeout.
    wait_until("the producer is still sending", lambda: len(data.events_of(TOPIC)) > len(sent) + 50)
    load.close()
    kubectl("delete", "namespace", data.name, "--wait=false")
    return f"{len(sent)} records"


def apply_pools(broker_pool):
    controllers = {"name": "controller", "roles": ["controller"], "replicas": 3}
    brokers = {"name": broker_pool, "roles": ["broker"], "replicas": 3}
    spec = {"pools": [controllers, brokers], "config": {"group.initial.rebalance.delay.ms": 0}}
    pools.apply_resource("KafkaCluster", "split", spec)
    pools.await_ready("kafkacluster", "split")


def check_pools(pod, first_id):
    """Checks that the records are readable, and that only the controllers vote and only the three
    brokers from `first_id` hold replicas.
    """
    brokers = range(first_id, first_id + 3)
    read = pools.consume(TOPIC, 500, "split-bootstrap:9092")
    expect("records read", {str(n) for n in range(500)}, set(read))
    expect("nodes with replicas", set(brokers), set(replica_counts(partitions(pools, pod))))
    votes = dict.fromkeys(range(3), "yes") | dict.fromkeys(brokers, "no")
    expect("whether each node votes", votes, nodes("VOTER", pools, pod))


@step("three controllers and three brokers serve, and no partition is on a controller")
def _():
    apply_pools("old")
    pools.tool(OLD_POD, "kafka-topics", "--create", "--topic", TOPIC, "--partitions", 12)
    expect("records acknowledged", 500, pools.produce(TOPIC, 500, "split-bootstrap:9092"))
    check_pools(OLD_POD, 1000)


@step("replacing a pool in one edit keeps the records, and deletes the old pool's objects")
def _():
    apply_pools("new")
    check_pools("split-new-2000", 2000)

    def probe():
        objects = pools.get("statefulsets,pods,pvc,configmaps")
        old = [it["metadata"]["name"] for it in objects if "split-old" in it["metadata"]["name"]]
        return not old or f"not deleted: {old}"

    wait_until("the old pool's objects are gone", probe)
    kubectl("delete", "namespace", pools.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
