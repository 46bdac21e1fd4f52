//! DescribeCluster: the cluster's id, its controller, and its brokers as this listener's clients reach them.

use super::metadata::{CLUSTER_OPERATIONS, registered};
use super::{Call, Reply, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_cluster_response::DescribeClusterBroker;
use millrace_wire::messages::metadata_response::MetadataResponseBroker;
use millrace_wire::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};

/// KIP-919: whose endpoints are asked for. This is a listener of brokers.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub async fn handle(
    call: &Call,
    request: DescribeClusterRequest,
) -> Reply<DescribeClusterResponse> {
    let mut response = DescribeClusterResponse::default();
    response.endpoint_type = BROKERS;
    response.error_message = None;
    if let Err((error, why)) = check(request.endpoint_type) {
        response.error_code = code(error);
        response.error_message = Some(text(why));
        response.controller_id = BrokerId(-1);
        return Reply::Answer(response);
    }
    response.cluster_id = text(&*call.broker.cluster_id);
    response.controller_id = BrokerId(call.broker.id());
    let up = registered(call, true).into_iter();
    response.brokers = up.map(|broker| described(broker, false)).collect();
    if request.include_fenced_brokers {
        let away = registered(call, false).into_iter();
        let away = away.map(|broker| described(broker, true));
        response.brokers.extend(away);
        response.brokers.sort_by_key(|broker| broker.broker_id);
    }
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = CLUSTER_OPERATIONS;
    }
    Reply::Answer(response)
}

fn described(broker: MetadataResponseBroker, is_fenced: bool) -> DescribeClusterBroker {
    let mut described = DescribeClusterBroker::default();
    described.broker_id = broker.node_id;
    described.host = broker.host;
    described.port = broker.port;
    described.rack = broker.rack;
    described.is_fenced = is_fenced;
    described
}

fn check(endpoint_type: i8) -> Result<(), (ErrorCode, String)> {
    match endpoint_type {
        BROKERS => Ok(()),
        CONTROLLERS => Err((
            ErrorCode::MismatchedEndpointType,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER".to_owned(),
        )),
        other => Err((
            ErrorCode::UnsupportedEndpointType,
            format!("Unsupported endpoint type {other}"),
        )),
    }
}
