//! The metadata quorum: bootstrapping and joining it, managing its voters, forwarding commands to
//! the active controller, and rejecting brokers whose disks were rolled back or that were
//! bootstrapped separately.

mod bootstrap;
mod duplicate_ids;
mod forward;
pub(crate) mod history;
mod maintenance;
pub(crate) mod metadata_snapshot;
mod stale_disk;
mod status;
mod voter_admin;
mod voters;

pub(crate) use bootstrap::{BootstrapStatusRequest, FencedNotification, JoinRequest};
pub use bootstrap::{Error as BootstrapError, FENCED_REASON};
pub(crate) use forward::ForwardCommandRequest;
pub(crate) use stale_disk::SyncedPositionsNotification;
pub(crate) use status::DescribeQuorumRequest;
pub use status::{LocalQuorumStatus, QuorumDescription, QuorumReplica};
pub(crate) use voter_admin::ChangeVotersRequest;
pub use voter_admin::{VoterChange, VoterChangeError, VoterKey};

use crate::context::Context;
use crate::history::LocalHistory;
use crate::peers::{Discovery, Liveness, MetadataRoutes};
use millrace_common::ports::PeerId;
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// This broker's part in the metadata quorum.
pub struct Quorum {
    context: Arc<Context>,
    history: Arc<LocalHistory>,
    liveness: Arc<Liveness>,
    routes: Arc<MetadataRoutes>,
    discovery: Arc<Discovery>,
    /// A random id for this run of the broker process.
    pub(crate) incarnation: u64,
    /// `millrace.peer.timeout.ms`
    peer_timeout: Duration,
    /// Whether this process has registered, and so may have started its replicas.
    has_registered: AtomicBool,
    duplicates: Mutex<BTreeMap<BrokerId, duplicate_ids::Refusals>>,
    /// On the active controller, the new replicas of voters that lost their disks, until the lost
    /// votes have been replaced.
    replacements: Mutex<BTreeMap<BrokerId, PeerId>>,
}

impl Quorum {
    pub(crate) fn new(
        context: Arc<Context>,
        history: Arc<LocalHistory>,
        liveness: Arc<Liveness>,
        routes: Arc<MetadataRoutes>,
        discovery: Arc<Discovery>,
        peer_timeout: Duration,
    ) -> Quorum {
        Quorum {
            context,
            history,
            liveness,
            routes,
            discovery,
            incarnation: uuid::Uuid::new_v4().as_u64_pair().0,
            peer_timeout,
            has_registered: AtomicBool::new(false),
            duplicates: Mutex::default(),
            replacements: Mutex::default(),
        }
    }

    pub(crate) fn has_registered(&self) -> bool {
        self.has_registered.load(Ordering::Relaxed)
    }

    pub(crate) fn mark_registered(&self) {
        self.has_registered.store(true, Ordering::Relaxed);
    }

    /// Returns true if the broker is or was a member of a cluster.
    pub(crate) fn has_joined_cluster(&self) -> bool {
        !self.context.metadata.image().brokers.is_empty()
    }

    /// Makes the process exit with `reason` as its error.
    fn stop_broker(&self, reason: &str) {
        match self.context.engine() {
            Some(engine) => engine.fence_metadata(reason),
            None => self.context.stop.cancel(),
        }
    }
}
