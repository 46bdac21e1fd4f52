//! GetTelemetrySubscriptions: tells a client which of its metrics to push, and how often (KIP-714).

use super::push_telemetry::{client, error_code};
use crate::{Reply, RequestContext, code, text};
use millrace_wire::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use millrace_wire::uuid;
use std::time::Instant;

/// Kafka compression type IDs in order of preference: zstd, lz4, gzip, snappy.
const ACCEPTED_COMPRESSION_TYPES: [i8; 4] = [4, 3, 1, 2];

pub async fn handle(
    ctx: &RequestContext,
    request: GetTelemetrySubscriptionsRequest,
) -> Reply<GetTelemetrySubscriptionsResponse> {
    let mut response = GetTelemetrySubscriptionsResponse::default();
    let broker = &ctx.broker;
    let instance = match request.client_instance_id {
        id if id.is_nil() => uuid::random(),
        id => id,
    };
    let client = client(ctx, instance);
    let image = broker.metadata.image();
    match broker
        .telemetry
        .get_subscription(Instant::now(), &image, &client)
    {
        Ok(subscription) => {
            response.client_instance_id = instance;
            response.subscription_id = subscription.id;
            response.accepted_compression_types = ACCEPTED_COMPRESSION_TYPES.to_vec();
            response.push_interval_ms = subscription.interval_ms;
            response.telemetry_max_bytes = broker.static_config.telemetry_max_bytes;
            response.delta_temporality = true;
            response.requested_metrics = subscription
                .metrics
                .iter()
                .map(|prefix| text(&**prefix))
                .collect();
        }
        Err(rejection) => response.error_code = code(error_code(rejection)),
    }
    Reply::Response(response)
}
