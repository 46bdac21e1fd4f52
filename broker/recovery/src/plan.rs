//! Chooses the records with which a partition continues. The same surveys give the same choice on
//! every broker.
//!
//! The copy with the most complete log wins, whether it is a replica or a stray. The bucket wins if
//! it reaches further. Without either, the partition continues empty.
//!
//! **Invariant:** a partition continues without a copy only if every broker that may have one has
//! reported none, or has been declared lost.

use crate::survey::{BrokerSurvey, CopyState, StoredCopy};
use futures_util::StreamExt as _;
use millrace_cluster::reconcile::evidence;
use millrace_common::clock_ids::clock_term;
use millrace_common::ports::{PeerId, RaftGroupId, Term};
use millrace_config::BrokerConfig;
use millrace_metadata::{BrokerId, ElectionRequest, ElectionSource, Partition, Topic};
use millrace_partition::epochs::leader_epoch_of;
use millrace_remote::{BucketLookup, NewestObject};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How far the term skips ahead of the highest known term. Unreachable replicas may have held
/// further elections, and clients ignore a leader whose epoch is lower than one they have seen.
const SKIPPED_TERMS: u64 = 100_000;

const MAX_CONCURRENT_LOOKUPS: usize = 16;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);

/// One partition of a topic.
#[derive(Clone, Debug)]
pub struct PartitionRef {
    pub topic: Arc<Topic>,
    pub index: u32,
}

impl PartitionRef {
    pub fn all_of(topic: &Arc<Topic>) -> impl Iterator<Item = PartitionRef> + use<> {
        let topic = topic.clone();
        (0..topic.partitions.len() as u32).map(move |index| PartitionRef {
            topic: topic.clone(),
            index,
        })
    }

    pub fn partition(&self) -> &Partition {
        &self.topic.partitions[self.index as usize]
    }

    pub fn group(&self) -> RaftGroupId {
        self.partition().group
    }
}

impl std::fmt::Display for PartitionRef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic.name, self.index)
    }
}

/// The command that asks for a recovery, which determines what the administrator has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// ElectLeaders. As in Kafka, it goes ahead without the replicas that are down.
    ElectLeaders,
    /// `millrace recover` in a running cluster.
    Running,
    /// `millrace recover` on stopped brokers. A broker that it must call lost may still bring
    /// strays, so a partition without a copy is left for a later command.
    Stopped,
    /// Like `Stopped`, for volumes from different times. No majority can be trusted.
    OldCopies,
}

/// The reason why a partition that lacks a majority cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Obstacle {
    #[error(
        "broker {0} is down, and may have the most complete copy: start it, or run `millrace \
         recover` with --lost {0}"
    )]
    BrokerDown(BrokerId),
    #[error(
        "broker {0} is up but did not report its copy, which may be the most complete: try again, \
         or stop that broker"
    )]
    NoReport(BrokerId),
    #[error(
        "broker {0} has a corrupt copy or an offline log directory, and no other broker has a \
         copy: repair it, or run `millrace recover` with --lost {0} to continue without it"
    )]
    Unreadable(BrokerId),
    #[error(
        "the replica on broker {0} has violated an invariant, and may be the only correct one: \
         copy that broker's log directory, and then restart or stop the broker"
    )]
    InvariantViolated(BrokerId),
    #[error("no broker has a copy, and the bucket cannot be read: {0}")]
    BucketUnreadable(String),
    #[error(
        "no surviving broker has a copy: start the cluster, and run `millrace recover` again to \
         continue it from a stray, from the bucket, or empty"
    )]
    NeedsRunningCluster,
    #[error("no broker is up that could take a new replica")]
    NoBroker,
    #[error("the partition has no leader epochs left")]
    EpochsExhausted,
}

#[derive(Clone, Debug)]
pub enum Decision {
    /// A majority survives, so raft elects the leader. This broker has the most complete replica.
    HasMajority(Option<BrokerId>),
    Blocked(Obstacle),
    Continue(ElectionRequest),
}

/// The newest object of a partition, or the reason why the bucket could not be read.
pub type BucketState = Result<Option<NewestObject>, String>;

/// Everything that a recovery has found out about the cluster.
pub struct Findings {
    pub mode: Mode,
    /// The brokers that the administrator has declared lost.
    pub lost: BTreeSet<BrokerId>,
    /// The brokers that can hold replicas, least loaded first.
    pub brokers: Vec<BrokerId>,
    /// The brokers that are up, with `None` for one that has not answered.
    pub surveys: BTreeMap<BrokerId, Option<BrokerSurvey>>,
    /// The partitions that have a directory in the bucket.
    pub bucket: BTreeMap<RaftGroupId, BucketState>,
    /// The terms of the leaders that have announced themselves.
    pub announced_terms: BTreeMap<RaftGroupId, Term>,
    /// The term of the metadata's latest rewind, or 0. After one, any broker may have strays.
    pub rewind_term: Term,
    pub now_ms: i64,
}

/// A copy from which a partition could continue.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    broker: BrokerId,
    copy: &'a StoredCopy,
    /// The peer ID of an assigned replica, or `None` for a stray.
    peer: Option<PeerId>,
}

impl Candidate<'_> {
    /// Ties go to a replica, and then to the preferred leader.
    fn rank(&self, partition: &Partition) -> impl Ord + use<> {
        let position = partition.replicas.iter().position(|id| *id == self.broker);
        (self.copy.rank(), self.peer.is_some(), Reverse(position))
    }

    fn label_peer(&self) -> PeerId {
        self.copy
            .identity()
            .map_or(PeerId::NONE, |label| label.last_peer())
    }

    fn source(&self) -> ElectionSource {
        let peer = self.label_peer();
        if self.peer.is_some() {
            return ElectionSource::Replica { peer };
        }
        let members = self
            .copy
            .memberships
            .iter()
            .flat_map(|membership| membership.all());
        let last_peer = members.fold(peer, PeerId::max);
        ElectionSource::Stray { peer, last_peer }
    }
}

impl Findings {
    /// Looks up those of `partitions` that have a directory in the bucket.
    pub async fn look_up_bucket(&mut self, config: &BrokerConfig, partitions: &[PartitionRef]) {
        let directories: Vec<(RaftGroupId, String)> = partitions
            .iter()
            .filter_map(|partition| {
                Some((
                    partition.group(),
                    format!(
                        "{}/{}",
                        partition.topic.objects_directory()?,
                        partition.index
                    ),
                ))
            })
            .collect();
        if directories.is_empty() {
            return;
        }

        let bucket = BucketLookup::open(config);
        let mut lookups = Vec::new();
        for (group, directory) in directories {
            let bucket = bucket.as_ref();
            lookups.push(async move { (group, newest_object(bucket, &directory).await) });
        }

        // A bucket that is unreachable would otherwise cost a timeout for every partition.
        let mut results =
            futures_util::stream::iter(lookups).buffer_unordered(MAX_CONCURRENT_LOOKUPS);
        let mut failure = None;
        while let Ok(Some((group, state))) =
            tokio::time::timeout(LOOKUP_TIMEOUT, results.next()).await
        {
            failure = state.clone().err().or(failure);
            self.bucket.insert(group, state);
        }
        let failure = failure.unwrap_or_else(|| "the store did not answer".to_owned());
        for partition in partitions
            .iter()
            .filter(|partition| partition.topic.objects_directory().is_some())
        {
            self.bucket
                .entry(partition.group())
                .or_insert_with(|| Err(failure.clone()));
        }
    }

    pub fn copy_state(&self, broker: BrokerId, group: RaftGroupId) -> Option<&CopyState> {
        self.surveys.get(&broker)?.as_ref()?.copies.get(&group.0)
    }

    pub fn copy(&self, broker: BrokerId, group: RaftGroupId) -> Option<&StoredCopy> {
        match self.copy_state(broker, group)? {
            CopyState::Readable(copy) => Some(copy),
            CopyState::Unreadable | CopyState::Violated | CopyState::Starting => None,
        }
    }

    pub fn decide(&self, target: &PartitionRef) -> Decision {
        let candidates = self.candidates(target);
        if self.has_majority(target, &candidates) {
            let best = best_replica(target.partition(), &candidates);
            return Decision::HasMajority(best.map(|best| best.broker));
        }

        match self.election(target, &candidates) {
            Ok(election) => Decision::Continue(election),
            Err(obstacle) => Decision::Blocked(obstacle),
        }
    }

    /// Returns the election that the stray on `broker` would win, whatever the other copies are.
    pub(crate) fn adoption(
        &self,
        group: RaftGroupId,
        broker: BrokerId,
        target: Option<&PartitionRef>,
    ) -> Result<ElectionRequest, Obstacle> {
        let copy = self.copy(broker, group).ok_or(Obstacle::NoReport(broker))?;
        let stray = Candidate {
            broker,
            copy,
            peer: None,
        };
        if let Some(target) = target {
            self.check_reports(target.partition())?;
        }

        let known = self
            .copies(group)
            .map(|(_, copy)| copy.term.max(copy.last_term));
        Ok(ElectionRequest {
            broker,
            source: stray.source(),
            term: self.term_after(group, target, known.max().unwrap_or_default())?,
            at_ms: self.now_ms,
            end_offset: copy.end_offset,
            source_term: copy.last_term,
            ..ElectionRequest::default()
        })
    }

    /// Returns the reason why a replica of the partition may have records that `stray` lacks.
    pub(crate) fn risk_of_adoption(
        &self,
        target: &PartitionRef,
        stray: &StoredCopy,
    ) -> Option<String> {
        let candidates = self.candidates(target);
        let partition = target.partition();
        let newer =
            best_replica(partition, &candidates).filter(|best| best.copy.rank() > stray.rank());
        let down = partition
            .replicas
            .iter()
            .find(|id| !self.surveys.contains_key(id));

        if self.has_majority(target, &candidates) {
            Some("the partition is available".to_owned())
        } else if let Some(newer) = newer {
            Some(format!("broker {} has a newer log", newer.broker))
        } else {
            down.map(|broker| format!("broker {broker} is down"))
        }
    }

    fn copies(&self, group: RaftGroupId) -> impl Iterator<Item = (BrokerId, &StoredCopy)> {
        let brokers = self.surveys.keys();
        brokers.filter_map(move |broker| Some((*broker, self.copy(*broker, group)?)))
    }

    fn candidates(&self, target: &PartitionRef) -> Vec<Candidate<'_>> {
        let partition = target.partition();
        let topic_id = target.topic.id;

        let mut candidates = Vec::new();
        for (broker, copy) in self.copies(partition.group) {
            let label = copy.identity();
            let is_replica = label
                .as_ref()
                .is_none_or(|label| evidence::is_replica_of(topic_id, partition, broker, label));
            let peer = partition.peer_of(broker).filter(|_| is_replica);

            // After a restore or a second bootstrap, another topic may have had the same group ID.
            if peer.is_some() || label.is_some_and(|label| label.topic_id == topic_id) {
                candidates.push(Candidate { broker, copy, peer });
            }
        }
        candidates
    }

    fn has_majority(&self, target: &PartitionRef, candidates: &[Candidate<'_>]) -> bool {
        let partition = target.partition();
        let up = partition
            .replicas
            .iter()
            .filter(|id| self.surveys.contains_key(id));
        let is_new = partition.is_original && partition.created.is_empty();
        if is_new && self.mode != Mode::OldCopies && up.count() > partition.replicas.len() / 2 {
            // It has no records yet, and starts as soon as its brokers have created it.
            return true;
        }

        let survives = |peer| {
            candidates
                .iter()
                .any(|candidate| candidate.peer == Some(peer))
        };
        let best = best_replica(partition, candidates);
        self.mode != Mode::OldCopies && best.is_some_and(|best| best.copy.has_majority(survives))
    }

    fn election(
        &self,
        target: &PartitionRef,
        candidates: &[Candidate<'_>],
    ) -> Result<ElectionRequest, Obstacle> {
        let partition = target.partition();
        self.check_reports(partition)?;
        if self.mode != Mode::ElectLeaders {
            self.check_down(&partition.replicas)?;
        }

        let best = self.best_copy(target, candidates);
        let bucket = self.bucket.get(&partition.group);
        let object = bucket.and_then(|state| state.as_ref().ok()?.as_ref());
        let terms = candidates
            .iter()
            .map(|candidate| candidate.copy.term.max(candidate.copy.last_term));
        let known_term = terms
            .chain(object.map(|object| object.highest_term))
            .max()
            .unwrap_or_default();
        let term = self.term_after(partition.group, Some(target), known_term)?;

        let mut election = match best {
            Some(best) if !object.is_some_and(|object| is_ahead(object, best.copy)) => {
                self.with_copy(partition, best, candidates)
            }
            Some(_) => self.without_copy(target, candidates, object)?,
            None => {
                self.check_that_no_copy_exists(partition, bucket)?;
                self.without_copy(target, candidates, object)?
            }
        };

        // Without a copy, nothing tells how far the terms of the old group have gone.
        let from_clock = best.map_or(clock_term(self.now_ms.unsigned_abs()), |_| Term::ZERO);
        election.term = term.max(from_clock);
        election.at_ms = self.now_ms;
        Ok(election)
    }

    fn best_copy<'a>(
        &self,
        target: &PartitionRef,
        candidates: &'a [Candidate<'a>],
    ) -> Option<&'a Candidate<'a>> {
        // In a tiered topic, the records in a gap are in objects of which the copy knows nothing.
        let is_tiered = target.topic.is_tiered();
        let usable = candidates.iter().filter(|candidate| {
            !candidate.copy.is_blank() && !(is_tiered && candidate.copy.has_gap)
        });
        let rank = |candidate: &&Candidate<'_>| candidate.rank(target.partition());
        let best = usable.clone().max_by_key(rank)?;

        // Old copies that have run may have a higher term than a newer copy, but nothing else.
        let longer = usable.filter(|candidate| {
            let is_same_history =
                self.mode != Mode::OldCopies && best.peer.is_some() && candidate.peer.is_some();
            !is_same_history && best.copy.is_prefix_of(candidate.copy)
        });
        longer.max_by_key(rank).or(Some(best))
    }

    fn with_copy(
        &self,
        partition: &Partition,
        chosen: &Candidate<'_>,
        candidates: &[Candidate<'_>],
    ) -> ElectionRequest {
        // Among the replicas of one group, raft has never committed what the best log lacks.
        let may_have_diverged = self.mode == Mode::OldCopies || chosen.peer.is_none();
        let is_irreplaceable = |copy: &StoredCopy| {
            let has_diverged =
                (may_have_diverged || copy.has_gap) && copy.diverges_from(chosen.copy);
            // Next to a damaged copy, any other may have the only good copy of a block.
            has_diverged || copy.is_damaged || chosen.copy.is_damaged
        };
        let (irreplaceable, superseded): (Vec<&Candidate<'_>>, Vec<_>) = candidates
            .iter()
            .filter(|candidate| candidate.peer.is_some() && candidate.broker != chosen.broker)
            .partition(|candidate| is_irreplaceable(candidate.copy));

        // A broker that was declared lost may return after all, with records that no other has.
        let mut kept = partition.replicas.clone();
        kept.retain(|broker| self.lost.contains(broker) && !self.surveys.contains_key(broker));
        kept.extend(irreplaceable.iter().map(|candidate| candidate.broker));

        ElectionRequest {
            broker: chosen.broker,
            source: chosen.source(),
            end_offset: chosen.copy.end_offset,
            source_term: chosen.copy.last_term,
            kept,
            superseded: superseded
                .iter()
                .map(|candidate| candidate.label_peer())
                .collect(),
            ..ElectionRequest::default()
        }
    }

    fn without_copy(
        &self,
        target: &PartitionRef,
        candidates: &[Candidate<'_>],
        object: Option<&NewestObject>,
    ) -> Result<ElectionRequest, Obstacle> {
        let partition = target.partition();
        // The records of a backup get new offsets.
        let end_offset = object
            .filter(|object| !object.source.is_backup)
            .map_or(0, |object| object.end_offset);

        let superseded: Vec<&Candidate<'_>> = candidates
            .iter()
            .filter(|candidate| candidate.peer.is_some() && candidate.copy.end_offset <= end_offset)
            .collect();
        let is_superseded = |broker: BrokerId| {
            superseded
                .iter()
                .any(|candidate| candidate.broker == broker)
        };
        let mut kept = partition.replicas.clone();
        kept.retain(|broker| !is_superseded(*broker));

        // A copy that is kept blocks a new replica on its broker until an administrator deletes it.
        let is_free = |broker: &BrokerId| {
            is_superseded(*broker) || self.copy_state(*broker, partition.group).is_none()
        };
        let assigned = partition.target_members().map(|(_, broker)| broker);
        let mut brokers = Vec::from_iter(assigned.chain(self.brokers.iter().copied()));
        brokers.retain(|broker| self.surveys.get(broker).is_some_and(Option::is_some));
        let broker = brokers
            .iter()
            .find(|broker| is_free(broker))
            .or(brokers.first());

        Ok(ElectionRequest {
            broker: *broker.ok_or(Obstacle::NoBroker)?,
            source: object.map_or(ElectionSource::Nothing, |object| {
                ElectionSource::Bucket(object.source.clone())
            }),
            end_offset,
            source_term: object.map_or(Term::ZERO, |object| object.term),
            kept,
            superseded: superseded
                .iter()
                .map(|candidate| candidate.label_peer())
                .collect(),
            ..ElectionRequest::default()
        })
    }

    /// Fails if an assigned broker is up, but its replica cannot be compared yet.
    fn check_reports(&self, partition: &Partition) -> Result<(), Obstacle> {
        for broker in partition.replicas.iter().copied() {
            let has_no_report = self.surveys.get(&broker).is_some_and(Option::is_none);
            match self.copy_state(broker, partition.group) {
                Some(CopyState::Violated) => return Err(Obstacle::InvariantViolated(broker)),
                Some(CopyState::Starting) => return Err(Obstacle::NoReport(broker)),
                None if has_no_report => return Err(Obstacle::NoReport(broker)),
                Some(CopyState::Readable(_) | CopyState::Unreadable) | None => {}
            }
        }
        Ok(())
    }

    fn check_down(&self, brokers: &[BrokerId]) -> Result<(), Obstacle> {
        let is_missing =
            |broker: &&BrokerId| !self.surveys.contains_key(broker) && !self.lost.contains(broker);
        brokers
            .iter()
            .find(is_missing)
            .map_or(Ok(()), |broker| Err(Obstacle::BrokerDown(*broker)))
    }

    fn check_that_no_copy_exists(
        &self,
        partition: &Partition,
        bucket: Option<&BucketState>,
    ) -> Result<(), Obstacle> {
        if matches!(self.mode, Mode::Stopped | Mode::OldCopies) {
            return Err(Obstacle::NeedsRunningCluster);
        }

        let mut holders = partition.replicas.clone();
        if self.rewind_term > 0 {
            holders.extend(&self.brokers);
        }
        holders.retain(|broker| !self.lost.contains(broker));
        self.check_down(&holders)?;

        for broker in holders {
            let survey = self.surveys[&broker]
                .as_ref()
                .ok_or(Obstacle::NoReport(broker))?;
            let is_corrupt = survey.copies.get(&partition.group.0) == Some(&CopyState::Unreadable);
            if is_corrupt || survey.has_offline_directory {
                return Err(Obstacle::Unreadable(broker));
            }
        }

        match bucket {
            Some(Err(reason)) => Err(Obstacle::BucketUnreadable(reason.clone())),
            Some(Ok(_)) | None => Ok(()),
        }
    }

    /// Returns a term above every term that the group is known to have reached.
    fn term_after(
        &self,
        group: RaftGroupId,
        target: Option<&PartitionRef>,
        known: Term,
    ) -> Result<Term, Obstacle> {
        let last_election = target.and_then(|target| target.partition().last_election());
        let highest = [
            self.announced_terms.get(&group).copied(),
            last_election.map(|election| election.term),
            target.map(|target| target.topic.first_term()),
        ];
        let highest = highest.into_iter().flatten().fold(known, Term::max);

        let term = highest
            .saturating_add(SKIPPED_TERMS)
            .max(self.rewind_term.next());
        leader_epoch_of(term.saturating_add(1)).ok_or(Obstacle::EpochsExhausted)?;
        Ok(term)
    }
}

fn best_replica<'a>(partition: &Partition, candidates: &[Candidate<'a>]) -> Option<Candidate<'a>> {
    candidates
        .iter()
        .filter(|candidate| candidate.peer.is_some() && !candidate.copy.is_blank())
        .max_by_key(|candidate| candidate.rank(partition))
        .copied()
}

/// Returns true if the bucket has records that `copy` lacks. An object from an earlier term than
/// the copy's last entry was left behind by an earlier recovery.
fn is_ahead(object: &NewestObject, copy: &StoredCopy) -> bool {
    !object.source.is_backup && object.end_offset > copy.end_offset && object.term >= copy.last_term
}

async fn newest_object(bucket: Result<&BucketLookup, &String>, directory: &str) -> BucketState {
    let found = bucket?.newest_object(directory).await;
    found.map_err(|error| error.to_string())
}
