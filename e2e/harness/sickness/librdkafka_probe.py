"""The librdkafka probe. probes.py describes its arguments and its output."""

import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

INTERVAL_S = 0.1


def report(operation, began):
    # Unlike `print`, a single write cannot interleave with that of another thread.
    os.write(sys.stdout.fileno(), f"{operation} {began} {time.monotonic()}\n".encode())


def fail(error):
    print(error, file=sys.stderr, flush=True)
    os._exit(1)


def produce(config, topic):
    def on_delivery(error, message):
        if error:
            fail(error)
        report("write", float(message.value()))

    producer = Producer(config)
    while True:
        began = time.monotonic()
        producer.produce(topic, str(began), on_delivery=on_delivery)
        while (remaining_s := began + INTERVAL_S - time.monotonic()) > 0:
            producer.poll(remaining_s)


def consume(config, topic, group):
    settings = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(config | settings)
    consumer.subscribe([topic])

    while True:
        messages = [consumer.poll(), *consumer.consume(1000, timeout=0)]
        for message in messages:
            if message.error():
                print(f"a read failed: {message.error()}", file=sys.stderr)
            else:
                report("read", float(message.value()))

        began = time.monotonic()
        try:
            consumer.commit(asynchronous=False)
            report("commit", began)
        except KafkaException as error:
            print(f"a commit failed: {error}", file=sys.stderr)


def main(bootstrap, topic, group, *options):
    threading.excepthook = lambda failure: fail(repr(failure.exc_value))
    config = {"bootstrap.servers": bootstrap}

    if "--create" in options:
        admin = AdminClient(config)
        admin.create_topics([NewTopic(topic)])[topic].result()

    threading.Thread(target=consume, args=[config, topic, group], daemon=True).start()
    produce(config, topic)


if __name__ == "__main__":
    main(*sys.argv[1:])
