//! Measures the metadata state machine and the planner with 1,000 brokers in three racks and
//! 500,000 partitions of three replicas, and the planner with few brokers that each have many
//! partitions. Raft, disks and the network are not involved. Plans are measured in CPU time.
//!
//! ```text
//! cargo bench -p millrace-balancer --bench scale            # everything
//! cargo bench -p millrace-balancer --bench scale -- few     # or `many` brokers
//! ```

#![allow(clippy::unwrap_used)]

#[allow(dead_code)]
#[path = "../src/test_cluster.rs"]
mod test_cluster;

use millrace_balancer::{
    BrokerStatus, Move, PartitionLoad, PartitionStatus, Plan, PlannerInput, plan,
};
use millrace_common::ports::StateMachine as _;
use millrace_metadata::{BrokerId, BrokerState, MetadataCommand, MetadataStateMachine, Placement};
use std::collections::HashSet;
use std::time::{Duration, Instant};
use test_cluster::{GIB, MIB, TestCluster};
use uuid::Uuid;

const RACKS: [&str; 3] = ["a", "b", "c"];
const BROKERS: usize = 1_000;
const ADDED_BROKERS: usize = 100;
const DRAINING_BROKERS: BrokerId = 10;
const REPLICAS: u16 = 3;
const SMALL_TOPICS: usize = 4_900;
const SMALL_TOPIC_PARTITIONS: usize = 100;
const LARGE_TOPIC_PARTITIONS: usize = 10_000;
const MEASURED_CHANGES: usize = 1_000;

fn main() {
    println!("| Measurement | Result |\n|---|---|");
    let has_argument = |name: &str| std::env::args().any(|argument| argument == name);
    if !has_argument("few") {
        measure_many_brokers();
    }
    if !has_argument("many") {
        for (brokers, partitions) in [(3, 100_000), (3, 200_000), (50, 100_000), (50, 200_000)] {
            measure_few_brokers(brokers, partitions);
        }
    }
}

fn measure_many_brokers() {
    let rss_before = rss_bytes();
    let started = Instant::now();
    let mut cluster = TestCluster::new(0);
    add_brokers(&mut cluster, BROKERS);
    let small =
        Vec::from_iter((0..SMALL_TOPICS).map(|_| add_topic(&mut cluster, SMALL_TOPIC_PARTITIONS)));
    let large = add_topic(&mut cluster, LARGE_TOPIC_PARTITIONS);
    cluster.mark_all_created();
    let elapsed = started.elapsed();
    let partitions = cluster.image().usage.partitions();
    println!("| Build {BROKERS} brokers and {partitions} partitions | {elapsed:.2?} |");
    match rss_bytes().zip(rss_before) {
        Some((after, before)) => {
            let mib = after.saturating_sub(before) / MIB;
            println!("| Memory of one image (RSS growth) | {mib} MiB |");
        }
        None => println!("| Memory of one image | unknown without /proc/self/status |"),
    }
    measure_snapshot(&mut cluster);
    measure_plans(&mut cluster, DRAINING_BROKERS, ADDED_BROKERS);

    let in_small = small.iter().map(|topic| (*topic, 0));
    measure_changes(&mut cluster, SMALL_TOPIC_PARTITIONS, in_small);
    let in_large = (0..LARGE_TOPIC_PARTITIONS)
        .step_by(LARGE_TOPIC_PARTITIONS / MEASURED_CHANGES)
        .map(|index| (large, index));
    measure_changes(&mut cluster, LARGE_TOPIC_PARTITIONS, in_large);
}

fn measure_few_brokers(brokers: usize, partitions: usize) {
    println!("| **{brokers} brokers and {partitions} partitions** | |");
    let mut cluster = TestCluster::new(0);
    add_brokers(&mut cluster, brokers);
    for _ in 0..partitions / SMALL_TOPIC_PARTITIONS {
        add_topic(&mut cluster, SMALL_TOPIC_PARTITIONS);
    }
    cluster.mark_all_created();
    let tenth = brokers.div_ceil(10);
    measure_plans(&mut cluster, tenth as BrokerId, tenth);
}

fn add_brokers(cluster: &mut TestCluster, count: usize) {
    let first = cluster.image().brokers.len();
    for id in first..first + count {
        cluster.add_broker(Some(RACKS[id % RACKS.len()]));
    }
}

fn add_topic(cluster: &mut TestCluster, partitions: usize) -> Uuid {
    let id = cluster.add_topic(partitions, Placement::automatic(REPLICAS, 0));
    // The active controller has a second image, with its own copy of everything that changed in
    // its term. A new term drops those copies, so that the memory is that of one image.
    cluster.elect_controller();
    id
}

fn rss_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}

fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let started = Instant::now();
    (work(), started.elapsed())
}

/// Returns the CPU time of this thread, or `None` without Linux's `/proc`.
fn cpu_time() -> Option<Duration> {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let nanoseconds = statistics.split_whitespace().next()?.parse().ok()?;
    Some(Duration::from_nanos(nanoseconds))
}

fn measure_snapshot(cluster: &mut TestCluster) {
    let (row, elapsed) = timed(|| cluster.machine.snapshot().unwrap());
    let mib = row.len() as f64 / MIB as f64;
    println!("| Encode a snapshot | {elapsed:.2?}, {mib:.1} MiB |");
    let (_restored, elapsed) = timed(|| MetadataStateMachine::from_snapshot_row(&row).unwrap());
    println!("| Load a snapshot | {elapsed:.2?} |");
}

fn measure_plans(cluster: &mut TestCluster, draining: BrokerId, added: usize) {
    set_load(cluster, |_| (1, 1));
    measure_plan(cluster, "as first placed");
    cluster.converge();
    measure_plan(cluster, "balanced");

    let is_hot = |leader: BrokerId| leader % 20 == 0;
    set_load(
        cluster,
        |leader| if is_hot(leader) { (4, 4) } else { (1, 1) },
    );
    measure_plan(cluster, "every 20th broker leads four times the load");
    set_load(
        cluster,
        |leader| if is_hot(leader) { (1, 4) } else { (1, 1) },
    );
    measure_plan(cluster, "every 20th broker leads four times the reads");
    // Each such partition would overload any broker, so the search for a swap finds nothing.
    let mut seen = HashSet::new();
    set_load(cluster, |leader| {
        let is_huge = is_hot(leader) && seen.insert(leader);
        if is_huge { (2_000, 2_000) } else { (1, 1) }
    });
    measure_plan(cluster, "every 20th broker leads one huge partition");
    set_load(cluster, |_| (1, 1));

    add_brokers(cluster, added);
    measure_plan(cluster, &format!("{added} empty brokers added"));
    (0..draining).for_each(|id| cluster.set_state(id, BrokerState::Draining));
    measure_plan(cluster, &format!("{draining} brokers draining as well"));
    (0..draining).for_each(|id| cluster.set_state(id, BrokerState::Active));
}

/// Gives each partition a load that depends on its current preferred leader. The first weight is
/// for the size and the writes, and the second for the reads.
fn set_load(cluster: &mut TestCluster, mut weights_of: impl FnMut(BrokerId) -> (u64, u64)) {
    let image = cluster.image();
    // An average broker stores 1,500 GiB.
    let replicas = image.usage.partitions() * usize::from(REPLICAS);
    let bytes = 1_500 * GIB * image.brokers.len() as u64 / replicas as u64;
    for partition in image.topics.values().flat_map(|topic| &topic.partitions) {
        let (writes, reads) = weights_of(partition.replicas[0]);
        cluster.partitions.entry(partition.group).or_default().load = PartitionLoad {
            bytes: writes * bytes,
            write_rate: writes * 50_000,
            read_rate: reads * 150_000,
        };
    }
}

fn measure_plan(cluster: &TestCluster, situation: &str) {
    let brokers = cluster.broker_statuses();
    let cpu_before = cpu_time();
    let (plan, elapsed) = timed(|| cluster.plan_with(&brokers));
    let elapsed = (cpu_time().zip(cpu_before)).map_or(elapsed, |(after, before)| after - before);
    let moves = plan.moves.len();
    println!("| Plan: {situation} | {elapsed:.2?}, {moves} moves |");
}

/// Moves one replica of each partition to an added broker. Each change is validated, proposed,
/// applied and published.
fn measure_changes(
    cluster: &mut TestCluster,
    topic_size: usize,
    partitions: impl Iterator<Item = (Uuid, usize)>,
) {
    let mut times = Vec::new();
    for (number, (id, index)) in partitions.take(MEASURED_CHANGES).enumerate() {
        let from = cluster.partition(id, index).replicas;
        let mut to = from.clone();
        to[0] = (BROKERS + number % ADDED_BROKERS) as BrokerId;
        let command = MetadataCommand::MovePartition {
            id,
            partition: index as u32,
            is_pinned: false,
            from,
            to,
        };
        // A running broker always has readers, so the image cannot be changed in place.
        let reader = cluster.image();
        let ((), elapsed) = timed(|| {
            cluster.submit(command);
            drop(reader);
        });
        times.push(elapsed);
    }
    times.sort_unstable();
    let median = times[times.len() / 2];
    let max = times[times.len() - 1];
    println!(
        "| One move in a topic of {topic_size} partitions | median {median:.2?}, max {max:.2?} |"
    );
}
