"""report.py RESULTS KAFKA_VERSION KAFKA_HEAP [FOLDER]: the figures of run.sh, as tables to standard output, and what is worse than PUBLISHED. With FOLDER they go to
its results.json as well, and a page and charts beside it.
report.py FOLDER: writes the page and the charts anew from its results.json."""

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
    "file": "a plain file",
}
CASES = {
    "produce-1KiB-1": "1 KiB, 1 partition",
    "produce-1KiB-100": "1 KiB, 100 partitions",
    "produce-1KiB-1000": "1 KiB, 1,000 partitions",
    "produce-100B-1": "100 B, 1 partition",
    "produce-100B-100": "100 B, 100 partitions",
    "produce-keyed-100": "100 B with keys, in batches of 1 KiB, 100 partitions",
    "produce-1KiB-1-java": "1 KiB, 1 partition, Kafka's Java client",
    "produce-peak": "1 KiB, 100 partitions",
    "produce-acks1-1": "1 KiB, 1 partition, acks=1",
    "produce-acks1-100": "1 KiB, 100 partitions, acks=1",
    "produce-gzip": "1 KiB, 100 partitions, gzip",
    "produce-snappy": "1 KiB, 100 partitions, snappy",
    "produce-lz4": "1 KiB, 100 partitions, lz4",
    "produce-zstd": "1 KiB, 100 partitions, zstd",
    "producers-10": "10 producers, 1 KiB, 100 partitions",
    "producers-100": "100 producers",
    "produce-sustained": "half a minute, the last 2 GB are kept",
    "latency-5000": "1 KiB, 5,000 a second, until acknowledged",
    "latency-one": "100 B, one at a time, until consumed",
    "latency-peak-25": "1 KiB, 100 partitions, at 25 % of the peak",
    "latency-peak-50": "at 50 %",
    "latency-peak-75": "at 75 %",
    "latency-peak-25-consumed": "until consumed, at 25 %",
    "latency-peak-50-consumed": "until consumed, at 50 %",
    "latency-peak-75-consumed": "until consumed, at 75 %",
    "latency-long": "100,000 a second for 18 s: with records moving out of the log",
    "latency-long-consumed": "the same, until consumed",
    "latency-alone": "1 KiB, 1 partition, 5,000 a second",
    "latency-beside": "the same beside a consumer that reads another topic from the disk",
    "latency-deleting": "1 KiB, 1 partition, 5,000 a second, as retention drops 5 GB of another topic",
    "consume-warm": "1 KiB, 1 partition, just written",
    "consume-cold": "1 KiB, 1 partition, from the disk",
    "consume-100": "1 KiB, 100 partitions, just written",
    "consume-100-cold": "1 KiB, 100 partitions, from the disk",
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
    "start": "empty directory",
    "start-full": "10 GB on 100 partitions",
    "topic-made": "made, and all of them led",
    "topic-gone": "deleted",
    "idle-1000": "1,000 partitions",
    "idle-10000": "10,000 partitions",
    "away": "300 MB were written to 100 partitions meanwhile",
    "memory-fresh": "after the first record",
    "memory-peak": "at its peak, producing and consuming",
    "memory-idle-1000": "with 1,000 idle partitions",
    "memory-idle-10000": "with 10,000",
}
# What the name of a case begins with, what is measured of it, and the title.
SECTIONS = (
    ("produce", "mib", "Producing, MiB/s"),
    ("produce", "cpu", "CPU of the broker while producing, seconds per GB"),
    ("produce", "written", "Written to the device, bytes per byte acknowledged"),
    ("latency", "mean", "Latency, mean, ms"),
    ("latency", "p99", "Latency, 99th percentile, ms"),
    ("consume", "mib", "Consuming, MiB/s"),
    ("consume", "cpu", "CPU of the broker while consuming, seconds per GB"),
    ("rebalance", "ms", "Ten consumers of 900 partitions, until each has its share, ms"),
    ("start", "ms", "From the start to the first acknowledged record, ms"),
    ("topic", "ms", "1,000 topics at once, ms"),
    ("away", "ms", "From the start of a broker that was away until it is in sync, ms"),
    ("idle", "core", "CPU of the broker when nothing happens, percent of a core"),
    ("memory", "rss", "Memory of the broker (RSS), MiB"),
)
MORE_IS_BETTER = "mib"
# By folder: title, what writes the page, and how many brokers it is about.
PAGES = {
    "": ("Beside Apache Kafka", "make bench", "one broker each"),
    "latency": ("Latency beside Apache Kafka", "make bench-latency", "one broker each"),
    "more": ("More beside Apache Kafka", "make bench-more", "one broker each"),
    "cluster": (
        "Three brokers beside three of Apache Kafka",
        "make bench-cluster",
        "three brokers each (three replicas, `acks=all`; CPU is that of all three)",
    ),
}
# What other benchmarks have printed into a page's folder.
PRINTED = {"failover": "Failover", "groups": "Consumer groups"}
# Less than this part of a ratio is nothing to tell of, however narrow its range was.
NOTABLE = 0.1


def number(value):
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def spread(values):
    """`median (least to most)`"""
    values = list(values)
    if not values:
        return "-"
    middle = number(median(values))
    return (
        middle if len(values) == 1 else f"{middle} ({number(min(values))} to {number(max(values))})"
    )


def ratios(of, to):
    """Each within one round; both are {round: value}."""
    return [of[r] / to[r] for r in of.keys() & to.keys() if to[r] > 0]


def row(cells):
    return "| " + " | ".join(cells) + " |"


def gathered(results, version, heap):
    """{case: {system: {measure: {round: value}}}}, and what they were measured with."""
    figures = {}
    with open(results, encoding="utf-8") as lines:
        for line in lines:
            round_, system, case, measure, value = line.rstrip("\n").split("\t")
            figures.setdefault(case, {}).setdefault(system, {}).setdefault(measure, {})[round_] = (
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
        "figures": figures,
    }


def of_section(figures, prefix, measure):
    """{case: {system: {round: value}}}, in the order of CASES and SYSTEMS."""
    cases = {}
    for case in CASES:
        of = figures.get(case, {}) if case.startswith(prefix) else {}
        if some := {
            system: of[system][measure] for system in SYSTEMS if measure in of.get(system, {})
        }:
            cases[case] = some
    return cases


def table(cases):
    systems = [system for system in SYSTEMS if any(system in of for of in cases.values())]
    others = [system for system in systems if system != "millrace"]
    yield row(
        [
            "",
            *(SYSTEMS[system] for system in systems),
            *(f"Millrace to {SYSTEMS[system]}" for system in others),
        ]
    )
    yield "|---" * (1 + len(systems) + len(others)) + "|"
    for case, of in cases.items():
        values = [spread(of.get(system, {}).values()) for system in systems]
        yield row(
            [
                CASES[case],
                *values,
                *(spread(ratios(of.get("millrace", {}), of.get(system, {}))) for system in others),
            ]
        )


def page(data, has_charts):
    figures = data["figures"]
    measures = [measures for of in figures.values() for measures in of.values()]
    rounds = len({r for of in measures for by_round in of.values() for r in by_round})
    loads = [load for of in measures for load in of.get("load", {}).values()]
    yield f"Apache Kafka {data['kafka']} (heap {data['kafka_heap']}) and Millrace {data['millrace']}, {PAGES[data['page']][2]},"
    yield f"on the machine of their clients: {data['cores']} cores, {data['memory_gib']} GiB."
    yield f"Rounds: {rounds}, on {data['date']}, load average {spread(loads)}. Medians with ranges; a ratio is of one round, then the median of those."
    for prefix, measure, title in SECTIONS:
        if cases := of_section(figures, prefix, measure):
            yield f"\n## {title}\n"
            if has_charts:
                yield f"![{title}]({prefix}-{measure}.svg)\n"
            yield from table(cases)


def write(folder):
    data = json.loads((folder / "results.json").read_text(encoding="utf-8"))
    for prefix, measure, title in SECTIONS:
        if cases := of_section(data["figures"], prefix, measure):
            groups = [
                (
                    CASES[case],
                    [(system, SYSTEMS[system], median(of[system].values())) for system in of],
                )
                for case, of in cases.items()
            ]
            (folder / f"{prefix}-{measure}.svg").write_text(
                bars(title, groups, number), encoding="utf-8"
            )
    with open(folder / "README.md", "w", encoding="utf-8") as out:
        title, command, _ = PAGES[data["page"]]
        up = "../" if data["page"] else ""
        others = ", ".join(
            f"[{other[0]}]({up}{Path(name, 'README.md')})"
            for name, other in PAGES.items()
            if name != data["page"]
        )
        print(
            f"# {title}\n\n`{command}` writes this page. [What to expect, and which settings matter]({up}tuning.md), [How it is measured]({up}../benchmark.md), {others}\n",
            file=out,
        )
        print(
            "By itself Kafka acknowledges records before they are on disk; **synced** (`flush.messages=1`) after that, as Millrace always does.\n",
            file=out,
        )
        print(*page(data, has_charts=True), sep="\n", file=out)
        for name, title in PRINTED.items():
            if (printed := folder / f"{name}.md").exists():
                print(f"\n## {title}\n\n{printed.read_text(encoding='utf-8').rstrip()}", file=out)


def worse(new, old):
    """Where Millrace has lost more to another system than the ratio varied between the rounds of `old`."""
    for prefix, measure, title in SECTIONS:
        before = of_section(old["figures"], prefix, measure)
        for case, of in of_section(new["figures"], prefix, measure).items():
            for system in of:
                if system == "millrace":
                    continue
                now, then = (
                    ratios(one.get("millrace", {}), one.get(system, {}))
                    for one in (of, before.get(case, {}))
                )
                if not now or not then:
                    continue
                lost = (
                    median(then) - median(now)
                    if measure == MORE_IS_BETTER
                    else median(now) - median(then)
                )
                if lost > max(max(then) - min(then), NOTABLE * median(then)):
                    yield f"{title}: {CASES[case]}: {spread(now)} of {SYSTEMS[system]}, was {spread(then)}"


def main():
    if len(sys.argv) == 2:
        return write(Path(sys.argv[1]))
    data = gathered(*sys.argv[1:4])
    print(*page(data, has_charts=False), sep="\n")
    if PUBLISHED.exists():
        old = json.loads(PUBLISHED.read_text(encoding="utf-8"))
        found = list(worse(data, old))
        print(
            f"\nWorse than on {old['date']} ({old['millrace']}), by more than the ratio varied then:",
            *found or ["nothing"],
            sep="\n- ",
        )
    if len(sys.argv) > 4:
        folder = Path(sys.argv[4])
        folder.mkdir(parents=True, exist_ok=True)
        # The values of all rounds in one line.
        text = re.sub(
            r"{[^{}]*}", lambda rounds: " ".join(rounds.group().split()), json.dumps(data, indent=1)
        )
        (folder / "results.json").write_text(text + "\n", encoding="utf-8")
        write(folder)


if __name__ == "__main__":
    main()
