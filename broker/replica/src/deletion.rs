//! Partition deletion.

use super::log_dir_host::LogDirHost;
use super::{Engine, Error, OnlineLogDir};
use millrace_common::ports::RaftGroupId;
use millrace_storage::log_dir::ReplicaOrigin;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The maximum number of replicas deleted in one durable write. Sealing in their directory pauses
/// during the write.
const MAX_DELETE_BATCH: usize = 128;

impl Engine {
    /// Deletes a partition and releases its disk space.
    pub fn delete(&self, group: RaftGroupId) -> Result<(), Error> {
        let _blocked = self.mover.block(group);
        let origin = self.label(group).unwrap_or_default().origin();
        let handle = self.handles.write().remove(&group);
        self.forget_traffic(group);
        let dormant = self.dormant.write().remove(&group);
        let host = match handle {
            Some(handle) => Some(handle.shared.host()?),
            None => dormant,
        };

        match host {
            Some(host) => host.delete(&BTreeSet::from([group])).inspect_err(|error| {
                // Keep the replica registered so that the caller can retry, unless its
                // directory has failed permanently.
                if error.is_permanent() {
                    host.faulty.remove(group);
                } else {
                    let mut dormant = self.dormant.write();
                    dormant.insert(group, host.clone());
                }
            })?,
            None => {
                // The replica may have been found corrupt at startup and never started.
                let mut log_dirs = self.log_dirs.iter().map(|dir| &dir.host);
                let found = log_dirs
                    .find(|host| host.log_dir.groups.corrupt().contains_key(&group))
                    .ok_or_else(|| Error::Group {
                        group,
                        reason: "the replica does not exist on this broker".to_owned(),
                    })?;
                found
                    .delete(&BTreeSet::from([group]))
                    .inspect_err(|error| {
                        if error.is_permanent() {
                            found.faulty.remove(group);
                        }
                    })?;
            }
        }

        self.discard_move_leftovers(group, origin)
    }

    /// Makes a running replica dormant.
    pub fn stop(&self, group: RaftGroupId) -> Result<(), Error> {
        let _blocked = self.mover.block(group);
        let Some(handle) = self.partition(group) else {
            return Ok(());
        };
        let host = handle.shared.host()?;

        self.dormant.write().insert(group, host.clone());
        self.handles.write().remove(&group);
        self.forget_traffic(group);
        host.stop(&BTreeSet::from([group]))
    }

    /// Deletes running partitions, several per durable write. Returns those that were deleted. The
    /// caller must delete the rest individually.
    pub fn delete_many(&self, groups: &BTreeSet<RaftGroupId>) -> BTreeSet<RaftGroupId> {
        let mut deleted = BTreeSet::new();
        let mut by_directory: BTreeMap<_, Vec<RaftGroupId>> = BTreeMap::new();
        for group in groups {
            let directory = self.partition(*group).and_then(|handle| handle.directory());
            by_directory.entry(directory).or_default().push(*group);
        }
        for groups in by_directory.values() {
            for groups in groups.chunks(MAX_DELETE_BATCH) {
                deleted.extend(self.delete_batch(&groups.iter().copied().collect()));
            }
        }
        deleted
    }

    /// Deletes `groups` in one durable write. Deletes nothing unless they are all in the same
    /// directory.
    fn delete_batch(&self, groups: &BTreeSet<RaftGroupId>) -> BTreeSet<RaftGroupId> {
        let _blocked: Vec<_> = groups
            .iter()
            .map(|group| self.mover.block(*group))
            .collect();
        let hosts: Option<Vec<Arc<LogDirHost>>> = groups
            .iter()
            .map(|group| self.partition(*group)?.shared.host().ok())
            .collect();
        let hosts = hosts.unwrap_or_default();
        let Some(host) = hosts
            .first()
            .filter(|first| hosts.iter().all(|other| Arc::ptr_eq(first, other)))
        else {
            return BTreeSet::new();
        };

        for group in groups {
            self.handles.write().remove(group);
        }
        let origins = BTreeMap::from_iter(
            groups
                .iter()
                .map(|group| (group, host.log_dir.groups.origin(*group))),
        );
        let mut deleted = groups.clone();
        if let Err(error) = host.delete(groups) {
            tracing::warn!(%error, replicas = groups.len(), "batch deletion of replicas failed");
            // Keep the remaining replicas registered so that they can be deleted individually.
            deleted.retain(|group| host.log_dir.groups.get(*group).is_err());
            let left = groups.difference(&deleted);
            let mut dormant = self.dormant.write();
            dormant.extend(left.map(|group| (*group, host.clone())));
        }

        for group in &deleted {
            if let Err(error) = self.discard_move_leftovers(*group, origins[group]) {
                tracing::error!(
                    %group,
                    %error,
                    "cannot delete the data left by a failed replica move"
                );
            }
        }
        deleted
    }

    /// Removes data that a failed move left in another directory. A complete copy with another
    /// `origin` than the deleted replica is kept, and is judged by itself at the next start.
    fn discard_move_leftovers(
        &self,
        group: RaftGroupId,
        origin: ReplicaOrigin,
    ) -> Result<(), Error> {
        for OnlineLogDir { host, .. } in &self.log_dirs {
            let is_duplicate = host.log_dir.groups.get(group).is_ok()
                && host.log_dir.groups.origin(group) == origin;
            if host.log_dir.groups.copy_progress(group).is_some() || is_duplicate {
                let discarded = host.log_dir.discard(group);
                discarded.map_err(|error| host.storage_error(error))?;
            }
        }
        Ok(())
    }
}
