//! UpdateFeatures: changes the cluster's finalized feature levels (KIP-584). All updates in a
//! request are applied atomically.

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::MetadataCommand;
use millrace_metadata::features::{Direction, FeatureUpdate};
use millrace_serving::ApiError;
use millrace_wire::messages::update_features_request::FeatureUpdateKey;
use millrace_wire::messages::update_features_response::UpdatableFeatureResult;
use millrace_wire::messages::{StrBytes, UpdateFeaturesRequest, UpdateFeaturesResponse};

/// The first version with an explicit upgrade type (KIP-778). Version 0 only has an allow-downgrade
/// flag.
const FIRST_VERSION_WITH_UPGRADE_TYPE: i16 = 1;
/// The first version with a single result for all features.
const FIRST_VERSION_WITH_SINGLE_RESULT: i16 = 2;

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

pub async fn handle(
    ctx: &RequestContext,
    request: UpdateFeaturesRequest,
) -> Reply<UpdateFeaturesResponse> {
    let updates: Vec<FeatureUpdate> = request
        .feature_updates
        .iter()
        .map(|key| parse_update(key, ctx.version))
        .collect();
    let names: Vec<StrBytes> = request
        .feature_updates
        .into_iter()
        .map(|key| key.feature)
        .collect();
    let mut response = UpdateFeaturesResponse::default();
    response.error_message = None;
    match apply_updates(ctx, updates, request.timeout_ms, request.validate_only).await {
        Ok(()) if ctx.version < FIRST_VERSION_WITH_SINGLE_RESULT => {
            response.results = names.into_iter().map(success_result).collect();
        }
        Ok(()) => {}
        Err(api_error) => {
            response.error_code = code(api_error.code);
            response.error_message = Some(text(api_error.message));
        }
    }
    Reply::Response(response)
}

fn parse_update(key: &FeatureUpdateKey, version: i16) -> FeatureUpdate {
    let direction = match key.upgrade_type {
        _ if version < FIRST_VERSION_WITH_UPGRADE_TYPE && key.allow_downgrade => {
            Some(Direction::Down)
        }
        _ if version < FIRST_VERSION_WITH_UPGRADE_TYPE => Some(Direction::Up),
        UPGRADE => Some(Direction::Up),
        SAFE_DOWNGRADE | UNSAFE_DOWNGRADE => Some(Direction::Down),
        _ => None,
    };
    FeatureUpdate {
        feature: key.feature.to_string(),
        level: key.max_version_level,
        direction,
    }
}

async fn apply_updates(
    ctx: &RequestContext,
    updates: Vec<FeatureUpdate>,
    timeout_ms: i32,
    validate_only: bool,
) -> Result<(), ApiError> {
    let broker = &ctx.broker;
    let command = MetadataCommand::UpdateFeatures {
        controller: broker.id(),
        updates,
    };
    if validate_only {
        ctx.preview_metadata(&broker.metadata.image(), command)?;
        return Ok(());
    }
    ctx.change_metadata(command, ctx.deadline(timeout_ms))
        .await?;
    Ok(())
}

/// Builds a successful result. Kafka sends the message "NONE" on success.
fn success_result(feature: StrBytes) -> UpdatableFeatureResult {
    let mut result = UpdatableFeatureResult::default();
    result.feature = feature;
    result.error_message = Some(text("NONE"));
    result
}
