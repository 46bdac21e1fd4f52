//! Drops the sealed records that a crash or a failed operation left without metadata rows.
//!
//! A group's row or *arriving* marker is durable before any record is ingested, and is removed
//! only when the group is deleted. Records with neither therefore belong to a deleted group. The
//! cluster metadata plays no part: strays and corrupt groups have rows.

use crate::column_families::{ColumnFamily, PACKED_FAMILIES, RECORD_FAMILIES};
use crate::error::Error;
use crate::keys;
use crate::log_dir::LogDir;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;

/// Returns the first group at or after `from`. Drops its orphans, and the records of deleted
/// groups before it. Calls `failed` for each column family that cannot be swept. The caller holds
/// the update lock.
pub(super) fn sweep_through_next_group(
    log_dir: &LogDir,
    from: RaftGroupId,
    failed: &mut dyn FnMut(Error),
) -> Result<Option<RaftGroupId>, Error> {
    // No group is created, deleted or starts to arrive while the rows are locked.
    let _rows = log_dir.rows.lock()?;
    let existing = log_dir
        .rows
        .first_group_in(&keys::group(from), &keys::groups().1)?;
    let arriving = log_dir
        .rows
        .first_group_in(&keys::arriving(from), &keys::all_arriving().1)?;
    let next = existing.into_iter().chain(arriving).min();
    let records = (0..RECORD_FAMILIES).map(ColumnFamily::Records);
    let start = keys::record(from, 0, Offset(0));
    let end = keys::record(next.unwrap_or(RaftGroupId(u64::MAX)), 0, Offset(0));
    for family in records.chain((0..PACKED_FAMILIES).map(ColumnFamily::Packed)) {
        if let Err(error) = log_dir.runs.drop_deleted_groups(family, &start, &end) {
            failed(error);
        }
    }
    // This skips groups that are arriving or were corrupt at startup.
    if let Some(id) = next
        && let Ok((runs, _)) = log_dir.groups.sealed_runs(id)
    {
        for family in keys::column_families(id) {
            if let Err(error) = log_dir.runs.drop_orphans_in(family, id, &runs) {
                failed(error);
            }
        }
    }
    Ok(next)
}
