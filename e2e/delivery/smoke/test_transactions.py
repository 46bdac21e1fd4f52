"""Transactions through a real client: exactly-once processing, failover and zombie fencing."""

import socket
import struct
from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S, consume, create_topic, produce
from harness.faults import BROKER_DOWN, ignored_settings

pytestmark = pytest.mark.quick

FIND_COORDINATOR_KEY = 10
TRANSACTION_KEY_TYPE = 1
TRANSACTIONAL_ID = "processor"
BATCH_SIZE = 12
END = (b"end", b"end")


def start_producer(cluster):
    config = {
        "bootstrap.servers": cluster.bootstrap,
        "transactional.id": TRANSACTIONAL_ID,
        "transaction.timeout.ms": 300_000,
    }
    producer = Producer(config)
    producer.init_transactions(TIMEOUT_S)
    return producer


def open_consumer(cluster, isolation="read_committed"):
    config = {
        "bootstrap.servers": cluster.bootstrap,
        "group.id": "processors",
        "isolation.level": isolation,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "fetch.wait.max.ms": 50,
    }
    return closing(Consumer(config))


def transaction_coordinator(cluster):
    """Returns the coordinator's node. librdkafka has no call for this, so the request is raw."""
    key = TRANSACTIONAL_ID.encode()
    request = struct.pack(">hhihh", FIND_COORDINATOR_KEY, 1, 1, -1, len(key))
    request += key + bytes([TRANSACTION_KEY_TYPE])

    def find():
        with socket.create_connection(("127.0.0.1", cluster.nodes[1].port), TIMEOUT_S) as broker:
            broker.sendall(struct.pack(">i", len(request)) + request)
            with broker.makefile("rb") as response:
                *_, error, message_length = struct.unpack(">iiihh", response.read(16))
                response.read(max(message_length, 0))
                return not error and cluster.nodes[int.from_bytes(response.read(4), "big")]

    return wait_until("the transaction coordinator is known", find)


def write(producer, records, partitions=1):
    """Writes to the output partitions in turn. It flushes, so that an abort has records to hide."""
    for n, (key, value) in enumerate(records):
        producer.produce("output", value, key, partition=n % partitions)
    assert producer.flush(TIMEOUT_S) == 0, f"records were not acknowledged within {TIMEOUT_S} s"


def write_end_records(cluster, partitions=1):
    """Appends END outside a transaction. A consumer that reaches it has missed nothing."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    write(producer, [END] * partitions, partitions)


def read_output(cluster, partition=0, isolation="read_committed"):
    """Returns the records of an output partition that precede END."""
    records = []
    with open_consumer(cluster, isolation) as consumer:
        consumer.assign([TopicPartition("output", partition, 0)])
        while (record := consume(consumer, 1)[0]) != END:
            records.append(record)
    return records


def committed_offset(consumer):
    """Returns the group's offset. With read_committed, this waits until it is not pending."""
    return consumer.committed([TopicPartition("input", 0)], TIMEOUT_S)[0].offset


def transform(records):
    return [(key, value.upper()) for key, value in records]


@pytest.mark.expect_warnings(
    *BROKER_DOWN, ignored_settings("broker.session.timeout.ms", "broker.heartbeat.interval.ms")
)
def test_each_record_is_processed_once_despite_aborts_and_coordinator_loss(start_cluster):
    # The short session lets Apache Kafka fail over in three seconds instead of nine.
    settings = {"broker.session.timeout.ms": 3_000, "broker.heartbeat.interval.ms": 500}
    cluster = start_cluster(nodes=3, settings=settings)
    create_topic(cluster, "input")
    create_topic(cluster, "output", partitions=3)
    inputs = [(b"%d" % n, b"value-%d" % n) for n in range(4 * BATCH_SIZE)]
    produce(cluster, "input", inputs)
    producer = start_producer(cluster)

    with open_consumer(cluster) as consumer:
        consumer.subscribe(["input"])
        committed = 0
        for step in ("commit", "abort", "kill and commit", "abort", "commit", "abort"):
            producer.begin_transaction()
            write(producer, transform(consume(consumer, BATCH_SIZE)), partitions=3)
            positions = consumer.position(consumer.assignment())
            group = consumer.consumer_group_metadata()
            producer.send_offsets_to_transaction(positions, group, TIMEOUT_S)
            if step == "kill and commit":
                transaction_coordinator(cluster).kill()
            if step == "abort":
                producer.abort_transaction(TIMEOUT_S)
                consumer.seek(TopicPartition("input", 0, committed))
            else:
                producer.commit_transaction(TIMEOUT_S)
                committed += BATCH_SIZE
            assert committed_offset(consumer) == committed, f"after the step {step!r}"

    write_end_records(cluster, partitions=3)
    for partition in range(3):
        assert read_output(cluster, partition) == transform(inputs[:committed])[partition::3]
    # Half of the transactions were aborted, and their records are in the log too.
    assert len(read_output(cluster, isolation="read_uncommitted")) == 2 * committed // 3


def test_new_producer_fences_the_old_one_and_aborts_its_transaction(start_cluster):
    cluster = start_cluster()
    create_topic(cluster, "output")
    zombie = start_producer(cluster)
    zombie.begin_transaction()
    write(zombie, [(b"zombie", b"aborted")])

    successor = start_producer(cluster)
    successor.begin_transaction()
    write(successor, [(b"successor", b"committed")])
    with pytest.raises(KafkaException) as rejection:
        zombie.commit_transaction(TIMEOUT_S)
    assert rejection.value.args[0].code() == KafkaError._FENCED
    successor.commit_transaction(TIMEOUT_S)

    write_end_records(cluster)
    assert read_output(cluster) == [(b"successor", b"committed")]
    assert len(read_output(cluster, isolation="read_uncommitted")) == 2
