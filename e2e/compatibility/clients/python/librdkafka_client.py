"""The adapter for librdkafka, through its Python binding confluent-kafka. See client.py."""

import warnings
from collections import namedtuple
from contextlib import closing, suppress

import confluent_kafka
from confluent_kafka import (
    OFFSET_BEGINNING,
    ConsumerGroupTopicPartitions,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic, OffsetSpec
from harness.clients import TIMEOUT_S

from .client import CONSUMER_DEFAULTS, EARLIEST, LATEST, MAX_TIMESTAMP, Client, dotted

RENAMED = {"fetch.max.wait.ms": "fetch.wait.max.ms", "max.request.size": "message.max.bytes"}
OFFSET_SPECS = {
    LATEST: OffsetSpec.latest(),
    EARLIEST: OffsetSpec.earliest(),
    MAX_TIMESTAMP: OffsetSpec.max_timestamp(),
}
Record = namedtuple("Record", "partition offset key value headers timestamp_type timestamp")


def result(futures):
    """Returns the result of an admin request about one resource."""
    (future,) = futures.values()
    return future.result(TIMEOUT_S)


def to_record(message):
    if message.error():
        raise KafkaException(message.error())
    timestamp_type, timestamp = message.timestamp()
    # The protocol numbers the timestamp types from CreateTime.
    timestamp_type -= confluent_kafka.TIMESTAMP_CREATE_TIME
    content = message.key(), message.value(), message.headers() or []
    return Record(message.partition(), message.offset(), *content, timestamp_type, timestamp)


class Producer(confluent_kafka.Producer):
    """A producer with deadlines, because a test's timeout cannot interrupt librdkafka."""

    def commit_transaction(self):
        super().commit_transaction(TIMEOUT_S)

    def abort_transaction(self):
        super().abort_transaction(TIMEOUT_S)

    def close(self):
        # A fenced producer reports its fatal error again.
        with suppress(KafkaException), warnings.catch_warnings(action="ignore"):
            super().close()


class Librdkafka(Client):
    name = "librdkafka"
    version = f"{confluent_kafka.libversion()[0]}, confluent-kafka {confluent_kafka.version()}"
    error_type, partition = KafkaException, TopicPartition
    fenced_errors = {"commit": KafkaError._FENCED, "write": KafkaError._FENCED}

    def __init__(self, bootstrap):
        super().__init__(bootstrap)
        self.admin = AdminClient(self._config({}))
        # Dropping the last reference closes an admin client.
        self.callback(delattr, self, "admin")

    def error_code(self, error):
        return error.args[0].code()

    def producer(self, **settings):
        producer = self.enter_context(closing(Producer(self._config(settings))))
        if "transactional_id" in settings:
            # Without a connection, the coordinator lookup is delayed by a 500 ms retry timer.
            producer.list_topics(timeout=TIMEOUT_S)
            producer.init_transactions(TIMEOUT_S)
        return producer

    def write(self, producer, topic, records):
        messages = [None] * len(records)

        for index, record in enumerate(records):

            def on_delivery(_error, message, index=index):
                messages[index] = message

            fields = {name.removesuffix("_ms"): value for name, value in record.items()}
            producer.produce(topic, **fields, on_delivery=on_delivery)
        # Otherwise librdkafka looks up a new topic only at its next scan, once a second.
        producer.list_topics(topic, timeout=TIMEOUT_S)
        assert producer.flush(TIMEOUT_S) == 0
        return [to_record(message) for message in messages]

    def send_offset(self, producer, member, group_id, topic, offset):
        offsets = [TopicPartition(topic, 0, offset)]
        producer.send_offsets_to_transaction(offsets, member.consumer_group_metadata(), TIMEOUT_S)

    def consumer(self, **settings):
        # librdkafka requires a group ID even for a consumer that never joins a group.
        config = self._config(CONSUMER_DEFAULTS | {"group_id": "unused"} | settings)
        return self.enter_context(closing(confluent_kafka.Consumer(config)))

    def reader(self, topic, partitions=(0,), offset=OFFSET_BEGINNING, **settings):
        consumer = self.consumer(**settings)
        consumer.assign([TopicPartition(topic, number, offset) for number in partitions])
        return consumer

    def poll_once(self, consumer, timeout_ms):
        message = consumer.poll(timeout_ms / 1000)
        return [] if message is None else [to_record(message)]

    def create_topic(self, topic, partitions=1, replicas=1, validate_only=False, **config):
        request = [NewTopic(topic, partitions, replicas, config=dotted(config))]
        result(self.admin.create_topics(request, validate_only=validate_only))

    def topics(self):
        return self.admin.list_topics(timeout=TIMEOUT_S).topics

    def partitions(self, topic):
        return sorted(self.admin.list_topics(topic, timeout=TIMEOUT_S).topics[topic].partitions)

    def create_partitions(self, topic, count):
        result(self.admin.create_partitions([NewPartitions(topic, count)]))

    def delete_topic(self, topic):
        result(self.admin.delete_topics([topic]))

    def delete_records(self, topic, offset):
        return result(self.admin.delete_records([TopicPartition(topic, 0, offset)])).low_watermark

    def config_entries(self, topic):
        return result(self.admin.describe_configs([ConfigResource("topic", topic)]))

    def config(self, topic):
        return {name: entry.value for name, entry in self.config_entries(topic).items()}

    def list_offsets(self, topic, timestamp, partitions=1, isolation_level="read_uncommitted"):
        spec = OFFSET_SPECS.get(timestamp) or OffsetSpec.for_timestamp(timestamp)
        request = {TopicPartition(topic, number): spec for number in range(partitions)}
        level = IsolationLevel[isolation_level.upper()]
        futures = self.admin.list_offsets(request, isolation_level=level)
        return [futures[partition].result(TIMEOUT_S).offset for partition in request]

    def end_offset(self, topic, isolation_level, partition=0):
        return self.list_offsets(topic, LATEST, partition + 1, isolation_level)[partition]

    def committed_offset(self, group_id, topic):
        offset = self.committed(group_id, [TopicPartition(topic, 0)])[0]
        return offset if offset >= 0 else None

    def committed(self, group_id, partitions=None):
        """Returns offsets without metadata, because confluent-kafka 2.16.1 reads past its end."""
        request = [ConsumerGroupTopicPartitions(group_id, partitions)]
        entries = result(self.admin.list_consumer_group_offsets(request)).topic_partitions
        assert not any(entry.error for entry in entries), entries
        return {entry.partition: entry.offset for entry in entries}

    def alter_offset(self, group_id, topic, offset):
        request = [ConsumerGroupTopicPartitions(group_id, [TopicPartition(topic, 0, offset)])]
        (entry,) = result(self.admin.alter_consumer_group_offsets(request)).topic_partitions
        if entry.error:
            raise KafkaException(entry.error)

    def describe_group(self, group_id):
        return result(self.admin.describe_consumer_groups([group_id]))

    def groups(self, **filters):
        listing = self.admin.list_consumer_groups(**filters).result(TIMEOUT_S)
        return [group.group_id for group in listing.valid]

    def delete_group(self, group_id):
        result(self.admin.delete_consumer_groups([group_id]))

    def _config(self, settings):
        config = {RENAMED.get(name, name): value for name, value in dotted(settings).items()}
        return {"bootstrap.servers": self.bootstrap, "log.connection.close": False} | config
