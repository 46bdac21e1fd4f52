//! Raft membership changes. One change is in progress at a time, and a change of more than one step
//! uses joint consensus.

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeTransition, ConfChangeV2, ConfState, Entry, EntryType};
use raft::{Changer, Storage};

use super::fault::ReplicaFault;
use super::node::Node;
use super::reply::{RaftError, Reply};
use millrace_common::ports::{GroupLog, Index};

/// The state of the empty entry with which a leader confirms the current membership.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Confirmation {
    /// The entry has not been proposed yet.
    Scheduled,
    Proposed(Index),
}

impl Default for Confirmation {
    fn default() -> Self {
        Confirmation::Proposed(Index::ZERO)
    }
}

/// The reason a membership change was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipChangeError {
    /// Another change is in progress, or this leader has not yet applied the entries it inherited.
    #[error("another membership change has not been applied yet")]
    Pending,
    #[error("invalid membership change: {0}")]
    Invalid(String),
}

/// A proposed membership change. The reply carries the new membership once the change is applied
/// and any joint configuration has been left.
struct PendingChange {
    index: Index,
    reply: Reply<ConfState, MembershipChangeError>,
}

fn is_joint(conf_state: &ConfState) -> bool {
    !conf_state.voters_outgoing.is_empty()
}

/// The progress of one replica's membership changes. Raft holds the membership itself.
#[derive(Default)]
pub(super) struct Membership {
    pending: Option<PendingChange>,
    /// Index of the last membership change that raft's membership already includes. Only later
    /// changes are applied.
    index: Index,
    /// Leader only: a replica that has persisted this entry has also persisted the fact that the
    /// current membership is committed.
    confirmation: Confirmation,
}

impl Membership {
    pub(super) fn new(index: Index) -> Self {
        Membership {
            index,
            ..Self::default()
        }
    }

    pub(super) fn index(&self) -> Index {
        self.index
    }

    pub(super) fn is_changing(&self) -> bool {
        self.pending.is_some()
    }

    /// Leader only: returns whether a majority has persisted that the membership is committed.
    pub(super) fn is_confirmed(&self, node: &Node<impl GroupLog>) -> bool {
        let Confirmation::Proposed(index) = self.confirmation else {
            return false;
        };
        !node.raft.has_pending_conf() && node.applied() >= index
    }

    /// Uses the empty entry that a new leader has just appended as the confirmation entry.
    pub(super) fn become_leader(&mut self, last_index: Index) {
        self.confirmation = Confirmation::Proposed(last_index);
    }

    pub(super) fn fail(&mut self, failure: RaftError<MembershipChangeError>) {
        if let Some(change) = self.pending.take() {
            change.reply.send(Err(failure));
        }
    }

    /// Passes the membership as of `index`, which raft already uses, on to the log.
    pub(super) fn store(
        &mut self,
        node: &mut Node<impl GroupLog>,
        index: Index,
        state: &ConfState,
    ) {
        self.index = index;
        node.mut_store().log.set_conf_state(index, state);
    }

    pub(super) fn propose_change(
        &mut self,
        node: &mut Node<impl GroupLog>,
        change: &ConfChangeV2,
        reply: Reply<ConfState, MembershipChangeError>,
    ) -> Result<(), ReplicaFault> {
        if let Err(failure) = node
            .may_propose()
            .and_then(|()| validate_change(node, change))
        {
            reply.send(Err(failure));
            return Ok(());
        }
        let mut entry = Entry::default();
        entry.set_entry_type(EntryType::EntryConfChangeV2);
        entry.data = match change.write_to_bytes() {
            Ok(bytes) => bytes.into(),
            Err(error) => {
                let rejection = MembershipChangeError::Invalid(error.to_string());
                reply.send(Err(RaftError::Rejected(rejection)));
                return Ok(());
            }
        };
        match node.propose(entry) {
            Ok(Some(index)) => self.pending = Some(PendingChange { index, reply }),
            Ok(None) => reply.send(Err(RaftError::Overloaded)),
            Err(fault) => {
                reply.send(Err(RaftError::Faulty(fault.to_string().into())));
                return Err(fault);
            }
        }
        Ok(())
    }

    /// Applies a committed change. An invalid change is skipped. All replicas skip it alike,
    /// because they all apply it to the same membership.
    pub(super) fn apply_change(
        &mut self,
        node: &mut Node<impl GroupLog>,
        entry: &Entry,
    ) -> Result<(), ReplicaFault> {
        if entry.index <= self.index {
            return Ok(());
        }

        let applied = if entry.get_entry_type() == EntryType::EntryConfChange {
            let change: ConfChange = parse(entry)?;
            node.apply_conf_change(&change)
        } else {
            let change: ConfChangeV2 = parse(entry)?;
            node.apply_conf_change(&change)
        };

        match applied {
            Ok(conf_state) => {
                self.store(node, Index(entry.index), &conf_state);
                tracing::info!(
                    group = %node.group(),
                    index = entry.index,
                    membership = ?conf_state,
                    "membership changed"
                );
                self.schedule_confirmation(node, &conf_state)?;
                if !is_joint(&conf_state)
                    && let Some(change) = self.take_change(Index(entry.index))
                {
                    change.reply.send(Ok(conf_state));
                }
            }
            Err(error) => {
                tracing::warn!(
                    group = %node.group(),
                    index = entry.index,
                    %error,
                    "membership change skipped"
                );
                if let Some(change) = self.take_change(Index(entry.index)) {
                    let rejection = MembershipChangeError::Invalid(error.to_string());
                    change.reply.send(Err(RaftError::Rejected(rejection)));
                }
            }
        }
        Ok(())
    }

    /// Schedules an empty entry after a committed change. A change only takes effect after a
    /// restart if it is known to be committed, and the removed replicas may have been deleted by
    /// then. A replica persists the commit index together with the next entry (see
    /// `send_and_stage`), so there must be a next entry.
    fn schedule_confirmation(
        &mut self,
        node: &mut Node<impl GroupLog>,
        membership: &ConfState,
    ) -> Result<(), ReplicaFault> {
        if !node.is_leader() || !node.is_voter() || is_joint(membership) {
            return Ok(());
        }
        self.confirmation = Confirmation::Scheduled;
        self.propose_confirmation(node)
    }

    /// Proposes the scheduled confirmation entry. This waits during a leadership transfer: the
    /// target could not take over without that entry, and it appends an entry of its own once it
    /// leads.
    pub(super) fn propose_confirmation(
        &mut self,
        node: &mut Node<impl GroupLog>,
    ) -> Result<(), ReplicaFault> {
        let raft = &node.raft;
        if self.confirmation != Confirmation::Scheduled
            || !node.is_leader()
            || raft.lead_transferee.is_some()
        {
            return Ok(());
        }
        self.confirmation = Confirmation::Proposed(node.last_index().next());
        node.propose(Entry::default()).map(|_| ())
    }

    fn take_change(&mut self, applied: Index) -> Option<PendingChange> {
        self.pending.take_if(|change| change.index <= applied)
    }
}

/// Validates a change before it is proposed. Raft silently replaces a change that it cannot
/// accept yet with an empty entry, and an invalid change would only fail when it is applied.
fn validate_change(
    node: &Node<impl GroupLog>,
    change: &ConfChangeV2,
) -> Result<(), RaftError<MembershipChangeError>> {
    let raft = &node.raft;
    let reject = |rejection| Err(RaftError::Rejected(rejection));
    let invalid = |reason: &str| reject(MembershipChangeError::Invalid(reason.to_owned()));
    if raft.has_pending_conf() || is_joint(&raft.prs().conf().to_conf_state()) {
        return reject(MembershipChangeError::Pending);
    }
    if change.changes.is_empty() {
        return invalid("the change is empty");
    }
    if change.get_transition() == ConfChangeTransition::Explicit {
        return invalid(
            "explicit transitions are not supported, because the joint configuration would \
             never be left",
        );
    }
    if change.changes.iter().any(|single| single.node_id == 0) {
        return invalid("peer ID must not be 0");
    }
    let adds = |id| raft.prs().get(id).is_none();
    let starts_at_one = raft.store().first_index().is_ok_and(|first| first <= 1);
    if starts_at_one && change.changes.iter().any(|single| adds(single.node_id)) {
        return invalid(
            "the log starts at index 1, so a new replica would never learn the initial voters",
        );
    }
    let mut changer = Changer::new(raft.prs());
    let result = match change.enter_joint() {
        Some(auto_leave) => changer.enter_joint(auto_leave, &change.changes),
        None => changer.simple(&change.changes),
    };
    match result {
        Ok(_) => Ok(()),
        Err(error) => invalid(&error.to_string()),
    }
}

fn parse<M: protobuf::Message>(entry: &Entry) -> Result<M, ReplicaFault> {
    let mut change = M::new();
    change.merge_from_bytes(&entry.data).map_err(|error| {
        ReplicaFault::data(format!(
            "cannot decode the membership change at index {}: {error}",
            entry.index
        ))
    })?;
    Ok(change)
}
