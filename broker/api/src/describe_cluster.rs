//! DescribeCluster: returns the cluster ID, the controller, and the brokers' addresses for the
//! client's listener.

use super::metadata::registered_brokers;
use super::{Reply, RequestContext, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_cluster_response::DescribeClusterBroker;
use millrace_wire::messages::metadata_response::MetadataResponseBroker;
use millrace_wire::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};

/// Endpoint types (KIP-919). Every client listener is a broker endpoint.
const ENDPOINT_TYPE_BROKER: i8 = 1;
const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeClusterRequest,
) -> Reply<DescribeClusterResponse> {
    let mut response = DescribeClusterResponse::default();
    response.endpoint_type = ENDPOINT_TYPE_BROKER;
    response.error_message = None;
    if let Err((error, reason)) = check_endpoint_type(request.endpoint_type) {
        response.error_code = code(error);
        response.error_message = Some(text(reason));
        response.controller_id = BrokerId(-1);
        return Reply::Response(response);
    }
    response.cluster_id = text(&*ctx.broker.cluster_id);
    response.controller_id = BrokerId(ctx.broker.id());
    response.brokers = registered_brokers(ctx, true)
        .into_iter()
        .map(|broker| describe_broker(broker, false))
        .collect();
    if request.include_fenced_brokers {
        let fenced = registered_brokers(ctx, false)
            .into_iter()
            .map(|broker| describe_broker(broker, true));
        response.brokers.extend(fenced);
        response.brokers.sort_by_key(|broker| broker.broker_id);
    }
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = ctx.cluster_operations();
    }
    Reply::Response(response)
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

fn check_endpoint_type(endpoint_type: i8) -> Result<(), (ErrorCode, String)> {
    match endpoint_type {
        ENDPOINT_TYPE_BROKER => Ok(()),
        ENDPOINT_TYPE_CONTROLLER => Err((
            ErrorCode::MismatchedEndpointType,
            "The request asks for controller endpoints, but this is a broker listener; connect with bootstrap.servers.".to_owned(),
        )),
        other => Err((
            ErrorCode::UnsupportedEndpointType,
            format!("Endpoint type {other} is not valid; use 1 (brokers)."),
        )),
    }
}
