"""MirrorMaker 2 on a KafkaConnect copies records and offsets from Apache Kafka."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness.clients import TIMEOUT_S, consume, create_topic, produce
from harness.ports import PortPool
from harness.systems import Kafka

from ..support.examples import SUPER_USER, example
from ..support.host_clients import Credentials
from ..support.wait import wait_for

TOPIC = "invoices"
RECORDS = [(b"key", b"%d" % number) for number in range(1000)]
# The source has deleted its first records, so the offsets in the two clusters differ.
LOG_START, COMMITTED = 300, 600
GROUP = {"group.id": "accounting", "enable.auto.commit": False, "auto.offset.reset": "error"}
SHORT_INTERVALS = {"interval.seconds: 10": "interval.seconds: 2"}


@pytest.fixture
def source_address(request, kind, start_cluster):
    """Starts Apache Kafka with the records and the group, and returns its address for pods."""
    ports = PortPool()
    request.addfinalizer(ports.close)
    address = f"{kind.host_address()}:{ports.take()}"

    def pod_listener(node):
        listener = f"PODS://{address}"
        additions = {
            "listeners": listener,
            "advertised.listeners": listener,
            "listener.security.protocol.map": "PODS:PLAINTEXT",
        }
        return {name: f"{node.settings[name]},{value}" for name, value in additions.items()}

    source = start_cluster(system=Kafka(), node_settings=pod_listener)
    create_topic(source, TOPIC)
    produce(source, TOPIC, RECORDS)
    admin = AdminClient(source.client_config())
    for future in admin.delete_records([TopicPartition(TOPIC, 0, LOG_START)]).values():
        future.result(TIMEOUT_S)
    with closing(Consumer(source.client_config() | GROUP)) as consumer:
        consumer.commit(offsets=[TopicPartition(TOPIC, 0, COMMITTED)], asynchronous=False)
    return address


@pytest.mark.timeout(600)
def test_consumer_moves_to_millrace_without_skipping_a_record(kafka, source_address):
    namespace = kafka.namespace
    replacements = SHORT_INTERVALS | {"kafka.example.com:9092": source_address}
    namespace.apply(example("connect/mirror", replacements))
    namespace.wait_until_ready("kafkaconnectors", "records", "offsets")
    with closing(Consumer(Credentials(namespace, SUPER_USER).client_config() | GROUP)) as consumer:
        wait_for(
            "the group has an offset on Millrace",
            lambda: consumer.committed([TopicPartition(TOPIC, 0)], TIMEOUT_S)[0].offset >= 0,
        )
        namespace.kubectl("delete", "kafkaconnector", "offsets")
        consumer.subscribe([TOPIC])
        first = RECORDS.index(consume(consumer, 1)[0])
        assert LOG_START <= first <= COMMITTED
        remaining = RECORDS[first + 1 :]
        assert consume(consumer, len(remaining)) == remaining
