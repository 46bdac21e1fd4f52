//! Periodic maintenance of the metadata quorum. The active controller replaces voters that stay
//! down, promotes learners that have caught up, spreads the voters across racks, and removes the
//! votes of draining nodes.

use super::Quorum;
use super::voters::{self, VoteHandover};
use crate::members;
use millrace_common::ports::PeerId;
use millrace_metadata::{self as metadata, BrokerId, BrokerState};
use millrace_raft::{MembershipChangeError, PeerProgress, RaftError, RaftRole, RaftStatus};
use raft::eraftpb::ConfChangeType;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the active controller checks the set of voters.
const VOTER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a voter may be down before another broker replaces it.
const VOTER_REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);

impl Quorum {
    /// Spawns the task that maintains the set of voters while this broker is the active controller.
    pub(crate) fn spawn_quorum_maintenance(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let mut down_since: BTreeMap<PeerId, Instant> = BTreeMap::new();
            loop {
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    () = tokio::time::sleep(VOTER_CHECK_INTERVAL) => {}
                }
                this.maintain_quorum(&mut down_since).await;
            }
        });
    }

    async fn maintain_quorum(&self, down_since: &mut BTreeMap<PeerId, Instant>) {
        let metadata = &self.context.metadata;

        self.stop_if_bootstrapped_twice(&metadata.image());
        self.discovery.expire_unregistered_brokers();
        // An update is dropped if the metadata worker's queue is full.
        self.routes.update();

        let up = self.liveness.connected();
        for (&broker, info) in &up {
            self.notify_if_fenced(broker, info.metadata_replica);
        }

        let status = match metadata.status().await {
            Some(status) if status.role == RaftRole::Leader => status,
            status => {
                if status.is_some_and(|status| status.leader == PeerId::NONE) {
                    self.stop_if_replaced().await;
                }
                self.replacements.lock().clear();
                return down_since.clear();
            }
        };
        if self.future_voters(&status).is_empty() {
            // The admission of a replica that is not a member yet is still in progress.
            let members = Vec::from_iter(status.membership.all());
            self.replacements
                .lock()
                .retain(|_, replica| !members.contains(replica));
        }

        // Track how long each replica has been down.
        let now = Instant::now();
        let connected = BTreeSet::from_iter(up.values().map(|info| info.metadata_replica));
        let is_alive = |progress: &PeerProgress| {
            progress.peer == status.peer || connected.contains(&progress.peer)
        };
        for progress in &status.progress {
            if is_alive(progress) {
                down_since.remove(&progress.peer);
            } else {
                down_since.entry(progress.peer).or_insert(now);
            }
        }

        let is_lost = |peer: &PeerId| {
            let since = down_since.get(peer);
            since.is_some_and(|since| now.duration_since(*since) >= VOTER_REPLACEMENT_TIMEOUT)
        };
        let lost: Vec<PeerId> = status
            .membership
            .voters
            .iter()
            .copied()
            .filter(is_lost)
            .collect();

        // Find the learners that could become voters.
        let image = metadata.image();
        let hosts = BTreeMap::from_iter(self.routes.members());
        let ready: Vec<PeerId> = status
            .progress
            .iter()
            .filter(|progress| {
                !progress.is_voter
                    && is_alive(progress)
                    && !image.fenced_replicas.contains(&progress.peer)
                    && hosts
                        .get(&progress.peer)
                        .is_some_and(|broker| self.may_vote(*broker))
                    && progress.matched > 0
                    && members::is_caught_up(progress, &status)
            })
            .map(|progress| progress.peer)
            .collect();
        let racks: voters::Racks<'_> = image
            .brokers
            .values()
            .filter_map(|broker| Some((broker.metadata_replica, broker.rack.as_deref()?)))
            .collect();

        let current = &status.membership.voters;
        let draining = image
            .brokers
            .values()
            .filter(|it| image.broker_state(it.id) == BrokerState::Draining);
        let mut draining = Vec::from_iter(draining.map(|broker| broker.metadata_replica));
        // A voter that was unregistered without a drain cannot be removed by hand.
        draining.extend(lost.iter().filter(|peer| !hosts.contains_key(peer)));
        // A recovery continues from the best log, which a node without the controller role may
        // have.
        if !ready.is_empty() {
            let brokers = up.values().filter(|info| !info.is_controller);
            draining.extend(brokers.map(|info| info.metadata_replica));
            draining.extend((!self.context.is_controller).then_some(status.peer));
        }

        let is_up = |peer| !down_since.contains_key(&peer);
        let mut changes =
            match voters::plan_handover(current, status.peer, &draining, &ready, is_up, &racks) {
                Some(VoteHandover::Change(changes)) => changes,
                Some(VoteHandover::TransferLeadership(successor)) => {
                    tracing::info!(
                        successor = hosts.get(&successor),
                        "this node is draining; handing over the active controller role"
                    );
                    if let Some(engine) = self.context.engine() {
                        engine.transfer_leadership(metadata::GROUP, successor);
                    }
                    return;
                }
                None => voters::plan_voter_changes(current, &lost, &ready, &racks),
            };

        if changes.is_empty() {
            let decommissioned = status
                .membership
                .learners
                .iter()
                .filter(|it| image.fenced_replicas.contains(it));
            changes.extend(
                decommissioned.map(|peer| members::single(ConfChangeType::RemoveNode, *peer)),
            );
        }
        // While a voter is down, demoting another one could leave the quorum without a margin.
        if changes.is_empty() && !current.iter().any(|voter| down_since.contains_key(voter)) {
            changes = voters::plan_rack_swap(current, status.peer, &ready, &racks);
        }

        if changes.is_empty() {
            return;
        }
        tracing::info!(?changes, "changing the metadata quorum's voters");
        match self.change_members(changes).await {
            Ok(_) => {}
            // This broker or the next active controller retries in the next round.
            Err(
                error @ (RaftError::Rejected(MembershipChangeError::Pending)
                | RaftError::NotLeader { .. }
                | RaftError::Transferring { .. }),
            ) => tracing::debug!(%error, "metadata voter change postponed"),
            Err(error) => {
                tracing::warn!(%error, "cannot change the metadata quorum's voters");
            }
        }
    }

    /// Returns the nodes by which the voters will grow once the learners catch up. `status` is
    /// the active controller's.
    pub(crate) fn future_voters(&self, status: &RaftStatus) -> Vec<BrokerId> {
        let membership = &status.membership;
        let up = self.liveness.connected();
        let mut eligible =
            BTreeMap::from_iter(up.iter().map(|(id, info)| (info.metadata_replica, *id)));
        let learners = BTreeSet::from_iter(&membership.learners);
        eligible.retain(|peer, broker| learners.contains(peer) && self.may_vote(*broker));
        let learners = Vec::from_iter(eligible.keys().copied());
        let promotions =
            voters::plan_voter_changes(&membership.voters, &[], &learners, &voters::Racks::new());
        promotions
            .iter()
            .map(|promotion| eligible[&PeerId(promotion.node_id)])
            .collect()
    }

    /// Returns the learners whose nodes were voters until they lost their disks.
    pub(crate) fn replacements(&self, status: &RaftStatus) -> Vec<BrokerId> {
        let mut replacements = self.replacements.lock().clone();
        replacements.retain(|_, replica| status.membership.learners.contains(replica));
        replacements.into_keys().collect()
    }

    /// Returns whether a node is up and may be chosen as a voter.
    pub(crate) fn may_vote(&self, broker: BrokerId) -> bool {
        let image = self.context.metadata.image();
        self.liveness.is_controller(broker) == Some(true)
            && !image.excluded_from_voting.contains(&broker)
            && image.broker_state(broker) != BrokerState::Draining
    }
}
