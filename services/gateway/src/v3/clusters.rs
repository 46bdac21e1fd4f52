//! The v3 routes that describe the cluster and its brokers, from Kafka's DescribeCluster.
//!
//! A gateway serves one cluster. Clients list the clusters to learn its id, which all other v3
//! paths contain.

use super::{Cluster, Kind, Link, List, Resource, not_found};
use crate::error::Result;
use crate::http::Routes;
use axum::Json;
use millrace_client::admin::DescribedBroker;
use schemars::JsonSchema;
use serde::Serialize;

pub fn add_routes(routes: &mut Routes) {
    routes.get("", get_cluster, "Describe the cluster");
    routes.get("/brokers", list_brokers, "List the brokers");
    routes.get("/brokers/{broker}", get_broker, "Describe a broker");
}

/// The root resource of the v3 API, which links to the cluster's other resources.
#[derive(Serialize, JsonSchema)]
pub struct KafkaCluster {
    controller: Option<Link>,
    acls: Link,
    brokers: Link,
    broker_configs: Link,
    consumer_groups: Link,
    topics: Link,
    partition_reassignments: Link,
}

impl Kind for KafkaCluster {
    const KIND: &'static str = "KafkaCluster";
}

#[derive(Serialize, JsonSchema)]
struct KafkaBroker {
    broker_id: i32,
    host: String,
    port: i32,
    rack: Option<String>,
    configs: Link,
    partition_replicas: Link,
}

impl Kind for KafkaBroker {
    const KIND: &'static str = "KafkaBroker";
}

async fn describe(cluster: &Cluster) -> Result<Resource<KafkaCluster>> {
    let controller = cluster.kafka().describe_cluster(false).await?.controller;
    let fields = KafkaCluster {
        controller: controller.map(|id| cluster.link(format!("/brokers/{id}"))),
        acls: cluster.link("/acls"),
        brokers: cluster.link("/brokers"),
        broker_configs: cluster.link("/broker-configs"),
        consumer_groups: cluster.link("/consumer-groups"),
        topics: cluster.link("/topics"),
        partition_reassignments: cluster.link("/topics/-/partitions/-/reassignment"),
    };
    Ok(cluster.resource("", fields))
}

pub async fn list_clusters(cluster: Cluster) -> Result<Json<List<KafkaCluster>>> {
    Ok(cluster.list([describe(&cluster).await?]))
}

async fn get_cluster(cluster: Cluster) -> Result<Json<Resource<KafkaCluster>>> {
    describe(&cluster).await.map(Json)
}

fn broker_resource(cluster: &Cluster, broker: DescribedBroker) -> Resource<KafkaBroker> {
    let path = format!("/brokers/{}", broker.id);
    let fields = KafkaBroker {
        broker_id: broker.id,
        host: broker.host,
        port: broker.port,
        rack: broker.rack,
        configs: cluster.link(format!("{path}/configs")),
        partition_replicas: cluster.link(format!("{path}/partition-replicas")),
    };
    cluster.resource(&path, fields)
}

async fn list_brokers(cluster: Cluster) -> Result<Json<List<KafkaBroker>>> {
    let brokers = cluster.kafka().describe_cluster(false).await?.brokers;
    Ok(cluster.list(
        brokers
            .into_iter()
            .map(|broker| broker_resource(&cluster, broker)),
    ))
}

/// Returns the broker that the path names.
pub async fn find_broker(cluster: &Cluster) -> Result<DescribedBroker> {
    let id = cluster.path.number("broker")?;
    let brokers = cluster.kafka().describe_cluster(false).await?.brokers;
    let broker = brokers.into_iter().find(|broker| broker.id == id);
    broker.ok_or_else(|| not_found("broker", id))
}

async fn get_broker(cluster: Cluster) -> Result<Json<Resource<KafkaBroker>>> {
    Ok(Json(broker_resource(
        &cluster,
        find_broker(&cluster).await?,
    )))
}
