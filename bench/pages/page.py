"""Renders a results.json as a Markdown page with charts."""

import json

from ..common.tables import ratios, spread, table
from .chart import bar_chart
from .labels import CASES, CHARTS, RATIOS, SECTIONS, SUMMARY, SYSTEMS
from .overview import write_overview

INTRODUCTION = """\
# Full results of the comparison with Apache Kafka

`make bench LONG=1` measures these figures. See also the [overview](README.md), the
[method](benchmark.md) and [tuning](../operations/tuning.md)."""
SETUP = (
    "first with three brokers each (three replicas, `acks=all`, TLS, lz4, records of 1 KiB with "
    "keys, 30 partitions, two consumer groups; CPU is the total of all three), and from the "
    "section Producing on with one broker each"
)


def section_results(figures, prefix, measure):
    """Returns {case: {system: {round: value}}}, in the order of CASES and SYSTEMS."""
    cases = {}
    for case in CASES:
        for system in SYSTEMS:
            by_round = figures.get(case, {}).get(system, {}).get(measure)
            if by_round and case.startswith(prefix):
                cases.setdefault(case, {})[system] = by_round
    return cases


def summary_results(figures):
    """Returns {label: {system: {round: value}}} for the rows of SUMMARY that were measured."""
    return {
        f"{label}, {unit}": by_system
        for case, measure, label, unit in SUMMARY
        if (by_system := section_results(figures, case, measure).get(case))
    }


def comparison_table(results):
    """Renders {label: {system: {round: value}}} with a column for each system and each ratio."""
    systems = [system for system in SYSTEMS if any(system in row for row in results.values())]
    pairs = [(ours, theirs) for ours, theirs in RATIOS if ours in systems and theirs in systems]

    rows = []
    for label, row in results.items():
        columns = [row.get(system, {}) for system in systems]
        columns += [ratios(row.get(ours, {}), row.get(theirs, {})) for ours, theirs in pairs]
        rows.append([label, *(spread(column.values()) for column in columns)])

    ratio_titles = [f"{SYSTEMS[ours]} to {SYSTEMS[theirs]}" for ours, theirs in pairs]
    return table(["", *map(SYSTEMS.get, systems), *ratio_titles], rows)


def sections(data):
    """Yields the title and the results of each section, and its chart's file name or None."""
    for prefix, measure, title in SECTIONS:
        if cases := section_results(data["figures"], prefix, measure):
            name = f"{prefix}-{measure}"
            is_comparison = any(len(by_system) > 1 for by_system in cases.values())
            has_chart = is_comparison and name in CHARTS
            yield title, cases, f"{name}.svg" if has_chart else None


def paragraphs(data, has_charts):
    results = [result for case in data["figures"].values() for result in case.values()]
    rounds = {number for result in results for by_round in result.values() for number in by_round}
    loads = [load for result in results for load in result.get("load", {}).values()]
    if "note" in data:
        yield f"> {data['note']}"
    yield (
        f"Apache Kafka {data['kafka']} (heap {data['kafka_heap']}) and "
        f"Millrace {data['millrace']}, {SETUP},\n"
        f"on the same machine as the clients: {data['cores']} cores, {data['memory_gib']} GiB.\n"
        f"Rounds: up to {len(rounds)}, on {data['date']}, load average {spread(loads)}. Values "
        "are medians with ranges. Ratios are computed per round, and their median is shown."
    )
    if summary := summary_results(data["figures"]):
        yield f"## Summary\n\n{comparison_table(summary)}"
    for title, cases, chart in sections(data):
        yield f"## {title}"
        if has_charts and chart:
            yield f"![{title}]({chart})"
        yield comparison_table({CASES[case]: by_system for case, by_system in cases.items()})


def write_page(directory):
    data = json.loads((directory / "results.json").read_text())
    for title, cases, chart in sections(data):
        if chart:
            (directory / chart).write_text(bar_chart(title, cases))

    durability = "By default, Kafka acknowledges records before they are on disk, unlike Millrace."
    if any("kafka-synced" in case for case in data["figures"].values()):
        durability += " **Synced** Kafka (`flush.messages=1`) waits for the disk too."
    parts = [INTRODUCTION, durability, *paragraphs(data, has_charts=True)]
    (directory / "results.md").write_text("\n\n".join(parts) + "\n")

    write_overview(directory, data)
