"""With the default table settings, a job's final rows equal PostgreSQL's for the same input."""

import json
import os
from collections import Counter
from contextlib import closing, suppress
from typing import NamedTuple

import pytest
from confluent_kafka import Consumer, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.postgres import PostgresServer
from harness.tables import decode

from .batch import SECOND, difference
from .oracle import END, PARTITIONS, TOPIC_TABLES, Workload

SEED = int(os.environ.get("MILLRACE_TEST_SEED", "1"))


class Result(NamedTuple):
    columns: str
    query: str
    key: str = ""
    # Only for a query that PostgreSQL spells differently.
    postgres_query: str = ""
    format: str = "json"
    # Flink requires this clause unless it can derive the key from the query.
    conflict: str = ""


DEDUPLICATE = "ON CONFLICT DO DEDUPLICATE"
TOTALS = "k INT, n BIGINT, amounts BIGINT, total BIGINT, low INT, high INT"
# A primary key cannot be NULL, and SUM has the type of its argument.
TOTALS_QUERY = """
    SELECT COALESCE(customer, -1) AS k, COUNT(*) AS n, COUNT(DISTINCT amount) AS amounts,
      SUM(CAST(amount AS BIGINT)) AS total, MIN(amount) AS low, MAX(amount) AS high
    FROM {} GROUP BY COALESCE(customer, -1)
"""
JOINED = "id INT, amount INT, region STRING"
JOIN_QUERY = "SELECT a.id, a.amount, c.region FROM {} JOIN customers c ON a.customer = c.id"
RESULTS = {
    "filtered_orders": Result(
        "id INT, customer INT, amount INT",
        "SELECT * FROM orders WHERE NOT (amount < 0 AND customer <> 3) OR customer IS NULL",
    ),
    "filtered_accounts": Result(
        "id INT, customer INT, amount INT", "SELECT * FROM accounts WHERE amount > 0", "id"
    ),
    # Another table on this topic has an event time, and skips the rows that lack it.
    "untimed_clicks": Result("id INT", "SELECT id FROM all_clicks WHERE ts IS NULL"),
    "order_totals": Result(TOTALS, TOTALS_QUERY.format("orders"), "k"),
    "account_totals": Result(TOTALS, TOTALS_QUERY.format("accounts"), "k"),
    "stock_totals": Result(TOTALS, TOTALS_QUERY.format("stock"), "k", format="debezium-json"),
    "regions": Result(
        "region STRING, n BIGINT",
        "SELECT region, COUNT(*) AS n FROM customers GROUP BY region",
        format="debezium-json",
    ),
    "inner_join": Result(JOINED, JOIN_QUERY.format("orders a"), "id", conflict=DEDUPLICATE),
    "left_join": Result(JOINED, JOIN_QUERY.format("accounts a LEFT"), "id", conflict=DEDUPLICATE),
    "full_join": Result(
        "account INT, item INT, customer INT",
        """
        SELECT COALESCE(a.id, -1) AS account, COALESCE(s.id, -1) AS item, s.customer
        FROM accounts a FULL JOIN stock s ON a.customer = s.customer
        """,
        "account, item",
        conflict=DEDUPLICATE,
    ),
    "windows": Result(
        "window_start TIMESTAMP(3), page STRING, n BIGINT",
        """
        SELECT window_start, page, COUNT(*)
        FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(ts), INTERVAL '10' SECOND))
        GROUP BY window_start, window_end, page
        """,
        postgres_query=f"""
        SELECT date_bin('10 seconds', ts, '1970-01-01'), page, COUNT(*)
        FROM clicks WHERE ts < '{END}' GROUP BY 1, 2
        """,
    ),
}


def statements(name, result):
    key = f", PRIMARY KEY ({result.key}) NOT ENFORCED" if result.key else ""
    options = "" if result.format == "json" else f"WITH ('format' = '{result.format}')"
    return f"""
        CREATE TABLE {name} ({result.columns}{key}) {options};
        INSERT INTO {name} {result.query} {result.conflict};
    """


def apply_changes(reader):
    """Returns the rows that Debezium's events leave, if applied in the order of each key."""
    rows = Counter()
    for values in reader.read_to_the_end().values():
        for event in map(json.loads, values):
            row = tuple((event["after"] or event["before"]).values())
            # Deleting a row that is not there yet has no effect, as in a database.
            rows[row] = max(0, rows[row] + (1 if event["after"] else -1))
    return list(rows.elements())


def actual_rows(reader, result):
    if result.format == "debezium-json":
        return apply_changes(reader)
    return reader.latest_rows() if result.key else reader.rows()


def expected_rows(postgres, result):
    rows = postgres.rows(result.postgres_query or result.query)
    return [tuple(decode(json.dumps(row)).values()) for row in rows]


def used_partitions(cluster, topic):
    with closing(Consumer(cluster.client_config() | {"group.id": "unused"})) as consumer:
        return [
            partition
            for partition in range(PARTITIONS)
            if consumer.get_watermark_offsets(TopicPartition(topic, partition), TIMEOUT_S)[1]
        ]


@pytest.fixture
def postgres(tmp_path):
    with PostgresServer(tmp_path / "postgres") as server:
        yield server


@pytest.mark.timeout(600)
def test_results_equal_those_of_postgresql_after_a_kill_and_a_stop(cluster, sql, postgres):
    workload = Workload(cluster, postgres, SEED)
    for name in RESULTS:
        create_topic(cluster, name, PARTITIONS)
    readers = {name: sql.reader(name) for name in RESULTS}
    script = "SET 'table.exec.source.idle-timeout' = '2s';" + TOPIC_TABLES
    script += "".join(statements(*each) for each in RESULTS.items())

    def wait_for_windows(watermark):
        windows = expected_rows(postgres, RESULTS["windows"])
        readers["windows"].wait_for(sum(row[0] + 10 * SECOND <= watermark for row in windows))

    def start(parallelism):
        # Clicks go to several partitions only between runs. In a running job, one partition
        # could advance the watermark past the clicks of another.
        # The last partition gets no clicks, so windows close only once it is idle.
        watermark = workload.click(partitions=range(PARTITIONS - 1))
        workload.change_tables()
        job = sql.start(script, "--on-malformed", "skip", "--parallelism", parallelism)
        readers["filtered_orders"].wait_for(
            len(expected_rows(postgres, RESULTS["filtered_orders"]))
        )
        wait_for_windows(watermark)
        workload.change_tables()
        return job

    def differences():
        found = {
            name: difference(actual_rows(readers[name], result), expected[name])
            for name, result in RESULTS.items()
        }
        return {name: text for name, text in found.items() if text}

    start(parallelism=2).kill()
    job = start(parallelism=3)
    # The idle partition wakes, and closes windows once the others are idle.
    wait_for_windows(workload.click(partitions=[PARTITIONS - 1]))
    assert job.stop().late == 0
    job = start(parallelism=2)
    workload.close_windows()
    expected = {name: expected_rows(postgres, result) for name, result in RESULTS.items()}
    # The assertion below names the differences.
    with suppress(TimeoutError):
        wait_until("the results equal PostgreSQL's", lambda: not differences(), 90, interval_s=1)
    summary = job.stop()

    assert differences() == {}
    assert (summary.late, summary.restarts) == (0, 0)
    # Changes without a key have an order only within one partition.
    assert used_partitions(cluster, "regions") == [0]


def test_integer_aggregates_differ_from_postgresql_as_documented(sql):
    query = """
        SELECT SUM(n), SUM(CAST(n AS BIGINT)), AVG(n), AVG(CAST(n AS DOUBLE))
        FROM (VALUES (2147483647), (2)) AS numbers (n)
    """
    process = sql.spawn("--execute", query)
    process.succeed()

    last_row = process.output_path.read_text().splitlines()[-1].split("\t")[-4:]
    assert list(map(float, last_row)) == [-2147483647, 2147483649, 1073741824, 1073741824.5]
