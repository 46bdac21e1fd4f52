"""PostgreSQL to Debezium on Apache's runtime, through Millrace, to the native PostgreSQL sink."""

import pytest
from harness import debezium
from harness.clients import create_topic
from harness.connect import JSON_CONVERTER
from harness.postgres import DATABASE, PASSWORD, USER, PostgresServer
from harness.security import SecuredCluster

TOPIC = "shop.public.orders"
# The sink creates the first table. The second has the source's own types and constraints.
COPIES = ("created_copy", "existing_copy")
WITH_SCHEMAS = {
    "key.converter": JSON_CONVERTER,
    "key.converter.schemas.enable": "true",
    "value.converter.schemas.enable": "true",
}
TABLES = """
    CREATE TABLE orders (
        id integer PRIMARY KEY, note text NOT NULL, price numeric(12, 2), ratio numeric,
        placed timestamp, paid timestamptz, due date, slot time, details jsonb, token uuid,
        receipt bytea, tags text[], sizes integer[], shipped boolean, parts uuid[]
    );
    -- Without compression, a value of a few kilobytes is stored out of line (TOAST).
    ALTER TABLE orders ALTER note SET STORAGE EXTERNAL, ALTER details SET STORAGE EXTERNAL,
        ALTER receipt SET STORAGE EXTERNAL, ALTER tags SET STORAGE EXTERNAL,
        ALTER sizes SET STORAGE EXTERNAL, ALTER parts SET STORAGE EXTERNAL;
    CREATE TABLE existing_copy (LIKE orders INCLUDING ALL);
"""
INSERT = """
    INSERT INTO orders SELECT n, 'it''s "order" \\ é ' || n, n * -1.25, n / 7.0,
        timestamp '1969-12-31 23:59:00.123456' + n * interval '1 second',
        timestamptz '2026-03-29 00:30:00.654321+02' + n * interval '1 hour',
        date '1969-12-01' + n, time '23:00:00.000001' + n * interval '1 second',
        jsonb_build_object('n', n, 'list', '[1.5, null, "x"]'::jsonb), md5(n::text)::uuid,
        decode('00ff' || md5(n::text), 'hex'), ARRAY['a,b', NULL, '{{' || n],
        ARRAY[n, -n], n % 2 = 0
    FROM generate_series({}, {}) n;
"""
CHANGES = {
    "inserts": INSERT.format(101, 200) + "INSERT INTO orders (id, note) VALUES (0, '')",
    "updates": "UPDATE orders SET price = price + 0.01, token = NULL WHERE id % 3 = 0",
    "a new primary key": "UPDATE orders SET id = 1000 WHERE id = 2",
    "deletes": "DELETE FROM orders WHERE id % 10 = 5",
    "a delete and an insert of one key": "DELETE FROM orders WHERE id = 7;" + INSERT.format(7, 7),
    "TOASTed values": """
        UPDATE orders SET note = repeat('n', 9000), details = to_jsonb(ARRAY[repeat('d', 9000)]),
            receipt = repeat('r', 9000)::bytea, tags = array_fill('tag'::text, ARRAY[2000]),
            sizes = array_fill(7, ARRAY[2000]), parts = array_fill(md5('')::uuid, ARRAY[500])
        WHERE id = 1
    """,
    # Debezium sends placeholders instead of the values.
    "unchanged TOASTed values": "UPDATE orders SET shipped = NOT shipped WHERE id = 1",
}


@pytest.fixture
def postgres(tmp_path):
    """A server of its own, because Debezium leaves a replication slot and a publication behind."""
    with PostgresServer(tmp_path / "postgres") as server:
        yield server


@pytest.fixture
def plugin_path(jvm_runtime):
    return debezium.plugin_path("postgres")


def test_copies_of_a_table_end_up_equal(
    postgres, start_cluster, connect_worker, plugin_path, tmp_path
):
    cluster = start_cluster(SecuredCluster)
    create_topic(cluster, TOPIC, partitions=3)
    postgres.execute(TABLES + INSERT.format(1, 100))
    settings = WITH_SCHEMAS | {"plugin.path": plugin_path} | secret_provider(tmp_path / "secrets")
    source = connect_worker(cluster, [], settings, runtime="distributed")
    sinks = [sink_settings(postgres, table) for table in COPIES]
    sink = connect_worker(cluster, sinks, WITH_SCHEMAS)

    source.call("PUT", "/connectors/shop/config", source_settings(postgres))
    source.wait_for_tasks("shop", timeout_s=120)
    wait_until_equal("the snapshot", postgres, sink)
    for description, statements in CHANGES.items():
        postgres.execute(statements)
        wait_until_equal(description, postgres, sink)
    assert PASSWORD not in source.log() + str(source.call("GET", "/connectors/shop"))


def secret_provider(directory):
    """Writes files as the kubelet would for a Secret, and returns the worker's settings."""
    directory.mkdir()
    (directory / "password").write_text(PASSWORD)
    (directory / "password.version").write_text("7")
    return {
        "config.providers": "secret",
        "config.providers.secret.class": "dev.millrace.connect.SecretConfigProvider",
        "config.providers.secret.param.directory": directory,
    }


def source_settings(database):
    return {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "plugin.name": "pgoutput",
        "database.hostname": database.host,
        "database.port": str(database.port),
        "database.dbname": DATABASE,
        "database.user": USER,
        "database.password": "${secret:7:password}",
        "poll.interval.ms": "50",
        "topic.prefix": "shop",
        "table.include.list": "public.orders",
        "publication.autocreate.mode": "filtered",
    }


def sink_settings(database, table):
    return {
        "name": table,
        "connector.class": "PostgresSink",
        "topics": TOPIC,
        "connection.url": database.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
        "table.name.format": table,
        "insert.mode": "upsert",
        "pk.mode": "record_key",
        "delete.enabled": True,
    }


def wait_until_equal(change, database, sink):
    def differences(table):
        """Returns the key and the column of each value that differs."""
        if not database.count(table):
            return ["the table is empty"]
        cells = "(SELECT id, key, value FROM {} r, jsonb_each(to_jsonb(r)))"
        return database.rows(
            f"SELECT id, key FROM {cells.format('orders')} a FULL JOIN {cells.format(table)} b"
            " USING (id, key) WHERE a.value IS DISTINCT FROM b.value LIMIT 20"
        )

    for table in COPIES:
        try:
            sink.wait_until(f"{table} is equal", lambda table=table: not differences(table))
        except TimeoutError:
            pytest.fail(f"after {change}, {table} differs: {differences(table)}")
