"""Creates the records, groups, transactions and schemas that the console then shows."""

import json
from contextlib import closing, contextmanager

from confluent_kafka import Consumer, Producer, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S

from .driver import segment


def write(cluster, topic, records):
    """Each record is a dict of arguments for `Producer.produce`."""
    producer = Producer(cluster.client_config() | {"enable.idempotence": True})
    errors = []
    for record in records:
        producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
    assert producer.flush(TIMEOUT_S) == 0 and not any(errors), errors


def write_numbers(cluster, topic, numbers):
    write(cluster, topic, ({"key": f"key-{n}", "value": f"value-{n}"} for n in numbers))


def _consumer(cluster, group, **config):
    defaults = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    return closing(Consumer(cluster.client_config() | defaults | config))


def commit(cluster, group, topic, *offsets):
    """Commits one offset for each partition, without joining the group."""
    with _consumer(cluster, group) as consumer:
        positions = [TopicPartition(topic, *position) for position in enumerate(offsets)]
        consumer.commit(offsets=positions, asynchronous=False)


def committed(cluster, group, topic):
    with _consumer(cluster, group) as consumer:
        return consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)[0].offset


@contextmanager
def member(cluster, group, topic, client_id):
    with _consumer(cluster, group, **{"client.id": client_id}) as consumer:
        consumer.subscribe([topic])
        wait_until(
            f"{client_id} has partitions", lambda: (consumer.poll(0.1), consumer.assignment())[1]
        )
        yield consumer


def read_record(cluster, topic, offset, partition=0):
    with _consumer(cluster, "unused") as consumer:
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
    path = f"/subjects/{segment(subject)}/versions"
    return gateway.registry.call("POST", path, {"schema": schema, **options})["id"]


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
