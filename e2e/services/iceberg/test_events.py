"""Changes of a table or a topic that invalidate the offsets, and the remedies in the guide."""

import re

import pytest
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.dead_letters import delete_before
from harness.wait import assert_stays
from services.connect.records import change_offsets, wait_for_commit
from services.connect.task_warnings import connector_retries, task_reconnects

from .lake import (
    CONNECTOR,
    INTERVAL,
    topic_metric,
    topic_paused,
    topic_stopped,
    wait_for_problem,
)

DELETED = "were deleted before the sink read them"
DAY_MS = 86_400_000


@pytest.fixture
def worker(lake):
    """A sink that has committed the numbers below 5 in the topics `events` and `other`."""
    for topic in ("events", "other"):
        lake.create_topic(topic, range(5))
    worker = lake.start_sink()
    for topic in ("events", "other"):
        lake.wait_for_commit(topic)
    return worker


def assert_only_events_is(state, cause, lake, worker):
    wait_for_problem(worker, "events", state, cause)
    lake.send("other", [5])
    lake.assert_arrives("other", range(6))
    assert [topic_metric(worker, "paused", topic) for topic in ("events", "other")] == [1, 0]


def test_new_table_starts_at_the_oldest_record_and_not_at_the_groups_offset(lake, worker):
    wait_for_commit(worker, CONNECTOR, 10)
    worker.wait_until("the group has no lag", lambda: worker.lag(CONNECTOR) == 0)
    worker.stop()
    lake.catalog.drop(lake.table("events"))
    delete_before(lake.cluster, "events", 2)

    worker.start()
    lake.assert_arrives("events", range(2, 5))


@pytest.mark.expect_warnings(topic_paused("has been dropped or replaced"))
def test_table_that_is_recreated_during_a_commit_gets_the_whole_topic(lake, worker):
    delayed = lake.proxy.delay_next_commit()
    lake.send("events", [5])
    delayed.wait_for_arrival()
    lake.catalog.drop(lake.table("events"))
    lake.engines.call("create", lake.table("events"), {"id": "int64"})

    assert delayed.finish() == 409
    lake.assert_arrives("events", range(6))


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.expect_warnings(
    topic_stopped("has another ID"),
    topic_paused("has been recreated"),
    connector_retries("events"),
    task_reconnects("events"),
    # A waiting fetch can find the new topic while it is still empty.
    "offset 5 does not exist in events-0",
)
def test_topic_with_a_new_id_stops_until_its_offsets_are_set(lake, worker, is_running):
    def recreate_topic():
        admin = AdminClient(lake.cluster.client_config())
        admin.delete_topics(["events"])["events"].result(TIMEOUT_S)
        # The new topic is longer, so the stored offset is valid in it.
        lake.create_topic("events", range(10, 20))

    if is_running:
        with worker.hanging():
            recreate_topic()
    else:
        worker.stop()
        recreate_topic()
        worker.start()
    assert_only_events_is("stopped", "has another ID", lake, worker)
    lake.assert_table_has("events", range(5))

    change_offsets(worker, CONNECTOR, "events", 0)
    lake.assert_arrives("events", [*range(5), *range(10, 20)])


@pytest.mark.expect_warnings(topic_stopped("has been rolled back"))
def test_rollback_stops_the_topic_until_its_offsets_are_set(lake, worker):
    table = lake.table("events")
    earlier = lake.catalog.snapshots(table)[-1]
    lake.send("events", range(5, 10))
    lake.wait_for_commit("events")

    lake.catalog.set_ref(table, "main", earlier)
    lake.send("events", [10])
    assert_only_events_is("stopped", "has been rolled back", lake, worker)
    lake.assert_table_has("events", range(5))

    change_offsets(worker, CONNECTOR, "events", 5)
    lake.assert_arrives("events", range(11))


@pytest.mark.expect_warnings(topic_stopped(DELETED), r"offset \d+ does not exist in events-0")
def test_retention_that_has_passed_the_offset_stops_the_topic(lake, worker):
    worker.stop()
    lake.send("events", range(5, 10))
    delete_before(lake.cluster, "events", 8)
    worker.start()
    assert_only_events_is("stopped", DELETED, lake, worker)

    change_offsets(worker, CONNECTOR, "events", 8)
    lake.assert_arrives("events", [*range(5), 8, 9])


@pytest.mark.expect_warnings(topic_stopped(DELETED), r"offset \d+ does not exist in events-0")
def test_last_copy_of_deleted_records_is_committed_before_the_topic_stops(lake):
    lake.create_topic("events", range(5))
    worker = lake.start_sink({INTERVAL: DAY_MS})
    worker.wait_until(
        "5 records are read", lambda: worker.metric("records_read_total", CONNECTOR) == 5
    )

    # A waiting fetch returns the first of these batches, and the others become the gap.
    with worker.hanging():
        for number in range(5, 10):
            lake.send("events", [number])
        delete_before(lake.cluster, "events", 10)
    wait_for_problem(worker, "events", "stopped", DELETED)

    end = lake.stored_offsets("events")[0]
    assert end >= 5
    lake.assert_table_has("events", range(end))


def test_every_change_of_offsets_adds_a_snapshot_and_an_idle_task_adds_none(lake, worker):
    def count_snapshots():
        return len(lake.catalog.snapshots(lake.table("events")))

    before = count_snapshots()
    assert_stays("the idle task commits nothing", lambda: count_snapshots() == before, 1)

    # Skip the records that arrive while the connector is stopped.
    worker.call("PUT", f"/connectors/{CONNECTOR}/stop")
    worker.wait_until("the task has stopped", lambda: not worker.tasks(CONNECTOR))
    lake.send("events", range(5, 8))
    change_offsets(worker, CONNECTOR, "events", 8)
    assert (count_snapshots(), lake.stored_offsets("events")) == (before + 1, {0: 8})

    lake.send("events", [8])
    lake.assert_arrives("events", [*range(5), 8])


def test_offsets_are_listed_from_the_tables_and_a_reset_appends_again(lake, worker):
    listed = worker.call("GET", f"/connectors/{CONNECTOR}/offsets")["offsets"]
    offsets = {each["partition"]["kafka_topic"]: each["offset"]["kafka_offset"] for each in listed}
    assert offsets == {"events": 5, "other": 5}

    change_offsets(worker, CONNECTOR)
    lake.assert_arrives("events", [*range(5)] * 2)


def test_new_topic_gets_a_table_and_its_rebalance_keeps_the_uncommitted_rows(lake):
    def count_read():
        return worker.metric("records_read_total", CONNECTOR)

    lake.create_topic("events-1", range(5))
    settings = {"topics": None, "topics.regex": "events-.*", INTERVAL: DAY_MS}
    worker = lake.start_sink(settings | {"consumer.override.metadata.max.age.ms": 200})
    worker.wait_until("5 records are read", lambda: count_read() == 5)

    lake.create_topic("events-2", range(3))
    worker.wait_until("the new topic is read", lambda: count_read() >= 8)
    lake.send("events-1", [5])

    lake.assert_arrives("events-1", range(6))
    lake.assert_arrives("events-2", range(3))
    assert count_read() == 9


@pytest.mark.expect_warnings(topic_paused("the catalog"))
def test_failing_table_pauses_only_its_topic_and_reports_its_delay(lake, worker):
    def age_s():
        return topic_metric(worker, "uncommitted_age_seconds", "events")

    lake.proxy.forbidden = "/tables/events"
    lake.send("events", [5])
    assert_only_events_is("paused", "the catalog", lake, worker)
    wait_until("the table is reported to be behind", age_s)

    lake.proxy.forbidden = None
    lake.assert_arrives("events", range(6))
    wait_until("the topic has resumed", lambda: topic_metric(worker, "paused", "events") == 0)
    wait_until("the table is reported to be current", lambda: age_s() == 0)


def test_table_that_does_not_respond_delays_no_other_topic(lake, worker):
    lake.proxy.hanging = "/tables/events"
    lake.send("events", [5])
    wait_until("a request for the table hangs", lambda: lake.proxy.hanging_requests)

    # The first request still hangs after these commits, or its timeout would log a warning.
    lake.send("events", [6])
    for number in range(5, 8):
        lake.send("other", [number])
        lake.wait_for_commit("other")
    assert lake.proxy.hanging_requests == 1

    lake.proxy.release_hanging()
    lake.assert_arrives("events", range(7))
    lake.assert_table_has("other", range(8))


def test_throttled_load_keeps_the_uncommitted_rows(lake, worker):
    statuses = iter([429])
    lake.proxy.refusal = lambda request, _: request.command == "GET" and next(statuses, None)
    lake.send("events", [5])

    lake.assert_arrives("events", range(6))
    assert next(statuses, None) is None
    assert worker.metric("records_read_total", CONNECTOR) == 11


@pytest.mark.expect_warnings(topic_paused("the catalog"))
def test_retry_of_a_refused_commit_uploads_only_one_poll(lake):
    added_records = []

    def refuse_snapshot(_, body):
        if found := re.search(rb'"added-records":"(\d+)"', body):
            added_records.append(int(found[1]))
            return 403
        return None

    lake.create_topic("events", range(2000))
    lake.proxy.refusal = refuse_snapshot
    lake.start_sink({INTERVAL: 2000, "consumer.override.max.poll.records": 50})
    wait_until("the commit has been retried", lambda: len(added_records) >= 2)
    assert added_records[1] <= 50

    lake.proxy.refusal = None
    lake.assert_arrives("events", range(2000))


@pytest.mark.expect_warnings(topic_stopped("already holds topic"))
def test_second_topic_with_the_same_table_name_is_stopped(lake):
    lake.create_topic("a-b", range(3))
    first = lake.start_sink()
    lake.wait_for_commit("a-b")
    first.stop()

    lake.create_topic("A.b", range(10, 20))
    wait_for_problem(lake.start_sink(), "A.b", "stopped", "already holds topic")
    lake.assert_table_has("a-b", range(3))
