"""The input of the example jobs, and the results that it must produce."""

import sys
from collections import defaultdict
from itertools import pairwise

from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic, produce
from harness.installed import REPOSITORY
from harness.tools import run

EXAMPLES = REPOSITORY / "examples"
PARTITIONS = 3
BATCH_SIZE = 1000


class Orders:
    """The topic `orders`. Each partition starts with an aborted order, which no job may read."""

    def __init__(self, cluster):
        self.cluster, self.lines = cluster, []
        create_topic(cluster, "orders", PARTITIONS)
        producer = Producer(cluster.client_config() | {"transactional.id": "aborted-orders"})
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        for partition in range(PARTITIONS):
            producer.produce("orders", b"-1,aborted,9999", partition=partition)
        assert producer.flush(TIMEOUT_S) == 0
        producer.abort_transaction(TIMEOUT_S)

    def write_batch(self):
        options = ["--first", len(self.lines), "--count", BATCH_SIZE]
        lines = run([sys.executable, EXAMPLES / "orders.py", *options]).stdout.encode().split()
        # The order ID as the key spreads each customer's orders over all partitions.
        produce(self.cluster, "orders", [(line.split(b",")[0], line) for line in lines])
        self.lines += lines

    def amounts(self):
        """Returns the sorted amounts of each customer."""
        amounts = defaultdict(list)
        for line in self.lines:
            _, customer, cents = line.split(b",")
            amounts[customer].append(int(cents))
        return {customer: sorted(values) for customer, values in amounts.items()}


def increments(totals):
    """Returns the sorted amounts by which each customer's running total grew, starting at zero."""
    return {
        customer: sorted(after - before for before, after in pairwise([0, *map(int, values)]))
        for customer, values in totals.items()
    }
