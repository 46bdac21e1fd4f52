//! The voters of a raft group according to one replica's log.

use millrace_common::ports::{Index, PeerId, Term};
use millrace_metadata::UncleanElection;
use millrace_replica::replay::{self, ReplayError};
use millrace_replica::survivor_membership;
use millrace_storage::log_dir::GroupStartState;
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, ConfState, Entry, EntryType};
use raft::storage::MemStorage;
use raft::{Config, RawNode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub voters: BTreeSet<PeerId>,
    /// The previous voters, during a joint configuration change.
    pub outgoing: BTreeSet<PeerId>,
    pub learners: BTreeSet<PeerId>,
}

impl Membership {
    pub(crate) fn from_conf_state(state: &ConfState) -> Membership {
        let learners = state.learners.iter().chain(&state.learners_next);
        Membership {
            voters: state.voters.iter().copied().map(PeerId).collect(),
            outgoing: state.voters_outgoing.iter().copied().map(PeerId).collect(),
            learners: learners.copied().map(PeerId).collect(),
        }
    }

    pub fn all(&self) -> impl Iterator<Item = PeerId> + '_ {
        let all = [&self.voters, &self.outgoing, &self.learners];
        all.into_iter().flatten().copied()
    }

    /// Returns whether the surviving peers form a quorum.
    pub fn has_majority(&self, survives: impl Fn(PeerId) -> bool) -> bool {
        let has_quorum = |voters: &BTreeSet<PeerId>| {
            let surviving = voters.iter().filter(|peer| survives(**peer)).count();
            voters.is_empty() || surviving * 2 > voters.len()
        };
        !self.voters.is_empty() && has_quorum(&self.voters) && has_quorum(&self.outgoing)
    }

    /// Returns the memberships that may be in force for a replica that is not running: the one as
    /// of the entry `committed`, and the one after each later change. The survivor of an unclean
    /// election ignores the memberships from before it.
    pub(crate) fn in_log(
        start: &GroupStartState,
        committed: Index,
        won_election: Option<&UncleanElection>,
    ) -> Result<Vec<Membership>, ReplayError> {
        let (first, first_term) = match (start.log.conf_state(), won_election) {
            (stored, Some(election)) => (survivor_membership(stored, election), election.term),
            (stored, None) => (stored, Term::ZERO),
        };

        let mut found = vec![Membership::from_conf_state(&first)];
        let mut current = first;
        for entry in replay::entries(start, start.log.last_index()) {
            let entry = entry?;
            if entry.get_entry_type() == EntryType::EntryNormal || entry.term < first_term {
                continue;
            }

            // Every replica skips a change that cannot be applied.
            if let Some(next) = apply_change(&current, &entry) {
                if entry.index <= committed {
                    found.clear();
                }
                found.push(Membership::from_conf_state(&next));
                current = next;
            }
        }

        found.dedup();
        Ok(found)
    }
}

/// Applies a membership change by raft's own rules, on a node that never votes or sends messages.
fn apply_change(current: &ConfState, entry: &Entry) -> Option<ConfState> {
    let config = Config {
        id: u64::MAX,
        ..Config::default()
    };
    let storage = MemStorage::new_with_conf_state(current.clone());
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let mut node = RawNode::new(&config, storage, &logger).ok()?;

    let applied = match entry.get_entry_type() {
        EntryType::EntryConfChange => {
            node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).ok()?)
        }
        _ => node.apply_conf_change(&ConfChangeV2::parse_from_bytes(&entry.data).ok()?),
    };
    applied.ok()
}
