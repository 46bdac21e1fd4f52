//! Serves the console's overview: brokers, disks, rebalancing and the last hour's metrics.
//!
//! The overview combines the cluster's metadata with each broker's log directories and the state of
//! the balancer. Parts that the caller may not see are null, so that the rest of the page still
//! works. The metrics come from [`crate::history`].

use super::PartitionRef;
use crate::auth::Caller;
use crate::error::{Result, unless_denied};
use crate::history::Sample;
use crate::http::Routes;
use axum::Json;
use futures_util::{StreamExt as _, stream};
use millrace_client::admin::{AclOperation, BalancerDescription, BrokerState, LogDir};
use millrace_client::{Client, Partition, TopicSelection};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// Time for a broker to describe its log directories. After it, the response omits its disks.
const LOG_DIRS_TIMEOUT: Duration = Duration::from_secs(2);
const CONCURRENT_BROKERS: usize = 64;
const MAX_LISTED_MOVES: usize = 100;

pub fn add_routes(routes: &mut Routes) {
    routes.get("/cluster", describe, "Summarize the cluster");
    routes.get(
        "/metrics",
        metrics,
        "Get the last hour's throughput and latency",
    );
}

/// A summary of the cluster. The counts cover only the topics that the caller may describe.
#[derive(Serialize, JsonSchema)]
struct Overview {
    cluster_id: String,
    controller: Option<i32>,
    topics: usize,
    partitions: usize,
    under_replicated: usize,
    offline: usize,
    brokers: Vec<BrokerSummary>,
    /// Null unless the caller may describe the cluster.
    rebalancing: Option<Rebalancing>,
}

#[derive(Serialize, JsonSchema)]
struct BrokerSummary {
    id: i32,
    host: String,
    port: i32,
    rack: Option<String>,
    is_up: bool,
    #[schemars(extend("enum" = ["active", "cordoned", "draining"]))]
    state: &'static str,
    replicas: usize,
    leaders: usize,
    /// Null if the broker is down, or the caller may not describe the cluster.
    disks: Option<Vec<Disk>>,
}

#[derive(Serialize, JsonSchema)]
struct Disk {
    path: String,
    total_bytes: Option<i64>,
    usable_bytes: Option<i64>,
    size_bytes: i64,
    error: Option<&'static str>,
}

#[derive(Serialize, JsonSchema)]
struct Rebalancing {
    /// Null if the brokers have no balancer, as with Apache Kafka.
    is_enabled: Option<bool>,
    moves: Vec<Move>,
    total_moves: usize,
    drains: Vec<Drain>,
}

/// A partition reassignment in progress.
#[derive(Serialize, JsonSchema)]
struct Move {
    #[serde(flatten)]
    partition: PartitionRef,
    replicas: Vec<i32>,
    adding: Vec<i32>,
    removing: Vec<i32>,
}

/// The progress of moving all replicas off a broker.
#[derive(Serialize, JsonSchema)]
struct Drain {
    broker: i32,
    replicas_left: i32,
    replicas_at_start: i32,
    blocker: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct MetricsHistory {
    is_configured: bool,
    interval_ms: u64,
    errors: Vec<String>,
    samples: Vec<Sample>,
}

pub fn is_under_replicated(partition: &&Partition) -> bool {
    partition.in_sync.len() < partition.replicas.len()
}

pub fn is_offline(partition: &&Partition) -> bool {
    partition.leader.is_none()
}

/// Returns the log directories of the brokers that respond, if the caller may see them.
pub async fn log_dirs(caller: &Caller) -> Result<BTreeMap<i32, Vec<LogDir>>> {
    if !caller
        .session
        .may_on_cluster(AclOperation::Describe)
        .await?
    {
        return Ok(BTreeMap::new());
    }
    let kafka = caller.kafka();
    let metadata = kafka.refresh(TopicSelection::None, false).await?;
    let describe = |id| async move {
        let dirs = tokio::time::timeout(LOG_DIRS_TIMEOUT, kafka.describe_log_dirs(id)).await;
        Some((id, dirs.ok()?.ok()?))
    };
    let brokers = stream::iter(Vec::from_iter(metadata.brokers.keys().copied()));
    let described: Vec<_> = brokers
        .map(describe)
        .buffered(CONCURRENT_BROKERS)
        .collect()
        .await;
    Ok(described.into_iter().flatten().collect())
}

async fn describe(caller: Caller) -> Result<Json<Overview>> {
    let kafka = caller.kafka();
    let (cluster, topics) = (
        kafka.describe_cluster(true).await?,
        kafka.list_topics().await?,
    );
    let mut dirs = log_dirs(&caller).await?;
    let (mut balancer, mut rebalancing) = (None, None);
    if caller
        .session
        .may_on_cluster(AclOperation::Describe)
        .await?
    {
        balancer = kafka.describe_balancer(false).await.ok();
        rebalancing = unless_denied(describe_rebalancing(kafka, balancer.as_ref()).await)?;
    }
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let mut counts: BTreeMap<i32, (usize, usize)> = BTreeMap::new();
    for partition in partitions.clone() {
        for &broker in &partition.replicas {
            let (replicas, leaders) = counts.entry(broker).or_default();
            *replicas += 1;
            *leaders += usize::from(partition.leader == Some(broker));
        }
    }
    let brokers = cluster.brokers.into_iter().map(|broker| {
        let mut nodes = balancer.iter().flat_map(|balancer| &balancer.nodes);
        let (replicas, leaders) = counts.remove(&broker.id).unwrap_or_default();
        BrokerSummary {
            state: match nodes
                .find(|node| node.id == broker.id)
                .map(|node| node.state)
            {
                Some(BrokerState::Cordoned) => "cordoned",
                Some(BrokerState::Draining) => "draining",
                Some(BrokerState::Active) | None => "active",
            },
            disks: dirs
                .remove(&broker.id)
                .map(|dirs| dirs.into_iter().map(disk).collect()),
            id: broker.id,
            host: broker.host,
            port: broker.port,
            rack: broker.rack,
            is_up: !broker.is_fenced,
            replicas,
            leaders,
        }
    });
    Ok(Json(Overview {
        brokers: brokers.collect(),
        cluster_id: cluster.cluster_id,
        controller: cluster.controller,
        topics: topics.len(),
        partitions: partitions.clone().count(),
        under_replicated: partitions.clone().filter(is_under_replicated).count(),
        offline: partitions.filter(is_offline).count(),
        rebalancing,
    }))
}

fn disk(dir: LogDir) -> Disk {
    Disk {
        size_bytes: dir.replicas.iter().map(|replica| replica.size_bytes).sum(),
        error: (!dir.error.is_none()).then(|| dir.error.message()),
        path: dir.path,
        total_bytes: dir.total_bytes,
        usable_bytes: dir.usable_bytes,
    }
}

async fn describe_rebalancing(
    kafka: &Client,
    balancer: Option<&BalancerDescription>,
) -> Result<Rebalancing> {
    let reassignments = kafka.list_reassignments().await?;
    let total_moves = reassignments.len();
    let moves = reassignments.into_iter().map(|(tp, reassignment)| Move {
        partition: PartitionRef::from(&tp),
        replicas: reassignment.replicas,
        adding: reassignment.adding,
        removing: reassignment.removing,
    });
    let nodes = balancer.iter().flat_map(|balancer| &balancer.nodes);
    let drains = nodes
        .filter(|node| node.state == BrokerState::Draining)
        .map(|node| Drain {
            broker: node.id,
            replicas_left: node.replicas,
            replicas_at_start: node.replicas_at_drain_start,
            blocker: node.blocker.clone(),
        });
    Ok(Rebalancing {
        is_enabled: balancer.map(|balancer| balancer.is_enabled),
        moves: moves.take(MAX_LISTED_MOVES).collect(),
        total_moves,
        drains: drains.collect(),
    })
}

async fn metrics(caller: Caller) -> Result<Json<MetricsHistory>> {
    caller.require_on_cluster(AclOperation::Describe).await?;
    let (config, history) = (&caller.gateway.config, caller.gateway.history.lock());
    Ok(Json(MetricsHistory {
        is_configured: !config.scrape_urls.is_empty(),
        interval_ms: config.scrape_interval.as_millis() as u64,
        errors: history.errors.clone(),
        samples: history.samples.iter().cloned().collect(),
    }))
}
