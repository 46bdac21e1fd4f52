//! Detects brokers whose disks were rolled back, for example by restoring a volume snapshot. Such a
//! broker has lost data that it acknowledged and could vote twice in one term, so it is not
//! admitted.
//!
//! The active controller records in the metadata how much of the metadata log each replica has on
//! disk, and in which incarnation of its broker. It does so every minute, which itself grows the
//! log, and as soon as a broker goes down. A replica's committed, durable log never shrinks, so a
//! later incarnation that starts with less must have a stale disk. Any broker that detects this
//! rejects the connection and tells the stale broker to stop. No counter is kept in the directories
//! themselves, so there is no window between writing and reporting it.
//!
//! **Not detected:** a copy taken after the last recorded position, or a stale broker that only
//! contacts brokers whose metadata is no newer than its own. Only the first entry of `log.dirs`,
//! which holds the metadata, is checked.

use super::Quorum;
use crate::connections::dispatcher::{BrokerInfo, STALE_DISK, encode};
use millrace_common::ports::{Index, PeerId};
use millrace_metadata::{BrokerId, MetadataCommand, ObservedProgress};
use millrace_raft::RaftStatus;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How often the replicas' log positions are recorded.
const RECORD_INTERVAL: Duration = Duration::from_secs(60);

const STALE_DISK_ADVICE: &str = "its log directories are an old copy that lacks data the broker \
     has since acknowledged: reformat all of them and start the broker as a new member";

/// Returns true if an incarnation that started at `last_index` has a stale disk, given the
/// replica's recorded position.
fn is_stale(recorded: Option<&ObservedProgress>, incarnation: u64, last_index: Index) -> bool {
    recorded
        .is_some_and(|recorded| recorded.incarnation != incarnation && last_index < recorded.index)
}

impl Quorum {
    /// Returns the reason for rejecting `broker` if its disk is stale.
    pub(crate) fn check_stale_disk(
        &self,
        broker: BrokerId,
        info: &BrokerInfo,
    ) -> Result<(), String> {
        let Some(last_index) = info.startup_last_index else {
            return Ok(());
        };
        let replica = info.metadata_replica;
        let Some(metadata) = self.context.metadata.get() else {
            return Ok(());
        };
        let image = metadata.image();
        let recorded = image.replica_progress.get(&replica);
        if !is_stale(recorded, info.incarnation, last_index) {
            return Ok(());
        }
        let recorded_index = recorded.map_or(Index::ZERO, |recorded| recorded.index);
        // The notification is delivered over this broker's outbound connection, which it keeps
        // redialing.
        self.context
            .peers()
            .notify(broker, STALE_DISK, encode(&(replica, recorded_index)));
        Err(format!(
            "the metadata log of broker {broker} ends at entry {last_index}, but it previously had \
             entry {recorded_index} on disk: {STALE_DISK_ADVICE}"
        ))
    }

    /// Handles another broker's report that this broker started with a shorter metadata log than it
    /// once had.
    pub(crate) fn on_stale_disk_notice(
        &self,
        from: BrokerId,
        replica: PeerId,
        recorded_index: Index,
    ) {
        let startup_index = self.startup_last_index.get().copied().unwrap_or_default();
        // The reporter may be comparing against progress made by this incarnation before learning
        // of the incarnation itself.
        let current_index = self
            .context
            .metadata
            .get()
            .map_or(Index::ZERO, |metadata| metadata.image().version);
        if replica != self.context.metadata_replica
            || startup_index.max(current_index) >= recorded_index
        {
            return;
        }
        tracing::error!(
            from,
            startup_index = startup_index.0,
            recorded_index = recorded_index.0,
            "stopping this broker: {STALE_DISK_ADVICE}"
        );
        match self.context.engine() {
            Some(engine) => engine.fence_metadata(STALE_DISK_ADVICE),
            None => self.context.stop.cancel(),
        }
    }

    pub(crate) fn record_incarnation(&self, info: &BrokerInfo) {
        let mut incarnations = self.incarnations.lock();
        incarnations.insert(info.metadata_replica, info.incarnation);
    }

    /// On the active controller, records each replica's log position in the metadata. Does so
    /// periodically, and when a down replica has more than was last recorded.
    pub(crate) async fn record_log_positions(
        &self,
        status: &RaftStatus,
        last_recorded: &mut Instant,
        down_since: &BTreeMap<PeerId, Instant>,
    ) {
        let is_due = last_recorded.elapsed() >= RECORD_INTERVAL;
        if status.progress.len() < 2 || (!is_due && down_since.is_empty()) {
            return;
        }

        let positions: Vec<ObservedProgress> = {
            let mut incarnations = self.incarnations.lock();
            let members = BTreeSet::from_iter(status.progress.iter().map(|entry| entry.peer));
            incarnations.retain(|replica, _| members.contains(replica));
            incarnations.insert(status.peer, self.incarnation);
            let positions = status.progress.iter().filter_map(|entry| {
                let incarnation = *incarnations.get(&entry.peer)?;
                // Uncommitted entries may still be truncated.
                let index = entry.matched.min(status.commit);
                let replica = entry.peer;
                (index > 0).then_some(ObservedProgress {
                    replica,
                    incarnation,
                    index,
                })
            });
            positions.collect()
        };

        let Some(metadata) = self.context.metadata.get() else {
            return;
        };
        // Compare positions instead of checking for a new outage, because the broker may have
        // reconnected and gone down again between two checks.
        let needs_update = |entry: &ObservedProgress| {
            let image = metadata.image();
            let recorded = image
                .replica_progress
                .get(&entry.replica)
                .map(|recorded| recorded.index);
            let mut brokers = image.brokers.values();
            down_since.contains_key(&entry.replica)
                && recorded < Some(entry.index)
                && brokers.any(|broker| broker.metadata_replica == entry.replica)
        };
        if !is_due && !positions.iter().any(needs_update) {
            return;
        }

        *last_recorded = Instant::now();
        let command = MetadataCommand::RecordProgress(positions);
        if let Err(error) = metadata.submit_local(command).await {
            tracing::debug!(%error, "cannot record the log positions of the metadata replicas");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_incarnation_with_a_shorter_log_is_stale() {
        let recorded = ObservedProgress {
            replica: PeerId(7),
            incarnation: 1,
            index: Index(100),
        };
        assert!(is_stale(Some(&recorded), 2, Index(99)));
        assert!(!is_stale(Some(&recorded), 2, Index(100)));
        assert!(!is_stale(None, 2, Index::ZERO), "a new replica");
        // The same incarnation may have started below a position that it reached later.
        assert!(!is_stale(Some(&recorded), 1, Index(20)));
    }
}
