"""Prints the results of groups.sh as a Markdown table of medians and ranges.

Usage: groups_table.py RESULTS ROUNDS KAFKA_VERSION KAFKA_HEAP
"""

import os
import sys

from report import PEERS, ratios, row, spread

MEASURES = {
    "rebalance": [
        ("start", "all start together, ms"),
        ("leave", "one leaves, ms"),
        ("join", "one joins, ms"),
    ],
    "groups": [
        ("join-s", "time until all have joined, s"),
        ("join-cpu-s", "broker CPU while joining, s"),
        ("rss-before", "RSS before, MiB"),
        ("rss-after", "RSS after, MiB"),
        ("live-before", "live heap before, MiB"),
        ("live-after", "live heap after, MiB"),
        ("cpu-cores", "broker CPU during heartbeats, cores"),
        ("client-cores", "client CPU during heartbeats, cores"),
        ("heartbeats", "heartbeats per second"),
        ("p50", "heartbeat p50, ms"),
        ("p99", "heartbeat p99, ms"),
        ("refused", "members that got an error"),
    ],
}


def load(path):
    """Returns {(case, protocol, measure, peer): [(round, value)]}. A round may have many values."""
    results = {}
    for line in open(path, encoding="utf-8"):
        round_, peer, case, protocol, measure, value = line.rstrip("\n").split("\t")[:6]
        if value:
            results.setdefault((case, protocol, measure, peer), []).append(
                (int(round_), float(value))
            )
    return results


def median_by_round(samples):
    """Returns the median of each round, for comparison with the other system in the same round."""
    by_round = {}
    for round_, value in samples:
        by_round.setdefault(round_, []).append(value)
    return {round_: sorted(values)[len(values) // 2] for round_, values in by_round.items()}


def main():
    path, rounds, version, heap = sys.argv[1:]
    results = load(path)
    loads = [value for key, samples in results.items() if key[2] == "load" for _, value in samples]
    print(
        f"Apache Kafka {version} (heap {heap}) and Millrace, {rounds} rounds, {os.cpu_count()} cores,",
        end=" ",
    )
    print(
        f"load average before a measurement {spread(loads)}. Medians with ranges; ratios are Millrace to Kafka in the same round.\n"
    )
    print(row(["case", "protocol", "", "Kafka", "Millrace", "ratio"]))
    print(row(["---"] * 6))
    for case, measures in MEASURES.items():
        for protocol in dict.fromkeys(key[1] for key in results if key[0] == case):
            for measure, title in measures:
                samples = [results.get((case, protocol, measure, peer), []) for peer in PEERS]
                if any(samples):
                    kafka, millrace = map(median_by_round, samples)
                    print(
                        row(
                            [
                                case,
                                protocol,
                                title,
                                *(spread([value for _, value in series]) for series in samples),
                                spread(ratios(millrace, kafka)),
                            ]
                        )
                    )


main()
