"""The checks at the end of a soak test. Some are enforced only after a long run."""

import compacted
import quarters
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions
from load import COMPACTED, COMPACTED_PARTITIONS, DELETED, JAVA, PARTITIONS
from statements import expect, states
from worker import TIMEOUT_S, consumer_config

# The two topics with retention keep at most 64 MiB per partition. The limit also allows for the
# shared log, for data awaiting deletion, and for leftovers from the peak measurement.
DISK_MIB = 5120
# Without topics, only the recycled segments of the shared log remain.
EMPTY_DISK_MIB = 1024
MAX_SHOWN = 5


def assert_no_problems(problems, count=None):
    if problems:
        for problem in problems[:MAX_SHOWN]:
            print("   ", problem)
        raise AssertionError(
            f"{count or len(problems)} problems; the first {min(MAX_SHOWN, len(problems))} are "
            "shown above"
        )


def check_workload(load, samples, rate):
    rows = samples.rows

    @states("the produce rate stayed within 20% of the target")
    def _():
        average = sum(row["produced_per_s"] for row in rows) / len(rows)
        if abs(average - rate) > rate * quarters.RATE_TOLERANCE:
            raise AssertionError(f"{average:.0f} records/s instead of {rate:.0f}")

    @states("no client exited unexpectedly or reported a violation")
    def _():
        assert_no_problems(
            load.pool.problems + load.problems, len(load.pool.problems) + load.problem_count
        )

    sent = {
        str(report["producer"]): report["records"]
        for report in load.reports.values()
        if isinstance(report, dict) and report["kind"] == "sent"
    }
    for group, ledger in load.ledgers.items():

        @states(
            f"{group}: no record was lost, duplicated or reordered, and no partition had two "
            "owners in a generation"
        )
        def _():
            ledger.check_end(sent)
            assert_no_problems(ledger.problems, ledger.problem_count)
            print(
                f"    {ledger.records} read by {ledger.owners} owners, {ledger.repeated} reread "
                f"after a rebalance, {ledger.expired} deleted before they were read"
            )

        @states(f"{group}: the committed offsets equal the end offsets")
        def _():
            ends = dict(enumerate(load.ends(DELETED)))
            (future,) = load.admin.list_consumer_group_offsets(
                [ConsumerGroupTopicPartitions(group)]
            ).values()
            kept = {p.partition: p.offset for p in future.result(TIMEOUT_S).topic_partitions}
            expect("the committed offsets", ends, kept)

    @states("the end offsets match the number of acknowledged records")
    def _():
        expect("producers", count_producers(load), len(sent))
        expect(
            "the end offsets",
            [sum(counts) for counts in zip(*sent.values())],
            load.ends(DELETED),
        )
        if "java records" in load.reports:
            expect(
                "records from the Java producer", load.reports["java records"], sum(load.ends(JAVA))
            )

    def retention_deleted_records():
        watermarks = [load.watermarks(DELETED, p) for p in range(PARTITIONS)]
        kept, ends = (
            sum(high - low for low, high in watermarks),
            sum(high for _, high in watermarks),
        )
        if kept >= ends / 2:
            raise AssertionError(f"{kept} of {ends} records are kept")

    if rows[-1]["second"] < quarters.MIN_TREND_DURATION_S:
        print("# not checking retention: the run was too short")
    else:
        states("retention deleted more than half of the produced records")(
            retention_deleted_records
        )

    @states("compaction keeps the newest acknowledged version of each key")
    def _():
        keyed = load.reports["keyed"]
        consumer = Consumer(consumer_config(load.bootstrap, "soak-newest"))
        newest, count, violations = compacted.read(consumer, COMPACTED, COMPACTED_PARTITIONS)
        consumer.close()
        assert_no_problems(violations)
        assert_no_problems(
            [
                f"key {key}: the last acknowledged version is {expected}, but found {found}"
                for key, expected, found in compacted.missing(keyed["versions"], newest)
            ]
        )
        print(f"    {count} records are left of {keyed['written']}")
        assert_if_long_run(
            count < keyed["written"] / 2, samples, f"compaction left {count} of {keyed['written']}"
        )


def count_producers(load):
    return sum(name.startswith("producer-") for name in load.reports)


def assert_if_long_run(condition, samples, description):
    """Asserts a condition that is only meaningful after a long run."""
    if samples.rows[-1]["second"] < quarters.MIN_TREND_DURATION_S:
        print(f"    not checked, because the run was too short: {description}")
    elif not condition:
        raise AssertionError(description)


def check_broker(load, samples, broker):
    rows, settled = samples.rows[:-1], samples.rows[-1]
    by_quarter = quarters.medians(rows)
    quarters.print_table(by_quarter)
    if rows[-1]["second"] < quarters.MIN_TREND_DURATION_S:
        print(
            "# not checking memory, files, threads and disk for growth: the run took "
            f"{rows[-1]['second']} s, and the check needs {quarters.MIN_TREND_DURATION_S} s"
        )
    else:
        for column, resource in {
            "rss_anon_mib": "memory",
            "fds": "the number of open files",
            "threads": "the number of threads",
            "disk_mib": "disk usage",
        }.items():

            @states(f"{resource} is flat from the second quarter to the last")
            def _():
                quarters.assert_flat(rows, by_quarter, column)

    @states("disk usage is bounded")
    def _():
        peak_mib = max(row["disk_mib"] for row in rows)
        if peak_mib > DISK_MIB:
            raise AssertionError(f"the peak was {peak_mib:.0f} MiB, and the limit is {DISK_MIB}")

    @states("deleted topics are removed from the disk and from the metadata")
    def _():
        if settled["disk_mib"] > EMPTY_DISK_MIB:
            raise AssertionError(
                f"{settled['disk_mib']:.0f} MiB are left, which is more than {EMPTY_DISK_MIB}"
            )
        remaining = [
            topic
            for topic in load.admin.list_topics(timeout=TIMEOUT_S).topics
            if not topic.startswith("__")
        ]
        expect("topics", [], remaining)

    @states("the broker still responds, and the groups can be deleted")
    def _():
        load.delete_groups()

    print(
        f"# at the end: {settled['rss_anon_mib']:.0f} MiB RssAnon, {settled['fds']} open files, "
        f"{settled['disk_mib']:.0f} MiB on disk",
        flush=True,
    )
