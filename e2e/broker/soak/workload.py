"""The workload: topics, producers and consumer groups."""

import itertools
import random
import time
from contextlib import closing, suppress

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness.clients import create_topic
from harness.systems import java

from .clients import compacted
from .clients.worker import TIMEOUT_S, consumer_config, wait_for_all
from .ledger import ReadLedger
from .reporting import POLL_INTERVAL_S, ReportingClients

DELETED, COMPACTED, JAVA, PEAK = "soak-deleted", "soak-compacted", "soak-java", "soak-peak"
PARTITIONS, COMPACTED_PARTITIONS, KEYS = 12, 4, 20_000
PRODUCERS, MAX_MEMBERS = 2, 3
# Fractions of the total rate. The remainder goes to the topic with cleanup.policy=delete.
COMPACTED_SHARE, JAVA_SHARE = 0.1, 0.05
RETENTION_CONFIG = {"segment.bytes": 8 << 20, "retention.bytes": 64 << 20, "retention.ms": 60_000}
COMPACTION_CONFIG = {
    "cleanup.policy": "compact",
    "min.cleanable.dirty.ratio": 0.1,
    "segment.ms": 10_000,
    "delete.retention.ms": 30_000,
}
# Each assignor has one group. The last one stands for the KIP-848 protocol.
ASSIGNORS = ("range", "cooperative-sticky", "consumer")


class Workload(ReportingClients):
    def __init__(self, cluster, pool):
        super().__init__(pool, cluster.bootstrap)
        self.java_records = 0
        self._cluster, self._topic, self._member_numbers = cluster, None, itertools.count(1)

    def start_producers_and_groups(self, topic, rate):
        create_topic(self._cluster, topic, PARTITIONS, RETENTION_CONFIG)
        self._topic, self.sent = topic, {}
        for assignor in ASSIGNORS:
            self.ledgers[assignor] = ReadLedger(
                f"{topic}-{assignor}", PARTITIONS, lambda number: self.watermarks(topic)[number][0]
            )
            for _ in range(MAX_MEMBERS - 1):
                self._join(assignor)
        for number in range(PRODUCERS):
            self._start(f"producer-{number}", topic, PARTITIONS, number, rate / PRODUCERS)
        self._await_ledgers("every group reads", lambda ledger: ledger.records)

    def start_mixed(self, rate, seconds):
        create_topic(self._cluster, JAVA, PARTITIONS, RETENTION_CONFIG)
        create_topic(self._cluster, COMPACTED, COMPACTED_PARTITIONS, COMPACTION_CONFIG)
        java_rate = max(1, round(rate * JAVA_SHARE))
        self.java_records = java_rate * seconds
        options = (
            f"--bootstrap-server {self._cluster.bootstrap} --topic {JAVA} --record-size 1024 "
            f"--num-records {self.java_records} --throughput {java_rate} "
            "--command-property acks=all"
        )
        self.pool.start(
            "java", java("org.apache.kafka.tools.ProducerPerformance", *options.split())
        )
        # The Java producer ignores its input, and exits by itself after its last record.
        self.pool.request_stop("java")
        self._start("keyed", COMPACTED, COMPACTED_PARTITIONS, KEYS, rate * COMPACTED_SHARE)
        self._start("churn")
        self.start_producers_and_groups(DELETED, rate * (1 - COMPACTED_SHARE) - java_rate)
        self._start("replay", DELETED, COMPACTED, PARTITIONS, COMPACTED_PARTITIONS)

    def run_for(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(POLL_INTERVAL_S)
            self._poll()

    def change_membership(self):
        """Adds, kills or stops one member of each group."""
        for assignor in ASSIGNORS:
            members = self.pool.running(f"member-{assignor}")
            if len(members) < 2 or (len(members) < MAX_MEMBERS and random.random() < 0.5):
                self._join(assignor)
            elif random.random() < 0.5:
                self.pool.kill(random.choice(members))
            else:
                self.pool.request_stop(random.choice(members))

    def finish(self):
        """Stops the producers, and stops the groups once they have read everything."""
        self.stop("producer", "keyed", "replay", "churn")
        ends = [end for _, end in self.watermarks(DELETED)]
        # After a timeout, `check_end` reports the records that are missing.
        with suppress(TimeoutError):
            self._await_ledgers("every group catches up", lambda ledger: not ledger.unread(ends))
        self.stop("java", "member")
        for ledger in self.ledgers.values():
            ledger.check_end(self.sent)

    def delete_topics_and_groups(self, *topics):
        admin = AdminClient(self._cluster.client_config())
        wait_for_all(admin.delete_topics(list(topics)))
        groups = [ledger.group for ledger in self.ledgers.values()]
        wait_for_all(admin.delete_consumer_groups(groups))

    def consumed(self):
        """Returns the number of records that each group has read."""
        return [ledger.records for ledger in self.ledgers.values()]

    def watermarks(self, topic):
        """Returns the log start offset and the end offset of each partition."""
        with self._consumer() as consumer:
            return [consumer.get_watermark_offsets(p, TIMEOUT_S) for p in _partitions(topic)]

    def committed_offsets(self, assignor):
        with self._consumer(self.ledgers[assignor].group) as consumer:
            return [p.offset for p in consumer.committed(_partitions(DELETED), TIMEOUT_S)]

    def read_compacted(self):
        with self._consumer() as consumer:
            return compacted.read(consumer, COMPACTED, COMPACTED_PARTITIONS)

    def _consumer(self, group="unused"):
        return closing(Consumer(consumer_config(self._cluster.bootstrap, group)))

    def _join(self, assignor):
        name = f"member-{assignor}-{next(self._member_numbers)}"
        self._start(name, self.ledgers[assignor].group, self._topic, assignor)


def _partitions(topic):
    return [TopicPartition(topic, number) for number in range(PARTITIONS)]
