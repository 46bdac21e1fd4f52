"""A producer that writes with acks=all while a test changes or breaks the cluster."""

from contextlib import contextmanager

from .tools import ACKNOWLEDGED, FAILED, producer_events, tool_pod
from .wait import wait_for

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
