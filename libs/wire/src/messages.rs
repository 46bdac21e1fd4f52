//! Every request and response. Those of Kafka 4.4 come from the `kafka-protocol` crate. Those of
//! Millrace's own APIs are generated from `schema/extensions.txt`, with the same shape.

pub use kafka_protocol::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
pub use kafka_protocol::protocol::StrBytes;
pub use uuid::Uuid;

pub use generated::*;

// The generator always writes `Default` impls in full, even where they could be derived.
#[allow(clippy::derivable_impls)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/messages.rs"));
}

/// The traits that messages implement.
pub mod traits {
    pub use kafka_protocol::protocol::{
        Decodable, Encodable, HeaderVersion, Message, Request, VersionRange,
    };
}
