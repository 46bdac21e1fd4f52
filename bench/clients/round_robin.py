"""A franz-go producer that keeps every partition active, even if there are 100,000.

librdkafka is unsuitable, because it sends a request for each partition.
"""

import bisect
import json
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from confluent_kafka.admin import NewTopic
from harness import wait_until
from harness.installed import go_program

from ..common.run import log
from ..common.topics import Topics
from ..common.volumes import MIB
from . import programs

PARTITIONS_PER_TOPIC = 2000
POLL_INTERVAL_S, PROGRESS_INTERVAL_S = 0.1, 15
TIMEOUT_S, FILL_TIMEOUT_S = 600, 7200


class Acknowledgments:
    """The records that were acknowledged during one period of sending."""

    def __init__(self, record_bytes):
        self._record_bytes = record_bytes
        self.latencies_us = []
        # Pairs of a monotonic time and the MiB that were acknowledged until then.
        self._totals = [(time.monotonic(), 0)]

    @property
    def mib(self):
        return len(self.latencies_us) * self._record_bytes / MIB

    def add(self, latencies_us):
        self.latencies_us += latencies_us
        self._totals.append((time.monotonic(), self.mib))

    def mib_per_s(self, began, ended):
        return (self._mib_at(ended) - self._mib_at(began)) / (ended - began)

    def worst_mib_per_s(self, began, ended, window_s):
        """Returns the lowest rate of any window within the period, or that of a shorter period."""
        starts = [moment for moment, _ in self._totals if began <= moment <= ended - window_s]
        rates = [self.mib_per_s(start, start + window_s) for start in starts]
        return min(rates, default=self.mib_per_s(began, ended))

    def _mib_at(self, moment):
        index = bisect.bisect_right(self._totals, moment, key=lambda total: total[0])
        return self._totals[max(index - 1, 0)][1]


class RoundRobinProducer:
    def __init__(self, request, partitions, record_bytes):
        self._request = request
        self._record_bytes = record_bytes
        # The (topic, number) pairs, in the order in which they receive records.
        self.partitions = partitions
        self.topics = sorted({topic for topic, _ in partitions})
        self.acknowledged_bytes = 0

    def fill(self, size_bytes):
        """Sends records as fast as the brokers accept them, and waits for the acknowledgments."""
        records = int(size_bytes // self._record_bytes)
        acknowledged = Acknowledgments(self._record_bytes)
        self._send(acknowledged, records, 0, lambda: len(acknowledged.latencies_us) == records)

    @contextmanager
    def sending(self, mib_per_s):
        """Sends at a fixed rate during the block, and yields the `Acknowledgments`."""
        acknowledged = Acknowledgments(self._record_bytes)
        rate = mib_per_s * MIB / self._record_bytes
        stopping = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            sender = pool.submit(self._send, acknowledged, sys.maxsize, rate, stopping.is_set)
            try:
                yield acknowledged
            finally:
                stopping.set()
        sender.result()

    def _send(self, acknowledged, records, rate, is_done):
        def command(*words):
            latencies_us = json.loads(self._request(*words)[0])
            acknowledged.add(latencies_us)
            self.acknowledged_bytes += len(latencies_us) * self._record_bytes

        def poll():
            nonlocal logged_at
            command("poll")
            if (now := time.monotonic()) - logged_at > PROGRESS_INTERVAL_S:
                recent = acknowledged.mib_per_s(logged_at, now)
                log(f"{acknowledged.mib:.0f} MiB are acknowledged, lately at {recent:.1f} MiB/s")
                logged_at = now
            return is_done()

        logged_at = time.monotonic()
        command("start", records, rate)
        wait_until("the producer is done", poll, FILL_TIMEOUT_S, POLL_INTERVAL_S)
        command("stop")


@contextmanager
def round_robin_producer(cluster, partition_count, record_bytes, **placement):
    """Creates topics, and yields a producer that has written one record to each partition."""
    positions = (divmod(index, PARTITIONS_PER_TOPIC) for index in range(partition_count))
    partitions = [(f"load-{topic}", number) for topic, number in positions]
    _create_topics(cluster, Counter(topic for topic, _ in partitions), placement)

    command = [go_program(programs.BENCH / "clients" / "round_robin")]
    command += ["-brokers", cluster.bootstrap, "-value-bytes", record_bytes]
    command += ["-partitions", partition_count, "-per-topic", PARTITIONS_PER_TOPIC]
    with programs.interactive(command, cluster.directory / "client.log", " ", TIMEOUT_S) as request:
        producer = RoundRobinProducer(request, partitions, record_bytes)
        producer.fill(partition_count * record_bytes)
        yield producer


def _create_topics(cluster, partition_counts, placement):
    # `Topics.create` would fetch the metadata of all partitions again for each topic.
    topics = Topics(cluster)
    # Without topics, this waits until all brokers are registered.
    topics.wait_until_in_sync()
    timeouts = {"operation_timeout": TIMEOUT_S, "request_timeout": TIMEOUT_S}
    for name, count in partition_counts.items():
        topics.client.create_topics([NewTopic(name, count, **placement)], **timeouts)[name].result()
        topics.wait_until_in_sync(name)
