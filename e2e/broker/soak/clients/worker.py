"""Shared code for the soak clients.

All clients append their events, as lines of JSON, to the file that SOAK_EVENTS names. The test
therefore sees the events in the order in which they happened.
"""

import json
import os
import random
import struct
import time

from confluent_kafka import Producer

# The start of each value: the producer's ID and its sequence number in the partition. In the
# compacted topic, it is the key and its version.
HEADER = struct.Struct("<IQ")
VALUE_BYTES = 1024
# Incompressible bytes that are the same in every run.
PADDING = random.Random(42).randbytes(VALUE_BYTES - HEADER.size)
# Producers send this many records to a partition before moving on, so that batches are large.
CHUNK = 64
# How long a client waits for acknowledgments and responses.
TIMEOUT_S = 60
# A new producer ID every minute exposes a broker that never expires producer state.
PRODUCER_LIFETIME_S = 60
# A producer drops a larger backlog, so that a stall shows in the average rate.
MAX_BACKLOG_S = 5


def emit(kind, **fields):
    event = {"kind": kind, "client": os.environ["SOAK_CLIENT"], **fields}
    # A single write keeps the lines of different processes apart.
    with open(os.environ["SOAK_EVENTS"], "ab", buffering=0) as events:
        events.write(json.dumps(event).encode() + b"\n")


def report_violation(description):
    emit("violation", description=description)


def wait_for_all(futures):
    for future in futures.values():
        future.result(TIMEOUT_S)


def client_config(bootstrap, **settings):
    settings = {key.replace("_", "."): value for key, value in settings.items()}
    # Log notices and above to stderr, except for the routine closing of idle connections.
    return {
        "bootstrap.servers": bootstrap,
        "log_level": 5,
        "log.connection.close": False,
        **settings,
    }


def producer_config(bootstrap, timeout_s=TIMEOUT_S):
    return client_config(
        bootstrap,
        enable_idempotence=True,
        acks="all",
        linger_ms=20,
        queue_buffering_max_kbytes=32768,
        delivery_timeout_ms=timeout_s * 1000,
    ) | {"delivery.report.only.error": True}


def consumer_config(bootstrap, group):
    return client_config(
        bootstrap,
        group_id=group,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        check_crcs=True,
        fetch_min_bytes=65536,
        fetch_wait_max_ms=200,
        queued_max_messages_kbytes=16384,
        topic_metadata_refresh_interval_ms=5000,
    )


class Sender:
    """An idempotent librdkafka producer that reports failed sends and is periodically recreated."""

    def __init__(self, bootstrap, timeout_s=TIMEOUT_S):
        self.bootstrap, self.timeout_s = bootstrap, timeout_s
        self.open()

    def open(self):
        self.producer = Producer(producer_config(self.bootstrap, self.timeout_s))
        self.reopen_at = time.monotonic() + PRODUCER_LIFETIME_S

    def on_error(self, error, _):
        if error is not None:
            report_violation(f"a send failed: {error}")

    def send(self, topic, value, partition, key=None):
        while True:
            try:
                self.producer.produce(
                    topic, value, key=key, partition=partition, on_delivery=self.on_error
                )
                return
            except BufferError:
                self.producer.poll(0.1)

    def poll(self):
        self.producer.poll(0)
        if time.monotonic() > self.reopen_at:
            self.flush()
            self.open()

    def flush(self):
        """Waits until all records are acknowledged, since only failures trigger the callback."""
        if pending := self.producer.flush(self.timeout_s):
            report_violation(f"{pending} records were not acknowledged within {self.timeout_s} s")
