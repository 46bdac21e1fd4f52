"""The PostgreSQL sink applies each change exactly, or stops before it with the reason.

Most tests run several sinks in one worker. The sinks tolerate bad records, which must not make
them skip a record that stops them.
"""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.connect import JSON_CONVERTER

from .change_events import PLACEHOLDER, SCHEMALESS, Sinks, Table, field, source_type
from .records import wait_for_commit
from .task_warnings import RECORD_SKIPPED, task_failed, task_reconnects

STOPPED = task_failed("stopped before the record")
DELETES, TRUNCATES = {"delete.enabled": True}, {"truncate.enabled": True}
JSON_KEYS = {"key.converter": JSON_CONVERTER, "key.converter.schemas.enable": False}
IDS = Table()
NOTES = Table(field("note"), field("amount", "int32"))
STATUSES = Table(field("status", default="open"))


@pytest.fixture
def sinks(start_cluster, connect_worker, postgres):
    return Sinks(start_cluster(), connect_worker, postgres)


def assert_stopped(sinks, name, offset, remedy):
    """Also checks that exactly the records before `offset` count as written."""
    trace = sinks.worker.wait_for_failure(name)
    assert f"partition 0, offset {offset}: " in trace and remedy in trace, trace
    assert "errors.tolerance" not in trace
    stored = f"SELECT next_offset FROM millrace_offsets WHERE connector = '{name}'"
    assert sinks.postgres.execute(f"{stored} AND partition = 0") == str(offset)


def transform(kind, **settings):
    settings = {f"transforms.only.{name}": value for name, value in settings.items()}
    return {"transforms": "only", "transforms.only.type": kind} | settings


def test_placeholder_keeps_the_stored_value(sinks):
    records = [NOTES.create(number, note="large", amount=0) for number in (1, 2, 3)]
    records += [
        NOTES.update(1, note=PLACEHOLDER, amount=1),
        NOTES.update(1, note="larger", amount=2),
        NOTES.update(1, note=PLACEHOLDER, amount=3),
        NOTES.update(1, note=PLACEHOLDER, amount=4),
        NOTES.flat(2, note=PLACEHOLDER, amount=5),
        # An old row that has only the replica identity says nothing about the other columns.
        NOTES.update(3, {"note": "", "amount": None}, note=PLACEHOLDER, amount=6),
        NOTES.update(4, {"note": "old", "amount": 0}, note=PLACEHOLDER, amount=7),
    ]
    sinks.add("notes", records)
    parts = Table(field("note"), field("parts", "array", items=field("", logical="data.Uuid")))
    # The second is Java's UUID.nameUUIDFromBytes of the placeholder.
    part, unchanged = "00000000-0000-0000-0000-000000000001", "8d7b3d6b-83c0-3517-aac0-7e1aac94b773"
    records = [
        parts.create(1, note=PLACEHOLDER, parts=[part]),
        parts.update(1, note="unchanged", parts=[unchanged]),
    ]
    sinks.add("custom", records, {"unavailable.value.placeholder": "unchanged"})
    wait_for_commit(sinks.worker, "notes", 10)
    assert sinks.column("notes", "note") == {1: "larger", 2: "large", 3: "large", 4: "old"}
    assert sinks.column("notes", "amount") == {1: 4, 2: 5, 3: 6, 4: 7}
    wait_for_commit(sinks.worker, "custom", 2)
    assert sinks.postgres.rows("TABLE custom") == [
        {"id": "1", "note": PLACEHOLDER, "parts": [part]}
    ]


@pytest.mark.expect_warnings(STOPPED)
def test_placeholder_without_a_stored_value_stops_the_task(sinks):
    toasted, wider = {"note": PLACEHOLDER, "amount": 1}, Table(field("note"), field("body"))
    cases = {
        "new_key": ([NOTES.delete(2), ("2", None), NOTES.create(3, **toasted)], DELETES),
        "missing_row": ([NOTES.update(3, **toasted)], {}),
        "flattened": ([NOTES.flat(3, **toasted)], {}),
        "inserts": ([NOTES.update(1, **toasted)], {"insert.mode": "insert"}),
        "in_key": ([(PLACEHOLDER, NOTES.update(1, note="a", amount=1)[1])], {}),
        "missing_column": ([wider.update(1, note="b", body=PLACEHOLDER)], {}),
        "new_column": (
            [wider.update(2, note="a", body="b"), wider.update(1, note="b", body=PLACEHOLDER)],
            {},
        ),
    }
    first = [NOTES.create(number, note="a", amount=0) for number in (1, 2)]
    for name, (records, settings) in cases.items():
        sinks.add(name, [*first, *records, NOTES.create(9, note="a", amount=0)], settings)
    for name, (records, _) in cases.items():
        assert_stopped(sinks, name, len(records) + 1, "REPLICA IDENTITY FULL")
        assert sinks.column(name, "note") == ({1: "a"} if name == "new_key" else {1: "a", 2: "a"})

    def suggest(remedy):
        return {name for name in cases if remedy in sinks.worker.wait_for_failure(name)}

    # A replay can explain only an update that finds no value, and no setting restores a key.
    updates = {"missing_row", "flattened", "missing_column", "new_column"}
    remedies = ["Debezium is repeating events", "allow.incomplete.updates", "move the offset"]
    assert list(map(suggest, remedies)) == [updates, updates | {"new_key", "inserts"}, {"in_key"}]
    # A snapshot would add every row to a log again.
    assert suggest("snapshot") == set(cases) - {"inserts"}


@pytest.mark.expect_warnings(STOPPED)
def test_placeholder_never_keeps_the_value_of_another_row(sinks):
    """Each table still has a deleted or outdated row under the key of the last record."""
    by_amount = [(1, "old", 1), (1, "new", 2), (1, PLACEHOLDER, 1)]
    by_amount = [NOTES.update(id, note=note, amount=amount) for id, note, amount in by_amount]
    by_amount = [(json.dumps({"id": 1}), value) for _, value in by_amount]
    deleted = [NOTES.create(1, note="old"), NOTES.delete(1)]
    marked = Table(field("note"), field("__deleted"))
    rewritten = [("old", "false"), ("old", "true"), (PLACEHOLDER, "false")]
    rewritten = [marked.flat(1, note=note, __deleted=flag) for note, flag in rewritten]
    in_value = {"pk.mode": "record_value", "pk.fields": "amount", **JSON_KEYS}
    rekeyed = [("old", 1), ("new", 2), (PLACEHOLDER, 1)]
    rekeyed = [NOTES.flat(1, note=note, amount=amount) for note, amount in rekeyed]
    to_key = {"pk.fields": "amount", **transform("ValueToKey", fields="amount")}
    keeps_rows = {"delete.enabled": False}
    cases = {
        "by_amount": (by_amount, in_value, "pk.is.source.key"),
        "rekeyed": (rekeyed, to_key, "pk.is.source.key"),
        "flattened": ([*deleted, NOTES.flat(1, note=PLACEHOLDER)], keeps_rows, "add.fields=op"),
        "rewritten": (rewritten, {}, "add.fields=op"),
        "created": ([*deleted, NOTES.create(1, note=PLACEHOLDER)], keeps_rows, "new snapshot"),
    }
    for name, (records, settings, _) in cases.items():
        sinks.add(name, records, settings)
    for name, (_, _, remedy) in cases.items():
        assert_stopped(sinks, name, 2, remedy)
        sinks.worker.call("PATCH", f"/connectors/{name}/config", {"allow.incomplete.updates": True})
    for name, (_, _, remedy) in cases.items():
        wait_for_commit(sinks.worker, name, 3)
        rows = sinks.postgres.rows(f"SELECT note FROM {name} ORDER BY note DESC")
        has_other_key = remedy == "pk.is.source.key"
        assert [row["note"] for row in rows] == ([None, "new"] if has_other_key else [None])


def test_placeholder_keeps_the_value_of_a_row_that_is_certainly_the_same(sinks):
    events = [NOTES.create(1, note="large", amount=0), NOTES.update(1, note=PLACEHOLDER, amount=1)]
    events = [(json.dumps({"id": 1}), value) for _, value in events]
    sinks.add("in_value", events, {"pk.mode": "record_value", **JSON_KEYS})
    sinks.add("text_key", events, {"pk.mode": "record_value"})
    routed = [(json.dumps({"id": 1, "table": "a"}), value) for _, value in events]
    sinks.add("declared", routed, {"pk.is.source.key": True, **JSON_KEYS})
    sinks.add("extracted", events, JSON_KEYS | transform("ExtractField$Key", field="id"))
    marked = Table(field("note"), field("__op"))
    events = [marked.flat(1, note="large", __op="c"), marked.flat(1, note=PLACEHOLDER, __op="u")]
    sinks.add("flattened", events, {"delete.enabled": False})
    # Outside the replica identity, an old row has the default of a NOT NULL column.
    events = [NOTES.create(1, note="large"), NOTES.update(1, {"note": "none"}, note=PLACEHOLDER)]
    sinks.add("schemaless", [(key, value["payload"]) for key, value in events], SCHEMALESS)
    for name in ("in_value", "text_key", "declared", "extracted", "flattened", "schemaless"):
        wait_for_commit(sinks.worker, name, 2)
        assert sinks.column(name, "note") == {1: "large"}


def test_update_may_have_more_placeholders_than_a_function_has_arguments(sinks):
    names = [f"note{number}" for number in range(101)]
    wide = Table(field("amount", "int32"), *map(field, names))
    created, updated = dict.fromkeys(names, "large"), dict.fromkeys(names, PLACEHOLDER)
    sinks.add("wide", [wide.create(1, amount=0, **created), wide.update(1, amount=1, **updated)])
    wait_for_commit(sinks.worker, "wide", 2)
    assert sinks.column("wide", "amount") == {1: 1}


@pytest.mark.expect_warnings(STOPPED)
def test_placeholder_of_another_database_may_stand_for_null(sinks):
    records = [NOTES.create(1, note=None, amount=0)]
    records += [NOTES.update(id, note=PLACEHOLDER, amount=1) for id in (1, 2)]
    for _, event in records:
        event["payload"]["source"]["connector"] = "oracle"
    sinks.add("notes", records)
    assert_stopped(sinks, "notes", 2, "allow.incomplete.updates")
    assert sinks.column("notes", "amount") == {1: 1}


def test_accepted_placeholder_in_the_first_record_creates_its_column(sinks):
    table = Table(field("note", optional=False))
    records = [table.update(1, note=PLACEHOLDER), table.create(2, note="large")]
    sinks.add("log", records, {"insert.mode": "insert", "allow.incomplete.updates": True})
    wait_for_commit(sinks.worker, "log", 2)
    assert sinks.column("log", "note") == {1: None, 2: "large"}


@pytest.mark.expect_warnings(STOPPED)
def test_setting_lets_the_sink_finish_a_replay(sinks):
    update = NOTES.update(1, note=PLACEHOLDER, amount=1)
    cases = {
        "deleted": ([update, NOTES.delete(1)], []),
        "cleared": ([update, NOTES.update(1, note=None, amount=2)], [["1", None, 2]]),
    }
    last = NOTES.update(2, note=PLACEHOLDER, amount=3)
    first = [NOTES.create(number, note="large", amount=0) for number in (1, 2)]
    for name, (records, _) in cases.items():
        sinks.add(name, [*first, *records, *records, last], DELETES)
    for name in cases:
        assert_stopped(sinks, name, 4, "allow.incomplete.updates=true")
        sinks.worker.call("PATCH", f"/connectors/{name}/config", {"allow.incomplete.updates": True})
    for name, (_, rows) in cases.items():
        wait_for_commit(sinks.worker, name, 7)
        found = sinks.postgres.rows(f"TABLE {name} ORDER BY id")
        assert [list(row.values()) for row in found] == [*rows, ["2", "large", 3]]


@pytest.mark.expect_warnings(STOPPED)
def test_settings_accept_missing_values(sinks):
    first = NOTES.create(1, note="a", amount=0)
    incomplete = {"allow.incomplete.updates": "true"}
    required = Table(field("required", optional=False))
    cases = {
        "new_key": (NOTES.create(2, note=PLACEHOLDER), "upsert", incomplete),
        "log": (NOTES.update(2, note=PLACEHOLDER), "insert", incomplete),
        "added": (required.create(2, required="b"), "upsert", {"backfill.mode": "lenient"}),
    }
    for name, (record, mode, _) in cases.items():
        sinks.add(name, [first, record], {"insert.mode": mode})
    for name, (_, _, remedy) in cases.items():
        assert_stopped(sinks, name, 1, "=".join(*remedy.items()))
        sinks.worker.call("PATCH", f"/connectors/{name}/config", remedy)
    for name in cases:
        wait_for_commit(sinks.worker, name, 2)
        assert sinks.column(name, "note") == {1: "a", 2: None}
    assert sinks.column("added", "required") == {1: None, 2: "b"}

    # With Kafka's coordinates as the key, an update is a new row too.
    keyed_by_offset = {"pk.mode": "kafka", "pk.fields": None, **incomplete}
    sinks.add("by_offset", [first, cases["log"][0]], keyed_by_offset)
    wait_for_commit(sinks.worker, "by_offset", 2)
    assert sinks.column("by_offset", "note") == {1: "a", 2: None}


@pytest.mark.expect_warnings(STOPPED)
def test_truncate_needs_a_single_partition(sinks):
    records = [IDS.create(1), IDS.truncate(), IDS.create(2)]
    create_topic(sinks.cluster, "other")
    router = {
        "topics": None,
        "topics.regex": "routed|other",
        "transforms": "route",
        "transforms.route.type": "RegexRouter",
        "transforms.route.regex": "other",
        "transforms.route.replacement": "routed",
    }
    sinks.add("single", records, TRUNCATES | {"topics": "single,other"})
    sinks.add("accepted", records, TRUNCATES | {"allow.unordered.truncate": True}, partitions=3)
    for name in ("single", "accepted"):
        wait_for_commit(sinks.worker, name, 3)
        assert sinks.column(name, "id") == {2: "2"}
    sinks.add("routed", records, TRUNCATES | router)
    sinks.add("spread", records, TRUNCATES, partitions=3)
    for name in ("routed", "spread"):
        assert_stopped(sinks, name, 1, "one partition")
        assert sinks.column(name, "id") == {1: "1"}


@pytest.mark.expect_warnings(STOPPED)
def test_removal_is_ignored_only_if_a_setting_says_so(sinks):
    cases = {
        "deleted": (IDS.delete(1), "delete.enabled"),
        "tombstone": (("1", None), "delete.enabled"),
        "truncated": (IDS.truncate(), "truncate.enabled"),
    }
    sinks.add("log", [IDS.create(1), *(r for r, _ in cases.values())], {"insert.mode": "insert"})
    wait_for_commit(sinks.worker, "log", 4)
    assert sinks.column("log", "id") == {1: "1"}
    for name, (record, _) in cases.items():
        # The first truncate has nothing to remove.
        sinks.add(name, [IDS.truncate(), IDS.create(1), record, IDS.create(2)])
    for name, (_, setting) in cases.items():
        assert_stopped(sinks, name, 2, setting)
    for name, (_, setting) in cases.items():
        sinks.worker.call("PATCH", f"/connectors/{name}/config", {setting: "false"})
    for name in cases:
        wait_for_commit(sinks.worker, name, 4)
        assert sinks.column(name, "id") == {1: "1", 2: "2"}


def test_older_rows_get_the_default_of_a_new_column(sinks):
    decimal = {"name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}
    # Each field, and its default in the table.
    added = [
        (field("status", optional=False, default="it's \\ open"), "it's \\ open"),
        (field("amount", "int32", optional=False, default=0), 0),
        (field("price", "bytes", default="BNI=", **decimal), 12.34),
        (field("due", "int32", logical="time.Date", default=1), "1970-01-02"),
        (field("details", logical="data.Json", default='{"a": 1}'), {"a": 1}),
        (field("note"), None),
    ]
    wider, defaults = Table(*(schema for schema, _ in added)), {s["field"]: v for s, v in added}
    values = dict.fromkeys(defaults) | {"status": "paid", "amount": 5}
    sinks.add("orders", [IDS.create(1), wider.create(2, **values)], partitions=2)
    sinks.add("created", [STATUSES.create(1, status=None)], partitions=2)
    for name, count in (("orders", 2), ("created", 1)):
        wait_for_commit(sinks.worker, name, count)
        sinks.send(name, [IDS.create(3), IDS.update(3)], partition=1)
        wait_for_commit(sinks.worker, name, count + 2)
    rows = sinks.postgres.rows("SELECT * FROM orders ORDER BY id")
    assert rows == [{"id": "1"} | defaults, {"id": "2"} | values, {"id": "3"} | defaults]
    assert sinks.column("created", "status") == {1: None, 3: "open"}


@pytest.mark.expect_warnings(STOPPED)
def test_new_column_with_unknown_values_stops_the_task(sinks):
    def added(kind, value, **options):
        return Table(field("added", kind, **options)).create(2, added=value)

    now = field("added", "int64", logical="time.MicroTimestamp", default=0)
    serial = field("added", "int32", optional=False, default=0)
    cases = {
        "required": Table(field("added", optional=False)).create(2, added="a"),
        "stand_in": Table(now).create(2, added=1_800_000_000_000_000),
        "sequence": Table(serial).update(1, {"added": 1}, added=1),
        "renamed": Table(field("added")).update(1, {"added": "a"}, added="b"),
        "infinite": added("int32", 2**31 - 1, logical="time.Date", default=169_560_433),
        "day_end": added("int32", 86_400_000, logical="time.Time", default=86_399_999),
        "keyword": added("string", "app", default="CURRENT_USER"),
        "domain": added("int32", None, **source_type("POSITIVE")),
        "list": added("array", [1], items=field("", "int32"), **source_type("_INT4")),
        "unconfirmed": added("string", "open", default="open"),
    }
    confirmed = {"backfill.mode": "confirmed"}
    table = Table(field("note"), field("added", **source_type("CITEXT")))
    update = table.update(1, {"note": "a", "added": None}, note="a", added="b")
    sinks.add("proven", [*(NOTES.create(n, note="a") for n in (1, 2)), update], confirmed)
    wait_for_commit(sinks.worker, "proven", 3)
    assert sinks.column("proven", "added") == {1: "b", 2: None}
    sinks.add("epoch", [IDS.create(1), Table(now).create(2, added=0)])
    wait_for_commit(sinks.worker, "epoch", 2)
    assert set(sinks.column("epoch", "added").values()) == {"1970-01-01T00:00:00"}
    for name, record in cases.items():
        sinks.add(name, [IDS.create(1), record], confirmed if name == "unconfirmed" else {})
    for name in cases:
        assert_stopped(sinks, name, 1, f'ALTER TABLE "{name}" ADD "added"')
        assert sinks.postgres.rows(f"TABLE {name}") == [{"id": "1"}]
    sinks.postgres.execute("ALTER TABLE required ADD added text DEFAULT 'filled'")
    sinks.worker.call("POST", "/connectors/required/tasks/0/restart")
    wait_until("the task has continued", lambda: sinks.postgres.count("required") == 2)
    assert sinks.column("required", "added") == {1: "filled", 2: "a"}


def test_new_table_keeps_its_defaults_without_confirmation(sinks):
    records = [STATUSES.create(1, status="paid"), IDS.create(2)]
    sinks.add("orders", records, {"backfill.mode": "confirmed"})
    wait_for_commit(sinks.worker, "orders", 2)
    assert sinks.column("orders", "status") == {1: "paid", 2: "open"}


def test_type_of_another_database_hides_no_default(sinks):
    key, event = Table(field("note", **source_type("LONGTEXT"))).create(2, note="a")
    event["payload"]["source"]["connector"] = "mysql"
    sinks.add("orders", [IDS.create(1), (key, event)])
    wait_for_commit(sinks.worker, "orders", 2)
    assert sinks.column("orders", "note") == {1: None, 2: "a"}


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_upsert_writes_the_fields_of_its_schema_and_keeps_other_columns(sinks):
    table = Table(field("note"), field("status", default="open"))
    records = [table.flat(number, note="a", status="paid") for number in (1, 2, 3)]
    required = Table(field("note", optional=False))
    sinks.add("typed", [*records, table.flat(1), IDS.flat(2), required.flat(3, note=None)])
    sinks.add("plain", [("1", {"note": "a", "amount": 1}), ("1", {"amount": 2})], SCHEMALESS)
    wait_for_commit(sinks.worker, "typed", 6)
    assert sinks.column("typed", "note") == {1: None, 2: "a", 3: "a"}
    assert sinks.column("typed", "status") == {1: "open", 2: "paid", 3: "paid"}
    wait_for_commit(sinks.worker, "plain", 2)
    assert sinks.postgres.rows("TABLE plain") == [{"id": "1", "note": "a", "amount": 2}]


def test_columns_that_others_change_are_noticed(sinks):
    sinks.postgres.execute(
        "CREATE TABLE orders (id int PRIMARY KEY, total int GENERATED ALWAYS AS (id) STORED)"
    )
    sinks.add("orders", [("1", {"total": 7})], SCHEMALESS)
    wait_for_commit(sinks.worker, "orders", 1)
    sinks.postgres.execute(
        "ALTER TABLE orders ALTER total DROP EXPRESSION, ADD note text; "
        "UPDATE orders SET note = 'a'"
    )
    sinks.send("orders", [("1", {"total": 8, "note": None})])
    wait_for_commit(sinks.worker, "orders", 2)
    assert sinks.postgres.rows("TABLE orders") == [{"id": 1, "total": 8, "note": None}]


@pytest.mark.parametrize(
    ("record", "statement", "rows"),
    [(STATUSES.create(2, status="paid"), "ALTER TABLE", 2), (IDS.truncate(), "TRUNCATE", 0)],
    ids=["alter", "truncate"],
)
@pytest.mark.expect_warnings(task_reconnects("has held a lock"))
def test_long_reader_delays_the_sink_but_not_other_readers(sinks, record, statement, rows):
    postgres = sinks.postgres
    sinks.add("orders", [IDS.create(1)], TRUNCATES)
    wait_for_commit(sinks.worker, "orders", 1)
    with open_transaction(postgres, "PERFORM FROM orders"):
        sinks.send("orders", [record])
        reason = sinks.worker.wait_for_retry("orders")
        assert 'lock on table "orders"' in reason and statement in reason
        wait_until("the sink waits for the lock again", lambda: has_lock(postgres, "NOT granted"))
        assert postgres.execute("SET lock_timeout = '10s'; SELECT id FROM orders") == "1"
    wait_for_commit(sinks.worker, "orders", 2)
    assert postgres.count("orders") == rows


@pytest.mark.expect_warnings(task_reconnects("42804"))
def test_write_is_retried_if_a_column_changes_its_type_meanwhile(sinks):
    postgres = sinks.postgres
    sinks.add("orders", [NOTES.create(1, note="1")])
    wait_for_commit(sinks.worker, "orders", 1)
    with open_transaction(postgres, "ALTER TABLE orders ALTER note TYPE int USING note::int"):
        sinks.send("orders", [NOTES.create(2, note="2")])
        wait_until("the sink waits for the lock", lambda: has_lock(postgres, "NOT granted"))
    wait_for_commit(sinks.worker, "orders", 2)
    assert sinks.column("orders", "note") == {1: 1, 2: 2}


def has_lock(postgres, condition):
    return postgres.execute(
        f"SELECT 1 FROM pg_locks WHERE relation = 'orders'::regclass AND {condition}"
    )


@contextmanager
def open_transaction(postgres, statement):
    """Keeps a transaction open whose statement has locked the table `orders`."""
    postgres.execute("CREATE TABLE started (); CREATE TABLE finished ()")
    block = f"""DO $$ BEGIN
        {statement};
        LOCK started;
        WHILE NOT EXISTS (TABLE finished) LOOP PERFORM pg_sleep(0.05); END LOOP;
    END $$"""
    find_lock = "SELECT 1 FROM pg_locks WHERE relation = 'started'::regclass"
    with ThreadPoolExecutor(1) as pool:
        transaction = pool.submit(postgres.execute, block)
        try:
            wait_until("the statement has finished", lambda: postgres.execute(find_lock))
            yield
        finally:
            postgres.execute("INSERT INTO finished DEFAULT VALUES")
        transaction.result()


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_value_that_would_be_rounded_is_a_bad_record(sinks):
    # Each type, with a value that fits and a value that PostgreSQL would change.
    columns = [
        ("numeric(5, 2)", "1.250", 1.255),
        ("numeric(5, -1)", 120, 125),
        ("price", 1.25, 1.255),
        ("price[]", [1.25, None], [1.25, 1.255]),
        ("real", 0.1, 0.123456789),
        ("double precision", 2**53, 2**53 + 1),
        ("varchar(3)", "ab ", "abc "),
        ("name", "é" * 31, "é" * 32),
        ('"char"', "a", "ab"),
        ("date", "2026-01-02T00:00:00Z", "2026-01-02T03:04:05Z"),
        ("timestamp(3)", "2026-01-02T03:04:05.123", "2026-01-02T03:04:05.1234"),
        ("timestamp", "2026-01-02T03:04:05Z", "2026-01-02T03:04:05+02:00"),
        ("timestamptz", "2026-01-02T03:04:05+02:00", "2026-01-02T03:04:05.1234567Z"),
        ("time(0)", "03:04:05", "03:04:05.5"),
        ("interval(1)", "PT1.5S", "PT1.55S"),
    ]
    definitions = ", ".join(f"c{index} {column[0]}" for index, column in enumerate(columns))
    sinks.postgres.execute(f"""
        CREATE DOMAIN price AS numeric(5, 2);
        CREATE TABLE exact (id integer PRIMARY KEY, {definitions});
        CREATE TABLE rounded (LIKE exact INCLUDING ALL)
    """)
    values = [{f"c{index}": value} for index, column in enumerate(columns) for value in column[1:]]
    records = [(str(number), value) for number, value in enumerate(values)]
    sinks.add("exact", records, SCHEMALESS)
    sinks.add("rounded", records, SCHEMALESS | {"allow.rounding": True})
    for name, step in (("exact", 2), ("rounded", 1)):
        wait_for_commit(sinks.worker, name, len(records))
        assert sorted(sinks.column(name, "id")) == list(range(0, len(records), step))
    assert "allow.rounding=true" in sinks.worker.log()


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_time_outside_a_day_fits_only_an_interval(sinks):
    sinks.postgres.execute("CREATE TABLE spans (id integer PRIMARY KEY, t interval)")
    table = Table(field("t", "int64", logical="time.MicroTime"))
    seconds = [86_400, -1, -3600, 86_401, 3_020_399, -3_020_399]
    records = [table.create(number, t=count * 10**6) for number, count in enumerate(seconds)]
    for name in ("times", "spans"):
        sinks.add(name, records)
        wait_for_commit(sinks.worker, name, len(records))
    assert sinks.column("times", "t") == {0: "24:00:00"}
    stored = sinks.postgres.execute("SELECT extract(epoch FROM t)::int FROM spans ORDER BY id")
    assert list(map(int, stored.split())) == seconds
