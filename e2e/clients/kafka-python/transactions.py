"""The kafka-python adapter for transaction_checks.py."""

from contextlib import closing

import transaction_checks
from groups import POLL_MS
from kafka import KafkaConsumer, KafkaProducer, TopicPartition, errors
from kafka.structs import OffsetAndMetadata
from statements import TIMEOUT_S, eventually


class Producer:
    def __init__(self, bootstrap, transactional_id):
        self.producer = KafkaProducer(
            bootstrap_servers=bootstrap, transactional_id=transactional_id
        )
        self.producer.init_transactions()

    def begin(self):
        self.producer.begin_transaction()

    def write(self, topic, partition, values):
        sent = [self.producer.send(topic, v.encode(), partition=partition) for v in values]
        for future in sent:
            future.get(TIMEOUT_S)

    def send_offset(self, member, topic, offset):
        self.producer.send_offsets_to_transaction(
            {TopicPartition(topic, 0): OffsetAndMetadata(offset, "", -1)},
            member.consumer.group_metadata(),
        )

    def commit(self):
        self.producer.commit_transaction()

    def abort(self):
        self.producer.abort_transaction()

    def close(self):
        self.producer.close(5)


class Reader:
    def __init__(self, bootstrap, isolation, group=None):
        self.consumer = KafkaConsumer(
            bootstrap_servers=bootstrap,
            group_id=group,
            isolation_level=isolation,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            fetch_max_wait_ms=100,
        )

    def poll(self, count):
        received = []

        def has_all():
            for records in self.consumer.poll(timeout_ms=POLL_MS).values():
                received.extend((record.offset, record.value.decode()) for record in records)
            return len(received) >= count

        eventually(f"{count} records are consumed", has_all)
        return received

    def is_idle(self, duration_ms):
        return not self.consumer.poll(timeout_ms=duration_ms)

    def close(self):
        self.consumer.close()


class Adapter:
    NAME = "kafka-python"
    GROUP_PROTOCOLS = ["classic"]
    FENCED_ERRORS = {
        "commit": errors.ProducerFencedError,
        "write": errors.InvalidProducerEpochError,
    }

    def __init__(self, bootstrap, admin, create_topic, send, expect_error):
        self.bootstrap, self.admin, self.send_records = bootstrap, admin, send
        self.create_topic, self.expect_error = create_topic, expect_error

    def producer(self, transactional_id):
        return Producer(self.bootstrap, transactional_id)

    def reader(self, topic, partition, isolation):
        reader = Reader(self.bootstrap, isolation)
        reader.consumer.assign([TopicPartition(topic, partition)])
        return reader

    def member(self, topic, group, protocol):
        reader = Reader(self.bootstrap, "read_committed", group)
        reader.consumer.subscribe([topic])
        return reader

    def send(self, topic, values):
        self.send_records([{"topic": topic, "partition": 0, "value": v.encode()} for v in values])

    def end_offset(self, topic, partition, isolation):
        with closing(Reader(self.bootstrap, isolation)) as reader:
            (offset,) = reader.consumer.end_offsets([TopicPartition(topic, partition)]).values()
            return offset

    def committed_offset(self, group, topic):
        found = self.admin.list_group_offsets(group)[group].get(TopicPartition(topic, 0))
        return found.offset if found and found.offset >= 0 else None


def run(bootstrap, admin, create_topic, send, expect_error):
    transaction_checks.run(Adapter(bootstrap, admin, create_topic, send, expect_error))
