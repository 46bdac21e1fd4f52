"""A producer that writes with acks=all while a test changes or breaks the cluster."""

from contextlib import contextmanager

from .tools import ACKNOWLEDGED, FAILED, producer_events, tool_pod
from .wait import wait_for, wait_for_value

RECORDS_PER_S = 50
PRODUCER_OPTIONS = ("--throughput", RECORDS_PER_S, "--acks", -1)


class Load:
    """A running verifiable producer, whose output so far is returned by `read_output`."""

    def __init__(self, read_output):
        self._read_output = read_output
        wait_for("the producer is sending", self.acknowledged)

    def acknowledged(self, field="value"):
        """Returns the set of a field of the acknowledged records. Fails if a send has failed."""
        output = self._read_output()
        assert producer_events(output, FAILED)[:5] == []
        return {event[field] for event in producer_events(output, ACKNOWLEDGED)}

    def wait_for_progress(self):
        """Waits for more records, since a stuck producer reports no error until its timeout."""
        target = len(self.acknowledged()) + RECORDS_PER_S
        wait_for("more records are acknowledged", lambda: len(self.acknowledged()) > target)


@contextmanager
def under_load(kafka, topic, partitions=6):
    """Creates a topic, and yields the `Load` of a pod on the node of broker 0.

    Afterwards, checks that no send has failed and that a consumer reads every acknowledged record.
    """
    kafka.create_topic(topic, partitions)
    # The keys spread the records over all partitions.
    keys = ["--repeating-keys", 10 * partitions]
    command = ["kafka-verifiable-producer", "--topic", topic, *PRODUCER_OPTIONS, *keys]
    with tool_pod(kafka.namespace, kafka.bootstrap, *command, node=kafka.node_of(0)) as pod:
        load = Load(pod.output)
        yield load
        load.wait_for_progress()
        acknowledged = load.acknowledged()
    kafka.namespace.wait_until_gone("pods", pod.name)
    ends = kafka.tool("kafka-get-offsets", "--topic", topic).split()
    count = sum(int(end.rpartition(":")[2]) for end in ends)
    assert acknowledged - kafka.clients.consume(topic, count) == set()


@contextmanager
def under_load_with_consumer(kafka, topic):
    """Like `under_load`, and a member of a group reads the topic during the block.

    Afterwards, checks that this consumer has read every acknowledged record without an error.
    """
    options = ["--topic", topic, "--group-id", topic, "--verbose", "--enable-autocommit"]
    consumer = tool_pod(kafka.namespace, kafka.bootstrap, "kafka-verifiable-consumer", *options)

    def consumed():
        output = consumer.output()
        # The tool exits at its first error.
        assert consumer.phase() in ("Pending", "Running"), output[-2000:]
        return {event["value"] for event in producer_events(output, "record_data")}

    with under_load(kafka, topic) as load, consumer:
        wait_for("the consumer is reading", consumed)
        yield load
        load.wait_for_progress()
        acknowledged = load.acknowledged()
        wait_for_value("the unread records", lambda: acknowledged - consumed(), set())
