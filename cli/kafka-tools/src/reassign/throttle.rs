//! Reassignment throttles: configs set on the brokers and topics involved in a move, which
//! `--verify` removes afterwards.

use super::plan::ReassignmentPlan;
use crate::Output;
use crate::failure::{self, Failure};
use millrace_client::admin::{AlterConfig, ConfigResource, Reassignment, ResourceType};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, TopicPartition};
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

/// The brokers that send a partition's records during its move, and those that receive them.
#[derive(Debug, PartialEq, Eq)]
pub struct PartitionMove {
    sources: BTreeSet<i32>,
    destinations: BTreeSet<i32>,
}

type Moves = BTreeMap<TopicPartition, PartitionMove>;

/// Returns the moves that will be running once the plan has started. They include the `running`
/// ones, because a topic has only one list of throttled replicas, which a new plan overwrites.
pub fn moves(
    plan: &ReassignmentPlan,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    running: &BTreeMap<TopicPartition, Reassignment>,
) -> Moves {
    let mut moves = Moves::new();
    for (tp, reassignment) in running {
        let destinations = BTreeSet::from_iter(reassignment.adding.iter().copied());
        let sources = &BTreeSet::from_iter(reassignment.replicas.iter().copied()) - &destinations;
        moves.insert(
            tp.clone(),
            PartitionMove {
                sources,
                destinations,
            },
        );
    }
    for (tp, assignment) in plan {
        let sources = match moves.remove(tp) {
            Some(running) => running.sources,
            None => current.get(tp).into_iter().flatten().copied().collect(),
        };
        let destinations = &BTreeSet::from_iter(assignment.replicas.iter().copied()) - &sources;
        moves.insert(
            tp.clone(),
            PartitionMove {
                sources,
                destinations,
            },
        );
    }
    moves
}

/// Returns the throttled leaders and followers of each topic, as `partition:broker` in Kafka's
/// order.
fn throttled_replicas(moves: &Moves) -> BTreeMap<&str, [String; 2]> {
    let mut topics: BTreeMap<&str, [BTreeSet<String>; 2]> = BTreeMap::new();
    for (tp, partition_move) in moves {
        let [leaders, followers] = topics.entry(&*tp.topic).or_default();
        let name = |id: &i32| format!("{}:{id}", tp.partition);
        leaders.extend(partition_move.sources.iter().map(name));
        followers.extend(partition_move.destinations.iter().map(name));
    }
    let join = |names: BTreeSet<String>| Vec::from_iter(names).join(",");
    topics
        .into_iter()
        .map(|(topic, lists)| (topic, lists.map(join)))
        .collect()
}

/// Limits the moves between brokers to `rate` bytes per second.
pub async fn limit_replication(
    client: &Client,
    moves: &Moves,
    rate: i64,
    out: &mut Output,
) -> Result<(), Failure> {
    for (topic, [leaders, followers]) in throttled_replicas(moves) {
        let changes = [
            AlterConfig::Set(LEADER_REPLICAS_CONFIG.to_owned(), leaders),
            AlterConfig::Set(FOLLOWER_REPLICAS_CONFIG.to_owned(), followers),
        ];
        let resource = ConfigResource::topic(topic);
        client.alter_configs(&resource, &changes, false).await?;
    }
    let brokers = moves
        .values()
        .flat_map(|each| &each.sources | &each.destinations);
    set_rates(client, brokers.collect(), &BROKER_RATE_CONFIGS, rate).await?;
    Ok(writeln!(
        out,
        "The inter-broker throttle limit was set to {rate} B/s"
    )?)
}

/// Limits the moves between the log directories of each broker to `rate` bytes per second.
pub async fn limit_directory_moves(
    client: &Client,
    brokers: BTreeSet<i32>,
    rate: i64,
    out: &mut Output,
) -> Result<(), Failure> {
    set_rates(client, brokers, &[DIRECTORY_RATE_CONFIG], rate).await?;
    Ok(writeln!(
        out,
        "The replica-alter-dir throttle limit was set to {rate} B/s"
    )?)
}

async fn set_rates(
    client: &Client,
    brokers: BTreeSet<i32>,
    configs: &[&str],
    rate: i64,
) -> Result<(), Failure> {
    let set = |name: &&str| AlterConfig::Set((*name).to_owned(), rate.to_string());
    let changes: Vec<AlterConfig> = configs.iter().map(set).collect();
    let running = super::broker_racks(client).await?;
    for id in brokers {
        // A broker's configs are changed through that broker. A stopped one sends no records, and
        // the destinations are running, so their throttles still limit the move.
        if running.contains_key(&id) {
            client
                .alter_configs(&broker_resource(id), &changes, false)
                .await?;
        } else {
            eprintln!("warning: broker {id} is not running, so it gets no throttle");
        }
    }
    Ok(())
}

/// Returns the topics' lists of throttled replicas, joined by commas.
async fn throttled_lists(client: &Client, topics: &BTreeSet<String>) -> Result<String, Failure> {
    let mut lists = Vec::new();
    for topic in topics {
        let mut configs = match client.describe_configs(&ConfigResource::topic(topic)).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => continue,
            configs => configs?,
        };
        configs
            .retain(|it| [LEADER_REPLICAS_CONFIG, FOLLOWER_REPLICAS_CONFIG].contains(&&*it.name));
        lists.extend(configs.into_iter().filter_map(|config| config.value));
    }
    Ok(lists.join(","))
}

/// Returns whether a list of throttled replicas includes one on `broker`.
fn includes_broker(list: &str, broker: i32) -> bool {
    let suffix = format!(":{broker}");
    let mut replicas = list.split(',').map(str::trim);
    replicas.any(|replica| replica == "*" || replica.ends_with(&suffix))
}

/// Returns the running brokers. A stopped one is a failure if `topics` are throttled on it, and
/// otherwise gets a warning, because its own configs cannot be read.
async fn brokers_to_clear(client: &Client, topics: &BTreeSet<String>) -> Result<Vec<i32>, Failure> {
    let cluster = match client.describe_cluster(true).await {
        // Brokers older than Kafka 4.0 list only the running ones.
        Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => {
            client.describe_cluster(false).await?
        }
        cluster => cluster?,
    };
    let (stopped, running): (Vec<_>, Vec<_>) = cluster
        .brokers
        .into_iter()
        .partition(|broker| broker.is_fenced);
    if !stopped.is_empty() {
        let throttled = throttled_lists(client, topics).await?;
        for id in stopped.iter().map(|broker| broker.id) {
            if includes_broker(&throttled, id) {
                failure::report(format!(
                    "cannot clear the throttles of broker {id}, which is not running; run --verify \
                     when it is back"
                ));
            } else {
                eprintln!("warning: broker {id} is not running, so it keeps any throttle it has");
            }
        }
    }
    Ok(running.iter().map(|broker| broker.id).collect())
}

/// Removes the throttles of the plan's topics and of all brokers, except those that the `remaining`
/// moves use. After a move, neither the plan nor the metadata says which brokers were its sources.
pub async fn clear(
    client: &Client,
    plan: &ReassignmentPlan,
    remaining: &BTreeMap<TopicPartition, Reassignment>,
    out: &mut Output,
) -> Result<(), Failure> {
    let mut topics: BTreeSet<String> = plan.keys().map(|tp| tp.topic.to_string()).collect();
    for tp in remaining.keys() {
        topics.remove(&*tp.topic);
    }
    let mut brokers = brokers_to_clear(client, &topics).await?;
    brokers.retain(|id| !remaining.values().any(|it| it.replicas.contains(id)));
    if !remaining.is_empty() {
        writeln!(
            out,
            "Keeping the throttles of the brokers and topics that are still moving {}. Run \
             --verify when those moves have finished.",
            partition_names(remaining)
        )?;
    }

    announce_clearing("broker", &brokers, out)?;
    let delete = |name: &str| AlterConfig::Delete(name.to_owned());
    let [leader, follower] = BROKER_RATE_CONFIGS.map(delete);
    let changes = [leader, follower, delete(DIRECTORY_RATE_CONFIG)];
    for id in brokers {
        let resource = broker_resource(id);
        if let Err(error) = client.alter_configs(&resource, &changes, false).await {
            failure::report(format!(
                "cannot clear the throttles of broker {id}: {error}"
            ));
        }
    }

    announce_clearing("topic", &Vec::from_iter(&topics), out)?;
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

fn announce_clearing(kind: &str, names: &[impl ToString], out: &mut Output) -> std::io::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let plural = if names.len() == 1 { "" } else { "s" };
    let names = Vec::from_iter(names.iter().map(ToString::to_string)).join(",");
    writeln!(
        out,
        "Clearing {kind}-level throttles on {kind}{plural} {names}"
    )
}

/// Lists the partitions that are being reassigned, separated by commas.
pub fn partition_names(reassignments: &BTreeMap<TopicPartition, Reassignment>) -> String {
    let names: Vec<String> = reassignments
        .keys()
        .map(TopicPartition::to_string)
        .collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reassign::plan;

    #[test]
    fn list_includes_only_the_brokers_that_it_names() {
        assert!(includes_broker("0:1, 1:3 ,2:5", 3));
        assert!(includes_broker(",*", 3));
        assert!(!includes_broker("3:1,0:13,0:31", 3));
        assert!(!includes_broker("", 3));
    }

    #[test]
    fn additional_plan_keeps_the_throttles_of_running_moves() {
        let tp = |partition| TopicPartition::new("t", partition);
        let adding = |source, destination| Reassignment {
            replicas: vec![destination, source],
            adding: vec![destination],
            removing: vec![source],
        };
        let running = [(tp(0), adding(1, 2)), (tp(1), adding(3, 4))].into();
        let current = [(tp(1), vec![4, 3]), (tp(2), vec![5])].into();
        let plan = plan::parse(
            r#"{"partitions": [{"topic": "t", "partition": 1, "replicas": [4]},
                               {"topic": "t", "partition": 2, "replicas": [5, 6]}]}"#,
        );
        let moves = moves(&plan.expect("a plan"), &current, &running);
        assert_eq!(
            throttled_replicas(&moves)["t"],
            ["0:1,1:3,2:5", "0:2,1:4,2:6"]
        );
    }
}
