"""A consumer group member that reports its events on standard output.

See groups/member.py for the arguments and the output format.
"""

import os
import struct
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

BOOTSTRAP, GROUP, NAME, TOPICS, ASSIGNOR, SESSION_MS, INSTANCE = sys.argv[1:8]
# This prefix marks a server-side assignor, and selects group.protocol=consumer.
REMOTE = "remote-"
CONSUMER_PROTOCOL = ASSIGNOR.startswith(REMOTE)
COOPERATIVE = CONSUMER_PROTOCOL or ASSIGNOR == "cooperative-sticky"
leaving = threading.Event()


def report(*words):
    print(*words, flush=True)


def wait_for_leave_command():
    sys.stdin.readline()
    leaving.set()


def generation():
    # The metadata is documented as opaque, but it is the only source of the generation. It starts
    # with "CGMDv2:", followed by the generation as an int32.
    metadata = consumer.consumer_group_metadata()
    return struct.unpack_from("=i", metadata, 7)[0]


def format_partitions(partitions):
    return ",".join(f"{p.topic}:{p.partition}" for p in partitions) or "-"


def on_assign(_, partitions):
    consumer.incremental_assign(partitions) if COOPERATIVE else consumer.assign(partitions)
    report("assigned", generation(), consumer.memberid(), format_partitions(consumer.assignment()))


def on_revoke(_, partitions):
    report("revoked", format_partitions(partitions))
    consumer.incremental_unassign(partitions) if COOPERATIVE else consumer.unassign()


def on_lost(_, partitions):
    report("lost", format_partitions(partitions))
    consumer.incremental_unassign(partitions) if COOPERATIVE else consumer.unassign()


def report_error(error):
    if error.fatal() or error.code() in (KafkaError._FATAL, KafkaError.FENCED_INSTANCE_ID):
        report("fenced", error.name())
        os._exit(3)  # close() would block, because the group has fenced this member.
    report("refused", error.name())


settings = {
    "bootstrap.servers": BOOTSTRAP,
    "group.id": GROUP,
    "client.id": NAME,
    "topic.metadata.refresh.interval.ms": 2000,
    "metadata.max.age.ms": 6000,
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "log.connection.close": False,
}
if CONSUMER_PROTOCOL:
    # In the consumer protocol, the broker sets the session timeout and heartbeat interval.
    settings |= {
        "group.protocol": "consumer",
        "group.remote.assignor": ASSIGNOR.removeprefix(REMOTE),
    }
else:
    settings |= {
        "partition.assignment.strategy": ASSIGNOR,
        "session.timeout.ms": int(SESSION_MS),
        "heartbeat.interval.ms": 500,
    }
if INSTANCE != "-":
    settings["group.instance.id"] = INSTANCE
consumer = Consumer(settings)
consumer.subscribe(TOPICS.split(","), on_assign=on_assign, on_revoke=on_revoke, on_lost=on_lost)
threading.Thread(target=wait_for_leave_command, daemon=True).start()
while not leaving.is_set():
    message = consumer.poll(0.2)
    if message is None:
        continue
    if message.error():
        report_error(message.error())
        continue
    current_generation, topic, partition, offset = (
        generation(),
        message.topic(),
        message.partition(),
        message.offset(),
    )
    report("read", current_generation, topic, partition, offset, offset)
    try:
        consumer.commit(
            offsets=[TopicPartition(topic, partition, offset + 1, "by " + NAME)], asynchronous=False
        )
        report("committed", current_generation, topic, partition, offset + 1)
    except KafkaException as error:
        report_error(error.args[0])
consumer.close()
report("left")
