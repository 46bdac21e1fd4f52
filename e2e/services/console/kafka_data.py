"""Creates the records, groups, transactions and schemas that the console then shows."""

import json
from contextlib import contextmanager

from confluent_kafka import Producer, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.topic_data import open_consumer, write


def write_numbers(cluster, topic, numbers):
    write(cluster, topic, ({"key": f"key-{n}", "value": f"value-{n}"} for n in numbers))


@contextmanager
def member(cluster, group, topic, client_id):
    config = {"client.id": client_id, "auto.offset.reset": "earliest"}
    with open_consumer(cluster, group, config) as consumer:
        consumer.subscribe([topic])
        wait_until(
            f"{client_id} has partitions", lambda: (consumer.poll(0.1), consumer.assignment())[1]
        )
        yield consumer


def read_record(cluster, topic, offset, partition=0):
    with open_consumer(cluster) as consumer:
        consumer.assign([TopicPartition(topic, partition, offset)])
        message = consumer.poll(TIMEOUT_S)
        assert message is not None and not message.error(), f"{topic} has no offset {offset}"
        return message


def open_transaction(cluster, transactional_id, topic):
    config = {"transactional.id": transactional_id, "transaction.timeout.ms": 600_000}
    producer = Producer(cluster.client_config() | config)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(topic, "uncommitted", partition=0)
    assert producer.flush(TIMEOUT_S) == 0
    return producer


def avro_record(name, *fields, **attributes):
    return json.dumps({"type": "record", "name": name, **attributes, "fields": fields})


def register(gateway, subject, schema, **options):
    """Returns the id of the schema."""
    return gateway.register_schema(subject, {"schema": schema, **options})


def framed(schema_id, payload):
    """Confluent's wire format: a zero byte, the schema id and the payload."""
    return b"\0" + schema_id.to_bytes(4, "big") + payload


def avro_long(number):
    rest, encoded = (number << 1) ^ (number >> 63), bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def avro_string(text):
    return avro_long(len(text.encode())) + text.encode()
