//! Applies a transfer batch to a follower's runs. Where the follower already has records, it prunes
//! those that the leader's log compaction has removed. See [`millrace_storage::purge`].
//!
//! **Invariant:** pruning only removes records, oldest first, as compaction does. It can therefore
//! stop at any point, and it leaves the raft log and the vote alone.

use crate::compaction::{Error, filter_batches, split_entry};
use millrace_common::ids::Offset;
use millrace_partition::cleaner::intersect;
use millrace_storage::import::{self, GroupImport, ImportBatch};
use millrace_storage::log_dir::{GroupStorage, LogDir};
use millrace_storage::purge::{self, ImportSource};
use millrace_storage::rows::{CleanupUpdate, SealedRun};
use millrace_storage::runs::rewrite::{RewritePlan, Rewriter};
use millrace_wire::Batch;
use millrace_wire::batch::MAX_DECOMPRESSED_BATCH_BYTES;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

/// A transfer batch for one replica, whose run lock the caller holds.
pub struct ReceivedBatch {
    pub group: Arc<GroupStorage>,
    pub source: ImportSource,
    /// The current `purge::transfer_start_offset`, which `import` must cover.
    pub from: Offset,
    pub import: ImportBatch,
}

/// Applies the batches of distinct groups, whose new records share one commit. Returns a result for
/// each, in the same order. A batch stops early after pruning about `step_bytes` of runs, because a
/// compacted batch can cover any amount of uncompacted records.
pub fn prune_and_import(
    log_dir: &LogDir,
    batches: &[ReceivedBatch],
    step_bytes: u64,
) -> Vec<Result<(), Error>> {
    let mut results = Vec::new();
    let mut imports = Vec::new();
    let mut importing = Vec::new();
    for (at, batch) in batches.iter().enumerate() {
        results.push(prune(log_dir, batch, step_bytes).map(|import| {
            if let Some(import) = import {
                imports.push(import);
                importing.push(at);
            }
        }));
    }

    for (at, stored) in importing.into_iter().zip(import::store(log_dir, &imports)) {
        let ReceivedBatch {
            group,
            source,
            import,
            ..
        } = &batches[at];
        let recorded = stored
            .and_then(|()| purge::set_pruned(log_dir, group.id(), *source, import.next_offset));
        results[at] = recorded.map_err(Error::Storage);
    }
    results
}

/// Prunes the runs that overlap the batch. Returns its import, unless more runs remain to prune.
fn prune(
    log_dir: &LogDir,
    batch: &ReceivedBatch,
    step_bytes: u64,
) -> Result<Option<GroupImport>, Error> {
    let ReceivedBatch {
        source,
        from,
        ref import,
        ..
    } = *batch;
    let group = batch.group.id();
    let (mut runs, _) = log_dir.groups.sealed_runs(group)?;
    runs.retain(|run| run.next_offset > from && run.base_offset < import.next_offset);
    let (step, rest) = runs.split_at(first_step_len(&runs, step_bytes));
    let upto = rest
        .first()
        .map_or(import.next_offset, |run| run.base_offset);
    let purged_to = Some(source.mark.purged_to.min(upto)).filter(|offset| *offset > from);

    if !step.is_empty() {
        let plan = RewritePlan::new(group, step, upto);
        remove_missing_records(log_dir, plan, import, from..upto, purged_to)?;
    }
    if !rest.is_empty() {
        purge::set_pruned(log_dir, group, source, upto)?;
        return Ok(None);
    }

    Ok(Some(GroupImport {
        group: batch.group.clone(),
        batch: import.clone(),
        purged_to,
    }))
}

/// Removes the local records in `offsets` that the leader no longer has.
fn remove_missing_records(
    log_dir: &LogDir,
    plan: RewritePlan<'_>,
    import: &ImportBatch,
    offsets: Range<Offset>,
    purged_to: Option<Offset>,
) -> Result<(), Error> {
    let leader_batches = batches_by_offset(import)?;
    let prune_batch = |batch: &Batch| {
        let header = batch.header();
        if header.next_offset() <= offsets.start.0 || header.base_offset >= offsets.end.0 {
            return Ok(Some(batch.bytes().clone()));
        }
        let Some(other) = leader_batches.get(&header.base_offset) else {
            return Ok(None);
        };
        let pruned = intersect(batch, other, MAX_DECOMPRESSED_BATCH_BYTES)?;
        Ok(pruned.or_else(|| Some(batch.bytes().clone())))
    };

    let rewriter = Rewriter::begin(log_dir)?;
    let rewritten = rewriter.rewrite(plan, &mut |_| Ok(()), &mut |base, batches| {
        filter_batches(base, batches, prune_batch)
    })?;
    if rewritten.new_bytes().is_some() {
        let cleanup = CleanupUpdate {
            purged_to,
            ..CleanupUpdate::default()
        };
        rewriter.commit(rewritten, cleanup)?;
    }
    Ok(())
}

/// Returns how many of the first runs are adjacent and start within `step_bytes`.
fn first_step_len(runs: &[SealedRun], step_bytes: u64) -> usize {
    let mut bytes = 0;
    let last = runs.windows(2).position(|pair| {
        bytes += pair[0].bytes;
        bytes >= step_bytes || pair[0].next_offset != pair[1].base_offset
    });
    last.map_or(runs.len(), |last| last + 1)
}

fn batches_by_offset(import: &ImportBatch) -> Result<HashMap<i64, Batch>, Error> {
    let mut batches = HashMap::new();
    for (base, data) in &import.entries {
        for batch in split_entry(*base, data)? {
            batches.insert(batch.header().base_offset, batch);
        }
    }
    Ok(batches)
}
