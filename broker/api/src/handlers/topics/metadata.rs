//! Metadata: returns brokers, topics and partition leaders. Creates missing topics if
//! `auto.create.topics.enable` is set.

use super::creation::MAX_PARTITIONS_PER_REQUEST;
use crate::handlers::groups::find_coordinator::coordinator_topic;
use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_cluster::reconcile::HostedTopics;
use millrace_cluster::{Cluster, ViewUse};
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::RaftGroupId;
use millrace_config::topic_name;
use millrace_coordinator::{OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::{self as metadata, MetadataImage, Topic};
use millrace_partition::Positions;
use millrace_serving::ApiError;
use millrace_serving::topics::epoch;
use millrace_wire::ErrorCode;
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use millrace_wire::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a response waits for leader elections in progress, and how often it polls them. An
/// election usually takes under 100 ms, whereas a client that sees no leader may not retry for a
/// full second.
pub(super) const ELECTION_WAIT_TIMEOUT: Duration = Duration::from_millis(500);
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// If a response names more remote leaders than this, their liveness is not probed.
const MAX_PROBED_LEADERS: usize = 16;

/// The first version that accepts topic IDs. The field exists in earlier versions but must be
/// unset.
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 12;

/// The memory for one partition in a response, as a struct and encoded.
const PARTITION_BYTES: usize = 320;

/// The software names (KIP-511) of the clients that are known not to embed librdkafka. That library
/// cannot safely lose a broker while leaders change (see [`Cluster::was_recently_up`]), or a
/// connection during a request for its topics.
const CLIENTS_WITHOUT_LIBRDKAFKA: [&str; 2] = ["apache-kafka-java", "millrace-client"];

pub async fn handle(ctx: &RequestContext, request: MetadataRequest) -> Reply<MetadataResponse> {
    let broker = &ctx.broker;
    let mut topics = match &request.topics {
        // In version 0, an empty list means all topics.
        Some(topics) if topics.is_empty() && ctx.version == 0 => None,
        Some(topics)
            if topics
                .iter()
                .any(|topic| !is_well_formed(topic, ctx.version)) =>
        {
            return Reply::Response(invalid_request_response(topics));
        }
        topics => topics.as_deref().map(deduplicate),
    };

    let mut is_stale = false;
    if let Some(purpose) = view_use_of(&broker.metadata.image(), topics.as_deref())
        && let Err(reason) = ctx.check_view_for(purpose)
    {
        // librdkafka repeats a failed request for topics only on the same broker, and then sends no
        // other for a minute. It therefore gets a response before its connection is closed.
        if topics.is_none() || !may_embed_librdkafka(ctx) {
            return Reply::Close(reason);
        }
        is_stale = true;
    }

    let mut denied = Vec::new();
    if let Some(topics) = &mut topics {
        let creates = !is_stale
            && request.allow_auto_topic_creation
            && broker.config().auto_create_topics_enable;
        let missing;
        (denied, missing) = authorize(ctx, topics, creates).await;
        create_missing(ctx, missing).await;
    }

    let image = broker.metadata.image();
    let partitions: usize = match &topics {
        None => image
            .topics
            .values()
            .map(|topic| topic.partitions.len())
            .sum(),
        Some(topics) => topics
            .iter()
            .filter_map(|topic| find_topic(&image, topic))
            .map(|topic| topic.partitions.len())
            .sum(),
    };
    if let Err(error) = ctx.reserve_response(partitions * PARTITION_BYTES).await {
        return error.into();
    }
    ctx.offload_by_cost(partitions * PARTITION_BYTES).await;

    let hosting = broker.replicas.hosted();
    let builder = TopicMetadataBuilder {
        ctx,
        image: &image,
        hosting: &hosting,
        cluster: broker.replicas.cluster(),
        with_operations: request.include_topic_authorized_operations,
        include_down_replicas: ctx.version > 0,
    };
    let mut response = MetadataResponse::default();
    response.brokers = brokers(ctx);
    response.cluster_id = Some(text(&*broker.cluster_id));
    response.controller_id = controller_for_clients(ctx, &response.brokers);
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = ctx.cluster_operations();
    }
    response.topics = builder.topics(topics.as_deref());

    if is_stale {
        response.topics.extend(denied);
        response.topics.iter_mut().for_each(make_absence_retriable);
        ctx.caller.closing.cancel();
        return Reply::Response(response);
    }

    let started = Instant::now();
    if !builder.leaders_are_alive(&response.topics).await {
        response.topics = builder.topics(topics.as_deref());
    }
    builder.await_elections(&mut response.topics).await;
    ctx.record_wait(started.elapsed());
    response.topics.extend(denied);
    Reply::Response(response)
}

fn may_embed_librdkafka(ctx: &RequestContext) -> bool {
    let software = ctx.caller.software.get();
    software.is_none_or(|(name, _)| !CLIENTS_WITHOUT_LIBRDKAFKA.contains(&name.as_str()))
}

/// A stale broker cannot tell that a topic does not exist.
fn make_absence_retriable(topic: &mut MetadataResponseTopic) {
    let unknown = [
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownTopicId,
    ];
    if unknown.map(code).contains(&topic.error_code) {
        topic.error_code = code(ErrorCode::LeaderNotAvailable);
    }
}

/// Returns how much a request for `topics` depends on a current view of the cluster.
fn view_use_of(image: &MetadataImage, topics: Option<&[&MetadataRequestTopic]>) -> Option<ViewUse> {
    let is_unknown = |topic: &&MetadataRequestTopic| find_topic(image, topic).is_none();
    match topics {
        // A client that asks only for the brokers needs them in order to go elsewhere.
        Some([]) => None,
        // A stale broker could neither create the topic, nor tell that it does not exist.
        Some(topics) if topics.iter().any(is_unknown) => Some(ViewUse::Administration),
        _ => Some(ViewUse::Discovery),
    }
}

/// Returns the broker to which clients should send their admin requests. Any broker forwards them
/// to the active controller, so that is this one unless its view is stale.
fn controller_for_clients(ctx: &RequestContext, listed: &[MetadataResponseBroker]) -> BrokerId {
    let better = ctx.broker.replicas.cluster().sickness().better_broker();
    let is_listed = |id: &i32| listed.iter().any(|broker| broker.node_id.0 == *id);
    BrokerId(better.filter(is_listed).unwrap_or(ctx.broker.id()))
}

/// Removes the topics that the caller may not see or not create. Returns their response entries,
/// and the missing topics to create.
async fn authorize<'a>(
    ctx: &RequestContext,
    topics: &mut Vec<&'a MetadataRequestTopic>,
    creates: bool,
) -> (Vec<MetadataResponseTopic>, Vec<&'a TopicName>) {
    let mut image = ctx.broker.metadata.image();
    let is_unknown_id = |topic: &&MetadataRequestTopic| {
        !topic.topic_id.is_nil() && image.topic_by_id(&topic.topic_id).is_none()
    };
    if ctx.caller.access.is_restricted() && topics.iter().any(is_unknown_id) {
        // Rule out that an unknown topic is merely new.
        ctx.metadata_barrier().await;
        image = ctx.broker.metadata.image();
    }
    let mut denied = Vec::new();
    let mut missing = Vec::new();
    topics.retain(|topic| {
        let name = requested_name(topic);
        let mut access = ctx.authorize_topic(
            Operation::Describe,
            name.map_or("", |name| name),
            &topic.topic_id,
            name.is_none(),
        );
        if let Some(name) =
            name.filter(|name| creates && access.is_ok() && image.topic(name).is_none())
        {
            access = ctx.authorize_creation(name);
            missing.extend(access.is_ok().then_some(name));
        }
        denied.extend(access.err().map(|error| failed_topic(topic, error)));
        access.is_ok()
    });
    (denied, missing)
}

/// A client that requests a topic by ID sends an empty or null name.
fn requested_name(topic: &MetadataRequestTopic) -> Option<&TopicName> {
    topic.name.as_ref().filter(|_| topic.topic_id.is_nil())
}

fn failed_topic(topic: &MetadataRequestTopic, error: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic::default()
        .with_error_code(code(error))
        .with_name(requested_name(topic).cloned())
        .with_topic_id(topic.topic_id)
}

fn find_topic<'a>(
    image: &'a MetadataImage,
    topic: &MetadataRequestTopic,
) -> Option<&'a Arc<Topic>> {
    match &topic.name {
        Some(name) if topic.topic_id.is_nil() => image.topic(name),
        _ => image.topic_by_id(&topic.topic_id),
    }
}

fn is_well_formed(topic: &MetadataRequestTopic, version: i16) -> bool {
    match version {
        ..FIRST_VERSION_WITH_TOPIC_IDS => topic.topic_id.is_nil() && topic.name.is_some(),
        _ => !topic.topic_id.is_nil() || topic.name.is_some(),
    }
}

/// Builds the response to a malformed topic list. As in Kafka, no metadata is returned, even for
/// the valid entries.
fn invalid_request_response(topics: &[MetadataRequestTopic]) -> MetadataResponse {
    let entries = topics.iter().map(|topic| {
        let mut response = MetadataResponseTopic::default();
        response.error_code = code(ErrorCode::InvalidRequest);
        response.name = Some(topic.name.clone().unwrap_or_default());
        response.topic_id = topic.topic_id;
        response
    });
    let mut response = MetadataResponse::default();
    response.topics = entries.collect();
    response.error_code = code(ErrorCode::InvalidRequest);
    response
}

/// Removes duplicate topics. As in Kafka, if any topic is requested by ID, those requested by name
/// are dropped.
fn deduplicate(topics: &[MetadataRequestTopic]) -> Vec<&MetadataRequestTopic> {
    let by_id = topics.iter().any(|topic| !topic.topic_id.is_nil());
    let mut seen = HashSet::new();
    topics
        .iter()
        .filter(|topic| {
            if by_id {
                !topic.topic_id.is_nil() && seen.insert((Some(topic.topic_id), None))
            } else {
                seen.insert((None, topic.name.as_deref()))
            }
        })
        .collect()
}

/// Returns the brokers that may be alive and have an endpoint on the client's listener.
pub fn brokers(ctx: &RequestContext) -> Vec<MetadataResponseBroker> {
    registered_brokers(ctx, true)
}

/// Returns the registered brokers with an endpoint on the client's listener: those that may be
/// alive if `is_alive`, otherwise those that are down.
pub fn registered_brokers(ctx: &RequestContext, is_alive: bool) -> Vec<MetadataResponseBroker> {
    let cluster = ctx.broker.replicas.cluster();
    let image = ctx.broker.metadata.image();

    // Admin clients send requests to every listed broker, so one that has shut down is omitted at
    // once. A broker without a quorum keeps listing it. Otherwise, ListGroups would succeed without
    // the groups that the stopped broker coordinated.
    let omits_at_once = !may_embed_librdkafka(ctx);
    let is_listed = |id| {
        if omits_at_once && cluster.has_shut_down(id) {
            cluster.may_be_up(id)
        } else {
            cluster.was_recently_up(id)
        }
    };

    let reachable = image
        .brokers
        .values()
        .filter(|broker| is_listed(broker.id) == is_alive)
        .filter_map(|broker| {
            let endpoint = broker.endpoint(&ctx.caller.listener)?;
            let mut response = MetadataResponseBroker::default();
            response.node_id = BrokerId(broker.id);
            response.host = text(&*endpoint.host);
            response.port = endpoint.port.into();
            response.rack = broker.rack.as_deref().map(text);
            Some(response)
        });
    reachable.collect()
}

async fn create_missing(ctx: &RequestContext, mut missing: Vec<&TopicName>) {
    let broker = &ctx.broker;
    // The metadata topic is never auto-created.
    missing.retain(|name| topic_name::check(name).is_ok() && name.as_str() != metadata::TOPIC);
    if missing.is_empty() {
        return;
    }

    // Without an active controller, the topics are reported as unknown and the client asks again.
    let Ok(size) = ctx.auto_created_size().await else {
        return;
    };
    let partitions = size.partitions as usize;
    if (missing.len() as u64).saturating_mul(partitions as u64) > MAX_PARTITIONS_PER_REQUEST {
        let topics = missing.len();
        tracing::warn!(
            topics,
            "skipping topic auto-creation: the request would create too many partitions"
        );
        return;
    }

    let creations = missing.into_iter().map(async |name| {
        if [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].contains(&name.as_str()) {
            // These topics have their own configs, so create them as FindCoordinator would.
            let _ = coordinator_topic(broker, name).await;
            return;
        }
        if broker
            .transactions
            .is_reserved_by_strays(name.as_str())
            .await
        {
            return;
        }

        let created = match ctx.charge_mutations(partitions, 0) {
            Ok(()) => ctx.auto_create_topic(name, size).await,
            Err(error) => Err(error),
        };
        // The response will report the topic as unknown.
        if let Err(ApiError { message, .. }) = created
            && let Some(suppressed) = broker.log_limiter.try_acquire()
        {
            tracing::info!(
                topic = &***name,
                message,
                suppressed,
                "failed to auto-create topic"
            );
        }
    });
    join_all(creations).await;
}

/// Builds topic and partition metadata from this broker's view of the cluster.
pub struct TopicMetadataBuilder<'a> {
    pub ctx: &'a RequestContext,
    pub image: &'a MetadataImage,
    pub hosting: &'a HostedTopics,
    pub cluster: &'a Cluster,
    pub with_operations: bool,
    /// Whether to list replicas on brokers that are down. Version 0 clients treat them as an error.
    pub include_down_replicas: bool,
}

impl TopicMetadataBuilder<'_> {
    fn requested_topic(&self, topic: &MetadataRequestTopic) -> MetadataResponseTopic {
        let name = requested_name(topic);
        if let Some(found) = find_topic(self.image, topic) {
            return self.topic(found);
        }
        let error = match name {
            Some(name) if topic_name::check(name).is_err() => ErrorCode::InvalidTopicException,
            Some(_) => ErrorCode::UnknownTopicOrPartition,
            None => ErrorCode::UnknownTopicId,
        };
        let mut response = failed_topic(topic, error);
        if let Some(name) = name.filter(|_| self.with_operations) {
            response.topic_authorized_operations = self.ctx.operations(ResourceType::Topic, name);
        }
        response
    }

    /// Describes the requested topics, or all topics for `None`.
    fn topics(&self, requested: Option<&[&MetadataRequestTopic]>) -> Vec<MetadataResponseTopic> {
        match requested {
            None => self
                .image
                .topics
                .values()
                .filter(|it| {
                    self.ctx
                        .may(Operation::Describe, ResourceType::Topic, &it.name)
                })
                .map(|topic| self.topic(topic))
                .collect(),
            Some(topics) => topics
                .iter()
                .map(|topic| self.requested_topic(topic))
                .collect(),
        }
    }

    /// Probes whether the leaders in the response are still alive. Clients request metadata as soon
    /// as they lose a leader, often before this broker notices the failure.
    async fn leaders_are_alive(&self, topics: &[MetadataResponseTopic]) -> bool {
        let others: BTreeSet<i32> = topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|partition| partition.leader_id.0)
            .filter(|id| *id >= 0 && *id != self.cluster.me())
            .collect();
        if others.len() > MAX_PROBED_LEADERS {
            return true;
        }
        let probes = join_all(others.into_iter().map(|id| self.cluster.is_alive(id)));
        probes.await.into_iter().all(|is_alive| is_alive)
    }

    /// Polls partitions with an election in progress until they have a leader, or until the
    /// timeout.
    async fn await_elections(&self, topics: &mut [MetadataResponseTopic]) {
        let deadline = Instant::now() + ELECTION_WAIT_TIMEOUT;
        let leaderless = topics.iter().filter_map(|entry| {
            let topic = self.image.topic_by_id(&entry.topic_id)?;
            let partitions = topic.partitions.iter().zip(&entry.partitions);
            let code = ErrorCode::LeaderNotAvailable.code();
            Some(
                partitions
                    .filter(move |(_, described)| described.error_code == code)
                    .map(|(partition, _)| partition.group),
            )
        });
        self.cluster
            .leadership()
            .expedite_elections(leaderless.flatten());
        for entry in topics {
            let Some(topic) = self.image.topic_by_id(&entry.topic_id) else {
                continue;
            };
            for partition in &mut entry.partitions {
                self.await_election(topic, partition, deadline).await;
            }
        }
    }

    /// Describes the partition again until it has a leader, if an election is in progress. A
    /// planned leader change thus shows as a partition without a leader only if it is slow.
    pub async fn await_election(
        &self,
        topic: &Topic,
        partition: &mut MetadataResponsePartition,
        deadline: Instant,
    ) {
        let index = partition.partition_index;
        let leadership = self.cluster.leadership();
        while partition.error_code == ErrorCode::LeaderNotAvailable.code()
            && leadership.is_electing(&topic.partitions[index as usize])
            && Instant::now() < deadline
        {
            tokio::time::sleep(ELECTION_POLL_INTERVAL).await;
            *partition = self.partition(topic, index);
        }
    }

    fn topic(&self, topic: &Arc<Topic>) -> MetadataResponseTopic {
        let mut response = MetadataResponseTopic::default();
        response.name = Some(TopicName(text(&*topic.name)));
        response.topic_id = topic.id;
        response.is_internal = topic.is_internal();
        if self.with_operations {
            response.topic_authorized_operations =
                self.ctx.operations(ResourceType::Topic, &topic.name);
        }
        response.partitions = (0..topic.partitions.len() as i32)
            .map(|index| self.partition(topic, index))
            .collect();
        response
    }

    pub fn partition(&self, topic: &Topic, index: i32) -> MetadataResponsePartition {
        let replicas = &topic.partitions[index as usize].replicas;
        let ids = |ids: &[i32]| ids.iter().map(|id| BrokerId(*id)).collect();
        let mut response = MetadataResponsePartition::default();
        response.partition_index = index;
        response.replica_nodes = ids(replicas);

        let me = self.cluster.me();
        let group = topic.partitions[index as usize].group;
        let hosted = self.hosting.topic_by_id(&topic.id);
        let handle = hosted.and_then(|hosted| hosted.partition(index));
        let healthy = handle.filter(|handle| !handle.is_offline());
        // A replica that has gone offline still knows its term.
        let local = handle.map(|handle| handle.positions());
        let positions = local.filter(|_| healthy.is_some());
        let announced = self.cluster.leaders().get(group).filter(|lead| {
            self.cluster.may_lead(lead.broker) && lead.epoch() >= ended_epoch(local)
        });

        let local_is_offline = hosted.is_some() && healthy.is_none();
        let is_offline = |id: &i32| {
            if *id == me {
                local_is_offline
            } else {
                !self.cluster.is_up(*id)
            }
        };
        let offline: Vec<i32> = replicas.iter().copied().filter(is_offline).collect();
        response.offline_replicas = ids(&offline);

        match (positions, announced) {
            (Some(positions), announced) if positions.is_serving_leader() => {
                response.leader_id = BrokerId(me);
                response.leader_epoch = epoch(&positions);
                let in_sync = match announced.filter(|lead| lead.broker == me) {
                    Some(lead) => lead.in_sync.to_vec(),
                    None => self.inherited_isr(group),
                };
                response.isr_nodes = ids(&ordered_isr(replicas, &in_sync));
            }
            (_, Some(lead)) if lead.broker != me => {
                response.leader_id = BrokerId(lead.broker);
                response.leader_epoch = lead.epoch();
                response.isr_nodes = ids(&ordered_isr(replicas, &lead.in_sync));
            }
            _ => {
                response.error_code = code(ErrorCode::LeaderNotAvailable);
                response.leader_id = BrokerId(-1);
                response.leader_epoch = self.epoch_without_leader(group, local);
            }
        }

        // The leader removes a stopped broker from the ISR only at its next check.
        let has_shut_down = |id| offline.contains(&id) && self.cluster.has_shut_down(id);
        response.isr_nodes.retain(|id| !has_shut_down(id.0));

        if !self.include_down_replicas {
            self.omit_down_replicas(&mut response);
        }
        response
    }

    /// Returns the ISR of a partition that this broker has just begun to lead, and has not
    /// announced yet. Like the first announcement, it continues the previous leader's ISR.
    fn inherited_isr(&self, group: RaftGroupId) -> Vec<i32> {
        let previous = self.cluster.leaders().last_isr(group).unwrap_or_default();
        let mut in_sync = previous.to_vec();
        in_sync.retain(|broker| self.cluster.is_up(*broker));
        in_sync.push(self.cluster.me());
        in_sync
    }

    /// Returns the leader epoch to report while a partition has no known leader. The result is
    /// lower than the next leader's epoch, because librdkafka checks for log truncation (KIP-320)
    /// only when it sees a leader with a higher epoch.
    ///
    /// The result is -1 only if no earlier epoch is known. A client that has already learned the
    /// new leader from another broker ignores an older epoch, but accepts -1 and forgets that
    /// leader. librdkafka then repeats its truncation check during a fetch, and can report a false
    /// truncation.
    fn epoch_without_leader(&self, group: RaftGroupId, local: Option<Positions>) -> i32 {
        if injected::is_active(InjectedBug::EpochLostInElection) {
            return local.map_or(-1, |positions| epoch(&positions));
        }
        let announced = self.cluster.leaders().last_epoch(group);
        announced.unwrap_or(-1).max(ended_epoch(local))
    }

    fn omit_down_replicas(&self, response: &mut MetadataResponsePartition) {
        let is_alive = |id: &BrokerId| self.cluster.may_be_up(id.0);
        let nodes = [&mut response.replica_nodes, &mut response.isr_nodes];
        let before: usize = nodes.iter().map(|nodes| nodes.len()).sum();
        let mut after = 0;
        for nodes in nodes {
            nodes.retain(is_alive);
            after += nodes.len();
        }
        if after < before && response.error_code == 0 {
            response.error_code = code(ErrorCode::ReplicaNotAvailable);
        }
    }
}

/// Returns the in-sync replicas in assignment order.
fn ordered_isr(replicas: &[i32], in_sync: &[i32]) -> Vec<i32> {
    let mut ids = replicas.to_vec();
    ids.retain(|id| in_sync.contains(id));
    ids
}

/// Returns the latest epoch that the local replica knows to have ended, or -1. The replica's own term
/// may belong to a leader that is about to be announced. A broker that was paused can still announce
/// a much older one.
fn ended_epoch(local: Option<Positions>) -> i32 {
    local.map_or(-1, |positions| (epoch(&positions) - 1).max(-1))
}
