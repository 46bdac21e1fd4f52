//! Conversions between SCRAM credentials and their metadata records.

use millrace_metadata::{ScramChanged, ScramRecord};
use millrace_sasl::scram::{ScramCredential, ScramMechanism};
use millrace_wire::uuid;

/// Returns a change of no credentials, with a new random decoy secret.
pub fn new_change() -> ScramChanged {
    ScramChanged {
        decoy_secret: [uuid::random(), uuid::random()]
            .map(|it| it.into_bytes())
            .concat(),
        ..ScramChanged::default()
    }
}

pub fn to_record(
    user: &str,
    mechanism: ScramMechanism,
    credential: ScramCredential,
) -> ScramRecord {
    ScramRecord {
        user: user.to_owned(),
        mechanism: mechanism.code().into(),
        salt: credential.salt,
        stored_key: credential.stored_key,
        server_key: credential.server_key,
        iterations: credential.iterations,
    }
}

pub(crate) fn from_record(record: &ScramRecord) -> ScramCredential {
    ScramCredential {
        salt: record.salt.clone(),
        stored_key: record.stored_key.clone(),
        server_key: record.server_key.clone(),
        iterations: record.iterations,
    }
}
