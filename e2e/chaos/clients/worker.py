"""Shared code for the chaos clients.

Each client is a process that runs until its standard input is closed, and records events in a
journal (see ../history.py). The driver closes the input to stop a client gracefully. The input also
closes if the driver dies, so no client outlives it.
"""

import os
import random
import threading
import time

# The padding of a record is VALUE_BYTES plus up to VALUE_EXTRA_BYTES, depending on its sequence.
VALUE_BYTES, VALUE_EXTRA_BYTES = 64, 512
# The limit of unacknowledged records per producer, which is a few seconds' worth.
PENDING_LIMIT = 400
# Each new producer picks one of these delivery timeouts. A producer that times out may write
# duplicates (see ../checker.py), so most of the timeouts are longer than any outage.
DELIVERY_TIMEOUT_S = (8, 120, 120, 120)
# After this long, a client retries a request to an unreachable broker.
REQUEST_TIMEOUT_S = 10
# Range of the time after which a producer or consumer is replaced with a new instance.
LIFETIME_S = (15, 40)
# The fraction of transactions that a client aborts on purpose.
ABORT_PROBABILITY = 0.3
# Shorter than many faults, so that the coordinator aborts some transactions.
TRANSACTION_TIMEOUT_S = 10

stopping = threading.Event()


def watch_stdin():
    def wait_for_eof():
        # Avoid sys.stdin: a daemon thread that holds its lock aborts the interpreter at exit.
        while os.read(0, 4096):
            pass
        stopping.set()

    threading.Thread(target=wait_for_eof, daemon=True).start()


def encode(producer, partition, sequence):
    """Returns a record's value. It is deterministic, so a consumer can verify every byte."""
    prefix = f"{producer} {partition} {sequence} ".encode()
    return prefix + b"." * (VALUE_BYTES + sequence * 37 % VALUE_EXTRA_BYTES)


def decode(partition, value):
    """Returns (producer, sequence), or None if `value` is not a valid record of this partition."""
    try:
        producer, named_partition, sequence, _ = value.decode().split(" ", 3)
        if named_partition == partition and encode(producer, partition, int(sequence)) == value:
            return producer, int(sequence)
    except (AttributeError, ValueError, UnicodeDecodeError):
        pass
    return None


def partitions_of(text):
    """Parses "ledger:8,other:4" into a map from "TOPIC-NUMBER" to (topic, number)."""
    return {
        f"{topic}-{number}": (topic, number)
        for topic, count in (part.split(":") for part in text.split(","))
        for number in range(int(count))
    }


class Journal:
    """A thread-safe writer of history events."""

    def __init__(self, file):
        self.file, self.lock = open(file, "a", encoding="utf-8"), threading.Lock()

    def write(self, kind, *fields):
        line = " ".join((kind, *map(str, fields))).replace("\n", " ") + "\n"
        with self.lock:
            self.file.write(line)

    def flush(self):
        with self.lock:
            self.file.flush()

    def violation(self, description):
        self.write("v", now(), description)
        self.flush()


def now():
    return f"{time.monotonic():.6f}"


class RecordTracker:
    """Numbers one producer's records per partition, and journals the outcome of each."""

    def __init__(self, journal, name, partitions):
        self.journal, self.name, self.next, self.pending = (
            journal,
            name,
            dict.fromkeys(partitions, 0),
            0,
        )
        self.partitions = list(partitions)

    def new(self):
        partition = random.choice(self.partitions)
        sequence = self.next[partition]
        self.next[partition] += 1
        self.pending += 1
        self.journal.write("s", partition, self.name, sequence)
        return partition, sequence, encode(self.name, partition, sequence)

    def acknowledged(self, partition, sequence, offset):
        self.pending -= 1
        if offset is None or offset < 0:
            # The broker recognized a duplicate but no longer knows the offset of the original.
            self.journal.write("w", partition, self.name, sequence, now())
        else:
            self.journal.write("a", partition, self.name, sequence, offset, now())

    def unknown(self, partition, sequence, reason):
        self.pending -= 1
        self.journal.write("u", partition, self.name, sequence, now(), reason)

    def not_sent(self, partition, sequence, reason):
        self.pending -= 1
        self.journal.write("f", partition, self.name, sequence, now(), reason)


class Throttle:
    """Limits the send rate. It does not catch up on records that an outage delayed."""

    def __init__(self, rate):
        self.rate, self.next = rate, time.monotonic()

    def wait(self):
        """Sleeps until the next record is due, for at most 0.1 s. Returns whether it is due."""
        remaining = self.next - time.monotonic()
        if remaining > 0:
            time.sleep(min(remaining, 0.1))
        return remaining <= 0.1

    def record_sent(self):
        self.next = max(self.next, time.monotonic() - 0.5) + 1 / self.rate
