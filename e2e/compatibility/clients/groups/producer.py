"""The continuous writes to one of a group's topics."""

import itertools
import threading
from collections import defaultdict

from confluent_kafka import Producer

from .member import TIMEOUT_S

INTERVAL_S = 0.05


class BackgroundProducer:
    """Writes to the partitions in turn, including added ones, and tracks their end offsets."""

    def __init__(self, bootstrap, topic, partition_count):
        self._topic, self.partition_count = topic, partition_count
        # Idempotence prevents duplicates when the broker restarts.
        config = {"enable.idempotence": True, "reconnect.backoff.max.ms": 500, "log_level": 0}
        self._producer = Producer({"bootstrap.servers": bootstrap} | config)
        self._end_offsets, self._errors = defaultdict(int), []
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def grow(self, partition_count):
        # This request refreshes the producer's cached partition count.
        self._producer.list_topics(self._topic, timeout=TIMEOUT_S)
        self.partition_count = partition_count

    def finish(self):
        """Stops writing, requires every acknowledgment, and returns the end offsets."""
        self.stop()
        assert self._producer.flush(TIMEOUT_S) == 0, "records are unacknowledged"
        assert not self._errors, self._errors[:3]
        return self._end_offsets

    def stop(self):
        self._stopping.set()
        self._thread.join()

    def _run(self):
        for number in itertools.count():
            if self._stopping.wait(INTERVAL_S):
                return
            options = {"partition": number % self.partition_count, "on_delivery": self._on_delivery}
            self._producer.produce(self._topic, b"%d" % number, **options)
            self._producer.poll(0)

    def _on_delivery(self, error, message):
        if error:
            self._errors.append(error)
        else:
            self._end_offsets[f"{self._topic}:{message.partition()}"] = message.offset() + 1
