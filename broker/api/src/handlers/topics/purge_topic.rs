//! PurgeTopic (a Millrace extension): removes a topic, or a deleted one that is kept, at once. That
//! includes its objects in the bucket.

use super::delete_topics::check_deletion_is_enabled;
use crate::{Reply, RequestContext, code, text};
use millrace_metadata::MetadataCommand;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{PurgeTopicRequest, PurgeTopicResponse};

pub async fn handle(ctx: &RequestContext, request: PurgeTopicRequest) -> Reply<PurgeTopicResponse> {
    let mut response = PurgeTopicResponse::default();
    if let Err(error) = purge(ctx, &request).await {
        response.error_code = code(error.code);
        response.error_message = Some(text(error.message));
    }
    Reply::Response(response)
}

async fn purge(ctx: &RequestContext, request: &PurgeTopicRequest) -> Result<(), ApiError> {
    check_deletion_is_enabled(ctx)?;

    let image = ctx.broker.metadata.image();
    let topic = image
        .stored_topic(&request.topic_id)
        .filter(|topic| topic.is_kept() == request.is_deleted)
        .ok_or_else(|| ApiError::new(ErrorCode::ResourceNotFound, "No such topic has this ID."))?;
    if !ctx.may_on_cluster(Operation::Delete) {
        ctx.authorize(Operation::Delete, ResourceType::Topic, &topic.name)?;
    }

    // The deletion of a kept topic has been charged already.
    if !topic.is_kept() {
        ctx.charge_mutations(topic.partitions.len(), 0)?;
    }

    let command = MetadataCommand::PurgeTopic {
        id: topic.id,
        is_kept: topic.is_kept(),
    };
    let deadline = ctx.deadline(0);
    ctx.change_metadata(command, deadline).await?;
    tracing::info!(topic = topic.name, "topic purged");
    ctx.broker.await_replicas_until(deadline).await;
    Ok(())
}
