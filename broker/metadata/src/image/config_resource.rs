//! The key under which the image stores a set of configs.

use super::decode_uuid;
use crate::change::ResourceRecord;
use crate::{BrokerId, MetadataFault};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A resource that can have its own configs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ConfigResource {
    Topic(Uuid),
    Broker(BrokerId),
    /// The cluster-wide default for all brokers.
    AllBrokers,
    Group(String),
    /// A client metrics subscription (KIP-714).
    ClientMetrics(String),
}

impl ConfigResource {
    pub fn from_record(record: Option<&ResourceRecord>) -> Result<ConfigResource, MetadataFault> {
        match record {
            Some(ResourceRecord::Topic(bytes)) => Ok(ConfigResource::Topic(decode_uuid(bytes)?)),
            Some(ResourceRecord::Broker(id)) => Ok(ConfigResource::Broker(*id)),
            Some(ResourceRecord::AllBrokers(_)) => Ok(ConfigResource::AllBrokers),
            Some(ResourceRecord::Group(group)) => Ok(ConfigResource::Group(group.clone())),
            Some(ResourceRecord::ClientMetrics(name)) => {
                Ok(ConfigResource::ClientMetrics(name.clone()))
            }
            None => Err(MetadataFault(
                "the metadata has configs for a resource type that this release does not support"
                    .to_owned(),
            )),
        }
    }

    pub(crate) fn record(&self) -> ResourceRecord {
        match self {
            ConfigResource::Topic(id) => ResourceRecord::Topic(id.as_bytes().to_vec()),
            ConfigResource::Broker(id) => ResourceRecord::Broker(*id),
            ConfigResource::AllBrokers => ResourceRecord::AllBrokers(true),
            ConfigResource::Group(group) => ResourceRecord::Group(group.clone()),
            ConfigResource::ClientMetrics(name) => ResourceRecord::ClientMetrics(name.clone()),
        }
    }
}
