//! The task that drives the failure detector. It is the only timer that established connections
//! need while they are idle.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::MissedTickBehavior;

use super::context::PeerContext;
use super::detector::Action;
use super::frame::{FrameKind, OutgoingFrame};
use super::{BrokerId, Lane};

pub(super) async fn monitor_loop(context: Arc<PeerContext>) {
    let mut ticks = tokio::time::interval(context.settings.tick_interval());
    // After a pause, the frames that arrived meanwhile must be read before more silence is counted.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_payload = Bytes::new();
    loop {
        while !context.detector.lock().has_links() {
            context.link_changed.notified().await;
        }
        ticks.tick().await;
        let payload = context.keepalive_payload();
        let actions = {
            let mut detector = context.detector.lock();
            if payload != last_payload {
                detector.on_payload_changed();
            }
            detector.tick()
        };
        perform(&context, actions, &payload);
        last_payload = payload;
    }
}

/// Performs the detector's actions. `payload` is sent in any keepalives.
pub(super) fn perform(context: &PeerContext, actions: Vec<(BrokerId, Action)>, payload: &Bytes) {
    for (broker, action) in actions {
        let Some(peer) = context.peer(broker) else {
            continue;
        };
        let keepalive = |lane, kind, payload: &Bytes| {
            let clocks = peer.keepalive_clocks(context.now());
            let frame = OutgoingFrame::keepalive(kind, clocks, payload);
            peer.queue(lane).push_keepalive(frame);
        };
        match action {
            Action::Ping => keepalive(Lane::Urgent, FrameKind::Ping, payload),
            Action::Keepalive => keepalive(Lane::Urgent, FrameKind::Keepalive, payload),
            Action::BulkKeepalive => keepalive(Lane::Bulk, FrameKind::Keepalive, &Bytes::new()),
            Action::Report(report) => {
                // Other neighbors send the same report, so a dropped one is not repeated.
                let _ = peer.queue(Lane::Urgent).push(report.frame(), None);
            }
            Action::TimeOut => peer.timeout_due.notify_one(),
        }
    }
}
