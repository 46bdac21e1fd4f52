"""A librdkafka producer that measures how other work on the cluster affects its latency."""

import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from confluent_kafka import Producer

from ..common.tables import percentile, print_result

PROBE_VALUE = bytes(1024)
WARM_UP_S = 5


@contextmanager
def probe(cluster, topic, partitions, rate):
    """Warms up an idempotent producer with acks=all, which then runs during the block.

    Yields a list that has each record's send time and latency in seconds once the block has ended.
    """
    samples, errors, stopping = [], [], threading.Event()

    def on_delivery(error, message):
        if error:
            errors.append(error)
        else:
            samples.append((time.monotonic() - message.latency(), message.latency()))

    def produce():
        started = time.monotonic()
        for number in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count()):
            while (remaining := started + number / rate - time.monotonic()) > 0:
                # A timeout below one millisecond would make this a busy loop.
                producer.poll(max(remaining, 0.001))
            partition = number % partitions
            producer.produce(topic, PROBE_VALUE, partition=partition, on_delivery=on_delivery)
            producer.poll(0)

    config = {"enable.idempotence": True, "acks": "all", "linger.ms": 0, "log_level": 3}
    producer = Producer(cluster.client_config() | config)
    with ThreadPoolExecutor(1) as pool:
        producing = pool.submit(produce)
        try:
            time.sleep(WARM_UP_S)
            yield samples
        finally:
            stopping.set()
    producing.result()
    if (unacknowledged := producer.flush(60)) or errors:
        raise OSError(f"{unacknowledged} writes timed out, and {len(errors)} failed: {errors[:1]}")


def print_latency(phase, samples, began, ended):
    """Prints the latency of the records that were sent in a period, and returns its p99."""
    ms = [latency * 1000 for sent_at, latency in samples if began <= sent_at < ended]
    p50, p99 = percentile(ms, 50), percentile(ms, 99)
    print_result(f"latency {phase}, ms p50/p99/max", f"{p50:.1f}/{p99:.1f}/{max(ms):.1f}")
    return p99
