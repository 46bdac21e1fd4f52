"""A table equals its copy after Debezium and the PostgreSQL sink, with the examples' settings.

The random tests run 20 seeds at once, each on a table that has the seed in its name. SEED selects
the first seed.
"""

import os

import pytest
from harness import debezium, wait_until
from harness.clients import create_topic
from harness.connect import ConnectWorker
from harness.installed import service_class_path
from harness.postgres import PostgresServer
from harness.systems import FAST_FRAMEWORK_STARTUP

from . import copies
from .column_types import DEFINITIONS, LARGE, TYPES, ColumnType, literal
from .outages import SESSION_TIMEOUT_MS
from .task_warnings import task_failed, task_reconnects
from .workload import Table, Workload

pytestmark = pytest.mark.xdist_group("debezium")

FIRST_SEED = int(os.environ.get("SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + 20)
TRANSACTIONS_PER_KILL = 6
# Only a worker that gets killed has a short session. In the quick build on a busy machine,
# converting the largest values can delay heartbeats for longer than that.
KILLED_WORKER = copies.CONVERTERS | {
    "consumer.session.timeout.ms": SESSION_TIMEOUT_MS,
    "consumer.heartbeat.interval.ms": 300,
    # Small batches ensure that there is still a backlog when the worker is killed.
    "consumer.max.poll.records": 50,
}


@pytest.fixture(scope="module")
def cluster(start_module_cluster):
    return start_module_cluster(settings={"group.min.session.timeout.ms": SESSION_TIMEOUT_MS})


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    with PostgresServer(tmp_path_factory.mktemp("postgres")) as server:
        server.execute(DEFINITIONS + "".join(f"CREATE SCHEMA {copy};" for copy in copies.COPIES))
        yield server


@pytest.fixture(scope="module")
def source(cluster, database, tmp_path_factory):
    """The JVM worker that runs Debezium. It stops before the database."""
    service_class_path("connect-jvm")
    settings = copies.CONVERTERS | {"plugin.path": debezium.plugin_path("postgres")}
    directory = tmp_path_factory.mktemp("debezium")
    worker = ConnectWorker(cluster, directory, [], settings, runtime="distributed")
    worker.environment["JAVA_OPTS"] = f"{FAST_FRAMEWORK_STARTUP} -XX:+UseSerialGC"
    with worker:
        yield worker


@pytest.fixture
def start_copying(cluster, database, source, connect_worker):
    """Returns a function that starts to copy existing tables, and returns the sinks' worker."""
    connectors = []

    def start(tables, partitions=None, worker_settings=copies.CONVERTERS):
        """By default, Debezium creates the topics. With `partitions`, each sink has two tasks."""
        database.execute("".join(map(copies.create_existing_copy, tables)))
        sinks = [copies.sink_settings(database, copy, tables) for copy in copies.COPIES]
        if partitions:
            for table in tables:
                create_topic(cluster, copies.TOPIC_PREFIX + table.name, partitions)
            sinks = [sink | {"tasks.max": 2} for sink in sinks]
        name = tables[0].name
        source.call(
            "PUT", f"/connectors/{name}/config", copies.source_settings(database, name, tables)
        )
        connectors.append(name)
        copies.wait_for_topics(cluster, source, tables)
        worker = connect_worker(cluster, sinks, worker_settings)
        copies.wait_until_equal(database, source, worker, tables)
        return worker

    yield start
    for name in connectors:
        source.call("DELETE", f"/connectors/{name}")


def test_each_value_of_each_type_is_copied_exactly(database, source, start_copying):
    def write_all_values(first_key, shift=0):
        def row(index):
            choices = {name: [*kind.values, None] for name, kind in table.columns.items()}
            return {name: values[index % len(values)] for name, values in choices.items()}

        return "".join(table.upsert(first_key + index, row(index + shift)) for index in range(rows))

    table = Table("all_types", TYPES)
    rows = max(len(kind.values) for kind in TYPES) + 1
    database.execute(table.create() + write_all_values(0))
    sink = start_copying([table])
    for statements in (
        write_all_values(100) + write_all_values(0, shift=1),
        # The large values remain unchanged.
        "UPDATE all_types SET c0 = NOT c0; UPDATE all_types SET id = id + 1000 WHERE id >= 100",
    ):
        database.execute(statements)
        copies.wait_until_equal(database, source, sink, [table])


def test_each_default_reaches_the_existing_rows(database, source, start_copying):
    table = Table("defaults", [ColumnType("integer", [])])
    database.execute(table.create() + table.upsert(1, {}))
    sink = start_copying([table])
    additions = []
    for kind in TYPES:
        for default in kind.defaults:
            name = f"c{len(table.columns)}"
            table.columns[name] = kind
            additions.append(f"ADD {name} {kind.name} DEFAULT {literal(default)}")
    database.execute(f"ALTER TABLE defaults {', '.join(additions)}; {table.upsert(2, {})}")
    copies.wait_until_equal(database, source, sink, [table])


# PostgreSQL can still commit the last transaction of a killed task.
@pytest.mark.expect_warnings(task_reconnects("millrace_offsets is beyond"))
@pytest.mark.parametrize(
    "partitions",
    [None, pytest.param(3, marks=pytest.mark.long)],
    ids=["example", "three partitions"],
)
def test_copy_equals_its_source_after_random_changes_and_kills(
    database, source, start_copying, partitions, is_long
):
    def change_tables():
        database.execute("".join(load.transactions(TRANSACTIONS_PER_KILL) for load in workloads))

    prefix = "spread" if partitions else "ordered"
    workloads = [Workload(prefix, seed, truncates=not partitions) for seed in SEEDS]
    tables = [workload.table for workload in workloads]
    database.execute("".join(workload.create() for workload in workloads))
    sink = start_copying(tables, partitions, KILLED_WORKER)
    # A truncate would hide earlier differences, so each round ends with a comparison.
    for _ in range(12 if is_long else 3):
        kill_while_writing(sink, change_tables)
        change_tables()
        kill_while_writing(sink, sink.start)
        sink.start()
        copies.wait_until_equal(database, source, sink, tables)


def kill_while_writing(sink, cause_writes):
    def written():
        names = sink.call("GET", "/connectors")
        return sum(sink.metric("records_written_total", name) for name in names)

    before = written() if sink.process.poll() is None else 0
    cause_writes()
    sink.wait_until("the sink writes", lambda: written() > before)
    sink.kill()


def assert_sinks_stop(sink, remedy):
    def traces(name):
        return [task["trace"] for task in sink.tasks(name) if task["state"] == "FAILED"]

    for name in sink.call("GET", "/connectors"):
        (trace,) = wait_until(f"a task of {name} has failed", lambda name=name: traces(name))
        assert remedy in trace


@pytest.mark.expect_warnings(task_failed("REPLICA IDENTITY FULL"))
def test_key_change_stops_the_sink_if_the_event_lacks_a_large_value(database, start_copying):
    table = Table("moved", [ColumnType("text", [])])
    database.execute(table.create() + table.upsert(1, {"c0": LARGE}))
    database.execute("ALTER TABLE moved REPLICA IDENTITY DEFAULT")
    sink = start_copying([table])
    database.execute("UPDATE moved SET id = 2")
    assert_sinks_stop(sink, "REPLICA IDENTITY FULL")
    for copy in copies.COPIES:
        assert database.rows(f"SELECT id FROM {copies.copy_name(copy, table)} WHERE id = 2") == []


@pytest.mark.expect_warnings(task_failed("one partition"))
def test_truncate_stops_the_sink_if_the_topic_has_several_partitions(database, start_copying):
    table = Table("emptied", [ColumnType("text", [])])
    database.execute(table.create() + "INSERT INTO emptied SELECT generate_series(1, 30)")
    sink = start_copying([table], partitions=3)
    database.execute("TRUNCATE emptied")
    assert_sinks_stop(sink, "one partition")
    for copy in copies.COPIES:
        assert database.execute(f"SELECT count(*) FROM {copies.copy_name(copy, table)}") == "30"


@pytest.mark.expect_warnings(task_failed("leading zeros"))
def test_values_that_debezium_would_lose_stop_the_copy(database, source, start_copying):
    table = Table("lossy", [ColumnType("varbit(8)", []), ColumnType("numeric[]", [])])
    database.execute(table.create() + table.upsert(1, {}))
    sink = start_copying([table])
    database.execute(table.upsert(2, {"c0": "0010"}))
    assert_sinks_stop(sink, "give the column the type bytea")
    database.execute(table.upsert(3, {"c1": "{NaN}"}))
    assert "lossy.c1" in source.wait_for_failure("lossy")
