"""Usage: table.py RESULTS KAFKA_VERSION ACLS. Prints the results of measure.py as Markdown."""

import json
import sys
from collections import Counter, defaultdict
from math import nan
from statistics import median

NAMES = {"millrace": "Millrace", "kafka": f"Kafka {sys.argv[2]}"}
CASES = {"open": "No authorizer", "super": "Super user", "acls": f"{int(sys.argv[3]):,} ACLs"}
OPERATIONS = ("produce", "consume")
# Records over TLS have 1 KiB.
RECORDS_PER_MIB = 1024

# The sums of each round's slices, by system, operation and case.
totals = defaultdict(lambda: defaultdict(Counter))
ciphers = defaultdict(set)
with open(sys.argv[1], encoding="utf-8") as lines:
    for result in map(json.loads, lines):
        total = totals[result["system"], result["operation"], result["case"]][result["round"]]
        total.update({name: result[name] for name in ("records", "seconds", "cpu_s")})
        if result["case"] == "tls":
            ciphers[result["system"]].add(result["cipher"])
systems = [system for system in NAMES if system in ciphers]


def rates(*key):
    return [total["records"] / total["seconds"] for total in totals[key].values()]


def cpu_per_record(*key):
    return [total["cpu_s"] / total["records"] for total in totals[key].values()]


def spread(values, style, scale=1):
    figures = (median(values), min(values), max(values))
    return "{} ({} to {})".format(*(format(figure * scale, style) for figure in figures))


def ratios(values, baselines):
    return [value / base if base else nan for value, base in zip(values, baselines)]


def row(*cells):
    print("|", " | ".join(cells), "|")


def print_tls():
    row("Over TLS", "System", "MiB/s", "Broker CPU, s/GiB", "Millrace's rate to this")
    print("|---|---|---:|---:|---:|")
    for operation in OPERATIONS:
        for system in systems:
            key = (system, operation, "tls")
            ours = rates("millrace", operation, "tls") if system != "millrace" else []
            row(
                operation.capitalize(),
                NAMES[system],
                spread(rates(*key), ",.0f", 1 / RECORDS_PER_MIB),
                spread(cpu_per_record(*key), ".2f", 1024 * RECORDS_PER_MIB),
                spread(ratios(ours, rates(*key)), ".2f") if ours else "",
            )
    print("\nRecords have 1 KiB. Millrace syncs them before it acknowledges them; Kafka does not.")
    for system in systems:
        print(f"{NAMES[system]} negotiated {', '.join(sorted(ciphers[system]))}.")


def print_acls():
    row(
        *("One record per request", "System", "Case", "Requests/s", "Broker CPU, µs/request"),
        *("Change in rate with ACLs", "Change in CPU with ACLs"),
    )
    print("|---|---|---|---:|---:|---:|---:|")
    for operation in OPERATIONS:
        for system in systems:
            for case, name in CASES.items():
                key = (system, operation, case)
                changes = [
                    [ratio - 1 for ratio in ratios(figure(system, operation, "acls"), figure(*key))]
                    for figure in (rates, cpu_per_record)
                ]
                row(
                    *(operation.capitalize(), NAMES[system], name),
                    spread(rates(*key), ",.0f"),
                    spread(cpu_per_record(*key), ".1f", 1e6),
                    *(spread(change, "+.1%") if case != "acls" else "" for change in changes),
                )
    print("\nThe super user alternates with the ordinary user on the broker that has the ACLs.")


print_tls()
print()
print_acls()
rounds = len(totals[systems[0], "produce", "tls"])
print(f"Figures are the median, lowest and highest of {rounds} rounds.")
