//! Helpers for the requests between coordinators and partition leaders.

use millrace_cluster::reconcile::{HostedTopic, Replicas};
use millrace_group::Name;
use millrace_limits::{AllowanceRule, Holder, Ledger, Pool};
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// A request to a broker that has silently stopped is repeated after this time.
pub(crate) const RPC_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a partition's leader and leader epoch, as far as this broker knows.
pub(crate) fn leader_of(
    replicas: &Replicas,
    topic: &HostedTopic,
    partition: i32,
) -> Option<(BrokerId, i32)> {
    let cluster = replicas.cluster();
    let local = topic.partition(partition).map(|handle| handle.positions());
    if let Some(positions) = local.filter(|positions| positions.is_serving_leader()) {
        return Some((cluster.me(), positions.leader_epoch()));
    }
    let group = topic
        .topic
        .partitions
        .get(usize::try_from(partition).ok()?)?
        .group;
    let leader = cluster.leaders().get(group)?;
    Some((leader.broker, leader.epoch()))
}

/// Returns the holder that is charged for the requests that an owner's state causes.
pub(crate) fn holder_of(owner: &Name) -> Holder {
    if owner.is_empty() {
        Holder::administrator(owner.clone())
    } else {
        Holder::tenant(owner.clone())
    }
}

/// The requests in flight, with a pool for each broker so that a silent broker delays no other.
pub(crate) struct RequestPools {
    capacity: usize,
    rule: AllowanceRule,
    by_broker: Mutex<BTreeMap<BrokerId, Pool>>,
}

impl RequestPools {
    pub fn new(capacity: usize, rule: AllowanceRule) -> RequestPools {
        RequestPools {
            capacity,
            rule,
            by_broker: Mutex::default(),
        }
    }

    pub fn to(&self, broker: BrokerId) -> Pool {
        let new = || Pool::new(self.capacity, self.rule);
        self.by_broker
            .lock()
            .entry(broker)
            .or_insert_with(new)
            .clone()
    }

    pub fn fullest(&self) -> Ledger {
        let pools = self.by_broker.lock();
        let fullest = pools.values().max_by_key(|pool| pool.used());
        fullest.map_or(Ledger::new(self.capacity, self.rule), Pool::ledger)
    }
}
