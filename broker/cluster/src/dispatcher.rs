//! Dispatches connection events, raft messages, notifications and requests from other brokers to
//! their handlers.

use super::leaders::LeaderAnnouncements;
use super::preferred_leader::TransferRequest;
use super::snapshot::SnapshotTransfer;
use super::{Inner, lock};
use bytes::Bytes;
use millrace_common::ports::{GroupId, PeerId};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_raft::RaftError;
use millrace_rpc::{PeerAddress, PeerHandler, RpcResponder};
use raft::eraftpb::Message;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

/// Notification kinds (one-way messages).
pub(super) const ANNOUNCE_LEADERS: u16 = 1;
pub(super) const TRANSFER_LEADERSHIP: u16 = 2;
pub(super) const REPLICA_FENCED: u16 = 3;
pub(super) const STALE_DISK: u16 = 4;

/// Request kinds.
pub(super) const BOOTSTRAP_STATUS: u16 = 1;
pub(super) const FORWARD_COMMAND: u16 = 2;
pub(super) const JOIN_QUORUM: u16 = 3;
pub(super) const DESCRIBE_QUORUM: u16 = 4;
pub(super) const SNAPSHOT_TRANSFER: u16 = 5;
pub(super) const CHANGE_VOTERS: u16 = 6;
pub(super) const CHECK_REBUILD: u16 = 7;
pub(super) const RESTART_IMPACT: u16 = 8;
pub(super) const PING: u16 = 9;

/// The information that a broker sends about itself in the handshake. Later releases may add
/// fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct BrokerInfo {
    pub metadata_replica: PeerId,
    /// Whether the metadata replica may become a voter.
    pub is_controller: bool,
    /// Whether the broker is or was a member of a cluster.
    #[serde(default)]
    pub knows_a_cluster: bool,
    /// A random id chosen when the broker's process started.
    #[serde(default)]
    #[serde(rename = "run")]
    pub incarnation: Option<u64>,
    /// The last log index of the metadata replica when the process started.
    #[serde(default)]
    #[serde(rename = "log_end")]
    pub startup_last_index: Option<u64>,
}

pub(super) struct Dispatcher(pub Arc<Inner>);

/// Encodes an inter-broker message as JSON, which stays compatible between adjacent releases.
pub(super) fn encode<T: Serialize>(message: &T) -> Bytes {
    // Cannot fail: no message has map keys or numbers that JSON cannot represent.
    serde_json::to_vec(message).unwrap_or_default().into()
}

pub(super) fn decode<T: for<'a> Deserialize<'a>>(from: BrokerId, body: &[u8]) -> Option<T> {
    let decoded = serde_json::from_slice(body);
    decoded
        .inspect_err(
            |error| tracing::warn!(from, %error, "cannot decode a message from another broker"),
        )
        .ok()
}

impl PeerHandler for Dispatcher {
    fn broker_info(&self) -> Bytes {
        encode(&BrokerInfo {
            metadata_replica: self.0.metadata_replica,
            is_controller: self.0.is_controller,
            incarnation: Some(self.0.incarnation),
            startup_last_index: self.0.startup_last_index.get().copied(),
            knows_a_cluster: {
                let metadata = self.0.metadata.get();
                metadata.is_some_and(|metadata| !metadata.image().brokers.is_empty())
            },
        })
    }

    fn keepalive_payload(&self) -> Bytes {
        self.0.health.keepalive_payload()
    }

    fn check_admission(&self, broker: BrokerId, info: &Bytes) -> Result<(), String> {
        match decode::<BrokerInfo>(broker, info) {
            Some(info) => self.0.check_stale_disk(broker, &info),
            None => Ok(()),
        }
    }

    fn on_discovered(&self, broker: BrokerId, addresses: Vec<PeerAddress>) {
        self.0.record_addresses([(broker, addresses)].into());
    }

    fn on_up(&self, broker: BrokerId, info: Bytes) {
        let Some(info) = decode::<BrokerInfo>(broker, &info) else {
            return;
        };
        tracing::info!(broker, "broker connected");
        self.0.notify_if_fenced(broker, info.metadata_replica);
        self.0.record_incarnation(&info);
        self.0.up().insert(broker, info);
        self.0.update_metadata_routes();
        self.0.announce_leaders_to(broker);
        self.0.wake_groups_shared_with(broker);
    }

    fn on_down(&self, broker: BrokerId) {
        if self.0.is_up(broker) {
            // Record the time before the broker becomes visible as down.
            lock(&self.0.down_since).insert(broker, Instant::now());
        }
        if self.0.up().remove(&broker).is_some() && !self.0.stop.is_cancelled() {
            tracing::warn!(broker, "broker disconnected");
            self.0.health.on_broker_down(broker);
            self.0.on_broker_down(broker);
            if let Some(snapshot_transfer) = self.0.snapshot_transfer.get() {
                snapshot_transfer.on_broker_down(broker);
            }
        }
    }

    fn on_reconnected(&self, broker: BrokerId) {
        self.0.announce_leaders_to(broker);
    }

    fn on_keepalive(&self, from: BrokerId, body: Bytes) {
        if self.0.health.on_keepalive(from, &body) {
            self.0.wake_groups_shared_with(from);
        }
    }

    fn on_raft_messages(&self, from: BrokerId, messages: Vec<(GroupId, Message)>) {
        let Some(engine) = self.0.engine() else {
            return;
        };
        for (group, message) in messages {
            match self.0.snapshot_transfer.get() {
                Some(snapshot_transfer)
                    if group != metadata::GROUP && SnapshotTransfer::is_snapshot(&message) =>
                {
                    snapshot_transfer.on_snapshot(from, group, message);
                }
                _ => engine.deliver(group, message),
            }
        }
    }

    fn on_notification(&self, from: BrokerId, kind: u16, body: Bytes) {
        match kind {
            ANNOUNCE_LEADERS => {
                if let Some(metadata) = self.0.metadata.get()
                    && let Some(announcements) = decode::<LeaderAnnouncements>(from, &body)
                {
                    self.0
                        .leaders
                        .on_announcements(from, announcements, &metadata.image());
                }
            }
            TRANSFER_LEADERSHIP => {
                if let Some(transfer) = decode::<TransferRequest>(from, &body) {
                    self.0.transfer(&transfer);
                }
            }
            REPLICA_FENCED => {
                if let Some(replica) = decode::<PeerId>(from, &body) {
                    self.0.on_fenced_notice(from, replica);
                }
            }
            STALE_DISK => {
                if let Some((replica, recorded_index)) = decode::<(PeerId, u64)>(from, &body) {
                    self.0.on_stale_disk_notice(from, replica, recorded_index);
                }
            }
            // Sent by a later release.
            _ => tracing::debug!(from, kind, "ignoring a notification of unknown kind"),
        }
    }

    fn on_request(&self, from: BrokerId, kind: u16, body: Bytes, responder: RpcResponder) {
        let inner = self.0.clone();
        self.0.runtime.spawn(async move {
            match kind {
                BOOTSTRAP_STATUS => responder.send(encode(&inner.bootstrap_status().await)),
                DESCRIBE_QUORUM => responder.send(encode(&inner.describe_quorum_as_leader().await)),
                FORWARD_COMMAND => {
                    if let Some(metadata) = inner.metadata.get() {
                        let result = match decode::<metadata::MetadataCommand>(from, &body) {
                            Some(command) => metadata.submit_local(command).await,
                            None => Err(RaftError::Rejected(
                                metadata::MetadataRejection::ControllerTooOld,
                            )),
                        };
                        responder.send(encode(&result));
                    }
                }
                JOIN_QUORUM => {
                    if let Some(replica) = decode::<PeerId>(from, &body) {
                        responder.send(encode(&inner.handle_join(from, replica).await));
                    }
                }
                CHANGE_VOTERS => {
                    if let Some(change) = decode(from, &body) {
                        responder.send(encode(&inner.change_voters(change).await));
                    }
                }
                SNAPSHOT_TRANSFER => {
                    if let Some(snapshot_transfer) = inner.snapshot_transfer.get() {
                        responder.send(snapshot_transfer.handle_request(from, body).await);
                    }
                }
                CHECK_REBUILD => {
                    if let Some(replicas) = decode::<Vec<(GroupId, PeerId)>>(from, &body) {
                        responder.send(encode(&inner.approve_rebuilds(&replicas).await));
                    }
                }
                RESTART_IMPACT => {
                    if let Some(brokers) = decode::<BTreeSet<BrokerId>>(from, &body) {
                        responder.send(encode(&inner.report(&brokers).await));
                    }
                }
                PING => responder.send(encode(&())),
                _ => tracing::debug!(from, kind, "ignoring a request of unknown kind"),
            }
        });
    }

    fn on_unreachable(&self, to: BrokerId) {
        tracing::debug!(broker = to, "broker is unreachable; dropping its messages");
    }

    fn on_snapshot_sent(&self, group: GroupId, peer: PeerId, delivered: bool) {
        if let Some(engine) = self.0.engine() {
            engine.snapshot_sent(group, peer, delivered);
        }
    }
}
