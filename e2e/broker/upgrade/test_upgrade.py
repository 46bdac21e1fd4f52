"""A rolling upgrade and rollback keeps the cluster available, and preserves all of its data."""

import json
import re
from contextlib import closing

import pytest
from harness import assert_stays, logs, wait_until
from harness.clients import create_topic
from harness.cluster import write_peer_secret
from harness.faults import BROKER_DOWN
from harness.program import Program
from harness.systems import Millrace
from harness.tools import run

from .versions import MillraceWithTestLevel, OldMillrace

pytestmark = pytest.mark.millrace_only("both versions are builds of Millrace")

TIMEOUT_S = 120
STATIC_RECORDS = 2000
STATIC_CONFIG = "retention.ms=987654321"
# A client has made progress when it has handled this many more records.
PROGRESS_RECORDS = 50


def command(cluster, line, bootstrap=None):
    """Returns the command for a tool of the current version."""
    return [Millrace().tools, *line.split(), "--bootstrap-server", bootstrap or cluster.bootstrap]


def tool(cluster, line):
    return run(command(cluster, line)).stdout


def parse_records(output):
    """Returns the (partition, offset, value) triples that a verifiable client sent or read."""
    # The last line may be incomplete.
    events = map(json.loads, output.split("\n")[:-1])
    return [
        (event["partition"], event["offset"], str(event["value"]))
        for event in events
        if event["name"] in ("producer_send_success", "record_data")
    ]


class VerifiableClient(Program):
    def __init__(self, cluster, role, options):
        line = f"kafka-verifiable-{role} --topic orders {options}"
        super().__init__(command(cluster, line), cluster.directory / role)
        self.role = role

    def records(self):
        self.assert_no_failure()
        return parse_records(self.output_path.read_text())

    def await_progress(self):
        goal = len(self.records()) + PROGRESS_RECORDS
        description = f"the {self.role} makes progress"
        wait_until(description, lambda: len(self.records()) > goal, TIMEOUT_S, interval_s=0.3)

    def has_no_send_error(self):
        return "producer_send_error" not in self.output_path.read_text()

    def close(self):
        self.kill()


@pytest.fixture
def cluster(start_cluster, old_version, tmp_path):
    settings = old_version.peer_secret_settings(write_peer_secret(tmp_path))
    cluster = start_cluster(system=old_version, nodes=3, settings=settings)
    create_topic(cluster, "orders", partitions=6)
    return cluster


@pytest.fixture
def producer(cluster):
    with closing(VerifiableClient(cluster, "producer", "--throughput 200")) as client:
        yield client


@pytest.fixture
def consumer(cluster):
    with closing(VerifiableClient(cluster, "consumer", "--group-id live --verbose")) as client:
        yield client


@pytest.fixture
def check_static_data(cluster):
    """Writes records, a topic setting and offsets, and returns a check that they are unchanged."""
    all_records = f"--topic static --max-messages {STATIC_RECORDS}"
    tool(cluster, f"kafka-topics --create --topic static --partitions 3 --config {STATIC_CONFIG}")
    tool(cluster, f"kafka-verifiable-producer {all_records}")
    tool(cluster, f"kafka-verifiable-consumer {all_records} --group-id static")

    def committed_offsets():
        table = tool(cluster, "kafka-consumer-groups --describe --offsets --group static")
        return dict(re.findall(r"^static +static +(\d+) +(\d+)", table, re.M))

    offsets = committed_offsets()
    assert sum(map(int, offsets.values())) == STATIC_RECORDS

    def check():
        assert committed_offsets() == offsets
        config = tool(cluster, "kafka-configs --describe --entity-type topics --entity-name static")
        assert STATIC_CONFIG in config
        values = tool(cluster, f"kafka-console-consumer {all_records} --from-beginning")
        assert len(set(values.split())) == STATIC_RECORDS

    return check


def await_in_sync(cluster):
    line, results = "kafka-topics --describe --under-replicated-partitions", {}

    def reports_in_sync(node):
        result = results[node.id] = run(command(cluster, line, node.address), check=False)
        return result.returncode == 0 and not result.stdout + result.stderr

    def is_in_sync():
        return all(map(reports_in_sync, cluster.nodes.values()))

    try:
        wait_until("all replicas are in sync", is_in_sync, TIMEOUT_S, interval_s=0.3)
    except TimeoutError:
        print(results)
        raise


def feature_levels(cluster):
    """Returns the highest supported level of millrace.version, and the finalized level."""
    result = run([*command(cluster, "kafka-features"), "describe"])
    pattern = r"millrace\.version .*MaxVersion: (\d+) +FinalizedVersionLevel: (\d+)"
    return tuple(map(int, re.search(pattern, result.stdout).groups()))


def finalize(cluster):
    """Finalizes the highest level of millrace.version, and returns it."""
    level, _ = feature_levels(cluster)
    run([*command(cluster, "kafka-features"), "upgrade", "--feature", f"millrace.version={level}"])
    wait_until("the level is finalized", lambda: feature_levels(cluster)[1] == level, TIMEOUT_S)
    return level


def start_with(version, node):
    """Starts a stopped node. The log check sees only the lines of the newer version."""
    logs.unwatch(node.checked_log)
    node.checked_log.read_new_lines()
    node.system = version
    node.start()


def check_acknowledged_records(cluster, producer, consumer):
    """Each record must be stored once at its offset, and the live consumer must have read it."""
    producer.process.terminate()
    producer.process.wait(TIMEOUT_S)
    acknowledged = set(parse_records(producer.output_path.read_text()))
    assert acknowledged
    description = "the live consumer has read every acknowledged record"
    wait_until(description, lambda: acknowledged <= set(consumer.records()), TIMEOUT_S, 0.3)
    options = f"--topic orders --group-id final --verbose --max-messages {len(acknowledged)}"
    stored = set(parse_records(tool(cluster, f"kafka-verifiable-consumer {options}")))
    assert not acknowledged - stored
    assert len({value for _, _, value in stored}) == len(stored), "records are duplicated"


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_upgrade_and_rollback_under_load(
    new_version, old_version, cluster, check_static_data, producer, consumer, is_long
):
    def restart(phase, version, node):
        print(f"{phase} of node {node.id}")
        node.stop()
        producer.await_progress()
        start_with(version, node)
        await_in_sync(cluster)
        producer.await_progress()
        consumer.await_progress()
        tool(cluster, f"kafka-topics --create --topic {phase}-{node.id} --partitions 3")
        await_in_sync(cluster)
        check_static_data()
        assert_stays("no send has failed", producer.has_no_send_error, 5 if is_long else 1)

    producer.await_progress()
    await_in_sync(cluster)
    _, old_level = feature_levels(cluster)
    phases = {"upgrade": new_version, "rollback": old_version, "retry": new_version}
    for phase, version in phases.items():
        for node in cluster.nodes.values():
            restart(phase, version, node)
        assert feature_levels(cluster)[1] == old_level, "only an administrator raises the level"
    # Equal levels promise equal formats, so the older version must then still be able to return.
    has_new_level = finalize(cluster) > old_level
    restart("finalized", new_version if has_new_level else old_version, cluster.nodes[1])
    check_acknowledged_records(cluster, producer, consumer)
    check_static_data()
    for node in cluster.nodes.values():
        node.stop()


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_finalizing_a_level_enables_its_record_and_ends_rollbacks(system, start_cluster, tmp_path):
    if system.programs.name in ("release", "dist"):
        pytest.skip("the test level needs a build with debug assertions")
    old = OldMillrace()
    new = MillraceWithTestLevel()
    settings = old.peer_secret_settings(write_peer_secret(tmp_path))
    cluster = start_cluster(system=old, nodes=3, settings=settings)
    level = feature_levels(cluster)[1] + 1
    raise_level = f"upgrade --feature millrace.version={level}".split()
    create = command(cluster, "kafka-topics --create --topic requires-test-level")

    def assert_rejected(arguments, reason):
        result = run(arguments, check=False)
        assert result.returncode != 0
        assert reason in result.stdout + result.stderr

    # The level cannot be finalized while any broker lacks it.
    for node in cluster.nodes.values():
        assert_rejected([*command(cluster, "kafka-features"), *raise_level], "cannot be set")
        node.stop()
        start_with(new, node)

    # The record needs the finalized level, and not only brokers that support it.
    assert_rejected(create, f"needs millrace.version level {level}")
    assert finalize(cluster) == level
    run(create)

    # A late rollback fails, and leaves the broker's data usable.
    node = cluster.nodes[1]
    node.stop()
    with pytest.raises(RuntimeError, match=f"requires millrace.version level {level}"):
        start_with(old, node)
    start_with(new, node)
    topics = run(command(cluster, "kafka-topics --list", node.address)).stdout
    assert "requires-test-level" in topics
