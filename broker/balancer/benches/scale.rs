//! Measures the metadata state machine and the planner with 1,000 brokers in three racks and
//! 500,000 partitions of three replicas. Raft, disks and the network are not involved.
//!
//! ```text
//! cargo bench -p millrace-balancer --bench scale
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
    let (rss_before, started) = (rss_bytes(), Instant::now());
    let mut cluster = TestCluster::new(0);
    add_brokers(&mut cluster, BROKERS);
    let small =
        Vec::from_iter((0..SMALL_TOPICS).map(|_| add_topic(&mut cluster, SMALL_TOPIC_PARTITIONS)));
    let large = add_topic(&mut cluster, LARGE_TOPIC_PARTITIONS);
    cluster.mark_all_created();
    let (elapsed, partitions) = (started.elapsed(), cluster.image().usage.partitions());
    println!("| Build {BROKERS} brokers and {partitions} partitions | {elapsed:.2?} |");
    match rss_bytes().zip(rss_before) {
        Some((after, before)) => {
            let mib = after.saturating_sub(before) / MIB;
            println!("| Memory of one image (RSS growth) | {mib} MiB |");
        }
        None => println!("| Memory of one image | unknown without /proc/self/status |"),
    }
    measure_snapshot(&mut cluster);
    measure_plans(&mut cluster);

    let in_small = small.iter().map(|topic| (*topic, 0));
    measure_changes(&mut cluster, SMALL_TOPIC_PARTITIONS, in_small);
    let indexes = (0..LARGE_TOPIC_PARTITIONS).step_by(LARGE_TOPIC_PARTITIONS / MEASURED_CHANGES);
    let in_large = indexes.map(|index| (large, index));
    measure_changes(&mut cluster, LARGE_TOPIC_PARTITIONS, in_large);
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

fn measure_snapshot(cluster: &mut TestCluster) {
    let (row, elapsed) = timed(|| cluster.machine.snapshot().unwrap());
    let mib = row.len() as f64 / MIB as f64;
    println!("| Encode a snapshot | {elapsed:.2?}, {mib:.1} MiB |");
    let (_restored, elapsed) = timed(|| MetadataStateMachine::from_snapshot_row(&row).unwrap());
    println!("| Load a snapshot | {elapsed:.2?} |");
}

fn measure_plans(cluster: &mut TestCluster) {
    set_load(cluster, |_| 1);
    measure_plan(cluster, "as first placed");
    cluster.converge();
    measure_plan(cluster, "balanced");

    set_load(cluster, |leader| if leader % 20 == 0 { 4 } else { 1 });
    measure_plan(cluster, "5 % of the brokers lead four times the load");
    set_load(cluster, |_| 1);

    (0..DRAINING_BROKERS).for_each(|id| cluster.set_state(id, BrokerState::Draining));
    measure_plan(cluster, &format!("{DRAINING_BROKERS} brokers draining"));
    (0..DRAINING_BROKERS).for_each(|id| cluster.set_state(id, BrokerState::Active));

    add_brokers(cluster, ADDED_BROKERS);
    measure_plan(cluster, &format!("{ADDED_BROKERS} empty brokers added"));
}

/// Gives each partition a load that depends on its current preferred leader.
fn set_load(cluster: &mut TestCluster, weight_of: impl Fn(BrokerId) -> u64) {
    let image = cluster.image();
    for partition in image.topics.values().flat_map(|topic| &topic.partitions) {
        let weight = weight_of(partition.replicas[0]);
        cluster.partitions.entry(partition.group).or_default().load = PartitionLoad {
            bytes: weight * GIB,
            write_rate: weight * 50_000,
            read_rate: weight * 150_000,
        };
    }
}

fn measure_plan(cluster: &TestCluster, situation: &str) {
    let brokers = cluster.broker_statuses();
    let (plan, elapsed) = timed(|| cluster.plan_with(&brokers));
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
    let (median, max) = (times[times.len() / 2], times[times.len() - 1]);
    println!(
        "| One move in a topic of {topic_size} partitions | median {median:.2?}, max {max:.2?} |"
    );
}
