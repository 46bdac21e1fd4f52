//! Operations on the metadata quorum and on cluster feature levels.
//!
//! The quorum is the raft group that replicates the cluster's metadata. Its *voters* elect the
//! leader, and its *observers* only follow the log. A feature's *finalized* level is the level in
//! effect for the whole cluster (KIP-584), which brokers report in their ApiVersions responses.

use super::millis;
use crate::Error;
use crate::client::Client;
use crate::wire::ErrorCode;
use crate::wire::messages::add_raft_voter_request::Listener;
use crate::wire::messages::describe_quorum_request::{PartitionData, TopicData};
use crate::wire::messages::describe_quorum_response::ReplicaState;
use crate::wire::messages::update_features_request::FeatureUpdateKey;
use crate::wire::messages::{
    AddRaftVoterRequest, ApiVersionsRequest, DescribeQuorumRequest, RemoveRaftVoterRequest,
    StrBytes, UpdateFeaturesRequest, Uuid,
};
use std::collections::BTreeMap;
use std::fmt;

/// The name of Kafka's metadata topic.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The replication progress of one voter or observer, as the quorum's leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumReplica {
    pub id: i32,
    pub directory: Uuid,
    pub log_end_offset: i64,
    /// Milliseconds since the Unix epoch, or `None` if unknown to the leader.
    pub last_fetch_ms: Option<i64>,
    pub last_caught_up_ms: Option<i64>,
}

/// The leader, high watermark and members of the metadata quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quorum {
    pub leader: i32,
    pub leader_epoch: i32,
    pub high_watermark: i64,
    pub voters: Vec<QuorumReplica>,
    pub observers: Vec<QuorumReplica>,
    /// Each node's endpoints, as `NAME://HOST:PORT`. Older brokers do not report them.
    pub endpoints: BTreeMap<i32, Vec<String>>,
}

/// Identifies a voter of the metadata quorum by node ID and directory ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftVoter {
    pub id: i32,
    pub directory: Uuid,
}

/// A listener on which a voter can be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterEndpoint {
    pub listener: String,
    /// IPv6 addresses have no brackets here.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for VoterEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let VoterEndpoint {
            listener,
            host,
            port,
        } = self;
        if host.contains(':') {
            write!(f, "{listener}://[{host}]:{port}")
        } else {
            write!(f, "{listener}://{host}:{port}")
        }
    }
}

/// A feature's supported range of levels (inclusive) and its finalized level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Feature {
    pub supported: Option<(i16, i16)>,
    pub finalized: Option<i16>,
}

/// The features that one broker supports, and the levels that the cluster has finalized.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Features {
    pub by_name: BTreeMap<String, Feature>,
    /// `None` if no feature has ever been finalized.
    pub epoch: Option<i64>,
}

/// The direction in which a feature level may change. A safe downgrade is rejected if it would lose
/// metadata, and an unsafe one accepts that loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeType {
    Upgrade,
    SafeDowngrade,
    UnsafeDowngrade,
}

impl UpgradeType {
    fn code(self) -> i8 {
        match self {
            UpgradeType::Upgrade => 1,
            UpgradeType::SafeDowngrade => 2,
            UpgradeType::UnsafeDowngrade => 3,
        }
    }
}

pub(crate) fn describe_quorum_request() -> DescribeQuorumRequest {
    let mut topic = TopicData::default();
    topic.topic_name = crate::client::topic_name(METADATA_TOPIC);
    topic.partitions = vec![PartitionData::default().with_partition_index(0)];
    DescribeQuorumRequest::default().with_topics(vec![topic])
}

impl Client {
    pub async fn describe_quorum(&self) -> Result<Quorum, Error> {
        let request = describe_quorum_request();
        self.retry("describeMetadataQuorum", || async {
            let response = self.query(&request).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            let partition = response
                .topics
                .into_iter()
                .flat_map(|topic| topic.partitions)
                .next()
                .ok_or_else(|| super::topics::missing_result(METADATA_TOPIC))?;
            Error::check(partition.error_code, partition.error_message.as_deref())?;
            let endpoints = response.nodes.iter().map(|node| {
                let texts = node
                    .listeners
                    .iter()
                    .map(|l| format!("{}://{}:{}", l.name, l.host, l.port));
                (node.node_id.0, texts.collect())
            });
            Ok(Quorum {
                leader: partition.leader_id.0,
                leader_epoch: partition.leader_epoch,
                high_watermark: partition.high_watermark,
                voters: partition.current_voters.iter().map(replica).collect(),
                observers: partition.observers.iter().map(replica).collect(),
                endpoints: endpoints.collect(),
            })
        })
        .await
    }

    /// Adds a voter to the metadata quorum and returns once it is a voter. As in Kafka's client, an
    /// error response is not retried.
    pub async fn add_raft_voter(
        &self,
        voter: RaftVoter,
        endpoints: &[VoterEndpoint],
    ) -> Result<(), Error> {
        let mut request = AddRaftVoterRequest::default();
        request.cluster_id = None;
        request.timeout_ms = millis(self.config().request_timeout);
        request.voter_id = voter.id;
        request.voter_directory_id = voter.directory;
        let listener = |endpoint: &VoterEndpoint| {
            let mut listener = Listener::default();
            listener.name = StrBytes::from_string(endpoint.listener.clone());
            listener.host = StrBytes::from_string(endpoint.host.clone());
            listener.port = endpoint.port;
            listener
        };
        request.listeners = endpoints.iter().map(listener).collect();
        let response = self
            .retry("addRaftVoter", || async {
                self.any_broker().await?.send(&request).await
            })
            .await?;
        Error::check(response.error_code, response.error_message.as_deref())
    }

    pub async fn remove_raft_voter(&self, voter: RaftVoter) -> Result<(), Error> {
        let mut request = RemoveRaftVoterRequest::default();
        request.cluster_id = None;
        request.voter_id = voter.id;
        request.voter_directory_id = voter.directory;
        let response = self
            .retry("removeRaftVoter", || async {
                self.any_broker().await?.send(&request).await
            })
            .await?;
        Error::check(response.error_code, response.error_message.as_deref())
    }

    /// Returns the supported and finalized feature levels.
    pub async fn describe_features(&self) -> Result<Features, Error> {
        let mut request = ApiVersionsRequest::default();
        request.client_software_name = StrBytes::from_static_str("millrace-tools");
        request.client_software_version = StrBytes::from_static_str(env!("CARGO_PKG_VERSION"));
        self.retry("describeFeatures", || async {
            let connection = self.any_broker().await?;
            let version = connection.negotiated_version::<ApiVersionsRequest>(i16::MAX)?;
            // ApiVersions responses include features only from version 3.
            if version < 3 {
                return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
            }
            let response = connection.send_version(version, &request).await?;
            Error::check(response.error_code, None)?;
            let mut features = Features {
                epoch: Some(response.finalized_features_epoch).filter(|&epoch| epoch >= 0),
                ..Features::default()
            };
            for key in &response.supported_features {
                let feature = features.by_name.entry(key.name.to_string()).or_default();
                feature.supported = Some((key.min_version, key.max_version));
            }
            for key in &response.finalized_features {
                let feature = features.by_name.entry(key.name.to_string()).or_default();
                feature.finalized = Some(key.max_version_level);
            }
            Ok(features)
        })
        .await
    }

    /// Updates finalized feature levels. Returns one result per feature, although current brokers
    /// apply all updates or none.
    pub async fn update_features(
        &self,
        levels: &BTreeMap<String, i16>,
        upgrade_type: UpgradeType,
        validate_only: bool,
    ) -> Result<BTreeMap<String, Result<(), Error>>, Error> {
        let mut request = UpdateFeaturesRequest::default();
        request.timeout_ms = millis(self.config().request_timeout);
        request.validate_only = validate_only;
        request.feature_updates = levels
            .iter()
            .map(|(name, &level)| {
                let mut update = FeatureUpdateKey::default();
                update.feature = StrBytes::from_string(name.clone());
                update.max_version_level = level;
                update.upgrade_type = upgrade_type.code();
                update
            })
            .collect();

        self.retry("updateFeatures", || async {
            let connection = self.controller().await?;
            let response = connection.send(&request).await?;
            let overall = Error::check(response.error_code, response.error_message.as_deref());
            if let Err(error) = &overall
                && error.is_retriable()
            {
                return Err(error.clone());
            }

            // From version 2, the top-level error code applies to every feature.
            let mut results: BTreeMap<String, Result<(), Error>> = levels
                .keys()
                .map(|name| (name.clone(), overall.clone()))
                .collect();
            for result in &response.results {
                let checked = Error::check(result.error_code, result.error_message.as_deref());
                results.insert(result.feature.to_string(), checked);
            }
            Ok(results)
        })
        .await
    }
}

fn replica(state: &ReplicaState) -> QuorumReplica {
    let non_negative = |ms: i64| Some(ms).filter(|&ms| ms >= 0);
    QuorumReplica {
        id: state.replica_id.0,
        directory: state.replica_directory_id,
        log_end_offset: state.log_end_offset,
        last_fetch_ms: non_negative(state.last_fetch_timestamp),
        last_caught_up_ms: non_negative(state.last_caught_up_timestamp),
    }
}
