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
use crate::footers::FooterCache;
use millrace_tiered::{Footer, Manifest, ObjectName, search};
use std::collections::HashSet;
use std::ops::Range;

/// Searches in the order of sequence numbers need only a few footers at a time.
const FOOTER_CACHE_BYTES: usize = 1 << 20;

pub(crate) struct DivergedLog {
    /// The footer of the log's newest intact object.
    pub footer: Footer,
    /// The offsets of the records that the current log may lack.
    pub offsets: Range<i64>,
}

impl DivergedLog {
    /// Describes the records, and how to restore them. `topic_options` are the command's options
    /// that select the topic, and `number` counts from 1.
    pub fn describe(&self, topic_options: &str, number: usize) -> String {
        format!(
            "offsets {} to {} from before a recovery are in the bucket, and the partition may lack \
             them; use `millrace restore` with {topic_options} --before-recovery={number}",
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

/// Returns the objects among `names` that the log of `manifest` [may need](search::may_need).
pub(crate) async fn objects_of_log(
    bucket: &Bucket,
    directory: &str,
    manifest: &Manifest,
    mut names: Vec<ObjectName>,
) -> Result<HashSet<ObjectName>, StoreError> {
    let cache = FooterCache::new(bucket.clone(), FOOTER_CACHE_BYTES);
    let footers = cache.of(directory);
    names.sort_by_key(|name| name.sequence);

    let mut objects = HashSet::new();
    for name in names {
        let is_needed = match search::may_need(&footers, manifest, name).await {
            // No consumer could find the object either, so it counts as missing.
            Err(error) if error.is_damage() => false,
            result => result?,
        };
        if is_needed {
            objects.insert(name);
        }
    }
    Ok(objects)
}
