"""Streaming results equal a batch computation over the same rows."""

import pytest
from harness.clients import create_topic
from harness.tables import write_rows

from . import auctions
from .batch import difference

SEED = 1
PARTITIONS = 4


@pytest.mark.parametrize(
    ("order", "parallelism"), [pytest.param("ordered", 1, marks=pytest.mark.long), ("shuffled", 2)]
)
def test_auction_queries_equal_the_batch_results(cluster, sql, is_long, order, parallelism):
    tables = auctions.generate(100_000 if is_long else 10_000, SEED)
    for topic, rows in tables.items():
        create_topic(cluster, topic, PARTITIONS)
        arrivals = auctions.shuffled(rows, SEED) if order == "shuffled" else rows
        write_rows(cluster, topic, arrivals, key="id")

    job = sql.spawn("--file", auctions.SCRIPT, "--bounded", "--parallelism", parallelism)
    summary = job.finish()

    differences = []
    for topic, expected in auctions.expected_results(**tables).items():
        reader = sql.reader(topic)
        # Only this table has a primary key.
        actual = reader.latest_rows() if topic == "top_n" else reader.rows()
        if description := difference(actual, expected):
            differences.append(f"{topic}: {description}")
    assert not differences, "\n".join(differences)
    assert (summary.late, summary.skipped, summary.restarts) == (0, 0, 0)
