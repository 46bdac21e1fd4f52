//! AlterBrokerStates (a Millrace extension): cordons, drains or reactivates brokers.

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::{BrokerState, MetadataCommand};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{AlterBrokerStatesRequest, AlterBrokerStatesResponse};
use std::collections::BTreeSet;

pub async fn handle(
    ctx: &RequestContext,
    request: AlterBrokerStatesRequest,
) -> Reply<AlterBrokerStatesResponse> {
    let mut response = AlterBrokerStatesResponse::default();
    if let Err(error) = alter(ctx, &request).await {
        response.error_code = code(error.code);
        response.error_message = Some(text(error.message));
    }
    Reply::Response(response)
}

async fn alter(ctx: &RequestContext, request: &AlterBrokerStatesRequest) -> Result<(), ApiError> {
    let broker = &ctx.broker;
    let state = BrokerState::from_code(request.state.into()).ok_or_else(|| {
        let reason = format!(
            "State {} is unknown; use 0 (active), 1 (cordoned) or 2 (draining).",
            request.state
        );
        ApiError::new(ErrorCode::InvalidRequest, reason)
    })?;

    let brokers = BTreeSet::from_iter(request.broker_ids.iter().copied());
    let command = MetadataCommand::SetBrokerStates {
        brokers: brokers.clone(),
        state,
    };
    ctx.preview_metadata(&broker.metadata.image(), command.clone())?;

    match (state, request.validate_only) {
        (BrokerState::Draining, validate_only) => {
            let change = format!("set brokers {brokers:?} to {state:?}");
            let started = (!validate_only).then(|| ctx.start_cluster_change(&change));
            let result = broker
                .replicas
                .cluster()
                .balancer()
                .drain(brokers, validate_only, ctx.deadline(0))
                .await
                .map_err(ApiError::from);
            if let Some(started) = started {
                started.finish(result.as_ref().err().map(|error| error.code));
            }
            result.map(drop)
        }
        (_, true) => Ok(()),
        (_, false) => ctx
            .change_metadata(command, ctx.deadline(0))
            .await
            .map(drop),
    }
}
