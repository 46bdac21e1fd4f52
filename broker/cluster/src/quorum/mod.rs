//! The metadata quorum: bootstrapping and joining it, managing its voters, forwarding commands to
//! the active controller, and rejecting brokers whose disks were rolled back or that were
//! bootstrapped separately.

mod bootstrap;
mod forward;
pub(crate) mod history;
mod maintenance;
mod stale_disk;
mod status;
mod voter_admin;
pub mod voters;

pub use bootstrap::{Error as BootstrapError, FENCED_REASON};
pub use status::{LocalQuorumStatus, QuorumDescription, QuorumReplica};
pub use voter_admin::{VoterChange, VoterChangeError, VoterKey};

use crate::connections::discovery::Discovery;
use crate::context::Context;
use millrace_common::ports::{Index, PeerId};
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// This broker's part in the metadata quorum.
pub struct Quorum {
    context: Arc<Context>,
    discovery: Arc<Discovery>,
    /// A random id for this run of the broker process.
    pub(crate) incarnation: u64,
    /// The last log index of the local metadata replica when this process started.
    pub(crate) startup_last_index: OnceLock<Index>,
    /// The incarnation most recently reported for each metadata replica.
    incarnations: Mutex<BTreeMap<PeerId, u64>>,
    /// On the active controller, the new replicas of voters that lost their disks, until the lost
    /// votes have been replaced.
    replacements: Mutex<BTreeMap<BrokerId, PeerId>>,
}

impl Quorum {
    pub(crate) fn new(context: Arc<Context>, discovery: Arc<Discovery>) -> Quorum {
        Quorum {
            context,
            discovery,
            incarnation: uuid::Uuid::new_v4().as_u64_pair().0,
            startup_last_index: OnceLock::new(),
            incarnations: Mutex::default(),
            replacements: Mutex::default(),
        }
    }
}
