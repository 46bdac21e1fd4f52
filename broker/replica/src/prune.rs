//! Applies a transfer batch to a follower's runs. Where the follower already has records, it prunes
//! those that the leader's log compaction has removed. See [`millrace_storage::purge`].
//!
//! **Invariant:** pruning only removes records, oldest first, as compaction does. It can therefore
//! stop at any point, and it leaves the raft log and the vote alone.

use crate::compaction::{Error, push, read_batches};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_partition::cleaner::intersect;
use millrace_storage as storage;
use millrace_storage::compact;
use millrace_storage::import::{self, ImportBatch};
use millrace_storage::log_dir::LogDir;
use millrace_storage::purge::{self, ImportSource};
use millrace_storage::rows::SealedRun;
use millrace_wire::Batch;
use millrace_wire::batch::{BatchHeader, MAX_DECOMPRESSED_BATCH_BYTES, split};
use std::collections::HashMap;

/// Applies `import` from offset `from`, which it must cover and which must be the current
/// `purge::transfer_start_offset`. Stops early after pruning about `step_bytes` of runs, because
/// a compacted batch can cover any amount of uncompacted records.
pub fn prune_and_import(
    log_dir: &LogDir,
    group: RaftGroupId,
    source: ImportSource,
    from: Offset,
    import: ImportBatch,
    step_bytes: u64,
) -> Result<(), Error> {
    let (mut runs, cleaned_to) = log_dir.groups.sealed_runs(group)?;
    runs.retain(|run| run.next_offset > from && run.base_offset < import.next_offset);
    let (step, rest) = runs.split_at(first_step_len(&runs, step_bytes));
    let upto = rest
        .first()
        .map_or(import.next_offset, |run| run.base_offset);
    let purged_to = Some(source.mark.purged_to.min(upto)).filter(|offset| *offset > from);

    // Remove the local records that the leader no longer has.
    if !step.is_empty() {
        let leader_batches = batches_by_offset(&import)?;
        let mut entries = Vec::new();
        let mut is_changed = false;
        for run in step {
            for (base, batch) in read_batches(log_dir, group, run)? {
                let header = batch.header();
                let mut pruned = None;
                if header.next_offset() > from.0 && header.base_offset < upto.0 {
                    let Some(other) = leader_batches.get(&header.base_offset) else {
                        is_changed = true;
                        continue;
                    };
                    pruned = intersect(&batch, other, MAX_DECOMPRESSED_BATCH_BYTES)?;
                }
                is_changed |= pruned.is_some();
                let bytes = pruned.unwrap_or_else(|| batch.bytes().clone());
                let newest_ms =
                    BatchHeader::decode(&bytes).map_or(-1, |kept| kept.max_timestamp_ms);
                push(&mut entries, base, bytes, newest_ms);
            }
        }
        if is_changed
            && !compact::replace_runs(log_dir, group, step, entries, cleaned_to, purged_to)?
        {
            return Err(storage::Error::Moving(group).into());
        }
    }

    if rest.is_empty() {
        import::import_run(log_dir, group, import, purged_to)?;
    }
    Ok(purge::set_pruned(log_dir, group, source, upto)?)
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
        for batch in split(data.clone()) {
            let batch = batch.map_err(|error| Error::Entry {
                base: *base,
                reason: error.to_string(),
            })?;
            batches.insert(batch.header().base_offset, batch);
        }
    }
    Ok(batches)
}
