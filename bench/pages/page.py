"""Renders a results.json as a Markdown page with charts."""

import json
from pathlib import Path
from statistics import median

from ..common.tables import format_number, ratios, spread, table
from .chart import bar_chart
from .labels import CASES, CHARTS, JAVA_RATIOS, PAGES, SECTIONS, SYSTEMS


def section_results(figures, prefix, measure):
    """Returns {case: {system: {round: value}}}, in the order of CASES and SYSTEMS."""
    cases = {}
    for case in CASES:
        for system in SYSTEMS:
            by_round = figures.get(case, {}).get(system, {}).get(measure)
            if by_round and case.startswith(prefix):
                cases.setdefault(case, {})[system] = by_round
    return cases


def millrace_to(system, by_system):
    return ratios(by_system.get("millrace", {}), by_system.get(system, {}))


def section_table(cases):
    systems = [system for system in SYSTEMS if any(system in case for case in cases.values())]
    others = [system for system in systems if system != "millrace"]
    rows = []
    for case, by_system in cases.items():
        columns = [by_system.get(system, {}) for system in systems]
        columns += [millrace_to(system, by_system) for system in others]
        rows.append([CASES[case], *(spread(column.values()) for column in columns)])
    ratio_titles = [f"Millrace to {SYSTEMS[system]}" for system in others]
    return table(["", *map(SYSTEMS.get, systems), *ratio_titles], rows)


def java_rows(figures, rounds):
    for case, measure, label in JAVA_RATIOS:
        if ratio := millrace_to("kafka", section_results(figures, case, measure).get(case, {})):
            cells = [format_number(ratio[number]) if number in ratio else "-" for number in rounds]
            yield label, *cells, format_number(median(ratio.values()))


def sections(data):
    """Yields the title and the results of each section, and its chart's file name or None."""
    for prefix, measure, title in SECTIONS:
        if cases := section_results(data["figures"], prefix, measure):
            name = f"{prefix}-{measure}"
            is_comparison = any(len(by_system) > 1 for by_system in cases.values())
            has_chart = is_comparison and (data["page"] == "cluster" or name in CHARTS)
            yield title, cases, f"{name}.svg" if has_chart else None


def paragraphs(data, has_charts):
    results = [result for case in data["figures"].values() for result in case.values()]
    numbers = {number for result in results for by_round in result.values() for number in by_round}
    rounds = sorted(numbers, key=int)
    loads = [load for result in results for load in result.get("load", {}).values()]
    _, _, setup = PAGES[data["page"]]
    if "note" in data:
        yield f"> {data['note']}"
    yield (
        f"Apache Kafka {data['kafka']} (heap {data['kafka_heap']}) and "
        f"Millrace {data['millrace']}, {setup},\n"
        f"on the same machine as the clients: {data['cores']} cores, {data['memory_gib']} GiB.\n"
        f"Rounds: {len(rounds)}, on {data['date']}, load average {spread(loads)}. Values are "
        "medians with ranges. Ratios are computed per round, and their median is shown."
    )
    if rows := list(java_rows(data["figures"], rounds)):
        header = ["Millrace to Kafka", *(f"round {number}" for number in rounds), "median"]
        yield f"## Apache Kafka's Java tools, by round\n\n{table(header, rows)}"
    for title, cases, chart in sections(data):
        yield f"## {title}"
        if has_charts and chart:
            yield f"![{title}]({chart})"
        yield section_table(cases)


def write_page(directory):
    data = json.loads((directory / "results.json").read_text())
    for title, cases, chart in sections(data):
        if chart:
            (directory / chart).write_text(bar_chart(title, cases))
    title, command, _ = PAGES[data["page"]]
    up = "../" if data["page"] else ""
    links = {"Tuning": "../operations/tuning.md", "Methodology": "benchmark.md"}
    links |= {PAGES[name][0]: Path(name, "README.md") for name in PAGES if name != data["page"]}
    navigation = ", ".join(f"[{text}]({up}{path})" for text, path in links.items())
    durability = "By default, Kafka acknowledges records before they are on disk, unlike Millrace."
    if any("kafka-synced" in case for case in data["figures"].values()):
        durability += " **Synced** Kafka (`flush.messages=1`) waits for the disk too."
    parts = [
        f"# {title}",
        f"`{command}` measures these figures. {navigation}",
        durability,
        *paragraphs(data, has_charts=True),
    ]
    if (failover := directory / "failover.md").exists():
        _title, body = failover.read_text().split("\n\n", 1)
        parts += ["## Failover", body.rstrip()]
    (directory / "README.md").write_text("\n\n".join(parts) + "\n")
