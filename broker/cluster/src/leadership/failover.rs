//! Fast failover and controlled shutdown. When a leader's broker goes down, its partitions elect a
//! new leader immediately instead of waiting for the election timeout. A broker that shuts down
//! transfers its leaderships first.

use super::Leadership;
use super::announcements::Announcement;
use super::elections::scaled_interval;
use crate::members::delays_shutdown;
use crate::statuses::MAX_STATUS_REQUESTS;
use futures_util::{StreamExt as _, stream};
use millrace_common::ports::PeerId;
use millrace_metadata::{self as metadata, BrokerId, GROUP};
use millrace_partition::Role;
use millrace_raft as raft;
use millrace_replica::{Engine, LeadershipOp, PartitionHandle};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a broker that is shutting down waits for its leaderships to be taken over.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout grows for every 20,000 local replicas, up to this.
const MAX_LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(20);
/// How often that broker checks its progress.
const LEADER_TRANSFER_POLL_INTERVAL: Duration = Duration::from_millis(20);
const POLLS_PER_ATTEMPT: usize = 10;

/// How long to keep serving after the transfers. A client that gets a not-leader error finds the
/// new leader immediately, whereas a disconnected client first backs off.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_millis(200);

/// How long the other brokers need to learn that this broker is shutting down. Until then, a leader
/// may start a membership change that relies on this broker's vote.
const SHUTDOWN_NOTICE_PERIOD: Duration = Duration::from_millis(300);

/// The brokers that are eligible to receive a leadership.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransferTargets {
    All,
    /// Brokers whose disks are not stalled or full right now.
    NotStuck,
    /// Brokers that are not demoted, and whose disks have been healthy for the recovery period.
    Healthy,
    /// Healthy brokers whose replicas do not trail. Raft rejects writes while a target catches up.
    CaughtUp,
}

impl Leadership {
    /// Performs a controlled shutdown. Transfers every leadership that has an eligible target,
    /// waits to be demoted where a majority depends on its vote, and gives clients time to learn
    /// about the new leaders from this broker.
    pub(crate) async fn controlled_shutdown(&self) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let metadata = &self.context.metadata;

        self.health.mark_leaving();
        let started_at = Instant::now();
        let timeout = scaled_interval(LEADER_TRANSFER_TIMEOUT, engine.partitions().len() / 4);
        let deadline = started_at + timeout.min(MAX_LEADER_TRANSFER_TIMEOUT);

        for poll in 0_usize.. {
            // Give each target some time to catch up before trying the next.
            let attempt = poll
                .is_multiple_of(POLLS_PER_ATTEMPT)
                .then_some(poll / POLLS_PER_ATTEMPT);
            let led = self.transfer_partition_leaderships(
                &engine,
                attempt,
                |_| true,
                TransferTargets::All,
            );
            let transfer =
                self.transfer_metadata_leadership(&engine, metadata, attempt, TransferTargets::All);
            let transfer = tokio::time::timeout_at(deadline.into(), transfer);
            let leads_metadata = transfer.await.unwrap_or(true);

            let at_risk = self.partitions_at_risk(&engine, &metadata.image());
            let mut needed = at_risk.len();
            if started_at.elapsed() >= SHUTDOWN_NOTICE_PERIOD {
                let count = tokio::time::timeout_at(deadline.into(), self.needed_votes(at_risk));
                needed = count.await.unwrap_or(needed);
            }

            if led == 0 && !leads_metadata && needed == 0 {
                if poll > 0 {
                    tokio::time::sleep(SHUTDOWN_GRACE_PERIOD).await;
                }
                return;
            }
            if Instant::now() >= deadline {
                tracing::warn!(
                    partitions = led,
                    metadata = leads_metadata,
                    votes = needed,
                    "controlled shutdown timed out; this broker still has leaderships or is needed \
                     for a majority"
                );
                return;
            }

            tokio::time::sleep(scaled_interval(LEADER_TRANSFER_POLL_INTERVAL, led)).await;
        }
    }

    fn is_staying(&self, broker: BrokerId) -> bool {
        self.liveness.is_up(broker) && !self.health.is_leaving(broker, self.context.me)
    }

    /// Returns the local partitions that could continue on other brokers, but may need a membership
    /// change for that. Three or more in-sync replicas that are not being reassigned need none.
    fn partitions_at_risk(
        &self,
        engine: &Engine,
        image: &metadata::MetadataImage,
    ) -> Vec<PartitionHandle> {
        let mut partitions = engine.partitions();
        partitions.retain(|handle| {
            image.partition_of(handle.group()).is_some_and(|partition| {
                let leader = self.leaders.get(partition.group);
                let in_sync = leader.map_or(0, |leader| leader.in_sync.len());
                (partition.is_reassigning() || in_sync < partition.replicas.len().max(3))
                    && partition.replicas.iter().any(|id| self.is_staying(*id))
            })
        });
        partitions
    }

    /// Returns the number of `partitions` that still need this broker to keep their majority.
    async fn needed_votes(&self, partitions: Vec<PartitionHandle>) -> usize {
        let is_needed = |handle: PartitionHandle| async move {
            let is_staying = |peer| handle.broker_of(peer).is_some_and(|id| self.is_staying(id));
            let status = handle.raft_status().await;
            handle.fault().is_none()
                && status.is_none_or(|status| delays_shutdown(&status, is_staying))
        };
        let answers = stream::iter(partitions)
            .map(is_needed)
            .buffer_unordered(MAX_STATUS_REQUESTS);
        answers
            .filter(|is_needed| std::future::ready(*is_needed))
            .count()
            .await
    }

    /// Handles a broker going down: its followers here drop it as their leader and start elections.
    pub(crate) fn on_broker_down(self: &Arc<Self>, broker: BrokerId) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let followers = followers_of(&engine, broker);
        let lost = followers
            .iter()
            .map(|(handle, leader)| (handle.group(), LeadershipOp::LeaderLost(*leader)));
        engine.apply_leadership_ops(&Vec::from_iter(lost));
        self.liveness.publish_change();
        let handles: Vec<PartitionHandle> =
            followers.into_iter().map(|(handle, _)| handle).collect();
        if !handles.is_empty() {
            tracing::info!(
                broker,
                partitions = handles.len(),
                "leader's broker is down; starting elections"
            );
        }
        self.spawn_elections(handles, 0);
        let members = self.routes.members();
        let lost: Vec<PeerId> = members
            .iter()
            .filter_map(|(peer, broker_id)| (*broker_id == broker).then_some(*peer))
            .collect();
        for peer in lost {
            engine.leader_lost(GROUP, peer);
        }
        self.context
            .tasks
            .spawn(self.clone().run_metadata_election());
    }

    /// Makes the local leaders confirm their followers on `broker` after a broken connection. That
    /// broker has seen this one go down, so its replicas may have voted for other leaders.
    pub(crate) fn on_broker_reconnected(&self, broker: BrokerId) {
        let Some(engine) = self.context.engine() else {
            return;
        };

        let ops = engine
            .partitions()
            .into_iter()
            .filter(|handle| handle.positions().role == Role::Leader)
            .filter_map(|handle| {
                let follower = peer_on(&handle, broker)?;
                Some((handle.group(), LeadershipOp::PeerReconnected(follower)))
            });
        engine.apply_leadership_ops(&Vec::from_iter(ops));
    }

    /// Tells the local replicas whose leader has stepped down or was replaced according to
    /// `announcements`. These use the urgent lane, so they arrive even if raft messages are lost.
    pub(super) fn end_outdated_leaderships(&self, announcements: &[Announcement]) {
        let Some(engine) = self.context.engine() else {
            return;
        };

        let ops = announcements.iter().filter_map(|announcement| {
            let leader = &announcement.leader;
            let ended_term = if announcement.has_ended {
                leader.term
            } else {
                leader.term.previous()?
            };

            let handle = engine.partition(announcement.group)?;
            let positions = handle.positions();
            let is_outdated = positions.role != Role::Leaderless
                && positions.term <= ended_term
                && peer_on(&handle, leader.broker).is_some();
            is_outdated.then_some((
                announcement.group,
                LeadershipOp::LeadershipEnded(ended_term),
            ))
        });
        engine.apply_leadership_ops(&Vec::from_iter(ops));
    }

    /// Returns the number of partitions matching `filter` that are led here and have an eligible
    /// target. If `attempt` is set, also starts a transfer to the target at that position, with
    /// avoided brokers ordered last.
    pub(crate) fn transfer_partition_leaderships(
        &self,
        engine: &Engine,
        attempt: Option<usize>,
        filter: impl Fn(&PartitionHandle) -> bool,
        targets: TransferTargets,
    ) -> usize {
        let mut led = 0;
        let mut transfers = Vec::new();
        for handle in engine.partitions() {
            if handle.positions().role != Role::Leader || !filter(&handle) {
                continue;
            }

            let in_sync = self
                .leaders
                .get(handle.group())
                .map(|leader| leader.in_sync);
            let members = handle.members();
            let mut candidates: Vec<(PeerId, BrokerId)> = members
                .iter()
                .filter(|(peer, broker)| {
                    let is_in_sync = in_sync.as_ref().is_none_or(|ids| ids.contains(broker));
                    let is_too_far_behind = targets == TransferTargets::CaughtUp
                        && self.is_trailing(handle.group(), *peer);
                    is_in_sync
                        && !is_too_far_behind
                        && self.is_eligible(*broker, targets)
                        && self.liveness.is_connected(*broker)
                })
                .copied()
                .collect();
            candidates.sort_by_key(|(_, broker)| self.is_avoided(*broker));
            if candidates.is_empty() {
                continue;
            }

            led += 1;
            if let Some(attempt) = attempt {
                let (target, _) = candidates[attempt % candidates.len()];
                transfers.push((handle.group(), LeadershipOp::Transfer(target)));
            }
        }

        engine.apply_leadership_ops(&transfers);
        led
    }

    fn is_eligible(&self, broker: BrokerId, targets: TransferTargets) -> bool {
        match targets {
            TransferTargets::All => true,
            TransferTargets::NotStuck => !self.health.is_stuck(broker),
            TransferTargets::Healthy | TransferTargets::CaughtUp => !self.is_avoided(broker),
        }
    }

    /// Like `transfer_partition_leaderships`, for the metadata group. Returns true if it is led
    /// here and has an eligible target.
    pub(crate) async fn transfer_metadata_leadership(
        &self,
        engine: &Engine,
        metadata: &metadata::MetadataHandle,
        attempt: Option<usize>,
        targets: TransferTargets,
    ) -> bool {
        let status = match metadata.status().await {
            Some(status) if status.role == raft::RaftRole::Leader => status,
            _ => return false,
        };
        let mut candidates: Vec<_> = status
            .progress
            .iter()
            .filter(|progress| {
                let broker = self.routes.broker_of(progress.peer);
                let is_eligible = broker.is_none_or(|broker| self.is_eligible(broker, targets));
                is_eligible
                    && progress.is_voter
                    && progress.peer != status.peer
                    && self.liveness.is_replica_connected(progress.peer)
            })
            .collect();
        candidates.sort_by_key(|progress| {
            let broker = self.routes.broker_of(progress.peer);
            let is_avoided = broker.is_some_and(|broker| self.is_avoided(broker));
            (is_avoided, std::cmp::Reverse(progress.matched))
        });
        if candidates.is_empty() {
            return false;
        }
        if let Some(attempt) = attempt {
            engine.transfer_leadership(GROUP, candidates[attempt % candidates.len()].peer);
        }
        true
    }
}

/// Returns the local followers whose leader is on `broker`, each with the leader's peer id.
fn followers_of(engine: &Engine, broker: BrokerId) -> Vec<(PartitionHandle, PeerId)> {
    let mut followers = Vec::new();
    for handle in engine.partitions() {
        if let Role::Follower { leader } = handle.positions().role
            && handle.broker_of(leader) == Some(broker)
        {
            followers.push((handle, leader));
        }
    }
    followers
}

/// Returns the peer ID of the partition's replica on `broker`, if it has one there.
fn peer_on(handle: &PartitionHandle, broker: BrokerId) -> Option<PeerId> {
    let members = handle.members();
    members
        .iter()
        .find_map(|(peer, host)| (*host == broker).then_some(*peer))
}
