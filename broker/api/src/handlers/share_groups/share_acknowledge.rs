//! ShareAcknowledge: accepts, releases, rejects or renews the records that a member has acquired.

use super::request::{requested_ranges, session_key};
use super::response::fill_response;
use crate::{Reply, RequestContext, text};
use millrace_delivery::PendingAcknowledgements;
use millrace_serving::ApiError;
use millrace_wire::messages::share_acknowledge_response::{
    NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use millrace_wire::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: ShareAcknowledgeRequest,
) -> Reply<ShareAcknowledgeResponse> {
    let response = acknowledge(ctx, &request).await.unwrap_or_else(|error| {
        ShareAcknowledgeResponse::default()
            .with_error_code(error.code.code())
            .with_error_message(Some(text(error.message)))
    });
    Reply::Response(response)
}

async fn acknowledge(
    ctx: &RequestContext,
    request: &ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, ApiError> {
    let key = session_key(ctx, request.group_id.as_ref(), request.member_id.as_ref())?;
    let epoch = request.share_session_epoch;
    let service = &ctx.broker.share;
    let session = service.continue_session(&key, epoch)?;

    let requested = requested_ranges!(request);
    let pending = PendingAcknowledgements::apply(
        service,
        ctx,
        &session,
        epoch,
        requested,
        request.is_renew_ack,
    );
    let partitions = pending.wait().await.into_iter().map(|(id, result)| {
        let mut data = PartitionData::default();
        if let Err(error) = result {
            data.error_code = error.code.code();
            data.error_message = Some(text(error.message));
        }
        (id, data)
    });

    let config = ctx.broker.share.group_config(&key.group);
    let mut response = ShareAcknowledgeResponse::default();
    response.acquisition_lock_timeout_ms = config.record_lock_duration_ms as i32;
    fill_response!(
        ctx,
        response,
        ShareAcknowledgeTopicResponse,
        NodeEndpoint,
        partitions,
        error_code
    );
    Ok(response)
}
