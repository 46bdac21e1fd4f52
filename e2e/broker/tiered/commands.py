"""Runs the `millrace` command beside a broker."""

import subprocess

from harness.clients import TIMEOUT_S
from harness.installed import REPOSITORY

GUIDE = (REPOSITORY / "docs" / "operations" / "tiered-storage.md").read_text()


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


def follow(node, command, cluster_id="", flag="", **options):
    """Runs a command of the guide, optionally with one more flag."""
    assert command in GUIDE, f"the guide does not contain `{command}`"
    arguments = command.removeprefix("millrace ").replace("<cluster id>", cluster_id)
    return millrace(node, f"{arguments} {flag}", **options)
