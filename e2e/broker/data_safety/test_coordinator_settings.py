"""Settings that change at runtime reach coordinators that are already loaded, or are reported."""

import socket
import struct

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic, partition_leader
from harness.faults import BROKER_DOWN

pytestmark = pytest.mark.millrace_only("the tests rely on Millrace's error codes and log messages")

OFFSETS_TOPIC, STATE_TOPIC = "__consumer_offsets", "__transaction_state"
MIN_ISR = "min.insync.replicas"
OFFSET_COMMIT_KEY, OFFSET_FETCH_KEY = 8, 9
# A change of leader would reload the coordinator, and with it the setting.
SETTINGS = {
    "offsets.commit.timeout.ms": 1000,
    "auto.leader.rebalance.enable": "false",
    "millrace.balancer.enabled": "false",
}


def alter(node, kind, resource, name, value):
    """Sets a config, or removes it if `value` is None."""
    operation = AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET
    entry = ConfigEntry(name, value, incremental_operation=operation)
    change = ConfigResource(kind, resource, incremental_configs=[entry])
    admin = AdminClient({"bootstrap.servers": f"127.0.0.1:{node.port}"})
    admin.incremental_alter_configs([change])[change].result(TIMEOUT_S)


def string(text):
    return struct.pack(">h", len(text)) + text.encode()


def last_error_code(node, api_key, body):
    """Sends version 2 of a request once. A client library would hide errors by retrying."""
    request = struct.pack(">hhih", api_key, 2, 1, -1) + body
    with socket.create_connection(("127.0.0.1", node.port), TIMEOUT_S) as broker:
        broker.sendall(struct.pack(">i", len(request)) + request)
        with broker.makefile("rb") as stream:
            response = stream.read(int.from_bytes(stream.read(4), "big"))
    return struct.unpack(">h", response[-2:])[0]


def commit(node):
    group = string("g") + struct.pack(">i", -1) + string("") + struct.pack(">q", -1)
    topics = struct.pack(">i", 1) + string("t") + struct.pack(">iiq", 1, 0, 5) + string("")
    return last_error_code(node, OFFSET_COMMIT_KEY, group + topics)


def fetch_offsets(node):
    return last_error_code(node, OFFSET_FETCH_KEY, string("g") + struct.pack(">i", -1))


def start_coordinator(start_cluster, topic):
    """Returns a cluster, and the leader and a follower of a topic that needs three replicas."""
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    create_topic(cluster, "t")
    create_topic(cluster, topic, config={MIN_ISR: "3"})
    leader = partition_leader(cluster, topic, 0)
    return cluster, leader, next(node for node in cluster.nodes.values() if node is not leader)


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_group_coordinator_follows_min_insync_replicas(start_cluster):
    _, leader, follower = start_coordinator(start_cluster, OFFSETS_TOPIC)
    wait_until("an offset is committed", lambda: commit(leader) == 0)
    alter(leader, "topic", OFFSETS_TOPIC, MIN_ISR, "2")
    follower.stop()
    wait_until("two replicas suffice", lambda: commit(leader) == 0)

    alter(leader, "topic", OFFSETS_TOPIC, MIN_ISR, "3")
    unavailable = KafkaError.COORDINATOR_NOT_AVAILABLE
    wait_until("two replicas are too few", lambda: commit(leader) == unavailable)

    # The brokers' value is 2. A read waits for the commit that has just timed out.
    alter(leader, "topic", OFFSETS_TOPIC, MIN_ISR, None)
    wait_until("the waiting commit completes", lambda: fetch_offsets(leader) == 0)


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_lower_min_insync_replicas_completes_a_waiting_transaction(start_cluster):
    cluster, leader, follower = start_coordinator(start_cluster, STATE_TOPIC)
    producer = Producer(cluster.client_config() | {"transactional.id": "p"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("t", b"value")
    assert producer.flush(TIMEOUT_S) == 0
    follower.stop()
    with pytest.raises(KafkaException):
        producer.commit_transaction(2)

    alter(leader, "topic", STATE_TOPIC, MIN_ISR, "2")
    producer.commit_transaction(TIMEOUT_S)


@pytest.mark.expect_warnings("has no effect")
def test_setting_without_effect_is_logged_by_name(start_cluster):
    cluster = start_cluster(nodes=1)
    node = cluster.nodes[1]
    create_topic(cluster, "t", config={"preallocate": "true"})
    alter(node, "topic", "t", "flush.ms", "1")
    alter(node, "broker", "1", "num.io.threads", "9")
    names = ("preallocate", "flush.ms", "num.io.threads")
    wait_until(
        "the warnings are logged",
        lambda: all(f"{name} has no effect" in node.log() for name in names),
    )
