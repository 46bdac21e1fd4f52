//! Helpers shared by the APIs that change the metadata quorum's voters (KIP-853).

use crate::{Broker, text};
use millrace_cluster::VoterKey;
use millrace_metadata::Endpoint;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{StrBytes, Uuid};

/// Validates the cluster ID and the voter's IDs, and returns the voter's key.
pub fn voter_key(
    broker: &Broker,
    cluster_id: Option<&StrBytes>,
    id: i32,
    directory: Uuid,
) -> Result<VoterKey, ApiError> {
    let expected = &broker.cluster_id;
    if let Some(given) = cluster_id.filter(|given| ***given != **expected) {
        let reason =
            format!("The request is for cluster '{given}', but this is cluster '{expected}'.");
        return Err(ApiError::new(ErrorCode::InconsistentClusterId, reason));
    }
    if id < 0 || directory.is_nil() {
        let reason = "The request must identify the voter by a non-negative broker ID and the ID \
             of its metadata directory.";
        return Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    }
    Ok(VoterKey {
        broker: id,
        directory,
    })
}

/// Picks the voter's inter-broker endpoint: the listener with the same name as this broker's
/// inter-broker listener.
pub fn peer_endpoint<'a>(
    broker: &Broker,
    mut listeners: impl Iterator<Item = (&'a StrBytes, &'a StrBytes, u16)>,
) -> Result<Option<Endpoint>, ApiError> {
    let image = broker.metadata.image();
    let own = image.brokers.get(&broker.id());
    let Some(own) = own.and_then(|own| own.peer.clone()) else {
        // A standalone broker has no inter-broker listener.
        return Ok(None);
    };
    let named = listeners.find(|(name, ..)| name.eq_ignore_ascii_case(&own.listener));
    let Some((_, host, port)) = named else {
        let reason = format!(
            "The request has no endpoint for listener {}, which the controllers use to reach each \
             other.",
            own.listener
        );
        return Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    };
    Ok(Some(Endpoint {
        host: host.to_string(),
        port,
        ..own
    }))
}

/// Converts a result to a response's error code and message.
pub fn error_fields(result: Result<(), ApiError>) -> (i16, Option<StrBytes>) {
    match result {
        Ok(()) => (0, None),
        Err(api_error) => (api_error.code.code(), Some(text(api_error.message))),
    }
}
