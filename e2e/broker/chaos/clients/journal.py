"""The format of the records, and the journal of a client's events. See ../history.py."""

import random
import threading
import time

# The padding of a record is VALUE_BYTES plus up to VALUE_EXTRA_BYTES, depending on its sequence.
VALUE_BYTES, VALUE_EXTRA_BYTES = 64, 512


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
    except AttributeError, ValueError, UnicodeDecodeError:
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

    def record_read(self, session, message):
        partition, offset = f"{message.topic()}-{message.partition()}", message.offset()
        if record := decode(partition, message.value()):
            self.write("r", session, partition, offset, *record)
        else:
            self.violation(
                f"{session} read a corrupt record at offset {offset} of {partition}: "
                f"{message.value()!r:.60}"
            )

    def violation(self, description):
        self.write("v", now(), description)
        self.flush()


def now():
    return f"{time.monotonic():.6f}"


class RecordTracker:
    """Numbers one producer's records per partition, and journals the outcome of each."""

    def __init__(self, journal, name, partitions):
        self.journal, self.name = journal, name
        self.next, self.pending = dict.fromkeys(partitions, 0), 0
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
