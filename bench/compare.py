"""Compares builds of Millrace in alternating runs of one case of the benchmark `standard`.

Each build is a directory with the programs millrace and millrace-tools. The first build is the
baseline, and also supplies the clients. Name a directory twice to see the machine's noise.
"""

import os
from pathlib import Path

from . import broker, production
from .common.options import SCALE, rounds
from .common.tables import ratios, spread, table
from .pages.labels import SECTIONS

CASES = [*production.CASES, *broker.CASES]
OPTIONS = [
    ("case", {"choices": CASES, "metavar": "CASE", "help": "one of %(choices)s"}),
    ("builds", {"type": Path, "nargs": "+", "metavar": "DIRECTORY", "help": "the builds"}),
    rounds(4),
    SCALE,
]


def rows(run, case):
    """Yields each measure of a case: its values for each build, and their ratios to the first."""
    for prefix, measure, title in SECTIONS:
        columns = [run.by_round(case, build, measure) for build in run.builds]
        if case.startswith(prefix) and any(columns):
            columns += [ratios(column, columns[0]) for column in columns[1:]]
            yield title, *(spread(column.values()) for column in columns)


def main(run):
    case = run.options.case
    for number, directory in enumerate(run.options.builds, 1):
        run.builds[f"{number}:{directory.name}"] = directory.resolve()
    baseline, *others = run.builds
    os.environ["PROGRAMS"] = str(run.builds[baseline])

    part = production if case in production.CASES else broker
    part.measure(run, list(run.builds), [case])

    print("Values are medians with ranges. Ratios are computed per round.", *run.notes, end="\n\n")
    header = [case, *run.builds, *(f"{build} to {baseline}" for build in others)]
    memory_case = "memory-cluster" if part is production else "memory-peak"
    print(table(header, [*rows(run, case), *rows(run, memory_case)]))
