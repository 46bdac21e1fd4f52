//! Tests of keepalives and timeouts over sockets. The test plays the other brokers of broker 1.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};

use super::cluster::*;
use crate::frame::{FrameBody, KeepaliveClocks, OutgoingFrame, SilenceReport};
use crate::handshake::{accept, dial};
use crate::hello::{DialTarget, Hello};
use crate::mac::FrameMac;
use crate::reader::FrameReader;
use crate::{BrokerId, FrameKind, Lane, PeerSettings};

const TO_ONE: DialTarget = DialTarget {
    target_broker: 1,
    lane: Lane::Urgent,
};

fn hello(broker: BrokerId) -> Hello {
    Hello {
        cluster_id: CLUSTER.to_owned(),
        broker,
        instance: 77,
        broker_info: Bytes::new(),
        advertised_address: None,
        target: None,
    }
}

/// Makes `one` dial the broker of `hello`, and returns the connection of `lane`.
async fn accept_lane(one: &Broker, hello: &Hello, lane: Lane) -> FrameReader<TcpStream> {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let at = address(listener.local_addr().expect("it is bound"));
    one.peers.set_addresses_of(hello.broker, vec![at]);
    let secrets = secrets(&[1]);
    loop {
        let accepted = within("broker 1 dials", listener.accept()).await;
        let (mut stream, _) = accepted.expect("a connection");
        if let Ok(dialer) = accept(&mut stream, None, &secrets).await
            && dialer.hello.target.map(|target| target.lane) == Some(lane)
            && let Ok(frame_mac) = dialer.accept(&mut stream, hello).await
        {
            return FrameReader::new(stream, frame_mac, 1 << 20);
        }
    }
}

/// Opens an urgent connection to `one`, retrying if a busy machine makes the handshake time out.
async fn dial_urgent(one: &Broker, broker: BrokerId) -> (TcpStream, FrameMac) {
    let secrets = secrets(&[1]);
    let mut hello = hello(broker);
    hello.target = Some(TO_ONE);
    let attempts = async {
        loop {
            let mut stream = TcpStream::connect(one.addr).await.expect("it listens");
            if let Ok((_, frame_mac)) = dial(&mut stream, None, secrets.at(0), &hello).await {
                return (stream, frame_mac);
            }
        }
    };
    within("broker 1 accepts", attempts).await
}

fn encode(frame: &OutgoingFrame, frame_mac: &mut FrameMac) -> Vec<u8> {
    let mut encoded = FrameBody::default();
    frame.write(frame_mac, &mut encoded);
    encoded.into_parts().concat()
}

/// Connects a broker that answers pings and sends none. Returns the bodies that it receives.
async fn passive_broker(one: &Broker, broker: BrokerId) -> Arc<Mutex<Vec<Bytes>>> {
    let mut reader = accept_lane(one, &hello(broker), Lane::Urgent).await;
    let (mut to_one, mut frame_mac) = dial_urgent(one, broker).await;
    let received = Arc::new(Mutex::new(Vec::new()));
    let bodies = received.clone();
    let clocks = KeepaliveClocks::default();
    let answer = OutgoingFrame::keepalive(FrameKind::Keepalive, clocks, &Bytes::new());
    tokio::spawn(async move {
        while let Ok(Some(frame)) = reader.next(|| {}).await {
            bodies.lock().push(frame.body);
            if frame.kind == FrameKind::Ping {
                let _ = to_one.write_all(&encode(&answer, &mut frame_mac)).await;
            }
        }
    });
    received
}

#[tokio::test]
async fn connection_is_closed_if_the_other_lane_cannot_connect() {
    for lane in Lane::ALL {
        let one = Broker::start(PeerSettings {
            lane_connect_timeout: Duration::from_millis(100),
            ..settings(1)
        })
        .await;

        // The listener is closed once it has accepted this lane's connection.
        let mut reader = accept_lane(&one, &hello(2), lane).await;
        let closed = async { while let Ok(Some(_)) = reader.next(|| {}).await {} };
        within("broker 1 closes the connection", closed).await;
    }
}

#[tokio::test]
async fn only_six_neighbors_are_pinged_regularly_but_all_get_a_new_payload() {
    let one = Broker::start(PeerSettings {
        idle_timeout: Duration::from_secs(5),
        ..settings(1)
    })
    .await;
    let mut others = Vec::new();
    for broker in 2..10 {
        others.push(passive_broker(&one, broker).await);
    }
    until("two of eight links are mostly idle", || {
        let mut frames = Vec::from_iter(others.iter().map(|received| received.lock().len()));
        frames.sort_unstable();
        if frames[7] < 10 {
            return false;
        }
        others.iter().for_each(|received| received.lock().clear());
        frames[1] * 2 < frames[2]
    })
    .await;
    assert_eq!(one.peers.live_brokers().len(), 8);
    *one.recorder.payload.lock() = Some(Bytes::from_static(b"ill"));
    let has_payload = |bodies: &[Bytes]| bodies.iter().any(|body| body.ends_with(b"ill"));
    until("all brokers have the payload", || {
        others.iter().all(|received| has_payload(&received.lock()))
    })
    .await;
}

#[tokio::test]
async fn broker_is_pinged_before_it_connects_back() {
    let one = Broker::start(settings(1)).await;
    let mut reader = accept_lane(&one, &hello(2), Lane::Urgent).await;
    let mut kinds = Vec::new();
    for _ in 0..3 {
        let frame = within("a frame arrives", reader.next(|| {})).await;
        kinds.push(frame.expect("it is valid").expect("it is open").kind);
    }
    assert_eq!(kinds[1..], [FrameKind::Ping; 2]);
}

#[tokio::test]
async fn silent_broker_times_out() {
    let one = Broker::start(PeerSettings {
        idle_timeout: Duration::from_secs(2),
        ..settings(1)
    })
    .await;
    let _from_one = accept_lane(&one, &hello(2), Lane::Urgent).await;
    let _to_one = dial_urgent(&one, 2).await;
    one.until_recorded("broker 2 comes up and goes down", |recorder| {
        recorder.ups_and_downs() == [Event::Up(2, Bytes::new()), Event::Down(2)]
    })
    .await;
    assert!(one.peers.silence(2) >= Duration::from_secs(2));
}

#[tokio::test]
async fn broker_that_cannot_be_dialed_goes_down_although_its_frames_arrive() {
    let one = Broker::start(PeerSettings {
        idle_timeout: Duration::from_secs(2),
        ..settings(1)
    })
    .await;
    let from_one = accept_lane(&one, &hello(2), Lane::Urgent).await;
    let (mut to_one, mut frame_mac) = dial_urgent(&one, 2).await;
    one.until_recorded("broker 2 comes up", |recorder| {
        !recorder.ups_and_downs().is_empty()
    })
    .await;

    // The listener is already closed, so broker 1 cannot reopen this connection.
    drop(from_one);
    let ping = OutgoingFrame::keepalive(FrameKind::Ping, KeepaliveClocks::default(), &Bytes::new());
    let goes_down = async {
        while !one.recorder.events().contains(&Event::Down(2)) {
            let _ = to_one.write_all(&encode(&ping, &mut frame_mac)).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    within("broker 2 goes down", goes_down).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_whose_frames_wait_for_a_blocked_reader_stays_up() {
    let idle_timeout = Duration::from_secs(2);
    let impatient = PeerSettings {
        idle_timeout,
        ..settings(1)
    };
    let (one, two) = pair_of(impatient, settings(2)).await;
    let (unblock, gate) = std::sync::mpsc::channel();
    *one.recorder.notification_gate.lock() = Some(gate);
    assert!(two.peers.notify_raw(1, 7, Bytes::new()));
    until("the timeout has passed", || {
        one.peers.silence(2) > idle_timeout
    })
    .await;
    assert!(two.peers.notify_raw(1, 7, Bytes::new()));
    drop(unblock);
    one.until_recorded("both notifications arrive", |recorder| {
        recorder.notifications().len() == 2
    })
    .await;
    assert!(one.peers.is_up(2));
}

#[tokio::test]
async fn reader_frees_its_buffer_while_it_waits_for_a_frame() {
    let reporter = 1;
    let suspects = vec![2, -3];
    let report = SilenceReport { reporter, suspects };
    let bytes = encode(&report.frame(), &mut FrameMac::for_tls());
    let (mut to, from) = tokio::io::duplex(1_000);
    let mut reader = FrameReader::new(from, FrameMac::for_tls(), 1_000);
    let mut partial_frames = 0;
    let mut poll = async |reader: &mut FrameReader<_>| {
        tokio::select! {
            biased;
            frame = reader.next(|| partial_frames += 1) => frame.expect("it is valid"),
            () = std::future::ready(()) => None,
        }
    };
    to.write_all(&bytes[..9]).await.expect("it is open");
    assert!(poll(&mut reader).await.is_none());
    to.write_all(&bytes[9..]).await.expect("it is open");
    let frame = poll(&mut reader).await.expect("the frame is complete");
    assert_eq!(SilenceReport::read(&frame.body), Ok(report));
    assert!(poll(&mut reader).await.is_none());
    assert_eq!((reader.buffer_capacity(), partial_frames), (0, 2));
}
