"""Runs the commands of docs/guides/undo.md. The suite kubernetes-topics has those for a KafkaTopic."""

import re

import pytest
from harness.installed import REPOSITORY
from harness.markdown import code_blocks
from harness.tools import run, script
from harness.topic_data import commit, committed

from .support import MILLRACE_ONLY, RECORDS, RETENTION, create_filled, delete, values

pytestmark = MILLRACE_ONLY
GUIDE = REPOSITORY / "docs" / "guides" / "undo.md"


@pytest.fixture
def follow(cluster, ctl):
    """Returns a function that runs one code block of a section, and checks its `# =>` lines."""
    *environment, _ = script(cluster.directory, "kafka-topics.sh")
    (ctl.directory / "bin").symlink_to(REPOSITORY / "bin")

    def follow(heading, block=0):
        text = code_blocks(GUIDE, heading)[block].text.replace("localhost:9092", cluster.bootstrap)
        for commands, expected in re.findall(r"(.+?)(?:^# => (.*?)\n|\Z)", text, re.M | re.S):
            shell = ctl.in_environment(*environment, "bash", "-euo", "pipefail", "-c", commands)
            assert expected in run(shell).stdout, commands

    return follow


@pytest.mark.quick
def test_deletion_and_reset_are_undone(cluster, ctl, follow):
    create_filled(cluster, "orders")
    commit(cluster, "billing", "orders", 2)

    follow("Undelete a topic")
    assert values(cluster, "orders") == RECORDS
    assert committed(cluster, "billing", "orders") == 2

    follow("Undo a reset, or the deletion of a group")
    assert len(ctl.saves("billing")) == 2
    assert committed(cluster, "billing", "orders") == 2

    delete(cluster, "orders")
    create_filled(cluster, "orders", [b"second"])
    follow("If the name is taken", block=0)
    assert (values(cluster, "orders-old"), values(cluster, "orders")) == (RECORDS, [b"second"])

    delete(cluster, "orders")
    create_filled(cluster, "orders", [b"third"])
    follow("If the name is taken", block=1)
    assert values(cluster, "orders") == [b"second"]


def test_topic_is_purged_and_the_retention_is_changed(cluster, ctl, follow):
    create_filled(cluster, "clicks")
    follow("Remove a topic at once")
    assert "no deleted topic clicks is kept" in ctl.error_of("topic undelete clicks")

    follow("Change how long topics are kept")
    assert "gone after 72h" in ctl.error_of("topic undelete clicks")
    ctl.run(f"cluster alter --unset {RETENTION} --yes")
