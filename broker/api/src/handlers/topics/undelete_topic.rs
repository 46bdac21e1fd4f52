//! UndeleteTopic (a Millrace extension): brings back a deleted topic that is kept.
//!
//! It needs Alter on the cluster. ACLs name topics, so with any lesser right a caller could read a
//! topic under another name, or one that had its name before the caller was given that.

use super::delete_topics::{check_deletion_is_enabled, soft_deletion};
use crate::{Reply, RequestContext, code, text};
use millrace_config::topic_name;
use millrace_metadata::acls::{AclFilter, Operation, PatternFilter, Permission, ResourceType};
use millrace_metadata::{self as metadata, MetadataCommand, Topic};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{UndeleteTopicRequest, UndeleteTopicResponse};
use std::collections::BTreeSet;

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
    if let Some(topic) = ctx.broker.metadata.image().stored_topic(&request.topic_id) {
        check_protection_stays(ctx, &topic.name, name)?;
        check_bucket_is_configured(ctx, topic)?;
    }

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

/// Rejects a new name that would open the records to those whom the old name's ACLs keep out.
fn check_protection_stays(ctx: &RequestContext, old: &str, new: &str) -> Result<(), ApiError> {
    let config = &ctx.broker.static_config;
    if !config.has_authorizer() {
        return Ok(());
    }

    let acls = ctx.broker.metadata.acls();
    let refuse = |reason: String| Err(ApiError::new(ErrorCode::PolicyViolation, reason));
    let has_acls = |name| acls.applying_to(ResourceType::Topic, name).next().is_some();
    if config.allow_everyone_if_no_acl_found && has_acls(old) && !has_acls(new) {
        return refuse(format!(
            "Everyone could read the topic, because '{new}' has no ACL. Create one first."
        ));
    }

    let denied_readers = |name: &str| {
        let filter = AclFilter {
            resource_type: Some(ResourceType::Topic),
            pattern: PatternFilter::Match,
            name: Some(name.to_owned()),
            permission: Some(Permission::Deny),
            ..AclFilter::default()
        };
        acls.matching(&filter)
            .filter(|acl| matches!(acl.operation, Operation::Read | Operation::All))
            .map(|acl| (acl.principal, acl.host))
            .collect::<BTreeSet<_>>()
    };
    match denied_readers(old).difference(&denied_readers(new)).next() {
        Some((principal, _)) => refuse(format!(
            "An ACL denies {principal} Read on '{old}', but not on '{new}'. Create that ACL first."
        )),
        None => Ok(()),
    }
}

/// A broker without a bucket does not start while a live topic is tiered.
fn check_bucket_is_configured(ctx: &RequestContext, topic: &Topic) -> Result<(), ApiError> {
    if topic.is_tiered() && ctx.broker.static_config.remote_storage_url.is_none() {
        let reason = "The topic has records in tiered storage. Configure its bucket on the brokers \
                      again, with remote.log.storage.system.enable and millrace.remote.storage.url.";
        return Err(ApiError::new(ErrorCode::InvalidConfig, reason));
    }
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
