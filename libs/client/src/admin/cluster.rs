//! Cluster operations: brokers, their API versions and their log directories.
//!
//! Any broker can describe the cluster or accept the request to unregister a broker. API versions
//! and log directories are requested from the broker that they belong to.

use crate::client::{Client, TopicSelection};
use crate::connection::Connection;
use crate::controllers::{ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER};
use crate::wire::messages::{
    DescribeClusterRequest, DescribeLogDirsRequest, UnregisterBrokerRequest,
};
use crate::{Error, TopicPartition, Versions};
use bytes::Bytes;
use millrace_wire::next_steps_tag::NEXT_STEPS_TAG;
use millrace_wire::{ErrorCode, remote_size_tag};

/// A registered broker. Unlike [`crate::Broker`], it may be fenced, and so not serve clients.
#[derive(Clone, Debug)]
pub struct DescribedBroker {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
    pub is_fenced: bool,
}

/// The cluster's ID, the node that it reports as controller, and its brokers sorted by ID.
#[derive(Clone, Debug)]
pub struct ClusterDescription {
    pub cluster_id: String,
    pub controller: Option<i32>,
    pub brokers: Vec<DescribedBroker>,
}

/// The size and lag of one replica in a log directory.
#[derive(Clone, Debug)]
pub struct LogDirReplica {
    pub partition: TopicPartition,
    /// The size on the broker's disk.
    pub size_bytes: i64,
    /// The size of the partition's records in tiered storage, which all its replicas share. `None`
    /// if it has no records there, or if the broker does not report this Millrace extension.
    pub remote_size_bytes: Option<u64>,
    pub offset_lag: i64,
    /// Whether the replica is the target of an unfinished move between log directories (KIP-113).
    pub is_future: bool,
}

/// One log directory of a broker, with its replicas, and its volume's capacity if that is reported.
#[derive(Clone, Debug)]
pub struct LogDir {
    pub path: String,
    pub error: ErrorCode,
    pub total_bytes: Option<i64>,
    pub usable_bytes: Option<i64>,
    pub replicas: Vec<LogDirReplica>,
}

impl Client {
    pub async fn describe_cluster(
        &self,
        include_fenced: bool,
    ) -> Result<ClusterDescription, Error> {
        self.describe_nodes(ENDPOINT_TYPE_BROKER, include_fenced)
            .await
    }

    /// Returns the recovery commands that a Millrace cluster needs, as JSON. Kafka returns `None`.
    pub async fn describe_next_steps(&self) -> Result<Option<Bytes>, Error> {
        let mut request = DescribeClusterRequest::default();
        request
            .unknown_tagged_fields
            .insert(NEXT_STEPS_TAG, Bytes::new());

        self.retry("describeCluster", || async {
            let mut response = self.query(&request).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            Ok(response.unknown_tagged_fields.remove(&NEXT_STEPS_TAG))
        })
        .await
    }

    /// Lists the controllers in place of the brokers. See [`Client::uses_controllers`].
    pub async fn describe_controllers(&self) -> Result<ClusterDescription, Error> {
        self.describe_nodes(ENDPOINT_TYPE_CONTROLLER, false).await
    }

    /// Returns the cluster's ID from a broker or a controller. It is empty if none is reported.
    pub async fn describe_cluster_id(&self) -> Result<String, Error> {
        let cluster = if self.uses_controllers().await? {
            self.describe_controllers().await?
        } else {
            self.describe_cluster(false).await?
        };
        Ok(cluster.cluster_id)
    }

    async fn describe_nodes(
        &self,
        endpoint_type: i8,
        include_fenced: bool,
    ) -> Result<ClusterDescription, Error> {
        let send = |connection: Connection| async move {
            let version = connection.negotiated_version::<DescribeClusterRequest>(i16::MAX)?;
            let mut request = DescribeClusterRequest::default();
            request.endpoint_type = endpoint_type;
            if include_fenced {
                if version < 2 {
                    return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
                }
                request.include_fenced_brokers = true;
            }
            connection.send_version(version, &request).await
        };

        self.retry("describeCluster", || async {
            let response = self.look_up(send).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            let mut brokers: Vec<DescribedBroker> = response
                .brokers
                .iter()
                .map(|broker| DescribedBroker {
                    id: broker.broker_id.0,
                    host: broker.host.to_string(),
                    port: broker.port,
                    rack: broker.rack.as_ref().map(|rack| rack.to_string()),
                    is_fenced: broker.is_fenced,
                })
                .collect();
            brokers.sort_by_key(|broker| broker.id);
            Ok(ClusterDescription {
                cluster_id: response.cluster_id.to_string(),
                controller: Some(response.controller_id.0).filter(|&id| id >= 0),
                brokers,
            })
        })
        .await
    }

    /// Returns the API versions that a broker supports.
    pub async fn broker_versions(&self, id: i32) -> Result<Versions, Error> {
        self.retry("apiVersions", || async {
            Ok(self.broker(id).await?.versions().clone())
        })
        .await
    }

    pub async fn describe_log_dirs(&self, broker: i32) -> Result<Vec<LogDir>, Error> {
        if self.metadata().brokers.is_empty() {
            self.retry("metadata", || async {
                self.refresh(TopicSelection::None, false).await
            })
            .await?;
        }

        let mut request = DescribeLogDirsRequest::default();
        request.topics = None;
        let response = self
            .send_to_broker("describeLogDirs", broker, &request)
            .await?;
        Error::check(response.error_code, None)?;

        let non_negative = |bytes: i64| Some(bytes).filter(|&bytes| bytes >= 0);
        let dirs = response.results.into_iter().map(|dir| {
            let mut replicas = Vec::new();
            for topic in &dir.topics {
                for partition in &topic.partitions {
                    replicas.push(LogDirReplica {
                        partition: TopicPartition::new(
                            topic.name.as_str(),
                            partition.partition_index,
                        ),
                        size_bytes: partition.partition_size,
                        remote_size_bytes: remote_size_tag::read(&partition.unknown_tagged_fields),
                        offset_lag: partition.offset_lag,
                        is_future: partition.is_future_key,
                    });
                }
            }
            LogDir {
                path: dir.log_dir.to_string(),
                error: ErrorCode::from(dir.error_code),
                total_bytes: non_negative(dir.total_bytes),
                usable_bytes: non_negative(dir.usable_bytes),
                replicas,
            }
        });
        Ok(dirs.collect())
    }

    pub async fn unregister_broker(&self, id: i32) -> Result<(), Error> {
        let mut request = UnregisterBrokerRequest::default();
        request.broker_id = crate::wire::messages::BrokerId(id);
        self.retry("unregisterBroker", || async {
            let response = self.any_broker().await?.send(&request).await?;
            Error::check(response.error_code, response.error_message.as_deref())
        })
        .await
    }
}
