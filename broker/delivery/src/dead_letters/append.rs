//! Appends a batch of dead letters on the leader of its partition, which may be another broker.
//!
//! A request between brokers is the topic ID, the partition index and the batch. The response is a
//! Kafka error code.

use crate::ShareService;
use bytes::{Buf as _, Bytes};
use millrace_cluster::reconcile::HostedTopic;
use millrace_common::ports::Ack;
use millrace_common::recent::RecordTraffic;
use millrace_process::clock;
use millrace_rpc::{Body, BrokerId, Lane, Request, RpcError, kinds};
use millrace_serving::ApiError;
use millrace_serving::topics;
use millrace_wire::ErrorCode;
use millrace_wire::messages::Uuid;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// An append that times out is repeated, which can duplicate its dead letters.
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);

struct AppendRequest {
    topic_id: Uuid,
    index: i32,
    records: Bytes,
}

struct AppendResponse {
    error: ErrorCode,
}

impl Request for AppendRequest {
    const KIND: u16 = kinds::DEAD_LETTERS;
    const LANE: Lane = Lane::Bulk;
    type Response = AppendResponse;

    fn response_if_malformed() -> Option<AppendResponse> {
        let error = ErrorCode::InvalidRequest;
        Some(AppendResponse { error })
    }
}

impl Body for AppendRequest {
    fn encode(&self) -> Bytes {
        let fields = [
            &self.topic_id.as_bytes()[..],
            &self.index.to_be_bytes()[..],
            &self.records[..],
        ];
        fields.concat().into()
    }

    fn decode(_from: BrokerId, mut body: Bytes) -> Option<AppendRequest> {
        Some(AppendRequest {
            topic_id: Uuid::from_u128(body.try_get_u128().ok()?),
            index: body.try_get_i32().ok()?,
            records: body,
        })
    }
}

impl Body for AppendResponse {
    fn encode(&self) -> Bytes {
        Bytes::copy_from_slice(&self.error.code().to_be_bytes())
    }

    fn decode(_from: BrokerId, mut body: Bytes) -> Option<AppendResponse> {
        let error = ErrorCode::from(body.try_get_i16().ok()?);
        Some(AppendResponse { error })
    }
}

/// Returns once the batch is committed, as for `acks=all`.
pub async fn append(
    service: &ShareService,
    topic: &Arc<HostedTopic>,
    index: i32,
    records: Bytes,
) -> Result<(), ApiError> {
    let Some((leader, _)) =
        topics::leader_elsewhere(service.parts.replicas.cluster(), topic, index)
    else {
        return append_locally(service, topic, index, records).await;
    };

    let request = AppendRequest {
        topic_id: topic.topic.id,
        index,
        records,
    };
    let peers = service.parts.replicas.cluster().peers();
    let response = peers.call(leader, &request, APPEND_TIMEOUT);
    // The encoded request has a copy of the records.
    drop(request);

    match response.await.map(|response| response.error) {
        Ok(ErrorCode::None) => Ok(()),
        Ok(error) => Err(error.into()),
        // The other broker is starting or stopping.
        Err(RpcError::InvalidResponse) => Err(ErrorCode::NotLeaderOrFollower.into()),
        Err(error) => Err(ApiError::new(
            ErrorCode::NetworkException,
            error.to_string(),
        )),
    }
}

pub fn serve_other_brokers(service: &Arc<ShareService>) {
    let services = service.parts.replicas.cluster().services();
    services.register(service, |service, request: AppendRequest| async move {
        let result = handle_request(&service, request).await;
        let error = result.err().map_or(ErrorCode::None, |error| error.code);
        Some(AppendResponse { error })
    });
}

async fn handle_request(service: &ShareService, request: AppendRequest) -> Result<(), ApiError> {
    let topic = topics::find(
        &service.parts.replicas.hosted(),
        "",
        &request.topic_id,
        true,
    )?
    .clone();
    append_locally(service, &topic, request.index, request.records).await
}

async fn append_locally(
    service: &ShareService,
    topic: &Arc<HostedTopic>,
    index: i32,
    records: Bytes,
) -> Result<(), ApiError> {
    let handle = topics::leader_replica(topic, index, -1)?.handle;

    // Without enough replicas, every retry would append the batch again and then time out.
    let voters = topic.required_voters(index);
    let announced = service
        .parts
        .replicas
        .cluster()
        .leaders()
        .get(handle.group());
    if voters > 1 && announced.is_none_or(|lead| lead.in_sync.len() < voters) {
        return Err(ErrorCode::NotEnoughReplicas.into());
    }

    let bytes = records.len();
    let committed = handle.append(records, clock::now_ms(), Ack::Committed { voters });
    let appended = timeout(APPEND_TIMEOUT, committed).await??;

    let count = appended.last_offset - appended.base_offset + 1;
    topic.counters.produced(bytes, count.unsigned_abs());
    handle.count_produced(bytes);
    let traffic = RecordTraffic::produced(bytes, count.unsigned_abs());
    handle.recent_traffic().lock().add(clock::now_ms(), traffic);
    Ok(())
}
