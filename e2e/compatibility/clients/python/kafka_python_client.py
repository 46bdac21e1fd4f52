"""The adapter for kafka-python. See client.py."""

from contextlib import closing

import kafka
from harness.clients import TIMEOUT_S
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition, errors
from kafka.admin import ConfigResource, ConfigResourceType, OffsetSpec
from kafka.structs import OffsetAndMetadata

from .client import CONSUMER_DEFAULTS, Client, dotted


class KafkaPython(Client):
    name, version = "kafka-python", kafka.__version__
    error_type, partition = errors.KafkaError, TopicPartition
    fenced_errors = {
        "commit": errors.ProducerFencedError.errno,
        "write": errors.InvalidProducerEpochError.errno,
    }
    # kafka-python 3.0.12 permanently loses its assignment if a poll times out while a SyncGroup
    # request is in flight. A poll must therefore last longer than a rebalance.
    poll_ms = 3_000

    def __init__(self, bootstrap):
        super().__init__(bootstrap)
        self.admin = self.enter_context(closing(KafkaAdminClient(bootstrap_servers=bootstrap)))

    def producer(self, compression_type="none", **settings):
        settings["compression_type"] = None if compression_type == "none" else compression_type
        producer = KafkaProducer(bootstrap_servers=self.bootstrap, **settings)
        self.callback(producer.close, timeout=5)
        if "transactional_id" in settings:
            producer.init_transactions()
        return producer

    def write(self, producer, topic, records):
        futures = [producer.send(topic, **record) for record in records]
        return [future.get(TIMEOUT_S) for future in futures]

    def send_offset(self, producer, member, group_id, topic, offset):
        offsets = {TopicPartition(topic, 0): OffsetAndMetadata(offset, "", -1)}
        producer.send_offsets_to_transaction(offsets, member.group_metadata())

    def consumer(self, **settings):
        consumer = KafkaConsumer(bootstrap_servers=self.bootstrap, **CONSUMER_DEFAULTS | settings)
        return self.enter_context(closing(consumer))

    def poll_once(self, consumer, timeout_ms):
        batches = consumer.poll(timeout_ms=timeout_ms).values()
        return [record for batch in batches for record in batch]

    def create_topic(self, topic, partitions=1, replicas=1, validate_only=False, **config):
        placement = {"num_partitions": partitions, "replication_factor": replicas}
        request = {topic: placement | {"configs": dotted(config)}}
        self.admin.create_topics(request, validate_only=validate_only)

    def topics(self):
        return self.admin.list_topics()

    def partitions(self, topic):
        (description,) = self.admin.describe_topics([topic])
        return sorted(partition["partition_index"] for partition in description["partitions"])

    def create_partitions(self, topic, count):
        self.admin.create_partitions({topic: count})

    def delete_topic(self, topic):
        self.admin.delete_topics([topic])

    def delete_records(self, topic, offset):
        partition = TopicPartition(topic, 0)
        return self.admin.delete_records({partition: offset})[partition]["low_watermark"]

    def config(self, topic):
        request = [ConfigResource(ConfigResourceType.TOPIC, topic)]
        entries = self.admin.describe_configs(request, config_filter="all")["topic"][topic]
        return {name: entry["value"] for name, entry in entries.items()}

    def list_offsets(self, topic, timestamp, partitions=1, **options):
        spec = OffsetSpec(timestamp) if timestamp < 0 else timestamp
        request = {TopicPartition(topic, number): spec for number in range(partitions)}
        response = self.admin.list_partition_offsets(request, **options)
        return [response[partition].offset for partition in sorted(response)]

    def committed(self, group_id):
        entries = self.admin.list_group_offsets(group_id)[group_id]
        return {partition: (entry.offset, entry.metadata) for partition, entry in entries.items()}
