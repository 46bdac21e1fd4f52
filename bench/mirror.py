"""Compares `millracectl mirror` with MirrorMaker 2, and times the switch to the target.

Each copier moves the same backlog from one Kafka broker to a new Millrace broker. The rate excludes
the first third of the records, and so the startup and part of the JVM's compilation. The switch
lasts from stopping the clients on Kafka until Millrace has acknowledged their first record.
"""

import os
import time
from contextlib import closing, contextmanager, redirect_stdout, suppress

from confluent_kafka import Consumer
from harness import wait_until
from harness.clients import consume, continuous_writes, produce
from harness.cluster import write_properties
from harness.installed import REPOSITORY, service_class_path
from harness.mirror import Copier, mirror_maker_settings
from harness.program import Program
from harness.wire_client import WireClient

from .clients import programs
from .common import machine
from .common.options import option, rounds
from .common.run import pids
from .common.tables import spread, table
from .common.topics import Topics

NAMES = {
    "native": "millracectl mirror",
    "mm2": "MirrorMaker 2",
    "mm2-tuned": "MirrorMaker 2, large batches",
}
OPTIONS = [
    rounds(3),
    option("--copiers", list(NAMES), "the copiers to measure"),
    option("--records", 2_000_000, "records of 1 KiB in the topic"),
    option("--compression", "none", "the codec of the records in both clusters"),
    option("--kafka-heap", "1G", "the heap size of Kafka, and the heap limit of MirrorMaker"),
]
COLUMNS = {"mib_per_s": "MiB/s", "peak_rss_mib": "Peak RSS, MiB", "cpu_s": "CPU time, s"}
TOPIC, PARTITIONS, RECORD_BYTES = "backlog", 8, 1024
TIMEOUT_S = 900
TUNING = {
    "tasks.max": os.cpu_count(),
    "new.producer.batch.size": 512 << 10,
    "new.producer.linger.ms": 50,
    "old.consumer.max.poll.records": 5000,
    "old.consumer.receive.buffer.bytes": -1,
    "new.producer.send.buffer.bytes": -1,
}


@contextmanager
def copying(run, name, source, target):
    """Starts a copier, and yields its process."""
    path = run.directory / f"{name}-{run.round}"
    if name == "native":
        with Copier(path, source.client_config(), target.client_config(), TOPIC) as copier:
            yield copier.process
        return

    settings = mirror_maker_settings(source, target, TOPIC)
    settings["new.producer.compression.type"] = run.options.compression
    if name == "mm2-tuned":
        settings |= TUNING
    properties = write_properties(path.with_suffix(".properties"), settings)

    heap = f"KAFKA_HEAP_OPTS=-Xmx{run.options.kafka_heap}"
    launcher = REPOSITORY / "bin" / "connect-mirror-maker.sh"
    program = Program(["env", heap, launcher, properties], path)
    try:
        yield program.process
    finally:
        program.kill()


def measure_copy(records, target, process):
    client = WireClient(target.bootstrap)

    def wait_for(count):
        """Returns the number of copied records, once it has reached `count`."""

        def copied():
            assert process.poll() is None, "the copier exited; use --work to keep its log"
            with suppress(OSError):
                partitions = [(TOPIC, number) for number in range(PARTITIONS)]
                total = sum(client.end_offset(each, read_committed=False) for each in partitions)
                return total if total >= count else None

        return wait_until(f"{count} records are copied", copied, TIMEOUT_S, interval_s=0.2)

    warm_up_records = wait_for(records // 3)
    started = time.monotonic()
    copied_mib = (wait_for(records) - warm_up_records) * RECORD_BYTES / 2**20
    return {
        "mib_per_s": copied_mib / (time.monotonic() - started),
        "peak_rss_mib": machine.memory_mib(process.pid, "VmHWM"),
        "cpu_s": machine.cpu_s(process.pid),
    }


def measure_switch(run, source, target):
    topic = f"switch-{run.round}"
    Topics(source).create(topic, PARTITIONS)
    clusters = source.client_config(), target.client_config()
    member = {"group.id": topic, "auto.offset.reset": "earliest"}

    with Copier(run.directory / topic, *clusters, topic) as copier:
        with (
            closing(Consumer(source.client_config() | member)) as consumer,
            continuous_writes(source, topic, PARTITIONS),
        ):
            copier.wait_until_mirroring(topic)
            consumer.subscribe([topic])
            consume(consumer, 1000)
            started = time.monotonic()

        copier.promote()
        produce(target, topic, [(None, b"first")])
        return {"seconds": time.monotonic() - started}


def main(run):
    # The launcher would otherwise install MirrorMaker during a measurement.
    service_class_path("connect-jvm")
    records = run.options.records

    # The harness prints the end of a server's log when the server stops.
    with redirect_stdout(None), run.cluster("kafka") as source:
        Topics(source).create(TOPIC, PARTITIONS)
        compression = f"compression.type={run.options.compression}"
        programs.produce(source, TOPIC, records, RECORD_BYTES, compression)
        # This warms up Kafka's fetch path, which would slow down the first copier.
        programs.consume(source, TOPIC, records)

        for name in run.rounds(run.options.copiers):
            with run.cluster("millrace") as target:
                machine.wait_until_idle(run.directory, pids(source, target))
                with copying(run, name, source, target) as process:
                    run.record("copy", name, measure_copy(records, target, process))

        for name in run.rounds(["native"]):
            with run.cluster("millrace") as target:
                run.record("switch", name, measure_switch(run, source, target))

    rows = [
        [NAMES[name], *(spread(run.values("copy", name, column)) for column in COLUMNS)]
        for name in run.options.copiers
    ]
    print(table(["Copier", *COLUMNS.values()], rows))
    print(f"\nSwitch, s: {spread(run.values('switch', 'native', 'seconds'))}")
