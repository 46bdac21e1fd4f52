//! Checks the names that a group request would make its coordinator keep, against
//! [`millrace_config::name_limits`]. The `names()` rule of the API table calls this module. The
//! handlers that can create a group check its ID.

use crate::request::denied::Denied;
use crate::{RequestContext, text};
use millrace_config::name_limits::{
    GROUP_ID, INSTANCE_ID, MEMBER_ID, NameTooLong, PROTOCOL, RACK, STREAMS_NAME, TOPIC,
};
use millrace_group::consumer::JOIN_EPOCH;
use millrace_serving::ApiError;
use millrace_wire::messages::{
    ConsumerGroupHeartbeatRequest, JoinGroupRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest,
};

/// A request with names that outlive it.
pub(crate) trait StoredNames: Denied {
    fn check_names(&self) -> Result<(), NameTooLong>;

    fn rejected(&self, version: i16, error: ApiError) -> Self::Response {
        self.denied(version, error.code)
    }
}

/// Returns the response to a request in which a name is too long.
pub(crate) fn rejection<R: StoredNames>(ctx: &RequestContext, request: &R) -> Option<R::Response> {
    let error = request.check_names().err()?;
    Some(request.rejected(ctx.version, ctx.reject_name(error)))
}

impl RequestContext {
    /// Rejects an ID that is too long.
    pub(crate) fn check_group_id(&self, group: &str) -> Result<(), ApiError> {
        GROUP_ID
            .check(group)
            .map_err(|error| self.reject_name(error))
    }

    /// Logs the reason, because most of these responses have no field for an error message.
    pub(crate) fn reject_name(&self, error: NameTooLong) -> ApiError {
        if let Some(suppressed) = self.broker.log_limiter.try_acquire() {
            tracing::info!(
                principal = self.caller.access.principal().as_str(),
                address = %self.caller.address,
                api = self.api.name(),
                %error,
                suppressed,
                "name rejected"
            );
        }
        error.into()
    }
}

impl StoredNames for JoinGroupRequest {
    fn check_names(&self) -> Result<(), NameTooLong> {
        MEMBER_ID.check(&self.member_id)?;
        INSTANCE_ID.check(self.group_instance_id.as_deref().unwrap_or(""))?;
        PROTOCOL.check(&self.protocol_type)?;
        self.protocols
            .iter()
            .try_for_each(|protocol| PROTOCOL.check(&protocol.name))
    }
}

impl StoredNames for ShareGroupHeartbeatRequest {
    fn check_names(&self) -> Result<(), NameTooLong> {
        GROUP_ID.check(&self.group_id)?;
        MEMBER_ID.check(&self.member_id)?;
        RACK.check(self.rack_id.as_deref().unwrap_or(""))?;
        self.subscribed_topic_names
            .iter()
            .flatten()
            .try_for_each(|topic| TOPIC.check(topic))
    }

    fn rejected(&self, version: i16, error: ApiError) -> Self::Response {
        self.denied(version, error.code)
            .with_error_message(Some(text(error.message)))
    }
}

/// The handler checks the topology's topics and its total size.
impl StoredNames for StreamsGroupHeartbeatRequest {
    fn check_names(&self) -> Result<(), NameTooLong> {
        GROUP_ID.check(&self.group_id)?;
        MEMBER_ID.check(&self.member_id)?;
        INSTANCE_ID.check(self.instance_id.as_deref().unwrap_or(""))?;
        RACK.check(self.rack_id.as_deref().unwrap_or(""))?;

        let tags = self
            .client_tags
            .iter()
            .flatten()
            .flat_map(|tag| [&tag.key, &tag.value]);
        self.topology
            .iter()
            .flat_map(|topology| &topology.subtopologies)
            .map(|subtopology| &subtopology.subtopology_id)
            .chain(&self.process_id)
            .chain(self.user_endpoint.iter().map(|endpoint| &endpoint.host))
            .chain(tags)
            .try_for_each(|name| STREAMS_NAME.check(name))
    }

    fn rejected(&self, version: i16, error: ApiError) -> Self::Response {
        self.denied(version, error.code)
            .with_error_message(Some(text(error.message)))
    }
}

impl StoredNames for ConsumerGroupHeartbeatRequest {
    fn check_names(&self) -> Result<(), NameTooLong> {
        // A member can always leave.
        if self.member_epoch < JOIN_EPOCH {
            return Ok(());
        }
        MEMBER_ID.check(&self.member_id)?;
        INSTANCE_ID.check(self.instance_id.as_deref().unwrap_or(""))?;
        RACK.check(self.rack_id.as_deref().unwrap_or(""))?;
        PROTOCOL.check(self.server_assignor.as_deref().unwrap_or(""))?;
        self.subscribed_topic_names
            .iter()
            .flatten()
            .try_for_each(|topic| TOPIC.check(topic))
    }

    fn rejected(&self, version: i16, error: ApiError) -> Self::Response {
        self.denied(version, error.code)
            .with_error_message(Some(text(error.message)))
    }
}
