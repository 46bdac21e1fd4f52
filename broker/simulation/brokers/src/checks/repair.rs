//! Brokers find and repair their damaged runs, also if several replicas of a partition are damaged.
//!
//! **Invariant:** every record keeps a good copy, and every compacted partition an intact replica.

use super::{ReportedPartitions, warnings};
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::faults::FaultKind;
use crate::plan::{BrokerId, COMPACTED_TOPIC, MAIN_TOPIC, TRANSACTIONS_TOPIC};
use crate::run::World;
use crate::volume::StoredRun;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;

/// The topics whose log start offset the ledger knows. A broker need not repair a run that may
/// consist of deleted records.
const PLAIN_TOPICS: [&str; 2] = [MAIN_TOPIC, TRANSACTIONS_TOPIC];
const COMPACTED_TOPICS: [&str; 3] = [COMPACTED_TOPIC, "__consumer_offsets", "__transaction_state"];

/// The time in which the followers of a healthy cluster get the last committed records.
const REPLICATION_TIME: Duration = Duration::from_secs(1);

/// Waits until every damaged run has been replaced. On a follower, only the scrub can find one.
pub async fn wait_until_repaired(world: &World) {
    eventually(
        "the damaged runs are repaired",
        RECOVERY_LIMIT,
        async || {
            for broker in world.plan.brokers() {
                if let Some(run) = live_runs(world, broker).iter().find(|run| run.is_damaged()) {
                    let offsets = run.offsets();
                    return Err(format!(
                        "broker {broker} lacks {offsets:?} of {}",
                        run.partition
                    ));
                }
            }
            Ok::<(), String>(())
        },
    )
    .await;
}

/// Damages two replicas of one partition at the same time. If the partition is not compacted, its
/// other replicas are damaged too, at other offsets, so that the replicas must repair each other.
///
/// The cluster must have settled, the writes must have ended, and no fault may follow.
pub async fn damage_several_replicas(world: &World, partitions: &ReportedPartitions) {
    sleep(REPLICATION_TIME).await;

    // The only broker that may still have earlier damage must be one of the first two.
    let first = world.choose_broker_to_lose_data(rand::random_range(world.plan.brokers()));
    let mut candidates = live_runs(world, first);
    candidates.retain(|run| {
        let state = partitions.get(&run.partition);
        state.is_some_and(|state| state.replicas.len() >= 3 && state.replicas.contains(&first))
    });
    let Some(first_run) = candidates.choose(&mut rand::rng()) else {
        return;
    };
    let partition = &first_run.partition;
    damage(first, first_run);

    let mut others = partitions[partition].replicas.clone();
    others.retain(|broker| *broker != first);
    others.shuffle(&mut rand::rng());
    if !PLAIN_TOPICS.contains(&&*partition.topic) {
        others.truncate(1);
    }

    // Any two replicas may lose the same offsets, since a third then has them.
    let mut damaged = vec![first_run.offsets()];
    for broker in others {
        let mut runs = live_runs(world, broker);
        runs.retain(|run| run.partition == *partition);
        if damaged.len() >= 2 {
            runs.retain(|run| !damaged.iter().any(|other| overlap(other, &run.offsets())));
        }

        if let Some(run) = runs.choose(&mut rand::rng()) {
            damage(broker, run);
            damaged.push(run.offsets());
        }
    }
}

fn damage(broker: BrokerId, run: &StoredRun) {
    tracing::info!(kind = ?FaultKind::DamagedBlock, broker, "fault begins");
    warnings::expect_for(FaultKind::DamagedBlock, broker);
    run.damage();
}

fn overlap(left: &Range<i64>, right: &Range<i64>) -> bool {
    left.start < right.end && right.start < left.end
}

/// Returns the broker's runs that certainly hold no deleted records.
fn live_runs(world: &World, broker: BrokerId) -> Vec<StoredRun> {
    let mut runs = world.cluster.stored_runs(broker);
    runs.retain(|run| {
        let topic: &str = &run.partition.topic;
        let is_tracked = PLAIN_TOPICS.contains(&topic) || COMPACTED_TOPICS.contains(&topic);
        let deletable_below = world.ledger().partition(&run.partition).deletable_below;
        is_tracked && run.offsets().start >= deletable_below
    });
    runs
}
