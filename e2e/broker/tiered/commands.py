"""Runs the `millrace` command beside a broker."""

import subprocess

from harness.clients import TIMEOUT_S
from harness.installed import REPOSITORY

GUIDES = REPOSITORY / "docs" / "operations"
RESTORE_CLUSTER = "millrace restore server.properties --cluster <cluster id>"
RESTORE_NEWEST_RECORDS = f"{RESTORE_CLUSTER} --at newest-records"
RESTORE_TOPIC = (
    "millrace restore server.properties --at newest-records --topic orders --as orders-restored"
)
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


def follow(node, command, cluster_id="", flag="", time="", **options):
    """Runs a command of a guide, optionally with one more flag."""
    guides = [GUIDES / name for name in ("backup.md", "recover.md", "tiered-storage.md")]
    assert any(command in guide.read_text() for guide in guides), f"no guide has `{command}`"
    arguments = command.removeprefix("millrace ").replace("<cluster id>", cluster_id)
    return millrace(node, f"{arguments.replace('<time>', time)} {flag}", **options)
