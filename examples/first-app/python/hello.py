"""Writes a greeting, and reads the topic in a consumer group until that greeting arrives."""

from confluent_kafka import Consumer, KafkaException, Producer

BROKERS = "localhost:9092"
TOPIC = "greetings"
GREETING = "hello from Python"


def check_delivery(error, _record):
    if error:
        raise KafkaException(error)


# flush() waits for the broker's acknowledgment, and calls check_delivery with the result.
producer = Producer({"bootstrap.servers": BROKERS, "enable.idempotence": True})
producer.produce(TOPIC, GREETING, on_delivery=check_delivery)
producer.flush()

consumer = Consumer(
    {"bootstrap.servers": BROKERS, "group.id": "hello-python", "auto.offset.reset": "earliest"}
)
consumer.subscribe([TOPIC])
value = None
while value != GREETING:
    record = consumer.poll(1)
    if record is None:
        continue
    if record.error():
        raise KafkaException(record.error())
    value = record.value().decode()
    print(value)

# Closing the consumer commits its offsets and leaves the group.
consumer.close()
