//! Helpers shared by the group API handlers.

use super::topics;
use super::{RequestContext, text};
use millrace_cluster::reconcile::HostedTopics;
use millrace_group::classic::ClientInfo;
use millrace_group::{GroupRejection, Name};
use millrace_metadata::Topic;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{GroupId, StrBytes, TopicName, Uuid};
use std::sync::Arc;

pub fn name(text: &StrBytes) -> Name {
    Name::from(text.as_str())
}

pub fn optional_name(text: Option<&StrBytes>) -> Option<Name> {
    text.map(name)
}

pub fn string(name: &Name) -> StrBytes {
    text(&**name)
}

/// Returns the group ID, rejecting an empty one. Group membership APIs require a name, whereas
/// tools and standalone consumers may use an empty ID with other APIs.
pub fn require_group_id(group: &GroupId) -> Result<&str, ErrorCode> {
    match group.as_str() {
        "" => Err(ErrorCode::InvalidGroupId),
        group => Ok(group),
    }
}

pub fn client(ctx: &RequestContext) -> ClientInfo {
    ClientInfo {
        id: ctx.client_id.as_ref().map(name).unwrap_or_default(),
        // Formatted like Java's `InetAddress.toString()`.
        host: format!("/{}", ctx.caller.address.ip().to_canonical()).into(),
    }
}

/// Returns the error message for a response. Kafka sends none for a disabled API.
pub fn message(rejection: GroupRejection) -> Option<StrBytes> {
    let has_message = rejection.code != ErrorCode::UnsupportedVersion;
    has_message.then(|| text(rejection.message))
}

/// Converts an optional error to its wire code, which is 0 for `None`.
pub fn code(result: Option<ErrorCode>) -> i16 {
    result.unwrap_or(ErrorCode::None).code()
}

/// Resolves a topic by name or ID, and returns it with its name.
pub fn resolve_topic(
    hosting: &HostedTopics,
    name: &TopicName,
    id: &Uuid,
    by_id: bool,
) -> Result<(Name, Arc<Topic>), ErrorCode> {
    let found = topics::find(hosting, name, id, by_id)?;
    Ok((Name::from(&*found.topic.name), found.topic.clone()))
}
