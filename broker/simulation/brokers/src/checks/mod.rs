//! The properties that every run must have, besides those that the ledger and the clients check.
//!
//! - Safety: [`leaders`], [`records`] and [`warnings`].
//! - Liveness: [`outage`], [`settled`], [`maintenance`], [`full_disks`], [`repair`] and
//!   [`sick_broker`].

pub mod fetch;
pub mod full_disks;
pub mod leaders;
pub mod maintenance;
pub mod outage;
mod probe;
pub mod records;
pub mod repair;
pub mod restore_points;
pub mod settled;
pub mod sick_broker;
pub mod warnings;

use crate::clients::{connect, metadata};
use crate::plan::{BrokerId, UNDELETED_TOPIC_PREFIX};
use millrace_client::TopicPartition;
use millrace_wire::messages::MetadataResponse;
use std::collections::{BTreeMap, BTreeSet};

/// A partition as one broker reports it in a Metadata response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedPartition {
    pub leader: Option<BrokerId>,
    pub epoch: i32,
    pub replicas: Vec<BrokerId>,
    pub in_sync: BTreeSet<BrokerId>,
    pub offline: BTreeSet<BrokerId>,
}

pub type ReportedPartitions = BTreeMap<TopicPartition, ReportedPartition>;

fn reported_partitions(response: &MetadataResponse) -> ReportedPartitions {
    let mut reported = ReportedPartitions::new();
    for topic in &response.topics {
        let name = topic.name.as_ref().map_or("", |name| name.0.as_str());
        if name.starts_with(UNDELETED_TOPIC_PREFIX) {
            continue;
        }
        for partition in &topic.partitions {
            let state = ReportedPartition {
                leader: Some(partition.leader_id.0).filter(|id| *id >= 0),
                epoch: partition.leader_epoch,
                replicas: partition.replica_nodes.iter().map(|id| id.0).collect(),
                in_sync: partition.isr_nodes.iter().map(|id| id.0).collect(),
                offline: partition.offline_replicas.iter().map(|id| id.0).collect(),
            };
            reported.insert(TopicPartition::new(name, partition.partition_index), state);
        }
    }
    reported
}

/// Asks one broker about all partitions.
async fn ask_broker(broker: BrokerId) -> Result<ReportedPartitions, String> {
    let response = async { metadata(&connect(broker).await?).await }.await;
    match response {
        Ok(response) => Ok(reported_partitions(&response)),
        Err(error) => Err(format!("broker {broker} does not respond: {error}")),
    }
}
