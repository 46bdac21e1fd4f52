//! UndeleteTopic (a Millrace extension): brings back a deleted topic that is kept.
//!
//! It needs Alter on the cluster. ACLs name topics, so with any lesser right a caller could read a
//! topic under another name, or one that had its name before the caller was given that.

use super::delete_topics::{check_deletion_is_enabled, soft_deletion};
use crate::{Reply, RequestContext, code, text};
use millrace_config::topic_name;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::{self as metadata, MetadataCommand};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{UndeleteTopicRequest, UndeleteTopicResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: UndeleteTopicRequest,
) -> Reply<UndeleteTopicResponse> {
    let mut response = UndeleteTopicResponse::default();
    if let Err(error) = undelete(ctx, &request).await {
        response.error_code = code(error.code);
        response.error_message = Some(text(error.message));
    }
    Reply::Response(response)
}

async fn undelete(ctx: &RequestContext, request: &UndeleteTopicRequest) -> Result<(), ApiError> {
    let name = request.name.as_str();
    check_name(name)?;

    let mut replaced = None;
    if !request.replaced_topic_id.is_nil() {
        check_deletion_is_enabled(ctx)?;
        if !ctx.may_on_cluster(Operation::Delete) {
            ctx.authorize(Operation::Delete, ResourceType::Topic, name)?;
        }
        replaced = Some(soft_deletion(ctx, request.replaced_topic_id));
    }

    let command = MetadataCommand::UndeleteTopic {
        id: request.topic_id,
        name: name.to_owned(),
        replaced,
    };
    let deadline = ctx.deadline(0);
    match ctx.change_metadata(command, deadline).await {
        // Clients retry the error for an unknown name.
        Err(error) if error.code == ErrorCode::UnknownTopicOrPartition => {
            let reason = "No deleted topic with this ID is kept.";
            return Err(ApiError::new(ErrorCode::ResourceNotFound, reason));
        }
        result => result?,
    };

    tracing::info!(topic = name, "topic undeleted");
    ctx.broker.await_replicas_until(deadline).await;
    Ok(())
}

fn check_name(name: &str) -> Result<(), ApiError> {
    let invalid = |reason: String| ApiError::new(ErrorCode::InvalidTopicException, reason);
    topic_name::check(name).map_err(|error| invalid(error.to_string()))?;
    if name == metadata::TOPIC || metadata::is_internal(name) {
        return Err(invalid(format!(
            "The name '{name}' is reserved for an internal topic."
        )));
    }
    Ok(())
}
