//! The interfaces that the raft runtime depends on: a log, a state machine and a transport.
//!
//! **Invariant:** the raft layer knows nothing about Kafka, RocksDB or sockets. Time enters only
//! through [`super::worker::Worker::tick`], and randomness only through the `raft` crate's election
//! timeouts.

use crate::invariant::Violation;
use bytes::Bytes;
use raft::eraftpb::{ConfState, Entry, HardState, Message, Snapshot};
use serde::{Deserialize, Serialize};

pub use crate::ids::{Index, PeerId, Term};

/// Identifies a raft group: one partition, or the cluster metadata. IDs are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RaftGroupId(pub u64);

impl std::fmt::Display for RaftGroupId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Identifies an entry of a raft group's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryId {
    pub term: Term,
    pub index: Index,
}

impl EntryId {
    pub fn of(entry: &Entry) -> EntryId {
        EntryId {
            term: Term(entry.term),
            index: Index(entry.index),
        }
    }

    /// Returns the ID of the last entry that `snapshot` covers.
    pub fn of_snapshot(snapshot: &Snapshot) -> EntryId {
        let metadata = snapshot.get_metadata();
        EntryId {
            term: Term(metadata.term),
            index: Index(metadata.index),
        }
    }
}

/// The membership of a raft group. It has the fields of the `raft` crate's [`ConfState`], which is
/// its stored form, and converts to and from it without loss.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    pub voters: Vec<PeerId>,
    pub learners: Vec<PeerId>,
    /// The voters of the old membership. Empty unless the configuration is joint.
    pub voters_outgoing: Vec<PeerId>,
    /// The outgoing voters that become learners when the joint configuration ends.
    pub learners_next: Vec<PeerId>,
    /// Whether raft ends the joint configuration by itself.
    pub auto_leave: bool,
}

impl Members {
    /// Returns all voters and learners. A peer may appear twice in a joint configuration.
    pub fn all(&self) -> impl Iterator<Item = PeerId> {
        // `learners_next` is a subset of the outgoing voters.
        let all = [&self.voters, &self.voters_outgoing, &self.learners];
        all.into_iter().flatten().copied()
    }

    /// Returns whether `peer` votes, in either set of a joint configuration.
    pub fn is_voter(&self, peer: PeerId) -> bool {
        self.voters.contains(&peer) || self.voters_outgoing.contains(&peer)
    }
}

impl From<ConfState> for Members {
    fn from(state: ConfState) -> Members {
        let peers = |ids: Vec<u64>| ids.into_iter().map(PeerId).collect();
        Members {
            voters: peers(state.voters),
            learners: peers(state.learners),
            voters_outgoing: peers(state.voters_outgoing),
            learners_next: peers(state.learners_next),
            auto_leave: state.auto_leave,
        }
    }
}

impl From<Members> for ConfState {
    fn from(members: Members) -> ConfState {
        let ids = |peers: Vec<PeerId>| peers.into_iter().map(|peer| peer.0).collect();
        ConfState {
            voters: ids(members.voters),
            learners: ids(members.learners),
            voters_outgoing: ids(members.voters_outgoing),
            learners_next: ids(members.learners_next),
            auto_leave: members.auto_leave,
            ..ConfState::default()
        }
    }
}

/// Returns the same peers as [`Members::all`], for a membership in its stored form.
pub fn all_members(membership: &ConfState) -> impl Iterator<Item = PeerId> {
    // `learners_next` is a subset of the outgoing voters.
    let all = [
        &membership.voters,
        &membership.voters_outgoing,
        &membership.learners,
    ];
    all.into_iter().flatten().copied().map(PeerId)
}

/// The term in which a bootstrapped group starts, without a leader. The first election raises it,
/// so every leader has a higher term.
pub const BOOTSTRAP_TERM: Term = Term(1);

/// The data that one group needs to persist, in the order in which raft produced it.
#[derive(Clone, Debug, Default)]
pub struct GroupWrite {
    /// Entries to append, in order. An entry at or below the group's last index replaces that index
    /// and everything after it.
    pub entries: Vec<Entry>,
    /// Set when the term or vote changed, or with the first entries after a committed membership
    /// change. It must not become durable before the entries, because its commit index may cover
    /// them.
    pub hard_state: Option<HardState>,
    /// Set when a snapshot was installed. The log restarts after the snapshot's index.
    pub snapshot: Option<Snapshot>,
}

/// The log of one group: `raft::Storage` for reads, plus the updates made by the runtime.
///
/// `first_index` never exceeds the applied index plus one. A log that has a membership must start
/// after an index and a term above 0 (1, for example). Otherwise a replica that joins later would
/// be sent all entries instead of a snapshot, and would never learn the initial voters.
///
/// Staged entries are readable immediately, as `raft` requires before `advance_append_async`. They
/// are durable only once their batch is reported to [`super::worker::Worker::persisted`].
pub trait GroupLog: raft::Storage {
    /// Makes `write` visible to readers of this log: first its snapshot (including the membership),
    /// then its entries, then its hard state. Called before the write is submitted, possibly merged
    /// into a larger one. A write that does not continue the log is refused, and has no effect.
    fn stage(&mut self, write: &GroupWrite) -> Result<(), Violation>;
    /// Fails if another user of the log, such as the sealer, has found a violation.
    fn check_invariants(&self) -> Result<(), Violation> {
        Ok(())
    }
    /// Records a hard state in which only the commit index changed, without requesting a sync.
    fn note_commit(&mut self, hard_state: &HardState);
    /// Records the membership that results from the change applied at `index`. Both values must be
    /// durable before the log is next opened with an applied index at or above `index`. `raft` then
    /// reads `conf_state` from `initial_state`, the worker receives `index` as
    /// `GroupConfig::membership_index`, and changes up to that index are not applied again.
    fn set_conf_state(&mut self, index: Index, conf_state: &ConfState);
    /// Returns the requested index if `raft::Storage::snapshot` was called while no suitable
    /// snapshot existed. The runtime then takes one from the state machine.
    fn take_snapshot_request(&mut self) -> Option<Index>;
    /// Stores the requested snapshot, which `raft` picks up on its next attempt.
    fn offer_snapshot(&mut self, snapshot: Snapshot);
    /// Releases unused memory. Called when the group quiesces.
    fn shrink(&mut self) {}
}

/// The log shared by many groups. Batches become durable in submission order.
pub trait LogStore {
    type Log: GroupLog;
    /// Queues a batch, which holds at most one write per group. Completion is reported to the
    /// worker as `persisted(token, result)`, in submission order.
    fn submit(&mut self, token: u64, writes: Vec<(RaftGroupId, GroupWrite)>);
}

/// Sends raft messages to other brokers. It may drop messages, but must not block.
///
/// The outcome of every `MsgSnapshot` must be reported with `report_snapshot`, whether or not it
/// was delivered, because `raft` sends nothing else to that replica until then. An unreachable
/// replica should be reported with `report_unreachable`.
pub trait Transport {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>);
    /// Sends small messages that are never repeated, on a connection whose failure the recipient
    /// notices. They may overtake other messages.
    fn send_urgent(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        self.send(group, messages);
    }
    /// Returns whether the broker hosting `peer` is believed to be alive. Quiescence relies on
    /// this, so an implementation that returns true must call the worker's `liveness_changed`
    /// whenever the result changes, and `leader_lost` when a leader's broker goes down.
    fn is_up(&self, group: RaftGroupId, peer: PeerId) -> bool {
        let _ = (group, peer);
        false
    }
    /// Returns whether the broker hosting `peer` is reachable, has just been heard from, and has no
    /// raft worker that hangs. A late message from `peer` then means that a worker is busy, and
    /// causes no election. `liveness_changed` must be called when a worker starts to hang.
    fn is_responsive(&self, group: RaftGroupId, peer: PeerId) -> bool {
        self.is_up(group, peer)
    }
    /// Sends any buffered messages. Called when the worker has finished a round of work.
    fn flush(&mut self) {}
}

/// The result of trying to merge a command into the prepared entry.
pub enum MergeResult<C, O, R> {
    /// The command was merged: `context` replaces the entry's context, and `data` is appended to
    /// its data.
    Merged {
        context: Bytes,
        data: Bytes,
        output: O,
    },
    /// The command cannot be merged. It is prepared separately after the current entry is proposed.
    Separate(C),
    Rejected(R),
}

/// The result of preparing a command on the leader.
pub enum PreparedCommand<O> {
    /// Propose this entry, and respond with `output` once it is acknowledged.
    Entry {
        context: Bytes,
        data: Bytes,
        output: O,
    },
    /// Nothing to propose: the command duplicates the entry at `index`, and the response waits for
    /// that entry.
    After { index: Index, output: O },
    /// Nothing to propose: respond immediately.
    Done(O),
}

/// The replicated state machine of one group. All calls are made in order by the worker that owns
/// the group.
pub trait StateMachine {
    type Command;
    type Output;
    type Rejection;
    /// An error while applying, snapshotting or restoring. It takes the replica offline.
    type Fault: std::fmt::Display;

    /// Leader only: validates `command` against the state *including* uncommitted proposals, and
    /// decides what to propose.
    fn prepare(
        &mut self,
        term: Term,
        command: Self::Command,
    ) -> Result<PreparedCommand<Self::Output>, Self::Rejection>;
    /// Returns whether a command is accepted even when the worker is overloaded, and up to a
    /// multiple of its group's limits, because its sender cannot undo the decision that it records.
    /// The sender must bound the number and the size of such commands.
    fn bypasses_backpressure(command: &Self::Command) -> bool {
        let _ = command;
        false
    }
    /// Returns the index of the last entry that the latest rejection by `prepare` may depend on.
    /// The rejection is returned once that entry is committed, or immediately if this is 0.
    fn rejection_depends_on(&self) -> Index {
        Index::ZERO
    }
    /// Returns whether more commands may be merged into the last prepared entry before it is
    /// proposed.
    fn can_merge(&self) -> bool {
        false
    }
    /// Leader only: tries to merge `command` into the prepared entry that has not been proposed
    /// yet. Merged commands share the cost of replicating, writing and applying an entry.
    fn merge(
        &mut self,
        term: Term,
        command: Self::Command,
    ) -> MergeResult<Self::Command, Self::Output, Self::Rejection> {
        let _ = term;
        MergeResult::Separate(command)
    }
    /// Called when raft has accepted the last prepared entry, including merged commands, at
    /// `index`. It is not called if raft drops the entry, so `prepare` and `merge` must not change
    /// any state.
    fn proposed(&mut self, term: Term, index: Index);
    /// Called when this replica becomes the leader. `unapplied` yields its log entries after the
    /// applied index. Do not collect them, because they can exceed the broker's memory. After a
    /// read error the iterator stops, and the replica goes offline before it prepares a command.
    fn become_leader(&mut self, term: Term, unapplied: impl IntoIterator<Item = Entry>);
    /// Called when this replica becomes a follower or its leader changes. `leader` is
    /// [`PeerId::NONE`] if there is none.
    fn become_follower(&mut self, term: Term, leader: PeerId);
    /// Follower only: returns whether anything waits for entries to be applied here. Otherwise the
    /// leader sends a new commit index only with its next append or heartbeat.
    fn awaits_commits(&self) -> bool {
        true
    }
    /// Returns the lowest term in which a replica may stay the leader, as of the applied entries. A
    /// leader of an earlier term steps down and campaigns in this one.
    fn min_leader_term(&self) -> Term {
        Term::ZERO
    }
    /// Applies a committed entry that this replica has persisted.
    fn apply(&mut self, entry: &Entry) -> Result<(), Self::Fault>;
    /// Fails if an earlier call has found a violation, and has kept its effect from readers. The
    /// worker asks after every event, and before it acknowledges an applied entry.
    fn check_invariants(&self) -> Result<(), Violation> {
        Ok(())
    }
    /// Called when entries up to `index` are persisted on this replica. They may still be
    /// overwritten.
    fn persisted(&mut self, index: Index);
    /// Returns the state as of the last applied entry. A snapshot is small: it refers to bulk data
    /// but does not contain it.
    fn snapshot(&mut self) -> Result<Bytes, Self::Fault>;
    /// Replaces the state with the snapshot's `data`. The bulk data that it refers to has already
    /// been transferred.
    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), Self::Fault>;
    /// Releases unused memory. Called when the group quiesces.
    fn shrink(&mut self) {}
}

/// The point at which a proposal is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ack {
    /// As soon as it is proposed (acks=0, where the client expects no response).
    Proposed,
    /// When this replica has persisted it (acks=1), and applied it if there is no other voter.
    Persisted,
    /// When it is committed, applied, and at least `voters` voters have persisted it (acks=all,
    /// `min.insync.replicas`).
    Committed { voters: usize },
}
