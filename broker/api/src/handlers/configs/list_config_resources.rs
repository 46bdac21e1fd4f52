//! ListConfigResources: lists the resources that can have their own configs (KIP-1142).

use super::alter::resource;
use crate::handlers::topics::metadata::brokers;
use crate::{Reply, RequestContext, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::list_config_resources_response::ConfigResource;
use millrace_wire::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};

/// The resource types, in the order in which Kafka returns them.
const RESOURCE_TYPES: [i8; 5] = [
    resource::GROUP,
    resource::CLIENT_METRICS,
    resource::BROKER_LOGGER,
    resource::BROKER,
    resource::TOPIC,
];

pub async fn handle(
    ctx: &RequestContext,
    request: ListConfigResourcesRequest,
) -> Reply<ListConfigResourcesResponse> {
    let mut response = ListConfigResourcesResponse::default();
    match selected_types(ctx.version, &request.resource_types) {
        Ok(kinds) => {
            let list_type = |kind| {
                names(ctx, kind).into_iter().map(move |name| {
                    let mut listed = ConfigResource::default();
                    listed.resource_name = text(name);
                    listed.resource_type = kind;
                    listed
                })
            };
            response.config_resources = kinds.into_iter().flat_map(list_type).collect();
        }
        Err(error) => response.error_code = code(error),
    }
    Reply::Response(response)
}

/// Returns the resource types to list. Version 0 was ListClientMetricsResources, which has no type
/// field and lists only client metrics subscriptions.
fn selected_types(version: i16, requested: &[i8]) -> Result<Vec<i8>, ErrorCode> {
    let is_supported = |kind: &i8| match version {
        0 => *kind == resource::CLIENT_METRICS,
        _ => RESOURCE_TYPES.contains(kind),
    };
    if !requested.iter().all(is_supported) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let is_selected =
        |kind: &i8| is_supported(kind) && (requested.is_empty() || requested.contains(kind));
    Ok(RESOURCE_TYPES.into_iter().filter(is_selected).collect())
}

fn names(ctx: &RequestContext, kind: i8) -> Vec<String> {
    let image = ctx.broker.metadata.image();
    match kind {
        resource::TOPIC => image.topics.keys().cloned().collect(),
        resource::BROKER | resource::BROKER_LOGGER => brokers(ctx)
            .into_iter()
            .map(|broker| broker.node_id.0.to_string())
            .collect(),
        // As in Kafka, only groups that have config overrides are listed.
        resource::GROUP => image
            .group_configs()
            .map(|(group, _)| group.to_owned())
            .collect(),
        resource::CLIENT_METRICS => image
            .client_metrics()
            .map(|(name, _)| name.to_owned())
            .collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_0_lists_only_client_metrics() {
        assert_eq!(selected_types(0, &[]), Ok(vec![resource::CLIENT_METRICS]));
        assert_eq!(
            selected_types(0, &[resource::TOPIC]),
            Err(ErrorCode::UnsupportedVersion)
        );
    }

    #[test]
    fn empty_type_list_selects_all_types() {
        assert_eq!(selected_types(1, &[]), Ok(RESOURCE_TYPES.to_vec()));
        let requested = [resource::TOPIC, resource::GROUP, resource::TOPIC];
        assert_eq!(
            selected_types(1, &requested),
            Ok(vec![resource::GROUP, resource::TOPIC])
        );
        for unknown in [0, 1, 3, 64, -1] {
            let requested = [resource::TOPIC, unknown];
            assert_eq!(
                selected_types(1, &requested),
                Err(ErrorCode::UnsupportedVersion)
            );
        }
    }
}
