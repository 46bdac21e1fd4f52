//! What requests that change who votes on the metadata have in common (KIP-853).

use super::refusal::Refused;
use super::{Broker, text};
use millrace_cluster::VoterKey;
use millrace_metadata::Endpoint;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{StrBytes, Uuid};

/// Which replica of the metadata is meant, if all is said that must be.
pub fn key(
    broker: &Broker,
    cluster_id: Option<&StrBytes>,
    id: i32,
    directory: Uuid,
) -> Result<VoterKey, Refused> {
    let ours = &broker.cluster_id;
    if let Some(given) = cluster_id.filter(|given| ***given != **ours) {
        let why = format!("The given id \"{given}\" doesn't match the cluster id \"{ours}\"");
        return Err(Refused::new(ErrorCode::InconsistentClusterId, why));
    }
    if id < 0 || directory.is_nil() {
        let why = "the request names no voter: that is an id from 0 on, and the id of the directory with its metadata";
        return Err(Refused::new(ErrorCode::InvalidRequest, why));
    }
    Ok(VoterKey {
        broker: id,
        directory,
    })
}

/// The one of a voter's listeners that others find it at: it has the name that it has here.
pub fn endpoint<'a>(
    broker: &Broker,
    mut listeners: impl Iterator<Item = (&'a StrBytes, &'a StrBytes, u16)>,
) -> Result<Option<Endpoint>, Refused> {
    let image = broker.metadata.image();
    let own = image.brokers.get(&broker.id());
    let Some(own) = own.and_then(|own| own.peer.clone()) else {
        // One that is alone is found nowhere.
        return Ok(None);
    };
    let named = listeners.find(|(name, ..)| name.eq_ignore_ascii_case(&own.listener));
    let Some((_, host, port)) = named else {
        let why = format!(
            "the request has no endpoint for listener {}, at which controllers find each other",
            own.listener
        );
        return Err(Refused::new(ErrorCode::InvalidRequest, why));
    };
    Ok(Some(Endpoint {
        host: host.to_string(),
        port,
        ..own
    }))
}

/// A code, and the words for it where there are any.
pub fn answer(done: Result<(), Refused>) -> (i16, Option<StrBytes>) {
    match done {
        Ok(()) => (0, None),
        Err(refused) => (refused.code.code(), Some(text(refused.message))),
    }
}
