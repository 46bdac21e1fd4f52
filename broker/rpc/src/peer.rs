//! Per-broker state: connections, send queues, pending requests and liveness.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::context::PeerContext;
use super::detector::LinkState;
use super::frame::{KeepaliveClocks, OutgoingFrame};
use super::hello::Hello;
use super::queue::SendQueue;
use super::rpc::PendingRequests;
use super::settings::{PeerAddress, PeerSettings};
use super::stats::PeerStats;
use super::{BrokerId, Lane, PeerHandler};

/// Minimum interval between `on_unreachable` calls for one broker.
const UNREACHABLE_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The round-trip time is not measured from an older keepalive, because the two clocks drift apart.
const MAX_ECHO_DELAY: Duration = Duration::from_secs(10);

/// An accepted connection.
#[derive(Clone, Debug)]
pub(super) struct InboundConnection {
    /// Unique among this process's connections.
    pub(super) serial: u64,
    pub(super) instance: u128,
    pub(super) broker_info: Bytes,
    /// Cancel this to close the connection.
    pub(super) stop: CancellationToken,
    /// Cancelled once the connection has closed and will deliver no more frames to the handler.
    pub(super) ended: CancellationToken,
}

/// Controls the tasks that dial a broker.
#[derive(Debug)]
pub(super) struct DialerHandle {
    pub(super) addresses: watch::Sender<Vec<PeerAddress>>,
    pub(super) stop: CancellationToken,
}

#[derive(Debug, Default)]
pub(super) struct PeerCounters {
    pub(super) sent_bytes: AtomicU64,
    pub(super) sent_frames: AtomicU64,
    pub(super) received_bytes: AtomicU64,
    pub(super) received_frames: AtomicU64,
    pub(super) dropped_messages: AtomicU64,
    /// 0 if unknown.
    round_trip_ns: AtomicU64,
}

impl PeerCounters {
    pub(super) fn add(counter: &AtomicU64, count: u64) {
        counter.fetch_add(count, Ordering::Relaxed);
    }
}

/// The state of one remote broker.
///
/// Locks are held briefly and never nested. The exception is `reported_up`, which is held while
/// a change is reported, so that the handler and the failure detector see the changes in order.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) id: BrokerId,
    pub(super) queues: [SendQueue; 2],
    pub(super) pending_requests: PendingRequests,
    pub(super) counters: PeerCounters,
    pub(super) dialer: Mutex<Option<DialerHandle>>,
    /// One lock per lane, held by its dial task. It keeps a new task from overlapping with one that
    /// is still stopping.
    pub(super) dial_locks: [tokio::sync::Mutex<()>; 2],
    /// Ends the backoff of each lane's dial task when the broker connects to this one.
    pub(super) redial: [Notify; 2],
    /// Asks the reader of the inbound urgent connection to close it, unless frames are waiting.
    pub(super) timeout_due: Notify,
    /// Closes a lane's outbound connection, because the other lane cannot connect.
    pub(super) other_lane_failed: [Notify; 2],
    /// Since when each lane has failed to connect although the other one is connected.
    pub(super) failing_since: [Mutex<Option<Instant>>; 2],
    /// Whether every address refused the last attempt to open the urgent connection.
    pub(super) refuses_connections: AtomicBool,
    inbound: Mutex<[Option<InboundConnection>; 2]>,
    /// The serial of the inbound urgent connection that was reported to the handler as up.
    reported_up: Mutex<Option<u64>>,
    last_keepalive: Mutex<Option<(u64, Instant)>>,
    last_unreachable_report: Mutex<Option<Instant>>,
}

/// The reason a new inbound connection cannot be registered.
pub(super) enum ConnectionConflict {
    /// An older connection from the same process, or from a dead one, must be closed first.
    Older(InboundConnection),
    /// Another live process has the same broker ID.
    DuplicateId,
}

impl Peer {
    pub(super) fn new(id: BrokerId, settings: &PeerSettings) -> Peer {
        let queue = |limit| SendQueue::new(limit, settings.max_frame_bytes);
        Peer {
            id,
            queues: settings.queue_bytes.map(queue),
            pending_requests: PendingRequests::default(),
            counters: PeerCounters::default(),
            dialer: Mutex::default(),
            dial_locks: Default::default(),
            redial: Default::default(),
            timeout_due: Notify::new(),
            other_lane_failed: Default::default(),
            failing_since: Default::default(),
            refuses_connections: AtomicBool::new(false),
            inbound: Mutex::default(),
            reported_up: Mutex::default(),
            last_keepalive: Mutex::default(),
            last_unreachable_report: Mutex::default(),
        }
    }

    pub(super) fn queue(&self, lane: Lane) -> &SendQueue {
        &self.queues[lane as usize]
    }

    pub(super) fn urgent(&self) -> Option<InboundConnection> {
        self.inbound.lock()[Lane::Urgent as usize].clone()
    }

    /// Registers an inbound connection unless it conflicts with an existing one.
    pub(super) fn add_inbound(
        &self,
        lane: Lane,
        new: &InboundConnection,
    ) -> Result<(), ConnectionConflict> {
        let mut connections = self.inbound.lock();
        // The registered process counts as alive until the failure detector closes its connection.
        if let Some(urgent) = &connections[Lane::Urgent as usize]
            && urgent.instance != new.instance
        {
            return Err(ConnectionConflict::DuplicateId);
        }
        let conflicts = |connection: &InboundConnection, other_lane: Lane| {
            other_lane == lane || connection.instance != new.instance
        };
        for other_lane in Lane::ALL {
            if let Some(connection) = &connections[other_lane as usize]
                && conflicts(connection, other_lane)
            {
                return Err(ConnectionConflict::Older(connection.clone()));
            }
        }
        connections[lane as usize] = Some(new.clone());
        Ok(())
    }

    pub(super) fn remove_inbound(&self, lane: Lane, serial: u64) {
        let mut connections = self.inbound.lock();
        if connections[lane as usize]
            .as_ref()
            .is_some_and(|connection| connection.serial == serial)
        {
            connections[lane as usize] = None;
            // Without an urgent connection the broker is down. Close its bulk connection too, which
            // could otherwise linger.
            if let (Lane::Urgent, Some(bulk)) = (lane, &connections[Lane::Bulk as usize]) {
                bulk.stop.cancel();
            }
        }
    }

    pub(super) fn close_inbound(&self) {
        for connection in self.inbound.lock().iter().flatten() {
            connection.stop.cancel();
        }
    }

    pub(super) fn is_up(&self) -> bool {
        let outbound = self.queue(Lane::Urgent).instance();
        let inbound = self.urgent().map(|connection| connection.instance);
        outbound.is_some() && inbound == outbound
    }

    fn link_state(&self, is_reported_up: bool) -> LinkState {
        if self.is_up() {
            LinkState::MayIdle
        } else if is_reported_up {
            LinkState::OutboundLost
        } else if self.urgent().is_some() || self.queue(Lane::Urgent).instance().is_some() {
            LinkState::AlwaysMonitored
        } else {
            LinkState::Closed
        }
    }

    /// Called when the outbound urgent connection has been established.
    pub(super) fn on_connected(&self, context: &PeerContext) {
        let was_up = self.reported_up.lock().is_some();
        self.report_liveness(context);
        if was_up && self.reported_up.lock().is_some() {
            context.handler.on_reconnected(self.id);
        }
    }

    /// Reports a change in liveness to the handler, if there is one, and updates the failure
    /// detector. Must be called after every change to an urgent connection.
    pub(super) fn report_liveness(&self, context: &PeerContext) {
        let handler = &context.handler;
        let mut reported_up = self.reported_up.lock();
        let connection = self.urgent();
        if reported_up.is_some()
            && *reported_up != connection.as_ref().map(|connection| connection.serial)
        {
            *reported_up = None;
            self.pending_requests.fail_all();
            self.last_keepalive.lock().take();
            self.counters.round_trip_ns.store(0, Ordering::Relaxed);
            tracing::info!(broker = self.id, "broker is down");
            handler.on_down(self.id);
        }
        if let (None, Some(connection)) = (*reported_up, connection)
            && self.queue(Lane::Urgent).instance() == Some(connection.instance)
        {
            *reported_up = Some(connection.serial);
            tracing::info!(broker = self.id, "broker is up");
            handler.on_up(self.id, connection.broker_info);
        }
        let state = self.link_state(reported_up.is_some());
        context.detector.lock().set_link(self.id, state);
        context.link_changed.notify_one();
    }

    /// Queues a frame of raft messages, or reports it as lost.
    pub(super) fn send_messages(
        &self,
        lane: Lane,
        frame: OutgoingFrame,
        handler: &dyn PeerHandler,
    ) {
        if let Err(frame) = self.queue(lane).push(frame, None) {
            self.on_frames_lost(vec![frame], handler);
        }
    }

    /// Reports frames that were not sent or whose delivery is unknown.
    pub(super) fn on_frames_lost(&self, frames: Vec<OutgoingFrame>, handler: &dyn PeerHandler) {
        let messages = frames.iter().map(|frame| frame.messages).sum();
        if messages == 0 {
            return;
        }
        PeerCounters::add(&self.counters.dropped_messages, messages);
        for (group, peer) in frames.iter().flat_map(|frame| &frame.snapshots) {
            handler.on_snapshot_sent(*group, *peer, false);
        }
        let now = Instant::now();
        let mut last_unreachable_report = self.last_unreachable_report.lock();
        let is_due = last_unreachable_report
            .is_none_or(|last| now.duration_since(last) >= UNREACHABLE_REPORT_INTERVAL);
        if is_due {
            *last_unreachable_report = Some(now);
            drop(last_unreachable_report);
            handler.on_unreachable(self.id);
        }
    }

    pub(super) fn keepalive_clocks(&self, now: u64) -> KeepaliveClocks {
        let (echo, echo_delay) = match *self.last_keepalive.lock() {
            Some((sent_at, received_at)) => (sent_at, nanos(received_at.elapsed())),
            None => (0, 0),
        };
        KeepaliveClocks {
            sent_at: now,
            echo,
            echo_delay,
        }
    }

    pub(super) fn record_keepalive(&self, timestamps: KeepaliveClocks, now: u64) {
        *self.last_keepalive.lock() = Some((timestamps.sent_at, Instant::now()));
        if timestamps.echo != 0 && timestamps.echo_delay <= nanos(MAX_ECHO_DELAY) {
            let round_trip = now
                .saturating_sub(timestamps.echo)
                .saturating_sub(timestamps.echo_delay);
            self.counters
                .round_trip_ns
                .store(round_trip.max(1), Ordering::Relaxed);
        }
    }

    pub(super) fn stats(&self) -> PeerStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let counters = &self.counters;
        let round_trip_ns = read(&counters.round_trip_ns);
        PeerStats {
            broker: self.id,
            is_up: self.is_up(),
            sent_bytes: read(&counters.sent_bytes),
            sent_frames: read(&counters.sent_frames),
            received_bytes: read(&counters.received_bytes),
            received_frames: read(&counters.received_frames),
            queued_bytes: Lane::ALL.map(|lane| self.queue(lane).bytes()),
            dropped_messages: read(&counters.dropped_messages),
            round_trip: (round_trip_ns != 0).then(|| Duration::from_nanos(round_trip_ns)),
        }
    }
}

impl InboundConnection {
    pub(super) fn new(serial: u64, hello: &Hello, stop: CancellationToken) -> InboundConnection {
        InboundConnection {
            serial,
            instance: hello.instance,
            broker_info: hello.broker_info.clone(),
            stop,
            ended: CancellationToken::new(),
        }
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
