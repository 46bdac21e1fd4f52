//! Handles two processes, or two disks, with one broker ID.
//!
//! The brokers accept only one process for each ID at a time. Whichever connects and asks to join
//! becomes the broker, because that is also how a lost disk is replaced. The following rules keep
//! a mistake from lasting:
//!
//! - A blank process that finds its ID in use exits, before a pause of the other lets it take over.
//! - A broker whose metadata replica was replaced learns that from the active controller. It
//!   rejoins when it starts, and exits if it is running.
//! - A directory that was replaced twice needs an administrator, so that two processes do not evict
//!   each other in turn.

use super::Quorum;
use millrace_metadata::BrokerId;
use millrace_rpc::Refusal;
use std::time::{Duration, Instant};

/// A process that has just died keeps its ID in use for one peer timeout.
const TIMEOUTS_BEFORE_EXIT: u32 = 3;

/// Refusals that are further apart than this are unrelated. A refused process dials more often.
const MAX_REFUSAL_GAP: Duration = Duration::from_secs(5);

/// The first and the latest of a series of refusals for a duplicate ID.
#[derive(Clone, Copy)]
pub(super) struct Refusals {
    first: Instant,
    latest: Instant,
}

impl Refusals {
    fn is_current(&self) -> bool {
        self.latest.elapsed() < MAX_REFUSAL_GAP
    }
}

impl Quorum {
    pub(crate) fn on_refused(&self, by: BrokerId, refusal: &Refusal) {
        match refusal {
            Refusal::MustStop(reason) if !self.has_registered() => self.stop_broker(reason),
            Refusal::DuplicateId(_) => self.on_own_id_in_use(by),
            Refusal::MustStop(_) | Refusal::Other(_) => {}
        }
    }

    fn on_own_id_in_use(&self, by: BrokerId) {
        let me = self.context.me;
        if self.record_duplicate(me) && !self.has_joined_cluster() {
            self.stop_broker(&format!(
                "broker ID {me} is in use by another process, which is connected to broker {by}. \
                 Give this process another node.id, or stop the other one if this is to replace it"
            ));
        }
    }

    /// Records that a process was refused because the ID of `broker` is in use. Returns true if
    /// that has gone on for too long to be explained by a restart.
    pub(crate) fn record_duplicate(&self, broker: BrokerId) -> bool {
        let now = Instant::now();
        let mut duplicates = self.duplicates.lock();
        let earlier = duplicates
            .get(&broker)
            .filter(|refusals| refusals.is_current());
        let first = earlier.map_or(now, |earlier| earlier.first);
        duplicates.insert(broker, Refusals { first, latest: now });
        now - first >= TIMEOUTS_BEFORE_EXIT * self.peer_timeout
    }

    /// Returns the brokers under whose IDs a second process keeps trying to connect to this one.
    pub(crate) fn duplicate_ids(&self) -> Vec<BrokerId> {
        let duplicates = self.duplicates.lock();
        let is_lasting = |refusals: &Refusals| {
            refusals.is_current() && refusals.latest - refusals.first > self.peer_timeout
        };
        duplicates
            .iter()
            .filter(|(_, refusals)| is_lasting(refusals))
            .map(|(broker, _)| *broker)
            .collect()
    }
}
