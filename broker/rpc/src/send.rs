//! The send loop of an established outbound connection. It writes queued frames, and expects no
//! data back.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_util::sync::CancellationToken;

use super::Lane;
use super::context::PeerContext;
use super::frame::{FrameBody, FrameKind, OutgoingFrame};
use super::hello::Hello;
use super::mac::FrameMac;
use super::peer::{Peer, PeerCounters};
use super::secure::PeerStream;

/// Maximum number of buffers per vectored write.
const MAX_SLICES: usize = 64;

/// The reason an outbound connection closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("the peer closed the connection")]
    ClosedByPeer,
    #[error("the peer sent data on a one-way connection")]
    UnexpectedData,
    #[error("the peer accepted no data for {0:?}")]
    Stalled(Duration),
    #[error("the other lane cannot connect")]
    OtherLaneFailed,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("closed by this broker")]
    Stopped,
}

/// An outbound connection registered with its `Peer`. The send queue accepts frames while this
/// exists.
struct OutboundGuard<'a> {
    context: &'a PeerContext,
    peer: &'a Peer,
    lane: Lane,
    /// Frames taken from the queue whose write has not completed.
    writing: Vec<OutgoingFrame>,
}

impl<'a> OutboundGuard<'a> {
    fn open(
        context: &'a PeerContext,
        peer: &'a Peer,
        lane: Lane,
        hello: &Hello,
    ) -> OutboundGuard<'a> {
        let queue = peer.queue(lane);
        queue.connect(hello.instance);
        if lane == Lane::Urgent {
            let clocks = peer.keepalive_clocks(context.now());
            let payload = context.keepalive_payload();
            queue.push_keepalive(OutgoingFrame::keepalive(
                FrameKind::Keepalive,
                clocks,
                &payload,
            ));
            peer.on_connected(context);
        }
        OutboundGuard {
            context,
            peer,
            lane,
            writing: Vec::new(),
        }
    }

    /// Marks the frames being written as handed to the operating system.
    fn written(&mut self) {
        for frame in self.writing.drain(..) {
            for (group, peer) in frame.snapshots {
                self.context.handler.on_snapshot_sent(group, peer, true);
            }
        }
    }
}

impl Drop for OutboundGuard<'_> {
    fn drop(&mut self) {
        let handler = &*self.context.handler;
        let mut lost = std::mem::take(&mut self.writing);
        lost.extend(self.peer.queue(self.lane).disconnect());
        self.peer.on_frames_lost(lost, handler);
        if self.lane == Lane::Urgent {
            self.peer.pending_requests.fail_all();
            self.peer.report_liveness(self.context);
        }
    }
}

/// Sends frames until the connection closes, and returns the reason.
pub(super) async fn send(
    context: &Arc<PeerContext>,
    peer: &Peer,
    lane: Lane,
    stream: PeerStream,
    hello: &Hello,
    frame_mac: FrameMac,
    stop: &CancellationToken,
) -> CloseReason {
    let (mut from, mut to) = tokio::io::split(stream);
    let mut connection = OutboundGuard::open(context, peer, lane, hello);
    let mut unexpected = [0; 1];
    tokio::select! {
        () = stop.cancelled() => CloseReason::Stopped,
        () = peer.other_lane_failed[lane as usize].notified() => CloseReason::OtherLaneFailed,
        read = from.read(&mut unexpected) => match read {
            Ok(0) => CloseReason::ClosedByPeer,
            Ok(_) => CloseReason::UnexpectedData,
            Err(error) => CloseReason::Io(error),
        },
        error = write_loop(&mut connection, &mut to, frame_mac) => error,
    }
}

async fn write_loop(
    connection: &mut OutboundGuard<'_>,
    to: &mut (impl AsyncWrite + Unpin),
    mut frame_mac: FrameMac,
) -> CloseReason {
    let context = connection.context;
    let peer = connection.peer;
    let lane = connection.lane;
    let settings = &context.settings;
    let mut sent_preamble = None;
    loop {
        connection.writing = peer.queue(lane).take().await;
        let preamble = context.handler.preamble();
        if preamble != sent_preamble {
            let frame = preamble
                .iter()
                .map(|(kind, body)| OutgoingFrame::notification(*kind, body));
            connection.writing.splice(..0, frame);
            sent_preamble = preamble;
        }

        // Raft relies on the failure detector, whereas each request has its own timeout.
        if connection.writing.iter().any(|frame| frame.messages > 0) {
            context.detector.lock().on_activity(peer.id);
        }
        let mut encoded = FrameBody::default();
        for frame in &connection.writing {
            frame.write(&mut frame_mac, &mut encoded);
        }
        let frames = connection.writing.len() as u64;
        let bytes = encoded.len() as u64;
        if let Err(reason) = write_all(to, encoded.into_parts(), settings.idle_timeout).await {
            return reason;
        }
        PeerCounters::add(&peer.counters.sent_frames, frames);
        PeerCounters::add(&peer.counters.sent_bytes, bytes);
        connection.written();
    }
}

/// Writes all parts with vectored writes. Fails if there is no progress for `idle_timeout`.
async fn write_all(
    to: &mut (impl AsyncWrite + Unpin),
    parts: Vec<Bytes>,
    idle_timeout: Duration,
) -> Result<(), CloseReason> {
    let mut parts: VecDeque<Bytes> = parts.into();
    while !parts.is_empty() {
        let slices: Vec<IoSlice<'_>> = parts
            .iter()
            .take(MAX_SLICES)
            .map(|part| IoSlice::new(part))
            .collect();
        let mut written = match tokio::time::timeout(idle_timeout, to.write_vectored(&slices)).await
        {
            Err(_) => return Err(CloseReason::Stalled(idle_timeout)),
            Ok(Ok(0)) => return Err(CloseReason::ClosedByPeer),
            Ok(written) => written?,
        };
        while let Some(part) = parts.front_mut() {
            let consumed = written.min(part.len());
            part.advance(consumed);
            written -= consumed;
            if !part.is_empty() {
                break;
            }
            parts.pop_front();
        }
    }
    // TLS may still be buffering the last bytes.
    match tokio::time::timeout(idle_timeout, to.flush()).await {
        Err(_) => Err(CloseReason::Stalled(idle_timeout)),
        Ok(flushed) => Ok(flushed?),
    }
}
