//! Remembers the revisions that need no soak, because all nodes have been ready with them.

use crate::api::KafkaCluster;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct StableRevisions {
    pub current: Vec<String>,
    /// The revisions that the last finished rollout has replaced.
    pub previous: Vec<String>,
}

impl StableRevisions {
    pub fn of(cluster: &KafkaCluster) -> StableRevisions {
        let stored = cluster.status.as_ref().map(|status| StableRevisions {
            current: status.stable_revisions.clone(),
            previous: status.previous_revisions.clone(),
        });
        stored.unwrap_or_default()
    }

    /// Records the end of a rollout. A reverted revision is forgotten, so it would soak again.
    pub fn record(&mut self, revisions: &BTreeSet<String>) {
        let mut replaced = std::mem::take(&mut self.current);
        replaced.retain(|revision| !revisions.contains(revision));
        self.current.extend(revisions.iter().cloned());

        if self.previous.iter().any(|old| revisions.contains(old)) {
            self.previous.clear();
        } else if !replaced.is_empty() {
            self.previous = replaced;
        }
    }
}
