//! The parameters of a run, which follow from its seed.
//!
//! Each run uses only some of the clients and faults, so that rare combinations get their turn
//! (Groce et al., "Swarm Testing"). As in FoundationDB, limits are often far below their defaults,
//! so that a few megabytes of records reach the code that a large broker runs.

use crate::faults::FaultKind;
use crate::os::Timing;
use crate::workload::ClientKind;
use clap::ValueEnum as _;
use millrace_client::TopicPartition;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use std::ops::RangeInclusive;
use std::time::Duration;

pub type BrokerId = i32;

/// The topic that groups consume, and whose old records the administrator deletes.
pub const MAIN_TOPIC: &str = "main";
pub const TRANSACTIONS_TOPIC: &str = "transactions";
/// A topic that only the checks write to, so that its partitions are quiesced when a fault begins.
pub const IDLE_TOPIC: &str = "idle";
pub const COMPACTED_TOPIC: &str = "compacted";
pub const TIERED_TOPIC: &str = "tiered";
/// A topic with two replicas. A run that has it loses no data.
pub const PAIRS_TOPIC: &str = "pairs";
/// Begins the names of the topics that come and go. Only their own client checks them.
pub const UNDELETED_TOPIC_PREFIX: &str = "undeleted-";

const SHORT_ERASE_DELAY_MS: &str = "20000";
const RETENTION_INTERVAL: &str = "log.retention.check.interval.ms";

#[derive(Debug)]
pub struct Plan {
    pub seed: u64,
    pub broker_count: BrokerId,
    /// The brokers with the lowest IDs are also controllers.
    pub controller_count: BrokerId,
    pub log_dir_count: usize,
    pub runtime_threads: usize,
    /// The settings that differ between runs.
    pub settings: Vec<String>,
    pub engine: EngineLimits,
    pub timing: Timing,
    pub max_sync_time: Duration,
    pub topics: Vec<TopicPlan>,
    pub clients: Vec<ClientKind>,
    pub faults: Vec<FaultKind>,
    pub has_faults_during_bootstrap: bool,
    pub fault_period: Duration,
    pub max_fault_interval: Duration,
    /// Set if the run has a phase in which volumes stay full until the brokers free their space.
    pub space_remedy: Option<SpaceRemedy>,
    /// Set if the run has a phase in which one broker keeps this fault, and no other is active.
    pub sickness: Option<FaultKind>,
    /// Set if the run takes restore points of a pipeline, and restores them at its end.
    pub restore_window: Option<Duration>,
}

/// The administrator's way to free the space of full volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpaceRemedy {
    ShorterRetention,
    DeleteRecords,
    DeleteTopic,
}

/// Options of the replica engine that no setting controls, or not down to these values.
#[derive(Clone, Copy, Debug)]
pub struct EngineLimits {
    pub segment_bytes: u64,
    pub log_budget_segments: u64,
    pub run_bytes: u64,
    pub tail_cache_bytes: usize,
    pub seal_threads: usize,
    pub max_append_bytes: u64,
    pub max_elections: usize,
}

#[derive(Debug)]
pub struct TopicPlan {
    pub name: &'static str,
    pub partition_count: i32,
    pub replication_factor: i16,
}

impl TopicPlan {
    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        (0..self.partition_count).map(|index| TopicPartition::new(self.name, index))
    }
}

impl Plan {
    /// `extra_faults` are injected in addition to those that the seed chooses, and more often.
    pub fn new(seed: u64, extra_faults: &[FaultKind]) -> Plan {
        let rng = &mut StdRng::seed_from_u64(seed);
        let broker_count = pick(rng, &[3, 3, 4, 5]);
        let mut topics = choose_topics(rng);
        if extra_faults.iter().any(|kind| kind.loses_data()) {
            topics.retain(|topic| topic.name != PAIRS_TOPIC);
        }

        let restore_window = match seed % 20 {
            0 => Some(Duration::from_hours(1)),
            10 => Some(Duration::from_secs(20)),
            _ => None,
        };

        let mut faults = FaultKind::value_variants().to_vec();
        faults.retain(|kind| rng.random_bool(0.5) && kind.is_on_by_default());
        faults.extend(extra_faults.repeat(faults.len().div_ceil(2).max(1)));
        let has_topic = |name| topics.iter().any(|topic| topic.name == name);
        faults.retain(|kind| match kind {
            _ if kind.loses_data() => !has_topic(PAIRS_TOPIC),
            FaultKind::BucketOutage => has_topic(TIERED_TOPIC) || restore_window.is_some(),
            _ => true,
        });

        let mut clients = ClientKind::ALL.to_vec();
        clients.retain(|kind| rng.random_bool(0.5) || *kind == ClientKind::Producers);

        let mut plan = Plan {
            seed,
            broker_count,
            controller_count: pick(rng, &[3, broker_count]),
            log_dir_count: pick(rng, &[1, 1, 2]),
            runtime_threads: pick(rng, &[1, 1, 2, 3]),
            settings: choose_settings(rng),
            engine: EngineLimits {
                segment_bytes: pick(rng, &[64 << 10, 128 << 10, 1 << 20]),
                log_budget_segments: pick(rng, &[2, 4, 16]),
                run_bytes: pick(rng, &[16 << 10, 1 << 20]),
                tail_cache_bytes: pick(rng, &[8 << 10, 8 << 20]),
                seal_threads: pick(rng, &[1, 2]),
                max_append_bytes: pick(rng, &[4 << 10, 1 << 20]),
                max_elections: pick(rng, &[2, 512]),
            },
            timing: Timing {
                preemption_rate: pick(rng, &[0.001, 0.01, 0.05]),
                max_starvation: Duration::from_millis(pick(rng, &[1, 5, 20])),
                max_latency: Duration::from_micros(pick(rng, &[100, 1_000, 5_000])),
                socket_buffer_bytes: pick(rng, &[8 << 10, 256 << 10]),
            },
            max_sync_time: Duration::from_micros(pick(rng, &[200, 2_000, 10_000])),
            topics,
            clients,
            faults,
            has_faults_during_bootstrap: rng.random_bool(0.25),
            fault_period: Duration::from_secs(rng.random_range(8..=24)),
            max_fault_interval: Duration::from_secs(pick(rng, &[1, 2, 5])),
            space_remedy: None,
            sickness: None,
            restore_window,
        };

        if plan.faults.contains(&FaultKind::FullDisk) && rng.random_bool(0.4) {
            use SpaceRemedy::*;
            plan.add_full_disk_phase(pick(rng, &[ShorterRetention, DeleteRecords, DeleteTopic]));
        } else if rng.random_bool(0.25) {
            let mut kinds = plan.faults.clone();
            kinds.retain(|kind| kind.is_partial());
            plan.sickness = kinds.choose(rng).copied();
        }
        plan
    }

    fn add_full_disk_phase(&mut self, remedy: SpaceRemedy) {
        self.space_remedy = Some(remedy);

        // On a full disk, groups may write a quarter of a segment, so segments must be large. The
        // small budget gets the bulk topic sealed after a few megabytes.
        self.engine.segment_bytes = 1 << 20;
        self.engine.log_budget_segments = 2;

        // A leader that has room applies a shorter retention only at its next check.
        if remedy == SpaceRemedy::ShorterRetention {
            self.settings
                .retain(|setting| !setting.starts_with(RETENTION_INTERVAL));
            self.settings.push(format!("{RETENTION_INTERVAL}=1000"));
        }
    }

    pub fn brokers(&self) -> RangeInclusive<BrokerId> {
        1..=self.broker_count
    }

    /// Returns the only broker whose clock may be far off, so that a majority is always right.
    pub fn broker_with_wrong_clock(&self) -> BrokerId {
        1 + (self.seed % u64::from(self.broker_count.unsigned_abs())) as BrokerId
    }

    pub fn has_bucket(&self) -> bool {
        self.topic(TIERED_TOPIC).is_some() || self.restore_window.is_some()
    }

    pub fn has_short_erase_delay(&self) -> bool {
        self.settings
            .contains(&format!("millrace.erase.delay.ms={SHORT_ERASE_DELAY_MS}"))
    }

    pub fn topic(&self, name: &str) -> Option<&TopicPlan> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// Returns the partitions of a topic, or none if the run lacks it.
    pub fn partitions_of(&self, name: &str) -> Vec<TopicPartition> {
        Vec::from_iter(self.topic(name).into_iter().flat_map(TopicPlan::partitions))
    }

    pub fn partitions(&self) -> Vec<TopicPartition> {
        Vec::from_iter(self.topics.iter().flat_map(TopicPlan::partitions))
    }
}

fn pick<T: Copy>(rng: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(rng).expect("there are choices")
}

fn choose_topics(rng: &mut StdRng) -> Vec<TopicPlan> {
    let mut names = vec![COMPACTED_TOPIC, TIERED_TOPIC, PAIRS_TOPIC];
    names.retain(|_| rng.random_bool(0.35));
    names.extend([MAIN_TOPIC, TRANSACTIONS_TOPIC, IDLE_TOPIC]);

    let plan_topic = |name| TopicPlan {
        name,
        partition_count: rng.random_range(1..=3),
        replication_factor: if name == PAIRS_TOPIC { 2 } else { 3 },
    };
    names.into_iter().map(plan_topic).collect()
}

fn choose_settings(rng: &mut StdRng) -> Vec<String> {
    let choices: [(&str, &[&str]); 10] = [
        ("millrace.raft.workers", &["1", "2", "3"]),
        ("millrace.balancer.enabled", &["true", "false"]),
        (
            "millrace.erase.delay.ms",
            &[SHORT_ERASE_DELAY_MS, "21600000", "21600000"],
        ),
        ("leader.imbalance.check.interval.seconds", &["5", "300"]),
        ("replica.lag.time.max.ms", &["3000", "10000"]),
        (RETENTION_INTERVAL, &["1000", "300000"]),
        ("offsets.retention.check.interval.ms", &["200", "600000"]),
        ("offsets.commit.timeout.ms", &["5000", "15000"]),
        ("offsets.topic.num.partitions", &["1", "3"]),
        ("transaction.state.log.num.partitions", &["1", "2"]),
    ];
    let choose = |(name, values): (&str, &[&str])| format!("{name}={}", pick(rng, values));
    choices.map(choose).into()
}
