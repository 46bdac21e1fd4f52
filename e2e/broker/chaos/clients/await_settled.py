"""Arguments: BOOTSTRAP JOURNAL NAME GROUP INPUT OUTPUT SECONDS

Waits for at most SECONDS until the group has consumed all input and no transaction is open. Then
records the state of every partition and the group's offsets, whether or not they have settled.
"""

import sys
import time

from harness.wire_client import WireClient

from .journal import Journal, partitions_of

BOOTSTRAP, JOURNAL, NAME, GROUP, INPUT, OUTPUT = sys.argv[1:7]
deadline = time.monotonic() + float(sys.argv[7])


def observe(events):
    """Appends the current state to `events`, and returns whether it has settled."""
    inputs = list(partitions_of(INPUT).values())
    ends, settled = {}, True
    for partition in (
        *inputs,
        *partitions_of(OUTPUT).values(),
        *client.partitions("__consumer_offsets"),
    ):
        last_stable = client.end_offset(partition, read_committed=True)
        ends[partition] = client.end_offset(partition, read_committed=False)
        open_ids = [
            producer["ProducerId"]
            for producer in client.producers(partition)
            if producer["CurrentTxnStartOffset"] >= 0
        ]
        events.append(("l", "%s-%d" % partition, last_stable, ends[partition], *open_ids))
        settled &= last_stable == ends[partition] and not open_ids
    for partition in inputs:
        offset = max(0, client.stable_offset(GROUP, partition))
        events.append(("k", "%s-%d" % partition, offset))
        settled &= offset == ends[partition]
    return settled


client, journal = WireClient(BOOTSTRAP), Journal(JOURNAL)
while True:
    events, is_last = [], time.monotonic() > deadline
    try:
        if observe(events):
            break
    except OSError as error:
        print(f"{NAME}: {error}", file=sys.stderr, flush=True)
        client.forget_addresses()
    if is_last:
        break
    time.sleep(1)
for event in events:
    journal.write(*event)
journal.flush()
