//! The other brokers: how this broker finds them (`discovery`), which of them are up (`liveness`),
//! and which metadata replica each of them hosts (`routes`).

mod discovery;
mod liveness;
mod routes;

pub use discovery::{Discovery, InitialController};
pub(crate) use liveness::Liveness;
pub(crate) use routes::MetadataRoutes;

use crate::history::HistoryClaim;
use millrace_common::ports::PeerId;
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};

/// The information that a broker sends about itself in the handshake. Later releases may add
/// fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BrokerInfo {
    pub metadata_replica: PeerId,
    /// Whether the metadata replica may become a voter.
    pub is_controller: bool,
    /// Whether the broker is or was a member of a cluster.
    pub has_joined_cluster: bool,
    /// A random id chosen when the broker's process started.
    pub incarnation: u64,
    /// Whether this process has registered, and so may have started its replicas.
    #[serde(default)]
    pub has_registered: bool,
    /// The latest synced positions that the broker remembers of the recipient's logs.
    #[serde(default)]
    pub remembered_positions: Vec<u8>,
    /// `None` if the broker belongs to no history yet.
    pub history: Option<HistoryClaim>,
}

/// Checks that a broker responds.
#[derive(Serialize, Deserialize)]
pub(crate) struct PingRequest;

impl Request for PingRequest {
    const KIND: u16 = kinds::PING;
    type Response = ();
}

/// Tells a broker that the sender has completed its controlled shutdown, and is about to
/// disconnect.
#[derive(Serialize, Deserialize)]
pub(crate) struct ShutdownNoticeRequest;

impl Request for ShutdownNoticeRequest {
    const KIND: u16 = kinds::SHUTDOWN_NOTICE;
    type Response = ();
}
