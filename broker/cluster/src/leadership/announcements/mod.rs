//! Leader announcements: how every node learns the leader and the ISR of every partition.
//!
//! A broker numbers the changes to its own leaderships, and each other broker remembers the
//! *position* up to which it has received them. The sender sends the current state of the
//! leaderships that have changed since, and the recipient responds with its new position. A broker
//! that reconnects therefore receives only what it has missed, and a slow one receives only the
//! latest state of each partition.
//!
//! `announcer` records local changes, `delivery` sends them in `batch`es, and `inbox` receives
//! them.
//!
//! **Invariant:** a recipient at position P has the current state of every leadership of the sender
//! that last changed at or before P.

mod announcer;
mod batch;
mod delivery;
mod inbox;
#[cfg(test)]
mod tests;

pub use batch::{Announcement, AnnouncementBatch};
pub(super) use inbox::AnnouncementInbox;

use super::Leadership;
use crate::peers::BrokerInfo;
use bytes::Bytes;
use delivery::Recipient;
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_rpc::{Body, Request, kinds};
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

impl Request for AnnouncementBatch {
    const KIND: u16 = kinds::LEADER_CHANGES;

    /// The position from which the sender should continue, if the recipient knows it.
    type Response = Option<u64>;

    fn response_if_malformed() -> Option<Option<u64>> {
        Some(None)
    }
}

impl Body for AnnouncementBatch {
    fn encode(&self) -> Bytes {
        self.to_binary()
    }

    fn decode(from: BrokerId, body: Bytes) -> Option<AnnouncementBatch> {
        let batch = AnnouncementBatch::from_binary(from, &body);
        if batch.is_none() {
            tracing::warn!(
                from,
                "cannot decode the leader announcements of another broker"
            );
        }
        batch
    }
}

struct RemoteBroker {
    leadership: Arc<Leadership>,
    id: BrokerId,
}

impl Recipient for RemoteBroker {
    fn is_up(&self) -> bool {
        self.leadership.liveness.is_up(self.id)
    }

    async fn send(&self, batch: AnnouncementBatch, timeout: Duration) -> Option<u64> {
        let context = &self.leadership.context;
        let batch = AnnouncementBatch {
            incarnation: self.leadership.incarnation,
            metadata_version: context.metadata.image().version,
            ..batch
        };

        let response = context.peers.call(self.id, &batch, timeout);
        drop(batch);
        response.await.ok()?
    }
}

impl Leadership {
    /// Discards what is known about the earlier process and disk of a broker that is connecting.
    pub(crate) fn on_handshake(&self, broker: BrokerId, info: &BrokerInfo) {
        self.inbox
            .lock()
            .on_process(&self.leaders, broker, info.incarnation);
        if let Some(registered) = self.context.metadata.image().brokers.get(&broker)
            && registered.metadata_replica != info.metadata_replica
        {
            self.health.mark_wiped(broker);
        }
    }

    /// Starts or resumes the announcements to a broker after a connection to it was established.
    pub(crate) fn announce_leaders_to(self: &Arc<Self>, broker: BrokerId) {
        let connections = match self.recipients.lock().entry(broker) {
            Entry::Occupied(known) => {
                known.get().send_replace(());
                return;
            }
            Entry::Vacant(new) => new.insert(watch::Sender::new(())).subscribe(),
        };
        let recipient = RemoteBroker {
            leadership: self.clone(),
            id: broker,
        };
        let delivery = async move {
            delivery::deliver(&recipient.leadership.leaders, &recipient, connections).await;
        };
        let stop = self.context.stop.clone();
        self.context
            .tasks
            .spawn(stop.run_until_cancelled_owned(delivery));
    }

    /// Handles another broker's announcements. Returns the position from which it should continue.
    pub(crate) fn on_leader_changes(
        &self,
        from: BrokerId,
        batch: AnnouncementBatch,
    ) -> Option<u64> {
        self.end_outdated_leaderships(&batch.announcements);

        // The image is read under the lock, so that `confirm_announcements` cannot miss a batch.
        let mut inbox = self.inbox.lock();
        let image = self.context.metadata.image();
        inbox.on_batch(&self.leaders, &image, from, batch)
    }

    /// Accepts the announcements that had to wait for the metadata in `image`.
    pub(crate) fn confirm_announcements(&self, image: &MetadataImage) {
        self.inbox.lock().confirm(&self.leaders, image);
    }
}
