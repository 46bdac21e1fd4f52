//! Creates repartition and changelog topics through the CreateTopics handler, so that the member's
//! ACLs, quota and limits apply, and the audit log names the member's principal.

use crate::handlers::topics::create_topics;
use crate::handlers::topics::creation::MAX_PARTITIONS_PER_REQUEST;
use crate::{Reply, RequestContext, code};
use millrace_group::membership::WAITING_HEARTBEAT_INTERVAL_MS;
use millrace_group::streams::{Layout, StatusCode, StreamsHeartbeatResult};
use millrace_wire::ErrorCode;
use millrace_wire::group_records::streams_group_topology_value::TopicInfo;
use millrace_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use millrace_wire::messages::traits::{Encodable, Message};
use millrace_wire::messages::{CreateTopicsRequest, TopicName};

/// The limits on the work of one heartbeat. The following heartbeats create the remaining topics.
const CREATION_TIMEOUT_MS: i32 = 3_000;
const MAX_TOPICS_PER_HEARTBEAT: usize = 100;

/// Creates the topics that a heartbeat found missing, and reports a failure in its status.
pub(super) async fn create_missing(ctx: &RequestContext, result: &mut StreamsHeartbeatResult) {
    let Some(layout) = result.incomplete_layout.take() else {
        return;
    };

    // The box keeps the future of an ordinary heartbeat small.
    let Err(reason) = Box::pin(create(ctx, &layout)).await else {
        // The next heartbeat can make progress, so it should come soon.
        result.heartbeat_interval_ms = result
            .heartbeat_interval_ms
            .min(WAITING_HEARTBEAT_INTERVAL_MS);
        return;
    };

    for status in &mut result.statuses {
        if status.code == StatusCode::MissingInternalTopics {
            status.detail = format!("{} {reason}", status.detail);
        }
    }
}

async fn create(ctx: &RequestContext, layout: &Layout) -> Result<(), String> {
    // As in Kafka, a member that may not create one of the topics creates none.
    for name in layout.missing_topics.keys() {
        ctx.authorize_creation(name)
            .map_err(|_| format!("This principal needs the Create permission on {name}."))?;
    }

    // The topics' configs come from the group, so the request's own memory does not cover them.
    let request = next_request(layout);
    let request_bytes = request
        .compute_size(CreateTopicsRequest::VERSIONS.max)
        .unwrap_or(0);
    ctx.reserve_response(request_bytes)
        .await
        .map_err(|error| error.to_string())?;
    let Reply::Response(response) = create_topics::handle(ctx, request).await else {
        return Err("The broker lacks the memory to create them.".to_owned());
    };

    // Another member may have created a topic first.
    for topic in response.topics {
        if topic.error_code != 0 && topic.error_code != code(ErrorCode::TopicAlreadyExists) {
            let name = topic.name.as_str();
            let reason = topic.error_message.as_deref().unwrap_or_default();
            return Err(format!("Creating {name} failed: {reason}"));
        }
    }
    Ok(())
}

fn next_request(layout: &Layout) -> CreateTopicsRequest {
    let mut request = CreateTopicsRequest::default().with_timeout_ms(CREATION_TIMEOUT_MS);
    let mut partitions = 0;
    for topic in layout
        .missing_topics
        .values()
        .take(MAX_TOPICS_PER_HEARTBEAT)
    {
        partitions += u64::from(topic.partitions.unsigned_abs());
        if partitions > MAX_PARTITIONS_PER_REQUEST && !request.topics.is_empty() {
            break;
        }
        request.topics.push(creatable(topic));
    }
    request
}

fn creatable(topic: &TopicInfo) -> CreatableTopic {
    // A topology asks for the cluster's default with 0, and CreateTopics with -1.
    let replication_factor = match topic.replication_factor {
        0 => -1,
        factor => factor,
    };
    let configs = topic.topic_configs.iter().map(|config| {
        CreatableTopicConfig::default()
            .with_name(config.key.clone())
            .with_value(Some(config.value.clone()))
    });

    CreatableTopic::default()
        .with_name(TopicName(topic.name.clone()))
        .with_num_partitions(topic.partitions)
        .with_replication_factor(replication_factor)
        .with_configs(configs.collect())
}
