//! Deleting partitions.

use super::hosted::Hosted;
use super::{Engine, Error, LOCK, OnlineShard};
use millrace_common::ports::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// So many are deleted with one durable step. Nothing of their directory is sealed meanwhile.
const DELETED_TOGETHER: usize = 128;

impl Engine {
    /// Deletes a partition and gives its space back.
    pub fn delete(&self, group: GroupId) -> Result<(), Error> {
        let _barred = self.mover.bar(group);
        let handle = self.handles.write().expect(LOCK).remove(&group);
        let dormant = self.dormant.write().expect(LOCK).remove(&group);
        let hosted = match handle {
            Some(handle) => Some(handle.shared.hosted()?),
            None => dormant,
        };
        match hosted {
            Some(hosted) => hosted
                .delete(&BTreeSet::from([group]))
                .inspect_err(|error| {
                    // Who wants it gone asks again, and has to find it; but not in a directory that has failed for good.
                    if error.is_lasting() {
                        hosted.damaged.forget(group);
                    } else {
                        let mut dormant = self.dormant.write().expect(LOCK);
                        dormant.insert(group, hosted.clone());
                    }
                })?,
            None => {
                // It was found damaged, and never ran.
                let mut shards = self.shards.iter().map(|shard| &shard.hosted);
                let found = shards.find(|hosted| hosted.shard.damaged().contains_key(&group));
                let found = found.ok_or_else(|| Error::Group {
                    group,
                    reason: "does not exist".to_owned(),
                })?;
                found
                    .delete(&BTreeSet::from([group]))
                    .inspect_err(|error| {
                        if error.is_lasting() {
                            found.damaged.forget(group);
                        }
                    })?;
            }
        }
        self.discard_elsewhere(group)
    }

    /// Deletes partitions that run here, many with each durable step. Returns those that it did: the others are to be deleted one by one.
    pub fn delete_together(&self, groups: &BTreeSet<GroupId>) -> BTreeSet<GroupId> {
        let mut deleted = BTreeSet::new();
        let mut by_directory: BTreeMap<_, Vec<GroupId>> = BTreeMap::new();
        for group in groups {
            let directory = self.partition(*group).and_then(|handle| handle.directory());
            by_directory.entry(directory).or_default().push(*group);
        }
        for groups in by_directory.values() {
            for groups in groups.chunks(DELETED_TOGETHER) {
                deleted.extend(self.delete_step(&groups.iter().copied().collect()));
            }
        }
        deleted
    }

    /// None when some are not where the others are.
    fn delete_step(&self, groups: &BTreeSet<GroupId>) -> BTreeSet<GroupId> {
        let _barred: Vec<_> = groups.iter().map(|group| self.mover.bar(*group)).collect();
        let hosts = groups
            .iter()
            .map(|group| self.partition(*group)?.shared.hosted().ok());
        let hosts: Option<Vec<Arc<Hosted>>> = hosts.collect();
        let hosts = hosts.unwrap_or_default();
        let Some(hosted) = hosts
            .first()
            .filter(|first| hosts.iter().all(|other| Arc::ptr_eq(first, other)))
        else {
            return BTreeSet::new();
        };
        self.handles
            .write()
            .expect(LOCK)
            .retain(|group, _| !groups.contains(group));
        let mut deleted = groups.clone();
        if let Err(error) = hosted.delete(groups) {
            tracing::warn!(%error, replicas = groups.len(), "replicas could not be deleted together");
            // Who deletes the rest one by one has to find it.
            deleted.retain(|group| !hosted.shard.has_some_of(*group));
            let left = groups.difference(&deleted);
            let mut dormant = self.dormant.write().expect(LOCK);
            dormant.extend(left.map(|group| (*group, hosted.clone())));
        }
        for group in &deleted {
            if let Err(error) = self.discard_elsewhere(*group) {
                tracing::error!(%group, %error, "cannot delete what a move has left of a replica");
            }
        }
        deleted
    }

    /// A move that ended badly has left something in another directory.
    fn discard_elsewhere(&self, group: GroupId) -> Result<(), Error> {
        for OnlineShard { hosted, .. } in &self.shards {
            if hosted.shard.arrived(group).is_some() || hosted.shard.group(group).is_ok() {
                let discarded = hosted.shard.discard(group);
                discarded.map_err(|error| hosted.broken(error))?;
            }
        }
        Ok(())
    }
}
