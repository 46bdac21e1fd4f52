"""Follows the runbook MillraceDiskFull with one, two and three full disks, without a restart."""

import itertools
import re

import pytest
from harness import wait_until
from harness.installed import REPOSITORY
from harness.markdown import code_blocks
from harness.metrics import metric
from harness.topic_data import commit

from .health import millracectl, wait_for_finding, wait_until_healthy
from .volumes import (
    MAX_UNACKNOWLEDGED_RECORDS,
    MIB,
    SIZES_MIB,
    WARNINGS,
    VolumeCluster,
    Writer,
    fill_with_records,
    is_full,
    keep_filling,
    wait_until_freed,
)

pytestmark = [
    pytest.mark.millrace_only("Apache Kafka takes a full log directory offline"),
    pytest.mark.expect_warnings(*WARNINGS),
]

RUNBOOKS = REPOSITORY / "docs" / "operations" / "runbooks.md"
PAUSED_REPLICAS = "millrace_directory_paused_replicas"

# The other process keeps its file, so deleting these records must free `millrace.min.free.bytes`,
# refill the reserve, and leave room for the records that a paused replica has missed.
OLD_BYTES = 450 * MIB
ROOMY_SIZES_MIB = (1500, 1400, 1300)

# The brief form has each remedy and each file system with both causes.
BRIEF_CASES = [
    (1, "producers", "trim", "ext4"),
    (2, "producers", "alter", "xfs"),
    (3, "producers", "delete", "ext4"),
    (1, "process", "delete", "xfs"),
    (2, "process", "trim", "ext4"),
    (3, "process", "alter", "xfs"),
]
CASES = [
    pytest.param(*case, marks=() if case in BRIEF_CASES else pytest.mark.long)
    for case in itertools.product(
        (1, 2, 3), ("producers", "process"), ("alter", "trim", "delete"), ("ext4", "xfs")
    )
]


def runbook_commands(part):
    """Returns the arguments of the millracectl commands in one code block of the runbook."""
    (block,) = [block for block in code_blocks(RUNBOOKS) if block.marker == f"disk-full {part}"]
    commands = re.findall(r"^millracectl (.*?) *(?:#.*)?$", block.text, re.M)
    assert len(commands) == len(block.text.splitlines()), f"cannot run all of:\n{block.text}"
    return commands


def fill_by_producers(cluster, clicks, nodes):
    """Returns the writers of the topics that fill the disks."""
    fill_with_records(clicks, nodes)

    # Replicated records stop at the second full disk, and a paused follower may have some room
    # left. Partitions with one replica take the rest.
    views = Writer(cluster, "views", [[node.id] for node in nodes])
    views.write_until(
        "the disks stay full", lambda: views.is_stalled() and all(map(is_full, nodes))
    )
    views.flush()
    return [clicks, views]


def fill_by_another_process(cluster, clicks, nodes):
    """Takes the last byte of each disk while writes are in flight, which leaves some uncommitted."""
    clicks.write_bytes(OLD_BYTES)
    for node in nodes:
        cluster.disks[node.id].fill()

    clicks.is_old = False
    clicks.send(MAX_UNACKNOWLEDGED_RECORDS)
    keep_filling(cluster, nodes)
    clicks.flush()
    keep_filling(cluster, nodes)
    return [clicks]


def diagnose(ctl, nodes):
    health, describe_broker, list_topics = runbook_commands("diagnosis")
    assert str(ctl.directory / "node-1") in ctl.run(describe_broker).stdout
    assert "clicks" in ctl.run(list_topics).stdout

    for node in nodes:
        directory = re.escape(str(node.settings["log.dirs"]))
        assert wait_for_finding(ctl, f"(?=.*{directory}).*is full")["severity"] == "degraded"
    if len(nodes) == 1:
        wait_for_finding(ctl, "paused")
        wait_until("replicas are paused", lambda: metric(nodes[0], PAUSED_REPLICAS))
    else:
        finding = wait_for_finding(ctl, "(?=.*clicks).*reject producers")
        assert finding["severity"] == "unavailable"
    assert "is full" in ctl.run(health, code=1).stdout


def apply_remedy(ctl, remedy, topic):
    (command,) = [line for line in runbook_commands("remedies") if line.split()[1] == remedy]
    command = f"{command.replace('clicks', topic)} --yes"
    if remedy != "trim":
        ctl.run(command)
        return

    def is_trimmed():
        # DeleteRecords may time out behind uncommitted records, and the runbook says to repeat it.
        result = ctl.attempt(f"{command} --timeout 5s")
        print(result.stdout, result.stderr)
        return result.returncode == 0

    wait_until(f"{topic} is trimmed", is_trimmed, interval_s=0.5)


@pytest.mark.parametrize(("full_disks", "cause", "remedy", "file_system"), CASES)
def test_runbook_frees_every_disk(start_cluster, full_disks, cause, remedy, file_system):
    sizes_mib = SIZES_MIB[full_disks] if cause == "producers" else ROOMY_SIZES_MIB
    cluster = start_cluster(VolumeCluster, sizes_mib=sizes_mib, file_system=file_system)
    ctl, full_nodes = millracectl(cluster), cluster.smallest(full_disks)
    clicks, orders = Writer(cluster, "clicks"), Writer(cluster, "orders", value_bytes=100)
    orders.is_old = False
    orders.write_to_each_partition()
    commit(cluster, "earlier-readers", "orders", 0)

    fill = fill_by_producers if cause == "producers" else fill_by_another_process
    large_topics = fill(cluster, clicks, full_nodes)

    # The impact is as the runbook describes it.
    if full_disks == 1:
        orders.write_to_each_partition()
    else:
        clicks.assert_refused()
        orders.assert_refused()
    orders.assert_group_reads_and_commits("readers")
    diagnose(ctl, full_nodes)

    for writer in large_topics:
        apply_remedy(ctl, remedy, writer.topic)
    remaining = [orders] if remedy == "delete" else [orders, *large_topics]
    wait_until_freed(cluster, [writer.topic for writer in remaining])

    for writer in remaining:
        writer.is_old = False
        writer.write_to_each_partition()
        writer.assert_only_old_records_are_deleted()
    wait_until_healthy(ctl)
    nodes = cluster.nodes.values()
    wait_until(
        "no replica is paused", lambda: not any(metric(node, PAUSED_REPLICAS) for node in nodes)
    )
