//! Planned maintenance on a healthy cluster, as a rollout does it: restart a broker, perhaps with
//! new volumes, and return its leaderships as soon as its replicas are in sync.

use super::warnings;
use crate::clients::{RECOVERY_LIMIT, client_of, eventually, random_duration};
use crate::faults::FaultKind;
use crate::plan::{BrokerId, PAIRS_TOPIC};
use crate::run::World;
use futures_util::future::join_all;
use millrace_client::Client;
use millrace_client::admin::ElectionType;
use millrace_wire::ErrorCode;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// How long a leader may take to notice that a broker has stopped, and to announce the new ISR.
const ISR_CHECK_LIMIT: Duration = Duration::from_millis(650);

/// A connection between brokers that breaks at a younger age is reopened only after a backoff.
const STABLE_CONNECTION_AGE: Duration = Duration::from_secs(1);

const DESCRIBE_INTERVAL: Duration = Duration::from_millis(20);

pub async fn check_restart_and_elections(world: &World) {
    let plan = world.plan;
    sleep(STABLE_CONNECTION_AGE).await;

    let has_new_volumes = plan.faults.contains(&FaultKind::LostDisk) && rand::random();
    let mut restarted = rand::random_range(plan.brokers());
    if has_new_volumes {
        restarted = world.choose_broker_to_lose_data(restarted);
        warnings::expect_for(FaultKind::LostDisk, restarted);
    }
    tracing::info!(broker = restarted, has_new_volumes, "restarting");

    world.cluster.stop(restarted).await;
    let stopped_at = Instant::now();
    if has_new_volumes {
        world.cluster.replace_volumes(restarted);
    }
    sleep(random_duration(if rand::random_bool(0.7) {
        50
    } else {
        3_000
    }))
    .await;
    world.cluster.start(restarted);

    // A replica that is gone stays in the ISR until its leader's next check.
    let mut asked = rand::random_range(plan.brokers());
    if has_new_volumes {
        sleep_until(stopped_at + ISR_CHECK_LIMIT).await;
        asked = restarted;
    }

    let client = client_of(asked);
    let elect = async || elect_preferred_leaders(&client).await;
    let others = plan.brokers().filter(|broker| *broker != restarted);
    tokio::select! {
        () = eventually("the preferred leaders lead", RECOVERY_LIMIT, elect) => {}
        _ = join_all(others.map(|broker| check_has_leaders(world, broker))) => {}
    }
}

/// A broker may refuse to elect a replica that is not in sync yet. If it agrees, the election must
/// succeed.
async fn elect_preferred_leaders(client: &Client) -> Result<(), String> {
    let results = client.elect_leaders(ElectionType::Preferred, None).await;

    let mut outcome = Ok(());
    for (partition, result) in results.map_err(|error| error.to_string())? {
        match result {
            Err(error) if error.code() == Some(ErrorCode::RequestTimedOut) => {
                fail!("cannot elect the in-sync preferred leader of {partition}: {error}")
            }
            Err(error) if error.code() != Some(ErrorCode::ElectionNotNeeded) => {
                outcome = Err(format!("{partition}: {error}"));
            }
            _ => {}
        }
    }
    outcome
}

/// As on Kafka, tools must not see a partition lose its leader, or more than the restarted replica,
/// during a planned election.
async fn check_has_leaders(world: &World, broker: BrokerId) {
    let client = client_of(broker);
    let names = Vec::from_iter(world.plan.topics.iter().map(|topic| topic.name.to_owned()));

    // A partition begins without a leader if a transfer went to the broker just as it stopped.
    let mut seen_healthy = BTreeSet::new();
    loop {
        for topic in client
            .describe_topics(&names, 100)
            .await
            .unwrap_or_default()
        {
            for partition in &topic.partitions {
                let min_in_sync = if topic.name == PAIRS_TOPIC { 1 } else { 2 };
                let key = (topic.name.clone(), partition.id);
                if partition.leader.is_some() && partition.in_sync.len() >= min_in_sync {
                    seen_healthy.insert(key);
                } else if seen_healthy.contains(&key) {
                    fail!(
                        "during an election, broker {broker} reports {partition:?} of {}",
                        topic.name
                    );
                }
            }
        }
        sleep(DESCRIBE_INTERVAL).await;
    }
}
