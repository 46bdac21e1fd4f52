//! WriteTxnMarkers: appends commit or abort markers. Administrators use it to abort a hanging
//! transaction (KIP-664). Millrace's own coordinators use the inter-broker port instead.

use super::{Reply, RequestContext, code, transactions};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_transaction::{Marker, Protocol};
use millrace_wire::ErrorCode;
use millrace_wire::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use millrace_wire::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: WriteTxnMarkersRequest,
) -> Reply<WriteTxnMarkersResponse> {
    let (broker, deadline) = (&ctx.broker, ctx.deadline(0));
    let mut response = WriteTxnMarkersResponse::default();
    let access = if ctx.may_on_cluster(Operation::Alter) {
        Ok(())
    } else {
        ctx.authorize_cluster(Operation::ClusterAction)
    };
    for requested in request.markers {
        let marker = Marker {
            producer: transactions::producer(requested.producer_id, requested.producer_epoch),
            is_commit: requested.transaction_result,
            protocol: Protocol::of(requested.transaction_version.into(), Protocol::V2 as i16),
            prepared_at: None,
        };
        let mut result = WritableTxnMarkerResult::default().with_producer_id(requested.producer_id);
        for topic in requested.topics {
            let mut partitions = Vec::new();
            for index in topic.partition_indexes {
                let write = async {
                    access?;
                    let epoch = requested.coordinator_epoch;
                    broker
                        .transactions
                        .write_marker(&topic.name, index, -1, marker, epoch)
                        .await
                };
                let written = tokio::time::timeout_at(deadline, write).await;
                let error = written.unwrap_or(Err(ErrorCode::RequestTimedOut)).err();
                if access.is_ok() {
                    let verb = if marker.is_commit { "commit" } else { "abort" };
                    let change = format!(
                        "{verb} the transaction of producer {} in partition {index}",
                        marker.producer.id
                    );
                    ctx.audit(ResourceType::Topic, &topic.name, &change, error);
                }
                partitions.push(
                    WritableTxnMarkerPartitionResult::default()
                        .with_partition_index(index)
                        .with_error_code(error.map_or(0, code)),
                );
            }
            let topic = WritableTxnMarkerTopicResult::default().with_name(topic.name);
            result.topics.push(topic.with_partitions(partitions));
        }
        if !result.topics.is_empty() {
            response.markers.push(result);
        }
    }
    Reply::Response(response)
}
