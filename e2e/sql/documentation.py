"""Reads the commands in docs/stream-processing.md, so that tests can run them."""

import re

from harness.installed import REPOSITORY


def code_blocks(heading):
    """Returns the language and the text of each code block in a second-level section."""
    page = (REPOSITORY / "docs" / "stream-processing.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"^```(\w+)\n(.*?)\n```$", section, re.M | re.S)
