//! DiscardDamagedRecords (a Millrace extension): discards records of the local replica that no
//! replica can read, so that consumers, transfers and log compaction get past them.

use crate::request::audit::Uncancellable;
use crate::{Reply, RequestContext, code, text};
use millrace_cluster::DiscardError;
use millrace_common::ids::Offset;
use millrace_metadata::acls::ResourceType;
use millrace_replica::DiscardPermit;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::discard_damaged_records_response::DiscardedRange;
use millrace_wire::messages::{DiscardDamagedRecordsRequest, DiscardDamagedRecordsResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: DiscardDamagedRecordsRequest,
) -> Reply<DiscardDamagedRecordsResponse> {
    let mut response = DiscardDamagedRecordsResponse::default();
    match discard(ctx, &request).await {
        Ok(discarded) => response.discarded = discarded,
        Err(error) => {
            response.error_code = code(error.code);
            response.error_message = Some(text(error.message));
        }
    }
    Reply::Response(response)
}

async fn discard(
    ctx: &RequestContext,
    request: &DiscardDamagedRecordsRequest,
) -> Result<Vec<DiscardedRange>, ApiError> {
    let image = ctx.broker.metadata.image();
    let index = usize::try_from(request.partition).unwrap_or(usize::MAX);
    let partition = image
        .topic(&request.topic)
        .and_then(|topic| topic.partitions.get(index))
        .ok_or(ErrorCode::UnknownTopicOrPartition)?;

    let permit = DiscardPermit {
        offsets: Offset(request.first_offset)..Offset(request.last_offset.saturating_add(1)),
        is_forced: request.force,
    };
    let description = format!(
        "discard damaged records of partition {} at offsets {} to {} with force={}",
        request.partition, request.first_offset, request.last_offset, request.force
    );
    let audited = ctx.start_change(ResourceType::Topic, &request.topic, &description);

    // Copying a large run can take longer than the client waits.
    let repairs = ctx.broker.replicas.cluster().repairs().clone();
    let group = partition.group;
    let discarded = Uncancellable::new(async move {
        let result = repairs.discard(group, permit).await.map_err(to_api_error);
        audited.finish(result.as_ref().err().map(|error| error.code));
        result
    })
    .await?;

    let ranges = discarded.into_iter().map(|offsets| {
        DiscardedRange::default()
            .with_first_offset(offsets.start.0)
            .with_last_offset(offsets.end.0 - 1)
    });
    Ok(ranges.collect())
}

fn to_api_error(error: DiscardError) -> ApiError {
    let code = match error {
        DiscardError::NotDamaged => ErrorCode::OffsetOutOfRange,
        DiscardError::Refused(_) => ErrorCode::InvalidRequest,
    };
    ApiError::new(code, error.to_string())
}
