//! Cluster metrics while a broker fails and recovers.

use super::{BROKERS, Harness, PARTITIONS, TIMEOUT, TOPIC, create_topic, free_port, new_topic};
use millrace_client::ClientConfig;
use millrace_client::address::Address;
use millrace_client::connection::Connection;
use millrace_client::wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use millrace_client::wire::messages::{IncrementalAlterConfigsRequest, MetadataRequest};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

impl Harness {
    /// Enables each broker's metrics listener from its next start, and returns the ports.
    pub fn enable_metrics(&mut self) -> Vec<u16> {
        let ports: Vec<u16> = (0..BROKERS).map(|_| free_port()).collect();
        for (settings, port) in self.settings.iter_mut().zip(&ports) {
            *settings += &format!("millrace.metrics.listener=127.0.0.1:{port}\n");
        }
        ports
    }
}

/// Sends an HTTP GET and returns the raw response, including headers. An error means that the port
/// is closed.
pub async fn get(port: u16, path: &str) -> std::io::Result<String> {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    let read = tokio::time::timeout(TIMEOUT, socket.read_to_string(&mut response)).await;
    read.expect("the broker responds in time")?;
    Ok(response)
}

/// One scrape of a broker's metrics.
pub struct Scrape(String);

impl Scrape {
    pub async fn fetch(port: u16) -> Scrape {
        let response = get(port, "/metrics").await.expect("the port is open");
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        Scrape(response)
    }

    /// Returns the value of one series, whose name includes its labels. Returns NaN if the series
    /// is missing, so that comparisons fail.
    pub fn get(&self, series: &str) -> f64 {
        let found = self
            .0
            .lines()
            .find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        found.map_or(f64::NAN, |value| {
            value.parse().expect("numeric sample value")
        })
    }
}

/// Waits until each series, summed over these brokers, has its expected value.
async fn wait_for_metrics(phase: &str, ports: &[u16], expected: &[(&str, f64)]) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let mut scrapes = Vec::new();
        for port in ports {
            scrapes.push(Scrape::fetch(*port).await);
        }
        let sum = |series: &str| scrapes.iter().map(|scrape| scrape.get(series)).sum::<f64>();
        let found: Vec<(&str, f64)> = expected
            .iter()
            .map(|(series, _)| (*series, sum(series)))
            .collect();
        if found == expected {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "{phase}: timed out after {TIMEOUT:?} waiting for {expected:?}, found {found:?}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the broker IDs in a broker's Metadata response.
async fn advertised_brokers(port: u16) -> Vec<i32> {
    let address = Address::new("127.0.0.1".to_owned(), port);
    let config = ClientConfig::new(vec![address.clone()]);
    let connection = Connection::open(&address, &config)
        .await
        .expect("connect to broker");
    let response = connection.send(&MetadataRequest::default()).await;
    let mut ids: Vec<i32> = response
        .expect("Metadata response")
        .brokers
        .iter()
        .map(|broker| broker.node_id.0)
        .collect();
    ids.sort_unstable();
    ids
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_reflect_broker_failure_and_recovery() {
    let mut harness = Harness::new(false);
    let ports = harness.enable_metrics();
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    create_topic(
        &client,
        new_topic(TOPIC, vec![vec![0, 1, 2], vec![1, 2, 0], vec![2, 0, 1]]),
    )
    .await;
    let all = f64::from(PARTITIONS);
    let survivors = &ports[..2];
    let healthy = [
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
    wait_for_metrics("initially", &ports, &healthy).await;
    let before = Scrape::fetch(ports[0]).await;
    assert_eq!(before.get("millrace_peer_up{broker=\"2\"}"), 1.0);
    assert!(before.get("millrace_peer_round_trip_seconds{broker=\"2\"}") > 0.0);
    assert!(before.get("millrace_peer_sent_bytes_total{broker=\"2\"}") > 0.0);
    assert!(before.get("millrace_metadata_term") >= 1.0);
    let applied = before.get("millrace_metadata_applied_index");
    assert!(applied >= 1.0 && applied <= before.get("millrace_metadata_committed_index"));

    drop(brokers[2].take());
    let one_down = [
        ("millrace_partitions{state=\"leader\"}", all),
        ("millrace_under_replicated_partitions", all),
        ("millrace_under_min_isr_partitions", 0.0),
        ("millrace_offline_partitions", 0.0),
        ("millrace_brokers{state=\"down\"}", 2.0),
        ("millrace_metadata_leader", 1.0),
        ("millrace_metadata_voters{state=\"down\"}", 2.0),
        ("millrace_peer_up{broker=\"2\"}", 0.0),
    ];
    wait_for_metrics("with one broker down", survivors, &one_down).await;
    // The dead broker stays in Metadata responses for a while.
    let deadline = Instant::now() + TIMEOUT;
    while advertised_brokers(harness.client_ports[0]).await != [0, 1] {
        assert!(
            Instant::now() < deadline,
            "the dead broker is still advertised"
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let mut elections = 0.0;
    for port in survivors {
        let scrape = Scrape::fetch(*port).await;
        elections += scrape.get("millrace_leader_elections_total");
    }
    assert!(
        elections >= all,
        "the survivors won an election for every partition: {elections}"
    );

    drop(brokers[1].take());
    let two_down = [
        ("millrace_offline_partitions", all),
        ("millrace_under_replicated_partitions", 0.0),
        ("millrace_brokers{state=\"down\"}", 2.0),
        ("millrace_metadata_voters{state=\"down\"}", 2.0),
    ];
    wait_for_metrics("with two brokers down", &ports[..1], &two_down).await;
    // The last broker may be the one that is partitioned, so it advertises all brokers to let
    // clients move on.
    assert_eq!(advertised_brokers(harness.client_ports[0]).await, [0, 1, 2]);

    std::thread::scope(|scope| {
        tokio::task::block_in_place(|| {
            let started = [1, 2].map(|n| {
                (
                    n,
                    scope.spawn({
                        let harness = &harness;
                        move || harness.start(n)
                    }),
                )
            });
            for (n, one) in started {
                brokers[n] = Some(one.join().expect("start broker"));
            }
        });
    });
    wait_for_metrics("after recovery", &ports, &healthy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_barrier_that_times_out_keeps_its_slot_until_its_command_ends() {
    let mut harness = Harness::new(false);
    let ports = harness.enable_metrics();
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    brokers.truncate(1);
    wait_for_metrics(
        "without a quorum",
        &ports[..1],
        &[("millrace_metadata_leader", 0.0)],
    )
    .await;
    let address = Address::new("127.0.0.1", harness.client_ports[0]);
    let config = ClientConfig::new(vec![address.clone()]);
    let connection = Connection::open(&address, &config).await.expect("connect");
    let all_brokers = AlterConfigsResource::default().with_resource_type(4);
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![all_brokers])
        .with_validate_only(true);
    connection.send(&request).await.expect("a response");
    let held = r#"millrace_pool_held{pool="metadata_barriers",principal="Address:127.0.0.1"}"#;
    assert_eq!(Scrape::fetch(ports[0]).await.get(held), 1.0);
}
