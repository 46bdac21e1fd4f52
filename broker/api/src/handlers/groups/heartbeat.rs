//! Heartbeat: keeps a classic group member's session alive, and tells it when to rejoin.

use super::helpers::require_group_id;
use crate::{Reply, RequestContext, code};
use millrace_group::classic::MemberIdentity;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{HeartbeatRequest, HeartbeatResponse};

pub async fn handle(ctx: &RequestContext, request: HeartbeatRequest) -> Reply<HeartbeatResponse> {
    let mut response = HeartbeatResponse::default();
    if let Err(error) = heartbeat(ctx, &request).await {
        response.error_code = code(error);
    }
    Reply::Response(response)
}

async fn heartbeat(ctx: &RequestContext, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
    let group = require_group_id(&request.group_id)?;
    let identity = MemberIdentity {
        member_id: &request.member_id,
        instance_id: request.group_instance_id.as_deref(),
        generation: request.generation_id,
    };
    match ctx.broker.groups.coordinator_for(group).await {
        Ok(coordinator) => {
            coordinator
                .step(|state_machine, now, effects| {
                    state_machine.heartbeat(now, effects, group, identity)
                })
                .await?
        }
        // The heartbeat can be ignored, because session timers only start once loading completes.
        Err(ErrorCode::CoordinatorLoadInProgress) => Ok(()),
        Err(error) => Err(error),
    }
}
