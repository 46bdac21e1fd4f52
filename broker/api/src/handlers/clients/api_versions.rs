//! ApiVersions: reports the supported APIs and versions, derived from [`SERVED`].

use crate::{Broker, Reply, RequestContext, SERVED, SERVED_BY_CONTROLLERS, code, text};
use millrace_config::name_limits;
use millrace_metadata::MetadataImage;
use millrace_metadata::features::{Feature, SUPPORTED, max_level};
use millrace_wire::last_resort_tag::LAST_RESORT_TAG;
use millrace_wire::messages::ApiVersionsRequest;
use millrace_wire::messages::api_versions_response::{
    ApiVersion, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use millrace_wire::{ApiKey, ErrorCode};
use std::sync::OnceLock;

/// The first version that reports features (KIP-584), and the first that reports features whose
/// minimum level is 0.
const FIRST_VERSION_WITH_FEATURES: i16 = 3;
const FIRST_VERSION_WITH_LEVEL_0: i16 = 4;

/// The node ID sent by a client that does not expect a particular broker.
const NO_NODE: i32 = -1;

pub async fn handle(
    ctx: &RequestContext,
    request: ApiVersionsRequest,
) -> Reply<ApiVersionsResponse> {
    let response = respond(
        &ctx.broker,
        ctx.caller.is_on_controller_listener,
        ctx.version,
        &request,
        &ctx.caller.software,
    );

    if request.unknown_tagged_fields.contains_key(&LAST_RESORT_TAG) {
        ctx.note_last_resort();
    }
    if let Some(client) = &ctx.tracked_client {
        ctx.caller.report_software(client);
    }
    Reply::Response(response)
}

/// Builds the response, and stores the client's software name and version in `software`. This is
/// also used before authentication.
pub fn respond(
    broker: &Broker,
    is_controller_listener: bool,
    version: i16,
    request: &ApiVersionsRequest,
    software: &OnceLock<(String, String)>,
) -> ApiVersionsResponse {
    let mut response = ApiVersionsResponse::default();
    // Since version 3, clients report their software name and version (KIP-511).
    if version >= 3
        && !(is_valid_software_name(&request.client_software_name)
            && is_valid_software_name(&request.client_software_version))
    {
        response.error_code = code(ErrorCode::InvalidRequest);
        return response;
    }
    if let Err(error) = check_expected_broker(broker, request) {
        response.error_code = code(error);
        return response;
    }

    if version >= 3 {
        let reported = (
            request.client_software_name.to_string(),
            request.client_software_version.to_string(),
        );
        // Only the first report is kept; a client repeats the same values.
        let _ = software.set(reported);
    }
    tracing::debug!(
        client = &*request.client_software_name,
        version = &*request.client_software_version,
        "received ApiVersions request"
    );

    // Some clients fail on keys that Kafka does not define.
    response.api_keys = SERVED
        .iter()
        .filter(|api| !api.is_extension())
        .filter(|api| !is_controller_listener || SERVED_BY_CONTROLLERS.contains(api))
        .map(|api| entry(*api))
        .collect();
    if version >= FIRST_VERSION_WITH_FEATURES {
        features(&mut response, &broker.metadata.image(), version);
    }
    response
}

/// Checks that the client reached the broker it expected (KIP-1242). An address may have been
/// reassigned to another broker or another cluster.
fn check_expected_broker(broker: &Broker, request: &ApiVersionsRequest) -> Result<(), ErrorCode> {
    let is_this_broker = request.node_id == NO_NODE || request.node_id == broker.id();
    match &request.cluster_id {
        None if request.node_id == NO_NODE => Ok(()),
        None => Err(ErrorCode::InvalidRequest),
        Some(cluster) if **cluster == *broker.cluster_id && is_this_broker => Ok(()),
        Some(_) => Err(ErrorCode::RebootstrapRequired),
    }
}

/// Fills in the feature levels that this broker supports and the cluster's finalized levels.
fn features(response: &mut ApiVersionsResponse, image: &MetadataImage, version: i16) {
    // Older clients cannot parse a feature whose minimum level is 0 (KAFKA-17011).
    let is_reported = |feature: &&Feature| version >= FIRST_VERSION_WITH_LEVEL_0 || feature.min > 0;
    let supported = SUPPORTED.iter().filter(is_reported).map(|feature| {
        let mut key = SupportedFeatureKey::default();
        key.name = text(feature.name);
        key.min_version = feature.min;
        key.max_version = max_level(*feature);
        key
    });
    response.supported_features = supported.collect();
    // Level 0 means that the feature is disabled.
    let finalized = SUPPORTED.iter().filter_map(|feature| {
        let level = image.level(feature.name);
        let mut key = FinalizedFeatureKey::default();
        key.name = text(feature.name);
        key.min_version_level = level;
        key.max_version_level = level;
        (level > 0).then_some(key)
    });
    response.finalized_features = finalized.collect();
    // As in Kafka, the epoch advances with every metadata change, not only with feature changes.
    response.finalized_features_epoch = i64::try_from(image.version.0).unwrap_or(i64::MAX);
}

/// Builds the response to an unsupported ApiVersions version. It is encoded as version 0 and lists
/// the versions that the client can retry with.
pub fn unsupported() -> ApiVersionsResponse {
    let mut response = ApiVersionsResponse::default();
    response.error_code = code(ErrorCode::UnsupportedVersion);
    response.api_keys = vec![entry(ApiKey::ApiVersions)];
    response
}

fn entry(api: ApiKey) -> ApiVersion {
    let versions = api.versions();
    let mut entry = ApiVersion::default();
    entry.api_key = api as i16;
    entry.min_version = match api {
        // Kafka 4.0 removed the oldest versions, but librdkafka disables compression unless they
        // are advertised (KAFKA-18659).
        ApiKey::Produce => 0,
        _ => *versions.start(),
    };
    entry.max_version = *versions.end();
    entry
}

/// Returns whether `name` is short enough, and matches
/// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`.
fn is_valid_software_name(name: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'.';
    let is_outer = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = name.as_bytes();
    name_limits::SOFTWARE.check(name).is_ok()
        && is_outer(bytes.first())
        && is_outer(bytes.last())
        && bytes.iter().all(|byte| is_inner(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_name_starts_and_ends_with_alphanumeric() {
        for good in ["a", "apache-kafka-java", "4.3.1", "x.y-z"] {
            assert!(is_valid_software_name(good), "{good}");
        }
        for bad in ["", "-a", "a.", "a b", "a\u{e9}", "a/b", &"a".repeat(256)] {
            assert!(!is_valid_software_name(bad), "{bad}");
        }
    }

    #[test]
    fn produce_is_advertised_from_version_0() {
        let produce = entry(ApiKey::Produce);
        assert_eq!((produce.min_version, produce.max_version), (0, 13));
        let fetch = entry(ApiKey::Fetch);
        assert_eq!((fetch.min_version, fetch.max_version), (4, 18));
    }
}
