"""Runs a scenario with Apache Kafka's tools and with ours, and compares the state after each step.

A scenario is a generator function that takes a `Run`, prepares the cluster through it, and yields
steps. In a step, "@" stands for a prefix that is unique to the run, so runs can share a cluster.
"""

import json
import uuid
from contextlib import suppress
from typing import NamedTuple

from harness import wait_until
from harness.clients import create_topic
from harness.protocol import batch
from harness.systems import Millrace
from harness.tools import run as run_program
from harness.wire_client import GROUP_KEY

from .cluster_state import ClusterState
from .kafka_tools import split_line

# How long the state may take to catch up with a command that has ended, as a new leader does.
SETTLE_S = 15
FIRST_TIMESTAMP_MS = 1_600_000_000_000


class Step(NamedTuple):
    line: str
    has_effect: bool
    # The exit code of our tool. Kafka's tool may exit with 0 after a failure.
    exit_code: int
    stdin: str = ""
    # Whether reassignments are still running afterward.
    is_stalled: bool = False


def changes(line, **options):
    return Step(line, True, 0, **options)


def changes_nothing(line, **options):
    return Step(line, False, 0, **options)


def fails(line, **options):
    return Step(line, False, 1, **options)


def partly_fails(line, **options):
    return Step(line, True, 1, **options)


class Run:
    """One pass through a scenario. The methods prepare the cluster without any tool."""

    def __init__(self, cluster, directory):
        self.cluster, self._directory = cluster, directory
        self._prefix = f"r{uuid.uuid4().hex[:8]}-"
        self.state = ClusterState(cluster, self._prefix)

    def expand(self, text):
        return text.replace("@", self._prefix)

    def file(self, text):
        path = self._directory / uuid.uuid4().hex
        path.write_text(self.expand(text))
        return path

    def partitions_file(self, topic, field, values):
        """Writes a JSON file that gives each partition in `values` its value as `field`."""
        entries = [{"topic": topic, "partition": n, field: value} for n, value in values.items()]
        return self.file(json.dumps({"version": 1, "partitions": entries}))

    def topic(self, name, assignment=((1,), (2,)), records=10, padding=0):
        """Creates a topic. Record n of each partition is n seconds after FIRST_TIMESTAMP_MS."""
        name, assignment = self.expand(name), list(map(list, assignment))
        config = {"retention.ms": "-1"}
        create_topic(self.cluster, name, len(assignment), config, replica_assignment=assignment)
        for index in range(len(assignment)):
            for n in range(records):
                value = b"v%d" % n + bytes(padding)
                self.append((name, index), batch([value], FIRST_TIMESTAMP_MS + 1000 * n))

    def append(self, partition, records):
        data = {
            "Name": partition[0],
            "PartitionData": [{"Index": partition[1], "Records": records}],
        }
        body = {"TransactionalId": None, "Acks": -1, "TimeoutMs": 5000, "TopicData": [data]}

        def is_written():
            response = self.state.wire.to_leader(partition, "Produce", 9, body)
            return not response["Responses"][0]["PartitionResponses"][0]["ErrorCode"]

        self.state.retry(f"{partition} accepts a record", is_written)

    def commit(self, group, topic, *offsets):
        """Commits an offset for each of the first partitions of a topic."""
        group = self.expand(group)
        entries = [{"PartitionIndex": n, "CommittedOffset": at} for n, at in enumerate(offsets)]
        body = {"GroupId": group, "Topics": [{"Name": self.expand(topic), "Partitions": entries}]}

        def is_committed():
            response = self.state.wire.to_coordinator(GROUP_KEY, group, "OffsetCommit", 8, body)
            return not any(entry["ErrorCode"] for entry in response["Topics"][0]["Partitions"])

        self.state.retry(f"{group} has committed", is_committed)


def compare(scenario, new_run, jvm):
    """`new_run` returns a `Run` on a cluster in the initial state."""
    reference = list(_play(scenario, new_run(), jvm.run))
    ours = _play(scenario, new_run(), _run_our_tool, [state for _, _, state in reference])
    problems = []
    for (step, theirs, expected), (_, result, state) in zip(reference, ours, strict=True):
        found = []
        if theirs.returncode and not step.exit_code:
            found.append(f"Kafka's tool failed: {theirs.stdout}{theirs.stderr[:1000]}")
        if result.returncode != step.exit_code:
            found.append(f"ours exited with {result.returncode}: {result.stdout}{result.stderr}")
        if step.line.startswith("console-consumer") and _lines(result) != _lines(theirs):
            found.append(f"ours printed {_lines(result)}, and Kafka's {_lines(theirs)}")
        for name in sorted(expected.keys() | state.keys()):
            if state.get(name) != expected.get(name):
                found.append(f"{name}: ours {state.get(name)}, Kafka's {expected.get(name)}")
        problems += [f"{step.line}\n    {problem}" for problem in found]
    assert not problems, "\n".join(problems)


def _lines(result):
    return sorted(result.stdout.splitlines())


def _run_our_tool(tool, arguments, stdin):
    return run_program([Millrace().tools, f"kafka-{tool}", *arguments], stdin=stdin, check=False)


def _play(scenario, run, run_tool, expected_states=None):
    """Yields each step with its result and the state after it.

    Without `expected_states`, this is the reference run, which must have the declared effects.
    """
    try:
        for index, step in enumerate(scenario(run)):
            before = None if expected_states else run.state.read()
            tool, arguments = split_line(run.expand(step.line), run.cluster.nodes[1].address)
            result = run_tool(tool, arguments, step.stdin)
            if not step.is_stalled:
                wait_until("no replica is moving", lambda: not run.state.reassignments())
            if expected_states:
                state = _settle(run, expected_states[index].__eq__)
            else:
                state = _settle(run, before.__ne__ if step.has_effect else before.__eq__)
                output = result.stdout + result.stderr[:1000]
                assert (state != before) == step.has_effect, f"Kafka's {step}:\n{output}\n{state}"
            yield step, result, state
    finally:
        run.state.reset()


def _settle(run, is_expected):
    """Returns the first state that is expected and that repeats, or else the state at the end."""
    states = [None]

    def has_settled():
        states.append(run.state.read())
        return states[-1] == states[-2] and is_expected(states[-1])

    with suppress(TimeoutError):
        wait_until("the state settles", has_settled, SETTLE_S, interval_s=0.01)
    return states[-1]
