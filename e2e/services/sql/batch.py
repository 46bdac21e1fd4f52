"""Groups and windows over complete lists of rows, as the reference for Flink's results.

A row is a dictionary with its event time in "ts".
"""

from collections import Counter, defaultdict
from datetime import datetime, timedelta

EPOCH = datetime(1970, 1, 1)
START = datetime(2026, 1, 1)
SECOND = timedelta(seconds=1)
MINUTE = timedelta(minutes=1)


def groups(rows, column):
    """Maps each value of a column to its rows, in the order of their event times."""
    result = defaultdict(list)
    for row in sorted(rows, key=lambda row: row["ts"]):
        result[row[column]].append(row)
    return result


def windows(rows, column, size, slide=None):
    """Maps (value of the column, window start) to rows. Without `slide`, the windows tumble."""
    slide = slide or size
    result = defaultdict(list)
    for row in rows:
        start = row["ts"] - (row["ts"] - EPOCH) % slide
        while row["ts"] < start + size:
            result[row[column], start].append(row)
            start -= slide
    return result


def sessions(rows, column, gap):
    """Returns the rows of each session. Rows that are exactly `gap` apart share a session."""
    result = []
    for first, *others in groups(rows, column).values():
        result.append([first])
        for row in others:
            if row["ts"] - result[-1][-1]["ts"] > gap:
                result.append([])
            result[-1].append(row)
    return result


def difference(actual, expected):
    """Describes how two lists of rows differ apart from their order, or returns None."""
    assert expected, "the input must produce a result"
    missing, surplus = Counter(expected) - Counter(actual), Counter(actual) - Counter(expected)
    if not missing and not surplus:
        return None
    return (
        f"of {len(expected)} rows, {missing.total()} are missing, such as {list(missing)[:3]}, "
        f"and {surplus.total()} are surplus, such as {list(surplus)[:3]}"
    )
