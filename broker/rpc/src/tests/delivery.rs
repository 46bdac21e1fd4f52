//! Delivery tests: a queued message either arrives or is reported as lost.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft::eraftpb::{Entry, Message, MessageType};
use tokio::net::{TcpListener, TcpStream};

use super::cluster::*;
use crate::handshake::accept;
use crate::hello::Hello;
use crate::reader::FrameReader;
use crate::{FrameKind, Lane, PeerSettings, PeerTransport, RpcError};
use millrace_common::ports::{PeerId, RaftGroupId, Transport as _};

const GROUP: RaftGroupId = RaftGroupId(5);
/// The replica of `GROUP` on broker 2.
const PEER: PeerId = PeerId(22);

fn message(kind: MessageType, index: u64, bytes: usize) -> Message {
    let mut message = Message::default();
    message.set_msg_type(kind);
    message.to = PEER.0;
    message.from = 11;
    message.term = 3;
    message.index = index;
    if bytes > 0 {
        let mut entry = Entry::default();
        entry.data = vec![index as u8; bytes].into();
        message.entries = vec![entry].into();
    }
    message
}

fn append(index: u64, bytes: usize) -> Message {
    message(MessageType::MsgAppend, index, bytes)
}

fn transport(broker: &Broker, lane: Lane) -> PeerTransport {
    let mut transport = broker.peers.transport(lane);
    transport.set_route(GROUP, [(PeerId(11), 1), (PEER, 2)].into_iter());
    transport
}

#[tokio::test]
async fn raft_messages_arrive_whole_and_in_order() {
    let (one, two) = pair().await;
    let mut transport = transport(&one, Lane::Bulk);
    let sizes = [0, 10, 5_000, 70_000, 300_000, 0, 9_000, 2_000_000];
    let sent: Vec<Message> = (0..200)
        .map(|index| append(index, sizes[index as usize % sizes.len()] / 4))
        .collect();
    for some in sent.chunks(7) {
        transport.send(GROUP, some.to_vec());
        transport.flush();
        // Wait for the bounded queue to drain, since overflow is not under test here.
        until("the queue has space", || {
            one.peers.stats()[0].queued_bytes[1] < 8 << 20
        })
        .await;
    }
    two.until_recorded("all messages arrive", |it| {
        it.raft_messages().len() >= sent.len()
    })
    .await;
    let expected: Vec<_> = sent.into_iter().map(|message| (GROUP, message)).collect();
    assert!(two.recorder.raft_messages() == expected);
    assert_eq!(one.peers.stats()[0].dropped_messages, 0);
}

#[tokio::test]
async fn nothing_is_sent_before_flush() {
    let (one, two) = pair().await;
    let mut transport = transport(&one, Lane::Urgent);
    transport.send(GROUP, vec![append(1, 10)]);
    assert!(one.peers.notify_raw(2, 1, Bytes::new()));
    two.until_recorded("the notification arrives", |it| {
        !it.notifications().is_empty()
    })
    .await;
    assert_eq!(two.recorder.raft_messages(), []);
    transport.flush();
    two.until_recorded("the message arrives", |it| it.raft_messages().len() == 1)
        .await;
}

#[tokio::test]
async fn snapshot_outcome_is_reported() {
    let (one, two) = pair().await;
    let mut transport = transport(&one, Lane::Bulk);
    let snapshot = || vec![message(MessageType::MsgSnapshot, 1, 0)];
    let outcome = |delivered| Event::Snapshot(GROUP, PEER, delivered);
    transport.send(GROUP, snapshot());
    transport.flush();
    one.until_recorded("the snapshot is reported as sent", |it| {
        it.events().contains(&outcome(true))
    })
    .await;

    let undelivered = |recorder: &Recorder| {
        let received = recorder.events();
        received
            .iter()
            .filter(|received| **received == outcome(false))
            .count()
    };
    transport.remove_route(GROUP);
    transport.send(GROUP, snapshot());
    assert_eq!(undelivered(&one.recorder), 1, "the replica has no route");

    two.kill().await;
    until("broker 2 is down", || one.peers.live_brokers().is_empty()).await;
    transport.set_route(GROUP, [(PEER, 2)].into_iter());
    until("the connection is closed", || {
        transport.send(GROUP, snapshot());
        transport.flush();
        undelivered(&one.recorder) > 1
    })
    .await;
    assert!(one.recorder.events().contains(&Event::Unreachable(2)));
}

#[tokio::test]
async fn oversized_message_is_dropped_without_closing_the_connection() {
    let (one, two) = pair_of(
        PeerSettings {
            max_frame_bytes: 100_000,
            ..settings(1)
        },
        settings(2),
    )
    .await;
    let mut transport = transport(&one, Lane::Bulk);
    transport.send(
        GROUP,
        vec![append(1, 200_000), append(2, 99_000), append(3, 99_000)],
    );
    transport.flush();
    two.until_recorded("the smaller messages arrive", |it| {
        it.raft_messages().len() == 2
    })
    .await;
    assert_eq!(one.peers.stats()[0].dropped_messages, 1);
    assert!(one.recorder.events().contains(&Event::Unreachable(2)));
}

/// A fake broker 2 that reads its urgent lane but never its bulk lane.
struct StalledBulkPeer {
    at: std::net::SocketAddr,
    received: Arc<Mutex<Vec<FrameKind>>>,
    bulk: Arc<Mutex<Vec<TcpStream>>>,
}

impl StalledBulkPeer {
    async fn start() -> StalledBulkPeer {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let at = listener.local_addr().expect("it is bound");
        let received = Arc::default();
        let bulk = Arc::default();
        let it = StalledBulkPeer { at, received, bulk };
        let received = it.received.clone();
        let bulk = it.bulk.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(StalledBulkPeer::serve(
                    stream,
                    received.clone(),
                    bulk.clone(),
                ));
            }
        });
        it
    }

    async fn serve(
        mut stream: TcpStream,
        received: Arc<Mutex<Vec<FrameKind>>>,
        bulk: Arc<Mutex<Vec<TcpStream>>>,
    ) {
        let secrets = secrets(&[1]);
        let dialer = accept(&mut stream, None, &secrets)
            .await
            .expect("it is broker 1");
        let hello = Hello {
            broker: 2,
            target: None,
            ..dialer.hello.clone()
        };
        let hello = Hello {
            instance: hello.instance + 1,
            ..hello
        };
        let lane = dialer.hello.target.expect("the hello has a target").lane;
        let frame_mac = dialer
            .accept(&mut stream, &hello)
            .await
            .expect("the handshake completes");
        if lane == Lane::Bulk {
            bulk.lock().push(stream);
            return;
        }
        let mut reader = FrameReader::new(stream, frame_mac, 1 << 20);
        while let Ok(Some(frame)) = reader.next(|| {}).await {
            received.lock().push(frame.kind);
        }
    }

    fn count(&self, kind: FrameKind) -> usize {
        let received = self.received.lock();
        received
            .iter()
            .filter(|received| **received == kind)
            .count()
    }

    fn bulk_connections(&self) -> usize {
        self.bulk.lock().len()
    }
}

#[tokio::test]
async fn stalled_bulk_lane_does_not_block_urgent_lane() {
    let other = StalledBulkPeer::start().await;
    let one = Broker::start(PeerSettings {
        queue_bytes: [1 << 20, 1 << 20],
        idle_timeout: TEST_TIMEOUT * 2,
        ..settings(1)
    })
    .await;
    one.set_peers(&[(2, other.at)]);
    until("both lanes are connected", || {
        other.bulk_connections() == 1 && other.count(FrameKind::Keepalive) > 0
    })
    .await;
    let mut bulk = transport(&one, Lane::Bulk);
    let stats = || one.peers.stats()[0].clone();
    until("the bulk lane is full", || {
        bulk_send(&one, 64 << 10);
        stats().dropped_messages > 10 && stats().queued_bytes[1] > 900_000
    })
    .await;
    bulk.send(GROUP, vec![message(MessageType::MsgSnapshot, 9, 64 << 10)]);
    bulk.flush();
    let lost = Event::Snapshot(GROUP, PEER, false);
    assert!(one.recorder.events().contains(&lost), "the queue is full");

    assert!(one.peers.notify_raw(2, 1, Bytes::new()));
    let mut urgent = transport(&one, Lane::Urgent);
    urgent.send(GROUP, vec![append(1, 100)]);
    urgent.flush();
    until("both arrive", || {
        other.count(FrameKind::Notification) == 1 && other.count(FrameKind::Raft) == 1
    })
    .await;
    assert!(
        stats().queued_bytes[1] > 900_000,
        "the bulk lane is still blocked"
    );
}

fn bulk_send(one: &Broker, bytes: usize) {
    let mut transport = transport(one, Lane::Bulk);
    transport.send(GROUP, vec![append(1, bytes)]);
    transport.flush();
}

#[tokio::test]
async fn stalled_connection_is_closed_and_its_queue_dropped() {
    let other = StalledBulkPeer::start().await;
    let one = Broker::start(PeerSettings {
        idle_timeout: Duration::from_secs(2),
        ..settings(1)
    })
    .await;
    one.set_peers(&[(2, other.at)]);
    until("the bulk lane is connected", || {
        other.bulk_connections() == 1
    })
    .await;
    let stats = || one.peers.stats()[0].clone();
    until("the bulk queue has a backlog", || {
        bulk_send(&one, 256 << 10);
        stats().queued_bytes[1] > 8 << 20
    })
    .await;
    until("the broker reconnects", || other.bulk_connections() > 1).await;
    assert!(stats().queued_bytes[1] < 8 << 20, "the backlog was dropped");
    assert!(stats().dropped_messages >= 32, "{:?}", stats());
    assert!(one.recorder.events().contains(&Event::Unreachable(2)));
}

#[tokio::test]
async fn request_gets_a_response() {
    let (one, two) = pair().await;
    for (from, to) in [(&one, &two), (&two, &one)] {
        let response = from
            .peers
            .request_on(
                Lane::Urgent,
                to.id,
                ECHO,
                Bytes::from_static(b"ping"),
                TEST_TIMEOUT,
            )
            .await;
        assert_eq!(response, Ok(Bytes::from_static(b"ping")));
    }
    let unknown_broker = one
        .peers
        .request_on(Lane::Urgent, 9, ECHO, Bytes::new(), TEST_TIMEOUT)
        .await;
    assert_eq!(unknown_broker, Err(RpcError::NotConnected));
    let long = Bytes::from(vec![0; 24 << 20]);
    let too_long = one
        .peers
        .request_on(Lane::Urgent, 2, ECHO, long, TEST_TIMEOUT)
        .await;
    assert_eq!(too_long, Err(RpcError::TooLong));
}

#[tokio::test]
async fn late_response_is_discarded() {
    let (one, two) = pair().await;
    const LATER: u16 = 2;
    let request = one.peers.request_on(
        Lane::Urgent,
        2,
        LATER,
        Bytes::new(),
        Duration::from_millis(1),
    );
    assert_eq!(request.await, Err(RpcError::TimedOut));
    two.until_recorded("the request arrives", |it| !it.requests.lock().is_empty())
        .await;
    let (from, response) = two
        .recorder
        .requests
        .lock()
        .pop()
        .expect("the request arrived");
    assert_eq!(from, 1);
    response.send(Bytes::from_static(b"late"));
    let next = one
        .peers
        .request_on(
            Lane::Urgent,
            2,
            ECHO,
            Bytes::from_static(b"next"),
            TEST_TIMEOUT,
        )
        .await;
    assert_eq!(next, Ok(Bytes::from_static(b"next")));
}

#[tokio::test]
async fn pending_requests_are_bounded_and_fail_on_disconnect() {
    let (one, two) = pair().await;
    const NEVER: u16 = 2;
    let requests: Vec<_> = (0..1_030)
        .map(|_| {
            let peers = one.peers.clone();
            tokio::spawn(async move {
                peers
                    .request_on(Lane::Urgent, 2, NEVER, Bytes::new(), TEST_TIMEOUT * 2)
                    .await
            })
        })
        .collect();
    two.until_recorded("all requests arrive", |it| {
        it.requests.lock().len() == 1_024
    })
    .await;
    two.kill().await;
    let mut responses = Vec::new();
    for request in requests {
        responses.push(
            within("all requests finish", request)
                .await
                .expect("it does not panic"),
        );
    }
    let count = |error| responses.iter().filter(|it| **it == Err(error)).count();
    assert_eq!(
        (count(RpcError::ConnectionLost), count(RpcError::Busy)),
        (1_024, 6)
    );
}
