//! Planned maintenance on a healthy cluster, as a rollout does it: restart a broker, wait until its
//! replicas are in sync, and elect the preferred leaders.

use super::settled::wait_until_settled;
use crate::clients::{client_of, random_duration};
use crate::plan::BrokerId;
use crate::run::World;
use futures_util::future::join_all;
use millrace_client::admin::ElectionType;
use millrace_wire::ErrorCode;
use std::time::Duration;
use tokio::time::sleep;

const DESCRIBE_INTERVAL: Duration = Duration::from_millis(3);

pub async fn check_restart_and_elections(world: &World) {
    let broker = rand::random_range(world.plan.brokers());
    tracing::info!(broker, "restarting");
    world.cluster.stop(broker).await;
    sleep(random_duration(if rand::random() { 50 } else { 3_000 })).await;
    world.cluster.start(broker);
    wait_until_settled(world).await;

    let watchers = world
        .plan
        .brokers()
        .map(|broker| check_has_leaders(world, broker));
    tokio::select! {
        () = elect_preferred_leaders(world) => {}
        _ = join_all(watchers) => {}
    }
}

/// An election may find that the balancer has begun a move, but it must not fail otherwise.
async fn elect_preferred_leaders(world: &World) {
    tracing::info!("electing the preferred leaders");
    let client = world.new_client();
    let results = match client.elect_leaders(ElectionType::Preferred, None).await {
        Ok(results) => results,
        Err(error) => fail!("cannot elect the preferred leaders: {error}"),
    };

    let partitions_in_motion = client.list_reassignments().await.unwrap_or_default();
    for (partition, result) in results {
        if let Err(error) = result {
            let is_not_needed = error.code() == Some(ErrorCode::ElectionNotNeeded);
            check!(
                is_not_needed || partitions_in_motion.contains_key(&partition),
                "cannot elect the in-sync preferred leader of {partition}: {error}"
            );
        }
    }
}

/// Tools must not see a partition without a leader during a planned election, as on Kafka.
async fn check_has_leaders(world: &World, broker: BrokerId) {
    let client = client_of(broker);
    let names = Vec::from_iter(world.plan.topics.iter().map(|topic| topic.name.to_owned()));

    loop {
        for topic in client
            .describe_topics(&names, 100)
            .await
            .unwrap_or_default()
        {
            let leaderless = topic
                .partitions
                .iter()
                .find(|partition| partition.leader.is_none());
            if let Some(partition) = leaderless {
                fail!(
                    "{}-{} has no leader during a planned election",
                    topic.name,
                    partition.id
                );
            }
        }
        sleep(DESCRIBE_INTERVAL).await;
    }
}
