//! Maps metadata replicas to their brokers. The metadata alone cannot do that, because a broker
//! exchanges raft messages before it has registered.

use super::Liveness;
use crate::context::Context;
use millrace_common::ports::PeerId;
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;

pub(crate) struct MetadataRoutes {
    context: Arc<Context>,
    liveness: Arc<Liveness>,
    /// Keeps an older set of routes from overwriting a newer set.
    update_lock: Mutex<()>,
}

impl MetadataRoutes {
    pub fn new(context: Arc<Context>, liveness: Arc<Liveness>) -> MetadataRoutes {
        MetadataRoutes {
            context,
            liveness,
            update_lock: Mutex::default(),
        }
    }

    pub fn broker_of(&self, metadata_replica: PeerId) -> Option<BrokerId> {
        let members = self.members();
        let found = members.iter().find(|(peer, _)| *peer == metadata_replica);
        found.map(|(_, broker)| *broker)
    }

    /// Maps metadata replicas to brokers, using handshakes first and the metadata image second.
    pub fn members(&self) -> Vec<(PeerId, BrokerId)> {
        let mut members = vec![(self.context.metadata_replica, self.context.me)];
        members.extend(self.liveness.connected_replicas());

        let mut known = HashSet::<PeerId>::from_iter(members.iter().map(|(peer, _)| *peer));
        for broker in self.context.metadata.image().brokers.values() {
            if known.insert(broker.metadata_replica) {
                members.push((broker.metadata_replica, broker.id));
            }
        }
        members
    }

    /// Queues the current routes for the metadata's raft worker, without waiting for it.
    pub fn update(&self) {
        let _guard = self.update_lock.lock();
        if let Some(engine) = self.context.engine() {
            engine.set_metadata_members(self.members());
        }
    }
}
