"""Reads explained.toml, the list of Millrace's known differences from Apache Kafka."""

import re
import tomllib
from dataclasses import dataclass


@dataclass
class Explanation:
    tests: list[str]
    case: str
    difference: str
    reason: str
    is_used: bool = False


def load_explanations(directory):
    entries = tomllib.loads((directory / "explained.toml").read_text())["explained"]
    return [Explanation(**entry) for entry in entries]


def explain(explanations, case_name, difference):
    """Returns whether a difference is known, and marks the first matching entry as used."""
    for entry in explanations:
        if re.fullmatch(entry.case, case_name) and re.fullmatch(entry.difference, difference):
            entry.is_used = True
            return True
    return False
