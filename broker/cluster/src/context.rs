//! This broker's identity, and the handles that every part of the crate needs. Nothing here changes
//! after startup: each part keeps its own state.

use millrace_common::ports::PeerId;
use millrace_metadata::{BrokerId, MetadataHandle};
use millrace_replica::Engine;
use millrace_rpc::Peers;
use std::sync::{Arc, Weak};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) struct Context {
    pub me: BrokerId,
    /// The raft peer id of this broker's metadata replica.
    pub metadata_replica: PeerId,
    /// Whether the metadata replica may become a voter.
    pub is_controller: bool,
    pub peers: Peers,
    /// A weak reference, because the code that closes the engine must hold the last strong
    /// reference, and the engine's raft transports point back here.
    pub engine: Weak<Engine>,
    pub metadata: MetadataHandle,
    pub stop: CancellationToken,
    pub tasks: TaskTracker,
}

impl Context {
    /// Returns the engine, unless it has been closed.
    pub(crate) fn engine(&self) -> Option<Arc<Engine>> {
        self.engine.upgrade()
    }
}
