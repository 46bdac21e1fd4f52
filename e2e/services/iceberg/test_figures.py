"""Prints the sink's memory and throughput. The targets are 512 MiB, and 20 MiB/s for each core."""

import os
import random
import sys
from pathlib import Path

import pytest
from harness.schemas import avro, record
from harness.topic_data import write

from .lake import INTERVAL, converter

MIB = 2**20
ORDER = avro(record("Order", id="long", customer="string", price="double", note="string"))
BATCH_RECORDS = 1000
TIMEOUT_S = 900

pytestmark = pytest.mark.timeout(2 * TIMEOUT_S)


@pytest.fixture
def report(capsys, programs):
    def print_figure(text):
        # pytest-xdist discards the standard output of its processes.
        with capsys.disabled():
            print(f"\n{text}, with the build in {programs}", file=sys.stderr)

    return print_figure


def fill(lake, client, topic, size_bytes):
    """Creates a topic with Avro records of about 230 bytes. Returns their number and size."""
    orders = [
        {
            "id": number,
            "customer": f"customer-{random.randrange(10_000)}",
            "price": random.random(),
            "note": random.randbytes(100).hex(),
        }
        for number in range(BATCH_RECORDS)
    ]
    templates = client.serialize(topic, ORDER, orders)
    batch_bytes = sum(map(len, templates))
    batches = size_bytes // batch_bytes

    # Each record gets its own note, because Parquet's dictionary would remove repeated ones.
    lake.create_topic(topic)
    values = (
        template[:-200] + random.randbytes(100).hex().encode()
        for _ in range(batches)
        for template in templates
    )
    unbounded = {"queue.buffering.max.messages": 0}
    write(lake.cluster, topic, values, unbounded)
    return batches * BATCH_RECORDS, batches * batch_bytes


def assert_row_count(lake, topic, count):
    query = f"SELECT count(*) AS count FROM lake.{lake.table(topic)}"
    assert lake.engines.call("query", query) == [{"count": count}]


def cpu_time_s(worker):
    fields = Path(f"/proc/{worker.process.pid}/stat").read_text().rpartition(")")[2].split()
    user_ticks, system_ticks = int(fields[11]), int(fields[12])
    return (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK")


def peak_memory_bytes(worker):
    status = Path(f"/proc/{worker.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024


def test_hundred_topics_fit_the_memory_of_a_pod(lake, gateway, client, is_long, report):
    size_bytes = (10 if is_long else 1) * MIB
    topics = [f"orders-{number}" for number in range(100)]
    counts = {topic: fill(lake, client, topic, size_bytes)[0] for topic in topics}
    settings = {"topics": None, "topics.regex": "orders-.*", INTERVAL: 10_000}
    worker = lake.start_sink(converter(gateway, "avro") | settings)

    for topic in topics:
        lake.wait_for_commit(topic, TIMEOUT_S)
    peak_bytes = peak_memory_bytes(worker)

    report(f"100 topics of {size_bytes // MIB} MiB: at most {peak_bytes // MIB} MiB of memory")
    assert peak_bytes <= 512 * MIB
    for topic in random.sample(topics, 5):
        assert_row_count(lake, topic, counts[topic])


def test_backlog_of_avro_records_is_written(lake, gateway, client, is_long, report):
    count, size_bytes = fill(lake, client, "orders", (500 if is_long else 20) * MIB)
    worker = lake.start_sink(converter(gateway, "avro") | {INTERVAL: 5000})

    lake.wait_for_commit("orders", TIMEOUT_S)

    report(f"{size_bytes / MIB / cpu_time_s(worker):.1f} MiB/s of Avro records for each core")
    assert_row_count(lake, "orders", count)
