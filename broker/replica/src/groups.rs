//! What the raft groups here are told, and asked.

use super::hosted::RaftWorker;
use super::metadata_host::MetadataHost;
use super::{Engine, Error, LOCK};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_common::ports::{GroupId, LogStore, PeerId, StateMachine, Transport};
use millrace_raft::{ChangeRefusal, Reply, Status, Worker};
use raft::SnapshotStatus;
use raft::eraftpb::{ConfChangeV2, ConfState, Message};
use std::sync::Arc;
use std::time::Duration;

/// What a raft worker is told of one of its groups.
enum Call {
    Transfer(PeerId),
    Campaign,
    LeaderLost(PeerId),
}

impl Call {
    fn make<L: LogStore, S: StateMachine, T: Transport>(
        self,
        group: GroupId,
        worker: &mut Worker<L, S, T>,
    ) {
        match self {
            Call::Transfer(to) => worker.transfer_leader(group, to),
            Call::Campaign => worker.campaign(group),
            Call::LeaderLost(leader) => worker.leader_lost(group, leader),
        }
    }
}

impl Engine {
    /// The replicas of a partition are these from now on.
    pub fn set_members(&self, group: GroupId, members: Vec<(PeerId, BrokerId)>) {
        if let Some(handle) = self.partition(group)
            && *handle.shared.members() != *members
        {
            handle.shared.set_members(members);
        }
    }

    /// Changes who belongs to a partition's group, if its replica here leads.
    pub fn change_members(&self, group: GroupId, change: ConfChangeV2) {
        let reply = Reply::new(move |result: Result<ConfState, _>| {
            if let Err(error) = result {
                tracing::debug!(%group, %error, "the replicas of a partition could not be changed");
            }
        });
        if let Some(handle) = self.partition(group) {
            let worker = move |worker: &mut RaftWorker| {
                worker.change_membership(group, &change, reply);
            };
            // Tried again, when its worker has too much to do.
            let _ = handle.shared.call(worker);
        }
    }

    /// Hands a replica here what another one says. What cannot be delivered is lost, as it might be on the way.
    pub fn deliver(&self, group: GroupId, message: Message) {
        if group == metadata::GROUP {
            if let Some((_, host)) = self.metadata_host() {
                host.deliver(message);
            }
        } else if let Some(handle) = self.handles.read().expect(LOCK).get(&group) {
            handle.shared.deliver(message);
        }
    }

    /// Hands the leadership of a group over, if this broker has it.
    pub fn transfer(&self, group: GroupId, to: PeerId) {
        self.call(group, Call::Transfer(to));
    }

    /// Stands for election now.
    pub fn campaign(&self, group: GroupId) {
        self.call(group, Call::Campaign);
    }

    /// The broker that a group's leader was on is gone.
    pub fn leader_lost(&self, group: GroupId, leader: PeerId) {
        self.call(group, Call::LeaderLost(leader));
    }

    /// What was sent to a replica on its way to `peer` as a snapshot has arrived there, or has not. Never lost: the replica gets nothing else before.
    pub fn snapshot_sent(&self, group: GroupId, peer: PeerId, delivered: bool) {
        let status = match delivered {
            true => SnapshotStatus::Finish,
            false => SnapshotStatus::Failure,
        };
        if group == metadata::GROUP {
            if let Some((_, host)) = self.metadata_host() {
                host.report_snapshot(peer, status);
            }
        } else if let Some(handle) = self.partition(group) {
            handle.shared.report_snapshot(peer, status);
        }
    }

    fn call(&self, group: GroupId, call: Call) {
        if group == metadata::GROUP {
            if let Some((_, host)) = self.metadata_host() {
                host.call(move |worker| call.make(group, worker));
            }
        } else if let Some(handle) = self.partition(group) {
            let queued = handle.shared.call(move |worker| call.make(group, worker));
            if queued.is_err() {
                tracing::debug!(%group, "a raft worker has too much to do for an order");
            }
        }
    }

    /// A broker that replicas of these partitions are on has come or gone.
    pub fn rouse(&self, groups: &[GroupId]) {
        for shard in &self.shards {
            shard.hosted.rouse(groups);
        }
    }

    /// Tells of those of these partitions that are led here what they are up to. One that dozes is passed over unless that is asked for
    /// with it: nothing has changed there. A worker that has too much to do tells nothing.
    pub fn look_at_leaders(
        &self,
        groups: &Arc<Vec<(GroupId, bool)>>,
        tell: impl FnMut(GroupId, Status) + Clone + Send + 'static,
    ) {
        for shard in &self.shards {
            shard.hosted.look_at_leaders(groups, &tell);
        }
    }

    /// Makes the metadata's replica here, of a cluster of these first voters; or of one that is there already, and lets it in:
    /// then there are none.
    pub fn found_metadata(&self, voters: &[PeerId]) -> Result<(), Error> {
        let (_, host) = self.metadata_host().ok_or(Error::NoDirectory)?;
        host.found(voters)
    }

    /// Whether there is a replica of the metadata here.
    pub fn has_metadata(&self) -> bool {
        self.metadata_host()
            .is_some_and(|(_, host)| host.is_founded())
    }

    /// Where the metadata's replicas are.
    pub fn set_metadata_members(&self, members: Vec<(PeerId, BrokerId)>) {
        if let Some((_, host)) = self.metadata_host() {
            host.call(move |worker| worker.transport().set_route(metadata::GROUP, &members));
        }
    }

    /// Changes who has a replica of the metadata, if this broker's leads.
    pub fn change_metadata_members(
        &self,
        change: ConfChangeV2,
        reply: Reply<ConfState, ChangeRefusal>,
    ) {
        if let Some((_, host)) = self.metadata_host() {
            host.call(move |worker| worker.change_membership(metadata::GROUP, &change, reply));
        }
    }

    /// The cluster's metadata, when its directory is online.
    pub fn metadata(&self) -> Option<metadata::Handle> {
        let (_, host) = self.metadata_host()?;
        Some(host.handle())
    }

    /// Returns when nothing can be written to the metadata's directory any more, or its replica there cannot be trusted; the
    /// error says where and why. Until then, and without metadata, it waits.
    pub async fn metadata_failed(&self) -> Error {
        let Some((path, host)) = self.metadata_host() else {
            return std::future::pending().await;
        };
        let (path, failure) = (path.to_owned(), host.failure());
        let reason = failure.told().await;
        Error::MetadataFailed { path, reason }
    }

    /// Whether all directories take records, as far as their disks' space goes.
    pub fn has_room(&self) -> bool {
        let mut shards = self.shards.iter();
        shards.all(|shard| shard.hosted.shard.has_room())
    }

    /// For how long the write that is under way has been: the longest of all directories.
    pub fn writing_for(&self) -> Duration {
        let shards = self.shards.iter();
        let longest = shards.map(|shard| shard.hosted.log_thread.writing_for());
        longest.max().unwrap_or_default()
    }

    /// The same of the directory of the metadata.
    pub fn writing_metadata_for(&self) -> Duration {
        let mut shards = self.shards.iter();
        let shard = shards.find(|shard| shard.hosted.metadata.is_some());
        shard.map_or(Duration::ZERO, |shard| {
            shard.hosted.log_thread.writing_for()
        })
    }

    pub(super) fn metadata_host(&self) -> Option<(&str, &MetadataHost)> {
        let mut hosts = self.shards.iter().filter_map(|shard| {
            let host = shard.hosted.metadata.as_ref()?;
            Some((&*shard.hosted.path, host))
        });
        hosts.next()
    }
}
