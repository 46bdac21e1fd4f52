"""Measures the REST API, record search and the schema registry on one Millrace broker.

Produce compares wrk, which posts batches of 500 records over 4 connections, with
kafka-producer-perf-test. Both send values of 1,000 bytes to 4 partitions with acks=all and
without compression, and only the bytes of stored values count. A search scans a topic of JSON
records with a filter that matches none. Lookups get random ids over 32 connections.
"""

import base64
import json
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, redirect_stdout, suppress
from statistics import median

from harness import tools, wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.gateway import Gateway
from harness.installed import ensure_installed

from .clients.programs import BENCH
from .common.machine import memory_mib
from .common.options import option, rounds
from .common.tables import table

OPTIONS = [
    rounds(2),
    option("--records", 1_000_000, "records of the native producer; a search scans half as many"),
    option("--schemas", 10_000, "the number of schemas"),
    option("--seconds", 4, "the duration of each run of wrk"),
]
# The title, the format and the target of each row.
ROWS = {
    "produce_native": ("Produce, native protocol", "{:,.0f} MB/s", ""),
    "produce_json": ("Produce over HTTP, JSON", "{:,.0f} MB/s", ""),
    "produce_binary": ("Produce over HTTP, base64", "{:,.0f} MB/s", ""),
    "ratio_json": ("HTTP to native, JSON", "{:.2f}x", "at least 0.5x"),
    "ratio_binary": ("HTTP to native, base64", "{:.2f}x", "at least 0.5x"),
    "search_text": ("Search for a substring", "{:,.0f} MB/s", "at least 100 MB/s"),
    "search_field": ("Search for a JSON field", "{:,.0f} MB/s", "at least 100 MB/s"),
    "idle_rss": ("Idle RSS", "{:.1f} MiB", "under 30 MiB"),
    "register": ("Schema registrations", "{:,.0f}/s", ""),
    "lookup": ("Schema lookups by id", "{:,.0f}/s", "at least 20,000/s"),
    "start": ("Start with all schemas", "{:.2f} s", "under 2 s with 10,000"),
    "registry_rss": ("RSS with all schemas", "{:.1f} MiB", ""),
}
PARTITIONS = 4
VALUE_BYTES = 1000
BATCH_RECORDS = 500
IDLE_S = 3
REGISTERING_CLIENTS = 8
# The last filter's name and value occur in every record, so only parsing can exclude a record.
FILTERS = {
    "search_text": {"value": "no such text"},
    "search_field": {"filter": "value.status == 'paid'"},
}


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


class Benchmark:
    def __init__(self, run, cluster, gateway):
        self._run, self._options, self._cluster, self._gateway = run, run.options, cluster, gateway
        self._values = [value(number) for number in range(BATCH_RECORDS)]

    def measurements(self):
        yield "idle_rss", self._idle_rss_mib()
        records = self._options.records
        for protocol in self._run.rounds(["native", "json", "binary"]):
            with self._topic(f"{protocol}-{self._run.round}") as topic:
                if protocol == "native":
                    yield "produce_native", self._produce_natively(topic, records)
                else:
                    yield f"produce_{protocol}", self._produce_over_http(topic, protocol)
        with self._topic("orders") as topic:
            self._produce_natively(topic, records // 2)
            for name in [*FILTERS] * self._options.rounds:
                yield name, self._search(topic, records // 2, FILTERS[name])
        yield "register", self._register()
        for _ in range(self._options.rounds):
            yield "start", self._restart_s()
            url = self._gateway.registry_url
            yield "lookup", self._wrk(url, 32, "lookup.lua", self._options.schemas)
        yield "registry_rss", self._idle_rss_mib()

    def _wrk(self, url, connections, script, *arguments):
        """Returns the requests per second."""
        command = ["wrk", "-t1", f"-c{connections}", f"-d{self._options.seconds}", "--timeout", 30]
        command += ["-s", BENCH / "gateway" / script, url, "--", *arguments]
        output = tools.run(command).stdout
        assert "Non-2xx" not in output and "Socket errors" not in output, output
        return float(re.search(r"Requests/sec:\s*(\S+)", output)[1])

    @contextmanager
    def _topic(self, name):
        create_topic(self._cluster, name, PARTITIONS)
        yield name
        self._gateway.rest.call("DELETE", f"/v3/clusters/{self._cluster.id}/topics/{name}")

    def _idle_rss_mib(self):
        self._gateway.rest.get("/api/cluster")
        time.sleep(IDLE_S)
        return memory_mib(self._gateway.process.pid)

    def _produce_natively(self, topic, count):
        payloads = self._run.directory / "payloads"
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
            values = [f'"{base64.b64encode(text.encode()).decode()}"' for text in values]
        body = self._run.directory / "body"
        body.write_text('{"records":[%s]}' % ",".join('{"value":%s}' % text for text in values))
        content_type = f"application/vnd.kafka.{data_format}.v2+json"
        url = f"{self._gateway.url}/topics/{topic}"
        records_per_s = self._wrk(url, 4, "post.lua", content_type, body) * BATCH_RECORDS
        # A response with the status 200 may still report errors for its records.
        assert self._stored_records(topic) >= 0.99 * records_per_s * self._options.seconds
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
            list(pool.map(register, range(self._options.schemas)))
        return self._options.schemas / (time.monotonic() - started)

    def _restart_s(self):
        """Returns the time from the start of the process until it serves the last schema."""

        def serves_last_schema():
            with suppress(OSError):
                return (
                    registry.request("GET", f"/schemas/ids/{self._options.schemas}").status == 200
                )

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


def main(run):
    ensure_installed("wrk")
    with (
        # The harness prints the end of a server's log when the server stops.
        redirect_stdout(None),
        run.cluster("millrace") as cluster,
        Gateway(cluster, run.directory / "gateway") as gateway,
    ):
        for name, result in Benchmark(run, cluster, gateway).measurements():
            run.record("gateway", "millrace", {name: result})
    medians = {name: median(run.values(case, system, name)) for case, system, name in run.samples}
    for encoding in ("json", "binary"):
        medians[f"ratio_{encoding}"] = medians[f"produce_{encoding}"] / medians["produce_native"]
    rows = [
        (title, style.format(medians[name]), target)
        for name, (title, style, target) in ROWS.items()
    ]
    print(table(["Measurement", "Result", "Target"], rows))
