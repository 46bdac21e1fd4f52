//! The records that the transaction coordinator stores in `__transaction_state`. The encoding is
//! identical to Kafka's, so existing tools can read the topic.

use crate::group_records::{decode, encode, number};
use crate::{Error, check};
use bytes::Bytes;

pub use generated::*;

const RECORD_TYPE: i16 = 0;
const VALUE_VERSION: i16 = 1;
const KEY: &str = "TransactionLogKey";
const VALUE: &str = "TransactionLogValue";

/// The state of one transactional ID. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub struct TransactionRecord {
    pub key: TransactionLogKey,
    pub value: Option<TransactionLogValue>,
}

impl TransactionRecord {
    /// Decodes a record. Returns `None` for an unknown record type, which the caller skips.
    pub fn decode(mut key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, Error> {
        if number(&mut key, KEY)? != RECORD_TYPE {
            return Ok(None);
        }
        let key = decode(&mut key, 0, check::transaction_record_key, KEY)?;
        let value = value
            .map(|mut value| {
                let version = number(&mut value, VALUE)?;
                let check = check::transaction_record_value(version, VALUE_VERSION);
                decode(&mut value, version, check, VALUE)
            })
            .transpose()?;
        Ok(Some(TransactionRecord { key, value }))
    }

    /// Returns the encoded key and value.
    pub fn encode(&self) -> Result<(Bytes, Option<Bytes>), Error> {
        let value = self
            .value
            .as_ref()
            .map(|value| encode(VALUE_VERSION, value, VALUE_VERSION, VALUE));
        Ok((encode(RECORD_TYPE, &self.key, 0, KEY)?, value.transpose()?))
    }
}

// The generator always writes `Default` impls in full, even where they could be derived.
#[allow(clippy::derivable_impls)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/transaction_records.rs"));
}
