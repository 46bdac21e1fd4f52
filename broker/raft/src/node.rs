//! The `raft` crate's state machine for one replica, with the queries and the proposal path that
//! all parts of a [`super::group::RaftGroup`] share.

use std::ops::{Deref, DerefMut};

use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Progress, RawNode, StateRole};

use super::fault::ReplicaFault;
use super::guard::{GuardedLog, OpenError};
use super::logger;
use super::quiescence::Quiescence;
use super::reply::RaftError;
use super::settings::RaftSettings;
use super::worker::GroupConfig;
use millrace_common::ports::{GroupLog, Index, PeerId, RaftGroupId, Term};

/// A [`RawNode`] that knows its group, and that every proposal wakes from quiescence.
pub(super) struct Node<L: GroupLog> {
    group: RaftGroupId,
    raw: RawNode<GuardedLog<L>>,
    pub(super) quiescence: Quiescence,
}

impl<L: GroupLog> Node<L> {
    pub(super) fn open(
        config: &GroupConfig,
        settings: &RaftSettings,
        log: L,
    ) -> Result<Self, OpenError> {
        if config.peer == PeerId::NONE {
            return Err(OpenError::InvalidPeerId);
        }
        let log = GuardedLog::open(log, config.applied, config.membership_index)?;
        let raft_config = settings.raft_config(config.peer, config.applied);
        Ok(Node {
            group: config.group,
            raw: RawNode::new(&raft_config, log, &logger::for_group(config.group))?,
            quiescence: Quiescence::new(settings.quiesce_after_ticks),
        })
    }

    pub(super) fn group(&self) -> RaftGroupId {
        self.group
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.state == StateRole::Leader
    }

    pub(super) fn peer(&self) -> PeerId {
        PeerId(self.raft.id)
    }

    pub(super) fn term(&self) -> Term {
        Term(self.raft.term)
    }

    /// Returns the current leader, or [`PeerId::NONE`] if it is unknown.
    pub(super) fn leader(&self) -> PeerId {
        PeerId(self.raft.leader_id)
    }

    pub(super) fn last_index(&self) -> Index {
        Index(self.raft.raft_log.last_index())
    }

    pub(super) fn persisted(&self) -> Index {
        Index(self.raft.raft_log.persisted)
    }

    pub(super) fn committed(&self) -> Index {
        Index(self.raft.raft_log.committed)
    }

    pub(super) fn applied(&self) -> Index {
        Index(self.raft.raft_log.applied)
    }

    pub(super) fn is_voter(&self) -> bool {
        self.raft.prs().conf().voters().contains(self.raft.id)
    }

    /// Returns whether this replica's own vote wins an election. This includes a joint membership
    /// with the same sole voter on both sides.
    pub(super) fn is_sole_voter(&self) -> bool {
        let voters = self.raft.prs().conf().voters().ids();
        self.is_voter() && voters.iter().all(|voter| voter == self.peer())
    }

    /// Returns whether this replica leads a group with no other replicas, so that no peer is
    /// waiting for its messages.
    pub(super) fn is_sole_replica_leader(&self) -> bool {
        self.is_leader() && self.raft.prs().iter().len() == 1
    }

    /// Returns the other members of the group, in ascending order.
    pub(super) fn other_peers(&self) -> Vec<PeerId> {
        let mut peers: Vec<PeerId> = self.raft.prs().iter().map(|(id, _)| PeerId(*id)).collect();
        peers.retain(|peer| *peer != self.peer());
        peers.sort_unstable();
        peers
    }

    /// Returns whether this replica and the peers for which `counts` holds are a majority.
    pub(super) fn has_majority(&self, counts: impl Fn(PeerId, &Progress) -> bool) -> bool {
        let counted = self
            .raft
            .prs()
            .iter()
            .filter(|(peer, progress)| **peer == self.peer() || counts(PeerId(**peer), progress))
            .map(|(peer, _)| *peer)
            .collect();
        self.raft.prs().has_quorum(&counted)
    }

    /// Returns a message from this replica in its current term.
    pub(super) fn new_message(&self, kind: MessageType, to: PeerId) -> Message {
        let mut message = Message::default();
        message.set_msg_type(kind);
        (message.from, message.to, message.term) = (self.raft.id, to.0, self.raft.term);
        message
    }

    /// Queues a heartbeat for one member, if this replica is the leader. Raft can only send
    /// heartbeats to all members, of which the metadata group has one on every node.
    pub(super) fn send_heartbeat(&mut self, to: PeerId) {
        if self.is_leader()
            && let Some(progress) = self.raft.prs().get(to.0)
        {
            let mut heartbeat = self.new_message(MessageType::MsgHeartbeat, to);
            heartbeat.commit = progress.matched.min(self.raft.raft_log.committed);
            self.raft.msgs.push(heartbeat);
        }
    }

    /// Becomes a follower without a leader. That ends the lease which keeps a follower from voting.
    pub(super) fn forget_leader(&mut self) {
        let term = self.raft.term;
        self.raft.become_follower(term, raft::INVALID_ID);
    }

    /// Fails if the log has recorded a fault. Must be called after every call into raft, before the
    /// result is used.
    pub(super) fn check_log(&self) -> Result<(), ReplicaFault> {
        let fault = self.store().fault();
        fault.map_or(Ok(()), |fault| Err(ReplicaFault::data(fault)))
    }

    pub(super) fn may_propose<R>(&self) -> Result<(), RaftError<R>> {
        if !self.is_leader() {
            let leader = self.leader();
            return Err(RaftError::NotLeader { leader });
        }
        match self.raft.lead_transferee {
            Some(to) => Err(RaftError::Transferring { to: PeerId(to) }),
            None => Ok(()),
        }
    }

    /// Proposes an entry and returns its index, or `None` if raft dropped it. Must only be called
    /// on the leader, because raft would otherwise forward the proposal.
    pub(super) fn propose(&mut self, entry: Entry) -> Result<Option<Index>, ReplicaFault> {
        self.quiescence.wake();
        // Step a message directly, because `RawNode::propose` takes vectors and would need a copy.
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.raft.id;
        message.set_entries(vec![entry].into());
        match self.step(message) {
            Ok(()) => {
                self.check_log()?;
                Ok(Some(self.last_index()))
            }
            Err(raft::Error::ProposalDropped) => Ok(None),
            Err(error) => Err(ReplicaFault::data(format!(
                "cannot propose an entry: {error}"
            ))),
        }
    }

    /// Steps down if this leader is no longer a voter, and tells the most up-to-date voter to
    /// campaign immediately. Raft would let it keep leading, and then panic when it persists or
    /// commits an entry.
    pub(super) fn step_down_if_removed(&mut self) {
        if !self.is_leader() || self.is_voter() {
            return;
        }
        let raft = &mut self.raft;
        let voters = raft.prs().conf().to_conf_state().voters;
        let matched = |peer: &u64| raft.prs().get(*peer).map(|progress| progress.matched);
        if let Some(successor) = voters
            .iter()
            .copied()
            .max_by_key(|peer| (matched(peer), *peer))
        {
            raft.send_timeout_now(successor);
        }
        self.forget_leader();
    }

    pub(super) fn into_log(self) -> L {
        self.raw.raft.r.raft_log.store.log
    }
}

impl<L: GroupLog> Deref for Node<L> {
    type Target = RawNode<GuardedLog<L>>;

    fn deref(&self) -> &Self::Target {
        &self.raw
    }
}

impl<L: GroupLog> DerefMut for Node<L> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.raw
    }
}
