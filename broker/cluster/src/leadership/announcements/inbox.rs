//! The receiving side of announcements: decides which of them enter the leader cache.

use super::batch::{Announcement, AnnouncementBatch};
use crate::leadership::LeaderCache;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::{Index, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataImage};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// An announcement that the local metadata does not confirm is kept for at least this long.
pub(super) const UNCONFIRMED_TTL: Duration = Duration::from_secs(60);

/// With this many unconfirmed announcements, further ones are left with their senders. A new node
/// receives all announcements before it has the metadata.
const MAX_UNCONFIRMED: usize = 500_000;

/// The current process of another broker, and how far its changes have been received.
#[derive(Debug)]
struct SenderProgress {
    incarnation: u64,
    position: u64,
}

/// An announcement from a broker that has no replica of the partition according to the local
/// metadata, which may be behind.
#[derive(Debug)]
struct UnconfirmedAnnouncement {
    announcement: Announcement,
    received_at: Instant,
    /// The version of the sender's metadata. No older image can refute the announcement.
    metadata_version: Index,
}

#[derive(Debug, Default)]
pub(in crate::leadership) struct AnnouncementInbox {
    senders: HashMap<BrokerId, SenderProgress>,
    unconfirmed: HashMap<(RaftGroupId, BrokerId), UnconfirmedAnnouncement>,
}

impl AnnouncementInbox {
    /// Records the current process of `broker`, and ends the leaderships of its previous process.
    pub(super) fn on_process(&mut self, leaders: &LeaderCache, broker: BrokerId, incarnation: u64) {
        let known = self.senders.get(&broker).map(|sender| sender.incarnation);
        if known == Some(incarnation) {
            return;
        }
        if known.is_some() {
            leaders.end_process(broker);
            self.unconfirmed.retain(|(_, from), _| *from != broker);
        }
        self.senders.insert(
            broker,
            SenderProgress {
                incarnation,
                position: 0,
            },
        );
    }

    /// Accepts `batch` if it continues the changes that were received from its sender. Batches can
    /// be repeated, and can be handled out of order. Returns the position from which the sender
    /// should continue, or `None` if the batch is not from the broker's current process.
    pub(super) fn on_batch(
        &mut self,
        leaders: &LeaderCache,
        image: &MetadataImage,
        from: BrokerId,
        batch: AnnouncementBatch,
    ) -> Option<u64> {
        let sender = self.senders.get(&from);
        let position = sender
            .filter(|sender| sender.incarnation == batch.incarnation)?
            .position;
        let incarnation = batch.incarnation;
        let upto = batch.upto;
        if !(batch.after..upto).contains(&position) || !self.accept(leaders, image, from, batch) {
            return Some(position);
        }
        self.senders.insert(
            from,
            SenderProgress {
                incarnation,
                position: upto,
            },
        );
        Some(upto)
    }

    /// Stores the announcements for partitions of which `from` has a replica, and keeps the others
    /// until the metadata confirms them. Returns false if there was no space for some of those.
    fn accept(
        &mut self,
        leaders: &LeaderCache,
        image: &MetadataImage,
        from: BrokerId,
        batch: AnnouncementBatch,
    ) -> bool {
        let mut confirmed = Vec::new();
        let mut is_complete = true;
        for announcement in batch.announcements {
            let group = announcement.group;
            // An earlier announcement has the same term, and would later restore its old ISR.
            if !injected::is_active(InjectedBug::DelayedAnnouncementWins) {
                self.unconfirmed.remove(&(group, from));
            }
            if has_replica(image, group, from) {
                confirmed.push(announcement);
            } else if self.unconfirmed.len() < MAX_UNCONFIRMED {
                let unconfirmed = UnconfirmedAnnouncement {
                    announcement,
                    received_at: Instant::now(),
                    metadata_version: batch.metadata_version,
                };
                self.unconfirmed.insert((group, from), unconfirmed);
            } else {
                is_complete = false;
            }
        }
        leaders.store_remote(confirmed);
        is_complete
    }

    /// Stores the unconfirmed announcements that a new metadata image confirms, and drops those
    /// that it refutes.
    pub(super) fn confirm(&mut self, leaders: &LeaderCache, image: &MetadataImage) {
        if !self.unconfirmed.is_empty() {
            let confirmed = self
                .unconfirmed
                .extract_if(|(group, from), _| has_replica(image, *group, *from));
            leaders.store_remote(confirmed.map(|(_, entry)| entry.announcement).collect());
            self.unconfirmed.retain(|_, entry| {
                image.version < entry.metadata_version
                    || entry.received_at.elapsed() < UNCONFIRMED_TTL
            });
        }
        self.unconfirmed.shrink_to_fit();
    }
}

fn has_replica(image: &MetadataImage, group: RaftGroupId, broker: BrokerId) -> bool {
    let partition = image.partition_of(group);
    partition.is_some_and(|partition| partition.replicas.contains(&broker))
}
