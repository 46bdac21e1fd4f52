//! DescribeQuorum: reports the state of the metadata quorum, presented as Kafka's
//! `__cluster_metadata` partition.
//!
//! Offsets are raft indexes, so a log's end offset is its last index plus one. Raft identifies a
//! replica by a number assigned when its directory was formatted. Clients identify it by broker ID
//! and directory ID, which the broker registers together with that number.

use crate::{Broker, Reply, RequestContext, code, text};
use millrace_cluster::{QuorumDescription, QuorumReplica};
use millrace_common::ports::Index;
use millrace_metadata::{self as metadata, MetadataImage};
use millrace_process::clock;
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_quorum_request as request;
use millrace_wire::messages::describe_quorum_response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use millrace_wire::messages::{
    BrokerId, DescribeQuorumRequest, DescribeQuorumResponse, TopicName, Uuid,
};

/// The first version with fetch timestamps, and the first with directory IDs and node endpoints.
const FIRST_VERSION_WITH_TIMESTAMPS: i16 = 1;
const FIRST_VERSION_WITH_NODES: i16 = 2;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeQuorumRequest,
) -> Reply<DescribeQuorumResponse> {
    let mut response = DescribeQuorumResponse::default();
    if !is_metadata_partition(&request.topics) {
        response.topics = request.topics.into_iter().map(unknown_topic).collect();
        return Reply::Response(response);
    }
    match ctx
        .broker
        .replicas
        .cluster()
        .quorum()
        .describe_quorum()
        .await
    {
        Some(status) => {
            response.topics = vec![topic(partition(&ctx.broker, &status, ctx.version))];
            if ctx.version >= FIRST_VERSION_WITH_NODES {
                response.nodes = nodes(&ctx.broker.metadata.image(), &response.topics);
            }
        }
        None => {
            response.error_code = code(ErrorCode::NotLeaderOrFollower);
            response.error_message = Some(text(ErrorCode::NotLeaderOrFollower.message()));
        }
    }
    Reply::Response(response)
}

/// Returns whether the request names exactly the metadata partition, the only form that Kafka
/// accepts.
fn is_metadata_partition(topics: &[request::TopicData]) -> bool {
    match topics {
        [topic] => {
            *topic.topic_name == *metadata::TOPIC
                && matches!(&*topic.partitions, [entry] if entry.partition_index == 0)
        }
        _ => false,
    }
}

fn unknown_topic(requested: request::TopicData) -> TopicData {
    let reject = |requested: &request::PartitionData| {
        let mut partition = PartitionData::default();
        partition.partition_index = requested.partition_index;
        partition.error_code = code(ErrorCode::UnknownTopicOrPartition);
        partition.error_message = Some(text(ErrorCode::UnknownTopicOrPartition.message()));
        partition
    };
    let mut topic = TopicData::default();
    topic.partitions = requested.partitions.iter().map(reject).collect();
    topic.topic_name = requested.topic_name;
    topic
}

fn topic(partition: PartitionData) -> TopicData {
    let mut topic = TopicData::default();
    topic.topic_name = TopicName(text(metadata::TOPIC));
    topic.partitions = vec![partition];
    topic
}

fn partition(broker: &Broker, status: &QuorumDescription, version: i16) -> PartitionData {
    let now_ms = clock::now_ms();
    let state = |entry: &QuorumReplica| replica(broker, status, entry, now_ms, version);
    let (voters, observers): (Vec<&QuorumReplica>, Vec<&QuorumReplica>) =
        status.replicas.iter().partition(|entry| entry.is_voter);
    let mut partition = PartitionData::default();
    partition.leader_id = BrokerId(status.leader);
    partition.leader_epoch = i32::try_from(status.term.0).unwrap_or(i32::MAX);
    partition.high_watermark = end_offset(status.commit);
    partition.current_voters = voters.into_iter().map(state).collect();
    partition.observers = observers.into_iter().map(state).collect();
    partition
}

/// Returns the end offset of a log whose last entry is `index`.
fn end_offset(index: Index) -> i64 {
    i64::try_from(index.0).unwrap_or(i64::MAX).saturating_add(1)
}

fn replica(
    broker: &Broker,
    status: &QuorumDescription,
    entry: &QuorumReplica,
    now_ms: i64,
    version: i16,
) -> ReplicaState {
    let mut state = ReplicaState::default();
    state.log_end_offset = end_offset(entry.matched);
    state.replica_id = BrokerId(entry.broker.unwrap_or(-1));
    // For a replica that is down, the time of last contact is unknown, so the timestamps keep their
    // defaults.
    if entry.is_up && version >= FIRST_VERSION_WITH_TIMESTAMPS {
        state.last_fetch_timestamp = now_ms;
        if entry.matched >= status.commit {
            state.last_caught_up_timestamp = now_ms;
        }
    }
    if version >= FIRST_VERSION_WITH_NODES {
        let image = broker.metadata.image();
        let known = entry.broker.and_then(|id| image.brokers.get(&id));
        // A broker with a replaced disk may also have an old replica, until that replica is
        // removed.
        let known = known.filter(|known| known.metadata_replica == entry.replica);
        state.replica_directory_id = known.map_or(Uuid::nil(), |known| known.metadata_directory);
    }
    state
}

/// Returns each voter's controller listener, or the client listeners of a broker that has none.
fn nodes(image: &MetadataImage, topics: &[TopicData]) -> Vec<Node> {
    let brokers = topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .flat_map(|partition| &partition.current_voters)
        .filter_map(|voter| image.brokers.get(&voter.replica_id.0));
    let node = |broker: &std::sync::Arc<metadata::Broker>| {
        let mut node = Node::default();
        node.node_id = BrokerId(broker.id);
        let endpoints = match &broker.peer {
            Some(peer) => std::slice::from_ref(peer),
            None => broker.endpoints.as_slice(),
        };
        let listeners = endpoints.iter().map(|endpoint| {
            let mut listener = Listener::default();
            listener.name = text(&*endpoint.listener);
            listener.host = text(&*endpoint.host);
            listener.port = endpoint.port;
            listener
        });
        node.listeners = listeners.collect();
        node
    };
    brokers.map(node).collect()
}
