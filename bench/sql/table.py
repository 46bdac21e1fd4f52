"""Usage: table.py RESULTS KAFKA_VERSION. Prints the results of measure.py as a Markdown table."""

import json
import sys
from statistics import median

NAMES = {"millrace": "Millrace", "kafka": f"Kafka {sys.argv[2]}, defaults"}

with open(sys.argv[1], encoding="utf-8") as lines:
    results = [json.loads(line) for line in lines]


def values(system, name):
    return [result[name] for result in results if result["system"] == system]


print(
    "| System | Events/s, median | Rounds | Broker CPU, s per million | Millrace's rate to this |"
)
print("|---|---:|---:|---:|---:|")
ours = values("millrace", "events_per_s")
for system, name in NAMES.items():
    if rates := values(system, "events_per_s"):
        ratio = f"{median(ours) / median(rates):.2f}x" if ours and system != "millrace" else ""
        cpu_s = median(values(system, "broker_cpu_s_per_million"))
        print(
            f"| {name} | {median(rates):,.0f} | {min(rates):,.0f} to {max(rates):,.0f} "
            f"| {cpu_s:.2f} | {ratio} |"
        )
