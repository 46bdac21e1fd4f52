//! Describes the copies of partitions that one broker stores. It reads only the storage, so it
//! works alike for running replicas, for strays, and for a stopped broker.

use crate::Membership;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use millrace_metadata::UncleanElection;
use millrace_partition::OpenTransaction;
use millrace_partition::epochs::term_of;
use millrace_replica::replay::{self, ReplayError};
use millrace_storage::log_dir::{LogDir, ReplicaLabel};
use millrace_storage::{damage, import};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Only the newest leader epochs are reported, because logs diverge near their ends.
const MAX_REPORTED_EPOCHS: usize = 32;

/// The copies that one broker has of the requested partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerSurvey {
    /// Whether a log directory is offline, and may hold further copies.
    pub has_offline_directory: bool,
    /// By raft group ID.
    pub copies: BTreeMap<u64, CopyState>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyState {
    Readable(Box<StoredCopy>),
    /// It is corrupt, or its directory has failed.
    Unreadable,
    /// It has violated an invariant, and may be the only correct copy.
    Violated,
    /// Its broker has not yet applied the latest metadata to it.
    Starting,
}

/// The log of one copy, including the records that an interrupted transfer has imported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCopy {
    /// The topic ID and the peer ID in the copy's label. A replica that has never run has none.
    pub label: Option<(Uuid, PeerId)>,
    pub term: Term,
    pub last_term: Term,
    pub last_index: Index,
    pub end_offset: i64,
    /// Whether the copy lacks records of which its state does not know that they are gone. It has
    /// skipped or dropped them because the leader no longer had them.
    pub has_gap: bool,
    /// Whether any of its sealed runs is known to have an unreadable part.
    pub is_damaged: bool,
    /// The memberships that may be in force. A replica that was never filled has an empty one.
    pub memberships: Vec<Membership>,
    /// Absent if it was not requested, or if an interrupted transfer would have to be read for it.
    pub state: Option<PartitionState>,
}

/// The state after all entries of a log, whether or not they are committed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// The first offset of each leader epoch.
    pub epoch_starts: BTreeMap<i32, i64>,
    pub open_transactions: Vec<OpenTransaction>,
}

/// Where a copy's membership is found.
#[derive(Clone, Copy)]
pub enum MembershipSource<'a> {
    /// The replica is running, and has applied its committed changes.
    Running,
    /// The changes are only in its log. It may have won this election.
    Stored(Option<&'a UncleanElection>),
}

impl StoredCopy {
    /// Describes the local copy of `id`, without its [`PartitionState`]. Blocks on the disk.
    pub fn read(
        log_dir: &LogDir,
        id: RaftGroupId,
        membership: MembershipSource<'_>,
    ) -> Result<StoredCopy, ReplayError> {
        let group = log_dir.groups.get(id)?;
        let _runs = group.lock_runs();
        let start = log_dir.groups.start_state(id)?;
        let log = &start.log;
        let committed = group.committed_index();

        let last_index = log.last_index();
        let label = log_dir.groups.label(id);
        let mut copy = StoredCopy {
            label: label.map(|label| (label.topic_id, label.peer)),
            term: Term(log.hard_state().term),
            last_term: log
                .term_of(last_index)
                .map_err(|_| ReplayError::Unreadable(last_index))?,
            last_index,
            end_offset: log.log_end().0,
            has_gap: false,
            is_damaged: damage::affects(log_dir, id),
            memberships: match membership {
                MembershipSource::Running => vec![Membership::from_conf_state(&log.conf_state())],
                MembershipSource::Stored(won) => Membership::in_log(&start, committed, won)?,
            },
            state: None,
        };

        // An election would replace the uncommitted entries with the imported records.
        if let Some(import) = import::unfinished(log_dir, id)? {
            let committed_term = log.term_of(committed).unwrap_or_default();
            copy.last_term = import
                .last_epoch
                .map_or(committed_term, term_of)
                .max(committed_term);
            copy.end_offset = import.offsets.end.0;
            copy.has_gap = import.has_gap;
        }

        // A full disk may have dropped records because the leader had uploaded them to the bucket.
        if group.dropped_to() > Offset(0) {
            let positions = replay::partition(log_dir, id, last_index)?
                .view()
                .positions();
            copy.has_gap |= group.dropped_to() > positions.upload_start();
        }
        Ok(copy)
    }

    /// Adds the [`PartitionState`], for which it reads all entries that are not sealed.
    pub fn with_state(
        mut self,
        log_dir: &LogDir,
        id: RaftGroupId,
    ) -> Result<StoredCopy, ReplayError> {
        if import::unfinished(log_dir, id)?.is_none() {
            let partition = replay::partition(log_dir, id, self.last_index)?;
            let epochs = partition
                .epochs()
                .entries()
                .iter()
                .rev()
                .take(MAX_REPORTED_EPOCHS);
            self.state = Some(PartitionState {
                epoch_starts: epochs.map(|entry| (entry.epoch, entry.start.0)).collect(),
                open_transactions: partition.open_transactions(),
            });
        }
        Ok(self)
    }

    /// Orders copies by how complete their logs are (raft paper, 5.4.1).
    pub fn rank(&self) -> (Term, i64, Index) {
        (self.last_term, self.end_offset, self.last_index)
    }

    /// Returns true for a new replica that has received nothing from its leader.
    pub fn is_blank(&self) -> bool {
        self.end_offset == 0
            && self
                .memberships
                .iter()
                .all(|membership| membership.voters.is_empty())
    }

    /// Returns whether the surviving peers form a quorum. A membership change may or may not have
    /// committed, so the memberships before and after it both need one.
    pub fn has_majority(&self, survives: impl Fn(PeerId) -> bool) -> bool {
        let mut memberships = self.memberships.iter();
        memberships.all(|membership| membership.has_majority(&survives))
    }

    /// Returns the parts of the label that identify the copy.
    pub(crate) fn identity(&self) -> Option<ReplicaLabel> {
        self.label.map(|(topic_id, peer)| ReplicaLabel {
            topic_id,
            peer,
            ..ReplicaLabel::default()
        })
    }

    /// Returns true if the copy has a record that `other` lacks, or has replaced with another.
    pub(crate) fn diverges_from(&self, other: &StoredCopy) -> bool {
        let last_offset = self.end_offset - 1;
        let epochs = self.epoch_at(last_offset).zip(other.epoch_at(last_offset));
        self.end_offset > other.end_offset || epochs.is_some_and(|(own, other)| own != other)
    }

    /// Returns true if `other` is known to have all records of this copy, and later ones.
    pub(crate) fn is_prefix_of(&self, other: &StoredCopy) -> bool {
        let last_offset = self.end_offset - 1;
        let epochs = self.epoch_at(last_offset).zip(other.epoch_at(last_offset));
        let is_shared = self.end_offset == 0 || epochs.is_some_and(|(own, other)| own == other);
        is_shared && self.end_offset < other.end_offset
    }

    fn epoch_at(&self, offset: i64) -> Option<i32> {
        let starts = &self.state.as_ref()?.epoch_starts;
        let (epoch, _) = starts.iter().rfind(|(_, start)| **start <= offset)?;
        Some(*epoch)
    }
}
