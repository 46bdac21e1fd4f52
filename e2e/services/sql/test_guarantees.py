"""Exactly-once processing: aborted input, and kills of the job and of brokers."""

from itertools import pairwise
from typing import NamedTuple

import pytest
from confluent_kafka import Producer
from harness import wait_until
from harness.clients import TIMEOUT_S, continuous_writes, create_topic
from harness.faults import BROKER_DOWN
from harness.sql import open_transactions

from .batch import difference

PARTITIONS = 3
# Each input record is a decimal number, which is a CSV row with one column.
COPY = """
    CREATE TABLE numbers (n INT) WITH ('format' = 'csv');
    CREATE TABLE copies (n INT);
    INSERT INTO copies SELECT n FROM numbers;
"""
SUM = """
    CREATE TABLE sums (digit INT PRIMARY KEY NOT ENFORCED, seen BIGINT, total INT);
    INSERT INTO sums SELECT MOD(n, 10), COUNT(*), SUM(n) FROM numbers GROUP BY MOD(n, 10);
"""


def test_aborted_input_never_reaches_a_result(cluster, sql):
    create_topic(cluster, "numbers")
    producer = Producer(cluster.client_config() | {"transactional.id": "input"})
    producer.init_transactions(TIMEOUT_S)

    def begin(number):
        producer.begin_transaction()
        producer.produce("numbers", str(number))
        assert producer.flush(TIMEOUT_S) == 0

    begin(-1)
    producer.abort_transaction(TIMEOUT_S)
    begin(1)
    producer.commit_transaction(TIMEOUT_S)
    job = sql.start(COPY)
    copies = sql.reader("copies")
    copies.wait_for(1)

    # The running job could fetch this record before it is aborted.
    begin(-2)
    producer.abort_transaction(TIMEOUT_S)
    begin(2)
    producer.commit_transaction(TIMEOUT_S)
    copies.wait_for(2)
    job.stop()

    assert copies.rows() == [(1,), (2,)]


class Outcome(NamedTuple):
    numbers: list[int]
    copies: list[int]
    # The updates of each digit's (count, sum), in order.
    sums: dict[int, list[tuple[int, int]]]
    # The number of kills that left a transaction of the job open.
    interrupted_transactions: int
    # The number of killed brokers that were the coordinator of an open transaction.
    interrupted_coordinators: int


@pytest.fixture
def run_with_kills(start_cluster, sql_runner):
    """Returns a function that kills a broker and then the job, `rounds` times, under load."""
    cluster = start_cluster(nodes=3)
    sql = sql_runner(cluster)
    for topic in ("numbers", "copies", "sums"):
        create_topic(cluster, topic, PARTITIONS)
    copies, sums = sql.reader("copies"), sql.reader("sums")

    def wait_until_copied(acknowledged):
        """Waits for the numbers that have been written so far. Counts would include duplicates."""
        expected = {b'{"n":%s}' % number for number in list(acknowledged)}

        def is_copied():
            copies.count()
            return expected <= set(copies.values[None])

        wait_until(f"{len(expected)} numbers are copied", is_copied, 120)

    def run(rounds, *options):
        interrupted_transactions = interrupted_coordinators = 0
        job = sql.start(COPY + SUM, *options)
        with continuous_writes(cluster, "numbers", PARTITIONS, {"log_level": 0}) as acknowledged:

            def wait_for_progress():
                target = len(acknowledged) + 50
                wait_until("more numbers are written", lambda: len(acknowledged) >= target)
                wait_until_copied(acknowledged)

            wait_for_progress()
            for number in range(rounds):
                coordinators = [each.coordinator for each in open_transactions(cluster)]
                # The brokers take turns, but at least one kill must hit a coordinator.
                node = cluster.nodes[number % len(cluster.nodes) + 1]
                if number > 0 and coordinators and not interrupted_coordinators:
                    node = cluster.nodes[coordinators[0]]
                node.kill()
                interrupted_coordinators += node.id in coordinators
                wait_for_progress()
                node.start()

                job.kill()
                interrupted_transactions += bool(open_transactions(cluster))
                job = sql.start(COPY + SUM, *options)
                wait_for_progress()
        wait_until_copied(acknowledged)
        sums.wait_for(len(acknowledged))
        job.stop()

        updates = {digit: [] for digit in range(10)}
        for digit, count, total in sums.rows():
            updates[digit].append((count, total))
        return Outcome(
            sorted(map(int, acknowledged)),
            [number for (number,) in copies.rows()],
            updates,
            interrupted_transactions,
            interrupted_coordinators,
        )

    return run


@pytest.mark.timeout(600)
@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_kills_lose_and_duplicate_nothing(run_with_kills, is_long):
    outcome = run_with_kills(5 if is_long else 3)

    assert outcome.interrupted_transactions > 0
    assert outcome.interrupted_coordinators > 0
    assert difference(outcome.copies, outcome.numbers) is None
    for digit, updates in outcome.sums.items():
        inputs = [number for number in outcome.numbers if number % 10 == digit]
        assert [count for count, _ in updates] == list(range(1, len(inputs) + 1))
        totals = [0, *(total for _, total in updates)]
        assert sorted(after - before for before, after in pairwise(totals)) == inputs


@pytest.mark.expect_warnings(*BROKER_DOWN)
@pytest.mark.long
def test_kills_duplicate_records_with_at_least_once(run_with_kills):
    outcome = run_with_kills(2, "--guarantee", "at-least-once")

    assert outcome.interrupted_transactions == 0
    assert set(outcome.copies) == set(outcome.numbers)
    assert len(outcome.copies) > len(outcome.numbers)
