//! Copies the committed offsets of a coordinator at one moment, for a restore point.

use crate::GroupCoordinators;
use millrace_common::ids::Offset;
use millrace_common::ports::{RaftGroupId, Term};
use millrace_wire::group_records::GroupRecord;

/// The committed offsets in one partition of the offsets topic.
///
/// It may include commits that are still being replicated. Their clients have already written the
/// output for those offsets, so a restore that has them skips nothing.
pub struct OffsetsSnapshot {
    pub group: RaftGroupId,
    /// The term in which the coordinator was loaded. The caller must confirm that it still leads.
    pub term: Term,
    /// The snapshot reflects at least the partition's records below this offset.
    pub high_watermark: Offset,
    pub records: Vec<GroupRecord>,
}

impl GroupCoordinators {
    /// Returns a snapshot of each loaded coordinator. It waits for nothing.
    pub fn snapshot_offsets(&self) -> Vec<OffsetsSnapshot> {
        let mut snapshots = Vec::new();
        for coordinator in self.ready() {
            let high_watermark = coordinator.handle.positions().high_watermark;
            snapshots.push(OffsetsSnapshot {
                group: coordinator.handle.group(),
                term: coordinator.term,
                high_watermark,
                records: coordinator.inspect(|groups| groups.offsets().records()),
            });
        }
        snapshots
    }
}
