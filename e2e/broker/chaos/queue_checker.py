"""Checks the share groups of a history. Does no I/O.

The topic has no transactions, so every offset below its end holds a record. The violations are:

    dropped          no worker accepted a record, and it has no dead letter
    redelivered      a request got a record whose acceptance or rejection had been confirmed before
                     the request was sent
    archived_early   a record has a dead letter, but was neither rejected nor at the delivery limit
    vanished         a worker got an offset that is empty at the end
    unfinished       a group's start offset did not reach the end

An acceptance without a confirmation may or may not have been committed, so both are allowed. A
failover may also repeat a dead letter.
"""

from itertools import product
from math import inf

DELIVERY_LIMIT = 5


def check_queues(history, findings):
    groups = {group for group, _ in history.queues}
    for group, partition in sorted(product(groups, history.partitions)):
        queue = history.queues[group, partition]
        end = max(history.partitions[partition].ends.values(), default=0)
        for kind, description in (*_check_outcomes(queue, end), *_check_deliveries(queue, end)):
            findings.add(kind, f"{partition}, {group}: {description}")


def _check_outcomes(queue, end):
    if queue.final_start != end:
        yield "unfinished", f"the start offset is {queue.final_start}, and the end is {end}"

    finished = queue.accepted | {offset for offset, _ in queue.dead_letters}
    for offset in range(queue.final_start or 0):
        if offset not in finished:
            yield "dropped", f"offset {offset} was not accepted, and has no dead letter"

    for offset, count in queue.dead_letters:
        if count < DELIVERY_LIMIT and offset not in queue.rejected:
            yield "archived_early", f"offset {offset} has a dead letter after {count} deliveries"


def _check_deliveries(queue, end):
    first_confirmations = {}
    for offset, time in sorted(queue.confirmations):
        first_confirmations.setdefault(offset, time)

    for offset, since in queue.deliveries:
        confirmed = first_confirmations.get(offset, inf)
        if since > confirmed:
            yield "redelivered", f"offset {offset} was confirmed at {confirmed}, before {since}"
        if offset >= end:
            yield "vanished", f"offset {offset} was delivered, but the end is {end}"
