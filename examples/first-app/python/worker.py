"""Takes email addresses from a queue, and acknowledges each one. See docs/guides/queues.md."""

from contextlib import suppress

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

SETTINGS = {
    "bootstrap.servers": "localhost:9092",
    "group.id": "mailers",
    "share.acknowledgement.mode": "explicit",
}


def send_email(address):
    """Stands in for the real work."""
    if "@" not in address:
        raise ValueError("not an address")
    if address.endswith("@down.example"):
        raise ConnectionError("the mail server is down")


def process(address):
    try:
        send_email(address)
    except ConnectionError:
        # A later attempt may succeed.
        return AcknowledgeType.RELEASE
    except ValueError:
        return AcknowledgeType.REJECT
    return AcknowledgeType.ACCEPT


with ShareConsumer(SETTINGS) as consumer, suppress(KeyboardInterrupt):
    consumer.subscribe(["emails"])
    while True:
        for message in consumer.poll(1):
            if message.error():
                raise KafkaException(message.error())
            address = (message.value() or b"").decode(errors="replace")
            outcome = process(address)
            consumer.acknowledge(message, outcome)
            print(f"{address}, delivery {message.delivery_count()}: {outcome.name}")

        # If a commit fails, its records may be delivered again.
        for partition, error in consumer.commit_sync().items():
            if error:
                print(f"cannot acknowledge {partition}: {error}")
