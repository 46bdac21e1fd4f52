"""Runs the `millrace` command beside a broker."""

import subprocess

from harness.clients import TIMEOUT_S
from harness.installed import REPOSITORY

GUIDES = REPOSITORY / "docs" / "operations"
RESTORE_CLUSTER = "millrace restore server.properties --cluster <cluster id>"
RESTORE_TOPIC = "millrace restore server.properties --topic orders --as orders-restored"
INCOMPLETE_COPY = "were missing when they were copied"


def millrace(node, arguments, succeeds=True):
    """Returns the standard output, or the standard error of a command that must fail."""
    result = subprocess.run(
        [node.system.broker, *arguments.split()],
        cwd=node.directory,
        capture_output=True,
        text=True,
        timeout=2 * TIMEOUT_S,
    )
    assert (result.returncode == 0) == succeeds, result.stdout + result.stderr
    return result.stdout if succeeds else result.stderr


def follow(node, command, cluster_id="", flag="", guide="tiered-storage.md", **options):
    """Runs a command of the guide, optionally with one more flag."""
    assert command in (GUIDES / guide).read_text(), f"{guide} does not contain `{command}`"
    arguments = command.removeprefix("millrace ").replace("<cluster id>", cluster_id)
    return millrace(node, f"{arguments} {flag}", **options)
