"""Moves numbered records through connectors while one process after another is killed.

Each kill has its own stage, with its own share of the records. The first part of that share is a
backlog, and the kill follows as soon as the connector starts to write it. The rest is sent only
after the kill, so no kill can come after the last record.
"""

import os

from harness import wait_until
from harness.clients import partition_leader

RECORDS = int(os.environ.get("RECORDS", "100000"))
PARTITIONS = 4
# Small batches make a backlog last until the kill.
BATCH_SIZE = max(RECORDS // 500, 1)
STAGE_TIMEOUT_S = 120


def run_with_kills(cluster, worker, topic, feed, count, system=None, feeds_system=False):
    """Kills the worker, the leader of the topic's first partition, and then `system`.

    `feed` sends a range of numbers, and `count` returns how many numbers have arrived.
    `feeds_system` means that `feed` cannot run while `system` is down.
    """
    connectors = worker.call("GET", "/connectors")
    targets = ["worker", "broker"] + (["system"] if system else [])

    def total(metric):
        return [worker.metric(metric, connector) for connector in connectors]

    def start_writing(backlog):
        for connector in connectors:
            worker.call("PUT", f"/connectors/{connector}/pause")
        feed(backlog)
        before = total("records_written_total")
        for connector in connectors:
            worker.call("PUT", f"/connectors/{connector}/resume")
        wait_until(
            "every connector writes the backlog",
            lambda: all(map(int.__gt__, total("records_written_total"), before)),
            STAGE_TIMEOUT_S,
            interval_s=0.005,
        )

    def wait_for_arrival(end):
        worker.wait_until(f"{end} records have arrived", lambda: count() >= end, STAGE_TIMEOUT_S)

    for stage, target in enumerate(targets):
        start, end = (RECORDS * it // len(targets) for it in (stage, stage + 1))
        middle = end - (end - start) // 5
        backlog, rest = range(start, middle), range(middle, end)
        broker = partition_leader(cluster, topic, 0)
        start_writing(backlog)
        if target == "worker":
            worker.kill()
            feed(rest)
            worker.start()
        elif target == "broker":
            broker.kill()
            feed(rest)
            wait_for_arrival(end)
            broker.start()
        else:
            system.kill()
            try:
                if not feeds_system:
                    feed(rest)
                worker.wait_until("a task reports the outage", lambda: any(total("task_retrying")))
            finally:
                # Later tests share the server.
                system.start()
            if feeds_system:
                feed(rest)
        wait_for_arrival(end)


def assert_each_number_once(numbers):
    assert_no_number_lost(numbers)
    assert len(numbers) - RECORDS == 0, "records were duplicated"


def assert_no_number_lost(numbers):
    lost, unknown = set(range(RECORDS)) - set(numbers), set(numbers) - set(range(RECORDS))
    assert (len(lost), len(unknown)) == (0, 0), f"the first lost records: {sorted(lost)[:20]}"
