//! SyncGroup: the leader of a classic group submits the assignment, and each member receives its
//! share.

use super::helpers::{code, name, optional_name, require_group_id, string};
use crate::{Reply, RequestContext};
use bytes::Bytes;
use millrace_group::classic::SyncParams;
use millrace_group::effects::Ticket;
use millrace_group::effects::{DeferredResponse, SyncResult};
use millrace_wire::ErrorCode;
use millrace_wire::messages::{SyncGroupRequest, SyncGroupResponse};

/// The first version in which members send the protocol type and name that they expect (KIP-559).
const FIRST_VERSION_WITH_PROTOCOL_FIELDS: i16 = 5;

pub async fn handle(ctx: &RequestContext, request: SyncGroupRequest) -> Reply<SyncGroupResponse> {
    let synced = match sync(ctx, request).await {
        Ok(synced) => synced,
        Err(error) => SyncResult::failed(error),
    };
    let mut response = SyncGroupResponse::default();
    response.error_code = code(synced.error);
    response.protocol_type = synced.protocol_type.as_ref().map(string);
    response.protocol_name = synced.protocol.as_ref().map(string);
    response.assignment = synced.assignment;
    Reply::Response(response)
}

async fn sync(ctx: &RequestContext, request: SyncGroupRequest) -> Result<SyncResult, ErrorCode> {
    let group = require_group_id(&request.group_id)?.to_owned();
    if ctx.version >= FIRST_VERSION_WITH_PROTOCOL_FIELDS
        && (request.protocol_type.is_none() || request.protocol_name.is_none())
    {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }

    let coordinator = ctx.broker.groups.coordinator_for(&group).await?;
    let started = std::time::Instant::now();
    let assignments = request.assignments.iter().map(|entry| {
        (
            name(&entry.member_id),
            Bytes::copy_from_slice(&entry.assignment),
        )
    });
    let sync = SyncParams {
        ticket: Ticket(0),
        member_id: name(&request.member_id),
        instance_id: optional_name(request.group_instance_id.as_ref()),
        generation: request.generation_id,
        protocol_type: optional_name(request.protocol_type.as_ref()),
        protocol: optional_name(request.protocol_name.as_ref()),
        assignments: assignments.collect(),
    };
    ctx.release_request(request);

    let growth = coordinator.inspect(|groups| groups.sync_growth(&group, &sync));
    ctx.broker
        .groups
        .admit_members(&ctx.state_owner(), growth)?;

    let reply = coordinator
        .step_deferred(
            || ctx.release_response(),
            |state_machine, now, effects, ticket| {
                state_machine.sync(now, effects, &group, SyncParams { ticket, ..sync });
            },
        )
        .await;
    ctx.record_wait(started.elapsed());
    match reply? {
        DeferredResponse::Sync(synced) => Ok(synced),
        DeferredResponse::Join(_) => Err(ErrorCode::UnknownServerError),
    }
}
