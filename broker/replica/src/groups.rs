//! The engine's raft operations on local groups: message delivery, elections, leader transfers,
//! membership changes and status queries.

use super::log_dir_host::RaftWorker;
use super::metadata_host::MetadataHost;
use super::{Engine, Error};
use millrace_common::liveness::StepTimer;
use millrace_common::ports::{LogStore, PeerId, RaftGroupId, StateMachine, Term, Transport};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_raft::{MembershipChangeError, Priority, RaftStatus, Reply, Worker};
use raft::SnapshotStatus;
use raft::eraftpb::{ConfChangeV2, ConfState, Message};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A leadership operation that a raft worker performs on one of its groups.
#[derive(Clone, Copy, Debug)]
pub enum LeadershipOp {
    Transfer(PeerId),
    Campaign,
    LeaderLost(PeerId),
    LeadershipEnded(Term),
    PeerReconnected(PeerId),
    Prioritize(Priority),
}

impl LeadershipOp {
    fn reports_failure(self) -> bool {
        matches!(
            self,
            Self::LeaderLost(_) | Self::LeadershipEnded(_) | Self::PeerReconnected(_)
        )
    }

    fn apply<L: LogStore, S: StateMachine, T: Transport>(
        self,
        group: RaftGroupId,
        worker: &mut Worker<L, S, T>,
    ) {
        match self {
            LeadershipOp::Transfer(to) => worker.transfer_leader(group, to),
            LeadershipOp::Campaign => worker.campaign(group),
            LeadershipOp::LeaderLost(leader) => worker.leader_lost(group, leader),
            LeadershipOp::LeadershipEnded(term) => worker.leadership_ended(group, term),
            LeadershipOp::PeerReconnected(peer) => worker.peer_reconnected(group, peer),
            LeadershipOp::Prioritize(priority) => worker.prioritize(group, priority),
        }
    }
}

impl Engine {
    /// Updates a partition's replica list, which is used to route its raft messages.
    pub fn set_members(&self, group: RaftGroupId, members: Vec<(PeerId, BrokerId)>) {
        if let Some(handle) = self.partition(group)
            && *handle.shared.members() != *members
        {
            handle.shared.set_members(members);
        }
    }

    /// Proposes a membership change, if the local replica is the leader.
    pub fn change_members(&self, group: RaftGroupId, change: ConfChangeV2) {
        let reply = Reply::new(move |result: Result<ConfState, _>| {
            if let Err(error) = result {
                tracing::debug!(%group, %error, "partition membership change failed");
            }
        });
        if let Some(handle) = self.partition(group) {
            let worker = move |worker: &mut RaftWorker| {
                worker.change_membership(group, &change, reply);
            };
            // If the worker's queue is full, the change is retried later.
            let _ = handle.shared.call(worker);
        }
    }

    /// Delivers a raft message to a local replica. Undeliverable messages are dropped, which raft
    /// tolerates like network loss.
    pub fn deliver(&self, group: RaftGroupId, message: Message) {
        if group == metadata::GROUP {
            if let Some((_, host)) = self.metadata_host() {
                host.deliver(message);
            }
        } else if let Some(handle) = self.handles.read().get(&group) {
            handle.shared.deliver(message);
        }
    }

    /// Transfers leadership of a group, if the local replica is the leader.
    pub fn transfer_leadership(&self, group: RaftGroupId, to: PeerId) {
        self.call(group, LeadershipOp::Transfer(to));
    }

    /// Starts an election immediately.
    pub fn campaign(&self, group: RaftGroupId) {
        self.call(group, LeadershipOp::Campaign);
    }

    /// Notifies a group that its leader's broker is down.
    pub fn leader_lost(&self, group: RaftGroupId, leader: PeerId) {
        self.call(group, LeadershipOp::LeaderLost(leader));
    }

    /// Reports whether a snapshot reached `peer`. The report is never dropped, because raft sends
    /// that peer nothing else until it arrives.
    pub fn snapshot_sent(&self, group: RaftGroupId, peer: PeerId, delivered: bool) {
        let status = if delivered {
            SnapshotStatus::Finish
        } else {
            SnapshotStatus::Failure
        };
        if group == metadata::GROUP {
            if let Some((_, host)) = self.metadata_host() {
                host.report_snapshot(peer, status);
            }
        } else if let Some(handle) = self.partition(group) {
            handle.shared.report_snapshot(peer, status);
        }
    }

    fn call(&self, group: RaftGroupId, call: LeadershipOp) {
        if group == metadata::GROUP {
            if let Some((_, host)) = self.metadata_host() {
                host.call(move |worker| call.apply(group, worker));
            }
        } else if let Some(handle) = self.partition(group) {
            let queued = handle.shared.call(move |worker| call.apply(group, worker));
            if queued.is_err() {
                tracing::debug!(%group, "raft worker queue is full; dropping leadership operation");
            }
        }
    }

    /// Applies operations to many partitions, with one event for each worker. A worker whose queue
    /// is full drops them, unless they report a failure, which a quiesced replica would otherwise
    /// notice only at its next periodic wake-up.
    pub fn apply_leadership_ops(&self, ops: &[(RaftGroupId, LeadershipOp)]) {
        let hosts = self.log_dirs.iter().map(|dir| &dir.host);
        for (raft, ops) in hosts.flat_map(|host| host.split_by_worker(ops, |(group, _)| *group)) {
            let has_failures = ops.iter().any(|(_, op)| op.reports_failure());
            let apply = move |worker: &mut RaftWorker| {
                ops.into_iter()
                    .for_each(|(group, op)| op.apply(group, worker));
            };
            if has_failures {
                raft.force_call(apply);
            } else {
                let _ = raft.call(apply);
            }
        }
    }

    /// Wakes quiesced groups, unless their worker's queue is full.
    pub fn wake(&self, groups: &[RaftGroupId]) {
        let hosts = self.log_dirs.iter().map(|dir| &dir.host);
        for (raft, groups) in hosts.flat_map(|host| host.split_by_worker(groups, |group| *group)) {
            let _ = raft.call(move |worker| worker.wake(groups));
        }
    }

    /// See [`Worker::liveness_changed`].
    pub fn liveness_changed(&self) {
        for raft in self.log_dirs.iter().flat_map(|dir| dir.host.raft_handles()) {
            raft.force_call(RaftWorker::liveness_changed);
        }
    }

    /// See [`Worker::cancel_waiting_transfers`].
    pub fn cancel_waiting_transfers(&self) {
        for raft in self.log_dirs.iter().flat_map(|dir| dir.host.raft_handles()) {
            raft.force_call(RaftWorker::cancel_waiting_transfers);
        }
    }

    /// Asks each raft worker for the status of the groups that it leads, and that are either awake
    /// or listed in `quiesced`. Returns the pending responses with the workers' indexes. The query
    /// bypasses the queue limit, so `skip` must name the workers that have not answered the last.
    pub fn query_awake_leaders(
        &self,
        quiesced: &Arc<[RaftGroupId]>,
        skip: &BTreeSet<usize>,
    ) -> Vec<(usize, oneshot::Receiver<Vec<(RaftGroupId, RaftStatus)>>)> {
        let workers = self.log_dirs.iter().flat_map(|dir| dir.host.raft_handles());
        let mut responses = Vec::new();
        for (index, raft) in workers.enumerate() {
            if skip.contains(&index) {
                continue;
            }
            let (sender, response) = oneshot::channel();
            let quiesced = quiesced.clone();
            raft.force_call(move |worker| {
                let _ = sender.send(worker.awake_leader_statuses(&quiesced));
            });
            responses.push((index, response));
        }
        responses
    }

    /// Calls `report` with the raft status of each listed group that is led locally. A quiesced
    /// group has not changed, so it is skipped unless its flag is true. A worker with a full queue
    /// reports nothing.
    pub fn query_leaders(
        &self,
        groups: &Arc<Vec<(RaftGroupId, bool)>>,
        report: impl FnMut(RaftGroupId, RaftStatus) + Clone + Send + 'static,
    ) {
        for dir in &self.log_dirs {
            dir.host.query_leaders(groups, &report);
        }
    }

    /// Calls `report` with the raft status of each listed local replica, whatever its role. A
    /// worker with a full queue reports nothing.
    pub fn query_replicas(
        &self,
        groups: &Arc<[RaftGroupId]>,
        report: impl FnMut(RaftGroupId, RaftStatus) + Clone + Send + 'static,
    ) {
        for dir in &self.log_dirs {
            dir.host.query_replicas(groups, &report);
        }
    }

    /// Creates the local metadata replica with the given initial voters. `voters` is empty when
    /// joining an existing cluster.
    pub fn bootstrap_metadata(&self, voters: &[PeerId]) -> Result<(), Error> {
        let (_, host) = self.metadata_host().ok_or(Error::NoDirectory)?;
        host.bootstrap(voters)
    }

    /// Returns true if this broker has a metadata replica.
    pub fn has_metadata(&self) -> bool {
        self.metadata_host()
            .is_some_and(|(_, host)| host.is_bootstrapped())
    }

    /// Updates the routes to the metadata replicas.
    pub fn set_metadata_members(&self, members: Vec<(PeerId, BrokerId)>) {
        if let Some((_, host)) = self.metadata_host() {
            host.call(move |worker| worker.transport().set_route(metadata::GROUP, &members));
        }
    }

    /// Proposes a membership change of the metadata quorum, if this broker is the active
    /// controller.
    pub fn change_metadata_members(
        &self,
        change: ConfChangeV2,
        reply: Reply<ConfState, MembershipChangeError>,
    ) {
        if let Some((_, host)) = self.metadata_host() {
            host.call(move |worker| worker.change_membership(metadata::GROUP, &change, reply));
        }
    }

    /// Returns the handle to the cluster metadata, if its directory is online.
    pub fn metadata(&self) -> Option<metadata::MetadataHandle> {
        let (_, host) = self.metadata_host()?;
        Some(host.handle())
    }

    /// Waits until the metadata directory can no longer be written or the metadata replica can no
    /// longer be trusted, and returns the path and reason. Never completes if there is no metadata
    /// directory.
    pub async fn metadata_failed(&self) -> Error {
        let Some((path, host)) = self.metadata_host() else {
            return std::future::pending().await;
        };
        let path = path.to_owned();
        let failure = host.failure();
        let reason = failure.wait().await;
        Error::MetadataFailed { path, reason }
    }

    /// Returns the step timers of all raft workers, for the liveness probe.
    pub fn worker_timers(&self) -> Vec<StepTimer> {
        self.log_dirs
            .iter()
            .flat_map(|dir| dir.host.worker_timers())
            .collect()
    }

    /// Returns true if all directories have enough free space to accept records.
    pub fn has_free_space(&self) -> bool {
        self.log_dirs
            .iter()
            .all(|dir| dir.host.log_dir.space.has_free_space())
    }

    /// Returns the age of the oldest in-progress write across all directories.
    pub fn current_write_duration(&self) -> Duration {
        self.log_dirs
            .iter()
            .map(|dir| dir.host.log_thread.current_write_duration())
            .max()
            .unwrap_or_default()
    }

    /// Returns the age of the in-progress write in the metadata directory.
    pub fn metadata_write_duration(&self) -> Duration {
        let dir = self.log_dirs.iter().find(|dir| dir.host.metadata.is_some());
        dir.map_or(Duration::ZERO, |dir| {
            dir.host.log_thread.current_write_duration()
        })
    }

    /// Returns the age of the in-progress step of the metadata group's raft worker.
    pub fn metadata_step_duration(&self) -> Duration {
        let host = self.metadata_host();
        host.map_or(Duration::ZERO, |(_, host)| host.timer().elapsed())
    }

    pub(super) fn metadata_host(&self) -> Option<(&str, &MetadataHost)> {
        let mut hosts = self.log_dirs.iter().filter_map(|dir| {
            let host = dir.host.metadata.as_ref()?;
            Some((&*dir.host.path, host))
        });
        hosts.next()
    }
}
