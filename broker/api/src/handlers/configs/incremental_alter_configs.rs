//! IncrementalAlterConfigs: changes individual configs of a resource (KIP-339).

use super::alter::{ConfigAlteration, ConfigChanges, alter, null_values_error, rows};
use crate::{Reply, RequestContext};
use millrace_config::ConfigChange;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use millrace_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use millrace_wire::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub async fn handle(
    ctx: &RequestContext,
    request: IncrementalAlterConfigsRequest,
) -> Reply<IncrementalAlterConfigsResponse> {
    let requested = request.resources.into_iter().map(|requested| {
        let alteration = parse_alteration(&requested);
        (requested.resource_type, requested.resource_name, alteration)
    });
    let results = alter(ctx, requested.collect(), request.validate_only).await;
    let mut response = IncrementalAlterConfigsResponse::default();
    response.responses = rows!(AlterConfigsResourceResponse, results);
    Reply::Response(response)
}

fn parse_alteration(requested: &AlterConfigsResource) -> Result<ConfigAlteration, ApiError> {
    let lacks_value =
        |config: &&AlterableConfig| config.config_operation != DELETE && config.value.is_none();
    let null: Vec<&str> = requested
        .configs
        .iter()
        .filter(lacks_value)
        .map(|config| &*config.name)
        .collect();
    if !null.is_empty() {
        return Err(null_values_error(&null));
    }

    let mut changes = Vec::with_capacity(requested.configs.len());
    for config in &requested.configs {
        let value = || {
            config
                .value
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default()
        };
        let change = match config.config_operation {
            SET => ConfigChange::Set(value()),
            DELETE => ConfigChange::Delete,
            APPEND => ConfigChange::Append(value()),
            SUBTRACT => ConfigChange::Subtract(value()),
            other => {
                let reason = format!(
                    "Config operation {other} is not valid; use 0 (set), 1 (delete), 2 (append) or \
                     3 (subtract)."
                );
                return Err(ApiError::new(ErrorCode::InvalidRequest, reason));
            }
        };
        changes.push((config.name.clone(), change));
    }

    Ok(ConfigAlteration {
        kind: requested.resource_type,
        name: requested.resource_name.clone(),
        changes: ConfigChanges::Incremental(changes),
    })
}
