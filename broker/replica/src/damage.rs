//! Which replicas here can no longer be trusted, although their directory is well: their data is damaged, or their log is not what
//! they told others. Each keeps to itself, and whoever has others gets it replaced.

use super::hosted::Hosted;
use super::{Engine, LOCK};
use millrace_common::ports::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Those of one directory, each with what was found first. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Damaged(Arc<Mutex<BTreeMap<GroupId, Arc<str>>>>);

impl Damaged {
    pub fn note(&self, group: GroupId, why: &str) {
        let mut damaged = self.0.lock().expect(LOCK);
        damaged.entry(group).or_insert_with(|| why.into());
    }

    pub fn forget(&self, group: GroupId) {
        self.0.lock().expect(LOCK).remove(&group);
    }

    pub fn contains(&self, group: GroupId) -> bool {
        self.0.lock().expect(LOCK).contains_key(&group)
    }

    fn list(&self) -> Vec<(GroupId, Arc<str>)> {
        let damaged = self.0.lock().expect(LOCK);
        let all = damaged.iter().map(|(group, why)| (*group, why.clone()));
        all.collect()
    }
}

impl Engine {
    /// The replicas here that are damaged, and how. Those of a directory that has failed as a whole are not among them: it may come back.
    pub fn damaged(&self) -> Vec<(GroupId, Arc<str>)> {
        self.sound()
            .flat_map(|hosted| hosted.damaged.list())
            .collect()
    }

    pub fn is_damaged(&self, group: GroupId) -> bool {
        let mut shards = self.shards.iter();
        shards.any(|shard| shard.hosted.damaged.contains(group))
    }

    /// The directories that have not failed as a whole.
    pub(super) fn sound(&self) -> impl Iterator<Item = &Arc<Hosted>> {
        let shards = self.shards.iter().map(|shard| &shard.hosted);
        shards.filter(|hosted| !hosted.log_thread.has_failed())
    }
}
