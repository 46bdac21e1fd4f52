//! Dispatches connection events, raft messages, notifications and requests from other brokers to
//! their handlers.

use crate::balancing::{BalancerRequest, LoadRequest};
use crate::cluster::Components;
use crate::impact::ReportRequest;
use crate::isr::CheckRebuildRequest;
use crate::leadership::AnnouncementBatch;
use crate::leadership::preferred_leader::TransferNotification;
use crate::log_ranges::{LogRangesRequest, led_log_ranges};
use crate::next_records::{NextRecordsRequest, find_next_records};
use crate::peers::{BrokerInfo, PingRequest, ShutdownNoticeRequest};
use crate::quorum::history::HistoryNotification;
use crate::quorum::metadata_snapshot::MetadataChunkRequest;
use crate::quorum::{
    BootstrapStatusRequest, ChangeVotersRequest, DescribeQuorumRequest, FencedNotification,
    ForwardCommandRequest, JoinRequest, SyncedPositionsNotification,
};
use crate::repair::RepairRecordsRequest;
use crate::sickness::{NodeTimes, VitalsRequest, WallClockRequest};
use crate::slot::ComponentSlot;
use crate::space::SpaceReportRequest;
use bytes::Bytes;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_rpc::{
    Body as _, Notification as _, PeerAddress, PeerHandler, RawBody, Refusal, Request as _,
    RpcResponder, json, kinds,
};
use millrace_transfer::{SnapshotTransfer, SnapshotTransferRequest};
use raft::eraftpb::Message;
use std::future::ready;
use std::sync::Arc;
use std::time::Instant;

pub(crate) struct Dispatcher {
    pub slot: ComponentSlot,
    pub runtime: tokio::runtime::Handle,
}

impl Dispatcher {
    fn cluster(&self) -> &Arc<Components> {
        self.slot
            .get()
            .expect("the slot is filled before the first connection")
    }
}

impl PeerHandler for Dispatcher {
    fn broker_info(&self, to: Option<BrokerId>) -> Bytes {
        let cluster = self.cluster();
        let quorum = &cluster.quorum;
        json::encode(&BrokerInfo {
            metadata_replica: cluster.context.metadata_replica,
            is_controller: cluster.context.is_controller,
            incarnation: quorum.incarnation,
            has_registered: quorum.has_registered(),
            remembered_positions: to.map_or_default(|to| quorum.remembered_positions(to)),
            history: quorum.history_claim(),
            has_joined_cluster: quorum.has_joined_cluster(),
        })
    }

    fn preamble(&self) -> Option<(u16, Bytes)> {
        let synced = self.cluster().quorum.synced_positions()?;
        Some((SyncedPositionsNotification::KIND, synced.encode()))
    }

    fn keepalive_payload(&self) -> Bytes {
        self.cluster().leadership.health.keepalive_payload()
    }

    fn check_admission(&self, broker: BrokerId, info: &Bytes) -> Result<(), Refusal> {
        let cluster = self.cluster();
        let Some(info) = json::decode::<BrokerInfo>(broker, info) else {
            return Ok(());
        };
        if let Some(claim) = &info.history {
            cluster
                .quorum
                .check_history(broker, claim)
                .map_err(Refusal::Other)?;
        }
        cluster.quorum.check_own_disks(broker, &info)
    }

    fn check_recipient(&self, broker: BrokerId, info: &Bytes) -> Result<(), Refusal> {
        let Some(info) = json::decode::<BrokerInfo>(broker, info) else {
            return Ok(());
        };
        self.cluster().quorum.check_own_disks(broker, &info)
    }

    fn on_refused(&self, by: BrokerId, refusal: &Refusal) {
        self.cluster().quorum.on_refused(by, refusal);
    }

    fn on_duplicate(&self, broker: BrokerId) {
        self.cluster().quorum.record_duplicate(broker);
    }

    fn on_discovered(&self, broker: BrokerId, addresses: Vec<PeerAddress>) {
        self.cluster()
            .discovery
            .record_addresses([(broker, addresses)].into());
    }

    fn on_up(&self, broker: BrokerId, info: Bytes) {
        let cluster = self.cluster();
        let Some(info) = json::decode::<BrokerInfo>(broker, &info) else {
            return;
        };
        tracing::info!(broker, "broker connected");
        cluster.quorum.announce_history_to(broker);
        cluster
            .quorum
            .notify_if_fenced(broker, info.metadata_replica);
        cluster.leadership.on_handshake(broker, &info);

        cluster
            .liveness
            .record_connected(broker, info, Instant::now());

        cluster.routes.update();
        cluster.leadership.announce_leaders_to(broker);
        cluster.liveness.publish_change();

        // A busy raft worker may not have looked at the broker while it was down.
        let was_down = cluster.liveness.down_since(broker).is_some();
        if was_down {
            cluster.leadership.on_broker_reconnected(broker);
        }
    }

    fn on_down(&self, broker: BrokerId) {
        let cluster = self.cluster();
        let was_up = cluster.liveness.record_disconnected(broker, Instant::now());
        if was_up && !cluster.context.stop.is_cancelled() {
            tracing::warn!(broker, "broker disconnected");
            cluster.leadership.health.on_broker_down(broker);
            cluster.leadership.on_broker_down(broker);
            cluster.snapshot_transfer.on_broker_down(broker);
            cluster.metadata_snapshots.on_broker_down(broker);
        }
    }

    fn on_reconnected(&self, broker: BrokerId) {
        let cluster = self.cluster();
        cluster.quorum.announce_history_to(broker);
        cluster.leadership.announce_leaders_to(broker);
        cluster.leadership.on_broker_reconnected(broker);
    }

    fn on_keepalive(&self, from: BrokerId, body: Bytes) {
        let cluster = self.cluster();
        if cluster.leadership.health.on_keepalive(from, &body) {
            cluster.liveness.publish_change();
        }
        let is_sick = cluster.leadership.condition(from).is_slow();
        cluster.snapshot_transfer.set_sick(from, is_sick);
    }

    fn on_raft_messages(&self, from: BrokerId, messages: Vec<(RaftGroupId, Message)>) {
        let cluster = self.cluster();
        let Some(engine) = cluster.context.engine() else {
            return;
        };
        for (group, message) in messages {
            if group != metadata::GROUP && SnapshotTransfer::is_snapshot(&message) {
                cluster.snapshot_transfer.on_snapshot(from, group, message);
            } else {
                engine.deliver(group, message);
            }
        }
    }

    fn on_notification(&self, from: BrokerId, kind: u16, body: Bytes) {
        let cluster = self.cluster();
        match kind {
            TransferNotification::KIND => {
                if let Some(transfer) = TransferNotification::decode(from, body) {
                    cluster.leadership.on_transfer_requested(transfer);
                }
            }
            FencedNotification::KIND => {
                if let Some(fenced) = FencedNotification::decode(from, body) {
                    cluster.quorum.on_fenced_notice(from, fenced.replica);
                }
            }
            HistoryNotification::KIND => {
                if let Some(history) = HistoryNotification::decode(from, body) {
                    cluster.quorum.on_history_announced(from, &history.claim);
                }
            }
            SyncedPositionsNotification::KIND => {
                if let Some(synced) = SyncedPositionsNotification::decode(from, body) {
                    cluster.quorum.on_synced_positions(from, &synced);
                }
            }
            // Sent by a later release.
            _ => tracing::debug!(from, kind, "ignoring a notification of unknown kind"),
        }
    }

    fn on_request(&self, from: BrokerId, kind: u16, body: Bytes, responder: RpcResponder) {
        let cluster = self.cluster().clone();
        self.runtime
            .spawn(async move { route_request(&cluster, from, kind, body, responder).await });
    }

    fn on_unreachable(&self, to: BrokerId) {
        tracing::debug!(broker = to, "broker is unreachable; dropping its messages");
    }

    fn on_snapshot_sent(&self, group: RaftGroupId, peer: PeerId, delivered: bool) {
        // A raft transport also reports a snapshot that has no route, even before any connection.
        if let Some(cluster) = self.slot.get()
            && let Some(engine) = cluster.context.engine()
        {
            engine.snapshot_sent(group, peer, delivered);
        }
    }
}

/// Passes a request to the part that handles its kind, and sends the response.
async fn route_request(
    cluster: &Components,
    from: BrokerId,
    kind: u16,
    body: Bytes,
    responder: RpcResponder,
) {
    let Components {
        context, quorum, ..
    } = cluster;
    match kind {
        // Liveness.
        PingRequest::KIND => responder.serve(body, |PingRequest| ready(())).await,
        ShutdownNoticeRequest::KIND => {
            let handler =
                async |ShutdownNoticeRequest| cluster.liveness.record_shutdown_notice(from);
            responder.serve(body, handler).await;
        }

        VitalsRequest::KIND => {
            let handler = |VitalsRequest| ready(cluster.sickness.vitals());
            responder.serve(body, handler).await;
        }
        WallClockRequest::KIND => {
            let handler = |WallClockRequest| ready(NodeTimes::now());
            responder.serve(body, handler).await;
        }

        // The metadata quorum.
        BootstrapStatusRequest::KIND => {
            let handler = |BootstrapStatusRequest| quorum.bootstrap_status();
            responder.serve(body, handler).await;
        }
        JoinRequest::KIND => {
            let handler = |request| quorum.handle_join(from, request);
            responder.serve(body, handler).await;
        }
        DescribeQuorumRequest::KIND => {
            let handler = |DescribeQuorumRequest| quorum.describe_quorum_as_leader();
            responder.serve(body, handler).await;
        }
        ChangeVotersRequest::KIND => {
            let handler = |ChangeVotersRequest { change }| quorum.change_voters_as_leader(change);
            responder.serve(body, handler).await;
        }
        ForwardCommandRequest::KIND => {
            let handler =
                |ForwardCommandRequest { command }| context.metadata.submit_local(command);
            responder.serve(body, handler).await;
        }
        MetadataChunkRequest::KIND => {
            let handler = |chunk| ready(cluster.metadata_snapshots.handle_chunk(from, chunk));
            responder.serve(body, handler).await;
        }

        // Leaders and replicas of partitions.
        AnnouncementBatch::KIND => {
            let handler =
                |batch: AnnouncementBatch| ready(cluster.leadership.on_leader_changes(from, batch));
            responder.serve(body, handler).await;
        }
        CheckRebuildRequest::KIND => {
            let handler = |request| cluster.isr.approve_rebuilds(request);
            responder.serve(body, handler).await;
        }
        SpaceReportRequest::KIND => {
            let handler = |request| cluster.space.on_report(from, request);
            responder.serve(body, handler).await;
        }
        RepairRecordsRequest::KIND => {
            let handler = |request| cluster.repairs.serve_records(from, request);
            responder.serve(body, handler).await;
        }
        SnapshotTransferRequest::KIND => {
            let handler = |SnapshotTransferRequest { encoded }| async move {
                RawBody(
                    cluster
                        .snapshot_transfer
                        .handle_request(from, encoded)
                        .await,
                )
            };
            responder.serve(body, handler).await;
        }
        LogRangesRequest::KIND => {
            let handler = |LogRangesRequest { groups }| ready(led_log_ranges(context, groups));
            responder.serve(body, handler).await;
        }
        NextRecordsRequest::KIND => {
            let handler = |request| find_next_records(context, request);
            responder.serve(body, handler).await;
        }

        // Balancing and health.
        LoadRequest::KIND => {
            let handler = |request| cluster.balancer.report_load(request);
            responder.serve(body, handler).await;
        }
        BalancerRequest::KIND => {
            let handler = |request| cluster.balancer.handle_request(request);
            responder.serve(body, handler).await;
        }
        ReportRequest::KIND => {
            if let Some(report) = cluster.impact.encoded_report().await {
                responder.send(report.encode());
            }
        }

        // The types of these requests belong to higher crates.
        kinds::RECOVERY
        | kinds::TRANSACTION
        | kinds::SHARE_STATE
        | kinds::DEAD_LETTERS
        | kinds::RESTORE_POINT_STEP
        | kinds::RESTORE_POINTS => {
            responder.send(cluster.services.handle(from, kind, body).await);
        }
        _ => tracing::debug!(from, kind, "ignoring a request of unknown kind"),
    }
}
