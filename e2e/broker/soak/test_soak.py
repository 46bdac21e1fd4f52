"""Runs the workload once, and reports each property of the run as a test."""

import os
import re
from statistics import mean

import pytest
from harness.client_pool import ClientPool

from .clients import compacted
from .heap_profile import profiler_environment
from .run import EMPTY_DISK_MIB, SoakRun
from .samples import GROWTH_ALLOWANCE
from .workload import ASSIGNORS, DELETED, JAVA, PRODUCERS

# Retention, compaction and expiration run often, dead group members are detected quickly, and the
# log is small enough that records are indexed, or sealed and compacted, within seconds.
SETTINGS = {
    "log.retention.check.interval.ms": 5000,
    "log.cleaner.backoff.ms": 5000,
    "producer.id.expiration.ms": 120_000,
    "producer.id.expiration.check.interval.ms": 30_000,
    "group.consumer.heartbeat.interval.ms": 1000,
    "group.consumer.min.heartbeat.interval.ms": 1000,
    "group.consumer.session.timeout.ms": 6000,
    "group.consumer.min.session.timeout.ms": 6000,
    "millrace.log.replay.bytes": 128 << 20,
    "millrace.log.budget.bytes": 384 << 20,
    "millrace.log.limit.bytes": 512 << 20,
}
# The two topics with retention keep at most 64 MiB per partition. The limit also allows for the
# shared log, for data awaiting deletion, and for leftovers from the peak measurement.
MAX_DISK_MIB = 5120
STALL_MS = 5000
SHUTDOWN_TIMEOUT_S = 30

pytestmark = pytest.mark.millrace_only("the run reads Millrace's metrics")


@pytest.fixture(scope="module")
def run(start_module_cluster, is_long):
    seconds = int(os.environ.get("SOAK_SECONDS", 3600 if is_long else 45))
    cluster = start_module_cluster(settings=SETTINGS)
    if environment := profiler_environment():
        node = cluster.nodes[1]
        node.stop()
        node.environment |= environment
        node.start()

    with ClientPool(cluster.directory / "clients") as pool:
        run = SoakRun(cluster, pool, seconds)
        run.choose_rate()
        run.sustain_load()
        run.read_final_state()
        run.delete_everything()
    return run


def end_offsets(run, topic):
    return [end for _, end in run.watermarks[topic]]


def test_no_client_fails_or_reports_a_violation(run):
    assert not run.workload.pool.problems
    assert not run.workload.violations


def test_produce_rate_stays_near_the_target(run):
    assert mean(run.samples.column("produced_per_s")) == pytest.approx(run.rate, rel=0.2)


def test_no_request_stalls(run):
    durations_ms = re.findall(r'"message":"slow request".*"ms":(\d+)', run.node.log())
    assert max(map(int, durations_ms), default=0) < STALL_MS


@pytest.mark.parametrize("assignor", ASSIGNORS)
def test_group_reads_every_record_in_order_with_one_owner_per_generation(run, assignor):
    ledger = run.workload.ledgers[assignor]
    print(
        f"{ledger.records} records read by {ledger.owners} owners, {ledger.repeated} reread after "
        f"a rebalance, {ledger.expired} deleted before they were read"
    )
    assert ledger.problem_count == 0, "\n".join(ledger.problems)


@pytest.mark.parametrize("assignor", ASSIGNORS)
def test_group_commits_the_end_offsets(run, assignor):
    assert run.committed[assignor] == end_offsets(run, DELETED)


def test_end_offsets_match_the_acknowledged_records(run):
    assert len(run.workload.sent) == PRODUCERS
    assert end_offsets(run, DELETED) == list(map(sum, zip(*run.workload.sent.values())))
    assert sum(end_offsets(run, JAVA)) == run.workload.java_records


def test_retention_deletes_most_records(long_run):
    deleted = sum(start for start, _ in long_run.watermarks[DELETED])
    assert deleted > sum(end_offsets(long_run, DELETED)) / 2


def test_compaction_keeps_the_newest_version_of_each_key(run):
    newest, _, violations = run.compacted
    assert not violations
    assert not compacted.missing(run.workload.keyed["versions"], newest)


def test_compaction_removes_most_records(long_run):
    _, remaining, _ = long_run.compacted
    assert remaining < long_run.workload.keyed["written"] / 2


@pytest.mark.parametrize("resource", GROWTH_ALLOWANCE)
def test_usage_is_flat_from_the_second_quarter_to_the_last(long_run, resource):
    long_run.samples.assert_flat(resource)


def test_records_pass_through_indexed_runs(run):
    assert any(run.samples.column("indexed_mib_per_s"))


def test_disk_usage_is_bounded(run):
    assert max(run.samples.column("disk_mib")) <= MAX_DISK_MIB


def test_deleted_topics_leave_the_disk_and_the_metadata(run):
    assert run.remaining_disk_mib <= EMPTY_DISK_MIB
    assert not [topic for topic in run.remaining_topics if not topic.startswith("__")]


def test_groups_can_be_deleted(run):
    assert not [group.group_id for group in run.remaining_groups]


def test_broker_stops_cleanly(run):
    run.node.process.terminate()
    assert run.node.process.wait(SHUTDOWN_TIMEOUT_S) == 0
