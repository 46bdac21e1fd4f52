//! DescribeMirrors (a Millrace extension): returns the mirror state of partitions that this broker
//! leads, and the copier's latest report about their sources. It also reports the earlier promotion
//! of a topic name, which any broker knows, even if the topic no longer exists.

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::acls::Operation;
use millrace_partition::mirror::MirrorPhase;
use millrace_process::clock;
use millrace_serving::topics::{self, LocalReplica};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_mirrors_response::DescribeMirrorsResult;
use millrace_wire::messages::{DescribeMirrorsRequest, DescribeMirrorsResponse};
use millrace_wire::mirror::MirrorMode;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeMirrorsRequest,
) -> Reply<DescribeMirrorsResponse> {
    let hosting = ctx.broker.replicas.hosted();
    let image = ctx.broker.metadata.image();
    let now_ms = clock::now_ms();

    let mut response = DescribeMirrorsResponse::default();
    for partition in request.partitions {
        let leader = ctx
            .find_topic(Operation::Describe, &hosting, &partition.topic)
            .and_then(|topic| topics::leader_replica(topic, partition.partition, -1));
        let mut result = match leader {
            Ok(leader) => describe(&leader, now_ms),
            Err(error) => DescribeMirrorsResult::default().with_error_code(code(error)),
        };
        if result.error_code != code(ErrorCode::TopicAuthorizationFailed)
            && let Some(source_id) = image.promotions.source_of(&partition.topic)
        {
            result.was_promoted = true;
            result.promoted_from_topic_id = source_id;
        }
        result.topic = partition.topic;
        result.partition = partition.partition;
        response.partitions.push(result);
    }
    Reply::Response(response)
}

fn describe(leader: &LocalReplica, now_ms: i64) -> DescribeMirrorsResult {
    let mut result = DescribeMirrorsResult::default();
    result.log_start_offset = leader.positions.log_start.0;
    result.end_offset = leader.positions.high_watermark.0;
    let Some(status) = leader.handle.view().mirror() else {
        let mode = if leader.topic.config.is_mirror {
            MirrorMode::Pending
        } else {
            MirrorMode::Ordinary
        };
        return result.with_mode(mode as i8);
    };

    result.end_offset = status.end.0;
    result.source_topic_id = status.state.source_id;
    result.source_leader_epoch = status.state.source_epoch;
    result.lost_offsets = status.state.lost_offsets;
    if status.state.is_promoted() {
        result.promoted_age_ms = (now_ms - status.state.caught_up_ms).max(0);
    } else {
        result.caught_up_age_ms = (now_ms - status.caught_up_ms()).max(0);
    }
    result.unverified_end_offset = status.state.unverified_end.map_or(-1, |end| end.0);
    result.source_end_offset = status.source_end().map_or(-1, |end| end.0);
    if let Some(report) = status.report {
        result.source_end_age_ms = (now_ms - report.received_ms).max(0);
    }

    match status.state.phase {
        MirrorPhase::Following => result.with_mode(MirrorMode::Following as i8),
        MirrorPhase::Stopped { reason } => result
            .with_mode(MirrorMode::Stopped as i8)
            .with_stop_reason(Some(text(reason))),
        MirrorPhase::Promoted { at } => result
            .with_mode(MirrorMode::Promoted as i8)
            .with_promoted_at_offset(at.0),
    }
}
