//! WriteTxnMarkers: appends commit or abort markers. Administrators use it to abort a hanging
//! transaction (KIP-664). Millrace's own coordinators use the inter-broker port instead.

use super::helpers;
use crate::{Reply, RequestContext, code};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_partition::TransactionGuard;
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
    let mut response = WriteTxnMarkersResponse::default();
    let access = if ctx.may_on_cluster(Operation::Alter) {
        Ok(())
    } else {
        ctx.authorize_cluster(Operation::ClusterAction)
    };

    for requested in request.markers {
        let marker = Marker {
            producer: helpers::producer(requested.producer_id, requested.producer_epoch),
            is_commit: requested.transaction_result,
            protocol: Protocol::of(requested.transaction_version.into(), Protocol::V2 as i16),
            prepared_at: None,
            decided_ms: None,
        };

        let mut result = WritableTxnMarkerResult::default().with_producer_id(requested.producer_id);
        for topic in requested.topics {
            let mut partitions = Vec::new();
            for index in topic.partition_indexes {
                let written = match access {
                    Ok(()) => {
                        write(ctx, &topic.name, index, marker, requested.coordinator_epoch).await
                    }
                    denied => denied,
                };
                partitions.push(
                    WritableTxnMarkerPartitionResult::default()
                        .with_partition_index(index)
                        .with_error_code(written.err().map_or(0, code)),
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

async fn write(
    ctx: &RequestContext,
    topic: &str,
    index: i32,
    marker: Marker,
    coordinator_epoch: i32,
) -> Result<(), ErrorCode> {
    let verb = if marker.is_commit { "commit" } else { "abort" };
    let producer = marker.producer.id;
    let change = format!("{verb} the transaction of producer {producer} in partition {index}");
    let hosting = ctx.broker.replicas.hosted();
    let Some(hosted) = hosting
        .topic(topic)
        .filter(|hosted| hosted.has_partition(index))
    else {
        let error = ErrorCode::UnknownTopicOrPartition;
        ctx.audit_rejection(ResourceType::Topic, topic, &change, error);
        return Err(error);
    };
    let started = ctx.start_change(ResourceType::Topic, topic, &change);
    let write = ctx.broker.transactions.write_marker(
        hosted,
        index,
        marker,
        coordinator_epoch,
        TransactionGuard::None,
        async { None },
    );
    let written = tokio::time::timeout_at(ctx.deadline(0), write)
        .await
        .unwrap_or(Err(ErrorCode::RequestTimedOut));
    started.finish(written.err());
    written
}
