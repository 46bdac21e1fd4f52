//! Repairs a compacted log by replacing its oldest runs with the copy of one other replica.
//!
//! A log is consistent if it has no value whose tombstone was purged. The other replica's prefix is
//! consistent in itself, as long as that replica purges nothing during the copy. The prefix reaches
//! at least as far as this replica's own purges, so every tombstone after it is still here.

use super::blocks::within;
use super::{PeerRecords, RepairContext, RepairError};
use millrace_common::ids::Offset;
use millrace_metadata::BrokerId;
use millrace_storage as storage;
use millrace_storage::import::ImportBatch;
use millrace_storage::purge::PurgeMark;
use millrace_storage::rows::SealedRun;
use millrace_storage::runs::repair::{RecordSupply, Repair, RepairScope};
use std::ops::Range;

/// Replaces all runs up to `damaged`, or further. Returns false if no replica can provide them.
pub(super) fn replace(
    context: &mut RepairContext<'_>,
    damaged: &SealedRun,
) -> Result<bool, RepairError> {
    let log_dir = context.log_dir;
    let group = context.replica.group();
    let purges = context.purges;

    let end = damaged.next_offset.max(purges.purged_to);
    let needed_from = context.replica.shared.needed_from();
    let mut runs = log_dir.groups.get(group)?.runs_starting_below(end);
    runs.retain(|run| run.next_offset > needed_from);

    for broker in context.peers.brokers() {
        let mut supply = PrefixSupply {
            context,
            broker,
            source_purges: None,
        };
        match Repair::write(
            log_dir,
            group,
            &runs,
            RepairScope::WholeRuns,
            purges,
            &mut supply,
        ) {
            Ok(repair) => {
                let end = runs.last().map_or(end, |run| run.next_offset);
                let purged_to = supply.source_purges.map(|mark| mark.purged_to.min(end));
                repair.commit(purged_to)?;
                return Ok(true);
            }
            Err(PrefixError::Incomplete) => {}
            Err(PrefixError::Failed(error)) => return Err(error),
        }
    }
    Ok(false)
}

enum PrefixError {
    /// The source cannot provide the whole prefix, or has purged during the copy.
    Incomplete,
    Failed(RepairError),
}

impl From<storage::Error> for PrefixError {
    fn from(error: storage::Error) -> PrefixError {
        PrefixError::Failed(error.into())
    }
}

struct PrefixSupply<'a, 'b> {
    context: &'a mut RepairContext<'b>,
    broker: BrokerId,
    /// The source's purges at its first response.
    source_purges: Option<PurgeMark>,
}

impl RecordSupply for PrefixSupply<'_, '_> {
    type Error = PrefixError;

    fn supply(&mut self, offsets: Range<Offset>) -> Result<ImportBatch, PrefixError> {
        if let Some(deleted) = self.context.skip_deleted(&offsets) {
            return Ok(deleted);
        }

        match self.context.peers.fetch(self.broker, offsets.clone(), true) {
            PeerRecords::Found { batch, purges }
                if *self.source_purges.get_or_insert(purges) == purges =>
            {
                Ok(within(batch, &offsets))
            }
            _ => Err(PrefixError::Incomplete),
        }
    }

    fn pace(&mut self, bytes: u64) -> Result<(), PrefixError> {
        self.context.pace(bytes).map_err(PrefixError::Failed)
    }
}
