"""The sink merges its manifests and expires its snapshots, and leaves other writers' alone."""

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


def test_expiry_spares_tags_branches_and_the_snapshots_of_other_writers(lake):
    table, total = lake.table("events"), 2 * EXPIRY_COUNT + 5
    lake.create_topic("events")
    lake.start_sink(SHORT_RETENTION)

    # Make two snapshots that must stay, and several that must not.
    commit_each(lake, [0])
    lake.catalog.set_ref(table, "audit", lake.catalog.snapshots(table)[-1])
    commit_each(lake, [1])
    lake.catalog.set_ref(table, "monthly", lake.catalog.snapshots(table)[-1], kind="tag")
    protected = snapshot_ids(lake)
    commit_each(lake, range(2, EXPIRY_COUNT + 2))
    ordinary = snapshot_ids(lake) - protected

    # Another writer's snapshot must stay an ancestor of all later ones.
    lake.engines.call("append", table, [FOREIGN_ROW])
    commit_each(lake, range(EXPIRY_COUNT + 2, total))
    wait_until("the old snapshots have expired", lambda: not ordinary & snapshot_ids(lake))

    later = snapshot_ids(lake) - protected
    assert protected <= snapshot_ids(lake)
    assert len(later) == 1 + total - (EXPIRY_COUNT + 2)
    assert set(lake.catalog.metadata(table)["refs"]) == {"main", "audit", "monthly"}
    lake.assert_table_has("events", [FOREIGN_ROW["id"], *range(total)])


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
