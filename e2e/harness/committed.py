"""Follows a topic with read_committed."""

from collections import defaultdict

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

from .wait import wait_until

TIMEOUT_S = 90


class CommittedReader:
    """Collects the values of each key. Waits fail early if one of `writers` has failed."""

    def __init__(self, cluster, topic, partitions, writers):
        settings = cluster.client_config() | {"reconnect.backoff.max.ms": 500}
        self.topic, self.writers, self.values = topic, writers, defaultdict(list)
        self.partitions = [TopicPartition(topic, n, OFFSET_BEGINNING) for n in range(partitions)]
        self.admin = AdminClient(settings | {"log_level": 0})
        self.consumer = Consumer(
            settings
            | {
                "group.id": "reader",
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
                "log_level": 0,
            }
        )
        self.consumer.assign(self.partitions)

    def close(self):
        self.consumer.close()
        # An admin client keeps reconnecting until its last reference is gone.
        self.admin = None

    def count(self):
        """Reads the available records, and returns how many were read in total."""
        for writer in self.writers:
            writer.assert_no_failure()
        for message in self.consumer.consume(10_000, 0.05):
            if message.error():
                raise KafkaException(message.error())
            self.values[message.key()].append(message.value())
        return sum(map(len, self.values.values()))

    def wait_for(self, count):
        description = f"{self.topic} has {count} committed records"
        wait_until(description, lambda: self.count() >= count, TIMEOUT_S)

    def read_to_the_end(self):
        """Reads up to the high watermarks, which a hanging transaction would prevent."""
        latest = self.admin.list_offsets(dict.fromkeys(self.partitions, OffsetSpec.latest()))
        ends = {key.partition: future.result(TIMEOUT_S).offset for key, future in latest.items()}

        def is_at_the_end():
            self.count()
            positions = self.consumer.position(self.partitions)
            return all(max(0, at.offset) >= ends[at.partition] for at in positions)

        wait_until(f"{self.topic} is read up to the offsets {ends}", is_at_the_end, TIMEOUT_S)
        return self.values
