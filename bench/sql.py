"""Compares the throughput of the same exactly-once SQL job on both brokers.

Each round fills a topic on one new broker, and then runs sql/job.sql. The first third of the events
is not measured, which excludes the startup of Flink's JVM and most of its compilation. Kafka runs
with its defaults, and so does not sync. Millrace always syncs.
"""

import random
import time
from statistics import median

from confluent_kafka import Producer
from harness import wait_until
from harness.installed import execute
from harness.sql import LAUNCHER, SqlProcess

from .clients.programs import BENCH, TIMEOUT_S
from .common.machine import cpu_s, wait_for_fast_syncs
from .common.options import comparison, option, rounds
from .common.run import pids
from .common.tables import KAFKA, table
from .common.topics import Topics

OPTIONS = [*comparison(kafka_heap="512M"), rounds(2), option("--events", 3_000_000, "input events")]
NAMES = {"millrace": "Millrace", "kafka": f"{KAFKA}, defaults"}
PARTITIONS = 4
START_MS = 1_767_225_600_000
# The number of distinct bids, and of the records that are produced between two flushes.
CHUNK = 50_000


def write_bids(cluster, events):
    """Writes records of about 120 bytes, whose event times are a millisecond apart."""
    rng = random.Random(1)
    templates = [
        b'{"auction":%d,"bidder":%d,"price":%d,"url":"https://example.com/%016x","epoch_ms":%%d}'
        % (rng.randrange(1000), rng.randrange(10_000), rng.randrange(10_000), rng.getrandbits(64))
        for _ in range(CHUNK)
    ]
    producer = Producer(cluster.client_config() | {"enable.idempotence": True})
    for number in range(events):
        value = templates[number % CHUNK] % (START_MS + number)
        producer.produce("bids", value, partition=number % PARTITIONS)
        if ((number + 1) % CHUNK == 0 or number + 1 == events) and producer.flush(TIMEOUT_S):
            raise TimeoutError(f"bids were not acknowledged within {TIMEOUT_S} s")


def measure(cluster, events):
    def sample_at(target):
        """Waits for `target` output records. Returns their count, the time and the CPU time."""

        def converted():
            job.assert_no_failure()
            count = topics.record_count("converted", PARTITIONS)
            return count >= target and count

        count = wait_until(f"the job has converted {target} events", converted, TIMEOUT_S, 0.1)
        return count, time.monotonic(), cpu_s(*pids(cluster))

    topics = Topics(cluster)
    for name in ("bids", "converted", "top_prices"):
        topics.create(name, PARTITIONS)
    write_bids(cluster, events)
    assert topics.record_count("bids", PARTITIONS) == events, "not all bids were stored"
    # The harness's `SqlRunner` would disable the JVM's optimizing compiler.
    command = [LAUNCHER, "--bootstrap-server", cluster.bootstrap, "--file", BENCH / "sql/job.sql"]
    command += ["--checkpoint-dir", cluster.directory / "checkpoints"]
    job = SqlProcess(command, cluster.directory / "job")
    try:
        first, last = sample_at(events // 3), sample_at(events)
        # A restart writes records again, so the offsets would overstate the progress.
        assert job.stop().restarts == 0, f"the job restarted:\n{job.log()}"
    finally:
        job.kill()
    count, elapsed_s, broker_cpu_s = (after - before for before, after in zip(first, last))
    return {"rate": count / elapsed_s, "cpu": broker_cpu_s / count * 1e6}


def rows(run):
    ours = run.values("job", "millrace", "rate")
    for system, name in NAMES.items():
        if rates := run.values("job", system, "rate"):
            extremes = f"{min(rates):,.0f} to {max(rates):,.0f}"
            cpu = f"{median(run.values('job', system, 'cpu')):.2f}"
            ratio = f"{median(ours) / median(rates):.2f}x" if ours and system == "kafka" else ""
            yield name, f"{median(rates):,.0f}", extremes, cpu, ratio


def main(run):
    # The launcher installs Flink on first use.
    execute(LAUNCHER, "--help")
    for system in run.rounds(run.options.systems):
        wait_for_fast_syncs(run.directory)
        with run.cluster(system) as cluster:
            run.record("job", system, measure(cluster, run.options.events))
    header = ["System", "Events/s, median", "Rounds", "Broker CPU, s per million"]
    print(table([*header, "Millrace's rate to this"], rows(run)))
