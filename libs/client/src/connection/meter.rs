//! Lets a program that does not trust its brokers limit the memory that they make it allocate.
//!
//! A client charges each connection once it is established, and each response frame and decoded
//! response before it allocates them. Nothing is refunded, because callers and caches can keep any
//! part of a response.
//!
//! The sum of the charges therefore bounds what the client holds, until the client is dropped.

use crate::Error;
use crate::address::Address;
use crate::wire::messages::traits::Request;
use bytes::Bytes;
use millrace_wire::{ApiKey, check, decode_response};
use std::fmt::Debug;
use std::sync::Arc;

/// The buffers of one TLS connection.
const CONNECTION_BYTES: usize = 96 << 10;

/// Approves the memory that a client needs for its connections and responses.
pub trait MemoryMeter: Debug + Send + Sync {
    /// Adds `bytes` to the client's total, or returns why the client may not allocate them.
    fn charge(&self, bytes: usize) -> Result<(), String>;
}

/// A client's meter, if it has one. A refusal is a retriable error.
#[derive(Clone, Debug)]
pub(super) struct Metering(pub Option<Arc<dyn MemoryMeter>>);

impl Metering {
    pub fn charge_connection(&self, address: &Address) -> Result<(), Error> {
        self.charge(address, CONNECTION_BYTES)
    }

    /// The read buffer grows by doubling, so a frame counts twice.
    pub fn charge_frame(&self, address: &Address, bytes: usize) -> Result<(), Error> {
        self.charge(address, bytes.saturating_mul(2))
    }

    /// Decodes a response. The charge includes the copy that the client converts to its own types.
    pub fn decode<R: Request>(
        &self,
        address: &Address,
        mut body: Bytes,
        version: i16,
    ) -> Result<R::Response, Error> {
        if self.0.is_some() {
            let shape = check::response_shape(ApiKey::try_from(R::KEY)?, version, &body)?;
            let text_bytes = shape.string_bytes.saturating_add(shape.inherited_bytes);
            self.charge(address, text_bytes.saturating_add(2 * shape.decoded_bytes))?;
        }
        Ok(decode_response::<R>(&mut body, version)?)
    }

    fn charge(&self, address: &Address, bytes: usize) -> Result<(), Error> {
        let charged = self.0.as_ref().map_or(Ok(()), |meter| meter.charge(bytes));
        charged.map_err(|reason| Error::Disconnected {
            address: address.to_string(),
            reason,
        })
    }
}
