//! UnregisterBroker: removes a decommissioned broker from the cluster metadata.

use super::api_error::ApiError;
use super::{Reply, RequestContext, code, text};
use millrace_metadata::MetadataCommand;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: UnregisterBrokerRequest,
) -> Reply<UnregisterBrokerResponse> {
    let mut response = UnregisterBrokerResponse::default();
    response.error_message = None;
    match unregister(ctx, request.broker_id.0).await {
        Ok(()) => tracing::info!(broker = request.broker_id.0, "broker unregistered"),
        Err(api_error) => {
            response.error_code = code(api_error.code);
            response.error_message = Some(text(api_error.message));
        }
    }
    Reply::Response(response)
}

async fn unregister(ctx: &RequestContext, id: i32) -> Result<(), ApiError> {
    // Kafka would unregister a live broker and leave it running unregistered. That is never useful,
    // so it is rejected here.
    if ctx.broker.replicas.cluster().is_up(id) {
        let reason = format!("Broker ID {id} is alive; stop it before unregistering it.");
        return Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    }
    let command = MetadataCommand::UnregisterBroker(id);
    ctx.change_metadata(command, ctx.deadline(0)).await?;
    Ok(())
}
