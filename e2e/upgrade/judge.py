"""judge.py PRODUCED CONSUMED ALL: is every acknowledged record there once, at the place that the producer was told, and was it read by who followed?
Ends with 1 when not, and says what is amiss."""

import json
import sys


def events(path, name):
    with open(path, encoding="utf-8") as lines:
        for line in lines:
            # The last one may be cut by the signal that ended its writer.
            if not line.endswith("\n"):
                continue
            event = json.loads(line)
            if event["name"] == name:
                yield event


def place(event):
    return event["partition"], event["offset"]


def main():
    produced, consumed, everything = sys.argv[1:4]
    acked = {
        place(event): str(event["value"]) for event in events(produced, "producer_send_success")
    }
    there = {place(event): str(event["value"]) for event in events(everything, "record_data")}
    followed = {place(event): str(event["value"]) for event in events(consumed, "record_data")}
    amiss = []
    for name, found in (("there", there), ("read by who followed", followed)):
        wrong = [at for at, value in acked.items() if found.get(at) != value]
        if wrong:
            amiss.append(
                f"{len(wrong)} acknowledged records are not {name}, the first at partition and offset {min(wrong)}"
            )
    values = list(there.values())
    if len(values) != len(set(values)):
        amiss.append(f"{len(values) - len(set(values))} records are there twice")
    if not acked:
        amiss.append("nothing was acknowledged")
    for line in amiss:
        print("upgrade: FAILED:", line, file=sys.stderr)
    print(f"{len(acked)} records acknowledged, {len(there)} there, {len(followed)} read meanwhile")
    sys.exit(1 if amiss else 0)


main()
