//! Helpers shared by the group API handlers.

use crate::{RequestContext, text};
use millrace_cluster::reconcile::HostedTopics;
use millrace_group::classic::ClientInfo;
use millrace_group::memory::MemberGrowth;
use millrace_group::{GroupRejection, Name};
use millrace_limits::Holder;
use millrace_metadata::Topic;
use millrace_serving::topics;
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

impl RequestContext {
    /// Returns the holder that is charged for the coordinator state that this request creates.
    ///
    /// An empty name means that no owner is stored, and that only the total is limited. That is the
    /// case in a cluster without access control.
    pub(crate) fn state_owner(&self) -> Holder {
        let holder = self.holder();
        let is_open = holder.is_administrator() && self.caller.access.principal().is_anonymous();
        if is_open {
            Holder::administrator(Name::default())
        } else {
            holder
        }
    }
}

/// Reserves memory for the records of a member's request, which bounds the caller's part of the
/// coordinator's append queue, and checks that the member fits in its owner's allowance.
pub async fn admit_member(
    ctx: &RequestContext,
    owner: &Holder,
    measure: impl Fn() -> MemberGrowth,
) -> Result<(), ErrorCode> {
    let mut growth = measure();
    if growth.record_bytes > 0 {
        ctx.reserve_response(growth.record_bytes)
            .await
            .map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
        // The member that this request replaces may have been removed during the wait.
        growth = measure();
    }
    ctx.broker.groups.admit_members(owner, growth.state_bytes)
}

/// Explains an error of [`admit_member`].
pub fn admission_rejection(code: ErrorCode) -> GroupRejection {
    if code != ErrorCode::GroupMaxSizeReached {
        return code.into();
    }
    let message = "This principal's allowance of the broker's memory for group members is \
         full; remove members or raise millrace.memory.bytes.";
    GroupRejection::new(code, message)
}

pub fn client(ctx: &RequestContext) -> ClientInfo {
    ClientInfo {
        id: ctx.client_id.as_ref().map(name).unwrap_or_default(),
        owner: ctx.state_owner().name().clone(),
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
