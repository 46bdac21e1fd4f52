//! The tagged field (KIP-482) of an ApiVersions request with which a client says that it can reach
//! no other broker. A broker whose metadata is stale then answers, instead of closing the connection.
//! Kafka has no such field, and its brokers skip it.

pub const LAST_RESORT_TAG: i32 = 10_011;
