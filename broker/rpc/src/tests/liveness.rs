//! Tests of keepalives and timeouts over sockets.

use std::time::Duration;

use bytes::Bytes;
use tokio::net::{TcpListener, TcpStream};

use super::cluster::*;
use crate::frame::{FrameBody, SilenceReport};
use crate::handshake::{accept, dial};
use crate::hello::{DialTarget, Hello};
use crate::mac::FrameMac;
use crate::reader::FrameReader;
use crate::{BrokerId, FrameKind, Lane, PeerSettings};

/// Starts brokers that suspect each other after 25 keepalives, so that links soon become idle.
async fn mesh(size: BrokerId) -> Vec<Broker> {
    let mut brokers = Vec::new();
    for id in 0..size {
        let settings = PeerSettings {
            keepalive_interval: Duration::from_millis(40),
            idle_timeout: Duration::from_secs(4),
            ..settings(id)
        };
        brokers.push(Broker::start(settings).await);
    }
    let addresses = Vec::from_iter(brokers.iter().map(|broker| (broker.id, broker.addr)));
    for broker in &brokers {
        broker.set_peers(&addresses);
    }
    let is_connected = |broker: &Broker| broker.peers.live_brokers().len() + 1 == brokers.len();
    until("all are connected", || brokers.iter().all(is_connected)).await;
    brokers
}

fn sent_frames(broker: &Broker) -> Vec<u64> {
    Vec::from_iter(broker.peers.stats().iter().map(|peer| peer.sent_frames))
}

#[tokio::test]
async fn only_six_neighbors_get_regular_keepalives() {
    let brokers = mesh(12).await;
    let mut before = sent_frames(&brokers[0]);
    until("five of eleven links are mostly idle", || {
        let now = sent_frames(&brokers[0]);
        let mut sent = Vec::from_iter(now.iter().zip(&before).map(|(now, before)| now - before));
        sent.sort_unstable();
        if sent[10] < 40 {
            return false;
        }
        before = now;
        sent[4] * 2 < sent[5]
    })
    .await;
    *brokers[0].recorder.payload.lock() = Some(Bytes::from_static(b"ill"));
    let changed = Event::Keepalive(0, Bytes::from_static(b"ill"));
    for broker in &brokers[1..] {
        let has_payload = |recorder: &Recorder| recorder.events().contains(&changed);
        broker
            .until_recorded("the payload arrives", has_payload)
            .await;
    }
}

fn hello_of_two(answers_pings: bool, target: Option<DialTarget>) -> Hello {
    Hello {
        cluster_id: CLUSTER.to_owned(),
        broker: 2,
        instance: 77,
        broker_info: Bytes::new(),
        advertised_address: None,
        answers_pings,
        target,
    }
}

/// Acts as broker 2, and returns the urgent connection that `one` dials.
async fn accept_urgent(one: &Broker, answers_pings: bool) -> FrameReader<TcpStream> {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    one.set_peers(&[(2, listener.local_addr().expect("it is bound"))]);
    let (secrets, hello) = (secrets(&[1]), hello_of_two(answers_pings, None));
    loop {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let Ok(dialer) = accept(&mut stream, None, &secrets).await else {
            continue;
        };
        if dialer
            .hello
            .target
            .is_some_and(|target| target.lane == Lane::Urgent)
            && let Ok(frame_mac) = dialer.accept(&mut stream, &hello).await
        {
            return FrameReader::new(stream, frame_mac, 1 << 20);
        }
    }
}

#[tokio::test]
async fn pings_are_sent_only_to_a_broker_that_declares_them() {
    for (answers_pings, expected) in [(false, FrameKind::Keepalive), (true, FrameKind::Ping)] {
        let one = Broker::start(settings(1)).await;
        let mut reader = within("broker 1 dials", accept_urgent(&one, answers_pings)).await;
        let mut kinds = Vec::new();
        for _ in 0..3 {
            let frame = within("a frame arrives", reader.next(|| {})).await;
            kinds.push(frame.expect("it is valid").expect("it is open").kind);
        }
        assert_eq!(kinds[1..], [expected; 2]);
    }
}

#[tokio::test]
async fn silent_broker_times_out() {
    let one = Broker::start(PeerSettings {
        idle_timeout: Duration::from_secs(2),
        ..settings(1)
    })
    .await;
    let _from_one = within("broker 1 dials", accept_urgent(&one, true)).await;
    let (target_broker, lane) = (1, Lane::Urgent);
    let hello = hello_of_two(
        true,
        Some(DialTarget {
            target_broker,
            lane,
        }),
    );
    let mut to_one = TcpStream::connect(one.addr).await.expect("it listens");
    let dialed = dial(&mut to_one, None, secrets(&[1]).at(0), &hello).await;
    dialed.expect("the handshake succeeds");
    one.until_recorded("broker 2 comes up and goes down", |recorder| {
        recorder.ups_and_downs() == [Event::Up(2, Bytes::new()), Event::Down(2)]
    })
    .await;
    assert!(one.peers.silence(2) >= Duration::from_secs(2));
}

#[tokio::test]
async fn reader_frees_its_buffer_while_it_waits_for_a_frame() {
    use tokio::io::AsyncWriteExt as _;
    let (reporter, suspects) = (1, vec![2, -3]);
    let report = SilenceReport { reporter, suspects };
    let mut encoded = FrameBody::default();
    report.frame().write(&mut FrameMac::for_tls(), &mut encoded);
    let bytes = encoded.into_parts().concat();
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
