//! Rebuilds corrupt replicas. A corrupt replica stops participating in its group. It is abandoned
//! if the other replicas have all committed data and form a majority without it. The metadata then
//! assigns this broker a new peer id, the old data is deleted, and the leader fills the new
//! replica.
//!
//! **Invariant:** only the partition's leader decides whether a replica can be abandoned, based on
//! its current raft state and never on announcements. All acknowledged data is then on a majority
//! that excludes the corrupt replica. The leader also reads all of its own records first, because
//! the corrupt replica may have the only good copy of a block.

use super::IsrManager;
use crate::statuses::WORKER_TIMEOUT;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataCommand, MetadataImage, ReplicasByTopic};
use millrace_raft::ReplicaFault;
use millrace_raft::{RaftRole, RaftStatus};
use millrace_replica::Engine;
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use uuid::Uuid;

/// How often to check for corrupt replicas, and how long a leader may take to respond.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for a leader that has just woken up to exchange a heartbeat with its followers.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(300);

/// The maximum number of consecutive rebuilds of a partition on this broker. Repeated corruption
/// points to a faulty disk or memory, not to the partition.
const MAX_REBUILD_ATTEMPTS: u32 = 3;
/// The attempt count is reset after this long without a rebuild.
const ATTEMPT_RESET_PERIOD: Duration = Duration::from_secs(3_600);

/// The maximum number of replicas handled per round.
const MAX_REBUILDS_PER_ROUND: usize = 1_000;

/// Asks a leader which of the sender's corrupt replicas can be abandoned.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct CheckRebuildRequest {
    replicas: Vec<(RaftGroupId, PeerId)>,
}

impl Request for CheckRebuildRequest {
    const KIND: u16 = kinds::CHECK_REBUILD;
    type Response = Vec<RaftGroupId>;
}

/// The rebuild history of one partition.
#[derive(Default)]
struct RebuildAttempts {
    count: u32,
    last: Option<Instant>,
    /// The reason for not rebuilding has already been logged.
    is_logged: bool,
}

impl RebuildAttempts {
    fn may_try(&mut self, now: Instant) -> bool {
        if self
            .last
            .is_some_and(|last| now - last >= ATTEMPT_RESET_PERIOD)
        {
            *self = RebuildAttempts::default();
        }
        self.count < MAX_REBUILD_ATTEMPTS
    }

    fn record_attempt(&mut self, now: Instant) {
        self.count += 1;
        self.last = Some(now);
        self.is_logged = false;
    }

    /// Logs why the replica is not rebuilt, at most once per attempt.
    fn log_blocked(&mut self, corrupt: &CorruptReplica, reason: &str) {
        if std::mem::replace(&mut self.is_logged, true) {
            return;
        }
        let CorruptReplica {
            group,
            name,
            partition,
            error,
            ..
        } = corrupt;
        tracing::warn!(
            %group,
            topic = name,
            partition,
            %error,
            reason,
            "cannot rebuild a corrupt replica"
        );
    }
}

/// A corrupt replica that the metadata lists as created on this broker.
struct CorruptReplica {
    group: RaftGroupId,
    peer: PeerId,
    topic: Uuid,
    name: String,
    partition: u32,
    replicas: usize,
    error: Arc<str>,
}

/// Returns true if a majority excluding `peer` has all committed entries, so that the group can add
/// a replacement.
fn has_majority_without(status: &RaftStatus, peer: PeerId) -> bool {
    let membership = &status.membership;
    let is_settled = membership.voters_outgoing.is_empty() && membership.learners_next.is_empty();
    let is_up_to_date = |voter: &&PeerId| {
        let mut progress = status.progress.iter();
        **voter != peer
            && progress.any(|replica| {
                replica.peer == **voter && replica.is_active && replica.matched >= status.commit
            })
    };
    let others = membership.voters.iter().filter(is_up_to_date).count();
    status.role == RaftRole::Leader && is_settled && others > membership.voters.len() / 2
}

/// Returns a faulty replica with its error if it is corrupt, and so may be rebuilt.
fn corruption((group, fault): (RaftGroupId, ReplicaFault)) -> Option<(RaftGroupId, Arc<str>)> {
    match fault {
        ReplicaFault::Data(error) => Some((group, error)),
        // The same bug may have affected the replicas from which this one would be rebuilt.
        ReplicaFault::Invariant(_) => None,
    }
}

impl IsrManager {
    pub(crate) fn spawn_corruption_monitor(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let mut attempts = HashMap::new();
            loop {
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    () = tokio::time::sleep(CHECK_INTERVAL) => {}
                }
                this.rebuild_corrupt_replicas(&mut attempts).await;
            }
        });
    }

    /// Returns the number of corrupt local replicas abandoned for a rebuild since startup.
    pub fn rebuilt_replicas(&self) -> u64 {
        self.rebuilt_replicas.load(Ordering::Relaxed)
    }

    async fn rebuild_corrupt_replicas(&self, attempts: &mut HashMap<RaftGroupId, RebuildAttempts>) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let metadata = &self.context.metadata;
        let errors = Vec::from_iter(engine.faulty_replicas().into_iter().filter_map(corruption));
        drop(engine);
        if errors.is_empty() {
            return;
        }

        let now = Instant::now();
        let mut corrupt = self.registered_replicas(&metadata.image(), errors);
        corrupt.retain(|replica| {
            let attempts = attempts.entry(replica.group).or_default();
            let may_try = replica.replicas > 1 && attempts.may_try(now);
            if !may_try {
                attempts.log_blocked(
                    replica,
                    match replica.replicas {
                        1 => "it is the partition's only replica",
                        _ => {
                            "the previous replacements were also corrupt: check this broker's disk \
                             and memory"
                        }
                    },
                );
            }
            may_try
        });

        let approved = self.request_approval(&corrupt).await;
        let mut topics = ReplicasByTopic::new();
        for replica in &corrupt {
            let attempts = attempts.entry(replica.group).or_default();
            if !approved.contains(&replica.group) {
                attempts.log_blocked(
                    replica,
                    "too few other replicas are up and have all committed data, or the leader has \
                     not verified its copy yet",
                );
                continue;
            }
            attempts.record_attempt(now);
            let CorruptReplica {
                group,
                name,
                partition,
                error,
                ..
            } = replica;
            tracing::warn!(
                %group,
                topic = name,
                partition,
                %error,
                "replica is corrupt; rebuilding it from the other replicas"
            );
            topics
                .entry(replica.topic)
                .or_default()
                .insert(replica.partition, replica.peer);
        }

        if topics.is_empty() {
            return;
        }
        let replicas: usize = topics.values().map(BTreeMap::len).sum();
        let broker = self.context.me;
        let command = MetadataCommand::ReplaceReplicas { broker, topics };
        match metadata.submit(command).await {
            Ok(_) => {
                self.rebuilt_replicas
                    .fetch_add(replicas as u64, Ordering::Relaxed);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot record corrupt replicas in the metadata");
            }
        }
    }

    /// Returns the corrupt replicas that the metadata lists as created on this broker.
    /// Reconciliation deletes or recreates the others anyway.
    fn registered_replicas(
        &self,
        image: &MetadataImage,
        errors: Vec<(RaftGroupId, Arc<str>)>,
    ) -> Vec<CorruptReplica> {
        let registered = errors.into_iter().filter_map(|(group, error)| {
            let (topic, index) = image.topics.locate(group)?;
            let partition = &topic.partitions[index];
            let peer = partition.peer_of(self.context.me)?;
            let is_created = partition.created.contains(&self.context.me);
            is_created.then(|| CorruptReplica {
                group,
                peer,
                topic: topic.id,
                name: topic.name.clone(),
                partition: index as u32,
                replicas: partition.replicas.len(),
                error,
            })
        });
        registered.take(MAX_REBUILDS_PER_ROUND).collect()
    }

    /// Asks each partition's leader whether the replica can be abandoned, and returns the approved
    /// groups.
    async fn request_approval(&self, corrupt: &[CorruptReplica]) -> BTreeSet<RaftGroupId> {
        let mut requests: BTreeMap<BrokerId, Vec<(RaftGroupId, PeerId)>> = BTreeMap::new();
        for replica in corrupt {
            // If this broker was the leader, no successor is known yet.
            if let Some(leader) = self.leadership.leaders.get(replica.group)
                && leader.broker != self.context.me
            {
                let request = requests.entry(leader.broker).or_default();
                request.push((replica.group, replica.peer));
            }
        }
        let mut approved = BTreeSet::new();
        for (leader, replicas) in requests {
            let result = self
                .context
                .peers
                .call(leader, &CheckRebuildRequest { replicas }, REQUEST_TIMEOUT)
                .await;
            // A failed request is retried in the next round.
            if let Ok(groups) = result {
                approved.extend(groups);
            }
        }
        approved
    }

    /// Returns the groups that are led by this broker and can do without the given replica.
    pub(crate) async fn approve_rebuilds(&self, request: CheckRebuildRequest) -> Vec<RaftGroupId> {
        let replicas = &request.replicas;
        let Some(engine) = self.context.engine() else {
            return Vec::new();
        };
        // A quiesced leader's view of its followers may be stale until they answer a heartbeat.
        engine.wake(&Vec::from_iter(replicas.iter().map(|(group, _)| *group)));
        let is_verified = |group: RaftGroupId| {
            let replica = engine.partition(group);
            replica.is_some_and(|replica| {
                replica.positions().is_serving_leader() && self.repairs.is_verified(&replica)
            })
        };
        // This starts the verifications, which small partitions finish during the wait.
        replicas
            .iter()
            .for_each(|(group, _)| _ = is_verified(*group));
        tokio::time::sleep(HEARTBEAT_WAIT).await;

        let mut statuses = leader_statuses(&engine, replicas);
        let mut approved = Vec::new();
        // A worker that hangs on its disk must not block the rebuilds in other directories.
        while let Ok(Some((group, status))) =
            tokio::time::timeout(WORKER_TIMEOUT, statuses.recv()).await
        {
            let mut requested = replicas.iter().filter(|(id, _)| *id == group);
            if is_verified(group) && requested.all(|(_, peer)| has_majority_without(&status, *peer))
            {
                approved.push(group);
            }
        }
        approved
    }
}

fn leader_statuses(
    engine: &Engine,
    replicas: &[(RaftGroupId, PeerId)],
) -> mpsc::UnboundedReceiver<(RaftGroupId, RaftStatus)> {
    let (sender, statuses) = mpsc::unbounded_channel();
    let groups = replicas.iter().map(|(group, _)| (*group, true));
    engine.query_leaders(&Arc::new(groups.collect()), move |group, status| {
        let _ = sender.send((group, status));
    });
    statuses
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::{Index, Members, Term};
    use millrace_raft::PeerProgress;

    /// Builds a leader status from each voter's matched index. `None` means that the voter is
    /// inactive.
    fn status(voters: &[(PeerId, Option<Index>)]) -> RaftStatus {
        let progress = |(peer, matched): &(PeerId, Option<Index>)| PeerProgress {
            peer: *peer,
            is_voter: true,
            matched: matched.unwrap_or(Index(9)),
            is_active: matched.is_some(),
            is_offline: false,
        };
        RaftStatus {
            peer: PeerId(1),
            role: RaftRole::Leader,
            term: Term(2),
            leader: PeerId(1),
            commit: Index(9),
            applied: Index(9),
            persisted: Index(9),
            last_index: Index(9),
            membership: Members {
                voters: voters.iter().map(|(peer, _)| *peer).collect(),
                ..Members::default()
            },
            is_membership_durable: true,
            progress: voters.iter().map(progress).collect(),
        }
    }

    #[test]
    fn replica_can_be_abandoned_if_a_majority_is_up_to_date_without_it() {
        let all = status(&[
            (PeerId(1), Some(Index(9))),
            (PeerId(2), Some(Index(9))),
            (PeerId(3), Some(Index(9))),
        ]);
        assert!(has_majority_without(&all, PeerId(3)));
        let behind = status(&[
            (PeerId(1), Some(Index(9))),
            (PeerId(2), Some(Index(8))),
            (PeerId(3), Some(Index(9))),
        ]);
        assert!(
            !has_majority_without(&behind, PeerId(3)),
            "replica 3 has an entry that replica 2 lacks"
        );
        let inactive = status(&[
            (PeerId(1), Some(Index(9))),
            (PeerId(2), None),
            (PeerId(3), Some(Index(9))),
        ]);
        assert!(
            !has_majority_without(&inactive, PeerId(3)),
            "replica 2 is inactive"
        );
        let two = status(&[(PeerId(1), Some(Index(9))), (PeerId(2), Some(Index(9)))]);
        assert!(
            !has_majority_without(&two, PeerId(2)),
            "one of two voters is not a majority"
        );
        let mut joint = all.clone();
        joint.membership.voters_outgoing = vec![PeerId(1), PeerId(2)];
        assert!(
            !has_majority_without(&joint, PeerId(3)),
            "a membership change is in progress"
        );
        let mut deposed = all;
        deposed.role = RaftRole::Follower;
        assert!(!has_majority_without(&deposed, PeerId(3)));
    }

    #[test]
    fn repeated_corruption_stops_rebuilds_until_the_reset_period() {
        let mut attempts = RebuildAttempts::default();
        let start = Instant::now();
        for n in 0..MAX_REBUILD_ATTEMPTS {
            let now = start + Duration::from_secs(n.into());
            assert!(attempts.may_try(now));
            attempts.record_attempt(now);
        }
        assert!(!attempts.may_try(start + Duration::from_secs(60)));
        assert!(attempts.may_try(start + Duration::from_secs(7_200)));
    }
}
