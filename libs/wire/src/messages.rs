//! Every request and response of Kafka 4.4. Most types come from the `kafka-protocol` crate. Those
//! that it lacks, or has only in an older version, are generated with the same shape.

pub use kafka_protocol::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
pub use kafka_protocol::protocol::StrBytes;
pub use uuid::Uuid;

pub use generated::*;

// The generator always writes `Default` impls in full, even where they could be derived.
#[allow(clippy::derivable_impls)]
mod generated {
    use super::*;

    include!(concat!(env!("OUT_DIR"), "/messages.rs"));
}

/// The traits that messages implement.
pub mod traits {
    pub use kafka_protocol::protocol::{
        Decodable, Encodable, HeaderVersion, Message, Request, VersionRange,
    };
}
