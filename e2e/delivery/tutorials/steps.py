"""Turns the code blocks of a page into the steps that a reader takes."""

import re
from dataclasses import dataclass, field

UNTIL_CTRL_C, KEEPS_RUNNING, EVENTUALLY = "until Ctrl-C", "keeps running", "eventually"
OUTPUT_PREFIX = "# => "


@dataclass
class Step:
    """A shell command or a SQL statement."""

    language: str
    text: str
    marker: str = ""
    # A regular expression for each line of the documented output.
    output: list = field(default_factory=list)


def read_steps(blocks):
    steps, is_skipped = [], False
    for block in blocks:
        if block.language == "text":
            if not is_skipped:
                steps[-1].output += [_pattern(line) for line in block.text.splitlines()]
            continue
        is_skipped = block.marker.startswith("skip, ") or block.language not in ("sh", "sql")
        if is_skipped:
            continue
        assert block.marker in ("", UNTIL_CTRL_C, KEEPS_RUNNING, EVENTUALLY), block.marker
        added = _commands(block.text) if block.language == "sh" else [Step("sql", block.text)]
        for step in added if block.marker == EVENTUALLY else added[-1:]:
            step.marker = block.marker
        steps += added
    assert steps, "the page has nothing to run"
    for step in steps:
        assert step.output or step.marker != UNTIL_CTRL_C, f"document the output of {step.text}"
    return steps


def _commands(text):
    commands = []
    for line in text.splitlines(keepends=True):
        if line.startswith(OUTPUT_PREFIX):
            commands[-1].output.append(_pattern(line.removeprefix(OUTPUT_PREFIX)))
        elif line.startswith(" "):
            commands[-1].text += line
        elif line.strip() and not line.startswith("#"):
            commands.append(Step("sh", line))
    return commands


def _pattern(line):
    """Matches a whole line, so that a word in a warning does not pass for the output."""
    return "^" + ".*".join(map(re.escape, line.strip().split("..."))) + "$"
