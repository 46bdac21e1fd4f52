"""A race in Apache Kafka's Java producer, which lets a commit overtake the transaction's records.

The sender thread calls `transactionManager.nextRequest(accumulator.hasIncomplete())`, and thus
looks for unsent batches before it takes the transaction manager's lock. If the application calls
`send` and `commitTransaction` in between, the sender finds the EndTxn request and still assumes
that no batch is waiting. CommitRace.java pauses the sender at that point, as a scheduler may.

These tests are the evidence for the warning in docs/guides/transactions.md, and also pass with
`--system kafka`. When a new client makes them fail, name its version in that warning.
"""

import itertools
import re
from contextlib import closing
from typing import NamedTuple

import pytest
from harness.clients import create_topic
from harness.committed import TIMEOUT_S, CommittedReader

MAIN_CLASS = "org.apache.kafka.clients.producer.internals.CommitRace"


class Outcome(NamedTuple):
    result: str
    # The Produce and EndTxn requests in the order in which they were sent, without repetitions.
    requests: list[str]
    committed: list[bytes]


@pytest.fixture(scope="module")
def cluster(start_module_cluster):
    return start_module_cluster()


@pytest.fixture
def run_producer(cluster, java, request):
    def run(steps):
        topic = request.node.originalname
        create_topic(cluster, topic)
        producer = java(MAIN_CLASS, cluster.bootstrap, topic, *steps.split())
        result = producer.wait(TIMEOUT_S).strip()
        requests = re.findall(r"Sending (PRODUCE|END_TXN) request", producer.log_path.read_text())
        with closing(CommittedReader(cluster, topic, 1, [])) as reader:
            committed = reader.read_to_the_end()[None]
        return Outcome(result, [api for api, _ in itertools.groupby(requests)], committed)

    return run


def test_commit_that_overtakes_all_records_is_rejected(run_producer):
    outcome = run_producer("begin pause send:a commit")
    assert outcome == Outcome("InvalidTxnStateException", ["END_TXN"], [])


def test_commit_that_overtakes_the_last_record_omits_it(run_producer):
    # The producer sends "b" in its next transaction, whose abort discards it.
    outcome = run_producer("begin send:a flush pause send:b commit begin send:c flush abort")
    assert outcome == Outcome("ok", ["PRODUCE", "END_TXN", "PRODUCE", "END_TXN"], [b"a"])


def test_flush_before_the_commit_prevents_the_race(run_producer):
    outcome = run_producer("begin send:a flush pause send:b flush commit")
    assert outcome == Outcome("ok", ["PRODUCE", "END_TXN"], [b"a", b"b"])
