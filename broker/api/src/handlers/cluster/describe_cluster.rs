//! DescribeCluster: returns the cluster ID, the controller, and the brokers' addresses for the
//! client's listener. On a controller listener, it lists the controllers instead (KIP-919).

use crate::handlers::topics::metadata::registered_brokers;
use crate::{Reply, RequestContext, code, text};
use bytes::Bytes;
use millrace_metadata::acls::Operation;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::condition_tag::{self, CONDITION_TAG};
use millrace_wire::messages::describe_cluster_response::DescribeClusterBroker;
use millrace_wire::messages::metadata_response::MetadataResponseBroker;
use millrace_wire::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use millrace_wire::next_steps_tag::NEXT_STEPS_TAG;
use tokio::time::Instant;

/// Endpoint types (KIP-919).
const ENDPOINT_TYPE_BROKER: i8 = 1;
const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeClusterRequest,
) -> Reply<DescribeClusterResponse> {
    let mut response = DescribeClusterResponse::default();
    response.error_message = None;
    if let Err(error) = check_endpoint_type(ctx, request.endpoint_type) {
        response.error_code = code(error.code);
        response.error_message = Some(text(error.message));
        response.controller_id = BrokerId(-1);
        return Reply::Response(response);
    }

    response.endpoint_type = request.endpoint_type;
    response.cluster_id = text(&*ctx.broker.cluster_id);
    response.controller_id = BrokerId(ctx.broker.id());
    response.brokers = registered_brokers(ctx, true)
        .into_iter()
        .map(|broker| describe_broker(broker, false))
        .collect();

    if ctx.caller.is_on_controller_listener {
        // Clients send their requests to this ID. Every controller can serve them, so this one
        // stands in for an active controller that is unknown or serves no clients.
        let cluster = ctx.broker.replicas.cluster();
        if let Some(leader) = cluster.quorum().known_leader().await
            && response
                .brokers
                .iter()
                .any(|node| node.broker_id.0 == leader)
        {
            response.controller_id = BrokerId(leader);
        }
    } else if request.include_fenced_brokers {
        let fenced = registered_brokers(ctx, false)
            .into_iter()
            .map(|broker| describe_broker(broker, true));
        response.brokers.extend(fenced);
        response.brokers.sort_by_key(|broker| broker.broker_id);
    }

    if request.unknown_tagged_fields.contains_key(&NEXT_STEPS_TAG) {
        match next_steps(ctx).await {
            Ok(steps) => _ = response.unknown_tagged_fields.insert(NEXT_STEPS_TAG, steps),
            Err(error) => response.error_code = code(error),
        }
    }

    // Every health check asks for the conditions, so a denial is not worth a line in the audit log.
    if request.unknown_tagged_fields.contains_key(&CONDITION_TAG)
        && ctx.may_on_cluster(Operation::Describe)
    {
        let conditions = ctx.broker.replicas.cluster().leadership().conditions();
        condition_tag::write(&mut response.unknown_tagged_fields, &conditions);
    }

    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = ctx.cluster_operations();
    }
    Reply::Response(response)
}

/// Returns the recovery commands that the cluster needs, as JSON.
async fn next_steps(ctx: &RequestContext) -> Result<Bytes, ErrorCode> {
    ctx.authorize_cluster(Operation::Describe)?;
    let impact = ctx.broker.replicas.cluster().impact();
    let report = impact.reports_since(Instant::now()).await;

    // This visits every partition.
    let image = ctx.broker.metadata.image();
    let encode = move || serde_json::to_vec(&report.next_steps(&image)).unwrap_or_default();
    let encoded = tokio::task::spawn_blocking(encode).await;
    encoded
        .map(Bytes::from)
        .or(Err(ErrorCode::UnknownServerError))
}

fn describe_broker(broker: MetadataResponseBroker, is_fenced: bool) -> DescribeClusterBroker {
    let mut described = DescribeClusterBroker::default();
    described.broker_id = broker.node_id;
    described.host = broker.host;
    described.port = broker.port;
    described.rack = broker.rack;
    described.is_fenced = is_fenced;
    described
}

/// Checks that the listener has the requested type, and that the client may describe that type.
fn check_endpoint_type(ctx: &RequestContext, endpoint_type: i8) -> Result<(), ApiError> {
    let is_controller = ctx.caller.is_on_controller_listener;
    if is_controller {
        ctx.authorize_cluster(Operation::Alter)?;
    }

    // Version 0 predates the error code for a mismatch.
    let mismatch = match ctx.version {
        0 => ErrorCode::InvalidRequest,
        _ => ErrorCode::MismatchedEndpointType,
    };
    match endpoint_type {
        ENDPOINT_TYPE_BROKER if is_controller => Err(ApiError::new(
            mismatch,
            "The request asks for broker endpoints, but this is a controller listener; connect to \
             a broker.",
        )),
        ENDPOINT_TYPE_CONTROLLER if !is_controller => Err(ApiError::new(
            mismatch,
            "The request asks for controller endpoints, but this is a broker listener; connect \
             with bootstrap.servers.",
        )),
        ENDPOINT_TYPE_BROKER | ENDPOINT_TYPE_CONTROLLER => Ok(()),
        other => Err(ApiError::new(
            ErrorCode::UnsupportedEndpointType,
            format!("Endpoint type {other} is not valid; use 1 (brokers) or 2 (controllers)."),
        )),
    }
}
