"""Reads the placement of replicas and leaders from the output of the tools."""

import re
from collections import Counter
from typing import NamedTuple

from harness.admin import numbers, optional_number

from .wait import wait_for

TOLERANCE = 0.1


class Partition(NamedTuple):
    topic: str
    index: int
    leader: int | None
    # During a move, these are the old and the new replicas.
    replicas: set[int]


def partitions(kafka):
    # The pod in which the tool runs may be restarting.
    text = wait_for("the topics are described", lambda: kafka.tool("kafka-topics", "--describe"))
    rows = re.findall(r"Topic: (\S+)\tPartition: (\d+)\tLeader: (\S+)\tReplicas: (\S+)", text)
    return [
        Partition(topic, int(index), optional_number(leader), set(numbers(replicas)))
        for topic, index, leader, replicas in rows
    ]


def replica_counts(partitions):
    return Counter(broker for partition in partitions for broker in partition.replicas)


def replicas_on(kafka, brokers):
    counts = replica_counts(partitions(kafka))
    return sum(counts[broker] for broker in brokers)


def balancer_status(kafka, column):
    """Returns one column of the balancer's status, by the ID of each registered node."""
    lines = kafka.tool("millrace-balancer", "status").splitlines()
    header = next(line.split() for line in lines if line.startswith("NODE"))
    rows = [line.split() for line in lines if line[:1].isdigit()]
    return {int(row[0]): row[header.index(column)] for row in rows}


def wait_until_balanced(kafka, broker_count, topics=()):
    """Waits until replicas and leaders are even, in the cluster and in `topics`, and stay put."""

    def is_balanced():
        everything = partitions(kafka)
        assert {len(partition.replicas) for partition in everything} == {3}
        _assert_even(everything, broker_count)
        for topic in topics:
            _assert_even([entry for entry in everything if entry.topic == topic], broker_count)
        return kafka.tool("millrace-balancer", "plan").startswith("No moves")

    wait_for("the brokers are balanced", is_balanced, interval_s=1, ignoring=AssertionError)


def _assert_even(partitions, broker_count):
    leader_counts = Counter(partition.leader for partition in partitions)
    for counts in (replica_counts(partitions), leader_counts):
        average = counts.total() / broker_count
        assert set(counts) == set(range(broker_count))
        assert all(abs(count - average) <= TOLERANCE * average for count in counts.values()), counts
