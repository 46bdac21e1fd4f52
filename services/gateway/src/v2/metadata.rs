//! The read-only v2 routes that describe brokers, topics and partitions.
//!
//! Each request fetches current metadata as its caller, so it shows only the topics that the caller
//! may describe. The list of topics omits internal topics.

use super::V2;
use crate::auth::Caller;
use crate::error::{Result, unless_denied};
use crate::http::{PathParams, Routes};
use crate::records::{find_partition, find_topic, offset_range};
use millrace_client::Partition;
use millrace_client::admin::ConfigResource;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

pub fn add_routes(routes: &mut Routes) {
    const PARTITION: &str = "/topics/{topic}/partitions/{partition}";
    routes.get("/brokers", list_brokers, "List the brokers' ids");
    routes.get("/topics", list_topics, "List the topics' names");
    routes.get("/topics/{topic}", get_topic, "Describe a topic");
    routes.get(
        "/topics/{topic}/partitions",
        list_partitions,
        "List a topic's partitions",
    );
    routes.get(PARTITION, get_partition, "Describe a partition");
    routes.get(
        &format!("{PARTITION}/offsets"),
        get_offsets,
        "Get a partition's offsets",
    );
}

#[derive(Serialize, JsonSchema)]
struct BrokerIds {
    brokers: Vec<i32>,
}

#[derive(Serialize, JsonSchema)]
struct TopicMetadata {
    name: String,
    /// Empty unless the caller may describe the topic's configuration.
    configs: BTreeMap<String, Option<String>>,
    partitions: Vec<PartitionMetadata>,
}

#[derive(Serialize, JsonSchema)]
struct PartitionMetadata {
    partition: i32,
    leader: i32,
    replicas: Vec<ReplicaMetadata>,
}

#[derive(Serialize, JsonSchema)]
struct ReplicaMetadata {
    broker: i32,
    leader: bool,
    in_sync: bool,
}

#[derive(Serialize, JsonSchema)]
struct OffsetRange {
    beginning_offset: i64,
    end_offset: i64,
}

fn describe(partition: &Partition) -> PartitionMetadata {
    let replicas = partition.replicas.iter().map(|&broker| ReplicaMetadata {
        broker,
        leader: partition.leader == Some(broker),
        in_sync: partition.in_sync.contains(&broker),
    });
    PartitionMetadata {
        partition: partition.id,
        leader: partition.leader.unwrap_or(-1),
        replicas: replicas.collect(),
    }
}

async fn list_brokers(caller: Caller) -> Result<V2<BrokerIds>> {
    let cluster = caller.kafka().describe_cluster(false).await?;
    let brokers = cluster.brokers.iter().map(|broker| broker.id).collect();
    Ok(V2(BrokerIds { brokers }))
}

async fn list_topics(caller: Caller) -> Result<V2<Vec<String>>> {
    Ok(V2(caller
        .kafka()
        .list_topics()
        .await?
        .into_iter()
        .filter(|topic| !topic.is_internal)
        .map(|topic| topic.name)
        .collect()))
}

async fn get_topic(caller: Caller, path: PathParams) -> Result<V2<TopicMetadata>> {
    let topic = find_topic(caller.kafka(), path.text("topic")).await?;
    let resource = ConfigResource::topic(&topic.name);
    let configs = unless_denied(caller.kafka().describe_configs(&resource).await)?;
    Ok(V2(TopicMetadata {
        configs: configs
            .into_iter()
            .flatten()
            .map(|setting| (setting.name, setting.value))
            .collect(),
        partitions: topic.partitions.iter().map(describe).collect(),
        name: topic.name,
    }))
}

async fn list_partitions(caller: Caller, path: PathParams) -> Result<V2<Vec<PartitionMetadata>>> {
    let topic = find_topic(caller.kafka(), path.text("topic")).await?;
    Ok(V2(topic.partitions.iter().map(describe).collect()))
}

async fn get_partition(caller: Caller, path: PathParams) -> Result<V2<PartitionMetadata>> {
    let topic = find_topic(caller.kafka(), path.text("topic")).await?;
    Ok(V2(describe(find_partition(
        &topic,
        path.number("partition")?,
    )?)))
}

async fn get_offsets(caller: Caller, path: PathParams) -> Result<V2<OffsetRange>> {
    let topic = find_topic(caller.kafka(), path.text("topic")).await?;
    let range = offset_range(caller.kafka(), &topic, path.number("partition")?).await?;
    Ok(V2(OffsetRange {
        beginning_offset: range.start,
        end_offset: range.end,
    }))
}
