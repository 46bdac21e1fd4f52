"""Usage: measure.py RECORDS FOLDER RESULTS (native|debezium)...

Fills a topic, runs each sink on it, and writes a JSON object for each run to RESULTS.
"""

import json
import re
import signal
import sys
import time
from contextlib import closing
from pathlib import Path

from harness import Cluster, debezium, wait_until
from harness.clients import create_topic, produce
from harness.connect import JSON_CONVERTER, ConnectWorker
from harness.postgres import PASSWORD, USER, PostgresServer
from harness.systems import Millrace

RECORDS, FOLDER, RESULTS = int(sys.argv[1]), Path(sys.argv[2]), Path(sys.argv[3])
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
    fields = [{"field": it, "type": FIELDS[it], "optional": False} for it in payload]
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


def measure(sink, name, cluster, database):
    database.execute(TABLE)
    settings, connector = settings_of(sink, name, database)
    runtime = "native" if sink == "native" else "standalone"
    worker = ConnectWorker(cluster, FOLDER / name, [connector], settings, runtime=runtime)

    def is_complete():
        failed = [task for task in worker.tasks(name) if task["state"] == "FAILED"]
        assert not failed, failed
        return int(database.execute("SELECT count(*) FROM orders")) == RECORDS

    started = time.time()
    with worker:
        wait_until(f"{name} has written all rows", is_complete, TIMEOUT_S, interval_s=1)
        status = Path(f"/proc/{worker.process.pid}/status").read_text()
    query = "SELECT extract(epoch FROM written) FROM orders ORDER BY written"
    times = list(map(float, database.execute(query).split()))
    warm = times[RECORDS // 3 :]
    return {
        "sink": sink,
        "records_per_s": len(times) / (times[-1] - times[0]),
        "warm_records_per_s": len(warm) / (warm[-1] - warm[0]),
        "peak_rss_mib": int(re.search(r"VmHWM:\s*(\d+)", status)[1]) / 1024,
        "first_row_s": times[0] - started,
    }


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with (
        closing(Cluster(Millrace(), FOLDER / "cluster")) as cluster,
        PostgresServer(FOLDER / "postgres") as database,
        RESULTS.open("w") as results,
    ):
        cluster.start()
        create_topic(cluster, TOPIC, PARTITIONS)
        for start in range(0, RECORDS, CHUNK):
            produce(cluster, TOPIC, [record(n) for n in range(start, min(start + CHUNK, RECORDS))])
        for number, sink in enumerate(sys.argv[4:]):
            result = json.dumps(measure(sink, f"{sink}-{number}", cluster, database))
            for stream in (results, sys.stderr):
                print(result, file=stream, flush=True)


if __name__ == "__main__":
    main()
