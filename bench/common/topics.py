"""Topic administration that works on both Apache Kafka and Millrace."""

import json
from contextlib import suppress

from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    OffsetSpec,
)
from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.wire_admin import WireAdmin

from . import machine
from .run import pids

REQUEST_TIMEOUT_S, IN_SYNC_TIMEOUT_S = 10, 600
# The system name in the results of Kafka topics that sync each write before they acknowledge it.
SYNCED_KAFKA = "kafka-synced"
SYNC_EACH_WRITE = {"flush.messages": "1"}
UNLIMITED_RETENTION = {"retention.ms": "-1"}
# By default, Kafka removes a deleted topic's files a minute later, during another measurement.
KAFKA_PROMPT_DELETION = {"log.segment.delete.delay.ms": 1000, "log.initial.task.delay.ms": 1000}
DELETED_FILES = {"kafka": "*-delete", "millrace": "families/trash/*"}


class Topics:
    def __init__(self, cluster):
        self._cluster, self.admin = cluster, WireAdmin(cluster)
        self.client = AdminClient(cluster.client_config() | {"log_level": 0})

    def create(self, name, partitions, config=None, **placement):
        """Returns when every partition serves requests. Kafka reports leaders before that."""

        def is_serving():
            with suppress(KafkaException):
                return self.record_count(name, partitions) == 0

        create_topic(self._cluster, name, partitions, config, **placement)
        wait_until(f"{name} serves requests", is_serving, IN_SYNC_TIMEOUT_S, interval_s=0.2)
        self.wait_until_in_sync(name)

    def delete(self, name):
        self.client.delete_topics([name])[name].result()

    def wait_until_files_are_removed(self):
        """Waits until the brokers have freed the disk space of the deleted topics."""
        cluster = self._cluster
        pattern = DELETED_FILES[cluster.system.name]
        directories = [node.settings["log.dirs"] for node in cluster.nodes.values()]

        def are_removed():
            return not any(any(directory.glob(pattern)) for directory in directories)

        machine.wait_until_idle(cluster.directory, pids(cluster))
        machine.wait_at_most(90, "the deleted topics have no files", are_removed, 0.2)
        machine.sync(cluster.directory)

    def set_synced(self, name, is_synced):
        """Switches a Kafka topic between syncing each write and the default."""
        self.configure(name, SYNC_EACH_WRITE if is_synced else dict.fromkeys(SYNC_EACH_WRITE))

    def configure(self, name, config):
        """Changes settings of a topic. A value of None removes the setting."""
        entries = []
        for key, value in config.items():
            operation = AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET
            entries.append(ConfigEntry(key, value, incremental_operation=operation))

        resource = ConfigResource("topic", name, incremental_configs=entries)
        self.client.incremental_alter_configs([resource])[resource].result()

    def record_count(self, name, partitions):
        """Sums the end offsets, which include uncommitted records and transaction markers."""
        latest = {TopicPartition(name, number): OffsetSpec.latest() for number in range(partitions)}
        futures = self.client.list_offsets(latest, request_timeout=REQUEST_TIMEOUT_S)
        return sum(future.result().offset for future in futures.values())

    def bytes_on(self, broker_id):
        """Returns the size of the replicas on a Millrace broker that has one log directory."""
        arguments = "--describe", "--broker-list", broker_id
        output = Admin(self._cluster).run("kafka-log-dirs.sh", *arguments)
        (broker,) = json.loads(output.splitlines()[-1])["brokers"]
        (directory,) = broker["logDirs"]
        return sum(partition["size"] for partition in directory["partitions"])

    def wait_until_in_sync(self, *names):
        self.admin.wait_until_in_sync(names, IN_SYNC_TIMEOUT_S)

    def restore_preferred_leaders(self, *names):
        """Waits until the topics are in sync and their preferred leaders have been elected."""

        def elect():
            self.wait_until_in_sync(*names)
            # The request fails while there is no active controller.
            with suppress(OSError):
                errors = self.admin.elect_preferred()
                states = self.admin.partitions(names).values()
                return not errors and all(state.leader == state.replicas[0] for state in states)

        wait_until("the preferred leaders are elected", elect, IN_SYNC_TIMEOUT_S, interval_s=1)
