//! The SCRAM credentials of users (KIP-554). They can verify a password, but do not contain it.

use super::usage;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// One user's credential for one mechanism.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[prost(skip_debug)]
pub struct ScramRecord {
    #[prost(string, tag = "1")]
    pub user: String,
    /// The mechanism's code in Kafka's protocol.
    #[prost(int32, tag = "2")]
    pub mechanism: i32,
    #[prost(bytes = "vec", tag = "3")]
    pub salt: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub stored_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    pub server_key: Vec<u8>,
    #[prost(uint32, tag = "6")]
    pub iterations: u32,
}

impl fmt::Debug for ScramRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramRecord")
            .field("user", &self.user)
            .field("mechanism", &self.mechanism)
            .finish_non_exhaustive()
    }
}

/// The metadata record.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ScramChanged {
    #[prost(message, repeated, tag = "1")]
    pub upserted: Vec<ScramRecord>,
    /// Only the user and the mechanism are set.
    #[prost(message, repeated, tag = "2")]
    pub deleted: Vec<ScramRecord>,
}

/// All SCRAM credentials, by user and mechanism. A clone shares them.
#[derive(Clone, Debug, Default)]
pub struct ScramCredentials(Arc<BTreeMap<(Arc<str>, i32), Arc<ScramRecord>>>);

impl ScramCredentials {
    pub fn get(&self, user: &str, mechanism: i32) -> Option<&ScramRecord> {
        self.0
            .get(&(user.into(), mechanism))
            .map(|record| &**record)
    }

    /// Returns all credentials, ordered by user.
    pub fn iter(&self) -> impl Iterator<Item = &ScramRecord> {
        self.0.values().map(|record| &**record)
    }

    /// Returns the estimated memory of the affected credentials, without and with the change.
    pub(super) fn bytes_before_and_after(&self, change: &ScramChanged) -> (usize, usize) {
        let affected = change.upserted.iter().chain(&change.deleted);
        let before = affected.filter_map(|record| self.get(&record.user, record.mechanism));
        let after = change.upserted.iter();
        (
            before.map(usage::scram_bytes).sum(),
            after.map(usage::scram_bytes).sum(),
        )
    }

    pub(super) fn apply(&mut self, change: &ScramChanged) {
        let credentials = Arc::make_mut(&mut self.0);
        let key = |record: &ScramRecord| (record.user.as_str().into(), record.mechanism);
        for record in &change.deleted {
            credentials.remove(&key(record));
        }
        for record in &change.upserted {
            credentials.insert(key(record), Arc::new(record.clone()));
        }
    }
}
