"""Shared code for the soak clients.

Each client is a process that runs until its standard input is closed, and prints events as lines of
JSON. The driver closes the input to stop a client gracefully. The input also closes if the driver
dies, so no client outlives it.
"""

import json
import random
import struct
import sys
import threading
import time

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

stopping = threading.Event()


def emit(kind, **fields):
    sys.stdout.write(json.dumps({"kind": kind, **fields}) + "\n")
    sys.stdout.flush()


def report_violation(what):
    """Reports a violation to the driver, which fails the test."""
    emit("broken", what=what)


def _wait_for_eof():
    sys.stdin.buffer.read()
    stopping.set()


def watch_stdin():
    threading.Thread(target=_wait_for_eof, daemon=True).start()


def client_config(bootstrap, **settings):
    settings = {key.replace("_", "."): value for key, value in settings.items()}
    # Log notices and above to stderr, except for the routine closing of idle connections.
    return {
        "bootstrap.servers": bootstrap,
        "log_level": 5,
        "log.connection.close": False,
        **settings,
    }


def producer_config(bootstrap):
    return client_config(
        bootstrap,
        enable_idempotence=True,
        acks="all",
        linger_ms=20,
        queue_buffering_max_kbytes=32768,
        delivery_timeout_ms=TIMEOUT_S * 1000,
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


class Throttle:
    """Limits the send rate. A rate of 0 means unlimited.

    A backlog of more than a few seconds is dropped, so that a stall shows in the average rate.
    """

    MAX_BACKLOG_S = 5

    def __init__(self, rate):
        self.rate, self.started, self.sent = rate, time.monotonic(), 0

    def due(self, count):
        if not self.rate:
            return True
        now = time.monotonic()
        backlog = (now - self.started) * self.rate - self.sent
        if backlog > self.MAX_BACKLOG_S * self.rate:
            self.started, self.sent = now, 0
        return backlog >= count


class Sender:
    """An idempotent librdkafka producer that counts failed sends and is periodically recreated."""

    def __init__(self, bootstrap, producer_class, lifetime_s):
        self.bootstrap, self.producer_class, self.lifetime_s = bootstrap, producer_class, lifetime_s
        self.failed = 0
        self.open()

    def open(self):
        self.producer, self.reopen_at = (
            self.producer_class(producer_config(self.bootstrap)),
            time.monotonic() + self.lifetime_s,
        )

    def on_error(self, error, _):
        if error is not None:
            self.failed += 1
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

    def poll(self, seconds):
        self.producer.poll(seconds)
        if time.monotonic() > self.reopen_at:
            self.flush()
            self.open()

    def flush(self):
        """Waits until all records are acknowledged, since only failures trigger the callback."""
        if pending := self.producer.flush(TIMEOUT_S):
            self.failed += pending
            report_violation(f"{pending} records were not acknowledged within {TIMEOUT_S} s")
