//! `/healthz` fails for a stuck thread, and for nothing that other clients can do.

use super::harness::{Client, get, start, wait_until};
use millrace_common::ports::Ack;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::sync::mpsc::channel;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};

/// Far below the 30 s after which the server closes an idle connection.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends a probe on `socket` and returns the response, without using the async runtime.
fn probe(mut socket: std::net::TcpStream) -> String {
    socket.set_nonblocking(false).expect("blocking mode");
    socket
        .set_read_timeout(Some(PROBE_TIMEOUT))
        .expect("set a timeout");
    socket
        .write_all(b"GET /healthz HTTP/1.0\r\n\r\n")
        .expect("send the probe");
    let mut response = String::new();
    socket
        .read_to_string(&mut response)
        .expect("the probe gets a response");
    response
}

fn connect(address: Option<SocketAddr>) -> std::net::TcpStream {
    std::net::TcpStream::connect(address.expect("the port is enabled")).expect("connect")
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_slow_and_scraping_connections_do_not_starve_probes() {
    let (server, _directory) = start(&[]).await;
    let address = server.admin.metrics_address;
    let target = address.expect("the port is enabled");
    let kubelet = TcpSocket::new_v4().expect("a socket");
    kubelet.bind(([127, 0, 0, 2], 0).into()).expect("bind");
    let kubelet = kubelet.connect(target).await.expect("connect");
    let scrapes = "GET /metrics HTTP/1.1\r\nhost: test\r\n\r\n".repeat(100);
    let mut open = Vec::new();
    for request in ["", "GET /healthz HT", &scrapes] {
        for _ in 0..100 {
            let mut socket = TcpStream::connect(target).await.expect("connect");
            socket.write_all(request.as_bytes()).await.expect("write");
            open.push(socket);
        }
        assert!(probe(connect(address)).ends_with("ok\n"));
    }
    let oldest = probe(kubelet.into_std().expect("a socket"));
    assert!(oldest.ends_with("ok\n"), "another address was evicted");
    drop(open);
    server.stop().await;
}

/// The test's only thread is the broker's client runtime, and `probe` blocks it.
#[tokio::test]
async fn blocked_client_runtime_fails_the_probe_only_after_the_timeout() {
    let (server, _directory) = start(&["millrace.liveness.timeout.ms=3000"]).await;
    let address = server.admin.metrics_address;
    assert!(probe(connect(address)).ends_with("ok\n"));
    let deadline = std::time::Instant::now() + PROBE_TIMEOUT;
    while !probe(connect(address)).contains("thread 'clients' has made no progress") {
        assert!(
            std::time::Instant::now() < deadline,
            "the probe still passes"
        );
        std::thread::sleep(Duration::from_millis(50));
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stuck_raft_worker_fails_the_probe_but_idle_one_does_not() {
    // Between ticks, the metadata worker is idle for longer than the timeout.
    let settings = [
        "millrace.liveness.timeout.ms=1000",
        "millrace.raft.tick.ms=10000",
    ];
    let (server, _directory) = start(&settings).await;
    let address = server.admin.metrics_address;
    let mut client = Client::connect(&server).await;
    client.create_topic("t").await;
    client.produce("t", 1).await;
    let partition = server.broker.replicas.engine().partitions().remove(0);
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.push(1_000, None, Some(b"value"));
    let batch = batch.build().expect("a valid batch");
    // The callback runs on the raft worker.
    let (release, released) = channel::<()>();
    partition.append_with_callback(batch, 1_000, Ack::Committed { voters: 1 }, move |_| {
        let _ = released.recv();
    });
    wait_until("the probe to name the worker", async || {
        let (status, body) = get(address, "/healthz").await;
        status == 503 && body.contains("thread 'raft-")
    })
    .await;
    drop((release, partition));
    wait_until("the probe to pass", async || {
        get(address, "/healthz").await.0 == 200
    })
    .await;
    server.stop().await;
}
