"""Each page works after those before it, with the topics and schemas that they have left."""

import pytest
from harness.installed import REPOSITORY
from harness.markdown import code_blocks

from .reader import Reader
from .steps import read_steps

# Each page with the section to follow, or None for all of it. List a new page in suites.toml too.
TUTORIALS = {
    REPOSITORY / "README.md": "Quickstart",
    REPOSITORY / "docs" / "getting-started" / "README.md": "Write and read a record",
    REPOSITORY / "docs" / "getting-started" / "first-application.md": None,
    REPOSITORY / "docs" / "guides" / "large-messages.md": None,
    REPOSITORY / "docs" / "guides" / "queues.md": None,
    REPOSITORY / "docs" / "operations" / "production.md": None,
    REPOSITORY / "docs" / "guides" / "rest-api.md": None,
    REPOSITORY / "docs" / "guides" / "schema-registry.md": None,
    REPOSITORY / "docs" / "guides" / "connect.md": "Copy data with Connect",
    REPOSITORY / "docs" / "guides" / "stream-processing.md": "Tutorial",
    REPOSITORY / "examples" / "sql" / "README.md": None,
    REPOSITORY / "examples" / "kafka-streams" / "README.md": None,
}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("page", TUTORIALS, ids=lambda page: str(page.relative_to(REPOSITORY)))
def test_commands_work_and_show_the_documented_output(shell_prefix, make_run, page):
    with Reader(shell_prefix) as reader:
        reader.follow(read_steps(code_blocks(page, TUTORIALS[page])))
