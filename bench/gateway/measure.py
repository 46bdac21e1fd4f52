"""Usage: measure.py FOLDER RESULTS

Writes a JSON object for each measurement to RESULTS. run.sh describes the environment variables.
"""

import base64
import json
import os
import re
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from harness import Cluster, wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.gateway import Gateway
from harness.systems import Millrace
from harness.tools import run

FOLDER, RESULTS = map(Path, sys.argv[1:])
RECORDS, SCHEMAS, DURATION_S, ROUNDS = (
    int(os.environ[name]) for name in ("RECORDS", "SCHEMAS", "DURATION_S", "ROUNDS")
)
HERE = Path(__file__).parent
PARTITIONS = 4
VALUE_BYTES = 1000
BATCH_RECORDS = 500
IDLE_S = 3
REGISTERING_CLIENTS = 8
# The last filter's name and value occur in every record, so only parsing can exclude a record.
FILTERS = {"search_text": {"value": "no such text"}, "search_field": {"field": "status=paid"}}


def value(number):
    items = [
        {"sku": f"sku-{number * 7919 + n:012x}", "count": n, "price": n / 4} for n in range(12)
    ]
    order = {"id": number, "items": items, "history": ["paid"], "status": "shipped", "note": ""}
    text = json.dumps(order, separators=(",", ":"))
    return text[:-2] + "x" * (VALUE_BYTES - len(text)) + text[-2:]


def schema(number):
    fields = [{"name": f"field{n}", "type": ["null", "string"], "default": None} for n in range(10)]
    return {"schema": json.dumps({"type": "record", "name": f"Order{number}", "fields": fields})}


def wrk(url, connections, script, *arguments):
    """Returns the requests per second."""
    options = ["-t1", f"-c{connections}", f"-d{DURATION_S}", "--timeout", 30, "-s", HERE / script]
    output = run(["wrk", *options, url, "--", *arguments]).stdout
    assert "Non-2xx" not in output and "Socket errors" not in output, output
    return float(re.search(r"Requests/sec:\s*(\S+)", output)[1])


class Benchmark:
    def __init__(self, cluster, gateway):
        self._cluster, self._gateway = cluster, gateway
        self._values = [value(number) for number in range(BATCH_RECORDS)]

    def measurements(self):
        yield "idle_rss", self._idle_rss_mib()
        protocols = ["native", "json", "binary"]
        for number in range(ROUNDS):
            for protocol in protocols[:: -1 if number % 2 else 1]:
                with self._topic(f"{protocol}-{number}") as topic:
                    if protocol == "native":
                        yield "produce_native", self._produce_natively(topic, RECORDS)
                    else:
                        yield f"produce_{protocol}", self._produce_over_http(topic, protocol)
        with self._topic("orders") as topic:
            self._produce_natively(topic, RECORDS // 2)
            for name in [*FILTERS] * ROUNDS:
                yield name, self._search(topic, RECORDS // 2, FILTERS[name])
        yield "register", self._register()
        for _ in range(ROUNDS):
            yield "start", self._restart_s()
            yield "lookup", wrk(self._gateway.registry_url, 32, "lookup.lua", SCHEMAS)
        yield "registry_rss", self._idle_rss_mib()

    @contextmanager
    def _topic(self, name):
        create_topic(self._cluster, name, PARTITIONS)
        yield name
        self._gateway.rest.call("DELETE", f"/v3/clusters/{self._cluster.id}/topics/{name}")

    def _idle_rss_mib(self):
        self._gateway.rest.get("/api/cluster")
        time.sleep(IDLE_S)
        status = Path(f"/proc/{self._gateway.process.pid}/status").read_text()
        return int(re.search(r"VmRSS:\s*(\d+)", status)[1]) / 1024

    def _produce_natively(self, topic, count):
        payloads = FOLDER / "payloads"
        payloads.write_text("\n".join(self._values))
        output = Admin(self._cluster).run(
            *("kafka-producer-perf-test.sh", "--topic", topic, "--num-records", count),
            *("--throughput", -1, "--payload-file", payloads, "--command-property", "acks=all"),
            *("linger.ms=5", f"batch.size={BATCH_RECORDS * VALUE_BYTES}"),
        )
        assert self._stored_records(topic) == count
        return float(re.findall(r"([\d.]+) records/sec", output)[-1]) * VALUE_BYTES / 1e6

    def _produce_over_http(self, topic, data_format):
        values = self._values
        if data_format == "binary":
            values = [f'"{base64.b64encode(it.encode()).decode()}"' for it in values]
        body = FOLDER / "body"
        body.write_text('{"records":[%s]}' % ",".join('{"value":%s}' % it for it in values))
        content_type = f"application/vnd.kafka.{data_format}.v2+json"
        url = f"{self._gateway.url}/topics/{topic}"
        records_per_s = wrk(url, 4, "post.lua", content_type, body) * BATCH_RECORDS
        # A response with the status 200 may still report errors for its records.
        assert self._stored_records(topic) >= 0.99 * records_per_s * DURATION_S
        return records_per_s * VALUE_BYTES / 1e6

    def _stored_records(self, topic):
        partitions = self._gateway.rest.get(f"/api/topics/{topic}")["partitions"]
        return sum(partition["end_offset"] for partition in partitions)

    def _search(self, topic, count, filters):
        started = time.monotonic()
        with self._gateway.rest.events(f"/api/topics/{topic}/search", **filters) as events:
            *_, done = events
        assert (done.data["scanned_records"], done.data["matched_records"]) == (count, 0), done
        return count * VALUE_BYTES / 1e6 / (time.monotonic() - started)

    def _register(self):
        def register(number):
            self._gateway.registry.call("POST", f"/subjects/s{number}/versions", schema(number))

        started = time.monotonic()
        with ThreadPoolExecutor(REGISTERING_CLIENTS) as pool:
            list(pool.map(register, range(SCHEMAS)))
        return SCHEMAS / (time.monotonic() - started)

    def _restart_s(self):
        """Returns the time from the start of the process until it serves the last schema."""

        def serves_last_schema():
            with suppress(OSError):
                return registry.request("GET", f"/schemas/ids/{SCHEMAS}").status == 200

        registry = self._gateway.registry
        self._gateway.kill()
        # `start` polls too slowly for this measurement.
        with ThreadPoolExecutor(1) as pool:
            started = time.monotonic()
            starting = pool.submit(self._gateway.start)
            wait_until("the last schema is served", serves_last_schema, interval_s=0.005)
            elapsed_s = time.monotonic() - started
        starting.result()
        return elapsed_s


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with closing(Cluster(Millrace(), FOLDER / "cluster")) as cluster, RESULTS.open("w") as results:
        cluster.start()
        with Gateway(cluster, FOLDER / "gateway") as gateway:
            for name, result in Benchmark(cluster, gateway).measurements():
                for stream in (results, sys.stderr):
                    print(json.dumps({"name": name, "value": result}), file=stream, flush=True)


if __name__ == "__main__":
    main()
