"""Transactions that time out: a job's output is exact, or the job stops with the reason."""

import re
import shutil
import time

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.sql import open_transactions, transactions
from harness.tables import write_rows

from .totals import NO_CHECKPOINTS

TIMEOUT = "WITH ('properties.transaction.timeout.ms' = '{}')"
COPY = """
    CREATE TABLE numbers (n INT);
    CREATE TABLE copies (n INT) {options};
    INSERT INTO copies SELECT n FROM numbers;
"""
PLAIN_COPY = COPY.format(options="")
LOSS = r"the output of checkpoint (\d+) to topic copies is lost: the brokers aborted"
EXPIRING_IDS = {
    "transaction.remove.expired.transaction.cleanup.interval.ms": 200,
    "transactional.id.expiration.ms": 20_000,
}


@pytest.fixture
def settings():
    return {"transaction.abort.timed.out.transaction.cleanup.interval.ms": 200}


@pytest.fixture
def cluster(start_cluster, settings):
    cluster = start_cluster(settings=settings)
    create_topic(cluster, "numbers")
    return cluster


def write(cluster, number):
    write_rows(cluster, "numbers", [{"n": number}])


def wait_for_state(cluster, sql, state):
    def is_reached():
        sql.assert_no_failure()
        return state in [transaction.state for transaction in transactions(cluster)]

    wait_until(f"a transaction is in the state {state}", is_reached, 120, 0.2)


def test_output_that_times_out_before_its_checkpoint_is_written_again(cluster, sql):
    write(cluster, 1)
    job = sql.start(NO_CHECKPOINTS + COPY.format(options=TIMEOUT.format(2000)))
    wait_for_state(cluster, sql, "CompleteAbort")
    # The savepoint is the job's first checkpoint, as if the job had been paused until now.
    job.process.terminate()
    job.succeed()

    write(cluster, 2)
    job = sql.start(PLAIN_COPY)
    copies = sql.reader("copies")
    wait_until("2 is copied", lambda: copies.count() and (2,) in copies.rows(), 120)
    job.stop()

    assert copies.rows() == [(1,), (2,)]


@pytest.mark.long
def test_outage_of_the_broker_leaves_exact_output_or_stops_the_job(cluster, sql):
    rows = []

    def write_next():
        rows.append((len(rows),))
        write(cluster, *rows[-1])

    def write_until_open():
        write_next()
        return open_transactions(cluster)

    write_next()
    job = sql.start(COPY.format(options=TIMEOUT.format(10_000)))
    copies = sql.reader("copies")
    copies.wait_for(1)
    wait_until("a transaction is open", write_until_open, 60, 0.2)
    job.must_succeed = False
    with cluster.nodes[1].hanging():
        time.sleep(12)
    write_next()

    def has_ended():
        return job.process.poll() is not None or (copies.count() and rows[-1] in copies.rows())

    wait_until("the last row is copied, or the job has failed", has_ended, 120)
    if job.process.poll() is None:
        job.stop()
        assert sorted(copies.rows()) == rows
    else:
        # The outage began between a checkpoint and its commit.
        assert re.search(LOSS, job.fail())


def copy_with_slow_sink(second):
    """While the cluster `second` hangs, its sink keeps a checkpoint from completing.

    A different parallelism gives that sink its own threads, so the first sink is not blocked.
    """
    create_topic(second, "slow")
    return f"""
        {COPY.format(options=TIMEOUT.format(10_000))}
        CREATE TABLE slow (n INT) WITH (
          'properties.bootstrap.servers' = '{second.bootstrap}',
          'sink.delivery-guarantee' = 'at-least-once',
          'sink.parallelism' = '2'
        );
        INSERT INTO slow SELECT n FROM numbers;
    """


def test_stalled_checkpoint_expires_before_its_output(cluster, start_cluster, sql):
    second = start_cluster()
    write(cluster, 1)
    job = sql.start(copy_with_slow_sink(second))
    copies = sql.reader("copies")
    copies.wait_for(1)
    with second.nodes[1].hanging():
        write(cluster, 2)
        wait_until("the job restarts", lambda: "is restarting" in job.log(), 30)
    copies.wait_for(2)
    job.stop()

    assert copies.rows() == [(1,), (2,)]


def test_output_that_times_out_after_its_checkpoint_stops_the_job(cluster, start_cluster, sql):
    second = start_cluster()
    script = "SET 'execution.checkpointing.timeout' = '10min';" + copy_with_slow_sink(second)
    write(cluster, 1)
    job = sql.start(script)
    copies = sql.reader("copies")
    copies.wait_for(1)
    with second.nodes[1].hanging():
        write(cluster, 2)
        wait_for_state(cluster, sql, "CompleteAbort")

    checkpoint = int(re.search(LOSS, job.fail())[1])
    accept = "SET 'millrace.accept-lost-checkpoint' = '{}';"
    assert accept.format(checkpoint) in job.log()
    assert accept.format(checkpoint) in sql.start(accept.format(checkpoint - 1) + script).fail()

    write(cluster, 3)
    job = sql.start(accept.format(checkpoint) + script)
    copies.wait_for(2)
    job.stop()

    assert f"warning: the output of checkpoint {checkpoint} to topic copies" in job.log()
    assert copies.rows() == [(1,), (3,)]


@pytest.mark.parametrize("settings", [EXPIRING_IDS], ids=["expiring-ids"])
@pytest.mark.long
def test_committed_output_is_recognized_after_any_time(cluster, sql):
    def copy_in_savepoint(number):
        write(cluster, number)
        job = sql.start(NO_CHECKPOINTS + PLAIN_COPY)
        wait_for_state(cluster, sql, "Ongoing")
        job.stop()
        assert "warning" not in job.log()
        assert open_transactions(cluster) == []

    copy_in_savepoint(1)
    wait_until("the transactional IDs have expired", lambda: not transactions(cluster), 60, 0.5)
    copy_in_savepoint(2)

    assert sql.reader("copies").rows() == [(1,), (2,)]


def test_commit_without_a_receipt_is_confirmed_by_the_brokers(cluster, sql):
    write(cluster, 1)
    job = sql.start(NO_CHECKPOINTS + PLAIN_COPY)
    wait_for_state(cluster, sql, "Ongoing")
    job.stop()
    # A job that is killed right after a commit leaves no receipt.
    (receipts,) = sql.checkpoints.glob("job/*/receipts")
    shutil.rmtree(receipts)

    write(cluster, 2)
    job = sql.start(PLAIN_COPY)
    copies = sql.reader("copies")
    copies.wait_for(2)
    job.stop()

    assert "warning" not in job.log()
    assert copies.rows() == [(1,), (2,)]
