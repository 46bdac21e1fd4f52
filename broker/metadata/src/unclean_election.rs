//! The metadata of an unclean leader election: a partition that has lost its majority continues
//! from one surviving replica, from a stray, from the bucket, or empty.
//!
//! The election gives *every* replica a new raft peer ID, including the survivor. The old and the
//! new raft group therefore have no member in common, and neither accepts the other's messages. See
//! `docs/design/unclean-election.md`.
//!
//! A partition remembers its latest elections, because state outside its log refers to records that
//! they may have removed: the committed offsets of groups, and transactions.
//!
//! A mirror's partition is emptied, so that it can be copied again, by an election that no replica
//! wins.

use super::change::{ChangeKind, PartitionElected};
use super::image::{Partition, Topic};
use super::remote::TopicRestore;
use super::{BrokerId, MetadataFault, MetadataImage, MetadataRejection};
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// How far an emptied partition's term skips, past any election since its log was frozen. A
/// mirror's terms count seconds, so a larger skip would keep it ahead of the other cluster's for
/// longer.
const SKIPPED_TERMS: u64 = 1_000;

/// Beyond this number, a partition's two oldest elections are merged.
const MAX_REMEMBERED_ELECTIONS: usize = 8;

/// One unclean election of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UncleanElection {
    /// The new peer ID of the only voter. All replicas from before the election have lower IDs, and
    /// all later ones have higher IDs. No replica has this ID if a mirror's partition was emptied.
    pub peer: PeerId,
    /// A term above all terms of the old group, and below those of the new group's leaders.
    pub term: Term,
    /// The survivor's peer ID before the election, which distinguishes it from other copies that
    /// its broker may have. It is `PeerId::NONE` for a stray that had no label, and absent if no
    /// copy survives, so that the only voter is created empty.
    pub previous_peer: Option<PeerId>,
    /// The metadata contains this election from this version on.
    pub version: Index,
    pub at_ms: i64,
    /// The offset from which new records may replace lost ones. It is absent for an emptied mirror,
    /// which gets the same records again.
    pub end_offset: Option<i64>,
    /// The term of the last entry of the log that continues. See [`shared_end`].
    pub source_term: Term,
    /// Whether a stray has won, which may have belonged to a topic with another name.
    pub is_from_stray: bool,
    /// The brokers whose old replicas may have records that the new log lacks, and become strays.
    pub kept: Vec<BrokerId>,
    /// The old replicas that were found to have nothing that the new log lacks. They may be deleted
    /// even after a rewind, when their labels prove nothing.
    pub superseded: Vec<PeerId>,
}

/// The stored form of an [`UncleanElection`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct UncleanElectionRecord {
    #[prost(uint64, tag = "1")]
    pub peer: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, optional, tag = "3")]
    pub previous_peer: Option<u64>,
    #[prost(uint64, tag = "4")]
    pub version: u64,
    #[prost(int64, tag = "5")]
    pub at_ms: i64,
    #[prost(int64, optional, tag = "6")]
    pub end_offset: Option<i64>,
    #[prost(int32, repeated, tag = "7")]
    pub kept: Vec<BrokerId>,
    #[prost(uint64, repeated, tag = "8")]
    pub superseded: Vec<u64>,
    #[prost(uint64, tag = "9")]
    pub source_term: u64,
    #[prost(bool, tag = "10")]
    pub is_from_stray: bool,
}

impl From<&UncleanElection> for UncleanElectionRecord {
    fn from(election: &UncleanElection) -> Self {
        UncleanElectionRecord {
            peer: election.peer.0,
            term: election.term.0,
            previous_peer: election.previous_peer.map(|peer| peer.0),
            version: election.version.0,
            at_ms: election.at_ms,
            end_offset: election.end_offset,
            source_term: election.source_term.0,
            is_from_stray: election.is_from_stray,
            kept: election.kept.clone(),
            superseded: election.superseded.iter().map(|peer| peer.0).collect(),
        }
    }
}

impl From<&UncleanElectionRecord> for UncleanElection {
    fn from(record: &UncleanElectionRecord) -> Self {
        UncleanElection {
            peer: PeerId(record.peer),
            term: Term(record.term),
            previous_peer: record.previous_peer.map(PeerId),
            version: Index(record.version),
            at_ms: record.at_ms,
            end_offset: record.end_offset,
            source_term: Term(record.source_term),
            is_from_stray: record.is_from_stray,
            kept: record.kept.clone(),
            superseded: record.superseded.iter().copied().map(PeerId).collect(),
        }
    }
}

/// A decision to continue a partition. Its fields become those of an [`UncleanElection`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionRequest {
    /// The broker of the only voter. If it has no replica yet, it takes the place of the last one.
    pub broker: BrokerId,
    pub source: ElectionSource,
    pub term: Term,
    pub at_ms: i64,
    pub end_offset: i64,
    pub source_term: Term,
    pub kept: Vec<BrokerId>,
    pub superseded: Vec<PeerId>,
}

/// The records with which a partition continues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ElectionSource {
    /// The broker's replica, whose label has this peer ID.
    Replica {
        peer: PeerId,
    },
    Stray {
        /// The peer ID in the stray's label, or `PeerId::NONE` if it has none.
        peer: PeerId,
        /// The highest peer ID that the stray knows. It may be from metadata that was lost.
        last_peer: PeerId,
    },
    Bucket(BucketSource),
    #[default]
    Nothing,
}

/// The newest object in a partition's directory in the bucket.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct BucketSource {
    #[prost(string, tag = "1")]
    pub object: String,
    /// See [`TopicRestore::is_backup`].
    #[prost(bool, tag = "2")]
    pub is_backup: bool,
}

/// Returns the offset up to which a surviving log has the same records as the log that it replaces.
/// That is its `end_offset`, unless it is from before some of the `earlier` elections, after which
/// other records have reused its offsets.
pub fn shared_end(earlier: &[UncleanElection], source_term: Term, end_offset: i64) -> i64 {
    earlier
        .iter()
        .filter(|election| election.term > source_term)
        .filter_map(|election| election.end_offset)
        .fold(end_offset, i64::min)
}

impl Partition {
    pub fn last_election(&self) -> Option<&UncleanElection> {
        self.unclean_elections.last()
    }

    /// Returns the latest unclean election if it made the replica `peer` the only voter.
    pub fn election_won_by(&self, peer: PeerId) -> Option<&UncleanElection> {
        self.last_election()
            .filter(|election| election.peer == peer)
    }

    /// Returns the latest election that may have lost records.
    pub fn last_loss(&self) -> Option<&UncleanElection> {
        self.unclean_elections
            .iter()
            .rfind(|election| election.end_offset.is_some())
    }

    /// Returns true if the partition's records may have been written under another topic's name.
    pub fn has_adopted_stray(&self) -> bool {
        let mut elections = self.unclean_elections.iter();
        elections.any(|election| election.is_from_stray)
    }

    /// Returns true if the partition may have lost records since the metadata had `version`.
    pub fn has_loss_after(&self, version: Index) -> bool {
        self.last_loss().is_some_and(|loss| loss.version > version)
    }

    /// Returns the term in which the initial replicas start. It is 0 unless a mirror's partition
    /// was emptied, because any other election leaves no initial replica.
    pub fn first_term(&self) -> Term {
        let election = self.last_election().filter(|_| self.is_original);
        election.map_or(Term::ZERO, |election| election.term)
    }

    fn remember(&mut self, election: UncleanElection) {
        let elections = &mut self.unclean_elections;
        elections.push(election);

        // The merged election keeps every replica and lowers every offset that either of the two
        // did.
        if elections.len() > MAX_REMEMBERED_ELECTIONS {
            let oldest = elections.remove(0);
            let merged = &mut elections[0];
            merged.end_offset = merged.end_offset.into_iter().chain(oldest.end_offset).min();
            merged.is_from_stray |= oldest.is_from_stray;
            merged.kept.extend(oldest.kept);
            merged.kept.sort_unstable();
            merged.kept.dedup();
        }
    }
}

impl Topic {
    /// Checks that `partition` can be replaced with an empty one.
    pub fn check_discardable(&self, partition: &Partition) -> Result<(), MetadataRejection> {
        self.check_deletable()?;

        let obstacle = if self.objects_directory().is_some() {
            "its topic uses tiered storage; delete the topic instead"
        } else if partition.is_reassigning() || partition.created.len() < partition.replicas.len() {
            "one of its replicas is being moved or replaced; try again afterward"
        } else {
            return Ok(());
        };
        Err(MetadataRejection::CannotDiscard(obstacle.to_owned()))
    }

    /// Keeps clients away from a partition until its leader has filled it from the bucket.
    pub(crate) fn restore_partition(&mut self, index: u32, source: &BucketSource) {
        let Some(remote) = self.remote.as_mut().map(Arc::make_mut) else {
            return;
        };
        let restore = remote.restore.get_or_insert_with(|| TopicRestore {
            is_backup: source.is_backup,
            ..TopicRestore::default()
        });
        // A restore that is still copying from another cluster knows a newer object.
        let pending = restore.pending.entry(index);
        pending.or_insert_with(|| source.object.clone());
    }
}

impl MetadataImage {
    /// Applies an election as part of the latest rewind, without a log entry. Only an offline
    /// recovery may do this.
    pub fn elect_offline(
        &mut self,
        group: RaftGroupId,
        request: &ElectionRequest,
    ) -> Result<(), MetadataFault> {
        let rejected = |rejection: MetadataRejection| MetadataFault(rejection.to_string());
        let partition = self.partition_of(group).cloned();
        let partition = partition.ok_or_else(|| rejected(MetadataRejection::UnknownTopic))?;

        // The rewind raises every other replica of the group to its own term.
        let request = ElectionRequest {
            term: request.term.max(self.last_rewind.term.next()),
            ..request.clone()
        };

        // An election belongs to the version after the one against which it is decided.
        let version = self.version;
        self.version = version - 1;
        let decided = decide(self, &partition, &request);
        self.version = version;

        match decided.map_err(rejected)? {
            Some(change) => self.apply_record(version, &change, None),
            None => Ok(()),
        }
    }
}

/// Returns a mirror's partition as a new raft group on the same brokers, after one that reached
/// `term`.
pub(super) fn discard(current: &Partition, term: Term) -> Partition {
    let election = UncleanElection {
        peer: current.last_peer + 1,
        term: term + SKIPPED_TERMS,
        ..UncleanElection::default()
    };
    let last_peer = election.peer + current.replicas.len() as u64;
    let mut next = Partition {
        peers: election.peer.next().through(last_peer).collect(),
        last_peer,
        is_original: true,
        created: Vec::new(),
        ..current.clone()
    };
    next.remember(election);
    next
}

/// Returns the record of an election, or `None` if it has already happened. `surveyed` is the
/// partition whose replicas were compared to choose the source.
pub(super) fn decide(
    image: &MetadataImage,
    surveyed: &Partition,
    request: &ElectionRequest,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let located = image.locate_group(surveyed.group);
    let (id, index, current) = located.ok_or(MetadataRejection::UnknownTopic)?;
    if has_happened(current, request) {
        return Ok(None);
    }

    let is_later = current
        .last_election()
        .is_none_or(|before| before.term < request.term);
    let lacks_survivor = matches!(request.source, ElectionSource::Replica { .. })
        && !current.created.contains(&request.broker);
    if current != surveyed || !is_later || lacks_survivor {
        return Err(MetadataRejection::PartitionChanged);
    }

    let bucket = match &request.source {
        ElectionSource::Bucket(source) => Some(source.clone()),
        _ => None,
    };
    Ok(Some(ChangeKind::UncleanLeaderElected(PartitionElected {
        id: id.as_bytes().to_vec(),
        partition: index,
        assignment: Some(elect(image, current, request)?.record()),
        bucket,
    })))
}

pub(super) fn has_happened(partition: &Partition, request: &ElectionRequest) -> bool {
    let peer = partition.peer_of(request.broker);
    let won = peer.and_then(|peer| partition.election_won_by(peer));
    won.is_some_and(|election| election.term == request.term && election.at_ms == request.at_ms)
}

/// Returns the partition after the election.
pub(super) fn elect(
    image: &MetadataImage,
    current: &Partition,
    request: &ElectionRequest,
) -> Result<Partition, MetadataRejection> {
    let voter = request.broker;
    let mut next = match request.source {
        ElectionSource::Replica { .. } => current.clone(),
        _ => current.with_reassignment_completed(),
    };
    if !next.replicas.contains(&voter) {
        let broker = image.brokers.get(&voter);
        if broker.is_none_or(|broker| broker.is_dedicated_controller) {
            return Err(MetadataRejection::UnknownBroker(voter));
        }
        next.replicas.pop();
        next.replicas.insert(0, voter);
    }

    let previous_peer = match request.source {
        ElectionSource::Replica { peer } => Some(peer),
        ElectionSource::Stray { peer, last_peer } => {
            next.last_peer = next.last_peer.max(last_peer);
            Some(peer)
        }
        ElectionSource::Bucket(_) | ElectionSource::Nothing => None,
    };

    // The only voter gets the lowest of the new peer IDs.
    let voter_peer = next.last_peer + 1;
    next.last_peer = voter_peer;
    for (peer, broker) in next.peers.iter_mut().zip(&next.replicas) {
        if *broker == voter {
            *peer = voter_peer;
        } else {
            next.last_peer += 1;
            *peer = next.last_peer;
        }
    }

    next.is_original = false;
    next.created = Vec::from_iter(previous_peer.map(|_| voter));
    next.remember(UncleanElection {
        peer: voter_peer,
        term: request.term,
        previous_peer,
        version: image.version.next(),
        at_ms: request.at_ms,
        end_offset: Some(request.end_offset),
        source_term: request.source_term,
        is_from_stray: matches!(request.source, ElectionSource::Stray { .. }),
        kept: request.kept.clone(),
        superseded: request.superseded.clone(),
    });
    Ok(next)
}
