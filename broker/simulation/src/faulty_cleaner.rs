//! The injected bug of a log cleaner that loses a key's latest value.

use bytes::Bytes;
use millrace_common::ports::RaftGroupId;
use millrace_replica::compaction::{Error, filter_batches};
use millrace_storage::log_dir::LogDir;
use millrace_storage::rows::CleanupUpdate;
use millrace_storage::runs::rewrite::{RewritePlan, Rewriter};
use millrace_wire::{Batch, BatchBuilder, BatchSettings};

const LOST_KEY: &[u8] = b"key 3";

/// Removes all records with [`LOST_KEY`] from the compacted part of a replica.
pub fn lose_values(log_dir: &LogDir, group: RaftGroupId) -> Result<(), Error> {
    let (mut runs, cleaned_to) = log_dir.groups.sealed_runs(group)?;
    runs.retain(|run| run.base_offset < cleaned_to);

    let rewriter = Rewriter::begin(log_dir)?;
    let plan = RewritePlan::new(group, &runs, cleaned_to);
    let rewritten = rewriter.rewrite(plan, &mut |_| Ok(()), &mut |base, batches| {
        filter_batches(base, batches, |batch| {
            Ok(Some(batch_without_key(batch, LOST_KEY)))
        })
    })?;
    Ok(rewriter.commit(rewritten, CleanupUpdate::default())?)
}

fn batch_without_key(batch: &Batch, lost_key: &[u8]) -> Bytes {
    let header = batch.header();
    let mut settings = BatchSettings::from_header(header).expect("known codec");
    settings.max_timestamp_ms = Some(header.max_timestamp_ms);
    let mut builder = BatchBuilder::new(settings);
    for record in batch.records(1 << 20).expect("decode records") {
        let record = record.expect("decode record");
        if record.key.as_deref() != Some(lost_key) {
            builder.push_record(header.timestamp_ms(&record), record);
        }
    }
    builder.build().expect("the remaining records form a batch")
}
