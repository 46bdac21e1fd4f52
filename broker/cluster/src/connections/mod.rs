//! Connections to other brokers: finding them, sending raft messages to them, and dispatching the
//! messages that they send.

pub(crate) mod discovery;
pub(crate) mod dispatcher;
pub(crate) mod metadata_snapshot;
pub(crate) mod transport;
