//! The synced positions of all log directories, by which brokers recognize old copies of them.

use super::Engine;
use millrace_metadata::BrokerId;
use millrace_storage::log_dir::SyncedPosition;

impl Engine {
    /// Returns how far the shared logs are durable. Never waits for a disk.
    pub fn synced_positions(&self) -> Vec<SyncedPosition> {
        self.log_dirs
            .iter()
            .filter_map(|dir| dir.host.log_dir.synced_position())
            .collect()
    }

    /// Has each directory store another broker's positions with its next block.
    pub fn remember_positions(&self, broker: BrokerId, positions: &[SyncedPosition]) {
        for dir in &self.log_dirs {
            dir.host.log_dir.remember_positions(broker, positions);
        }
    }

    /// Returns the latest position that any directory remembers of each of a broker's logs.
    pub fn remembered_positions(&self, broker: BrokerId) -> Vec<SyncedPosition> {
        let mut positions: Vec<SyncedPosition> = self
            .log_dirs
            .iter()
            .flat_map(|dir| dir.host.log_dir.remembered_positions(broker))
            .collect();
        positions.sort_by_key(|synced| (synced.log_id, std::cmp::Reverse(synced.position)));
        positions.dedup_by_key(|synced| synced.log_id);
        positions
    }

    /// Looks for a local log directory that is an old copy: its log ends before a position that
    /// another broker has `remembered` of it. Returns the directory's path and that position.
    pub fn find_old_copy(&self, remembered: &[SyncedPosition]) -> Option<(String, SyncedPosition)> {
        self.log_dirs.iter().find_map(|dir| {
            let log_dir = &dir.host.log_dir;
            let missed = remembered
                .iter()
                .find(|synced| log_dir.is_older_than(synced))?;
            Some((dir.host.path.clone(), *missed))
        })
    }
}
