"""The PostgreSQL sink."""

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.certificates import CertificateAuthority
from harness.clients import TIMEOUT_S, create_topic
from harness.postgres import PASSWORD, USER, PostgresServer
from harness.security import SecuredCluster, acl, create_acls, sasl_login

from .outages import OUTAGE_WARNINGS
from .records import TOLERANT, read_dead_letters, send, send_numbers, wait_for_commit
from .task_warnings import RECORD_SKIPPED, task_failed, task_reconnects

UPSERT = {"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "id"}


@pytest.fixture
def cluster(start_cluster):
    cluster = start_cluster()
    create_topic(cluster, "orders")
    return cluster


def sink(postgres, settings=None):
    return {
        "name": "sink",
        "connector.class": "PostgresSink",
        "topics": "orders",
        "connection.url": postgres.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
    } | (settings or {})


def ids(postgres):
    return list(map(int, postgres.execute("SELECT id FROM orders ORDER BY id").split()))


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_each_record_is_inserted_once_when_processes_are_killed(outages, postgres):
    """The table has no primary key, and the worker has only the ACLs that a sink needs."""
    cluster = outages.start_cluster("orders", SecuredCluster, users=["connect"])
    needed = [("TOPIC", "orders"), ("GROUP", "connect-sink")]
    create_acls(cluster, *(acl("connect", *resource, "READ") for resource in needed))
    connector = sink(postgres, {"tasks.max": 2, "batch.size": outages.batch_size})
    config = cluster.client_config(sasl_login("connect"))
    worker = outages.start_worker(connector, config=config)

    def feed(numbers):
        send_numbers(cluster, "orders", numbers)

    outages.run(feed, lambda: postgres.count("orders"), postgres)
    wait_for_commit(worker, "sink", outages.records)
    outages.assert_each_number_once(ids(postgres))


def test_offsets_in_the_database_take_precedence_over_the_group(cluster, connect_worker, postgres):
    """A crash between the two commits also leaves the group behind the database."""
    send_numbers(cluster, "orders", range(3))
    worker = connect_worker(cluster, [sink(postgres)])
    wait_for_commit(worker, "sink", 3)
    assert worker.stop() == 0
    admin = AdminClient(cluster.client_config())
    admin.delete_consumer_groups(["connect-sink"])["connect-sink"].result(TIMEOUT_S)
    send_numbers(cluster, "orders", [3])
    worker.start()
    wait_for_commit(worker, "sink", 4)
    assert ids(postgres) == [0, 1, 2, 3]


def test_upsert_keeps_the_last_value_and_a_tombstone_deletes(cluster, connect_worker, postgres):
    send(cluster, "orders", [{"amount": 1}, {"amount": 2}, {"amount": 3}], ["a", "b", "a"])
    worker = connect_worker(cluster, [sink(postgres, UPSERT | {"delete.enabled": True})])
    wait_for_commit(worker, "sink", 3)
    query = "SELECT * FROM orders ORDER BY id"
    assert postgres.rows(query) == [{"id": "a", "amount": 3}, {"id": "b", "amount": 2}]
    send(cluster, "orders", [None, {"amount": 4}], ["a", "b"])
    wait_for_commit(worker, "sink", 5)
    assert postgres.rows(query) == [{"id": "b", "amount": 4}]


def test_table_is_created_and_gains_a_column_for_each_new_field(cluster, connect_worker, postgres):
    first, added = {"id": 1, "note": "it's"}, {"price": 1.5, "paid": True, "tags": ["a"]}
    send(cluster, "orders", [first])
    worker = connect_worker(cluster, [sink(postgres)])
    wait_for_commit(worker, "sink", 1)
    send(cluster, "orders", [{"id": 2} | added])
    wait_for_commit(worker, "sink", 2)
    rows = postgres.rows("SELECT * FROM orders ORDER BY id")
    assert rows == [first | dict.fromkeys(added), {"id": 2, "note": None} | added]
    types = postgres.execute(
        "SELECT data_type FROM information_schema.columns WHERE table_name = 'orders' "
        "ORDER BY ordinal_position"
    )
    assert types.splitlines() == ["bigint", "text", "double precision", "boolean", "jsonb"]


def test_tasks_create_the_same_tables_at_once_without_a_warning(cluster, connect_worker, postgres):
    postgres.execute("""
        CREATE FUNCTION pause() RETURNS event_trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_sleep(1) FROM pg_event_trigger_ddl_commands() LIMIT 1; END';
        CREATE EVENT TRIGGER slow_ddl ON ddl_command_end EXECUTE FUNCTION pause();
    """)
    names, shared = ["first", "second"], {"table.name.format": "orders"}
    for name in names:
        create_topic(cluster, name)
        send(cluster, name, [{"id": 7, name: 1}])
    sinks = [sink(postgres, shared | {"name": name, "topics": name}) for name in names]
    worker = connect_worker(cluster, sinks)
    for name in names:
        wait_for_commit(worker, name, 1)
    assert ids(postgres) == [7, 7]
    rows = postgres.rows("SELECT * FROM orders")
    assert {name for row in rows for name in names if row.get(name) == 1} == set(names)


@pytest.mark.expect_warnings(task_reconnects("table .* still lacks"))
def test_field_is_not_lost_while_its_column_is_being_dropped(cluster, connect_worker, postgres):
    postgres.execute("""
        CREATE SEQUENCE drops;
        CREATE FUNCTION drop_note() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
            IF EXISTS (SELECT FROM pg_attribute WHERE attname = 'note') THEN
                IF nextval('drops') <= 2 THEN ALTER TABLE orders DROP note; END IF;
            END IF;
        END $$;
        CREATE EVENT TRIGGER drop_twice ON ddl_command_end EXECUTE FUNCTION drop_note();
    """)
    send(cluster, "orders", [{"id": 7, "note": "kept"}])
    wait_for_commit(connect_worker(cluster, [sink(postgres)]), "sink", 1)
    assert postgres.rows("SELECT * FROM orders") == [{"id": 7, "note": "kept"}]


def test_table_may_have_the_name_of_a_built_in_type(cluster, connect_worker, postgres):
    send_numbers(cluster, "orders", [7])
    worker = connect_worker(cluster, [sink(postgres, {"table.name.format": "line"})])
    wait_for_commit(worker, "sink", 1)
    assert postgres.rows("SELECT * FROM line") == [{"id": 7}]


@pytest.mark.expect_warnings(task_failed("bad record"))
def test_bad_record_fails_the_task_with_its_position(cluster, connect_worker, postgres):
    send(cluster, "orders", [{"id": 0}, {"id": 1}, "not JSON"])
    worker = connect_worker(cluster, [sink(postgres)])
    assert "topic orders, partition 0, offset 2" in worker.wait_for_failure("sink")
    assert worker.metric("task_failed", "sink") == 1


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_dead_letter_has_the_origin_and_the_reason_in_headers(cluster, connect_worker, postgres):
    send(cluster, "orders", [{"id": 0}, "not JSON", {"id": 2}], headers={"trace": "t1"})
    worker = connect_worker(cluster, [sink(postgres, TOLERANT)])
    wait_for_commit(worker, "sink", 3)
    assert ids(postgres) == [0, 2]
    [(value, headers)] = read_dead_letters(cluster, 1)
    assert value == b"not JSON"
    assert "invalid JSON" in headers.pop("exception.message")
    origin = {"topic": "orders", "partition": "0", "offset": "1"}
    assert headers == origin | {"connector.name": "sink", "task.id": "0", "trace": "t1"}
    assert worker.metric("records_rejected_total", "sink") == 1


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_only_the_records_that_violate_a_constraint_are_rejected(cluster, connect_worker, postgres):
    postgres.execute("CREATE TABLE orders (id integer CHECK (id NOT IN (13, 77)))")
    send_numbers(cluster, "orders", range(100))
    worker = connect_worker(cluster, [sink(postgres, TOLERANT)])
    wait_for_commit(worker, "sink", 100)
    assert ids(postgres) == sorted(set(range(100)) - {13, 77})
    rejected = [headers for _, headers in read_dead_letters(cluster, 2)]
    assert [headers["offset"] for headers in rejected] == ["13", "77"]
    assert "orders_id_check" in rejected[0]["exception.message"]


def test_offset_reset_reads_the_topic_again(cluster, connect_worker, postgres):
    send_numbers(cluster, "orders", range(2))
    worker = connect_worker(cluster, [sink(postgres)])
    wait_for_commit(worker, "sink", 2)
    worker.call("PUT", "/connectors/sink/stop")
    worker.call("DELETE", "/connectors/sink/offsets")
    worker.call("PUT", "/connectors/sink/resume")
    wait_for_commit(worker, "sink", 2)
    assert ids(postgres) == [0, 0, 1, 1]


@pytest.mark.expect_warnings(task_failed("password authentication"))
def test_wrong_password_fails_the_task_and_is_not_logged(cluster, connect_worker, postgres):
    worker = connect_worker(cluster, [sink(postgres, {"connection.password": "wrong-9d2c"})])
    assert "password authentication failed" in worker.wait_for_failure("sink")
    assert "wrong-9d2c" not in worker.log()


@pytest.mark.expect_warnings(task_reconnects("certificate"))
def test_verify_full_accepts_only_the_trusted_ca(cluster, connect_worker, tmp_path):
    trusted, other = (CertificateAuthority(tmp_path / name, name) for name in ("trusted", "other"))
    send_numbers(cluster, "orders", [1])
    with PostgresServer(tmp_path / "postgres", tls=trusted.issue("postgres", "server")) as postgres:

        def url(ca):
            options = f"sslmode=verify-full&sslrootcert={ca.certificate}"
            return {"connection.url": f"{postgres.jdbc_url}?{options}"}

        worker = connect_worker(cluster, [sink(postgres, url(other))])
        trace = wait_until("the task has an error", lambda: worker.tasks("sink")[0].get("trace"))
        assert "certificate" in trace
        assert postgres.count("orders") == 0
        worker.call("PATCH", "/connectors/sink/config", url(trusted))
        wait_for_commit(worker, "sink", 1)
        assert ids(postgres) == [1]


@pytest.mark.parametrize("is_running", [False, True], ids=["stopped", "running"])
@pytest.mark.expect_warnings(
    task_reconnects("recreated|does not exist|The topic or partition|topic ID is unknown"),
    "metadata for topic orders is not available",
    r"offset \d+ does not exist in orders",
)
def test_recreated_topic_is_read_from_its_start(cluster, connect_worker, postgres, is_running):
    send_numbers(cluster, "orders", range(3))
    worker = connect_worker(cluster, [sink(postgres)])
    wait_for_commit(worker, "sink", 3)
    if not is_running:
        assert worker.stop() == 0
    admin = AdminClient(cluster.client_config())
    admin.delete_topics(["orders"])["orders"].result(TIMEOUT_S)
    create_topic(cluster, "orders")
    # The new topic grows beyond the stored offset, which therefore looks valid.
    send_numbers(cluster, "orders", range(3, 10))
    if not is_running:
        worker.start()
    wait_for_commit(worker, "sink", 7)
    assert ids(postgres) == list(range(10))


def test_records_of_aborted_transactions_never_arrive(cluster, connect_worker, postgres):
    worker = connect_worker(cluster, [sink(postgres)])
    producer = Producer(cluster.client_config() | {"transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_S)
    abort, commit = producer.abort_transaction, producer.commit_transaction
    for number, end_transaction in enumerate([abort, commit, abort]):
        producer.begin_transaction()
        producer.produce("orders", f'{{"id": {number}}}')
        assert producer.flush(TIMEOUT_S) == 0
        end_transaction(TIMEOUT_S)
    # Each transaction has one record and one marker.
    wait_for_commit(worker, "sink", 6)
    assert ids(postgres) == [1]
