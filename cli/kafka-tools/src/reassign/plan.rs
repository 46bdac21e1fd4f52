//! Reassignment plans: their JSON format, and the generation of a balanced plan.

use crate::json_file;
use millrace_client::TopicPartition;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A log directory value that lets the broker choose.
pub const ANY_DIRECTORY: &str = "any";

/// A partition's replicas, with the preferred leader first, and the log directory of each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaAssignment {
    pub replicas: Vec<i32>,
    pub directories: Vec<String>,
}

pub type ReassignmentPlan = BTreeMap<TopicPartition, ReplicaAssignment>;

pub fn parse(text: &str) -> Result<ReassignmentPlan, String> {
    let mut plan = ReassignmentPlan::new();
    let mut duplicates = BTreeSet::new();
    for entry in json_file::parse_entries(text, "partitions")? {
        let tp = json_file::partition(&entry)?;
        let missing = || format!("an entry in \"partitions\" has no \"replicas\" array: {entry}");
        let replicas: Vec<i32> = entry
            .get("replicas")
            .and_then(Value::as_array)
            .ok_or_else(missing)?
            .iter()
            .map(|id| {
                let id = id.as_i64().and_then(|id| i32::try_from(id).ok());
                id.ok_or_else(|| format!("\"replicas\" must contain only broker IDs: {entry}"))
            })
            .collect::<Result<_, String>>()?;
        if replicas.is_empty() {
            return Err("every partition needs at least one replica".to_owned());
        }
        if replicas.iter().collect::<BTreeSet<_>>().len() < replicas.len() {
            return Err(format!(
                "the replicas of {tp} name a broker more than once: {}",
                join(&replicas, ",")
            ));
        }

        let directories = match entry.get("log_dirs").and_then(Value::as_array) {
            None => vec![ANY_DIRECTORY.to_owned(); replicas.len()],
            Some(dirs) => dirs
                .iter()
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
        };
        if directories.len() != replicas.len() {
            return Err(format!(
                "{} replicas but {} log_dirs for partition {tp}: the counts must match",
                replicas.len(),
                directories.len()
            ));
        }

        let assignment = ReplicaAssignment {
            replicas,
            directories,
        };
        if plan.insert(tp.clone(), assignment).is_some() {
            duplicates.insert(tp.to_string());
        }
    }

    if plan.is_empty() {
        return Err("the plan lists no partitions".to_owned());
    }
    if duplicates.is_empty() {
        Ok(plan)
    } else {
        Err(format!(
            "partitions listed more than once in the plan: {}",
            duplicates.into_iter().collect::<Vec<_>>().join(",")
        ))
    }
}

pub fn topics_to_move(text: &str) -> Result<Vec<String>, String> {
    let mut topics: Vec<String> = Vec::new();
    for entry in json_file::parse_entries(text, "topics")? {
        let topic = entry.get("topic").and_then(Value::as_str).ok_or_else(|| {
            format!("an entry in \"topics\" has no valid \"topic\" field: {entry}")
        })?;
        if topics.iter().any(|known| known == topic) {
            return Err(format!("topic {topic} is listed more than once"));
        }
        topics.push(topic.to_owned());
    }
    Ok(topics)
}

/// Formats a plan by hand, because a `serde_json` map would not keep Kafka's field order.
pub fn to_json(plan: &ReassignmentPlan) -> String {
    let entries: Vec<String> = plan
        .iter()
        .map(|(tp, assignment)| {
            format!(
                "{{\"topic\":{},\"partition\":{},\"replicas\":{},\"log_dirs\":{}}}",
                json!(&*tp.topic),
                tp.partition,
                json!(assignment.replicas),
                json!(assignment.directories)
            )
        })
        .collect();
    format!("{{\"version\":1,\"partitions\":[{}]}}", entries.join(","))
}

pub fn join<T: ToString>(items: &[T], separator: &str) -> String {
    items
        .iter()
        .map(T::to_string)
        .collect::<Vec<_>>()
        .join(separator)
}

/// The rack of each broker. All racks are `None` when placement ignores racks.
pub type BrokerRacks = BTreeMap<i32, Option<String>>;

/// Spreads each topic's partitions evenly over the brokers, with a partition's replicas in
/// different racks where possible.
pub fn generate(
    topics: &BTreeMap<String, Vec<(i32, usize)>>,
    brokers: &BrokerRacks,
) -> Result<ReassignmentPlan, String> {
    let mut plan = ReassignmentPlan::new();
    for (topic, partitions) in topics {
        // Start at a random broker, so that the same one does not lead the first partition of every
        // topic.
        let mut order = interleave_racks(brokers);
        if order.is_empty() {
            return Err("there is no broker to move partitions to".to_owned());
        }
        let start = rand::random_range(..order.len());
        order.rotate_left(start);
        for (n, &(partition, factor)) in partitions.iter().enumerate() {
            if factor > order.len() {
                return Err(format!(
                    "cannot place {factor} replicas of a partition on {} brokers",
                    order.len()
                ));
            }
            let replicas = place_replicas(&order, brokers, n, factor);
            let assignment = ReplicaAssignment {
                directories: vec![ANY_DIRECTORY.to_owned(); replicas.len()],
                replicas,
            };
            plan.insert(TopicPartition::new(topic.as_str(), partition), assignment);
        }
    }
    Ok(plan)
}

/// Orders the brokers by taking one from each rack in turn.
fn interleave_racks(brokers: &BrokerRacks) -> Vec<i32> {
    let mut racks: BTreeMap<&Option<String>, Vec<i32>> = BTreeMap::new();
    for (id, rack) in brokers {
        racks.entry(rack).or_default().push(*id);
    }
    let longest = racks.values().map(Vec::len).max().unwrap_or(0);
    let nth = |n: usize| racks.values().filter_map(move |rack| rack.get(n).copied());
    (0..longest).flat_map(nth).collect()
}

fn place_replicas(order: &[i32], brokers: &BrokerRacks, n: usize, factor: usize) -> Vec<i32> {
    let leader = order[n % order.len()];
    let mut replicas = vec![leader];
    // Shift the followers on each pass through the leaders, so that a leader does not always get
    // the same ones.
    let round = n / order.len();
    let others = order.len() - 1;
    let follower = |i: usize| order[(n + 1 + (round + i) % others.max(1)) % order.len()];
    for require_new_rack in [true, false] {
        for id in (0..others).map(follower) {
            let rack = |id: i32| brokers.get(&id).cloned().flatten();
            let is_new_rack = rack(id).is_none() || replicas.iter().all(|&r| rack(r) != rack(id));
            if replicas.len() < factor
                && !replicas.contains(&id)
                && (is_new_rack || !require_new_rack)
            {
                replicas.push(id);
            }
        }
    }
    replicas
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_round_trips_and_invalid_plans_are_rejected() {
        let text = r#"{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[1,2],"log_dirs":["any","/d"]}]}"#;
        assert_eq!(to_json(&parse(text).expect("a plan")), text);
        let assert_rejected = |partitions: &str, expected: &str| {
            let text = format!(r#"{{"version":1,"partitions":[{partitions}]}}"#);
            assert_eq!(parse(&text), Err(expected.to_owned()));
        };
        assert_rejected("", "the plan lists no partitions");
        assert_rejected(
            r#"{"topic":"a","partition":0,"replicas":[]}"#,
            "every partition needs at least one replica",
        );
        assert_rejected(
            r#"{"topic":"a","partition":0,"replicas":[1,1]}"#,
            "the replicas of a-0 name a broker more than once: 1,1",
        );
        let one = r#"{"topic":"a","partition":0,"replicas":[1]}"#;
        assert_rejected(
            &format!("{one},{one}"),
            "partitions listed more than once in the plan: a-0",
        );
        assert_rejected(
            r#"{"topic":"a","partition":0,"replicas":[1],"log_dirs":[]}"#,
            "1 replicas but 0 log_dirs for partition a-0: the counts must match",
        );
    }

    #[test]
    fn partitions_are_spread_over_brokers_and_racks() {
        let rack = |name: &str| Some(name.to_owned());
        let brokers: BrokerRacks = [
            (1, rack("x")),
            (2, rack("x")),
            (3, rack("y")),
            (4, rack("y")),
        ]
        .into();
        let partitions: Vec<(i32, usize)> = (0..12).map(|id| (id, 2)).collect();
        let topics = [("t".to_owned(), partitions)].into();
        let plan = generate(&topics, &brokers).expect("a plan");
        let mut leader_counts: BTreeMap<i32, usize> = BTreeMap::new();
        for assignment in plan.values() {
            *leader_counts.entry(assignment.replicas[0]).or_default() += 1;
            let racks: BTreeSet<_> = assignment.replicas.iter().map(|id| &brokers[id]).collect();
            assert_eq!(racks.len(), 2, "{assignment:?}");
        }
        assert_eq!(
            leader_counts.into_values().collect::<Vec<_>>(),
            [3, 3, 3, 3]
        );
        let topics = [("t".to_owned(), vec![(0, 5)])].into();
        assert!(generate(&topics, &brokers).is_err());
    }
}
