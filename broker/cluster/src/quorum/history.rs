//! Exchanges [histories](crate::history) with other brokers, and stops this broker if its cluster
//! was bootstrapped by mistake.

use super::Quorum;
use crate::history::{BOOTSTRAPPED_TWICE_ADVICE, HistoryClaim, HistoryError, ReplicaContents};
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_process::clock;
use millrace_raft::RaftStatus;
use millrace_rpc::{Notification, kinds};
use serde::{Deserialize, Serialize};

/// States the sender's history, which it may not have known during the handshake.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct HistoryNotification {
    pub claim: HistoryClaim,
}

impl Notification for HistoryNotification {
    const KIND: u16 = kinds::ANNOUNCE_HISTORY;
}

impl Quorum {
    /// Loads the history before any connection is made. `status` is that of the local metadata
    /// replica, if it exists.
    pub(crate) fn load_history(
        &self,
        status: Option<&RaftStatus>,
        image: &MetadataImage,
    ) -> Result<(), HistoryError> {
        let contents = ReplicaContents::of(self.context.metadata_replica, status, image);
        self.history.load(contents)
    }

    /// Starts a history. Returns false if this broker has met an existing cluster and must join it.
    pub(super) fn bootstrap_history(&self) -> Result<bool, HistoryError> {
        let may_bootstrap = self.history.bootstrap(clock::now_ms())?;
        self.announce_history();
        Ok(may_bootstrap)
    }

    /// Returns this broker's claim, or `None` if it belongs to no history yet.
    pub(crate) fn history_claim(&self) -> Option<HistoryClaim> {
        let image = self.context.metadata.image();
        self.history.claim(self.context.metadata_replica, &image)
    }

    /// Returns the reason for rejecting `broker` if it belongs to another history. Adopting a
    /// history blocks on the disk, but happens only once, before this broker serves clients.
    pub(crate) fn check_history(
        &self,
        broker: BrokerId,
        claim: &HistoryClaim,
    ) -> Result<(), String> {
        let accepted = self.history.accept(claim);
        let replica = self.context.metadata_replica;
        if accepted.is_err() && claim.fences(replica) {
            self.on_fenced_notice(broker, replica);
        }
        let is_adopted = accepted.map_err(|error| error.to_string())?;
        if is_adopted {
            self.announce_history();
        }
        Ok(())
    }

    /// Handles the claim of a connected broker, which may have had no history during the handshake.
    pub(crate) fn on_history_announced(&self, broker: BrokerId, claim: &HistoryClaim) {
        if let Err(reason) = self.check_history(broker, claim) {
            tracing::warn!(broker, reason, "closing the connections from a broker");
            self.context.peers.close_inbound(broker);
        }
    }

    fn announce_history(&self) {
        for peer in self.context.peers.stats() {
            self.announce_history_to(peer.broker);
        }
    }

    /// Sends this broker's claim on the same lane as the metadata's raft messages, ahead of them.
    pub(crate) fn announce_history_to(&self, broker: BrokerId) {
        if let Some(claim) = self.history_claim() {
            self.context
                .peers
                .notify(broker, &HistoryNotification { claim });
        }
    }

    /// Stops this broker if its cluster was bootstrapped by mistake. The broker must have
    /// registered, so that `image` is up to date.
    pub(super) fn stop_if_bootstrapped_twice(&self, image: &MetadataImage) {
        if !self.history.must_yield_to_older_cluster(image) {
            return;
        }
        if let Err(error) = self.history.reject() {
            tracing::warn!(%error, "cannot record that the cluster was bootstrapped twice");
        }
        if let Some(engine) = self.context.engine() {
            engine.fence_metadata(BOOTSTRAPPED_TWICE_ADVICE);
        }
    }
}
