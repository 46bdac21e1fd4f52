//! PushTelemetry: accepts a client's metrics, which this broker exposes at `/metrics` (KIP-714).

use crate::{Reply, RequestContext, code};
use millrace_quota::telemetry::{PushInfo, TelemetryClient, TelemetryError};
use millrace_wire::ErrorCode;
use millrace_wire::compression::{self, Compression};
use millrace_wire::messages::{PushTelemetryRequest, PushTelemetryResponse, Uuid};
use std::time::Instant;

/// Maximum decompressed size of a push. Each thread of the work pool holds at most one.
const MAX_DECOMPRESSED_BYTES: usize = 4 << 20;

/// Client-supplied attributes are truncated to this many characters.
const MAX_ATTRIBUTE_CHARS: usize = 200;

pub async fn handle(
    ctx: &RequestContext,
    request: PushTelemetryRequest,
) -> Reply<PushTelemetryResponse> {
    let mut response = PushTelemetryResponse::default();
    if let Err(error) = push(ctx, request).await {
        response.error_code = code(error);
    }
    Reply::Response(response)
}

async fn push(ctx: &RequestContext, request: PushTelemetryRequest) -> Result<(), ErrorCode> {
    // Kafka reserves these two UUIDs.
    let id = request.client_instance_id;
    if id.is_nil() || id == Uuid::from_u128(1) {
        return Err(ErrorCode::InvalidRequest);
    }
    let client = client(ctx, id);
    let codec = u8::try_from(request.compression_type)
        .ok()
        .and_then(Compression::from_bits);
    let max_bytes = ctx.broker.static_config.telemetry_max_bytes;
    let push = PushInfo {
        subscription_id: request.subscription_id,
        is_terminating: request.terminating,
        is_compression_known: codec.is_some(),
        bytes: request.metrics.len(),
        max_bytes: usize::try_from(max_bytes).unwrap_or(usize::MAX),
    };
    let image = ctx.broker.metadata.image();
    let subscription = ctx
        .broker
        .telemetry
        .push(Instant::now(), &image, &client, &push)
        .map_err(error_code)?;
    let Some(codec) = codec.filter(|_| !request.metrics.is_empty()) else {
        return Ok(());
    };
    let invalid = |error: &dyn std::error::Error| {
        tracing::debug!(%error, address = %ctx.caller.address, "failed to decode client metrics");
        ErrorCode::InvalidRecord
    };
    let payload = compression::decompress(codec, &request.metrics, MAX_DECOMPRESSED_BYTES)
        .map_err(|error| invalid(&error))?;
    ctx.broker
        .telemetry
        .store(&client, &subscription, &payload)
        .map_err(|error| invalid(&error))
}

/// Returns the client attributes that subscriptions match against.
pub fn client(ctx: &RequestContext, instance: Uuid) -> TelemetryClient {
    let truncate = |text: &str| text.chars().take(MAX_ATTRIBUTE_CHARS).collect();
    let software = ctx.caller.software.get();
    let (name, version) = software.map_or(("unknown", "unknown"), |(name, version)| {
        (name.as_str(), version.as_str())
    });
    TelemetryClient {
        client_id: truncate(ctx.client_id.as_deref().unwrap_or_default()),
        instance,
        holder: ctx.holder(),
        software_name: truncate(name),
        software_version: truncate(version),
        source_address: ctx.caller.address.ip().to_canonical().to_string(),
        source_port: ctx.caller.address.port(),
    }
}

pub fn error_code(rejection: TelemetryError) -> ErrorCode {
    match rejection {
        TelemetryError::TooSoon => ErrorCode::ThrottlingQuotaExceeded,
        TelemetryError::Terminated | TelemetryError::ForeignInstance => ErrorCode::InvalidRequest,
        TelemetryError::UnknownSubscription => ErrorCode::UnknownSubscriptionId,
        TelemetryError::UnsupportedCompression => ErrorCode::UnsupportedCompressionType,
        TelemetryError::TooLarge => ErrorCode::TelemetryTooLarge,
    }
}
