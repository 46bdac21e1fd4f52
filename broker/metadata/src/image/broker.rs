//! A registered broker and its endpoints.

use super::decode_uuid;
use crate::change::{BrokerRecord, EndpointRecord};
use crate::features::SupportedFeatures;
use crate::{BrokerId, MetadataFault};
use millrace_common::ports::PeerId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Broker {
    pub id: BrokerId,
    /// The listeners that serve clients, which can include the controller listener.
    pub endpoints: Vec<Endpoint>,
    pub rack: Option<String>,
    /// The broker's inter-broker endpoint. `None` for a standalone broker.
    pub peer: Option<Endpoint>,
    /// The raft peer ID of the broker's metadata replica.
    pub metadata_replica: PeerId,
    /// The ID of the log directory that holds the metadata replica, by which Kafka's tools identify
    /// it.
    pub metadata_directory: Uuid,
    /// The feature levels that the broker supports.
    pub features: SupportedFeatures,
    /// The node has only the controller role, and so holds no partitions.
    pub is_dedicated_controller: bool,
    /// All of the broker's log directories are in `cordoned.log.dirs`.
    pub is_cordoned: bool,
    /// The node's effective `millrace.memory.bytes`.
    pub memory_bytes: u64,
    /// The node enforces ACLs.
    pub has_authorizer: bool,
}

/// An advertised listener of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    pub listener: String,
    pub protocol: String,
    pub host: String,
    pub port: u16,
}

impl Broker {
    pub(super) fn from_record(record: &BrokerRecord) -> Result<Broker, MetadataFault> {
        let endpoints = record.endpoints.iter().map(Endpoint::from_record);
        Ok(Broker {
            id: record.id,
            endpoints: endpoints.collect::<Result<_, MetadataFault>>()?,
            rack: record.rack.clone(),
            peer: record
                .peer
                .as_ref()
                .map(Endpoint::from_record)
                .transpose()?,
            metadata_replica: PeerId(record.metadata_replica),
            metadata_directory: decode_uuid(&record.metadata_directory)?,
            features: record.features.clone(),
            is_dedicated_controller: record.is_dedicated_controller,
            is_cordoned: record.is_cordoned,
            memory_bytes: record.memory_bytes,
            has_authorizer: record.has_authorizer,
        })
    }

    pub(crate) fn record(&self) -> BrokerRecord {
        BrokerRecord {
            id: self.id,
            endpoints: self.endpoints.iter().map(Endpoint::record).collect(),
            rack: self.rack.clone(),
            peer: self.peer.as_ref().map(Endpoint::record),
            metadata_replica: self.metadata_replica.0,
            metadata_directory: self.metadata_directory.as_bytes().to_vec(),
            features: self.features.clone(),
            is_dedicated_controller: self.is_dedicated_controller,
            is_cordoned: self.is_cordoned,
            memory_bytes: self.memory_bytes,
            has_authorizer: self.has_authorizer,
        }
    }

    /// Returns this broker's endpoint for clients of `listener`.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints
            .iter()
            .find(|endpoint| endpoint.listener == listener)
    }
}

impl Endpoint {
    fn from_record(record: &EndpointRecord) -> Result<Endpoint, MetadataFault> {
        Ok(Endpoint {
            listener: record.listener.clone(),
            protocol: record.protocol.clone(),
            host: record.host.clone(),
            port: u16::try_from(record.port).map_err(|_| {
                MetadataFault(format!("broker port {} is out of range", record.port))
            })?,
        })
    }

    fn record(&self) -> EndpointRecord {
        EndpointRecord {
            listener: self.listener.clone(),
            protocol: self.protocol.clone(),
            host: self.host.clone(),
            port: self.port.into(),
        }
    }
}
