//! Partition leadership: tracking and announcing leaders, failing over when a broker goes down,
//! moving leadership off a stalled disk or a broker that is shutting down, and restoring preferred
//! leaders.

pub(crate) mod announcements;
pub mod election_slots;
pub(crate) mod elections;
mod failover;
pub(crate) mod health;
pub(crate) mod leaders;
pub(crate) mod preferred_leader;

pub use announcements::{Announcement, AnnouncementBatch};
pub use leaders::{LeaderAndIsr, LeaderCache};
pub use preferred_leader::PreferredElectionError;

use crate::context::Context;
use announcements::AnnouncementInbox;
use health::DiskHealth;
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// This broker's knowledge of partition leaders, and the tasks that move leadership.
pub struct Leadership {
    pub(crate) context: Arc<Context>,
    /// The random id of this run of the broker process.
    incarnation: u64,
    pub(crate) leaders: LeaderCache,
    inbox: Mutex<AnnouncementInbox>,
    /// For each broker that has connected, the channel that wakes the task that announces to it.
    recipients: Mutex<HashMap<BrokerId, watch::Sender<()>>>,
    pub(crate) health: DiskHealth,
    elections_won: AtomicU64,
}

impl Leadership {
    pub(crate) fn new(context: Arc<Context>, incarnation: u64) -> Leadership {
        Leadership {
            context,
            incarnation,
            leaders: LeaderCache::default(),
            inbox: Mutex::default(),
            recipients: Mutex::default(),
            health: DiskHealth::default(),
            elections_won: AtomicU64::new(0),
        }
    }

    /// Returns the number of partition elections won by local replicas since startup.
    pub fn elections_won(&self) -> u64 {
        self.elections_won.load(Ordering::Relaxed)
    }
}
