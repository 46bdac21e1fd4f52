"""Changing, rescaling and deleting a job."""

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.sql import open_transactions, transactions

from . import totals
from .totals import CUSTOMERS, NO_CHECKPOINTS, order, updates


@pytest.fixture
def output(cluster, sql):
    """Runs the job until every total is 100, stops it, and returns a reader of its output."""
    create_topic(cluster, "orders", partitions=4)
    order(cluster, 100)
    job = totals.start(sql)
    reader = sql.reader("totals")
    reader.wait_for(len(CUSTOMERS))
    job.stop()
    return reader


def test_state_survives_a_changed_filter_and_rescaling(cluster, sql, output):
    order(cluster, 5, 20)
    totals.start(sql, "--validate", "--require-state", condition="amount > 10").succeed()
    assert sorted(output.rows()) == updates(100)

    job = totals.start(sql, "--parallelism", 2, condition="amount > 10")
    output.wait_for(2 * len(CUSTOMERS))
    assert job.stop().read == 2 * len(CUSTOMERS)

    assert sorted(output.rows()) == updates(100, 120)
    # A transactional ID ends with the subtask and its position in the subtask's pool.
    assert {each.id.split("-")[-2] for each in transactions(cluster)} == {"0", "1"}


def test_changed_aggregate_is_rejected_until_state_loss_is_allowed(cluster, sql, output):
    order(cluster, 7)
    for options in (["--validate"], []):
        messages = totals.start(sql, *options, aggregate="MAX").fail()
        assert "saved state that this SQL cannot use: GroupAggregate" in messages
        assert "--allow-state-loss" in messages

    job = totals.start(sql, "--allow-state-loss", aggregate="MAX")
    output.wait_for(2 * len(CUSTOMERS))
    job.stop()

    # The maximum would be 100 if the job had kept the sums or read the first orders again.
    assert sorted(output.rows()) == updates(100, 7)


def test_job_runs_in_one_process_and_deleting_it_aborts_its_transaction(cluster, sql, output):
    order(cluster, 1)
    job = totals.start(sql, settings=NO_CHECKPOINTS)
    wait_until("the job has opened a transaction", lambda: open_transactions(cluster), 120, 0.5)

    assert "running in another process" in totals.start(sql).fail()
    assert "running in another process" in sql.spawn("--name", totals.NAME, "--delete").fail()
    job.assert_no_failure()

    job.kill()
    assert len(open_transactions(cluster)) == 1
    messages = sql.spawn("--name", totals.NAME, "--delete").succeed()

    assert "Open transactions aborted: 1" in messages
    assert open_transactions(cluster) == []
    assert not (sql.checkpoints / totals.NAME).exists()
    assert sorted(output.rows()) == updates(100)


def test_job_that_requires_state_does_not_start_over(cluster, sql):
    create_topic(cluster, "orders", partitions=4)
    assert "has no checkpoint or savepoint" in totals.start(sql, "--require-state").fail()


def test_state_of_another_cluster_is_rejected(start_cluster, sql_runner, sql, output):
    other = sql_runner(start_cluster())
    other.checkpoints = sql.checkpoints
    create_topic(other.cluster, "orders", partitions=4)
    for options in (["--validate"], []):
        assert "belongs to the Kafka cluster" in totals.start(other, *options).fail()


def test_deleting_a_job_keeps_the_state_of_a_job_inside_its_directory(sql):
    directory = sql.checkpoints / "orders"
    own, nested = (root / "savepoint-1" / "_metadata" for root in (directory, directory / "sums"))
    for path in (own, nested):
        path.parent.mkdir(parents=True)
        path.touch()

    sql.spawn("--name", "orders", "--delete").succeed()

    assert nested.exists() and not own.exists()
