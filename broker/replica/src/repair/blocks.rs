//! Repairs one run by fetching only the records that it cannot read. Each part may come from
//! another replica, so two damaged replicas repair each other.

use super::{
    DiscardPermit, PeerRecords, RepairContext, RepairError, RepairObstacle, UnrepairedRecords, gap,
    placeholders,
};
use millrace_common::ids::Offset;
use millrace_storage::import::ImportBatch;
use millrace_storage::rows::SealedRun;
use millrace_storage::runs::repair::{RecordSupply, Repair, RepairScope};
use std::ops::Range;

/// Replaces `run`, and returns the offsets that were discarded.
pub(super) fn repair(
    context: &mut RepairContext<'_>,
    run: &SealedRun,
    permit: Option<&DiscardPermit>,
) -> Result<Vec<Range<Offset>>, RepairError> {
    let log_dir = context.log_dir;
    let group = context.replica.group();
    let purges = context.purges;
    let mut supply = BlockSupply {
        context,
        permit,
        discarded: Vec::new(),
        unrepaired: Vec::new(),
    };

    // The copy continues after records that it cannot get, so that all of them are reported.
    let runs = std::slice::from_ref(run);
    let scope = RepairScope::UnreadableBlocks;
    let repair = Repair::write(log_dir, group, runs, scope, purges, &mut supply)?;
    if !supply.unrepaired.is_empty() {
        return Err(RepairError::Unrepaired(supply.unrepaired));
    }

    repair.commit(None)?;
    Ok(supply.discarded)
}

/// Returns whether the `unrepaired` records of an earlier attempt still have the same obstacles.
/// That takes a few small requests, whereas another attempt would copy the whole run again.
pub(super) fn is_still_hopeless(
    context: &mut RepairContext<'_>,
    unrepaired: &[UnrepairedRecords],
) -> bool {
    let supply = BlockSupply {
        context,
        permit: None,
        discarded: Vec::new(),
        unrepaired: Vec::new(),
    };
    !unrepaired.is_empty() && unrepaired.iter().all(|records| supply.still_lacks(records))
}

struct BlockSupply<'a, 'b> {
    context: &'a mut RepairContext<'b>,
    permit: Option<&'a DiscardPermit>,
    discarded: Vec<Range<Offset>>,
    unrepaired: Vec<UnrepairedRecords>,
}

impl BlockSupply<'_, '_> {
    /// Asks each replica in turn for the first records of `offsets`. If none can be used, returns
    /// the first offsets for which that holds.
    fn fetch(&self, offsets: Range<Offset>) -> Result<ImportBatch, UnrepairedRecords> {
        let peers = self.context.peers;
        let mut end = offsets.end;
        let mut obstacle = RepairObstacle::NoCopy;

        for broker in peers.brokers() {
            match peers.fetch(broker, offsets.clone(), false) {
                PeerRecords::Found { batch, purges } => {
                    let purged_to = purges.purged_to.max(self.context.purges.purged_to);
                    if purged_to <= offsets.start {
                        return Ok(batch);
                    }
                    obstacle = RepairObstacle::CompactedDifferently;
                }
                PeerRecords::Missing { until } => end = end.min(until.max(offsets.start + 1)),
                PeerRecords::Unavailable if obstacle == RepairObstacle::NoCopy => {
                    obstacle = RepairObstacle::Unavailable(broker);
                }
                PeerRecords::Unavailable => {}
            }
        }

        let offsets = offsets.start..end;
        Err(UnrepairedRecords { offsets, obstacle })
    }

    fn still_lacks(&self, records: &UnrepairedRecords) -> bool {
        // The records may have expired, or the read error may have been temporary. Whether a peer
        // can provide a whole compacted log shows only in an attempt.
        let own = self
            .context
            .replica
            .export_for_repair(records.offsets.clone());
        if !matches!(own, PeerRecords::Missing { .. })
            || self.context.skip_deleted(&records.offsets).is_some()
            || records.obstacle == RepairObstacle::CompactedDifferently
        {
            return false;
        }

        let mut from = records.offsets.start;
        while from < records.offsets.end {
            match self.fetch(from..records.offsets.end) {
                Err(lacking) if lacking.obstacle == records.obstacle => from = lacking.offsets.end,
                _ => return false,
            }
        }
        true
    }

    fn permit_for(&self, offsets: &Range<Offset>) -> Option<&DiscardPermit> {
        self.permit.filter(|permit| {
            permit.offsets.start <= offsets.start && offsets.end <= permit.offsets.end
        })
    }

    fn may_discard(&self, records: &UnrepairedRecords) -> bool {
        let permit = self.permit_for(&records.offsets);
        permit.is_some_and(|permit| match records.obstacle {
            RepairObstacle::NoCopy => true,
            RepairObstacle::Unavailable(_) | RepairObstacle::CompactedDifferently => {
                permit.is_forced
            }
        })
    }

    /// Adds `records` to the report, as part of its last range if they continue that.
    fn record_unrepaired(&mut self, records: UnrepairedRecords) {
        match self.unrepaired.last_mut() {
            Some(last)
                if last.offsets.end == records.offsets.start
                    && last.obstacle == records.obstacle =>
            {
                last.offsets.end = records.offsets.end;
            }
            _ => self.unrepaired.push(records),
        }
    }
}

impl RecordSupply for BlockSupply<'_, '_> {
    type Error = RepairError;

    fn supply(&mut self, offsets: Range<Offset>) -> Result<ImportBatch, RepairError> {
        if let Some(deleted) = self.context.skip_deleted(&offsets) {
            return Ok(deleted);
        }
        let records = match self.fetch(offsets.clone()) {
            Ok(batch) => return Ok(within(batch, &offsets)),
            Err(records) => records,
        };

        let offsets = records.offsets.clone();
        if self.may_discard(&records) {
            self.discarded.push(offsets.clone());
            return placeholders::for_discarded(self.context, offsets);
        }
        self.record_unrepaired(records);
        Ok(gap(offsets))
    }

    fn pace(&mut self, bytes: u64) -> Result<(), RepairError> {
        self.context.pace(bytes)
    }
}

/// Ends a peer's batch with `offsets`. The peer may have read further, but has sent no later entry.
pub(super) fn within(batch: ImportBatch, offsets: &Range<Offset>) -> ImportBatch {
    ImportBatch {
        next_offset: batch.next_offset.min(offsets.end),
        ..batch
    }
}
