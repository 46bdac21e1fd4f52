"""Kafka Streams ends with exact totals in a cluster that is restored after a crash under load."""

from contextlib import closing
from itertools import pairwise

import pytest
from compatibility.exactly_once.conftest import class_path, java  # noqa: F401
from harness import wait_until
from harness.clients import continuous_writes, create_topic
from harness.cluster import write_properties
from harness.committed import TIMEOUT_S, CommittedReader
from harness.faults import BROKER_DOWN

from .commands import RESTORE_CLUSTER, follow
from .support import health

PARTITIONS = 3
SETTINGS = {
    "millrace.remote.storage.backup.topics": "*",
    "millrace.remote.storage.backup.interval.ms": 1000,
    "log.cleaner.backoff.ms": 100,
    "log.roll.ms": 500,
    "group.min.session.timeout.ms": 3000,
}
# The application then deletes from its repartition topic after each commit.
STREAMS_SETTINGS = {"repartition.purge.interval.ms": 100, "commit.interval.ms": 100}


@pytest.mark.millrace_only("Apache Kafka has no restore points")
@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_totals_are_exact_after_the_cluster_was_killed_under_load(start_tiered, java, tmp_path):  # noqa: F811
    properties = write_properties(tmp_path / "streams.properties", STREAMS_SETTINGS)
    original = start_tiered(SETTINGS, nodes=3)
    for topic in ("numbers", "sums"):
        create_topic(original, topic, PARTITIONS)

    application = java("RunningSums", original.bootstrap, tmp_path / "old-state", properties)
    with (
        continuous_writes(original, "numbers", PARTITIONS, stops_abruptly=True),
        closing(CommittedReader(original, "sums", PARTITIONS, [application])) as output,
    ):
        output.wait_for(500)
        for _ in range(2):
            wait_for_next_point(original, output)
        for node in original.nodes.values():
            node.kill()
    application.kill()

    cluster = start_tiered(SETTINGS, nodes=3)
    report = follow(cluster.nodes[1], RESTORE_CLUSTER, original.id)
    assert "running-sums-KSTREAM-AGGREGATE-STATE-STORE" in report.split("discard:")[1]
    with closing(CommittedReader(cluster, "numbers", PARTITIONS, [])) as reader:
        numbers = sorted(map(int, reader.read_to_the_end()[None]))
    assert len(numbers) >= 500

    # New input shows that the stores continue from the right totals.
    with continuous_writes(cluster, "numbers", PARTITIONS) as added:
        wait_until("more numbers are written", lambda: len(added) >= 30)
    numbers += map(int, added)

    application = java("RunningSums", cluster.bootstrap, tmp_path / "new-state", properties)
    with closing(CommittedReader(cluster, "sums", PARTITIONS, [application])) as output:
        output.wait_for(len(numbers))
        sums = output.read_to_the_end()

    for digit in range(10):
        inputs = sorted(number for number in numbers if number % 10 == digit)
        updates = [tuple(map(int, value.split())) for value in sums[b"%d" % digit]]
        assert [count for count, _ in updates] == list(range(1, len(inputs) + 1))
        totals = [0, *(total for _, total in updates)]
        assert sorted(after - before for before, after in pairwise(totals)) == inputs


def wait_for_next_point(cluster, output):
    def newest():
        output.count()
        return health(cluster.nodes[1])["restorePoints"]["newestCompleteMs"]

    before = newest()
    wait_until("there is a new restore point", lambda: newest() != before, TIMEOUT_S)
