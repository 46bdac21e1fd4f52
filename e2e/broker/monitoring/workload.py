"""Traffic that gives every panel of the brokers' dashboards something to show."""

from contextlib import closing

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from harness.clients import TIMEOUT_S, consume

RECORDS = 30


def run_workload(config):
    """Produces to "orders", consumes in a group, commits a transaction and causes an error."""
    producer = Producer(config | {"enable.idempotence": True})
    for number in range(RECORDS):
        producer.produce("orders", b"value", str(number).encode())
    assert producer.flush(TIMEOUT_S) == 0, f"records were not acknowledged within {TIMEOUT_S} s"
    group = {"group.id": "billing", "auto.offset.reset": "earliest"}
    with closing(Consumer(config | group)) as consumer:
        consumer.subscribe(["orders"])
        consume(consumer, RECORDS)
        consumer.commit(asynchronous=False)
    producer = Producer(config | {"transactional.id": "checkout"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("orders", b"value")
    producer.commit_transaction(TIMEOUT_S)
    admin = AdminClient(config)
    assert admin.create_topics([NewTopic("orders", 1)])["orders"].exception(TIMEOUT_S)
