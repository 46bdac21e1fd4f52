//! Kafka's wire and file formats. This crate has no state except in [`buffer`], does no I/O except
//! in [`meta_properties`], and depends on no other Millrace crate.
//!
//! - [`batch`]: record batches (message format v2): headers, splitting and in-place updates.
//! - [`record`]: the records inside an uncompressed batch.
//! - [`control`]: the keys and values of control records.
//! - [`compression`]: the four codecs. Decompression always has a size limit.
//! - [`builder`]: builds record batches.
//! - [`buffer`]: reusable buffers for batches and frames.
//! - [`frame`]: framing and headers. See also [`ApiKey`] and [`ErrorCode`].
//! - [`messages`]: every request and response, used with [`decode_request`] and
//!   [`encode_response`]. `build.rs` lists them from `schema/kafka-4.4.txt`, which
//!   `tools/kafka-schema.py` extracts from Kafka's schemas.
//! - [`group_records`]: the records of `__consumer_offsets`, generated from
//!   `schema/group-records-4.4.txt`.
//! - [`consumer_protocol`]: the subscriptions and assignments of classic consumer groups.
//! - [`check`]: validates a message's bytes against Kafka's schema before they are decoded.
//! - [`properties`]: Java's `.properties` file format.
//! - [`meta_properties`]: the file that ties a log directory to a cluster and a broker.
//! - [`features`]: the cluster-wide features and the levels that this release supports.
//! - [`ignored_config`]: the notice that a described setting has no effect.
//! - [`mirror`]: the constants of the requests that mirror a partition.
//! - [`activity`]: the codes of the requests that describe what groups and clients do.
//! - [`dynamic_voter`]: the text form of the initial controllers.
//! - [`uuid`]: the text form of Kafka's UUIDs.
//!
//! **Invariant:** every length is checked against the remaining bytes before it is used, and no
//! allocation is sized by an unchecked count from the input. Batches pass through the broker byte
//! for byte. Only log compaction and a topic-level compression codec rewrite them.

pub mod activity;
mod api_key;
pub mod batch;
pub mod buffer;
pub mod builder;
pub mod check;
mod codec;
pub mod compression;
pub mod condition_tag;
pub mod consumer_protocol;
pub mod control;
pub mod dynamic_voter;
mod error;
mod error_code;
pub mod features;
pub mod frame;
pub mod group_records;
pub mod ignored_config;
pub mod last_resort_tag;
pub mod messages;
pub mod meta_properties;
pub mod mirror;
pub mod next_steps_tag;
mod own;
pub mod owner_tag;
mod parts;
pub mod properties;
pub mod record;
pub mod redelivery_tag;
pub mod remote_size_tag;
mod scan;
pub mod transaction_records;
pub mod uuid;
mod varint;

pub use api_key::ApiKey;
pub use batch::{Batch, BatchHeader};
pub use builder::{BatchBuilder, BatchSettings};
pub use codec::{
    CheckedRequest, decode_request, decode_response, encode_request, encode_response,
    encode_response_framing,
};
pub use compression::Compression;
pub use error::Error;
pub use error_code::ErrorCode;
pub use parts::FrameParts;
pub use record::{Headers, Record};
