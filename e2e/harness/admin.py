"""Administers a Millrace cluster through the scripts in bin/, and parses their output."""

import re
import subprocess
from contextlib import contextmanager
from typing import NamedTuple

from .tools import connection_options, run, script
from .wait import assert_stays, wait_until

BALANCER = "millrace-balancer.sh"
BALANCER_INTERVAL_MS = 500
FAST_BALANCER = {"millrace.balancer.interval.ms": BALANCER_INTERVAL_MS}
# The balancer would have started a move within this time.
OBSERVATION_S = 4 * BALANCER_INTERVAL_MS / 1000
# Each poll starts a process.
POLL_INTERVAL_S = 0.2


class NodeStatus(NamedTuple):
    """A row of `status`. The counts are None for a dedicated controller."""

    state: str
    is_up: bool
    is_voter: bool
    replicas: int | None
    preferred_leaders: int | None


class BalancerStatus(NamedTuple):
    is_paused: bool
    reassignments: int
    nodes: dict[int, NodeStatus]
    pinned_topics: list[str]


class PlannedMove(NamedTuple):
    topic: str
    replicas: list[int]
    target: list[int]
    reason: str


class PartitionState(NamedTuple):
    leader: int | None
    replicas: list[int]
    in_sync: list[int]


def numbers(text):
    return [int(number) for number in re.findall(r"\d+", text)]


def optional_number(text):
    return int(text) if text.isdigit() else None


class Admin:
    """Connects with the librdkafka settings `config`, by default `cluster.client_config()`."""

    def __init__(self, cluster, config=None):
        self._cluster, self._config = cluster, config

    def command(self, name, *arguments):
        directory, config = self._cluster.directory, self._config or self._cluster.client_config()
        return [*script(directory, name), *arguments, *connection_options(directory, config)]

    def run(self, name, *arguments):
        """Runs a script that must succeed, and returns its standard output."""
        return run(self.command(name, *arguments)).stdout

    def error_of(self, name, *arguments):
        """Runs a script that must fail, and returns its standard error."""
        result = run(self.command(name, *arguments), check=False)
        assert result.returncode == 1, f"{name} exited with {result.returncode}: {result.stdout}"
        return result.stderr

    def balancer(self, *arguments):
        return self.run(BALANCER, *arguments)

    @contextmanager
    def background_drain(self, node, stdout=subprocess.PIPE):
        """Yields the process of a `drain` command, which runs until the drain has ended."""
        command = list(map(str, self.command(BALANCER, "drain", "--brokers", node.id)))
        with subprocess.Popen(command, stdout=stdout, stderr=subprocess.PIPE, text=True) as process:
            try:
                yield process
            finally:
                process.kill()

    def decommission(self, node):
        """Decommissions a node, and waits until its process has stopped by itself."""
        assert f"Broker {node.id} is removed" in self.balancer("decommission", "--brokers", node.id)
        wait_until(f"node {node.id} stops", lambda: node.process.poll() is not None)
        assert "this broker was fenced" in node.log()

    def alter_broker(self, node, *arguments):
        """Runs kafka-configs.sh on a broker, or on the default of all brokers if `node` is None."""
        entity = ("--entity-name", node.id) if node else ("--entity-default",)
        self.run("kafka-configs.sh", "--alter", "--entity-type", "brokers", *entity, *arguments)

    def status(self):
        text = self.balancer("status")
        nodes = {}
        for row in re.findall(r"^\d.*", text, re.M):
            node_id, _rack, state, up, voter, replicas, leaders, *_ = row.split()
            counts = map(optional_number, (replicas, leaders))
            nodes[int(node_id)] = NodeStatus(state, up == "yes", voter == "yes", *counts)
        pinned = re.search(r"^Pinned topics: (.*)", text, re.M)
        return BalancerStatus(
            is_paused=text.startswith("The balancer is paused."),
            reassignments=int(re.search(r"Reassignments in progress: (\d+)", text)[1]),
            nodes=nodes,
            pinned_topics=pinned[1].split(", ") if pinned else [],
        )

    def voters(self):
        return {node_id for node_id, node in self.status().nodes.items() if node.is_voter}

    def plan(self):
        row = r"^(\S+) +\d+ +([\d,]+) +([\d,]+) +\S+ +(\S+)$"
        return [
            PlannedMove(topic, numbers(replicas), numbers(target), reason)
            for topic, replicas, target, reason in re.findall(row, self.balancer("plan"), re.M)
        ]

    def partitions(self, topic):
        """Returns the state of each partition of a topic, in order."""
        text = self.run("kafka-topics.sh", "--describe", "--topic", topic)
        rows = re.findall(r"\tLeader: (\w+)\tReplicas: ([\d,]+)\tIsr: ([\d,]*)", text)
        assert rows, text
        return [
            PartitionState(optional_number(leader), numbers(replicas), numbers(in_sync))
            for leader, replicas, in_sync in rows
        ]

    def assignment(self, topic):
        return [partition.replicas for partition in self.partitions(topic)]

    def active_controller(self, other_than=None):
        """Waits until a node other than `other_than` is the active controller, and returns it."""
        nodes = self._cluster.nodes | self._cluster.controllers

        def find():
            command = self.command("kafka-metadata-quorum.sh", "describe", "--status")
            found = re.search(r"^LeaderId: +(\d+)", run(command, check=False).stdout, re.M)
            leader = found and nodes[int(found[1])]
            return leader is not other_than and leader

        return self.wait_until("an active controller is elected", find)

    def wait_until(self, description, condition):
        return wait_until(description, condition, interval_s=POLL_INTERVAL_S)

    def wait_until_balanced(self):
        """Waits until no move remains and the active brokers' counts differ by at most one.

        The default tolerance allows larger differences from 20 replicas per broker.
        """

        def is_balanced():
            status = self.status()
            active = [node for node in status.nodes.values() if node.state == "active"]
            counts = [node.replicas for node in active], [node.preferred_leaders for node in active]
            is_even = all(max(count) - min(count) <= 1 for count in counts)
            return is_even and not status.reassignments and not self.plan()

        self.wait_until("replicas and preferred leaders are balanced", is_balanced)

    def assert_assignment_stays(self, topic, assignment):
        assert_stays(
            f"{topic} has the replicas {assignment}",
            lambda: self.assignment(topic) == assignment,
            OBSERVATION_S,
        )
