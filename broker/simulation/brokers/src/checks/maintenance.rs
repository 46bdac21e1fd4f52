//! Planned maintenance on a healthy cluster, as a rollout does it: restart a broker, perhaps with
//! new volumes, and return its leaderships as soon as its replicas are in sync.

use super::warnings;
use crate::clients::{RECOVERY_LIMIT, client_of, eventually, random_duration};
use crate::faults::FaultKind;
use crate::plan::{BrokerId, PAIRS_TOPIC};
use crate::run::World;
use futures_util::future::join_all;
use millrace_client::admin::ElectionType;
use millrace_client::{Client, TopicPartition};
use millrace_wire::ErrorCode;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// How long a leader may take to notice that a broker has stopped, and to announce the new ISR.
const ISR_CHECK_LIMIT: Duration = Duration::from_millis(650);

/// A connection between brokers that breaks at a younger age is reopened only after a backoff.
const STABLE_CONNECTION_AGE: Duration = Duration::from_secs(1);

const DESCRIBE_INTERVAL: Duration = Duration::from_millis(20);

/// How a partition has come through the broker's shutdown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FirstState {
    /// Its own leader has reported it as healthy.
    Working,
    /// A transfer to the broker was in flight just as that stopped. The partition then needs an
    /// ordinary election, and the checks do not apply to it.
    Leaderless,
}

type FirstStates = RefCell<BTreeMap<TopicPartition, FirstState>>;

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
    let first_states = FirstStates::default();
    let elect = async || elect_preferred_leaders(&client, &first_states).await;
    let others = plan.brokers().filter(|broker| *broker != restarted);
    tokio::select! {
        () = eventually("the preferred leaders lead", RECOVERY_LIMIT, elect) => {}
        _ = join_all(others.map(|broker| check_has_leaders(broker, &first_states))) => {}
    }
}

/// A broker may refuse to elect a replica that is not in sync yet. If it agrees, the election must
/// succeed.
async fn elect_preferred_leaders(
    client: &Client,
    first_states: &FirstStates,
) -> Result<(), String> {
    let results = client.elect_leaders(ElectionType::Preferred, None).await;

    let mut outcome = Ok(());
    for (partition, result) in results.map_err(|error| error.to_string())? {
        let was_leaderless = first_states.borrow().get(&partition) == Some(&FirstState::Leaderless);
        match result {
            Err(error) if error.code() == Some(ErrorCode::RequestTimedOut) && !was_leaderless => {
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
async fn check_has_leaders(broker: BrokerId, first_states: &FirstStates) {
    let client = client_of(broker);

    loop {
        // An empty list stands for all topics.
        for topic in client.describe_topics(&[], 100).await.unwrap_or_default() {
            let min_in_sync = if topic.name == PAIRS_TOPIC { 1 } else { 2 };
            for state in &topic.partitions {
                let partition = TopicPartition::new(topic.name.as_str(), state.id);
                let mut first_states = first_states.borrow_mut();
                let first_state = first_states.entry(partition.clone());

                if state.leader.is_none() || state.in_sync.len() < min_in_sync {
                    check!(
                        *first_state.or_insert(FirstState::Leaderless) != FirstState::Working,
                        "during an election, broker {broker} reports {partition} as {state:?}"
                    );
                } else if state.leader == Some(broker) {
                    first_state.or_insert(FirstState::Working);
                }
            }
        }
        sleep(DESCRIBE_INTERVAL).await;
    }
}
