//! The parameters of one run, derived from its seed: the cluster size, which faults can occur, and
//! how often.

use millrace_storage::log::LogOptions;
use millrace_storage::log_dir::LogDirOptions;
use rand::RngExt;
use rand::rngs::SmallRng;

/// A bug that the harness injects around the real code, to verify that the simulation detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// A batch is reported as persisted before it is synced.
    AckBeforeSync,
    /// Reads return uncommitted entries.
    ReadAboveCommit,
    /// The log does not persist a replica's vote.
    ForgottenVote,
    /// A group row's applied index is one higher than its stored state reflects.
    RowAheadOfLog,
    /// A replica that lost its volume rejoins as the same voter.
    EmptyVoter,
    /// A failed sync is treated as successful.
    IgnoredSyncFailure,
    /// Log compaction loses the latest value of one key.
    LostValue,
    /// Log compaction treats records of aborted transactions as committed.
    ForgottenAborts,
    /// Log compaction does not wait for `delete.retention.ms`.
    EarlyTombstoneRemoval,
    /// `read_committed` consumers read beyond the last stable offset.
    ReadAboveStable,
    /// An uncommitted tail is not relocated, so it pins its log segment.
    PinnedSegment,
    /// The leader appends a V1 transactional batch without asking the coordinator.
    SkipTransactionVerification,
    /// Ending a V2 transaction does not bump the producer epoch.
    SkipEpochBump,
    /// `read_committed` consumers read the first record of the oldest open transaction.
    LastStableOffByOne,
    /// The leader does not recognize a delayed marker of an earlier transaction.
    UnguardedMarker,
    /// A leader lets the replicas drop records before the store has confirmed their object.
    DropBeforeCommit,
    /// A leader deletes an object that an earlier leader committed.
    DeletedLiveObject,
    /// A leader confirms a share consumer's acknowledgement before it is committed.
    ConfirmBeforeCommit,
    /// A leader finishes a record although its dead letter was not written.
    ArchiveBeforeDeadLetter,
    /// A new leader skips the records that its predecessor has delivered to a share group.
    ResumeAfterDelivered,
    /// A new leader ignores the keys of the records that its predecessor has delivered.
    ForgottenKeys,
    /// The copier leaves out a batch, which looks like a gap in the source.
    SkippedSourceBatch,
    /// A restarted copier makes a promoted partition a mirror again.
    UndonePromotion,
    /// A new mirror accepts producers until its copier arrives.
    WritableNewMirror,
}

/// The parameters of a run that the test fixes, independently of the seed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scenario {
    /// The number of brokers, or `None` for a random number.
    pub brokers: Option<usize>,
    /// Whether the run continues with the scenario of `uncommitted_tail.rs`.
    pub has_uncommitted_tail: bool,
    /// Whether the workload is that of `transactions/`.
    pub has_transactions: bool,
    /// Whether two partitions use the bucket of `tiered.rs`.
    pub has_tiered_storage: bool,
    /// Whether the share group of `share/` consumes two partitions.
    pub has_share_group: bool,
    /// Whether the first partition is the mirror of `mirror.rs`.
    pub has_mirror: bool,
    pub injected_bug: Option<InjectedBug>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Tick,
    Deliver,
    Write,
    Sync,
    Produce,
    Read,
    DeleteRecords,
    Seal,
    Compact,
    Crash,
    ScheduleFailure,
    Restart,
    PartitionNetwork,
    Heal,
    /// A broker process is paused for a while.
    Pause,
    /// A broker's disk stalls for a while.
    StallDisk,
    /// A broker's clock jumps.
    ClockJump,
    /// A broker refreshes its view of which brokers are alive.
    RefreshLiveness,
    /// An admin client changes the metadata.
    AdminRequest,
    TransferLeadership,
    Reconcile,
    Reassign,
    LoseVolume,
    FlipBit,
    FailSyncs,
    FillDisk,
    FreeDisk,
    Check,
    /// A broker works on its tiered partitions, and the store executes requests.
    TieredStorage,
    /// A broker serves the share group in the partitions that it leads.
    ShareGroup,
    /// A copier or an administrator sends a request to the mirror.
    Mirror,
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub brokers: usize,
    pub replicas: usize,
    pub groups: u64,
    pub steps: usize,
    pub weights: Vec<(Event, u32)>,
    total_weight: u32,
    /// Messages dropped per 1000 sent.
    pub drop_permille: u32,
    pub duplicate_permille: u32,
    pub reorder: bool,
    pub log_dir: LogDirOptions,
    pub batches_in_flight: usize,
    pub small_batches_in_flight: usize,
    /// The probability that a sealing round creates indexed runs.
    pub indexing_probability: f64,
    pub quiet_ticks: u32,
    /// Half of the runs have no periodic wake-ups, which would hide an event that wakes no group.
    pub wake_ups_per_tick: usize,
    /// How many groups a worker ticks at once, and how many elections it runs at once.
    pub worker_limit: usize,
    pub append_bytes: u64,
    pub injected_bug: Option<InjectedBug>,
}

impl Plan {
    /// Generates a plan using swarm testing: each seed gets its own event mix with many faults
    /// disabled, so that the remaining ones can reach deep states.
    pub fn generate(rng: &mut SmallRng, scenario: Scenario) -> Plan {
        let injected_bug = scenario.injected_bug;
        let brokers = scenario
            .brokers
            .unwrap_or_else(|| match rng.random_range(0..10) {
                0 | 1 => 1,
                2..=5 => 3,
                6..=8 => 4,
                _ => 5,
            });
        let replicas = match brokers {
            4 => 3,
            brokers => brokers,
        };
        let is_cluster = brokers > 1;

        let mut weights = vec![
            (Event::Tick, rng.random_range(20..120)),
            (
                Event::Deliver,
                if is_cluster {
                    rng.random_range(250..500)
                } else {
                    0
                },
            ),
            (Event::Write, rng.random_range(60..200)),
            (Event::Sync, rng.random_range(30..200)),
            (Event::Produce, rng.random_range(40..200)),
            (Event::Read, rng.random_range(10..40)),
            (Event::Restart, rng.random_range(5..30)),
            (Event::Check, 2),
        ];

        // Each of these events is enabled in `percent` percent of the plans that allow it.
        let mut maybe = |event: Event, possible: bool, from: u32, to: u32, percent: u32| {
            let weight = rng.random_range(from..=to);
            if rng.random_range(0..100) < percent && possible {
                weights.push((event, weight));
            }
        };
        maybe(Event::DeleteRecords, true, 1, 15, 60);
        maybe(Event::Seal, true, 5, 60, 80);
        maybe(Event::Compact, true, 2, 20, 50);
        maybe(Event::Crash, true, 1, 8, 75);
        maybe(Event::ScheduleFailure, true, 1, 8, 60);
        maybe(Event::PartitionNetwork, is_cluster, 1, 8, 50);
        maybe(Event::Heal, is_cluster, 2, 12, 100);
        maybe(Event::Pause, true, 1, 6, 40);
        maybe(Event::StallDisk, true, 1, 6, 40);
        maybe(Event::ClockJump, true, 1, 4, 30);
        maybe(Event::AdminRequest, true, 5, 60, 80);
        maybe(Event::RefreshLiveness, is_cluster, 5, 60, 70);
        maybe(Event::TransferLeadership, is_cluster, 1, 10, 40);
        maybe(Event::Reconcile, is_cluster, 15, 60, 100);
        maybe(Event::Reassign, brokers > replicas, 1, 6, 70);
        maybe(Event::LoseVolume, replicas >= 3, 1, 4, 40);
        maybe(Event::FlipBit, replicas >= 3, 1, 4, 30);
        maybe(Event::FailSyncs, true, 1, 4, 30);
        maybe(Event::FillDisk, true, 1, 6, 30);
        maybe(Event::FreeDisk, true, 2, 10, 100);

        // Favor the events that expose the injected bug.
        match injected_bug {
            Some(InjectedBug::EmptyVoter) => {
                weights.retain(|(event, _)| *event != Event::LoseVolume);
                weights.push((Event::LoseVolume, 8));
            }
            Some(
                InjectedBug::AckBeforeSync
                | InjectedBug::ForgottenVote
                | InjectedBug::ConfirmBeforeCommit
                | InjectedBug::ResumeAfterDelivered
                | InjectedBug::ForgottenKeys
                | InjectedBug::RowAheadOfLog,
            ) => {
                weights.retain(|(event, _)| *event != Event::Crash);
                weights.push((Event::Crash, 8));
            }
            Some(InjectedBug::IgnoredSyncFailure) => {
                weights.retain(|(event, _)| !matches!(event, Event::Crash | Event::FailSyncs));
                weights.extend([(Event::Crash, 8), (Event::FailSyncs, 8)]);
            }
            Some(
                InjectedBug::LostValue
                | InjectedBug::ForgottenAborts
                | InjectedBug::EarlyTombstoneRemoval,
            ) => {
                weights.retain(|(event, _)| !matches!(event, Event::Seal | Event::Compact));
                weights.extend([(Event::Seal, 40), (Event::Compact, 20)]);
            }
            Some(
                InjectedBug::ReadAboveCommit
                | InjectedBug::ReadAboveStable
                | InjectedBug::PinnedSegment
                | InjectedBug::SkipTransactionVerification
                | InjectedBug::SkipEpochBump
                | InjectedBug::LastStableOffByOne
                | InjectedBug::UnguardedMarker
                | InjectedBug::DropBeforeCommit
                | InjectedBug::DeletedLiveObject
                | InjectedBug::ArchiveBeforeDeadLetter
                | InjectedBug::SkippedSourceBatch
                | InjectedBug::UndonePromotion
                | InjectedBug::WritableNewMirror,
            )
            | None => {}
        }

        if scenario.has_tiered_storage {
            weights.push((Event::TieredStorage, rng.random_range(50..600)));
        }
        if scenario.has_mirror {
            weights.push((Event::Mirror, rng.random_range(40..200)));
        }
        if scenario.has_share_group {
            weights.push((Event::ShareGroup, rng.random_range(50..400)));
        }

        let total_weight = weights.iter().map(|(_, weight)| weight).sum();
        let segment_kib = [12, 16, 24, 32][rng.random_range(0..4)];
        let run_kib = [2, 8, 64][rng.random_range(0..3)];

        Plan {
            brokers,
            replicas,
            groups: match rng.random_range(0..12) {
                0 => 20,
                _ => rng
                    .random_range(2..=6)
                    .min(if brokers == 5 { 3 } else { 6 }),
            },
            steps: rng.random_range(600..2600),
            weights,
            total_weight,
            drop_permille: [0, 0, 10, 50, 150][rng.random_range(0..5)],
            duplicate_permille: [0, 20, 100][rng.random_range(0..3)],
            reorder: rng.random_bool(0.5),
            log_dir: LogDirOptions {
                log: LogOptions {
                    segment_bytes: segment_kib << 10,
                    spare_segments: 1,
                    max_retained_bytes: 0,
                },
                log_budget_bytes: 48 << 10,
                log_limit_bytes: 160 << 10,
                cache_bytes: [0, 4 << 10, 1 << 20][rng.random_range(0..3)],
                base_run_bytes: run_kib << 10,
                min_free_bytes: [0, 1, 2][rng.random_range(0..3)] * (segment_kib << 10),
                ..LogDirOptions::default()
            },
            batches_in_flight: rng.random_range(1..=4),
            small_batches_in_flight: [0, 8][rng.random_range(0..2)],
            quiet_ticks: rng.random_range(1..=5),
            worker_limit: [1, 2, 512, 512][rng.random_range(0..4)],
            append_bytes: [600, 4 << 10, 1 << 20][rng.random_range(0..3)],
            indexing_probability: [0.0, 0.5, 1.0][rng.random_range(0..3)],
            wake_ups_per_tick: rng.random_range(0..=1),
            injected_bug,
        }
    }

    pub fn random_event(&self, rng: &mut SmallRng) -> Event {
        let mut at = rng.random_range(0..self.total_weight);
        for (event, weight) in &self.weights {
            if at < *weight {
                return *event;
            }
            at -= weight;
        }
        Event::Tick
    }

    pub fn has_bug(&self, injected_bug: InjectedBug) -> bool {
        self.injected_bug == Some(injected_bug)
    }
}
