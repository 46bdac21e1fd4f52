//! What the apis of groups have in common.

use super::topics;
use super::{Call, text};
use millrace_group::classic::Client;
use millrace_group::{Name, Refusal};
use millrace_metadata::Topic;
use millrace_cluster::reconcile::Hosting;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{GroupId, StrBytes, TopicName, Uuid};
use std::sync::Arc;

/// Operations on a group that an authorizer could grant, by their codes; without one they all are: read, delete, describe,
/// describe and alter its settings.
pub const OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

pub fn name(text: &StrBytes) -> Name {
    Name::from(text.as_str())
}

pub fn optional(text: Option<&StrBytes>) -> Option<Name> {
    text.map(name)
}

pub fn string(name: &Name) -> StrBytes {
    text(&**name)
}

/// Members have none; tools and simple consumers may have an empty one where that is no group's name.
pub fn named(group: &GroupId) -> Result<&str, ErrorCode> {
    match group.as_str() {
        "" => Err(ErrorCode::InvalidGroupId),
        group => Ok(group),
    }
}

pub fn client(call: &Call) -> Client {
    Client {
        id: call.client_id.as_ref().map(name).unwrap_or_default(),
        // As Java writes an address.
        host: format!("/{}", call.caller.address.ip().to_canonical()).into(),
    }
}

/// Why a group refuses. Kafka has no words for an api that is switched off.
pub fn message(refusal: Refusal) -> Option<StrBytes> {
    let is_told = refusal.code != ErrorCode::UnsupportedVersion;
    is_told.then(|| text(refusal.message))
}

/// The code of what went well, or of what did not.
pub fn code(result: Option<ErrorCode>) -> i16 {
    result.unwrap_or(ErrorCode::None).code()
}

/// The topic that a request means, and its name.
pub fn topic_of(
    hosting: &Hosting,
    name: &TopicName,
    id: &Uuid,
    by_id: bool,
) -> Result<(Name, Arc<Topic>), ErrorCode> {
    let found = topics::find(hosting, name, id, by_id)?;
    Ok((Name::from(&*found.topic.name), found.topic.clone()))
}
