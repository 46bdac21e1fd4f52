"""Compares the native PostgreSQL sink with Debezium's JDBC sink on Apache Kafka Connect.

Both sinks upsert the same topic of JSON records with schemas into an empty table on the same
PostgreSQL server, with one task and batches of 5,000 records. Debezium's sink uses its UNNEST
statements, which are off by default. PostgreSQL does not sync. The warm rate excludes the first
third of the records, and so part of the JVM's compilation.
"""

import json
import time
from contextlib import redirect_stdout
from statistics import median

from harness import debezium, wait_until
from harness.clients import create_topic, produce
from harness.connect import JSON_CONVERTER, ConnectWorker
from harness.installed import REPOSITORY, execute
from harness.postgres import PASSWORD, USER, PostgresServer

from .common.machine import memory_mib
from .common.options import option, rounds
from .common.tables import table

OPTIONS = [
    rounds(2),
    option("--sinks", ["debezium", "native"], "the sinks to measure"),
    option("--records", 200_000, "records in the topic"),
    option("--kafka-heap", "512M", "the heap size of Apache's runtime"),
]
NAMES = {"native": "Native PostgreSQL sink", "debezium": "Debezium JDBC sink"}
# The title and the format of each column.
COLUMNS = {
    "records_per_s": ("Records/s", ",.0f"),
    "warm_records_per_s": ("Records/s, warm", ",.0f"),
    "peak_rss_mib": ("Peak RSS, MiB", ",.0f"),
    "first_row_s": ("Start to first row, s", ".2f"),
}
TOPIC = "orders"
PARTITIONS = 4
BATCH_SIZE = 5000
# The number of records that are produced between two flushes.
CHUNK = 20_000
TIMEOUT_S = 600
FIELDS = {
    "id": "int64",
    "customer": "int32",
    "item": "string",
    "price": "double",
    "paid": "boolean",
}
# PostgreSQL records the time of each row, so the polling interval does not affect the results.
TABLE = """
    DROP TABLE IF EXISTS orders;
    CREATE TABLE orders (
        id bigint PRIMARY KEY, customer integer, item text, price double precision, paid boolean,
        written timestamptz DEFAULT clock_timestamp()
    );
    CHECKPOINT;
"""


def with_schema(name, payload):
    fields = [{"field": field, "type": FIELDS[field], "optional": False} for field in payload]
    schema = {"type": "struct", "name": name, "fields": fields, "optional": False}
    return json.dumps({"schema": schema, "payload": payload}, separators=(",", ":"))


def record(number):
    row = {"id": number, "customer": number % 9973, "item": f"item-{number * 7919:024x}"}
    row |= {"price": number / 4, "paid": number % 2 == 0}
    return with_schema("OrderKey", {"id": number}), with_schema("Order", row)


def settings_of(sink, name, database):
    """Returns the settings of the worker and of the connector."""
    worker = {"key.converter": JSON_CONVERTER, "value.converter.schemas.enable": "true"}
    connector = {
        "name": name,
        "topics": TOPIC,
        "connection.url": database.jdbc_url,
        "connection.username": USER,
        "connection.password": PASSWORD,
        "insert.mode": "upsert",
        "primary.key.mode": "record_key",
        "schema.evolution": "none",
        "batch.size": BATCH_SIZE,
    }
    if sink == "native":
        return worker, connector | {"connector.class": "PostgresSink"}
    worker |= {
        "plugin.path": debezium.plugin_path("jdbc"),
        "plugin.discovery": "service_load",
        "consumer.max.poll.records": BATCH_SIZE,
    }
    return worker, connector | {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
        "dialect.postgres.unnest.insert.enabled": True,
    }


def measure(run, sink, cluster, database):
    name, records = f"{sink}-{run.round}", run.options.records
    database.execute(TABLE)
    settings, connector = settings_of(sink, name, database)
    runtime = "native" if sink == "native" else "standalone"
    worker = ConnectWorker(cluster, run.directory / name, [connector], settings, runtime=runtime)
    worker.environment["KAFKA_HEAP_OPTS"] = f"-Xmx{run.options.kafka_heap}"

    def is_complete():
        failed = [task for task in worker.tasks(name) if task["state"] == "FAILED"]
        assert not failed, failed
        return int(database.execute("SELECT count(*) FROM orders")) == records

    started = time.time()
    with worker:
        wait_until(f"{name} has written all rows", is_complete, TIMEOUT_S, interval_s=1)
        peak_rss_mib = memory_mib(worker.process.pid, "VmHWM")
    query = "SELECT extract(epoch FROM written) FROM orders ORDER BY written"
    times = list(map(float, database.execute(query).split()))
    warm = times[records // 3 :]
    return {
        "records_per_s": len(times) / (times[-1] - times[0]),
        "warm_records_per_s": len(warm) / (warm[-1] - warm[0]),
        "peak_rss_mib": peak_rss_mib,
        "first_row_s": times[0] - started,
    }


def rows(run):
    medians = {
        sink: {column: median(run.values("upsert", sink, column)) for column in COLUMNS}
        for sink in NAMES
        if sink in run.options.sinks
    }
    for sink, values in medians.items():
        yield NAMES[sink], *(format(values[name], style) for name, (_, style) in COLUMNS.items())
    if medians.keys() == NAMES.keys():
        ratios = [medians["native"][column] / medians["debezium"][column] for column in COLUMNS]
        yield "Native to Debezium", *(f"{ratio:.2f}x" for ratio in ratios)


def main(run):
    # The launcher installs Apache's runtime on first use.
    execute(REPOSITORY / "bin" / "connect-distributed.sh", "--help")
    with (
        # The harness prints the end of a server's log when the server stops.
        redirect_stdout(None),
        run.cluster("millrace") as cluster,
        PostgresServer(run.directory / "postgres") as database,
    ):
        create_topic(cluster, TOPIC, PARTITIONS)
        numbers = range(run.options.records)
        for start in numbers[::CHUNK]:
            produce(cluster, TOPIC, [record(number) for number in numbers[start : start + CHUNK]])
        for sink in run.rounds(run.options.sinks):
            run.record("upsert", sink, measure(run, sink, cluster, database))
    print(table(["Sink", *(title for title, _ in COLUMNS.values())], rows(run)))
