//! Delivers records to share groups (KIP-932), on the leaders of their partitions.
//!
//! `millrace_share` makes the decisions. This module adds the clock, the reads and the writes:
//!
//! - [`session`] tracks each member's partitions, and releases its records when it disconnects.
//! - [`delivery`] runs the state machine of one group in one partition, and commits its changes.
//! - [`deliveries`] starts and finds those state machines.
//! - [`acknowledge`] and [`fetch`] are the two halves of a request.
//! - [`plan`] chooses the partitions to read, and [`read`] reads them from the disk or the bucket.
//! - [`dead_letters`] writes failed records to the group's dead-letter topic.
//!
//! **Invariant:** a client is told that an acknowledgement succeeded only after it is committed.

pub(crate) mod acknowledge;
mod dead_letters;
mod deliveries;
mod delivery;
pub(crate) mod fetch;
mod plan;
mod read;
pub(crate) mod response;
pub(crate) mod session;

pub use deliveries::run_share_delivery;

use crate::Broker;
use deliveries::Deliveries;
use millrace_common::memory_plan::{MemoryHolder, MemoryPlan};
use millrace_common::ports::Index;
use millrace_config::{BrokerConfig, GroupSettings, ShareGroupConfig};
use millrace_limits::{AllowanceRule, Ledger, Pool, Reservation};
use millrace_metadata::ConfigResource;
use millrace_share::DeliveryCounts;
use millrace_wire::features::SHARE_VERSION;
use millrace_wire::messages::Uuid;
use parking_lot::Mutex;
use session::{SessionKey, ShareSession};
use std::collections::HashMap;
use std::sync::Arc;
use tokio_util::task::TaskTracker;

/// The level of `share.version` that enables dead letters.
pub(crate) const DEAD_LETTER_LEVEL: i16 = 2;

/// The batches of dead letters that one broker writes at a time.
const MAX_DEAD_LETTER_WRITES: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct PartitionId {
    pub topic: Uuid,
    pub index: i32,
}

/// A broker's share sessions, and the locks in the partitions that it leads.
pub struct ShareService {
    sessions: Mutex<HashMap<SessionKey, Arc<ShareSession>>>,
    session_slots: Pool,
    deliveries: Deliveries,
    /// The memory of the sessions and the deliveries.
    memory: Pool,
    dead_letter_writes: Pool,
    configs: Mutex<ConfigCache>,
    counts: Mutex<DeliveryCounts>,
    tasks: TaskTracker,
}

/// The parsed settings of groups, for one version of the metadata.
#[derive(Default)]
struct ConfigCache {
    version: Index,
    /// All groups without overrides use the empty name, so the metadata bounds this map.
    by_group: HashMap<String, Arc<ShareGroupConfig>>,
}

/// The values of the delivery metrics.
#[derive(Default)]
pub struct ShareStats {
    pub sessions: usize,
    pub counts: DeliveryCounts,
    pub locked_records: i64,
    /// The records that wait for a dead-letter topic whose last write failed.
    pub blocked_dead_letters: i64,
}

impl ShareService {
    pub(crate) fn new(
        config: &BrokerConfig,
        plan: MemoryPlan,
        rule: AllowanceRule,
    ) -> ShareService {
        let slots = usize::try_from(config.group_share_max_share_sessions).unwrap_or(0);
        ShareService {
            sessions: Mutex::default(),
            session_slots: Pool::new(slots, rule),
            deliveries: Deliveries::default(),
            memory: Pool::new(plan.share(MemoryHolder::GroupMembers), rule),
            dead_letter_writes: Pool::new(MAX_DEAD_LETTER_WRITES, rule),
            configs: Mutex::default(),
            counts: Mutex::default(),
            tasks: TaskTracker::new(),
        }
    }

    pub(crate) fn pools(&self) -> [(&'static str, Ledger); 3] {
        [
            ("share_session_slots", self.session_slots.ledger()),
            ("share_delivery", self.memory.ledger()),
            ("dead_letter_writes", self.dead_letter_writes.ledger()),
        ]
    }

    pub fn stats(&self) -> ShareStats {
        let mut stats = ShareStats::default();
        stats.sessions = self.session_slots.used();
        stats.counts = *self.counts.lock();
        for delivery in self.deliveries.all() {
            delivery.add_to_stats(&mut stats);
        }
        stats
    }

    fn count(&self, counts: DeliveryCounts) {
        let mut total = self.counts.lock();
        total.delivered += counts.delivered;
        total.redelivered += counts.redelivered;
        total.accepted += counts.accepted;
        total.released += counts.released;
        total.rejected += counts.rejected;
        total.renewed += counts.renewed;
        total.expired += counts.expired;
        total.exhausted += counts.exhausted;
        total.dead_lettered += counts.dead_lettered;
        total.deleted += counts.deleted;
    }
}

impl Broker {
    /// Returns the current settings of a share group.
    pub(crate) fn share_group_config(&self, group: &str) -> Arc<ShareGroupConfig> {
        let image = self.metadata.image();
        let overrides = image.configs(&ConfigResource::Group(group.to_owned()));
        let name = if overrides.is_some() { group } else { "" };

        let mut cache = self.share.configs.lock();
        if cache.version != image.version {
            cache.version = image.version;
            cache.by_group.clear();
        }
        if let Some(config) = cache.by_group.get(name) {
            return config.clone();
        }

        // The broker's defaults and bounds for these settings cannot change at runtime.
        let pairs = overrides
            .into_iter()
            .flatten()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let (settings, _) = GroupSettings::from_stored(pairs);
        let mut config = ShareGroupConfig::new(&settings, &self.static_config);
        if image.level(SHARE_VERSION.name) < DEAD_LETTER_LEVEL {
            config.dead_letter_topic = None;
        }

        let config = Arc::new(config);
        cache.by_group.insert(name.to_owned(), config.clone());
        config
    }
}

/// Changes a reservation to `bytes`. Returns false if that would exceed its holder's allowance.
fn resize(reservation: &mut Reservation, bytes: usize) -> bool {
    reservation.shrink_to(bytes);
    let missing = bytes - reservation.amount();
    missing == 0 || reservation.try_grow(missing).is_ok()
}
