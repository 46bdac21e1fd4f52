"""Usage: measure.py kafka|millrace ADDRESS BROKER_PID EVENTS FOLDER

Runs job.sql on a broker without topics, and prints the result as a JSON object.
"""

import json
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

SYSTEM, ADDRESS, BROKER_PID = sys.argv[1:4]
EVENTS, FOLDER = int(sys.argv[4]), Path(sys.argv[5])
HERE = Path(__file__).resolve().parent
PARTITIONS = 4
WARM_UP_EVENTS = EVENTS // 3
START_MS = 1_767_225_600_000
# The number of distinct bids, and of the records that are produced between two flushes.
CHUNK = 50_000
POLL_INTERVAL_S = 0.1
TIMEOUT_S = 240


class Sample(NamedTuple):
    events: int
    time_s: float
    broker_cpu_s: float


def create_topics(admin):
    topics = [NewTopic(name, PARTITIONS) for name in ("bids", "converted", "top_prices")]
    for future in admin.create_topics(topics).values():
        future.result(TIMEOUT_S)


def write_bids():
    """Writes records of about 120 bytes, whose event times are a millisecond apart."""
    rng = random.Random(1)
    templates = [
        b'{"auction":%d,"bidder":%d,"price":%d,"url":"https://example.com/%016x","epoch_ms":%%d}'
        % (rng.randrange(1000), rng.randrange(10_000), rng.randrange(10_000), rng.getrandbits(64))
        for _ in range(CHUNK)
    ]
    producer = Producer({"bootstrap.servers": ADDRESS, "enable.idempotence": True})
    for number in range(EVENTS):
        value = templates[number % CHUNK] % (START_MS + number)
        producer.produce("bids", value, partition=number % PARTITIONS)
        if ((number + 1) % CHUNK == 0 or number + 1 == EVENTS) and producer.flush(TIMEOUT_S):
            raise TimeoutError(f"bids were not acknowledged within {TIMEOUT_S} s")


def record_count(admin, topic):
    """Includes uncommitted records and a few transaction markers."""
    latest = {TopicPartition(topic, n): OffsetSpec.latest() for n in range(PARTITIONS)}
    return sum(future.result(TIMEOUT_S).offset for future in admin.list_offsets(latest).values())


def broker_cpu_s():
    fields = Path(f"/proc/{BROKER_PID}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def sample_at(admin, job, target):
    """Waits until the job has converted `target` events."""
    deadline = time.monotonic() + TIMEOUT_S
    while (events := record_count(admin, "converted")) < target:
        if job.poll() is not None or time.monotonic() > deadline:
            raise OSError(f"the job converted only {events} of {target} events")
        time.sleep(POLL_INTERVAL_S)
    return Sample(events, time.monotonic(), broker_cpu_s())


def measure(admin):
    command = [HERE.parents[1] / "bin" / "millrace-sql.sh", "--bootstrap-server", ADDRESS]
    command += ["--file", HERE / "job.sql", "--checkpoint-dir", FOLDER / "checkpoints"]
    log_path = FOLDER / "job.log"
    with log_path.open("w") as log:
        job = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        first, last = sample_at(admin, job, WARM_UP_EVENTS), sample_at(admin, job, EVENTS)
        job.terminate()
        # A restart writes records again, so the offsets would overstate the progress.
        if job.wait(TIMEOUT_S) or "restarts=0" not in log_path.read_text().splitlines()[-1]:
            raise OSError("the job failed or restarted")
    except (OSError, KafkaException):
        print(log_path.read_text(), file=sys.stderr)
        raise
    finally:
        job.kill()
    events = last.events - first.events
    return {
        "system": SYSTEM,
        "events_per_s": events / (last.time_s - first.time_s),
        "broker_cpu_s_per_million": (last.broker_cpu_s - first.broker_cpu_s) / events * 1e6,
    }


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    admin = AdminClient({"bootstrap.servers": ADDRESS})
    create_topics(admin)
    write_bids()
    if (count := record_count(admin, "bids")) != EVENTS:
        raise OSError(f"the topic has {count} of {EVENTS} bids")
    result = json.dumps(measure(admin))
    for stream in (sys.stdout, sys.stderr):
        print(result, file=stream)


if __name__ == "__main__":
    main()
