"""Streaming results equal a batch computation over the same rows."""

from pathlib import Path

import pytest
from harness.clients import create_topic
from harness.tables import write_rows

from . import auctions
from .batch import difference

SEED = 1
PARTITIONS = 4


@pytest.mark.parametrize(("order", "parallelism"), [("ordered", 1), ("shuffled", 2)])
def test_auction_queries_equal_the_batch_results(cluster, sql, order, parallelism):
    tables = auctions.generate(SEED)
    for topic, rows in tables.items():
        create_topic(cluster, topic, PARTITIONS)
        arrivals = auctions.shuffled(rows, SEED) if order == "shuffled" else rows
        write_rows(cluster, topic, arrivals, key="id")

    script = Path(__file__).with_name("auctions.sql")
    summary = sql.spawn("--file", script, "--bounded", "--parallelism", parallelism).finish()

    differences = []
    for topic, expected in auctions.expected_results(**tables).items():
        reader = sql.reader(topic)
        # Only this table has a primary key.
        actual = reader.latest_rows() if topic == "top_n" else reader.rows()
        if description := difference(actual, expected):
            differences.append(f"{topic}: {description}")
    assert not differences, "\n".join(differences)
    assert (summary.late, summary.skipped, summary.restarts) == (0, 0, 0)
