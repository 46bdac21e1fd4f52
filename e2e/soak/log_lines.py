"""Usage: log_lines.py SERVER_LOG EXPLAINED

Fails if the broker's log has a WARN or ERROR line that the file EXPLAINED does not list. Each line
of EXPLAINED has a regular expression, " | " and a reason. Empty lines and comments (#) are ignored.
"""

import json
import os
import re
import sys
from collections import Counter

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "clients"))
from statements import end, states

MAX_SHOWN = 10


def explanations(path):
    with open(path) as lines:
        for line in map(str.strip, lines):
            if line and not line.startswith("#"):
                pattern, separator, reason = line.partition(" | ")
                if not separator or not reason.strip():
                    raise SystemExit(f"{path}: `{line}` has no reason; expected PATTERN | REASON")
                yield re.compile(pattern)


def is_warning_or_error(line):
    """A line that is not a JSON log entry, such as a panic message, counts as an error."""
    try:
        return json.loads(line)["level"] in ("WARN", "ERROR")
    except (ValueError, KeyError, TypeError):
        return bool(line.strip())


@states("every WARN and ERROR in the broker's log is explained")
def _():
    explained = list(explanations(sys.argv[2]))
    unexplained = Counter()
    with open(sys.argv[1], errors="replace") as log:
        for line in log:
            if is_warning_or_error(line) and not any(pattern.search(line) for pattern in explained):
                unexplained[line.rstrip()] += 1
    for line in list(unexplained)[:MAX_SHOWN]:
        print("   ", line)
    if unexplained:
        raise AssertionError(
            f"{sum(unexplained.values())} unexplained lines; the first "
            f"{min(MAX_SHOWN, len(unexplained))} are shown above"
        )


end()
