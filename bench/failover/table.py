"""Prints the median and worst result of each case side by side, followed by every run.

Usage: table.py RESULTS RUNS LOAD_MB KAFKA_VERSION KAFKA_HEAP "SYSTEMS"
"""

import sys
from statistics import median

RESULTS, RUNS, LOAD_MB, VERSION, HEAP, SYSTEMS = sys.argv[1:7]
CASES = {
    "partitions": "kill -9 of a partition leader",
    "metadata": "kill -9 of the active controller",
    "planned": "SIGTERM",
}
NAMES = {"kafka": f"Apache Kafka {VERSION}", "millrace": "Millrace"}

rows = {}
with open(RESULTS, encoding="utf-8") as lines:
    for line in lines:
        system, case, _, gap, rejoin_gap, commit_gap, late, load = line.split("\t")
        rows.setdefault((system, case), []).append(
            (int(gap), int(rejoin_gap), int(commit_gap), int(late), float(load))
        )

systems = SYSTEMS.split()
print(
    "Longest time without an acknowledgment on any of 30 partitions (RF 3, acks=all, one record each every 20 ms), in ms: median and worst of"
)
print(
    f"{RUNS} runs, with {LOAD_MB} MB/s of background load. Kafka's heap is {HEAP}. Parentheses show the worst gap while the node rejoined.\n"
)
print("| | " + " | ".join(NAMES[system] for system in systems) + " |")
print("|---|" + "---|" * len(systems))
for case, label in CASES.items():
    cells = []
    for system in systems:
        runs = rows.get((system, case), [])
        gaps = [row[0] for row in runs]
        cells.append(
            f"{median(gaps):.0f}, worst {max(gaps)} ({max(row[1] for row in runs)})"
            + (f", {len(runs)} runs" if str(len(runs)) != RUNS else "")
            if runs
            else "-"
        )
    print(f"| {label} | " + " | ".join(cells) + " |")
print("\nLongest time between two commits in any of four groups, in ms: median and worst.\n")
print("| | " + " | ".join(NAMES[system] for system in systems) + " |")
print("|---|" + "---|" * len(systems))
for case, label in CASES.items():
    runs = [[row[2] for row in rows.get((system, case), [])] for system in systems]
    print(
        f"| {label} | "
        + " | ".join(f"{median(gaps):.0f}, worst {max(gaps)}" if gaps else "-" for gaps in runs)
        + " |"
    )
print()
for (system, case), runs in sorted(rows.items()):
    print(
        f"- {system}, {case}: "
        + " ".join(str(row[0]) for row in runs)
        + f"; the probe stalled for at most {max(row[3] for row in runs)} ms, load average {min(row[4] for row in runs)} to {max(row[4] for row in runs)}"
    )
