"""Moves numbered records through connectors while one process after another is killed.

Each kill has its own stage, with its own share of the records. The first part of that share is a
backlog, and the kill follows as soon as the connector starts to write it. The rest is sent only
after the kill, so no kill can come after the last record.
"""

from harness import Cluster, wait_until
from harness.clients import create_topic, partition_leader
from harness.faults import BROKER_DOWN

PARTITIONS = 4
STAGE_TIMEOUT_S = 120
# A restarted sink waits this long for the partitions of its killed predecessor.
SESSION_TIMEOUT_MS = 3000
# The worker's Kafka clients retry while a broker is down. Its tasks reconnect after any outage.
OUTAGE_WARNINGS = (
    *BROKER_DOWN,
    '; retrying".*"target":"millrace_client',
    "the task will reconnect",
    # A task closes its consumer before it reconnects, perhaps while the coordinator is down.
    "cannot leave the group",
    "the connector is retrying",
)


class Outages:
    """A test calls `start_cluster`, `start_worker` and `run`, and then checks what has arrived.

    Connectors should use `batch_size`, because small batches make a backlog last until the kill.
    """

    def __init__(self, start_cluster, start_worker, records, batch_size):
        self.records, self.batch_size = records, batch_size
        self._start_cluster, self._start_worker = start_cluster, start_worker
        self._cluster = self._topic = self._worker = self._connectors = None

    def start_cluster(self, topic, kind=Cluster, **options):
        settings = {"group.min.session.timeout.ms": SESSION_TIMEOUT_MS}
        self._cluster = self._start_cluster(kind, nodes=3, settings=settings, **options)
        self._topic = topic
        create_topic(self._cluster, topic, PARTITIONS)
        return self._cluster

    def start_worker(self, *connectors, **options):
        settings = {
            "consumer.session.timeout.ms": SESSION_TIMEOUT_MS,
            "consumer.heartbeat.interval.ms": 300,
            # This limits the batches of the sinks that have no setting for their size.
            "consumer.max.poll.records": 2 * self.batch_size,
        }
        self._connectors = [connector["name"] for connector in connectors]
        self._worker = self._start_worker(self._cluster, connectors, settings, **options)
        return self._worker

    def run(self, feed, count, system=None, feeds_system=False):
        """Kills the worker, the leader of the topic's first partition, and then `system`.

        `feed` sends a range of numbers, and `count` returns how many numbers have arrived.
        `feeds_system` means that `feed` cannot run while `system` is down.
        """
        stages = 3 if system else 2

        def begin_stage(stage):
            """Returns the rest of the stage's numbers, once its backlog is being written."""
            start, end = self.records * stage // stages, self.records * (stage + 1) // stages
            middle = end - (end - start) // 5
            self._write_backlog(feed, range(start, middle))
            return range(middle, end)

        def wait_for(numbers):
            description = f"{numbers.stop} records have arrived"
            self._worker.wait_until(description, lambda: count() >= numbers.stop, STAGE_TIMEOUT_S)

        rest = begin_stage(0)
        self._worker.kill()
        feed(rest)
        self._worker.start()
        wait_for(rest)

        broker = partition_leader(self._cluster, self._topic, 0)
        rest = begin_stage(1)
        broker.kill()
        feed(rest)
        wait_for(rest)
        broker.start()
        if not system:
            return

        rest = begin_stage(2)
        system.kill()
        try:
            if not feeds_system:
                feed(rest)
            self._worker.wait_until("a task retries", lambda: any(self._metrics("task_retrying")))
        finally:
            # Later tests share the server.
            system.start()
        if feeds_system:
            feed(rest)
        wait_for(rest)

    def assert_each_number_once(self, numbers):
        self.assert_no_number_lost(numbers)
        assert len(numbers) == self.records, f"{len(numbers) - self.records} duplicates"

    def assert_no_number_lost(self, numbers):
        sent = set(range(self.records))
        lost, unknown = sorted(sent - set(numbers)), sorted(set(numbers) - sent)
        assert not lost, f"{len(lost)} records were lost, starting with {lost[:20]}"
        assert not unknown, f"these records were never sent: {unknown[:20]}"

    def _write_backlog(self, feed, backlog):
        for connector in self._connectors:
            self._worker.call("PUT", f"/connectors/{connector}/pause")
        feed(backlog)
        before = self._metrics("records_written_total")
        for connector in self._connectors:
            self._worker.call("PUT", f"/connectors/{connector}/resume")

        def is_writing():
            return all(
                new > old for new, old in zip(self._metrics("records_written_total"), before)
            )

        wait_until("every connector writes the backlog", is_writing, STAGE_TIMEOUT_S, 0.005)

    def _metrics(self, name):
        return [self._worker.metric(name, connector) for connector in self._connectors]
