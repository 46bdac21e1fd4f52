//! Keeps apart clusters that have the same cluster ID but were bootstrapped separately.
//!
//! A broker that loses its disk and is formatted with `--standalone` again cannot know that its
//! cluster still exists. Both clusters would use the same raft group and peer IDs for different
//! logs. Each bootstrap and each restore therefore starts a *history* with a random ID. A broker
//! without metadata adopts the history of the first broker that contacts it. Brokers state their
//! history in the handshake, and in a notification if they learn it later.
//!
//! **Invariant:** a broker accepts no frames from a broker that has stated another history. That
//! does not depend on clocks or on which of the two stops, which [`must_stop`] decides.

mod local;
#[cfg(test)]
mod tests;

pub use local::HistoryError;
pub(crate) use local::LocalHistory;

use super::Quorum;
use crate::context::Context;
use local::ReplicaContents;
use millrace_common::ports::PeerId;
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_process::clock;
use millrace_raft::RaftStatus;
use millrace_rpc::{Notification, kinds};
use serde::{Deserialize, Serialize};

/// The maximum number of fenced replicas in a claim, which must fit in the handshake.
const MAX_CLAIMED_FENCED_REPLICAS: usize = 256;

const BOOTSTRAPPED_TWICE_ADVICE: &str = "the cluster was bootstrapped twice, and an older cluster \
     with the same ID still exists. To join it, move this broker's log directories away, list the \
     other brokers in controller.quorum.bootstrap.servers, and format with \
     --no-initial-controllers (see \"A cluster was bootstrapped twice\" in \
     docs/operations/cluster.md)";

/// The identity of one bootstrap or restore of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct History {
    id: u64,
    /// `None` if the metadata predates this history, which then counts as older than any bootstrap.
    bootstrapped_at_ms: Option<i64>,
}

impl History {
    /// The history of a broker whose history file was lost, or deleted because it was corrupt.
    const UNRECORDED: History = History {
        id: 0,
        bootstrapped_at_ms: None,
    };

    fn new(bootstrapped_at_ms: Option<i64>) -> History {
        History {
            id: uuid::Uuid::new_v4().as_u64_pair().0,
            bootstrapped_at_ms,
        }
    }
}

/// A broker's statement of the history to which it belongs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HistoryClaim {
    history: History,
    /// Whether some broker is known to hold metadata of this history.
    is_established: bool,
    /// The sender's metadata replica.
    replica: PeerId,
    /// The number of registered brokers. It may be out of date while the sender starts.
    brokers: usize,
    /// The metadata replicas that a restore fenced. They belong to the previous history, so they
    /// accept no connection over which to notify them.
    fenced_replicas: Vec<PeerId>,
}

/// Returns true if a cluster of `brokers` must stop because an older cluster of `older_brokers`
/// exists. Age alone is not enough, or one forgotten broker could stop a deliberately recreated
/// cluster.
fn must_stop(brokers: usize, older_brokers: usize) -> bool {
    brokers == 1 || brokers < older_brokers
}

fn is_registered(image: &MetadataImage, replica: PeerId) -> bool {
    image
        .brokers
        .values()
        .any(|broker| broker.metadata_replica == replica)
}

impl Context {
    /// Returns the ID of this broker's history, which it learns before it receives any metadata.
    pub(crate) fn history_id(&self) -> u64 {
        let history = self.history.lock().history;
        history.unwrap_or(History::UNRECORDED).id
    }
}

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
        let replica = self.context.metadata_replica;
        let contents = status.map_or(ReplicaContents::Empty, |status| {
            let voters = &status.membership.voters;
            if status.last_index == 0 && voters.is_empty() {
                ReplicaContents::Empty
            } else if voters[..] == [replica]
                && !image.fenced_replicas.is_empty()
                && !is_registered(image, replica)
            {
                ReplicaContents::Restored
            } else {
                ReplicaContents::Used
            }
        });
        self.context.history.lock().load(contents)
    }

    /// Starts a history. Returns false if this broker has met an existing cluster and must join it.
    pub(super) fn bootstrap_history(&self) -> Result<bool, HistoryError> {
        let may_bootstrap = self.context.history.lock().bootstrap(clock::now_ms())?;
        self.announce_history();
        Ok(may_bootstrap)
    }

    /// Returns this broker's claim, or `None` if it belongs to no history yet.
    pub(crate) fn history_claim(&self) -> Option<HistoryClaim> {
        let image = self.context.metadata.get()?.image();
        let local = self.context.history.lock();
        let history = local.history?;
        let mut fenced_replicas = Vec::new();
        if history.bootstrapped_at_ms.is_none() {
            let fenced = image.fenced_replicas.iter().copied();
            fenced_replicas.extend(fenced.take(MAX_CLAIMED_FENCED_REPLICAS));
        }
        Some(HistoryClaim {
            history,
            is_established: local.is_established || !image.brokers.is_empty(),
            replica: self.context.metadata_replica,
            brokers: image.brokers.len(),
            fenced_replicas,
        })
    }

    /// Returns the reason for rejecting `broker` if it belongs to another history. Adopting a
    /// history blocks on the disk, but happens only once, before this broker serves clients.
    pub(crate) fn check_history(
        &self,
        broker: BrokerId,
        claim: &HistoryClaim,
    ) -> Result<(), String> {
        let accepted = self.context.history.lock().accept(claim);
        let replica = self.context.metadata_replica;
        if accepted.is_err() && claim.fenced_replicas.contains(&replica) {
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
            self.context.peers().close_inbound(broker);
        }
    }

    fn announce_history(&self) {
        for peer in self.context.peers().stats() {
            self.announce_history_to(peer.broker);
        }
    }

    /// Sends this broker's claim on the same lane as the metadata's raft messages, ahead of them.
    pub(crate) fn announce_history_to(&self, broker: BrokerId) {
        if let Some(claim) = self.history_claim() {
            self.context
                .peers()
                .notify(broker, &HistoryNotification { claim });
        }
    }

    /// Stops this broker if its cluster was bootstrapped by mistake. The broker must have
    /// registered, so that `image` is up to date.
    pub(super) fn stop_if_bootstrapped_twice(&self, image: &MetadataImage) {
        let Some(older) = self.context.history.lock().older_claim.take() else {
            return;
        };
        // A current or former member that has lost its history file is not another cluster.
        let is_member =
            is_registered(image, older.replica) || image.fenced_replicas.contains(&older.replica);
        if is_member || !must_stop(image.brokers.len(), older.brokers) {
            return;
        }
        if let Err(error) = self.context.history.lock().reject() {
            tracing::warn!(%error, "cannot record that the cluster was bootstrapped twice");
        }
        if let Some(engine) = self.context.engine() {
            engine.fence_metadata(BOOTSTRAPPED_TWICE_ADVICE);
        }
    }
}
