"""Usage: table.py RESULTS KAFKA_VERSION. Prints the results of measure.py as Markdown tables."""

import json
import sys
from statistics import median

NAMES = {
    "millrace": "Millrace",
    "kafka": f"Kafka {sys.argv[2]}, defaults",
    "kafka-fsync": f"Kafka {sys.argv[2]}, fsync",
}

with open(sys.argv[1], encoding="utf-8") as lines:
    results = [json.loads(line) for line in lines]
runs = {(r["brokers"], r["producers"], r["system"]): r for r in results if "rate" in r}

print("| Brokers | Producers | System | Commits/s | p50, ms | p99, ms | Millrace's rate to this |")
print("|---:|---:|---|---:|---:|---:|---:|")
for brokers, producers in sorted({key[:2] for key in runs}):
    ours = runs.get((brokers, producers, "millrace"))
    for system, name in NAMES.items():
        if run := runs.get((brokers, producers, system)):
            ratio = f"{ours['rate'] / run['rate']:.2f}x" if ours and run is not ours else ""
            print(
                f"| {brokers} | {producers} | {name} | {run['rate']:,.0f} | {run['p50_ms']:.1f} "
                f"| {run['p99_ms']:.1f} | {ratio} |"
            )
print("\nLatency is the time from `beginTransaction` until `commitTransaction` returns.")

if kills := [r for r in results if "resumed_after_s" in r]:
    print("\n| System | Coordinator kills | Commits resume after, median, s | Worst, s |")
    print("|---|---:|---:|---:|")
    for system, name in NAMES.items():
        if times := [r["resumed_after_s"] for r in kills if r["system"] == system]:
            print(f"| {name} | {len(times)} | {median(times):.2f} | {max(times):.2f} |")
