"""Prints and stores the results of a run.

A results.json describes the machine and the versions, and has its "figures" in the form
{case: {system: {measure: {round: value}}}}. An optional "note" appears at the top of its page.
"""

import json
import os
import re
import time

from harness import tools
from harness.installed import KAFKA_VERSION, REPOSITORY
from harness.systems import Millrace

from .page import paragraphs, write_page


def publish(run):
    """Prints the tables. With --out, also stores the results and their page."""
    data = collect(run) | ({"note": " ".join(run.notes)} if run.notes else {})
    print(*paragraphs(data, has_charts=False), sep="\n\n")
    if run.options.out:
        store(data, run.options.out)


def collect(run):
    figures = {}
    for case, system, measure in run.samples:
        rounds = run.by_round(case, system, measure).items()
        measures = figures.setdefault(case, {}).setdefault(system, {})
        measures[measure] = {str(number): round(float(value), 4) for number, value in rounds}
    commit = tools.run(["git", "-C", REPOSITORY, "describe", "--always", "--dirty"], check=False)
    return {
        "date": time.strftime("%Y-%m-%d"),
        # Cargo names the directory after the profile.
        "millrace": f"{commit.stdout.strip()} (`{Millrace().programs.name}`)",
        "kafka": KAFKA_VERSION,
        "kafka_heap": run.options.kafka_heap,
        "cores": os.cpu_count(),
        "memory_gib": round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / (1 << 30)),
        "figures": figures,
    }


def store(data, directory):
    directory.mkdir(parents=True, exist_ok=True)
    # The values of all rounds go on one line.
    text = re.sub(r"{[^{}]*}", lambda match: " ".join(match[0].split()), json.dumps(data, indent=1))
    (directory / "results.json").write_text(text + "\n")
    write_page(directory)
