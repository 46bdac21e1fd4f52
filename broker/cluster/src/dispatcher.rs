//! Dispatches connection events, raft messages, notifications and requests from other brokers to
//! their handlers.

use crate::leadership::preferred_leader::TransferRequest;
use crate::log_ranges::led_log_ranges;
use crate::next_records::find_next_records;
use crate::quorum::history::HistoryClaim;
use crate::{Components, CoordinatorHandler};
use bytes::Bytes;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_raft::RaftError;
use millrace_rpc::{PeerAddress, PeerHandler, Refusal, RpcResponder};
use millrace_transfer::SnapshotTransfer;
use raft::eraftpb::Message;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Instant;

/// Notification kinds (one-way messages).
pub(crate) const TRANSFER_LEADERSHIP: u16 = 2;
pub(crate) const REPLICA_FENCED: u16 = 3;
pub(crate) const SYNCED_POSITIONS: u16 = 6;
pub(crate) const ANNOUNCE_HISTORY: u16 = 5;

/// Request kinds.
pub(crate) const BOOTSTRAP_STATUS: u16 = 1;
pub(crate) const FORWARD_COMMAND: u16 = 2;
pub(crate) const JOIN_QUORUM: u16 = 3;
pub(crate) const DESCRIBE_QUORUM: u16 = 4;
pub(crate) const SNAPSHOT_TRANSFER: u16 = 5;
pub(crate) const CHANGE_VOTERS: u16 = 6;
pub(crate) const CHECK_REBUILD: u16 = 7;
pub(crate) const RESTART_IMPACT: u16 = 8;
pub(crate) const PING: u16 = 9;
pub(crate) const RECOVERY: u16 = 10;
pub(crate) const METADATA_SNAPSHOT: u16 = 11;
pub(crate) const TRANSACTION: u16 = 12;
pub(crate) const LOAD_REPORT: u16 = 13;
pub(crate) const BALANCER: u16 = 14;
pub(crate) const LOG_RANGES: u16 = 15;
pub(crate) const LEADER_CHANGES: u16 = 16;
pub(crate) const SHUTDOWN_NOTICE: u16 = 17;
pub(crate) const SHARE_STATE: u16 = 18;
pub(crate) const DEAD_LETTERS: u16 = 19;
pub(crate) const NEXT_RECORDS: u16 = 20;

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

pub(crate) struct Dispatcher {
    pub cluster: Arc<Components>,
    pub runtime: tokio::runtime::Handle,
}

/// Encodes an inter-broker message as JSON, which stays compatible between adjacent releases.
pub(crate) fn encode<T: Serialize>(message: &T) -> Bytes {
    // Cannot fail: no message has map keys or numbers that JSON cannot represent.
    serde_json::to_vec(message).unwrap_or_default().into()
}

pub(crate) fn decode<T: for<'a> Deserialize<'a>>(from: BrokerId, body: &[u8]) -> Option<T> {
    let decoded = serde_json::from_slice(body);
    decoded
        .inspect_err(
            |error| tracing::warn!(from, %error, "cannot decode a message from another broker"),
        )
        .ok()
}

/// Passes a request to a higher layer. The response is empty until that layer has started.
async fn delegate(handler: Option<&CoordinatorHandler>, body: Bytes) -> Bytes {
    match handler {
        Some(handler) => handler(body).await,
        None => Bytes::new(),
    }
}

impl PeerHandler for Dispatcher {
    fn broker_info(&self, to: Option<BrokerId>) -> Bytes {
        let quorum = &self.cluster.quorum;
        encode(&BrokerInfo {
            metadata_replica: self.cluster.context.metadata_replica,
            is_controller: self.cluster.context.is_controller,
            incarnation: quorum.incarnation,
            has_registered: quorum.has_registered(),
            remembered_positions: to.map_or_default(|to| quorum.remembered_positions(to)),
            history: quorum.history_claim(),
            has_joined_cluster: quorum.has_joined_cluster(),
        })
    }

    fn preamble(&self) -> Option<(u16, Bytes)> {
        Some((SYNCED_POSITIONS, self.cluster.quorum.synced_positions()?))
    }

    fn keepalive_payload(&self) -> Bytes {
        self.cluster.leadership.health.keepalive_payload()
    }

    fn check_admission(&self, broker: BrokerId, info: &Bytes) -> Result<(), Refusal> {
        let Some(info) = decode::<BrokerInfo>(broker, info) else {
            return Ok(());
        };
        if let Some(claim) = &info.history {
            self.cluster
                .quorum
                .check_history(broker, claim)
                .map_err(Refusal::Other)?;
        }
        self.cluster.quorum.check_own_disks(broker, &info)
    }

    fn check_recipient(&self, broker: BrokerId, info: &Bytes) -> Result<(), Refusal> {
        let Some(info) = decode::<BrokerInfo>(broker, info) else {
            return Ok(());
        };
        self.cluster.quorum.check_own_disks(broker, &info)
    }

    fn on_refused(&self, by: BrokerId, refusal: &Refusal) {
        self.cluster.quorum.on_refused(by, refusal);
    }

    fn on_duplicate(&self, broker: BrokerId) {
        self.cluster.quorum.record_duplicate(broker);
    }

    fn on_discovered(&self, broker: BrokerId, addresses: Vec<PeerAddress>) {
        self.cluster
            .discovery
            .record_addresses([(broker, addresses)].into());
    }

    fn on_up(&self, broker: BrokerId, info: Bytes) {
        let Some(info) = decode::<BrokerInfo>(broker, &info) else {
            return;
        };
        tracing::info!(broker, "broker connected");
        self.cluster.quorum.announce_history_to(broker);
        self.cluster
            .quorum
            .notify_if_fenced(broker, info.metadata_replica);
        self.cluster.leadership.on_handshake(broker, &info);

        if self.cluster.context.may_be_partitioned() {
            *self.cluster.context.in_contact_since.lock() = Instant::now();
        }
        self.cluster.context.shutdown_notices.lock().remove(&broker);
        self.cluster.context.up.lock().insert(broker, info);

        self.cluster.context.update_metadata_routes();
        self.cluster.leadership.announce_leaders_to(broker);
        self.cluster.context.liveness_changed();

        // A busy raft worker may not have looked at the broker while it was down.
        let was_down = self.cluster.context.down_since.lock().contains_key(&broker);
        if was_down {
            self.cluster.leadership.on_broker_reconnected(broker);
        }
    }

    fn on_down(&self, broker: BrokerId) {
        if self.cluster.context.is_up(broker) {
            // Record the time before the broker becomes visible as down.
            self.cluster
                .context
                .down_since
                .lock()
                .insert(broker, Instant::now());
        }
        if self.cluster.context.up.lock().remove(&broker).is_some()
            && !self.cluster.context.stop.is_cancelled()
        {
            tracing::warn!(broker, "broker disconnected");
            self.cluster.leadership.health.on_broker_down(broker);
            self.cluster.leadership.on_broker_down(broker);
            self.cluster.snapshot_transfer.on_broker_down(broker);
            self.cluster.metadata_snapshots.on_broker_down(broker);
        }
    }

    fn on_reconnected(&self, broker: BrokerId) {
        self.cluster.quorum.announce_history_to(broker);
        self.cluster.leadership.announce_leaders_to(broker);
        self.cluster.leadership.on_broker_reconnected(broker);
    }

    fn on_keepalive(&self, from: BrokerId, body: Bytes) {
        if self.cluster.leadership.health.on_keepalive(from, &body) {
            self.cluster.context.liveness_changed();
        }
    }

    fn on_raft_messages(&self, from: BrokerId, messages: Vec<(RaftGroupId, Message)>) {
        let Some(engine) = self.cluster.context.engine() else {
            return;
        };
        for (group, message) in messages {
            if group != metadata::GROUP && SnapshotTransfer::is_snapshot(&message) {
                self.cluster
                    .snapshot_transfer
                    .on_snapshot(from, group, message);
            } else {
                engine.deliver(group, message);
            }
        }
    }

    fn on_notification(&self, from: BrokerId, kind: u16, body: Bytes) {
        match kind {
            TRANSFER_LEADERSHIP => {
                if let Some(transfer) = decode::<TransferRequest>(from, &body) {
                    self.cluster.leadership.transfer(&transfer);
                }
            }
            REPLICA_FENCED => {
                if let Some(replica) = decode::<PeerId>(from, &body) {
                    self.cluster.quorum.on_fenced_notice(from, replica);
                }
            }
            SYNCED_POSITIONS => self.cluster.quorum.on_synced_positions(from, &body),
            ANNOUNCE_HISTORY => {
                if let Some(claim) = decode::<HistoryClaim>(from, &body) {
                    self.cluster.quorum.on_history_announced(from, &claim);
                }
            }
            // Sent by a later release.
            _ => tracing::debug!(from, kind, "ignoring a notification of unknown kind"),
        }
    }

    fn on_request(&self, from: BrokerId, kind: u16, body: Bytes, responder: RpcResponder) {
        let cluster = self.cluster.clone();
        self.runtime.spawn(async move {
            match kind {
                BOOTSTRAP_STATUS => {
                    responder.send(encode(&cluster.quorum.bootstrap_status().await))
                }
                DESCRIBE_QUORUM => {
                    responder.send(encode(&cluster.quorum.describe_quorum_as_leader().await))
                }
                FORWARD_COMMAND => {
                    if let Some(metadata) = cluster.context.metadata.get() {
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
                    if let Some(request) = decode(from, &body) {
                        responder.send(encode(&cluster.quorum.handle_join(from, request).await));
                    }
                }
                CHANGE_VOTERS => {
                    if let Some(change) = decode(from, &body) {
                        responder.send(encode(
                            &cluster.quorum.change_voters_as_leader(change).await,
                        ));
                    }
                }
                SNAPSHOT_TRANSFER => {
                    responder.send(cluster.snapshot_transfer.handle_request(from, body).await);
                }
                METADATA_SNAPSHOT => {
                    responder.send(cluster.metadata_snapshots.handle_chunk(from, body));
                }
                CHECK_REBUILD => {
                    if let Some(replicas) = decode::<Vec<(RaftGroupId, PeerId)>>(from, &body) {
                        responder.send(encode(&cluster.isr.approve_rebuilds(&replicas).await));
                    }
                }
                RESTART_IMPACT => {
                    if let Some(report) = cluster.impact.encoded_report().await {
                        responder.send(report);
                    }
                }
                LEADER_CHANGES => {
                    responder.send(encode(&cluster.leadership.on_leader_changes(from, &body)));
                }
                RECOVERY => responder.send(delegate(cluster.recovery_handler.get(), body).await),
                TRANSACTION => {
                    responder.send(delegate(cluster.transaction_handler.get(), body).await)
                }
                SHARE_STATE => {
                    responder.send(delegate(cluster.share_state_handler.get(), body).await)
                }
                DEAD_LETTERS => {
                    responder.send(delegate(cluster.dead_letter_handler.get(), body).await)
                }
                LOAD_REPORT => {
                    if let Some(request) = decode(from, &body) {
                        responder.send(encode(&cluster.balancer.report_load(request).await));
                    }
                }
                BALANCER => {
                    if let Some(request) = decode(from, &body) {
                        responder.send(encode(&cluster.balancer.handle_request(request).await));
                    }
                }
                LOG_RANGES => {
                    if let Some(groups) = decode(from, &body) {
                        responder.send(encode(&led_log_ranges(&cluster.context, groups)));
                    }
                }
                NEXT_RECORDS => {
                    if let Some(request) = decode(from, &body) {
                        responder.send(encode(&find_next_records(&cluster.context, request).await));
                    }
                }
                SHUTDOWN_NOTICE => {
                    cluster.context.shutdown_notices.lock().insert(from);
                    responder.send(encode(&()));
                }
                PING => responder.send(encode(&())),
                _ => tracing::debug!(from, kind, "ignoring a request of unknown kind"),
            }
        });
    }

    fn on_unreachable(&self, to: BrokerId) {
        tracing::debug!(broker = to, "broker is unreachable; dropping its messages");
    }

    fn on_snapshot_sent(&self, group: RaftGroupId, peer: PeerId, delivered: bool) {
        if let Some(engine) = self.cluster.context.engine() {
            engine.snapshot_sent(group, peer, delivered);
        }
    }
}
