//! ListDeletedTopics (a Millrace extension): lists the deleted topics that can still be undeleted.

use crate::{Reply, RequestContext, text};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::messages::list_deleted_topics_response::DeletedTopic;
use millrace_wire::messages::{ListDeletedTopicsRequest, ListDeletedTopicsResponse};
use std::cmp::Reverse;

pub async fn handle(
    ctx: &RequestContext,
    _request: ListDeletedTopicsRequest,
) -> Reply<ListDeletedTopicsResponse> {
    let image = ctx.broker.metadata.image();
    let mut kept = Vec::from_iter(image.topics.kept());
    if !ctx.may_on_cluster(Operation::Alter) {
        kept.retain(|(topic, _)| ctx.may(Operation::Describe, ResourceType::Topic, &topic.name));
    }
    kept.sort_by_key(|(_, deletion)| Reverse(deletion.version));

    let mut response = ListDeletedTopicsResponse::default();
    response.retention_ms = ctx.broker.config().kept_topic_lifetime_ms();
    for (topic, deletion) in kept {
        let mut entry = DeletedTopic::default()
            .with_name(text(topic.name.clone()))
            .with_topic_id(topic.id)
            .with_partitions(topic.partitions.len().try_into().unwrap_or(i32::MAX))
            .with_deleted_by(text(deletion.principal.clone()))
            .with_deleted_at_ms(deletion.deleted_at_ms);
        if let Some(size) = deletion.complete_size() {
            entry.size_bytes = size.bytes.try_into().unwrap_or(i64::MAX);
        }
        if !deletion.is_held {
            entry.kept_until_ms = deletion.deleted_at_ms.saturating_add(response.retention_ms);
        }
        response.topics.push(entry);
    }
    Reply::Response(response)
}
