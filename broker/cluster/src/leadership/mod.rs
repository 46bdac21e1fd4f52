//! Partition leadership: tracking and announcing leaders, failing over when a broker goes down,
//! moving leadership off a stalled disk or a broker that is shutting down, and restoring preferred
//! leaders.

pub(crate) mod announcements;
mod election_slots;
pub(crate) mod elections;
mod failover;
pub(crate) mod health;
pub(crate) mod leaders;
pub(crate) mod preferred_leader;

pub use announcements::{Announcement, AnnouncementBatch};
pub use leaders::{LeaderAndIsr, LeaderCache};
pub use preferred_leader::PreferredElectionError;

use crate::context::Context;
use crate::peers::{Liveness, MetadataRoutes};
use announcements::AnnouncementInbox;
use health::BrokerHealth;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// For the partitions that this broker leads, the followers that trail: they lack entries that the
/// leader already had at the previous ISR check. They may still be in the ISR.
pub(crate) type TrailingFollowers = BTreeMap<RaftGroupId, Vec<PeerId>>;

/// This broker's knowledge of partition leaders, and the tasks that move leadership.
pub struct Leadership {
    context: Arc<Context>,
    liveness: Arc<Liveness>,
    routes: Arc<MetadataRoutes>,
    /// The random id of this run of the broker process.
    incarnation: u64,
    pub(crate) leaders: LeaderCache,
    inbox: Mutex<AnnouncementInbox>,
    /// For each broker that has connected, the channel that wakes the task that announces to it.
    recipients: Mutex<HashMap<BrokerId, watch::Sender<()>>>,
    pub(crate) health: BrokerHealth,
    trailing_followers: watch::Receiver<TrailingFollowers>,
    elections_won: AtomicU64,
    replica_change_count: AtomicU64,
}

impl Leadership {
    pub(crate) fn new(
        context: Arc<Context>,
        liveness: Arc<Liveness>,
        routes: Arc<MetadataRoutes>,
        incarnation: u64,
        trailing_followers: watch::Receiver<TrailingFollowers>,
    ) -> Leadership {
        Leadership {
            context,
            liveness,
            routes,
            incarnation,
            leaders: LeaderCache::default(),
            inbox: Mutex::default(),
            recipients: Mutex::default(),
            health: BrokerHealth::default(),
            trailing_followers,
            elections_won: AtomicU64::new(0),
            replica_change_count: AtomicU64::new(0),
        }
    }

    /// Records that local replicas have changed their roles or have been reconciled, so that the
    /// ISR tracker lists the led partitions again.
    pub(crate) fn record_replica_change(&self) {
        self.replica_change_count.fetch_add(1, Ordering::Release);
    }

    /// Returns how often [`Leadership::record_replica_change`] has been called.
    pub(crate) fn replica_change_count(&self) -> u64 {
        self.replica_change_count.load(Ordering::Acquire)
    }

    /// Returns the number of partition elections won by local replicas since startup.
    pub fn elections_won(&self) -> u64 {
        self.elections_won.load(Ordering::Relaxed)
    }
}
