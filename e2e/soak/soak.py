"""Usage: soak.py --bootstrap ADDRESS --process PID --metrics ADDRESS --data DIR --results DIR
               --seconds N [-- JAVA_COMMAND...]

Drives the soak test. It measures the peak throughput, sustains half of it for N seconds while group
members and topics come and go, and then runs the checks. JAVA_COMMAND is the command that starts
kafka-producer-perf-test, without the tool's arguments.
"""

import argparse
import os
import random
import signal
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "clients"))
import soak_checks
from client_pool import ClientPool
from load import COMPACTED, COMPACTED_PARTITIONS, DELETED, JAVA, PARTITIONS, PEAK, Load
from samples import Broker, Samples
from statements import end
from worker import TIMEOUT_S

PEAK_S = 30
# The start of the peak run is not measured, because clients are still connecting and joining.
PEAK_WARMUP_S = 10
PEAK_FRACTION = 0.5
SAMPLE_INTERVAL_S = 10
# After deleting all topics, wait for the next retention and log maintenance cycles, and for the
# minute it takes to release disk space.
SETTLE_S = 75


def parse_arguments():
    parser = argparse.ArgumentParser()
    for name in ("bootstrap", "metrics", "data", "results"):
        parser.add_argument("--" + name, required=True)
    parser.add_argument("--process", required=True, type=int)
    parser.add_argument("--seconds", required=True, type=float)
    parser.add_argument("java", nargs="*")
    return parser.parse_args()


def log(text):
    print("#", time.strftime("%H:%M:%S"), text, flush=True)


def poll_for(load, seconds):
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        load.poll(min(0.5, max(0, until - time.monotonic())))


def measure_peak(load, broker):
    """Runs unthrottled, and returns the lowest of the produce and per-group rates in records/s."""
    load.create(PEAK, PARTITIONS)
    load.start_groups(PEAK, suffix="-peak")
    load.start_producers(PEAK, 0)
    poll_for(load, PEAK_WARMUP_S)
    started, produced, read = (
        time.monotonic(),
        broker.produced(),
        {g: ledger.records for g, ledger in load.ledgers.items()},
    )
    poll_for(load, PEAK_S - PEAK_WARMUP_S)
    elapsed = time.monotonic() - started
    rates = {"produced": (broker.produced() - produced) / elapsed}
    rates |= {
        group: (ledger.records - read[group]) / elapsed for group, ledger in load.ledgers.items()
    }
    load.stop_and_wait("producer", "soak")
    load.delete([PEAK])
    load.delete_groups()
    log("peak records/s: " + ", ".join(f"{name} {rate:.0f}" for name, rate in rates.items()))
    return min(rates.values())


def sustain_load(load, samples, seconds):
    """Keeps the workload running for `seconds` and samples the broker periodically."""
    started, next_sample = time.monotonic(), time.monotonic() + SAMPLE_INTERVAL_S
    while time.monotonic() - started < seconds:
        load.poll(0.5)
        load.change_membership()
        if time.monotonic() >= next_sample:
            samples.take(load.consumed())
            next_sample += SAMPLE_INTERVAL_S
            if len(samples.rows) % 30 == 0:
                row = samples.rows[-1]
                log(
                    f"second {row['second']}: {row['produced_per_s']:.0f} records/s produced, "
                    f"{row['consumed_per_s']:.0f} read, "
                    f"{row['rss_anon_mib']:.0f} MiB, {row['cpu_cores']:.2f} cores, "
                    f"{row['disk_mib']:.0f} MiB on disk"
                )


def run(options, pool):
    random.seed()
    broker = Broker(options.process, options.metrics, options.data)
    load = Load(options.bootstrap, pool)
    peak = measure_peak(load, broker)
    rate = peak * PEAK_FRACTION
    log(f"sustaining {rate:.0f} records/s for {options.seconds:.0f} s")
    for topic, partitions in (
        (DELETED, PARTITIONS),
        (JAVA, PARTITIONS),
        (COMPACTED, COMPACTED_PARTITIONS),
    ):
        load.create(topic, partitions)
    load.start_mixed(rate, options.seconds, options.java)
    samples = Samples(broker, os.path.join(options.results, "samples.csv"))
    sustain_load(load, samples, options.seconds)

    log("stopping the producers and waiting for the consumers to catch up")
    load.stop_and_wait("producer", "keyed", "replay", "churn")
    load.drain()
    deadline = time.monotonic() + TIMEOUT_S
    while "java" in pool.workers and time.monotonic() < deadline:
        load.poll(0.5)
    load.stop_and_wait("soak")
    soak_checks.check_workload(load, samples, rate)
    load.delete([DELETED, JAVA, COMPACTED])
    log(f"deleted all topics; waiting {SETTLE_S} s for disk space to be released")
    time.sleep(SETTLE_S)
    samples.take(load.consumed())
    soak_checks.check_broker(load, samples, broker)
    log(
        "event counts: "
        + ", ".join(f"{event} {count}" for event, count in sorted(load.counts.items()))
    )


def main():
    options = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    pool = ClientPool(options.results)
    try:
        run(options, pool)
    finally:
        pool.close()
    end()


main()
