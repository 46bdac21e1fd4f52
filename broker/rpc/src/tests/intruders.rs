//! Tests of hostile and misdirected clients on the inter-broker port.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::cluster::*;
use crate::PeerSettings;

/// Reads until the connection closes. Errors are ignored, because it may be reset.
async fn until_closed(stream: &mut TcpStream) -> Vec<u8> {
    let mut received = Vec::new();
    let _ = within(
        "the broker closes the connection",
        stream.read_to_end(&mut received),
    )
    .await;
    received
}

#[tokio::test]
async fn non_broker_client_is_disconnected_without_a_response() {
    let one = Broker::start(settings(1)).await;
    let api_versions = b"\0\0\0\x0f\0\x12\0\x03\0\0\0\x01\0\x05kafka";
    let endless_part = b"MLRC\0\x04\0\x04\xff\xff\xff\xff";
    for bytes in [
        &api_versions[..],
        b"GET / HTTP/1.1\r\n\r\n",
        &[0xff; 1000],
        endless_part,
    ] {
        let mut stream = TcpStream::connect(one.addr).await.expect("it listens");
        stream.write_all(bytes).await.expect("it listens");
        assert_eq!(until_closed(&mut stream).await, b"");
    }
}

#[tokio::test]
async fn silent_client_is_disconnected() {
    let one = Broker::start(PeerSettings {
        idle_timeout: Duration::from_millis(300),
        ..settings(1)
    })
    .await;
    let mut silent = TcpStream::connect(one.addr).await.expect("it listens");
    assert_eq!(until_closed(&mut silent).await, b"");
    let mut partial = TcpStream::connect(one.addr).await.expect("it listens");
    partial.write_all(b"MLRC\0\x01").await.expect("it listens");
    assert_eq!(until_closed(&mut partial).await, b"");
}

/// A proxy between two brokers that records what the dialer sends.
struct Tap {
    at: std::net::SocketAddr,
    recorded: Arc<Mutex<Vec<Arc<Mutex<Vec<u8>>>>>>,
    /// When set, the next chunk from the dialer is corrupted.
    corrupt_next: Arc<std::sync::atomic::AtomicBool>,
}

impl Tap {
    async fn on(target: std::net::SocketAddr) -> Tap {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let at = listener.local_addr().expect("it is bound");
        let recorded: Arc<Mutex<Vec<Arc<Mutex<Vec<u8>>>>>> = Arc::default();
        let corrupt_next = Arc::new(std::sync::atomic::AtomicBool::new(false));
        let all = recorded.clone();
        let corrupt_flag = corrupt_next.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok(to) = TcpStream::connect(target).await else {
                    continue;
                };
                let record = Arc::new(Mutex::new(Vec::new()));
                all.lock().push(record.clone());
                tokio::spawn(pass(stream, to, record, corrupt_flag.clone()));
            }
        });
        Tap {
            at,
            recorded,
            corrupt_next,
        }
    }
}

async fn pass(
    mut left: TcpStream,
    mut right: TcpStream,
    record: Arc<Mutex<Vec<u8>>>,
    corrupt_next: Arc<std::sync::atomic::AtomicBool>,
) {
    let mut forward = [0; 4096];
    let mut back = [0; 4096];
    loop {
        tokio::select! {
            read = left.read(&mut forward) => {
                let Ok(count @ 1..) = read else { return };
                if corrupt_next.swap(false, std::sync::atomic::Ordering::SeqCst) {
                    forward[count - 1] ^= 0x10;
                }
                record.lock().extend(&forward[..count]);
                if right.write_all(&forward[..count]).await.is_err() {
                    return;
                }
            }
            read = right.read(&mut back) => {
                let Ok(count @ 1..) = read else { return };
                if left.write_all(&back[..count]).await.is_err() {
                    return;
                }
            }
        }
    }
}

#[tokio::test]
async fn replayed_connection_delivers_nothing() {
    let one = Broker::start(settings(1)).await;
    let two = Broker::start(settings(2)).await;
    let tap = Tap::on(two.addr).await;
    one.set_peers(&[(2, tap.at)]);
    two.set_peers(&[(1, one.addr)]);
    one.until_up(2).await;
    assert!(one.peers.notify_raw(2, 1, Bytes::from_static(b"pay")));
    two.until_recorded("the notification arrives", |it| {
        it.notifications().len() == 1
    })
    .await;
    drop(one);
    until("broker 1 is down", || !two.peers.is_up(1)).await;

    let records = tap.recorded.lock().clone();
    assert!(records.len() >= 2, "both lanes were recorded");
    for record in records {
        let bytes = record.lock().clone();
        let mut stream = TcpStream::connect(two.addr).await.expect("it listens");
        let _ = stream.write_all(&bytes).await;
        // The broker only responds with a version and a nonce, which reveal nothing.
        assert!(until_closed(&mut stream).await.len() <= 4 + 5 + 4 + 32);
    }
    assert_eq!(two.recorder.notifications().len(), 1);
    assert_eq!(two.recorder.ups_and_downs().len(), 2);
}

#[tokio::test]
async fn corrupted_frame_causes_a_reconnect() {
    let one = Broker::start(settings(1)).await;
    let two = Broker::start(settings(2)).await;
    let tap = Tap::on(two.addr).await;
    one.set_peers(&[(2, tap.at)]);
    two.set_peers(&[(1, one.addr)]);
    two.until_up(1).await;
    one.until_up(2).await;
    let connections = || tap.recorded.lock().len();
    let before = connections();
    tap.corrupt_next
        .store(true, std::sync::atomic::Ordering::SeqCst);
    until("the broker reconnects", || connections() > before).await;
    two.until_up(1).await;
    one.until_up(2).await;
}
