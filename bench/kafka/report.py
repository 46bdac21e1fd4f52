"""Turns benchmark results into tables, a report page and charts.

report.py RESULTS KAFKA_VERSION KAFKA_HEAP [FOLDER]
    Prints the results of run.sh as tables, and any regressions against the published results. With
    FOLDER, also writes results.json, README.md and the charts there.
report.py FOLDER
    Regenerates README.md and the charts from FOLDER/results.json.
"""

import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path
from statistics import median

from chart import bars

ROOT = Path(__file__).resolve().parents[2]
PUBLISHED = ROOT / "docs" / "performance" / os.environ.get("PAGE", "") / "results.json"
PEERS = ("kafka", "millrace")

SYSTEMS = {
    "kafka": "Kafka",
    "kafka-synced": "Kafka, synced",
    "millrace": "Millrace",
}
CASES = {
    # One broker (run.sh).
    "produce-java": "Java client, 1 KiB, 100 partitions",
    "produce-rust": "our client, 1 KiB, 100 partitions",
    "produce-one": "our client, 1 KiB, 1 partition, default batches",
    "produce-small": "our client, 100 B, 100 partitions",
    "consume-java": "Java client, 100 partitions, just written",
    "consume-rust": "our client, 100 partitions, just written",
    "consume-one": "our client, 1 partition, just written",
    "consume-old": "our client, 100 partitions, old records",
    "consume-disk": "our client, 100 partitions, old records from disk",
    "latency-ack": "until acknowledged, 5,000 records/s",
    "latency-e2e": "until consumed, one record at a time",
    "start": "empty directory",
    "memory-fresh": "after the first record",
    "memory-peak": "peak while producing and consuming",
    # Three brokers (bench/replicated).
    "produce-1KiB-1": "1 KiB, 1 partition",
    "produce-1KiB-100": "1 KiB, 100 partitions",
    "produce-1KiB-1000": "1 KiB, 1,000 partitions",
    "produce-100B-1": "100 B, 1 partition",
    "produce-keyed-100": "100 B with keys, in batches of 1 KiB, 100 partitions",
    "produce-acks1-100": "1 KiB, 100 partitions, acks=1",
    "produce-gzip": "1 KiB, 100 partitions, gzip",
    "produce-snappy": "1 KiB, 100 partitions, snappy",
    "produce-lz4": "1 KiB, 100 partitions, lz4",
    "produce-zstd": "1 KiB, 100 partitions, zstd",
    "producers-10": "10 producers, 1 KiB, 100 partitions",
    "producers-100": "100 producers, 1 KiB, 100 partitions",
    "latency-5000": "1 KiB, 5,000 records/s, until acknowledged",
    "latency-peak-25": "1 KiB, 100 partitions, at 25 % of the peak",
    "latency-peak-50": "at 50 %",
    "latency-peak-75": "at 75 %",
    "latency-alone": "1 KiB, 1 partition, 5,000 records/s",
    "latency-beside": "the same, while a consumer reads another topic from disk",
    "consume-100": "1 KiB, 100 partitions, just written",
    "consume-100-cold": "1 KiB, 100 partitions, from disk",
    "consume-20": "20 consumers of the same records",
    **{
        f"rebalance-{protocol}-{step}": f"{protocol}: {text}"
        for protocol in ("range", "consumer")
        for step, text in (
            ("start", "all start together"),
            ("leave", "one leaves"),
            ("join", "one joins"),
        )
    },
    "away": "after missing 300 MB on 100 partitions",
}
# Each section is (case name prefix, measure, title).
SECTIONS = (
    ("produce", "mib", "Producing, MiB/s"),
    ("produce", "cpu", "Broker CPU while producing, seconds per GB"),
    ("produce", "written", "Written to the device, bytes per byte acknowledged"),
    ("latency", "mean-us", "Latency, mean, µs"),
    ("latency", "p50-us", "Latency, median, µs"),
    ("latency", "p99-us", "Latency, 99th percentile, µs"),
    ("latency", "p999-us", "Latency, 99.9th percentile, µs"),
    ("latency", "mean", "Latency, mean, ms"),
    ("latency", "p99", "Latency, 99th percentile, ms"),
    ("consume", "mib", "Consuming, MiB/s"),
    ("consume", "cpu", "Broker CPU while consuming, seconds per GB"),
    ("rebalance", "ms", "Rebalance time for ten consumers and 900 partitions, ms"),
    ("start", "ms", "Startup time until the first acknowledged record, ms"),
    ("away", "ms", "Time for a restarted broker to get back in sync, ms"),
    ("memory", "rss", "Broker memory (RSS), MiB"),
)
HIGHER_IS_BETTER = "mib"
# The sections of the one-broker page that have a chart. On the cluster page, every section has one.
ONE_BROKER_CHARTS = {"produce-mib", "produce-cpu", "consume-mib", "consume-cpu", "latency-p99-us"}
# The rows of the table of ratios by round, as (case, measure, label).
JAVA_RATIOS = (
    ("produce-java", "mib", "produce throughput"),
    ("produce-java", "cpu", "broker CPU for producing"),
    ("consume-java", "mib", "consume throughput"),
    ("consume-java", "cpu", "broker CPU for consuming"),
)
# Maps each output folder to (title, the command that writes it, the cluster setup).
PAGES = {
    "": ("Comparison with Apache Kafka", "make bench", "one broker each in the steady state"),
    "cluster": (
        "Three-broker clusters compared with Apache Kafka",
        "make bench-cluster",
        "three brokers each (three replicas, `acks=all`; CPU is the total of all three)",
    ),
}
# Markdown files that other benchmarks write into a page's folder, with their section titles.
EXTRA_SECTIONS = {"failover": "Failover"}
# A ratio must worsen by at least this fraction to count as a regression, even if it varied little.
MIN_REGRESSION = 0.1


def format_number(value):
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def spread(values):
    """Formats the values as `median (min to max)`."""
    values = list(values)
    if not values:
        return "-"
    middle = format_number(median(values))
    return (
        middle
        if len(values) == 1
        else f"{middle} ({format_number(min(values))} to {format_number(max(values))})"
    )


def ratios(values, baseline):
    """Returns the ratio for each round. Both arguments are {round: value}."""
    return [values[r] / baseline[r] for r in values.keys() & baseline.keys() if baseline[r] > 0]


def row(cells):
    return "| " + " | ".join(cells) + " |"


def load_results(path, version, heap):
    """Returns {case: {system: {measure: {round: value}}}} together with the test environment."""
    results = {}
    with open(path, encoding="utf-8") as lines:
        for line in lines:
            round_, system, case, measure, value = line.rstrip("\n").split("\t")
            results.setdefault(case, {}).setdefault(system, {}).setdefault(measure, {})[round_] = (
                float(value)
            )
    commit = subprocess.run(
        ["git", "-C", ROOT, "describe", "--always", "--dirty"],
        capture_output=True,
        text=True,
        check=False,
    ).stdout.strip()
    with open("/proc/meminfo", encoding="ascii") as meminfo:
        memory_gib = round(int(meminfo.readline().split()[1]) / (1 << 20))
    return {
        "page": os.environ.get("PAGE", ""),
        "date": time.strftime("%Y-%m-%d"),
        "millrace": commit,
        "kafka": version,
        "kafka_heap": heap,
        "cores": os.cpu_count(),
        "memory_gib": memory_gib,
        "figures": results,
    }


def section_results(results, prefix, measure):
    """Returns {case: {system: {round: value}}}, in the order of CASES and SYSTEMS."""
    cases = {}
    for case in CASES:
        by_key = results.get(case, {}) if case.startswith(prefix) else {}
        if selected := {
            system: by_key[system][measure]
            for system in SYSTEMS
            if measure in by_key.get(system, {})
        }:
            cases[case] = selected
    return cases


def table(cases):
    systems = [system for system in SYSTEMS if any(system in by_key for by_key in cases.values())]
    others = [system for system in systems if system != "millrace"]
    yield row(
        [
            "",
            *(SYSTEMS[system] for system in systems),
            *(f"Millrace to {SYSTEMS[system]}" for system in others),
        ]
    )
    yield "|---" * (1 + len(systems) + len(others)) + "|"
    for case, by_key in cases.items():
        values = [spread(by_key.get(system, {}).values()) for system in systems]
        yield row(
            [
                CASES[case],
                *values,
                *(
                    spread(ratios(by_key.get("millrace", {}), by_key.get(system, {})))
                    for system in others
                ),
            ]
        )


def java_ratio_table(results):
    """Returns the lines of a table of Millrace's ratio to Kafka in each round of the Java cases."""
    rows = {}
    for case, measure, label in JAVA_RATIOS:
        kafka, millrace = (results.get(case, {}).get(peer, {}).get(measure, {}) for peer in PEERS)
        if by_round := {r: millrace[r] / kafka[r] for r in millrace if kafka.get(r)}:
            rows[label] = by_round
    if not rows:
        return []
    rounds = sorted({r for by_round in rows.values() for r in by_round}, key=int)
    lines = [
        row(["Millrace to Kafka", *(f"round {r}" for r in rounds), "median"]),
        "|---" * (len(rounds) + 2) + "|",
    ]
    for label, by_round in rows.items():
        cells = (format_number(by_round[r]) if r in by_round else "-" for r in rounds)
        lines.append(row([label, *cells, format_number(median(by_round.values()))]))
    return lines


def chart_file(data, prefix, measure):
    """Returns the file name of a section's chart, or None if the section has no chart."""
    name = f"{prefix}-{measure}"
    return f"{name}.svg" if data["page"] or name in ONE_BROKER_CHARTS else None


def page(data, has_charts):
    results = data["figures"]
    measures = [measures for by_key in results.values() for measures in by_key.values()]
    rounds = len({r for by_key in measures for by_round in by_key.values() for r in by_round})
    loads = [load for by_key in measures for load in by_key.get("load", {}).values()]
    yield f"Apache Kafka {data['kafka']} (heap {data['kafka_heap']}) and Millrace {data['millrace']}, {PAGES[data['page']][2]},"
    yield f"on the same machine as the clients: {data['cores']} cores, {data['memory_gib']} GiB."
    yield f"Rounds: {rounds}, on {data['date']}, load average {spread(loads)}. Values are medians with ranges. Ratios are computed per round, and their median is shown."
    if lines := java_ratio_table(results):
        yield "\n## Apache Kafka's Java tools, by round\n"
        yield from lines
    for prefix, measure, title in SECTIONS:
        if cases := section_results(results, prefix, measure):
            yield f"\n## {title}\n"
            if has_charts and (chart := chart_file(data, prefix, measure)):
                yield f"![{title}]({chart})\n"
            yield from table(cases)


def write(folder):
    data = json.loads((folder / "results.json").read_text(encoding="utf-8"))
    for prefix, measure, title in SECTIONS:
        chart = chart_file(data, prefix, measure)
        if chart and (cases := section_results(data["figures"], prefix, measure)):
            groups = [
                (
                    CASES[case],
                    [
                        (system, SYSTEMS[system], median(by_key[system].values()))
                        for system in by_key
                    ],
                )
                for case, by_key in cases.items()
            ]
            (folder / chart).write_text(bars(title, groups, format_number), encoding="utf-8")
    with open(folder / "README.md", "w", encoding="utf-8") as out:
        title, command, _ = PAGES[data["page"]]
        up = "../" if data["page"] else ""
        others = ", ".join(
            f"[{other[0]}]({up}{Path(name, 'README.md')})"
            for name, other in PAGES.items()
            if name != data["page"]
        )
        print(
            f"# {title}\n\n`{command}` generates this page. [Tuning]({up}tuning.md), [Methodology]({up}../benchmark.md), {others}\n",
            file=out,
        )
        print(
            "By default, Kafka acknowledges records before they are on disk. **Synced** Kafka (`flush.messages=1`) acknowledges them afterward, as Millrace always does.\n",
            file=out,
        )
        print(*page(data, has_charts=True), sep="\n", file=out)
        for name, title in EXTRA_SECTIONS.items():
            if (section_file := folder / f"{name}.md").exists():
                print(
                    f"\n## {title}\n\n{section_file.read_text(encoding='utf-8').rstrip()}", file=out
                )


def regressions(new, old):
    """Yields cases where Millrace's ratio to another system worsened by more than its old range."""
    for prefix, measure, title in SECTIONS:
        before = section_results(old["figures"], prefix, measure)
        for case, by_key in section_results(new["figures"], prefix, measure).items():
            for system in by_key:
                if system == "millrace":
                    continue
                now, then = (
                    ratios(by_system.get("millrace", {}), by_system.get(system, {}))
                    for by_system in (by_key, before.get(case, {}))
                )
                if not now or not then:
                    continue
                loss = (
                    median(then) - median(now)
                    if measure == HIGHER_IS_BETTER
                    else median(now) - median(then)
                )
                if loss > max(max(then) - min(then), MIN_REGRESSION * median(then)):
                    yield f"{title}: {CASES[case]}: {spread(now)} of {SYSTEMS[system]}, was {spread(then)}"


def main():
    if len(sys.argv) == 2:
        return write(Path(sys.argv[1]))
    data = load_results(*sys.argv[1:4])
    print(*page(data, has_charts=False), sep="\n")
    if PUBLISHED.exists() and any("kafka" in by_key for by_key in data["figures"].values()):
        old = json.loads(PUBLISHED.read_text(encoding="utf-8"))
        found = list(regressions(data, old))
        print(
            f"\nRegressions since {old['date']} ({old['millrace']}) that exceed the variation of that run:",
            *found or ["none"],
            sep="\n- ",
        )
    if len(sys.argv) > 4:
        folder = Path(sys.argv[4])
        folder.mkdir(parents=True, exist_ok=True)
        # Put the values of all rounds on one line.
        text = re.sub(
            r"{[^{}]*}", lambda rounds: " ".join(rounds.group().split()), json.dumps(data, indent=1)
        )
        (folder / "results.json").write_text(text + "\n", encoding="utf-8")
        write(folder)


if __name__ == "__main__":
    main()
