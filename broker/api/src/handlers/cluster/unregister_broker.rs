//! UnregisterBroker: removes a decommissioned broker from the cluster metadata.

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::{BrokerState, MetadataCommand};
use millrace_serving::ApiError;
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
    let image = ctx.broker.metadata.image();
    let cluster = ctx.broker.replicas.cluster();
    let command = MetadataCommand::UnregisterBroker(id);
    ctx.preview_metadata(&image, command.clone())?;
    let reject = |reason: String| Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    if image.broker_state(id) == BrokerState::Draining {
        // A drained broker that is still running stops by itself once it is unregistered.
        if cluster
            .balancer()
            .describe(false, ctx.deadline(0))
            .await?
            .voters
            .contains(&id)
        {
            return reject(format!(
                "Broker ID {id} still votes in the metadata quorum; wait until it is drained."
            ));
        }
    } else if cluster.is_up(id) {
        // Kafka would leave the broker running unregistered, which is never useful.
        return reject(format!(
            "Broker ID {id} is alive; drain it or stop it before unregistering it."
        ));
    }
    ctx.change_metadata(command, ctx.deadline(0)).await?;
    Ok(())
}
