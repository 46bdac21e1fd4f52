//! Partition leadership: tracking and announcing leaders, failing over when a broker goes down,
//! moving leadership off a stalled disk or a broker that is shutting down, and restoring preferred
//! leaders.

pub mod election_slots;
mod failover;
pub(crate) mod health;
pub(crate) mod leaders;
pub(crate) mod preferred_leader;

pub use leaders::{LeaderAndIsr, LeaderCache};
pub use preferred_leader::PreferredElectionError;

use crate::context::Context;
use health::DiskHealth;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// This broker's knowledge of partition leaders, and the tasks that move leadership.
pub struct Leadership {
    context: Arc<Context>,
    pub(crate) leaders: LeaderCache,
    pub(crate) health: DiskHealth,
    elections_won: AtomicU64,
}

impl Leadership {
    pub(crate) fn new(context: Arc<Context>) -> Leadership {
        Leadership {
            context,
            leaders: LeaderCache::default(),
            health: DiskHealth::default(),
            elections_won: AtomicU64::new(0),
        }
    }

    /// Returns the number of partition elections won by local replicas since startup.
    pub fn elections_won(&self) -> u64 {
        self.elections_won.load(Ordering::Relaxed)
    }
}
