//! Decides which of the objects in a partition's directory its leader may delete.
//!
//! **Invariant:** an object is deleted only if a committed manifest proves that it has expired or
//! that it can never be committed. The proof stays valid when the manifest is replaced, so it does
//! not matter if the leader has been deposed by the time the store receives the request.

use crate::search::{self, FooterSource};
use crate::{Manifest, ObjectName};
use millrace_common::ports::Term;
use std::collections::BTreeMap;

/// Returns the objects in `listed` that the leader of `term` may delete. The leader must have
/// committed an entry in that term before it read `manifest`.
pub async fn deletable<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    term: Term,
    listed: &[ObjectName],
) -> Vec<ObjectName> {
    let mut deletable = Vec::new();
    let mut live: BTreeMap<u64, Vec<ObjectName>> = BTreeMap::new();
    for name in listed.iter().copied() {
        if name.term > term || manifest.protects(name) {
            continue;
        }
        if name.sequence < manifest.first_sequence {
            deletable.push(name);
        } else if name.sequence < manifest.next_sequence {
            live.entry(name.sequence).or_default().push(name);
        } else if name.term < term {
            // An earlier leader's proposal was either committed before this term, or discarded.
            deletable.push(name);
        }
    }
    for (sequence, names) in live.into_iter().filter(|(_, names)| names.len() > 1) {
        // If a footer cannot be read, all attempts are kept until a later sweep.
        if let Ok(Some(committed)) = search::by_sequence(source, manifest, sequence).await {
            deletable.extend(names.into_iter().filter(|name| *name != committed.object));
        }
    }
    deletable
}

/// Returns the newest object that was lost in the partition's latest recovery, if the oldest object
/// of `manifest` is missing from `listed`. The lost leaders may have deleted that object, and the
/// returned object's footer tells how far they had moved the log start.
pub fn witness_of_lost_deletions(manifest: &Manifest, listed: &[ObjectName]) -> Option<ObjectName> {
    let (latest, earlier) = manifest.recoveries.split_last()?;
    let is_oldest = |name: &ObjectName| {
        name.sequence == manifest.first_sequence && !latest.may_have_lost(*name)
    };
    if !manifest.has_objects() || listed.iter().any(is_oldest) {
        return None;
    }
    // The offsets in the objects that an earlier recovery lost belong to different records.
    // Recoveries without an upload between them count as one.
    let previous = earlier.iter().rfind(|it| it.sequence < latest.sequence);
    let first_term = previous.map_or(0, |recovery| recovery.term);
    listed
        .iter()
        .copied()
        .filter(|name| latest.may_have_lost(*name) && name.term >= first_term)
        .max_by_key(ObjectName::recency)
}
