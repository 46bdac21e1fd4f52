//! The maximum lengths of the names and other strings that a client can make a broker keep.
//!
//! Kafka's protocol allows 32,767 bytes for each. A limit applies where a string is stored, and not
//! where it is looked up.

/// The maximum length of one kind of string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NameLimit {
    kind: &'static str,
    pub max_bytes: usize,
}

/// Flink's older Kafka producer starts an ID with up to 1,000 characters of its task's name.
pub const TRANSACTIONAL_ID: NameLimit = NameLimit::new("transactional ID", 2048);
pub const GROUP_ID: NameLimit = NameLimit::new("group ID", 1024);
pub const INSTANCE_ID: NameLimit = NameLimit::new("group instance ID", 1024);
/// A longer client ID is truncated, because no response has an error for the request header.
pub const CLIENT_ID: NameLimit = NameLimit::new("client ID", 1024);
/// A generated member ID consists of an instance ID or a client ID, and a UUID.
pub const MEMBER_ID: NameLimit = NameLimit::new("member ID", 2048);
pub const RACK: NameLimit = NameLimit::new("rack", 255);
pub const PROTOCOL: NameLimit = NameLimit::new("protocol or assignor name", 255);
pub const STREAMS_NAME: NameLimit = NameLimit::new("subtopology ID, process ID, host or tag", 255);
pub const TOPIC: NameLimit = NameLimit::new("topic name", crate::topic_name::MAX_LENGTH);
pub const SOFTWARE: NameLimit = NameLimit::new("client software name or version", 255);
/// A user name may be the whole subject of a certificate.
pub const USER: NameLimit = NameLimit::new("user name", 2048);
pub const METRICS_SUBSCRIPTION: NameLimit = NameLimit::new("subscription name", 1024);
/// Lists of throttled replicas are long. Clients could not describe a still longer value.
pub const CONFIG_VALUE: NameLimit = NameLimit::new("config value", i16::MAX as usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the {} has {bytes} bytes, but the maximum is {}", .limit.kind, .limit.max_bytes)]
pub struct NameTooLong {
    pub limit: NameLimit,
    bytes: usize,
}

impl NameLimit {
    const fn new(kind: &'static str, max_bytes: usize) -> NameLimit {
        NameLimit { kind, max_bytes }
    }

    pub fn check(self, name: &str) -> Result<(), NameTooLong> {
        let bytes = name.len();
        if bytes > self.max_bytes {
            return Err(NameTooLong { limit: self, bytes });
        }
        Ok(())
    }

    pub fn truncate(self, name: &str) -> &str {
        &name[..name.floor_char_boundary(self.max_bytes)]
    }
}
