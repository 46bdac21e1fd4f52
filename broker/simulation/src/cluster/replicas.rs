//! Reconciles a broker's replicas with the metadata by creating, starting and deleting them. The
//! broker processes one metadata image at a time and may crash between any two phases.

use super::{ELECTION_SLOTS, World};
use crate::broker::{Broker, OpenError};
use crate::oracle::{CheckResult, violation};
use crate::plan::InjectedBug;
use millrace_cluster::reconcile::action::{
    LocalReplicas, ReplicaAction, replica_action, unassigned,
};
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, GROUP, MetadataCommand, MetadataImage, Partition};
use millrace_partition::TopicConfig;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// The phases of reconciling with one image, in order. Each returns true when it is complete.
const PHASES: [fn(&mut World, usize, &MetadataImage) -> CheckResult<bool>; 5] = [
    World::delete_unwanted,
    World::replace_lost,
    World::create_new,
    World::mark_created,
    World::start_replicas,
];

/// A broker's progress in reconciling with one metadata image.
pub struct Reconciliation {
    image: Arc<MetadataImage>,
    phase: usize,
}

/// The replica action that a broker must take for one partition.
struct PartitionAction<'a> {
    action: ReplicaAction,
    topic: Uuid,
    index: u32,
    partition: &'a Partition,
}

/// The partition replicas stored on a broker.
struct StoredReplicas<'a> {
    broker: &'a Broker,
    groups: BTreeSet<RaftGroupId>,
}

impl StoredReplicas<'_> {
    fn of(broker: &Broker) -> StoredReplicas<'_> {
        let mut groups: BTreeSet<RaftGroupId> =
            broker.running().log_dir.groups.ids().into_iter().collect();
        groups.remove(&GROUP);
        StoredReplicas { broker, groups }
    }
}

impl LocalReplicas for StoredReplicas<'_> {
    fn has_replica(&self, group: RaftGroupId) -> bool {
        self.groups.contains(&group)
    }

    fn belongs_to_another_peer(&self, group: RaftGroupId, peer: PeerId) -> bool {
        if let Some(running_peer) = self.broker.local_replicas.get(&group) {
            return *running_peer != peer;
        }
        let Ok(start) = self.broker.running().log_dir.groups.start_state(group) else {
            return false;
        };
        let members = start.log.conf_state();
        let all = [&members.voters, &members.voters_outgoing, &members.learners];
        let mut peers = all.into_iter().flatten().peekable();
        peers.peek().is_some() && !peers.any(|member| *member == peer)
    }

    fn is_complete(&self) -> bool {
        true
    }
}

impl World {
    pub(super) fn reconcile_replicas(&mut self, broker: usize) -> CheckResult {
        let incarnation = self.brokers[broker].incarnation;
        let in_progress = self.process(broker).reconciliation.take();
        let Some(reconciliation) = in_progress.or_else(|| {
            let image = self.image(broker)?;
            Some(Reconciliation { image, phase: 0 })
        }) else {
            return Ok(());
        };
        let Reconciliation { image, phase } = reconciliation;
        let is_done = PHASES[phase](self, broker, &image)?;
        let phase = phase + usize::from(is_done);
        if self.is_same_incarnation(broker, incarnation) && phase < PHASES.len() {
            self.process(broker).reconciliation = Some(Reconciliation { image, phase });
        }
        Ok(())
    }

    fn partition_actions<'a>(
        &self,
        broker: usize,
        image: &'a MetadataImage,
    ) -> Vec<PartitionAction<'a>> {
        let stored = StoredReplicas::of(&self.brokers[broker]);
        image
            .topics
            .values()
            .flat_map(|topic| (0..).zip(&topic.partitions).map(|item| (topic.id, item)))
            .map(|(topic, (index, partition))| PartitionAction {
                action: replica_action(partition, broker as BrokerId, &stored),
                topic,
                index,
                partition,
            })
            .collect()
    }

    /// Deletes replicas that are no longer assigned to this broker, and replicas whose peer ID has
    /// been replaced.
    pub(super) fn delete_unwanted(
        &mut self,
        broker: usize,
        image: &MetadataImage,
    ) -> CheckResult<bool> {
        let incarnation = self.brokers[broker].incarnation;
        let groups = StoredReplicas::of(&self.brokers[broker]).groups;
        let mut to_delete = unassigned(image, broker as BrokerId, groups);
        let superseded = self
            .partition_actions(broker, image)
            .into_iter()
            .filter(|item| item.action == ReplicaAction::DeleteStale);
        to_delete.extend(superseded.map(|item| item.partition.group));
        for group in to_delete {
            if self.is_same_incarnation(broker, incarnation) {
                self.delete(broker, group)?;
            }
        }
        Ok(true)
    }

    /// Asks the controller to replace this broker's lost replicas with new peers.
    fn replace_lost(&mut self, broker: usize, image: &MetadataImage) -> CheckResult<bool> {
        let broker_id = broker as BrokerId;
        if self.plan.has_bug(InjectedBug::ReusedPeerId) {
            let lost = self
                .partition_actions(broker, image)
                .into_iter()
                .filter(|item| item.action == ReplicaAction::Replace);
            let recreated = lost.filter_map(|PartitionAction { partition, .. }| {
                let peer = partition.peer_of(broker_id)?;
                Some((partition.group, peer, partition.peers.clone()))
            });
            return self
                .create_replicas(broker, &recreated.collect::<Vec<_>>())
                .map(|_| true);
        }
        self.report_to_controller(broker, image, &ReplicaAction::Replace, |topics| {
            MetadataCommand::ReplaceReplicas {
                broker: broker_id,
                topics,
            }
        })
    }

    fn create_new(&mut self, broker: usize, image: &MetadataImage) -> CheckResult<bool> {
        let new = self
            .partition_actions(broker, image)
            .into_iter()
            .filter_map(|item| match item.action {
                ReplicaAction::Create(voters) => {
                    let peer = item.partition.peer_of(broker as BrokerId)?;
                    Some((item.partition.group, peer, voters))
                }
                _ => None,
            });
        // Replicas that could not be created are retried with the next image.
        self.create_replicas(broker, &new.collect::<Vec<_>>())
            .map(|_| true)
    }

    fn mark_created(&mut self, broker: usize, image: &MetadataImage) -> CheckResult<bool> {
        let broker_id = broker as BrokerId;
        self.report_to_controller(broker, image, &ReplicaAction::MarkCreated, |topics| {
            MetadataCommand::MarkCreated {
                broker: broker_id,
                topics,
            }
        })
    }

    /// Reports the partitions that need `action` to the controller. Returns true once the metadata
    /// reflects the report, or if there is nothing to report.
    fn report_to_controller(
        &mut self,
        broker: usize,
        image: &MetadataImage,
        action: &ReplicaAction,
        command: impl Fn(BTreeMap<Uuid, Vec<u32>>) -> MetadataCommand,
    ) -> CheckResult<bool> {
        let mut topics: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for item in self.partition_actions(broker, image) {
            if item.action == *action {
                topics.entry(item.topic).or_default().push(item.index);
            }
        }
        if topics.is_empty() {
            Ok(true)
        } else {
            self.submit_and_await(broker, command(topics))
        }
    }

    /// Creates replicas from `(group, peer ID, initial voters)` without starting them. Returns
    /// false on failure.
    pub(super) fn create_replicas(
        &mut self,
        broker: usize,
        new: &[(RaftGroupId, PeerId, Vec<PeerId>)],
    ) -> CheckResult<bool> {
        if new.is_empty() {
            return Ok(true);
        }
        // Flush first, so that the last writes of a deleted replica are not attributed to its
        // successor.
        let incarnation = self.brokers[broker].incarnation;
        self.flush(broker)?;
        if !self.is_same_incarnation(broker, incarnation) {
            return Ok(false);
        }
        let running = self.brokers[broker].running();
        if !running.queue.borrow().is_empty() {
            return Ok(false);
        }
        let groups = new
            .iter()
            .map(|(group, _, voters)| (*group, voters.clone()));
        if let Err(error) = running.log_dir.create(&groups.collect::<Vec<_>>()) {
            self.handle_error(broker, "create replicas", &error)?;
            return Ok(false);
        }
        let created = new.iter().map(|(group, peer, _)| (*group, *peer));
        self.brokers[broker].created_replicas.extend(created);
        Ok(true)
    }

    /// Starts the created replicas. By this phase, the metadata has recorded their creation.
    fn start_replicas(&mut self, broker: usize, image: &MetadataImage) -> CheckResult<bool> {
        let incarnation = self.brokers[broker].incarnation;
        for item in self.partition_actions(broker, image) {
            let group = item.partition.group;
            let peer = item.partition.peer_of(broker as BrokerId);
            let is_marked = self.is_marked_in_time(broker, group, peer);
            let Some(peer) = peer.filter(|_| item.action.may_run(is_marked)) else {
                continue;
            };
            if !self.is_same_incarnation(broker, incarnation) {
                return Ok(true);
            }
            let members = item.partition.members().collect();
            self.process(broker).members.insert(group, members);
            if !self.running(broker).worker.contains(group) {
                let config = self.configs.get(&group).cloned().unwrap_or_default();
                self.start_replica(broker, group, peer, &config)?;
            }
        }
        if self.is_same_incarnation(broker, incarnation) {
            self.update_visible_peers(broker);
        }
        Ok(true)
    }

    /// The real reconciler waits only briefly for `MarkCreated`, and then continues with a newer
    /// image. The simulated wait is unbounded, so the balancer may meanwhile remove the replica and
    /// add it again with another peer ID. That counts as a timeout.
    fn is_marked_in_time(&self, broker: usize, group: RaftGroupId, peer: Option<PeerId>) -> bool {
        let current_peer = || {
            let image = self.image(broker)?;
            image.partition_of(group)?.peer_of(broker as BrokerId)
        };
        self.plan.balancer.is_none() || current_peer() == peer
    }

    /// Adds a created replica to the raft worker.
    pub(super) fn start_replica(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        peer: PeerId,
        config: &TopicConfig,
    ) -> CheckResult {
        let seed = self.seed ^ peer.0 ^ (broker as u64) << 32;
        match self.brokers[broker].add(group, peer, config, seed) {
            Ok(()) => {
                self.brokers[broker].local_replicas.insert(group, peer);
                self.process(broker).election_slots_left = ELECTION_SLOTS;
                self.drive_worker(broker)
            }
            Err(OpenError::LogDir(error)) => self.handle_error(broker, "start a replica", &error),
            Err(OpenError::Group(error)) => violation(format!("broker {broker}: {error}")),
        }
    }

    fn delete(&mut self, broker: usize, group: RaftGroupId) -> CheckResult {
        self.trace_event(format!(
            "broker {broker} deletes its replica of group {group}"
        ));
        if let Some(peer) = self.brokers[broker].created_replicas.remove(&group)
            && self.is_still_assigned(broker, group, peer)
        {
            return violation(format!(
                "broker {broker} deleted its replica of group {group} (peer {peer}), which the \
                 metadata still assigns to it"
            ));
        }
        self.delete_replica(broker, group)
    }

    /// Returns whether the newest image on any broker still assigns this peer to the broker. A
    /// retired peer ID is never reused.
    fn is_still_assigned(&self, broker: usize, group: RaftGroupId, peer: PeerId) -> bool {
        let images = (0..self.brokers.len()).filter_map(|broker| self.image(broker));
        let Some(newest) = images.max_by_key(|image| image.version) else {
            return false;
        };
        newest
            .partition_of(group)
            .is_some_and(|partition| partition.peer_of(broker as BrokerId) == Some(peer))
    }
}
