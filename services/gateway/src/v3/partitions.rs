//! The read-only v3 routes for partitions, their offsets, replicas and their reassignments.
//!
//! Partitions and replicas come from the topics' metadata. Reassignments come from the cluster's
//! list of those in progress, so a completed reassignment is reported as not found.

use super::clusters::find_broker;
use super::{Cluster, Kind, Link, List, Resource, not_found};
use crate::error::{ApiError, Result};
use crate::http::{Query, Routes};
use crate::records::{find_partition, offset_range};
use axum::Json;
use millrace_client::Partition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const OFFSET_TYPE: &str = "earliest_and_latest";

pub fn add_routes(routes: &mut Routes) {
    let below = |path| format!("/topics/{{topic}}/partitions{path}");
    routes.get(&below(""), list_partitions, "List a topic's partitions");
    routes.get(
        &below("/{partition}"),
        get_partition,
        "Describe a partition",
    );
    let summary = "Get a partition's first and end offsets";
    routes.get(&below("/{partition}/offset"), get_offsets, summary);
    routes.get(
        &below("/{partition}/replicas"),
        list_replicas,
        "List a partition's replicas",
    );
    routes.get(
        &below("/{partition}/replicas/{broker}"),
        get_replica,
        "Describe a replica",
    );
    routes.get(
        &below("/{partition}/reassignment"),
        get_reassignment,
        "Describe a reassignment",
    );
    let summary = "List the reassignments of a topic, or of all topics if it is `-`";
    routes.get(&below("/-/reassignment"), list_reassignments, summary);
    let path = "/brokers/{broker}/partition-replicas";
    routes.get(path, list_broker_replicas, "List a broker's replicas");
}

#[derive(Serialize, JsonSchema)]
struct KafkaPartition {
    topic_name: String,
    partition_id: i32,
    leader: Option<Link>,
    replicas: Link,
    reassignment: Link,
}

impl Kind for KafkaPartition {
    const KIND: &'static str = "KafkaPartition";
}

#[derive(Serialize, JsonSchema)]
struct KafkaPartitionWithOffsets {
    topic_name: String,
    partition_id: i32,
    earliest_offset: i64,
    /// The offset of the next record.
    latest_offset: i64,
}

impl Kind for KafkaPartitionWithOffsets {
    const KIND: &'static str = "KafkaPartitionWithOffsets";
}

#[derive(Deserialize, JsonSchema)]
struct OffsetQuery {
    /// Only `earliest_and_latest` is supported.
    offset_type: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct KafkaReplica {
    topic_name: String,
    partition_id: i32,
    broker_id: i32,
    is_leader: bool,
    is_in_sync: bool,
    broker: Link,
}

impl Kind for KafkaReplica {
    const KIND: &'static str = "KafkaReplica";
}

#[derive(Serialize, JsonSchema)]
struct KafkaReassignment {
    topic_name: String,
    partition_id: i32,
    adding_replicas: Vec<i32>,
    removing_replicas: Vec<i32>,
    replicas: Link,
}

impl Kind for KafkaReassignment {
    const KIND: &'static str = "KafkaReassignment";
}

fn partition_resource(
    cluster: &Cluster,
    topic: &str,
    partition: &Partition,
) -> Resource<KafkaPartition> {
    let path = format!("/topics/{topic}/partitions/{}", partition.id);
    let fields = KafkaPartition {
        topic_name: topic.to_owned(),
        partition_id: partition.id,
        leader: (partition.leader).map(|id| cluster.link(format!("{path}/replicas/{id}"))),
        replicas: cluster.link(format!("{path}/replicas")),
        reassignment: cluster.link(format!("{path}/reassignment")),
    };
    cluster.resource(&path, fields)
}

fn replica_resource(
    cluster: &Cluster,
    topic: &str,
    partition: &Partition,
    broker: i32,
) -> Resource<KafkaReplica> {
    let path = format!(
        "/topics/{topic}/partitions/{}/replicas/{broker}",
        partition.id
    );
    let fields = KafkaReplica {
        topic_name: topic.to_owned(),
        partition_id: partition.id,
        broker_id: broker,
        is_leader: partition.leader == Some(broker),
        is_in_sync: partition.in_sync.contains(&broker),
        broker: cluster.link(format!("/brokers/{broker}")),
    };
    cluster.resource(&path, fields)
}

async fn list_partitions(cluster: Cluster) -> Result<Json<List<KafkaPartition>>> {
    let topic = cluster.topic().await?;
    Ok(cluster.list(
        topic
            .partitions
            .iter()
            .map(|partition| partition_resource(&cluster, &topic.name, partition)),
    ))
}

async fn get_partition(cluster: Cluster) -> Result<Json<Resource<KafkaPartition>>> {
    let topic = cluster.topic().await?;
    let partition = find_partition(&topic, cluster.path.number("partition")?)?;
    Ok(Json(partition_resource(&cluster, &topic.name, partition)))
}

async fn get_offsets(
    cluster: Cluster,
    Query(query): Query<OffsetQuery>,
) -> Result<Json<Resource<KafkaPartitionWithOffsets>>> {
    if query.offset_type.is_some_and(|name| name != OFFSET_TYPE) {
        let message = format!("offset_type: expected {OFFSET_TYPE}");
        return Err(ApiError::BadRequest(message));
    }
    let topic = cluster.topic().await?;
    let id = cluster.path.number("partition")?;
    let range = offset_range(cluster.kafka(), &topic, id).await?;
    let path = format!("/topics/{}/partitions/{id}/offset", topic.name);
    let fields = KafkaPartitionWithOffsets {
        topic_name: topic.name,
        partition_id: id,
        earliest_offset: range.start,
        latest_offset: range.end,
    };
    let mut resource = cluster.resource(&path, fields);
    // The name ends with `/offset_type=earliest_and_latest`, where the path has `/offset`.
    resource.metadata.resource_name += &format!("_type={OFFSET_TYPE}");
    Ok(Json(resource))
}

async fn replicas(cluster: &Cluster) -> Result<Vec<Resource<KafkaReplica>>> {
    let topic = cluster.topic().await?;
    let partition = find_partition(&topic, cluster.path.number("partition")?)?;
    Ok(partition
        .replicas
        .iter()
        .map(|id| replica_resource(cluster, &topic.name, partition, *id))
        .collect())
}

async fn list_replicas(cluster: Cluster) -> Result<Json<List<KafkaReplica>>> {
    Ok(cluster.list(replicas(&cluster).await?))
}

async fn get_replica(cluster: Cluster) -> Result<Json<Resource<KafkaReplica>>> {
    let broker = cluster.path.number("broker")?;
    let replica = replicas(&cluster)
        .await?
        .into_iter()
        .find(|replica| replica.fields.broker_id == broker);
    replica
        .map(Json)
        .ok_or_else(|| not_found("a replica on broker", broker))
}

async fn list_broker_replicas(cluster: Cluster) -> Result<Json<List<KafkaReplica>>> {
    let broker = find_broker(&cluster).await?.id;
    let mut replicas = Vec::new();
    for topic in cluster.kafka().list_topics().await? {
        let hosted = topic
            .partitions
            .iter()
            .filter(|partition| partition.replicas.contains(&broker));
        replicas.extend(
            hosted.map(|partition| replica_resource(&cluster, &topic.name, partition, broker)),
        );
    }
    Ok(cluster.list(replicas))
}

async fn reassignments(cluster: &Cluster) -> Result<Vec<Resource<KafkaReassignment>>> {
    let topic = cluster.path.text("topic");
    let selected = cluster
        .kafka()
        .list_reassignments()
        .await?
        .into_iter()
        .filter(|(tp, _)| topic == "-" || *tp.topic == *topic);
    let resources = selected.map(|(tp, reassignment)| {
        let path = format!("/topics/{}/partitions/{}", tp.topic, tp.partition);
        let fields = KafkaReassignment {
            topic_name: tp.topic.to_string(),
            partition_id: tp.partition,
            adding_replicas: reassignment.adding,
            removing_replicas: reassignment.removing,
            replicas: cluster.link(format!("{path}/replicas")),
        };
        cluster.resource(&format!("{path}/reassignment"), fields)
    });
    Ok(resources.collect())
}

async fn list_reassignments(cluster: Cluster) -> Result<Json<List<KafkaReassignment>>> {
    Ok(cluster.list(reassignments(&cluster).await?))
}

async fn get_reassignment(cluster: Cluster) -> Result<Json<Resource<KafkaReassignment>>> {
    let id = cluster.path.number("partition")?;
    let found = reassignments(&cluster)
        .await?
        .into_iter()
        .find(|reassignment| reassignment.fields.partition_id == id);
    found
        .map(Json)
        .ok_or_else(|| not_found("a reassignment of partition", id))
}
