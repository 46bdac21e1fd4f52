"""The workload: topics, producers and consumer groups, and the events that the clients report."""

import random
import time

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from ledger import ReadLedger
from worker import TIMEOUT_S, client_config

DELETED, COMPACTED, JAVA, PEAK = "soak-deleted", "soak-compacted", "soak-java", "soak-peak"
PARTITIONS, COMPACTED_PARTITIONS, KEYS = 12, 4, 20_000
PRODUCERS = 2
# Fractions of the total rate. The remainder goes to the topic with cleanup.policy=delete.
COMPACTED_SHARE, JAVA_SHARE = 0.1, 0.05
RETENTION_CONFIG = {
    "cleanup.policy": "delete",
    "segment.bytes": str(8 << 20),
    "retention.bytes": str(64 << 20),
    "retention.ms": "60000",
}
CONFIGS = {
    DELETED: RETENTION_CONFIG,
    JAVA: RETENTION_CONFIG,
    PEAK: RETENTION_CONFIG,
    COMPACTED: {
        "cleanup.policy": "compact",
        "min.cleanable.dirty.ratio": "0.1",
        "segment.ms": "10000",
        "delete.retention.ms": "30000",
    },
}
# One group per assignor. The last group uses the KIP-848 consumer protocol.
GROUPS = {
    "soak-range": "range",
    "soak-cooperative": "cooperative-sticky",
    "soak-consumer": "consumer",
}
MEMBERS = 3
# Range of the interval between changes to the groups' membership.
MEMBERSHIP_CHANGE_S = (20, 30)


class Load:
    def __init__(self, bootstrap, pool):
        self.bootstrap, self.pool = bootstrap, pool
        self.admin = AdminClient(client_config(bootstrap))
        # This consumer only queries log start and end offsets.
        self.offsets_client = Consumer(client_config(bootstrap, group_id="soak-offsets"))
        self.ledgers, self.problems, self.problem_count = {}, [], 0
        self.reports, self.counts = {}, {}
        self.members_started, self.next_change_at = 0, None

    # Topics

    def create(self, topic, partitions):
        (future,) = self.admin.create_topics(
            [NewTopic(topic, partitions, 1, config=CONFIGS[topic])]
        ).values()
        future.result(TIMEOUT_S)

    def delete_groups(self):
        for future in self.admin.delete_consumer_groups(list(self.ledgers)).values():
            future.result(TIMEOUT_S)

    def delete(self, topics):
        for future in self.admin.delete_topics(topics).values():
            future.result(TIMEOUT_S)

    def watermarks(self, topic, partition):
        return self.offsets_client.get_watermark_offsets(
            TopicPartition(topic, partition), timeout=TIMEOUT_S, cached=False
        )

    def ends(self, topic, partitions=PARTITIONS):
        return [self.watermarks(topic, p)[1] for p in range(partitions)]

    # Workers

    def start_producers(self, topic, rate):
        for i in range(PRODUCERS):
            self.pool.start(
                f"producer-{i}",
                "producer.py",
                self.bootstrap,
                topic,
                PARTITIONS,
                i,
                rate / PRODUCERS,
            )

    def start_groups(self, topic, suffix=""):
        self.ledgers = {
            group + suffix: ReadLedger(
                group + suffix, PARTITIONS, lambda p: self.watermarks(topic, p)[0]
            )
            for group in GROUPS
        }
        for group in self.ledgers:
            for _ in range(MEMBERS - 1):
                self.join(group, topic)

    def join(self, group, topic):
        assignor = next(a for name, a in GROUPS.items() if group.startswith(name))
        self.members_started += 1
        self.pool.start(
            f"{group}/{self.members_started}", "member.py", self.bootstrap, group, topic, assignor
        )
        self.count("members started")

    def start_mixed(self, rate, seconds, java):
        """Starts all clients of the mixed workload."""
        self.start_groups(DELETED)
        java_rate = max(1, round(rate * JAVA_SHARE)) if java else 0
        self.start_producers(DELETED, rate * (1 - COMPACTED_SHARE) - java_rate)
        self.pool.start(
            "keyed",
            "keyed.py",
            self.bootstrap,
            COMPACTED,
            COMPACTED_PARTITIONS,
            KEYS,
            rate * COMPACTED_SHARE,
        )
        self.pool.start(
            "replay",
            "replay.py",
            self.bootstrap,
            DELETED,
            COMPACTED,
            PARTITIONS,
            COMPACTED_PARTITIONS,
        )
        self.pool.start("churn", "churn.py", self.bootstrap)
        if java:
            self.reports["java records"] = round(java_rate * seconds)
            self.pool.run(
                "java",
                [
                    *java,
                    "--bootstrap-server",
                    self.bootstrap,
                    "--topic",
                    JAVA,
                    "--num-records",
                    str(self.reports["java records"]),
                    "--record-size",
                    "1024",
                    "--throughput",
                    str(java_rate),
                    "--command-property",
                    "acks=all",
                ],
            )
        self.next_change_at = time.monotonic() + random.uniform(*MEMBERSHIP_CHANGE_S)

    def members(self, group):
        return [
            name
            for name, worker in self.pool.workers.items()
            if name.startswith(group + "/") and worker.stop_requested is False
        ]

    def change_membership(self):
        """When the next change is due, adds, kills or stops one member of each group."""
        if self.next_change_at is None or time.monotonic() < self.next_change_at:
            return
        self.next_change_at = time.monotonic() + random.uniform(*MEMBERSHIP_CHANGE_S)
        for group in self.ledgers:
            members = self.members(group)
            if len(members) < MEMBERS and (len(members) < 2 or random.random() < 0.5):
                self.join(group, DELETED)
            else:
                name, action = random.choice(members), random.choice(["killed", "stopped"])
                self.pool.kill(name) if action == "killed" else self.pool.request_stop(name)
                self.count(f"members {action}")

    # Events from the workers

    def count(self, description, by=1):
        self.counts[description] = self.counts.get(description, 0) + by

    def report_problem(self, description):
        self.problem_count += 1
        if len(self.problems) < 50:
            self.problems.append(description)

    def poll(self, seconds):
        self.handle_events(self.pool.poll(seconds))

    def handle_events(self, events):
        for name, event in events:
            match event["kind"]:
                case "range":
                    self.ledgers[name.partition("/")[0]].add_range(name, event)
                case "broken":
                    self.report_problem(f"{name}: {event['what']}")
                case "sent" | "newest" | "churned":
                    self.reports[name] = event
                case "refused" | "uncommitted":
                    self.count(f"{event['kind']} {event['why']}")
                case "text":
                    self.reports[name] = event["text"]
                case kind:
                    self.count(kind)

    def consumed(self):
        return sum(ledger.records for ledger in self.ledgers.values())

    def stop_and_wait(self, *prefixes):
        self.handle_events(
            self.pool.stop_and_wait(
                [name for name in list(self.pool.workers) if name.startswith(prefixes)]
            )
        )

    def drain(self):
        """Stops membership changes, and waits until all groups catch up or a timeout expires."""
        self.next_change_at = None
        for group in self.ledgers:
            if not self.members(group):
                self.join(group, DELETED)
        ends, deadline = self.ends(DELETED), time.monotonic() + TIMEOUT_S
        while (
            any(ledger.unread(ends) for ledger in self.ledgers.values())
            and time.monotonic() < deadline
        ):
            self.poll(0.5)
