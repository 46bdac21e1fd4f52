//! Starts the elections of partitions that are known to have no leader, without waiting for raft's
//! timeout. The raft workers limit how many run at once, in the order in which they are requested.

use super::Leadership;
use super::election_slots::is_own_slot;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, GROUP, INTERNAL_TOPICS};
use millrace_partition::Role;
use millrace_raft::Priority;
use millrace_replica::{Engine, LeadershipOp, PartitionHandle};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The length of one election slot, if there are few partitions.
const ELECTION_SLOT_DURATION: Duration = Duration::from_millis(50);

/// After this many slots, elections are left to raft's timeouts.
const MAX_ELECTION_SLOTS: usize = 60;

/// For a new partition, this many slots are reserved for the preferred replica while its broker is
/// up, because clients can see which replica led first.
const PREFERRED_LEADER_SLOTS: usize = 10;

/// The maximum number of elections that one client request moves forward in the queue.
const MAX_EXPEDITED_ELECTIONS: usize = 1_000;

/// A loop that visits many partitions waits one more interval for every this many of them.
const PARTITIONS_PER_INTERVAL: usize = 5_000;

/// Returns the pause between two rounds of a loop that has just visited `partitions`. It grows with
/// their number, so that the loop takes a bounded share of the CPU.
pub(crate) fn scaled_interval(interval: Duration, partitions: usize) -> Duration {
    interval * (1 + partitions / PARTITIONS_PER_INTERVAL) as u32
}

impl Leadership {
    /// Runs elections for newly created groups, favoring the preferred replica, until each has a
    /// leader. Failover does not cover them, because they have no leader to lose.
    pub fn elect_initial_leaders(self: &Arc<Self>, new: Vec<PartitionHandle>) {
        self.spawn_elections(new, PREFERRED_LEADER_SLOTS);
    }

    /// Serves the elections of partitions that a client is waiting for before those of others.
    pub fn expedite_elections(&self, groups: impl Iterator<Item = RaftGroupId>) {
        if let Some(engine) = self.context.engine() {
            let groups = groups.take(MAX_EXPEDITED_ELECTIONS);
            let op = LeadershipOp::Prioritize(Priority::Requested);
            engine.apply_leadership_ops(&Vec::from_iter(groups.map(|group| (group, op))));
        }
    }

    pub(super) fn spawn_elections(
        self: &Arc<Self>,
        handles: Vec<PartitionHandle>,
        reserved_slots: usize,
    ) {
        if !handles.is_empty() {
            let elections = self.clone().run_elections(handles, reserved_slots);
            self.context.tasks.spawn(elections);
        }
    }

    async fn run_elections(
        self: Arc<Self>,
        mut handles: Vec<PartitionHandle>,
        reserved_slots: usize,
    ) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        self.prioritize_coordinators(&engine);
        for slot in 0..MAX_ELECTION_SLOTS {
            let mut up = self.liveness.connected_ids();
            handles.retain(|handle| !has_live_leader(handle, &up));
            if handles.is_empty() {
                return;
            }
            up.insert(self.context.me);
            let mut demoted = up.clone();
            demoted.retain(|broker| self.condition(*broker).is_demoted());

            let campaigns = handles
                .iter()
                .filter(|handle| {
                    let mut members = handle.members().to_vec();
                    members.retain(|(_, broker)| up.contains(broker));
                    members.sort_by_key(|(_, broker)| demoted.contains(broker));
                    let alive = Vec::from_iter(members.into_iter().map(|(peer, _)| peer));
                    is_own_slot(slot, reserved_slots, &alive, handle.peer())
                })
                .map(|handle| (handle.group(), LeadershipOp::Campaign));
            engine.apply_leadership_ops(&Vec::from_iter(campaigns));
            let slot_duration = scaled_interval(ELECTION_SLOT_DURATION, handles.len());
            tokio::select! {
                () = self.context.stop.cancelled() => return,
                () = tokio::time::sleep(slot_duration) => {}
            }
        }
    }

    /// Puts the partitions of the internal topics first. Consumer groups and transactions on every
    /// other partition depend on them.
    fn prioritize_coordinators(&self, engine: &Engine) {
        let image = self.context.metadata.image();
        let topics = INTERNAL_TOPICS.iter().filter_map(|name| image.topic(name));
        let op = LeadershipOp::Prioritize(Priority::Coordinator);
        let partitions = topics.flat_map(|topic| &topic.partitions);
        engine.apply_leadership_ops(&Vec::from_iter(
            partitions.map(|partition| (partition.group, op)),
        ));
    }

    pub(super) async fn run_metadata_election(self: Arc<Self>) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let metadata = &self.context.metadata;
        for slot in 0..MAX_ELECTION_SLOTS {
            let Some(status) = metadata.status().await else {
                return;
            };
            if self.context.stop.is_cancelled() {
                return;
            }
            let has_live_leader =
                status.leader == status.peer || self.liveness.is_replica_connected(status.leader);
            if has_live_leader || !status.membership.voters.contains(&status.peer) {
                return;
            }
            let mut alive: Vec<PeerId> = status
                .membership
                .voters
                .iter()
                .copied()
                .filter(|peer| *peer == status.peer || self.liveness.is_replica_connected(*peer))
                .collect();
            alive.sort_unstable();
            if is_own_slot(slot, 0, &alive, status.peer) {
                engine.campaign(GROUP);
            }
            tokio::time::sleep(ELECTION_SLOT_DURATION).await;
        }
    }
}

/// `connected` has the other brokers that are up.
fn has_live_leader(handle: &PartitionHandle, connected: &BTreeSet<BrokerId>) -> bool {
    match handle.positions().role {
        Role::Leader => true,
        Role::Leaderless => false,
        Role::Follower { leader } => {
            let broker = handle.broker_of(leader);
            broker.is_some_and(|broker| connected.contains(&broker))
        }
    }
}
