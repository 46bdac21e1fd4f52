"""The load that ages the brokers' stores: one topic with many partitions and a short retention.

One group follows the producer, and so reads mostly from the shared log. After the power cut, a
second group reads everything that is retained, most of which is in runs. The topic has a single
producer and no transactions, so each record's sequence number equals its offset.
"""

from contextlib import closing, suppress

from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, Consumer, KafkaException, TopicPartition
from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic

from .clients.worker import TIMEOUT_S, VALUE_BYTES, consumer_config
from .cluster import RETENTION_CHECK_INTERVAL_S
from .ledger import ReadLedger
from .reporting import ReportingClients
from .samples import MIB

TOPIC, PRODUCER = "soak-aged", "0"
# Each group is named after its assignor.
FOLLOWING_GROUP, FINAL_GROUP = "consumer", "range"
# librdkafka lists all partitions in each fetch, so fewer and larger fetches save much CPU time.
MEMBER_SETTINGS = ("fetch.min.bytes=1000000", "fetch.wait.max.ms=500", "fetch.queue.backoff.ms=20")
READ_TIMEOUT_S = 600


class AgingLoad(ReportingClients):
    def __init__(self, cluster, pool, scale):
        super().__init__(pool, cluster.anonymous_bootstrap)
        self._cluster, self._scale = cluster, scale
        # The log start offsets before the power cut.
        self._retained_from = None

    def start(self):
        scale = self._scale
        # Without `segment.ms`, a record could outlive its retention time by a minute.
        config = {"retention.ms": scale.retention_s * 1000, "segment.ms": scale.retention_s * 125}
        create_topic(self._cluster, TOPIC, scale.partitions, config)

        ledger = self._add_ledger(FOLLOWING_GROUP, self._log_start)
        self._start_member(FOLLOWING_GROUP)
        self._start("uneven", TOPIC, scale.partitions, scale.mib_per_s * MIB / VALUE_BYTES)
        self._await_ledgers("the group reads", lambda _: ledger.records)

    def poll(self):
        """Processes the clients' events, and returns the MiB that have been written and read."""
        self._poll()
        partitions = self.ledgers[FOLLOWING_GROUP].partitions
        return sum(state.read_to for state in partitions) * VALUE_BYTES / MIB

    def stop_retention(self):
        """From now on, a record that disappears is lost, and cannot be mistaken for expired."""
        options = "--alter", "--topic", TOPIC, "--add-config", "retention.ms=-1"
        Admin(self._cluster).run("kafka-configs.sh", *options)

        def is_unchanged():
            before, self._retained_from = self._retained_from, self._offsets(OFFSET_BEGINNING)
            return before == self._retained_from

        description = "the last retention check has ended"
        wait_until(description, is_unchanged, TIMEOUT_S, RETENTION_CHECK_INTERVAL_S)

    def finish(self):
        """Stops the producer, and checks that both groups read every record that it has sent."""
        self.stop("uneven")
        assert PRODUCER in self.sent, "\n".join(self.pool.problems)
        sent = self.sent[PRODUCER]

        final = self._add_ledger(FINAL_GROUP, self._retained_from.__getitem__)
        for number, offset in enumerate(self._retained_from):
            final.start_at(number, offset, {PRODUCER: offset})
        self._start_member(FINAL_GROUP)

        # After a timeout, `check_end` reports the records that are missing.
        with suppress(TimeoutError):
            self._await_ledgers(
                "both groups catch up", lambda ledger: not ledger.unread(sent), READ_TIMEOUT_S
            )
        self.stop("member")

        problems = [*self.pool.problems, *self.violations]
        for ledger in self.ledgers.values():
            ledger.check_end(self.sent)
            problems += ledger.problems
            print(f"{ledger.group}: {ledger.records} records read, {ledger.expired} expired unread")
        assert not problems, "\n".join(problems[:50])
        assert self._offsets(OFFSET_END) == sent

    def _add_ledger(self, group, log_start):
        self.ledgers[group] = ReadLedger(f"{TOPIC}-{group}", self._scale.partitions, log_start)
        return self.ledgers[group]

    def _start_member(self, group):
        self._start(f"member-{group}", self.ledgers[group].group, TOPIC, group, *MEMBER_SETTINGS)

    def _log_start(self, number):
        return self._offsets(OFFSET_BEGINNING, [number])[0]

    def _offsets(self, position, numbers=None):
        """Returns the log start offsets or the end offsets, by default of all partitions."""
        numbers = numbers or range(self._scale.partitions)
        partitions = [TopicPartition(TOPIC, number, position) for number in numbers]

        # A request fails while a leadership moves.
        def list_offsets():
            with suppress(KafkaException):
                results = consumer.offsets_for_times(partitions, TIMEOUT_S)
                if not any(result.error or result.offset < 0 for result in results):
                    return [result.offset for result in results]
            return None

        with closing(Consumer(consumer_config(self._bootstrap, "unused"))) as consumer:
            return wait_until("the leaders list their offsets", list_offsets, READ_TIMEOUT_S, 1)
