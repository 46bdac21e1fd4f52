//! The reasons why a broker fails to start, or must stop.

use super::registration::CONTROLLER_TIMEOUT;
use crate::admin;
use crate::identity;
use crate::pending_loss::PendingLoss;
use millrace_cluster as cluster;
use millrace_metadata as metadata;
use millrace_replica as replica;
use millrace_security::SecurityLoadError;
use std::net::SocketAddr;

#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error(transparent)]
    Identity(#[from] identity::IdentityError),
    #[error(transparent)]
    PendingLoss(#[from] PendingLoss),
    #[error(transparent)]
    Engine(#[from] replica::Error),
    #[error("listener {listener}: {error}")]
    Listen {
        listener: String,
        error: std::io::Error,
    },
    #[error(transparent)]
    Admin(#[from] admin::AdminBindError),
    #[error("cannot start an HTTP server: {0}")]
    AdminThread(std::io::Error),
    #[error("the metadata log directory {path} is offline, and the broker cannot run without it")]
    NoMetadata { path: String },
    #[error("cannot register with the controller: {0}")]
    Register(metadata::MetadataError),
    #[error("{path}: {reason}")]
    Secret { path: String, reason: String },
    #[error(
        "the inter-broker listener {address} is reachable from other machines, and any process \
         could join the cluster through it: set millrace.peer.secret.files, or set \
         millrace.peer.allow.unauthenticated=true on a trusted network. Without ACLs, mutual TLS \
         without millrace.peer.allow.plaintext is also enough"
    )]
    UnauthenticatedPeers { address: SocketAddr },
    #[error(
        "{setting} asks for TLS between brokers, but Millrace replicates through the controller \
         listener, which has none: map that listener to SSL in listener.security.protocol.map on \
         every node, or set millrace.peer.allow.plaintext=true to replicate in clear text"
    )]
    UnencryptedPeers { setting: &'static str },
    #[error("on a cluster with TLS, SASL or ACLs, millrace.controller.admin.enabled needs {0}")]
    UnsafeControllerAdmin(&'static str),
    #[error(transparent)]
    Security(#[from] SecurityLoadError),
    #[error(transparent)]
    Bootstrap(#[from] cluster::BootstrapError),
    #[error("tiered storage: {0}")]
    RemoteStorage(String),
    #[error("no active controller after {CONTROLLER_TIMEOUT:?}")]
    NoLeader,
}
