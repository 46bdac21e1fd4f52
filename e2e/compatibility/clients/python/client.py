"""The base class of the adapters that let one test run with each Python library.

An adapter has the interface of kafka-python: its names for settings, record fields and methods.
Its `producer` and `consumer` return clients that are closed at the end of the test, and its `admin`
is the library's own admin client. A record to send is a dict of arguments for `KafkaProducer.send`.
"""

import random
import socket
import uuid
from contextlib import ExitStack, closing, contextmanager, suppress

import pytest
from harness import wait_until
from harness.clients import TIMEOUT_S

COMPRESSIONS = ["none", "gzip", "snappy", "lz4", "zstd"]
# With the default retention, Kafka would delete records with old timestamps at any time.
RETAIN_FOREVER = {"retention_ms": -1}
# The special timestamps of a ListOffsets request.
LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3
CONSUMER_DEFAULTS = {
    "auto_offset_reset": "earliest",
    "enable_auto_commit": False,
    "fetch_max_wait_ms": 100,
}


def only(*libraries):
    """Restricts a test to some of the libraries."""
    return pytest.mark.parametrize("client", libraries, indirect=True)


def dotted(settings):
    return {name.replace("_", "."): str(value) for name, value in settings.items()}


def random_bytes(length):
    """Returns incompressible bytes, which are the same in every run."""
    return random.Random(42).randbytes(length)


def numbered_records(count, partition=0):
    return [{"partition": partition, "key": b"k%d" % n, "value": b"v%d" % n} for n in range(count)]


class Client(ExitStack):
    # The base class of the library's exceptions.
    error_type = None
    poll_ms = 200

    def __init__(self, bootstrap):
        super().__init__()
        self.bootstrap = bootstrap

    @contextmanager
    def raises(self, code):
        """Expects the library's exception for a code in `confluent_kafka.KafkaError`."""
        with pytest.raises(self.error_type) as raised:
            yield
        assert self.error_code(raised.value) == code, repr(raised.value)

    def error_code(self, error):
        """Returns the protocol's error code, or the exception's class if it has none."""
        return getattr(error, "errno", type(error))

    def new_topic(self, partitions=1, **config):
        """Creates a topic, waits until its partitions have a leader, and returns its name."""
        topic = f"topic-{uuid.uuid4().hex}"
        self.create_topic(topic, partitions, **config)

        def has_leaders():
            with suppress(self.error_type):
                # librdkafka's offset request would wait in vain for a topic that is not yet known.
                is_known = len(self.partitions(topic)) == partitions
                return is_known and self.list_offsets(topic, LATEST, partitions) == [0] * partitions

        wait_until("every partition has a leader", has_leaders)
        return topic

    def send(self, topic, records, **settings):
        """Sends records with a new producer, and returns their acknowledgments in order."""
        with closing(self.producer(**settings)) as producer:
            return self.write(producer, topic, records)

    def reader(self, topic, partitions=(0,), offset=None, **settings):
        """Returns a consumer that is not in a group."""
        consumer = self.consumer(**settings)
        consumer.assign([self.partition(topic, number) for number in partitions])
        if offset is not None:
            for partition in consumer.assignment():
                consumer.seek(partition, offset)
        return consumer

    def subscriber(self, topic, group_id, **settings):
        consumer = self.consumer(group_id=group_id, **settings)
        consumer.subscribe([topic])
        return consumer

    def member(self, topic, group_id, **settings):
        """Returns a group member that owns partitions. It sends heartbeats in the background."""
        consumer = self.subscriber(topic, group_id, **settings)

        def is_assigned():
            self.poll_once(consumer, self.poll_ms)
            return consumer.assignment()

        wait_until("the member owns partitions", is_assigned)
        return consumer

    def poll(self, consumer, count):
        """Returns the next records, of which there are at least `count`."""
        records = []

        def has_all():
            records.extend(self.poll_once(consumer, self.poll_ms))
            return len(records) >= count

        wait_until(f"{count} records are consumed", has_all, TIMEOUT_S, interval_s=0)
        return records

    def read(self, topic, count, **options):
        with closing(self.reader(topic, **options)) as consumer:
            return self.poll(consumer, count)

    def end_offset(self, topic, isolation_level, partition=0):
        with closing(self.consumer(isolation_level=isolation_level)) as consumer:
            (offset,) = consumer.end_offsets([self.partition(topic, partition)]).values()
            return offset

    def committed_offset(self, group_id, topic):
        """Returns the offset of partition 0 or None, without waiting for open transactions."""
        offset, _ = self.committed(group_id).get(self.partition(topic, 0), (-1, ""))
        return offset if offset >= 0 else None

    def member_host(self):
        """Returns this machine's address as it appears in the description of a group member."""
        host, port = self.bootstrap.rsplit(":", 1)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            # Connecting a UDP socket selects the local address without sending a packet.
            probe.connect((host, int(port)))
            return f"/{probe.getsockname()[0]}"
