//! The table of connected brokers, and the times at which the others went down.

use super::BrokerInfo;
use crate::context::Context;
use millrace_common::ports::PeerId;
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

pub(crate) struct Liveness {
    context: Arc<Context>,
    /// The raft workers read this too. No other lock is taken while it is held.
    table: Mutex<LivenessTable>,
    /// The number of times a broker has connected, disconnected or begun to shut down.
    change_count: AtomicU64,
}

struct LivenessTable {
    /// The connected brokers and their handshake information.
    up: BTreeMap<BrokerId, BrokerInfo>,
    /// When each broker last went down.
    down_since: BTreeMap<BrokerId, Instant>,
    /// The brokers that have announced the end of their controlled shutdown, until they reconnect.
    shutdown_notices: HashSet<BrokerId>,
    /// When this broker joined the cluster, or last regained contact with most of it. It cannot
    /// tell whether another broker was down before then.
    in_contact_since: Instant,
}

impl LivenessTable {
    fn may_be_partitioned(&self, registered_brokers: usize) -> bool {
        let alive = self.up.len() + 1;
        alive * 2 <= registered_brokers
    }
}

impl Liveness {
    pub fn new(context: Arc<Context>, now: Instant) -> Liveness {
        let table = LivenessTable {
            up: BTreeMap::new(),
            down_since: BTreeMap::new(),
            shutdown_notices: HashSet::new(),
            in_contact_since: now,
        };
        Liveness {
            context,
            table: Mutex::new(table),
            change_count: AtomicU64::new(0),
        }
    }

    /// Records that this broker has joined the cluster, and so knows all its brokers.
    pub fn record_joined(&self, now: Instant) {
        self.table.lock().in_contact_since = now;
    }

    pub fn record_connected(&self, broker: BrokerId, info: BrokerInfo, now: Instant) {
        let registered_brokers = self.registered_brokers();
        let mut table = self.table.lock();
        if table.may_be_partitioned(registered_brokers) {
            table.in_contact_since = now;
        }
        table.shutdown_notices.remove(&broker);
        table.up.insert(broker, info);
    }

    /// Records that `broker` is down. Returns true if it was up.
    pub fn record_disconnected(&self, broker: BrokerId, now: Instant) -> bool {
        let mut table = self.table.lock();
        let was_up = table.up.remove(&broker).is_some();
        if was_up {
            table.down_since.insert(broker, now);
        }
        was_up
    }

    /// Records that `broker` has completed its controlled shutdown.
    pub fn record_shutdown_notice(&self, broker: BrokerId) {
        self.table.lock().shutdown_notices.insert(broker);
    }

    /// Makes the ISR tracker and the quiesced groups look at the other brokers' state again.
    pub fn publish_change(&self) {
        self.change_count.fetch_add(1, Ordering::Relaxed);
        if let Some(engine) = self.context.engine() {
            engine.liveness_changed();
        }
    }

    /// Returns how often [`Liveness::publish_change`] has been called.
    pub fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Relaxed)
    }

    /// Returns true if `broker` is connected or is this broker.
    pub fn is_up(&self, broker: BrokerId) -> bool {
        broker == self.context.me || self.is_connected(broker)
    }

    /// Like [`Liveness::is_up`], but returns false for this broker.
    pub fn is_connected(&self, broker: BrokerId) -> bool {
        self.table.lock().up.contains_key(&broker)
    }

    /// Returns true if another connected broker hosts this metadata replica.
    pub fn is_replica_connected(&self, metadata_replica: PeerId) -> bool {
        let table = self.table.lock();
        table
            .up
            .values()
            .any(|info| info.metadata_replica == metadata_replica)
    }

    pub fn is_any_connected(&self) -> bool {
        !self.table.lock().up.is_empty()
    }

    /// Returns the other brokers that are up.
    pub fn connected_ids(&self) -> BTreeSet<BrokerId> {
        self.table.lock().up.keys().copied().collect()
    }

    /// Returns the other brokers that are up, with their handshake information.
    pub fn connected(&self) -> BTreeMap<BrokerId, BrokerInfo> {
        self.table.lock().up.clone()
    }

    /// Returns the metadata replicas of the other brokers that are up.
    pub(super) fn connected_replicas(&self) -> Vec<(PeerId, BrokerId)> {
        let table = self.table.lock();
        table
            .up
            .iter()
            .map(|(broker, info)| (info.metadata_replica, *broker))
            .collect()
    }

    /// Returns whether `broker`, which may be this broker, has the controller role. Returns `None`
    /// if it is down.
    pub fn is_controller(&self, broker: BrokerId) -> Option<bool> {
        if broker == self.context.me {
            return Some(self.context.is_controller);
        }
        Some(self.table.lock().up.get(&broker)?.is_controller)
    }

    /// Returns true if no more than half of the registered brokers are up.
    pub fn may_be_partitioned(&self) -> bool {
        let registered_brokers = self.registered_brokers();
        self.table.lock().may_be_partitioned(registered_brokers)
    }

    /// Returns when `broker` last went down, even if it has reconnected since.
    pub fn down_since(&self, broker: BrokerId) -> Option<Instant> {
        self.table.lock().down_since.get(&broker).copied()
    }

    /// Like [`Liveness::down_since`], for all brokers.
    pub fn all_down_since(&self) -> BTreeMap<BrokerId, Instant> {
        self.table.lock().down_since.clone()
    }

    /// Returns the time before which this broker cannot tell whether another broker was down.
    pub fn in_contact_since(&self) -> Instant {
        self.table.lock().in_contact_since
    }

    /// Returns true if `broker` has completed a controlled shutdown, and has not reconnected since.
    pub fn has_shutdown_notice(&self, broker: BrokerId) -> bool {
        self.table.lock().shutdown_notices.contains(&broker)
    }

    fn registered_brokers(&self) -> usize {
        self.context.metadata.image().brokers.len()
    }
}
