//! The task that records the role changes of local replicas in the leader cache, from which they
//! are announced.

use crate::leadership::leaders::SUCCESSOR_TIMEOUT;
use crate::leadership::{LeaderAndIsr, Leadership};
use crate::statuses::leader_statuses;
use millrace_common::ports::{PeerId, RaftGroupId, Term};
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_partition::Role;
use millrace_raft::RaftStatus;
use millrace_replica::{Engine, PartitionHandle};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long announcements linger so that they can be batched.
const ANNOUNCEMENT_LINGER: Duration = Duration::from_millis(2);

/// The number of role changes that are handled before other tasks get a turn.
const ROLE_CHANGES_PER_TURN: usize = 1_000;

impl Leadership {
    /// Spawns the task that tells the other brokers when this one becomes the leader of a
    /// partition, and when it has stepped down and no new leader is known.
    pub(crate) fn spawn_leader_announcer(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let Some(engine) = this.context.engine() else {
                return;
            };
            let metadata = &this.context.metadata;
            loop {
                let exists = |group| metadata.image().partition_of(group).is_some();
                this.leaders.end_without_successor(exists);
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    () = engine.role_changes().wait() => {}
                    () = tokio::time::sleep(SUCCESSOR_TIMEOUT) => continue,
                }
                tokio::time::sleep(ANNOUNCEMENT_LINGER).await;
                let changed = Vec::from_iter(engine.role_changes().take());
                let mut uncertain = Vec::new();
                for groups in changed.chunks(ROLE_CHANGES_PER_TURN) {
                    uncertain.extend(this.record_roles(&engine, &metadata.image(), groups));
                    tokio::task::yield_now().await;
                }
                this.record_from_progress(&engine, uncertain).await;
                this.record_replica_change();
                this.leaders.prune_deleted(&metadata.image());
            }
        });
    }

    /// Records the current roles of local replicas.
    ///
    /// A leader whose ISR depends on raft's progress is not recorded, but returned with its term.
    /// That happens in two cases:
    ///
    /// - A replica on a live broker was not in the previous leader's ISR.
    /// - The replicas have been reassigned and some may still be learners.
    fn record_roles(
        &self,
        engine: &Engine,
        image: &MetadataImage,
        groups: &[RaftGroupId],
    ) -> Vec<(PartitionHandle, Term)> {
        let mut led = Vec::new();
        let mut uncertain = Vec::new();
        for handle in groups.iter().filter_map(|group| engine.partition(*group)) {
            let group = handle.group();
            let positions = handle.positions();
            if positions.role != Role::Leader {
                self.leaders.record_step_down(group, self.context.me);
            }
            if !positions.is_serving_leader() {
                continue;
            }
            let partition = image.partition_of(group);
            let is_reassigned = partition.is_some_and(|partition| !partition.is_original);
            if is_reassigned || self.had_lagging_replica(&handle) {
                uncertain.push((handle, positions.term));
            } else {
                led.extend(self.new_leadership(&handle, positions.term, |_, _| true));
            }
        }
        self.leaders.store_own(led);
        uncertain
    }

    /// Returns true if the last announced ISR lacks a replica whose broker is now up.
    fn had_lagging_replica(&self, handle: &PartitionHandle) -> bool {
        self.leaders.last_isr(handle.group()).is_some_and(|isr| {
            let is_lagging = |broker| !isr.contains(&broker) && self.may_be_in_sync(broker);
            handle.members().iter().any(|(_, id)| is_lagging(*id))
        })
    }

    /// Records the leaderships that `record_roles` has returned, after asking raft for their
    /// voters and progress.
    async fn record_from_progress(&self, engine: &Engine, replicas: Vec<(PartitionHandle, Term)>) {
        let groups = replicas.iter().map(|(handle, _)| handle.group()).collect();
        let statuses = leader_statuses(engine, groups).await;
        let led = replicas.iter().filter_map(|(handle, term)| {
            let status = statuses.get(&handle.group());
            let last_isr = self.leaders.last_isr(handle.group());
            self.new_leadership(handle, *term, |peer, broker| {
                let was_in_sync = last_isr.as_ref().is_some_and(|isr| isr.contains(&broker));
                peer == handle.peer()
                    || status.map_or(was_in_sync, |status| {
                        starts_in_sync(status, peer, was_in_sync)
                    })
            })
        });
        self.leaders.store_own(led.collect());
    }

    /// Returns the leadership of a local replica, unless it is already known. Its ISR has the
    /// replicas that are on live brokers and that `is_in_sync` accepts.
    fn new_leadership(
        &self,
        handle: &PartitionHandle,
        term: Term,
        is_in_sync: impl Fn(PeerId, BrokerId) -> bool,
    ) -> Option<(RaftGroupId, LeaderAndIsr)> {
        let group = handle.group();
        let me = self.context.me;
        let known = self.leaders.get(group);
        if known.is_some_and(|leader| leader.term == term && leader.broker == me) {
            return None;
        }
        self.elections_won.fetch_add(1, Ordering::Relaxed);
        let members = handle.members();
        // A single-replica partition has no list of members.
        let in_sync = if members.is_empty() {
            [me].into()
        } else {
            members
                .iter()
                .filter(|(peer, broker)| is_in_sync(*peer, *broker) && self.may_be_in_sync(*broker))
                .map(|(_, broker)| *broker)
                .collect()
        };
        Some((
            group,
            LeaderAndIsr {
                term,
                broker: me,
                in_sync,
            },
        ))
    }

    /// Updates the ISR of partitions led by this broker and announces any changes.
    pub(crate) fn update_isr(&self, updates: Vec<(RaftGroupId, LeaderAndIsr)>) {
        self.leaders.store_own(updates);
    }
}

/// Returns true if a follower belongs in a new leader's first ISR. The leader has committed an
/// entry of its term, so this holds for a majority, however small the previous leader's ISR was.
fn starts_in_sync(status: &RaftStatus, peer: PeerId, was_in_sync: bool) -> bool {
    let mut voters = status.progress.iter().filter(|progress| progress.is_voter);
    let voter = voters.find(|progress| progress.peer == peer);
    voter.is_some_and(|voter| was_in_sync || voter.matched >= status.commit)
}
