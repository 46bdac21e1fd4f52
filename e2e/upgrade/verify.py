"""Usage: verify.py PRODUCED CONSUMED ALL

Checks that every acknowledged record is stored exactly once, at the offset the producer was given,
and that the consumer running during the upgrade read it. The arguments are the JSON outputs of the
producer, of that consumer and of the final read. Exits with 1 if a check fails.
"""

import json
import sys


def events(path, name):
    with open(path, encoding="utf-8") as lines:
        for line in lines:
            # The last line may be incomplete if a signal stopped the writer.
            if not line.endswith("\n"):
                continue
            event = json.loads(line)
            if event["name"] == name:
                yield event


def position(event):
    return event["partition"], event["offset"]


def main():
    produced, consumed, final_read = sys.argv[1:4]
    acked = {
        position(event): str(event["value"]) for event in events(produced, "producer_send_success")
    }
    stored = {position(event): str(event["value"]) for event in events(final_read, "record_data")}
    tailed = {position(event): str(event["value"]) for event in events(consumed, "record_data")}
    problems = []
    for name, found in (("the final read", stored), ("the live consumer's output", tailed)):
        missing = [key for key, value in acked.items() if found.get(key) != value]
        if missing:
            problems.append(
                f"{len(missing)} acknowledged records are missing from {name}, the first at "
                f"(partition, offset) {min(missing)}"
            )
    values = list(stored.values())
    if len(values) != len(set(values)):
        problems.append(f"{len(values) - len(set(values))} records are duplicated")
    if not acked:
        problems.append("nothing was acknowledged")
    for line in problems:
        print("upgrade: FAILED:", line, file=sys.stderr)
    print(
        f"{len(acked)} records acknowledged, {len(stored)} stored, {len(tailed)} read by the live "
        "consumer"
    )
    sys.exit(1 if problems else 0)


main()
