"""Loads the data of examples/sql as its README does."""

from harness.admin import Admin
from harness.clients import create_topic
from harness.installed import REPOSITORY
from harness.tables import decode
from harness.tools import run

EXAMPLES = REPOSITORY / "examples" / "sql"


def load(cluster, topic):
    """Pipes the generator's output into the console producer, and returns the rows."""
    create_topic(cluster, topic)
    lines = run([EXAMPLES / "generate.py", topic]).stdout
    run(Admin(cluster).command("kafka-console-producer.sh", "--topic", topic), stdin=lines)
    return [decode(line) for line in lines.splitlines()]
