"""Sends the same raw requests to Apache Kafka and another broker, and compares the responses.

Usage: differential.py --jar CLIENTS_JAR [--suite SUITE] [--explained FILE] [--only GROUPS]
                       [--case CASES] [--verbose] KAFKA OTHER

The requests are both valid and invalid, and responses are compared field by field. compare.py lists
the fields that differ between any two brokers, and the --explained file lists the other broker's
known differences. Any other difference fails the run, as does an unused entry in that file.

A case can also specify the error codes that Kafka must return, so that it fails if it no longer
triggers the behavior it was written for.
"""

import argparse
import collections
import re
import sys
import time

import admin_cases
import authorization
import cluster_cases
import compare
import data_cases
import frame_cases
import transaction_cases
import transaction_data_cases
import transaction_offset_cases
from protocol import CLOSED, NO_RESPONSE, Protocol
from side import Side

GROUPS = (
    admin_cases.versions,
    admin_cases.metadata,
    admin_cases.topics,
    admin_cases.configs,
    admin_cases.group_configs,
    admin_cases.quotas,
    admin_cases.throttling,
    cluster_cases.quorum,
    cluster_cases.features,
    cluster_cases.elections,
    cluster_cases.reassignments,
    cluster_cases.directories,
    cluster_cases.brokers,
    cluster_cases.telemetry,
    data_cases.produce,
    data_cases.idempotence,
    data_cases.fetching,
    data_cases.offsets,
    transaction_cases.txn_find_coordinator,
    transaction_cases.txn_init,
    transaction_cases.txn_add_partitions,
    transaction_cases.txn_end,
    transaction_cases.txn_timeout,
    transaction_cases.txn_describe_and_list,
    transaction_data_cases.txn_produce,
    transaction_data_cases.txn_read_committed,
    transaction_data_cases.txn_markers,
    transaction_offset_cases.txn_offsets,
    frame_cases.frames,
)
SUITES = {"protocol": GROUPS, **authorization.SUITES}
ERRORS = {code: name for name, code in data_cases.CODES.items()}


def compare_case(name, kafka, other, expected, sides, known):
    """Returns the unexplained differences, the reasons for the rest, and Kafka's error summary."""
    found, explained = [], []
    actual = kafka if isinstance(kafka, str) else compare.error_codes(kafka)
    if isinstance(kafka, compare.ByPrincipal):
        if expected is not None and (unexpected := set(kafka.allowed) ^ set(expected)):
            first = min(unexpected)
            found.append(
                f"unexpected decision from Kafka itself for {sorted(unexpected)}: "
                f"{compare.abbreviate(kafka[first])}"
            )
    elif expected is not None and actual != expected:
        found.append(
            f"unexpected response from Kafka itself: expected {expected}, got {actual}: "
            f"{compare.abbreviate(kafka)}"
        )
    summary = (
        actual
        if isinstance(actual, str)
        else ", ".join(ERRORS.get(c, str(c)) for c in actual) or "no error"
    )
    by_principal = isinstance(kafka, compare.ByPrincipal)
    if by_principal:
        summary = f"{len(kafka.allowed)} of {len(kafka)} principals allowed; {summary}"
    elif name.startswith("ApiVersions"):
        kafka, other, explained = compare.api_versions(kafka, other)
    kafka, other = (
        compare.normalize(response, side.tag) for response, side in zip((kafka, other), sides)
    )
    explained += [compare.SPECIFIC_ERROR] * compare.drop_unknown_server_errors(kafka, other)
    if kafka == NO_RESPONSE and (
        other == CLOSED or isinstance(other, dict) and compare.error_codes(other)
    ):
        return found, [*explained, compare.KAFKA_NEVER_RESPONDS], summary
    differences = compare.differences(kafka, other)
    if known:
        differences, reasons = known.split(name, differences)
        explained += reasons
    if by_principal:
        differences = compare.merge_principals(differences)
    return found + differences, explained, summary


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--jar", required=True)
    parser.add_argument("--suite", choices=SUITES, default="protocol")
    parser.add_argument("--verbose", action="store_true", help="print both responses")
    parser.add_argument("--explained", help="TOML file of known differences and their reasons")
    parser.add_argument(
        "--only", default="", help="run only the case groups that match this regular expression"
    )
    parser.add_argument(
        "--case", default="", help="compare only the cases that match this regular expression"
    )
    parser.add_argument("kafka")
    parser.add_argument("other")
    arguments = parser.parse_args()
    protocol, run_id = Protocol(arguments.jar), format(time.time_ns() // 1_000_000, "x")
    # Both tags have the same length, so topic names cause no difference in sizes.
    sides = [
        Side(protocol, arguments.kafka, "k", run_id),
        Side(protocol, arguments.other, "o", run_id),
    ]
    known = compare.KnownDifferences(arguments.explained) if arguments.explained else None
    passed = failed = 0
    reasons = collections.Counter()
    for group in SUITES[arguments.suite]:
        if not re.search(arguments.only, group.__name__):
            continue
        try:
            # Run both sides in lockstep, so that time-dependent cases see similar timing.
            for (name, kafka, expected), (_, other, _) in zip(
                *(group(side) for side in sides), strict=True
            ):
                # A case depends on the earlier ones in its group, so all requests are still sent.
                if not re.search(arguments.case, name):
                    continue
                if arguments.verbose:
                    print(f"   kafka: {kafka}\n   other: {other}")
                found, explained, summary = compare_case(name, kafka, other, expected, sides, known)
                reasons.update(explained)
                if found:
                    failed += 1
                    more = f" and {len(found) - 5} more" if len(found) > 5 else ""
                    print(f"FAIL {name}: {'; '.join(found[:5])}{more}", flush=True)
                else:
                    passed += 1
                    print(f"ok {name} ({summary})", flush=True)
        except (AssertionError, OSError, TypeError, LookupError, ValueError) as error:
            failed += 1
            print(
                f"FAIL {group.__name__}: the case group was aborted: {type(error).__name__}: "
                f"{error}",
                flush=True,
            )
    # Unused entries can be detected only in a full run.
    for entry in known.unused() if known and not (arguments.only or arguments.case) else ():
        failed += 1
        print(f"FAIL explained.toml: this entry no longer matches a difference: {entry}")
    for reason, count in sorted(reasons.items()):
        print(f"explained, {count} times: {reason}")
    for field, (_, why) in compare.ALLOWED.items():
        print(f"allowed everywhere: {field}: {why}")
    print(f"{passed} cases passed, {failed} failed")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
