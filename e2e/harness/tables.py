"""Topics whose records are JSON objects. Timestamps are `datetime` objects in Python."""

import json
import re
from datetime import datetime

from confluent_kafka.admin import AdminClient

from .clients import produce
from .committed import TIMEOUT_S, CommittedReader
from .wait import wait_until

TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+")


def encode(row):
    return json.dumps(row, default=lambda time: time.isoformat(timespec="milliseconds"))


def decode(text):
    def convert(value):
        is_timestamp = isinstance(value, str) and TIMESTAMP.fullmatch(value)
        return datetime.fromisoformat(value) if is_timestamp else value

    return {name: convert(value) for name, value in json.loads(text).items()}


def write_rows(cluster, topic, rows, key=None):
    """Writes one record for each row. `key` names the column that is also the record's key."""
    produce(cluster, topic, [(key and encode({key: row[key]}), encode(row)) for row in rows])


class TableReader(CommittedReader):
    """Reads the committed rows of a topic, as tuples in the order of their columns."""

    def __init__(self, cluster, topic, writer):
        admin = AdminClient(cluster.client_config())

        def count_partitions():
            writer.assert_no_failure()
            metadata = admin.list_topics(timeout=TIMEOUT_S).topics.get(topic)
            return metadata and len(metadata.partitions)

        partitions = wait_until(f"the topic {topic} exists", count_partitions, TIMEOUT_S)
        super().__init__(cluster, topic, partitions, [writer])

    def rows(self):
        """Returns all rows. Those with the same key are in the order of their offsets."""
        return [self._row(value) for values in self.read_to_the_end().values() for value in values]

    def latest_rows(self):
        """Returns the last row of each key that has not been deleted."""
        return [self._row(values[-1]) for values in self.read_to_the_end().values() if values[-1]]

    @staticmethod
    def _row(value):
        return tuple(decode(value).values())
