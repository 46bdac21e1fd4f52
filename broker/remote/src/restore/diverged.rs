//! Finds the records that recoveries have left behind in a partition's directory.
//!
//! If a partition continues from a stale replica, new records reuse offsets that the lost leaders
//! had already uploaded. The lost leaders' objects form a *diverged log*, which shares its older
//! objects with the current log:
//!
//! ```text
//! 0 --- 1 --- 2 --- 3     the diverged log, in term 2
//!        \
//!         2 --- 3 --- 4   the current log, from term 1002 on
//! ```
//!
//! A partition's diverged logs are numbered from the oldest, so later recoveries change no number.

use super::newest_footer;
use crate::StoreError;
use crate::bucket::Bucket;
use millrace_tiered::{Footer, Manifest, ObjectName};
use std::ops::Range;

pub(crate) struct DivergedLog {
    /// The footer of the log's newest intact object.
    pub footer: Footer,
    /// The offsets of the records that the current log may lack.
    pub offsets: Range<i64>,
}

impl DivergedLog {
    /// Describes the records, and how to restore them. `number` counts from 1.
    pub fn describe(&self, topic: &str, number: usize) -> String {
        format!(
            "offsets {} to {} from before a recovery are in the bucket, and the partition may lack \
             them; use `millrace restore` with --topic={topic} --before-recovery={number}",
            self.offsets.start,
            self.offsets.end - 1
        )
    }
}

/// Returns the logs among `names` that have diverged from `current` and have records of their own,
/// oldest first. Adds the damaged objects at their ends to `gaps`.
pub(crate) async fn diverged_logs(
    bucket: &Bucket,
    directory: &str,
    current: &Manifest,
    names: &[ObjectName],
    gaps: &mut Vec<String>,
) -> Result<Vec<DivergedLog>, StoreError> {
    let mut remaining = names.to_vec();
    remaining.retain(|name| current.protects(*name));

    let mut logs = Vec::new();
    while let Some(footer) = newest_footer(bucket, directory, &remaining, gaps).await? {
        // The other objects belong to this log, unless its own recoveries had left them behind.
        let manifest = footer.manifest();
        let term = footer.entry().object.term;
        remaining.retain(|name| name.term < term && manifest.protects(*name));

        let start = current.shared_end(&manifest).0.max(manifest.log_start);
        let offsets = start..manifest.end_offset().0;
        if !offsets.is_empty() {
            logs.push(DivergedLog { footer, offsets });
        }
    }
    logs.reverse();
    Ok(logs)
}
