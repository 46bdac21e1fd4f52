"""Arguments: BOOTSTRAP JOURNAL NAME TOPICS GROUP ASSIGNOR

A consumer group member. ASSIGNOR is range, cooperative-sticky, or consumer (the KIP-848 protocol).
The member fetches the committed offsets itself, so that it can journal where it starts reading. It
flushes its reads to the journal before it commits them.
"""

import os
import sys
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition
from harness.client_pool import member_settings, stopping, watch_stdin

from .journal import Journal, decode, now, partitions_of
from .settings import REQUEST_TIMEOUT_S, consumer_settings

BOOTSTRAP, JOURNAL, NAME, TOPICS, GROUP, ASSIGNOR = sys.argv[1:7]
INCREMENTAL = ASSIGNOR != "range"
COMMIT_INTERVAL_S = 0.5


class OwnedPartition:
    def __init__(self, session, start):
        self.session, self.next, self.committed = session, start, start


def name_of(p):
    return f"{p.topic}-{p.partition}"


def fetch_committed(partitions):
    """Fetches and journals the committed offsets. Retries until it succeeds or the client stops."""
    while True:
        began = now()
        try:
            found = consumer.committed(partitions, timeout=REQUEST_TIMEOUT_S)
            if not any(p.error for p in found):
                break
        except KafkaException as error:
            print(f"{NAME}: {error}", file=sys.stderr, flush=True)
        if stopping.is_set():
            return None
        time.sleep(0.2)
    for p in found:
        journal.write("g", GROUP, name_of(p), max(p.offset, -1), began, now(), NAME)
    return found


def on_assign(_, partitions):
    global sessions
    found = fetch_committed(partitions) if partitions else []
    if found is None:
        return
    for p in found:
        sessions += 1
        start = max(p.offset, 0)
        session = f"{NAME}.{sessions}"
        journal.write("o", session, f"group:{GROUP}")
        journal.write("p", session, name_of(p), start)
        owned[name_of(p)] = OwnedPartition(session, start)
        p.offset = start
    consumer.incremental_assign(found) if INCREMENTAL else consumer.assign(found)


def commit():
    due = [
        TopicPartition(*partitions[name], owner.next)
        for name, owner in owned.items()
        if owner.next > owner.committed
    ]
    if not due:
        return
    journal.flush()
    began = now()
    try:
        results = consumer.commit(offsets=due, asynchronous=False)
    except KafkaException as error:
        print(f"{NAME}: commit failed: {error}", file=sys.stderr, flush=True)
        for p in due:
            journal.write("d", GROUP, name_of(p), p.offset, began, now(), NAME)
        journal.flush()
        return
    ended = now()
    for p in results:
        if p.error is None:
            journal.write("c", GROUP, name_of(p), p.offset, began, ended, NAME)
            if name_of(p) in owned:
                owned[name_of(p)].committed = p.offset
    journal.flush()


def unassign(partitions):
    for p in partitions:
        owned.pop(name_of(p), None)
    consumer.incremental_unassign(partitions) if INCREMENTAL else consumer.unassign()


def on_revoke(_, partitions):
    commit()
    unassign(partitions)


def on_lost(_, partitions):
    unassign(partitions)


watch_stdin()
journal, partitions, owned, sessions = Journal(JOURNAL), partitions_of(TOPICS), {}, 0
settings = consumer_settings(BOOTSTRAP, GROUP) | member_settings(ASSIGNOR) | {"client.id": NAME}
if debug := os.environ.get("MEMBERS_DEBUG"):
    settings["debug"] = debug
consumer = Consumer(settings)
consumer.subscribe(
    sorted({topic for topic, _ in partitions.values()}),
    on_assign=on_assign,
    on_revoke=on_revoke,
    on_lost=on_lost,
)
commit_at = 0.0
while not stopping.is_set():
    # Poll one message at a time, so that no batch spans a rebalance.
    message = consumer.poll(0.2)
    if message is not None:
        if error := message.error():
            if error.code() == error._AUTO_OFFSET_RESET:
                name = f"{message.topic()}-{message.partition()}"
                # librdkafka's error does not include the offset that was out of range.
                journal.write(
                    "x", NAME, name, owned[name].next if name in owned else -1, now(), error.str()
                )
            print(f"{NAME}: {error}", file=sys.stderr, flush=True)
            if error.fatal():
                sys.exit(f"{NAME} had a fatal error: {error}")
        elif owner := owned.get(f"{message.topic()}-{message.partition()}"):
            journal.record_read(owner.session, message)
            owner.next = message.offset() + 1
        elif not decode(f"{message.topic()}-{message.partition()}", message.value()):
            journal.violation(f"{NAME} read a corrupt record of a partition that it does not own")
    if time.monotonic() > commit_at:
        commit()
        commit_at = time.monotonic() + COMMIT_INTERVAL_S
commit()
consumer.close()
journal.flush()
