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
pub(crate) use local::{LocalHistory, ReplicaContents};

use millrace_common::ports::PeerId;
use millrace_metadata::MetadataImage;
use serde::{Deserialize, Serialize};

/// The maximum number of fenced replicas in a claim, which must fit in the handshake.
const MAX_CLAIMED_FENCED_REPLICAS: usize = 256;

pub(crate) const BOOTSTRAPPED_TWICE_ADVICE: &str = "the cluster was bootstrapped twice, and an \
     older cluster with the same ID still exists. To join it, move this broker's log directories \
     away, list the other brokers in controller.quorum.bootstrap.servers, and format with \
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

impl HistoryClaim {
    /// Returns true if the restore that started the sender's history has fenced `replica`.
    pub(crate) fn fences(&self, replica: PeerId) -> bool {
        self.fenced_replicas.contains(&replica)
    }
}
