"""Produces and consumes through a secured listener. See round_trip in security/programs.py.

Usage: secured.py SETTINGS_JSON TOPIC COUNT INTERVAL_MS
"""

import json
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer

settings, topic = json.loads(sys.argv[1]), sys.argv[2]
count, interval_ms = int(sys.argv[3]), int(sys.argv[4])
settings.pop("token", None)


def raise_error(error, _message=None):
    if error:
        raise KafkaException(error)


producer = Producer(settings | {"retries": 0})
for number in range(count):
    producer.produce(topic, str(number), on_delivery=raise_error)
    producer.flush()
    time.sleep(interval_ms / 1000)

group = {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer = Consumer(settings | group | {"fetch.wait.max.ms": 50})
consumer.subscribe([topic])
for _ in range(count):
    message = consumer.poll()
    raise_error(message.error())
    print(message.value().decode())
consumer.commit(asynchronous=False)
consumer.close()
