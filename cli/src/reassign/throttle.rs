//! Reassignment throttles: configs set on the brokers and topics involved in a move, which
//! `--verify` removes afterwards.

use super::plan::ReassignmentPlan;
use crate::Output;
use crate::failure::Failure;
use millrace_client::admin::{AlterConfig, ConfigResource, Reassignment, ResourceType};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

const BROKER_RATE_CONFIGS: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];
const DIRECTORY_RATE_CONFIG: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const LEADER_REPLICAS_CONFIG: &str = "leader.replication.throttled.replicas";
const FOLLOWER_REPLICAS_CONFIG: &str = "follower.replication.throttled.replicas";

fn broker_resource(id: i32) -> ConfigResource {
    ConfigResource {
        kind: ResourceType::Broker,
        name: id.to_string(),
    }
}

/// Returns the brokers that hold a replica before or after the move.
pub fn affected_brokers(
    plan: &ReassignmentPlan,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
) -> BTreeSet<i32> {
    let targets = plan
        .values()
        .flat_map(|assignment| assignment.replicas.iter());
    let sources = plan.keys().filter_map(|tp| current.get(tp)).flatten();
    targets.chain(sources).copied().collect()
}

/// Returns the affected brokers that are running. A broker's configs are changed through that
/// broker, so a request for a stopped one would only wait for its timeout.
async fn running_brokers(
    client: &Client,
    plan: &ReassignmentPlan,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
) -> Result<Vec<i32>, Failure> {
    let live = super::broker_racks(client).await?;
    let (running, stopped): (Vec<i32>, Vec<i32>) = affected_brokers(plan, current)
        .into_iter()
        .partition(|id| live.contains_key(id));
    for id in stopped {
        eprintln!("warning: broker {id} is not running, so its throttles stay as they are");
    }
    Ok(running)
}

/// Sets the throttles. `rate` and `directory_rate` are in bytes per second; a negative rate is not
/// set.
pub async fn set(
    client: &Client,
    plan: &ReassignmentPlan,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    rate: i64,
    directory_rate: i64,
    out: &mut Output,
) -> Result<(), Failure> {
    if rate >= 0 {
        for (topic, (leaders, followers)) in throttled_replicas(plan, current) {
            let change = |name: &str, replicas: Vec<String>| {
                AlterConfig::Set(name.to_owned(), replicas.join(","))
            };
            let changes = [
                change(LEADER_REPLICAS_CONFIG, leaders),
                change(FOLLOWER_REPLICAS_CONFIG, followers),
            ];
            let set: Vec<AlterConfig> = changes
                .into_iter()
                .filter(|change| !matches!(change, AlterConfig::Set(_, text) if text.is_empty()))
                .collect();
            if !set.is_empty() {
                client
                    .alter_configs(&ConfigResource::topic(topic), &set, false)
                    .await?;
            }
        }
        let rates =
            BROKER_RATE_CONFIGS.map(|name| AlterConfig::Set(name.to_owned(), rate.to_string()));
        for id in running_brokers(client, plan, current).await? {
            client
                .alter_configs(&broker_resource(id), &rates, false)
                .await?;
        }
        writeln!(out, "The inter-broker throttle limit was set to {rate} B/s")?;
    }
    if directory_rate >= 0 {
        let rate = AlterConfig::Set(DIRECTORY_RATE_CONFIG.to_owned(), directory_rate.to_string());
        for id in running_brokers(client, plan, current).await? {
            client
                .alter_configs(&broker_resource(id), std::slice::from_ref(&rate), false)
                .await?;
        }
        writeln!(
            out,
            "The replica-alter-dir throttle limit was set to {directory_rate} B/s"
        )?;
    }
    Ok(())
}

/// Returns, for each topic, the source and destination replicas of the moves, as
/// `PARTITION:BROKER`.
fn throttled_replicas(
    plan: &ReassignmentPlan,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
) -> BTreeMap<String, (Vec<String>, Vec<String>)> {
    let mut topics: BTreeMap<String, (Vec<String>, Vec<String>)> = BTreeMap::new();
    for (tp, assignment) in plan {
        let now = current.get(tp).map_or(&[][..], Vec::as_slice);
        let adding = assignment.replicas.iter().filter(|id| !now.contains(id));
        let adding: Vec<String> = adding.map(|id| format!("{}:{id}", tp.partition)).collect();
        if adding.is_empty() {
            continue;
        }
        let (leaders, followers) = topics.entry(tp.topic.to_string()).or_default();
        leaders.extend(now.iter().map(|id| format!("{}:{id}", tp.partition)));
        followers.extend(adding);
    }
    topics
}

pub async fn clear(
    client: &Client,
    plan: &ReassignmentPlan,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    out: &mut Output,
) -> Result<(), Failure> {
    let brokers = running_brokers(client, plan, current).await?;
    let topics: BTreeSet<String> = plan.keys().map(|tp| tp.topic.to_string()).collect();
    let plural = |n: usize| if n == 1 { "" } else { "s" };
    let names: Vec<String> = brokers.iter().map(i32::to_string).collect();
    writeln!(
        out,
        "Clearing broker-level throttles on broker{} {}",
        plural(brokers.len()),
        names.join(",")
    )?;
    let delete = |name: &str| AlterConfig::Delete(name.to_owned());
    let [leader, follower] = BROKER_RATE_CONFIGS.map(delete);
    let changes = [leader, follower, delete(DIRECTORY_RATE_CONFIG)];
    for id in brokers {
        match client
            .alter_configs(&broker_resource(id), &changes, false)
            .await
        {
            // The broker has left the cluster, so there is no throttle to clear.
            Err(Error::UnknownBroker(_)) => {}
            result => result?,
        }
    }
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    writeln!(
        out,
        "Clearing topic-level throttles on topic{} {}",
        plural(topics.len()),
        names.join(",")
    )?;
    for topic in &topics {
        let changes = [LEADER_REPLICAS_CONFIG, FOLLOWER_REPLICAS_CONFIG].map(delete);
        let resource = ConfigResource::topic(topic);
        match client.alter_configs(&resource, &changes, false).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
            result => result?,
        }
    }
    Ok(())
}

/// Lists the partitions that are being reassigned, separated by commas.
pub fn partition_names(reassignments: &BTreeMap<TopicPartition, Reassignment>) -> String {
    let names: Vec<String> = reassignments
        .keys()
        .map(TopicPartition::to_string)
        .collect();
    names.join(", ")
}
