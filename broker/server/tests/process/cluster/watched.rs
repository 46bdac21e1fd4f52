//! What each broker's metrics say of a cluster that loses a broker and gets it back.

use super::{BROKERS, PARTITIONS, PATIENCE, Rig, TOPIC, free_port, make, topic};
use millrace_client::ClientConfig;
use millrace_client::address::Address;
use millrace_client::connection::Connection;
use millrace_client::wire::messages::MetadataRequest;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

impl Rig {
    /// Where each broker shows its metrics from its next start on.
    pub fn watch(&mut self) -> Vec<u16> {
        let ports: Vec<u16> = (0..BROKERS).map(|_| free_port()).collect();
        for (settings, port) in self.settings.iter_mut().zip(&ports) {
            *settings += &format!("millrace.metrics.listener=127.0.0.1:{port}\n");
        }
        ports
    }
}

/// What a broker answers at that port, with its head; an error is a port that is closed.
pub async fn get(port: u16, path: &str) -> std::io::Result<String> {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    let read = tokio::time::timeout(PATIENCE, socket.read_to_string(&mut answer)).await;
    read.expect("an answer comes")?;
    Ok(answer)
}

/// A broker's metrics as of now.
pub struct Scrape(String);

impl Scrape {
    pub async fn of(port: u16) -> Scrape {
        let answer = get(port, "/metrics").await.expect("the port is open");
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        Scrape(answer)
    }

    /// One series, named as it is written; NaN where there is none, which is equal to nothing.
    pub fn get(&self, series: &str) -> f64 {
        let mut lines = self.0.lines();
        let found = lines.find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        found.map_or(f64::NAN, |value| value.parse().expect("a number"))
    }
}

/// Returns when all of `expected` is so in the sum of these brokers' metrics.
async fn until(what: &str, ports: &[u16], expected: &[(&str, f64)]) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut scrapes = Vec::new();
        for port in ports {
            scrapes.push(Scrape::of(*port).await);
        }
        let sum = |series: &str| scrapes.iter().map(|one| one.get(series)).sum::<f64>();
        let found = expected.iter().map(|(series, _)| (*series, sum(series)));
        let found: Vec<(&str, f64)> = found.collect();
        if found == expected {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "{what}: waited {PATIENCE:?} for {expected:?}, and found {found:?}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Where a broker sends clients.
async fn told_of(port: u16) -> Vec<i32> {
    let address = Address::new("127.0.0.1".to_owned(), port);
    let config = ClientConfig::new(vec![address.clone()]);
    let connection = Connection::open(&address, &config).await.expect("it is up");
    let answer = connection.send(&MetadataRequest::default()).await;
    let mut told: Vec<i32> = answer
        .expect("an answer")
        .brokers
        .iter()
        .map(|broker| broker.node_id.0)
        .collect();
    told.sort_unstable();
    told
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_tell_what_a_lost_broker_leaves_and_that_it_is_back() {
    let mut rig = Rig::new(false);
    let ports = rig.watch();
    let mut brokers = tokio::task::block_in_place(|| rig.start_all());
    let client = rig.client();
    make(
        &client,
        topic(TOPIC, vec![vec![0, 1, 2], vec![1, 2, 0], vec![2, 0, 1]]),
    )
    .await;
    let (all, two) = (f64::from(PARTITIONS), &ports[..2]);
    let whole = [
        ("millrace_partitions{state=\"leader\"}", all),
        ("millrace_under_replicated_partitions", 0.0),
        ("millrace_under_min_isr_partitions", 0.0),
        ("millrace_offline_partitions", 0.0),
        ("millrace_brokers{state=\"up\"}", 9.0),
        ("millrace_brokers{state=\"down\"}", 0.0),
        ("millrace_metadata_leader", 1.0),
        ("millrace_metadata_voters{state=\"up\"}", 9.0),
        ("millrace_metadata_voters{state=\"down\"}", 0.0),
    ];
    until("at first", &ports, &whole).await;
    let before = Scrape::of(ports[0]).await;
    assert_eq!(before.get("millrace_peer_up{broker=\"2\"}"), 1.0);
    assert!(before.get("millrace_peer_round_trip_seconds{broker=\"2\"}") > 0.0);
    assert!(before.get("millrace_peer_sent_bytes_total{broker=\"2\"}") > 0.0);
    assert!(before.get("millrace_metadata_term") >= 1.0);
    let applied = before.get("millrace_metadata_applied_index");
    assert!(applied >= 1.0 && applied <= before.get("millrace_metadata_committed_index"));

    drop(brokers[2].take());
    let lost = [
        ("millrace_partitions{state=\"leader\"}", all),
        ("millrace_under_replicated_partitions", all),
        ("millrace_under_min_isr_partitions", 0.0),
        ("millrace_offline_partitions", 0.0),
        ("millrace_brokers{state=\"down\"}", 2.0),
        ("millrace_metadata_leader", 1.0),
        ("millrace_metadata_voters{state=\"down\"}", 2.0),
        ("millrace_peer_up{broker=\"2\"}", 0.0),
    ];
    until("without one broker", two, &lost).await;
    // Clients are told where it was for a while longer.
    let deadline = Instant::now() + PATIENCE;
    while told_of(rig.clients[0]).await != [0, 1] {
        assert!(Instant::now() < deadline, "it is listed for ever");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let mut elections = 0.0;
    for port in two {
        let scrape = Scrape::of(*port).await;
        elections += scrape.get("millrace_leader_elections_total");
    }
    assert!(elections >= all, "they lead all of them: {elections}");

    drop(brokers[1].take());
    let one = [
        ("millrace_offline_partitions", all),
        ("millrace_under_replicated_partitions", 0.0),
        ("millrace_brokers{state=\"down\"}", 2.0),
        ("millrace_metadata_voters{state=\"down\"}", 2.0),
    ];
    until("alone", &ports[..1], &one).await;
    // It may be the one that is cut off: clients must not stay with it.
    assert_eq!(told_of(rig.clients[0]).await, [0, 1, 2]);

    std::thread::scope(|scope| {
        tokio::task::block_in_place(|| {
            let started = [1, 2].map(|n| {
                (
                    n,
                    scope.spawn({
                        let rig = &rig;
                        move || rig.start(n)
                    }),
                )
            });
            for (n, one) in started {
                brokers[n] = Some(one.join().expect("it starts"));
            }
        });
    });
    until("again", &ports, &whole).await;
}
