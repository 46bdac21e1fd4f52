//! FindCoordinator: returns the broker that coordinates a group or a transactional ID. There
//! is no share coordinator, so a lookup of one fails.

use crate::{Broker, Reply, RequestContext, code, text};
use millrace_cluster::reconcile::HostedTopic;
use millrace_coordinator::{OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use millrace_group::placement;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::{NewTopic, Placement};
use millrace_serving::{ApiError, topics};
use millrace_wire::messages::find_coordinator_response::Coordinator;
use millrace_wire::messages::metadata_response::MetadataResponseBroker;
use millrace_wire::messages::{
    BrokerId, FindCoordinatorRequest, FindCoordinatorResponse, StrBytes,
};
use millrace_wire::{ErrorCode, uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The lowest valid `segment.bytes` of a topic.
const MIN_SEGMENT_BYTES: i32 = 1 << 20;

/// The first version that looks up several keys per request (KIP-699).
const FIRST_BATCHED_VERSION: i16 = 4;

const KEY_TYPE_GROUP: i8 = 0;
const KEY_TYPE_TRANSACTION: i8 = 1;
const KEY_TYPE_SHARE: i8 = 2;
const FIRST_VERSION_WITH_SHARE_KEYS: i16 = 6;

/// How long to wait for the coordinator's partition to have a leader, and how often to poll for
/// one.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The node ID and port returned, with an empty host, when there is no coordinator.
const NO_BROKER: i32 = -1;

pub async fn handle(
    ctx: &RequestContext,
    request: FindCoordinatorRequest,
) -> Reply<FindCoordinatorResponse> {
    let mut response = FindCoordinatorResponse::default();
    let mut lookup = CoordinatorLookup {
        deadline: Instant::now() + LEADER_WAIT_TIMEOUT,
        alive: BTreeSet::new(),
    };
    match ctx.version {
        FIRST_BATCHED_VERSION.. => {
            for key in request.coordinator_keys {
                let found = find(ctx, request.key_type, &key, &mut lookup).await;
                response.coordinators.push(coordinator(key, found));
            }
        }
        _ => {
            let found = find(ctx, request.key_type, &request.key, &mut lookup).await;
            let found = coordinator(request.key, found);
            response.error_code = found.error_code;
            response.error_message = found.error_message;
            response.node_id = found.node_id;
            response.host = found.host;
            response.port = found.port;
        }
    }
    Reply::Response(response)
}

/// State shared by the lookups of all keys in one request.
struct CoordinatorLookup {
    deadline: Instant,
    /// Brokers already confirmed to be alive.
    alive: BTreeSet<i32>,
}

impl CoordinatorLookup {
    /// Probes whether `leader` is alive. Clients look up their coordinator as soon as they lose it,
    /// often before this broker notices the failure. A client that is sent back to the failed
    /// broker may not retry for a second.
    async fn confirm_alive(&mut self, broker: &Broker, leader: i32) -> bool {
        if self.alive.contains(&leader) {
            return true;
        }
        let is_alive = broker.replicas.cluster().is_alive(leader).await;
        is_alive && self.alive.insert(leader)
    }
}

fn coordinator(key: StrBytes, found: Result<MetadataResponseBroker, ApiError>) -> Coordinator {
    let mut coordinator = Coordinator::default();
    coordinator.key = key;
    match found {
        Ok(broker) => {
            coordinator.node_id = broker.node_id;
            coordinator.host = broker.host;
            coordinator.port = broker.port;
            coordinator.error_message = Some(text(ErrorCode::None.message()));
        }
        Err(api_error) => {
            coordinator.node_id = BrokerId(NO_BROKER);
            coordinator.port = NO_BROKER;
            coordinator.error_code = code(api_error.code);
            coordinator.error_message = Some(text(api_error.message));
        }
    }
    coordinator
}

async fn find(
    ctx: &RequestContext,
    key_type: i8,
    key: &str,
    lookup: &mut CoordinatorLookup,
) -> Result<MetadataResponseBroker, ApiError> {
    match key_type {
        KEY_TYPE_GROUP => ctx.authorize(Operation::Describe, ResourceType::Group, key)?,
        KEY_TYPE_TRANSACTION => {
            ctx.authorize(Operation::Describe, ResourceType::TransactionalId, key)?
        }
        KEY_TYPE_SHARE if ctx.version >= FIRST_VERSION_WITH_SHARE_KEYS => {
            ctx.authorize_cluster(Operation::ClusterAction)?
        }
        _ => {}
    }
    validate_key(key_type, key, ctx.version)?;

    let name = match key_type {
        KEY_TYPE_GROUP => OFFSETS_TOPIC,
        KEY_TYPE_TRANSACTION => TRANSACTION_STATE_TOPIC,
        // Use a fatal error, because clients would retry COORDINATOR_NOT_AVAILABLE forever.
        _ => {
            return Err(ApiError::new(
                ErrorCode::UnsupportedVersion,
                "there is no share coordinator, because each partition stores its delivery state",
            ));
        }
    };
    let topic = coordinator_topic(&ctx.broker, name).await?;
    let partition = placement::partition_of(key, topic.partitions.len());

    // If the topic was just created, a leader will be elected shortly.
    let started = Instant::now();
    let leadership = ctx.broker.replicas.cluster().leadership();
    let leader = loop {
        let timed_out = Instant::now() >= lookup.deadline;
        if let Some(leader) = leader(&ctx.broker, &topic, partition)
            && lookup.confirm_alive(&ctx.broker, leader).await
        {
            break leader;
        }
        // Waiting delays the connection's other requests, and cannot help without a majority.
        if timed_out || !leadership.can_elect(&topic.topic.partitions[partition as usize]) {
            ctx.record_wait(started.elapsed());
            return Err(ErrorCode::CoordinatorNotAvailable.into());
        }
        tokio::time::sleep(LEADER_POLL_INTERVAL).await;
    };
    ctx.record_wait(started.elapsed());

    let brokers = crate::handlers::topics::metadata::brokers(ctx);
    brokers
        .into_iter()
        .find(|broker| broker.node_id.0 == leader)
        .ok_or(ErrorCode::CoordinatorNotAvailable.into())
}

/// Returns the partition's leader, as far as this broker knows.
fn leader(broker: &Broker, topic: &Arc<HostedTopic>, partition: i32) -> Option<i32> {
    if topics::leader_replica(topic, partition, -1).is_ok() {
        return Some(broker.id());
    }
    topics::leader_elsewhere(broker.replicas.cluster(), topic, partition).map(|(leader, _)| leader)
}

/// Returns the topic of the group or transaction coordinators, creating it on first use.
pub(crate) async fn coordinator_topic(
    broker: &Broker,
    name: &str,
) -> Result<Arc<HostedTopic>, ErrorCode> {
    let hosted_topic = || broker.replicas.hosted().topic(name).cloned();
    if let Some(topic) = hosted_topic() {
        return Ok(topic);
    }
    if broker.transactions.is_reserved_by_strays(name).await {
        return Err(ErrorCode::CoordinatorNotAvailable);
    }

    let config = broker.config();
    // A new cluster waits for its expected brokers to register. A smaller cluster lowers the
    // replication factor.
    let image = broker.metadata.image();
    let brokers = image
        .brokers
        .keys()
        .filter(|id| image.accepts_replicas(**id))
        .count()
        + broker
            .replicas
            .cluster()
            .discovery()
            .unregistered_controller_count(&image);

    // A coordinator's load reads up to this much that is not compacted yet.
    let segment_bytes = if name == OFFSETS_TOPIC {
        config.offsets_topic_segment_bytes
    } else {
        config.transaction_state_log_segment_bytes
    };
    let segment_bytes = segment_bytes.max(MIN_SEGMENT_BYTES).to_string();

    let settings = [
        ("segment.bytes", segment_bytes.as_str()),
        ("cleanup.policy", "compact"),
        ("compression.type", "producer"),
    ];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let mut configs = BTreeMap::from(settings);
    let (partitions, replicas) = if name == OFFSETS_TOPIC {
        (
            config.offsets_topic_num_partitions,
            config.offsets_topic_replication_factor,
        )
    } else {
        let min_isr = config.transaction_state_log_min_isr.to_string();
        configs.insert("min.insync.replicas".to_owned(), min_isr);
        configs.insert(
            "unclean.leader.election.enable".to_owned(),
            "false".to_owned(),
        );
        (
            config.transaction_state_log_num_partitions,
            config.transaction_state_log_replication_factor,
        )
    };

    let replicas = u16::try_from(replicas).unwrap_or(1);
    let new = NewTopic {
        name: name.to_owned(),
        id: uuid::random(),
        partitions: u32::try_from(partitions).unwrap_or(1),
        placement: Placement::automatic(
            replicas
                .min(u16::try_from(brokers).unwrap_or(u16::MAX))
                .max(1),
            uuid::random().as_u128() as u64,
        ),
        configs,
    };

    match broker.create_topic(new).await {
        Ok(topic) => tracing::info!(
            partitions = topic.partitions.len(),
            "created {name} on first use"
        ),
        // A concurrent request may have created the topic.
        Err(api_error) if api_error.code == ErrorCode::TopicAlreadyExists => {
            broker.await_replicas().await;
        }
        Err(api_error) => {
            tracing::warn!(reason = api_error.message, "failed to create {name}");
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
    }
    hosted_topic().ok_or(ErrorCode::CoordinatorNotAvailable)
}

/// Validates the key type and the key.
fn validate_key(key_type: i8, key: &str, version: i16) -> Result<(), ErrorCode> {
    match key_type {
        KEY_TYPE_GROUP | KEY_TYPE_TRANSACTION => Ok(()),
        KEY_TYPE_SHARE if version >= FIRST_VERSION_WITH_SHARE_KEYS && is_share_key(key) => Ok(()),
        _ => Err(ErrorCode::InvalidRequest),
    }
}

/// Returns whether `key` has the form `group:topicId:partition`. The group may itself contain
/// colons.
fn is_share_key(key: &str) -> bool {
    let mut parts = key.rsplitn(3, ':');
    let (partition, topic, group) = (parts.next(), parts.next(), parts.next());
    let is_partition = partition.is_some_and(|text| text.parse::<i32>().is_ok());
    let is_id = topic.is_some_and(|text| text.len() == 22);
    is_partition && is_id && group.is_some_and(|group| !group.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_key_has_group_topic_and_partition() {
        assert!(is_share_key("g:AAAAAAAAAAAAAAAAAAAAAQ:0"));
        assert!(is_share_key("a:b:AAAAAAAAAAAAAAAAAAAAAQ:12"));
        for bad in [
            "",
            "g",
            "g:0",
            "g:topic:0",
            ":AAAAAAAAAAAAAAAAAAAAAQ:0",
            "g:AAAAAAAAAAAAAAAAAAAAAQ:x",
        ] {
            assert!(!is_share_key(bad), "{bad}");
        }
    }

    #[test]
    fn share_keys_require_version_6() {
        let key = "g:AAAAAAAAAAAAAAAAAAAAAQ:0";
        assert_eq!(
            validate_key(KEY_TYPE_SHARE, key, 5),
            Err(ErrorCode::InvalidRequest)
        );
        assert_eq!(validate_key(KEY_TYPE_SHARE, key, 6), Ok(()));
        assert_eq!(validate_key(3, key, 6), Err(ErrorCode::InvalidRequest));
    }
}
