//! Rewinding: continuing the cluster from metadata that may lack its latest changes.
//!
//! `millrace recover` and `millrace metadata restore` both do so. The lost changes may have handed
//! out IDs and epochs that live on in replicas and clients, so every counter skips ahead. It skips
//! to a value derived from the clock, because a fixed distance would reach the same IDs each time
//! that one backup is restored. See `docs/design/disaster-recovery.md`.

use super::{BrokerId, MetadataImage, PRODUCER_ID_BLOCK, Partition};
use millrace_common::clock_ids::{clock_ms, clock_term};
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};

/// The number of group, peer and producer IDs that are reserved for each log index.
pub(super) const IDS_PER_INDEX: u64 = PRODUCER_ID_BLOCK as u64;

/// How far log indexes and terms skip if the clock is behind them.
const FALLBACK_SKIP: u64 = 1_000_000;

/// The values from which the latest rewind continued. All are 0 if there has been none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rewind {
    /// The metadata log index. What a broker learned at a lower index may be missing from the
    /// image.
    pub index: Index,
    /// The lowest term in which any raft group runs.
    pub term: Term,
    /// The first producer ID. Lower IDs may have been used with epochs that are no longer known.
    pub producer_id: i64,
    /// Whether the fenced brokers are expected to return with their records, as after a restore.
    pub expects_fenced_brokers: bool,
}

/// The stored form of a [`Rewind`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct RewindRecord {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(int64, tag = "3")]
    pub producer_id: i64,
    #[prost(bool, tag = "4")]
    pub expects_fenced_brokers: bool,
}

impl From<Rewind> for RewindRecord {
    fn from(rewind: Rewind) -> Self {
        RewindRecord {
            index: rewind.index.0,
            term: rewind.term.0,
            producer_id: rewind.producer_id,
            expects_fenced_brokers: rewind.expects_fenced_brokers,
        }
    }
}

impl From<RewindRecord> for Rewind {
    fn from(record: RewindRecord) -> Self {
        Rewind {
            index: Index(record.index),
            term: Term(record.term),
            producer_id: record.producer_id,
            expects_fenced_brokers: record.expects_fenced_brokers,
        }
    }
}

/// How a rewind treats the partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RewindMode {
    /// Keep the partitions. Their replicas are in the surviving log directories.
    KeepRecords,
    /// Recreate the partitions empty.
    RecreateEmpty,
}

impl MetadataImage {
    pub fn was_rewound(&self) -> bool {
        self.last_rewind.index > 0
    }

    /// Returns whether a broker is expected to bring records from before the rewind, and has not
    /// registered since.
    pub fn awaits_return_of(&self, broker: BrokerId) -> bool {
        let registered = self.brokers.get(&broker);
        self.last_rewind.expects_fenced_brokers
            && registered
                .is_some_and(|broker| self.fenced_replicas.contains(&broker.metadata_replica))
    }

    /// Prepares this image, whose log ends at `last_index`, to continue with `survivor` as its only
    /// replica. The caller must restart the log at the index and term of `self.last_rewind`.
    pub fn rewind(&mut self, mode: RewindMode, survivor: PeerId, last_index: Index, now_ms: u64) {
        let known_index = last_index.max(self.version);
        let index = Index(skip(known_index.0, clock_ms(now_ms), FALLBACK_SKIP));
        let skip_ids = |used| skip(used, index.0 * IDS_PER_INDEX, FALLBACK_SKIP * IDS_PER_INDEX);
        let known_term = self
            .topics
            .stored()
            .flat_map(|topic| &topic.partitions)
            .filter_map(Partition::last_election)
            .map(|election| election.term)
            .fold(self.last_rewind.term, Term::max);
        let producer_id = skip_ids(self.next_producer_id.unsigned_abs());
        self.next_producer_id = i64::try_from(producer_id).unwrap_or(i64::MAX);
        self.next_group = skip_ids(self.next_group);
        self.version = index;
        self.last_rewind = Rewind {
            index,
            term: first_term_after(known_term, now_ms),
            producer_id: self.next_producer_id,
            expects_fenced_brokers: false,
        };

        let replicas = self.brokers.values().map(|broker| broker.metadata_replica);
        self.fenced_replicas.extend(replicas);
        self.fenced_replicas.remove(&survivor);
        self.rewind_kept_topics(mode == RewindMode::KeepRecords);
        self.rewind_remote(mode == RewindMode::KeepRecords);

        let mut next_group = self.next_group;
        self.amend_partitions(|partition| match mode {
            RewindMode::KeepRecords => {
                partition.last_peer = PeerId(skip_ids(partition.last_peer.0));
                // Any replica may have been created and may have voted since, so a missing replica
                // is lost.
                partition.created.clone_from(&partition.replicas);
            }
            RewindMode::RecreateEmpty => {
                recreate(partition, RaftGroupId(next_group));
                next_group += 1;
            }
        });
    }
}

/// Returns a term above those of a raft group that is known to have reached `term`.
pub fn first_term_after(term: Term, now_ms: u64) -> Term {
    Term(skip(term.0, clock_term(now_ms).0, FALLBACK_SKIP))
}

/// Returns a producer ID above those of a cluster that is known to have reached `producer_id`.
pub fn first_producer_id_after(producer_id: i64, now_ms: u64) -> i64 {
    let from_clock = clock_ms(now_ms) * IDS_PER_INDEX;
    let fallback = FALLBACK_SKIP * IDS_PER_INDEX;
    i64::try_from(skip(producer_id.unsigned_abs(), from_clock, fallback)).unwrap_or(i64::MAX)
}

/// Returns the value at which a counter continues that is known to have reached `used`.
fn skip(used: u64, from_clock: u64, fallback: u64) -> u64 {
    if from_clock > used {
        from_clock
    } else {
        used.saturating_add(fallback)
    }
}

/// Resets a partition to a new raft group, so that leftovers of the old group are never mistaken
/// for it.
fn recreate(partition: &mut Partition, group: RaftGroupId) {
    let replicas: Vec<BrokerId> = partition
        .target_members()
        .map(|(_, broker)| broker)
        .collect();
    *partition = Partition {
        group,
        peers: (1..=replicas.len() as u64).map(PeerId).collect(),
        last_peer: PeerId(replicas.len() as u64),
        replicas,
        adding: Vec::new(),
        removing: Vec::new(),
        is_original: true,
        unclean_elections: Vec::new(),
        created: Vec::new(),
    };
}
