"""Removes records in several ways, and searches the brokers' files for them."""

import re
import subprocess
from contextlib import closing
from urllib.request import urlopen

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient

from .clients import TIMEOUT_S, consume, create_topic, produce
from .wait import wait_until

REMOVED = b"personal-data"
KEPT = (b"key", b"kept-value")
TOPICS = ("expired", "deleted", "trimmed", "compacted")


def erasure_settings(delay_s):
    return {
        "millrace.erase.delay.ms": delay_s * 1000,
        "log.retention.check.interval.ms": 200,
        "log.cleaner.backoff.ms": 200,
    }


def files_with(nodes, text, directory="data"):
    """Returns the files in the nodes' log directories that contain `text`."""
    command = ["grep", "-rlF", text, *(node.directory / directory for node in nodes)]

    def search():
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        # The status is 2 if a file was renamed or deleted during the search.
        return result.returncode < 2 and result

    return wait_until("grep has read all files", search).stdout.splitlines()


def pending_age_s(node):
    url = f"http://{node.settings['millrace.metrics.listener']}/metrics"
    with urlopen(url, timeout=TIMEOUT_S) as response:
        text = response.read().decode()
    return float(re.search(r"^millrace_erasure_pending_age_seconds\{.*\} (\S+)", text, re.M)[1])


def remove_records(cluster):
    """Writes `REMOVED` to each of `TOPICS`, and has it removed in the way that the name says."""
    configs = {
        "expired": {"retention.ms": "100"},
        "compacted": {"cleanup.policy": "compact", "max.compaction.lag.ms": "100"},
    }
    for topic in TOPICS:
        create_topic(cluster, topic, config=configs.get(topic))
    for topic in reversed(TOPICS):
        # The two records share a batch.
        produce(cluster, topic, [(b"key", REMOVED), KEPT], {"linger.ms": 100})
    for node in cluster.nodes.values():
        wait_until(f"node {node.id} has the records", lambda node=node: files_with([node], REMOVED))
    admin = AdminClient(cluster.client_config())
    admin.delete_topics(["deleted"])["deleted"].result(TIMEOUT_S)
    for future in admin.delete_records([TopicPartition("trimmed", 0, 1)]).values():
        future.result(TIMEOUT_S)


def wait_until_erased(nodes, timeout_s):
    wait_until(
        "no file has a removed record",
        lambda: not files_with(nodes, REMOVED),
        timeout_s,
        interval_s=0.5,
    )


def assert_kept_records_are_readable(cluster):
    config = {"group.id": "unused", "enable.auto.commit": False, "check.crcs": True}
    with closing(Consumer(cluster.client_config() | config)) as consumer:
        consumer.assign([TopicPartition(name, 0, OFFSET_BEGINNING) for name in TOPICS[2:]])
        assert consume(consumer, 2) == [KEPT, KEPT]
