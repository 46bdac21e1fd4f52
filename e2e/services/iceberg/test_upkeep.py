"""The sink merges its manifests and expires its snapshots, and leaves other writers' alone."""

from itertools import pairwise

import pytest
from harness import wait_until

# The sink merges this many manifests at once, and expires snapshots in groups of this size.
MERGE_COUNT, EXPIRY_COUNT = 100, 10
SHORT_RETENTION = {"iceberg.snapshot.retention.ms": 1}
FOREIGN_ROW = {"id": -1}


def commit_each(lake, numbers):
    """Causes one commit for each number, which must equal its offset."""
    for number in numbers:
        lake.send("events", [number])
        wait_until(
            f"{number} is committed", lambda: lake.stored_offsets("events").get(0, 0) > number
        )


def snapshot_ids(lake):
    return {snapshot["snapshot-id"] for snapshot in lake.catalog.snapshots(lake.table("events"))}


def test_merged_manifests_keep_every_file_and_its_sequence_number(lake):
    table, total = lake.table("events"), MERGE_COUNT + 3
    lake.create_topic("events")
    lake.start_sink()
    commit_each(lake, range(5))
    lake.engines.call("append", table, [FOREIGN_ROW])
    before = lake.engines.call("sequence_numbers", table)

    commit_each(lake, range(5, total))

    files = lake.engines.call("count_files", table)
    assert files["data"] == total + 1 and files["manifests"] < 10
    assert before.items() <= lake.engines.call("sequence_numbers", table).items()
    lake.assert_table_has("events", [FOREIGN_ROW["id"], *range(total)])


@pytest.mark.parametrize("kind", ["tag", "branch", "append"])
def test_expiry_keeps_the_history_back_to_a_snapshot_that_another_writer_needs(lake, kind):
    """Iceberg 1.9 for Java deletes the data files of an expired snapshot that is no ancestor."""
    table, total = lake.table("events"), EXPIRY_COUNT + 5
    lake.create_topic("events")
    lake.start_sink(SHORT_RETENTION)
    commit_each(lake, [0])

    if kind == "append":
        lake.engines.call("append", table, [FOREIGN_ROW])
    else:
        lake.catalog.set_ref(table, "audit", lake.catalog.snapshots(table)[-1], kind=kind)
    needed = lake.catalog.snapshots(table)[-1]["snapshot-id"]
    commit_each(lake, range(1, total))

    history = lake.catalog.snapshots(table)[-total:]
    assert history[0]["snapshot-id"] == needed
    assert all(new["parent-snapshot-id"] == old["snapshot-id"] for old, new in pairwise(history))


def test_old_snapshots_expire(lake):
    total = EXPIRY_COUNT + 2
    lake.create_topic("events")
    lake.start_sink(SHORT_RETENTION)
    commit_each(lake, [0])
    first = snapshot_ids(lake)

    commit_each(lake, range(1, total))

    wait_until("the first snapshot has expired", lambda: not first & snapshot_ids(lake))
    lake.assert_table_has("events", range(total))


def test_one_setting_turns_the_upkeep_off(lake, is_long):
    total = (MERGE_COUNT if is_long else EXPIRY_COUNT) + 3
    lake.create_topic("events")
    lake.start_sink({"iceberg.upkeep.enabled": False})
    commit_each(lake, [0])
    retention = {"history.expire.max-snapshot-age-ms": "1"}
    lake.catalog.update(lake.table("events"), {"action": "set-properties", "updates": retention})

    commit_each(lake, range(1, total))

    assert len(snapshot_ids(lake)) >= total
    assert lake.engines.call("count_files", lake.table("events"))["manifests"] == total
