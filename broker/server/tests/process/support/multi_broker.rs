//! Runs several brokers as child processes, in directories that persist across restarts.

use super::ports::free_port;
use super::server::ServerProcess;
use bytes::Bytes;
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::consumer::{Consumer, ConsumerConfig, StartPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, ClientConfig, TopicPartition};
use millrace_wire::meta_properties::{MetaProperties, random_replica_id};
use millrace_wire::uuid;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Maximum time to wait for a condition before the test fails.
pub const TIMEOUT: Duration = Duration::from_secs(90);

pub struct Brokers {
    pub dirs: Vec<TempDir>,
    settings: Vec<String>,
    client_ports: Vec<u16>,
    pub cluster_id: String,
}

impl Brokers {
    pub fn new(count: usize) -> Brokers {
        Brokers::with_voters(count, count)
    }

    /// Creates `count` brokers, of which the first `initial_voters` bootstrap the cluster. The
    /// others join it by address.
    pub fn with_voters(count: usize, initial_voters: usize) -> Brokers {
        let client_ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let peer_ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let voters = peer_ports
            .iter()
            .enumerate()
            .take(initial_voters)
            .map(|(n, port)| format!("{n}@127.0.0.1:{port}"))
            .collect::<Vec<_>>()
            .join(",");
        let dirs: Vec<TempDir> = (0..count)
            .map(|_| tempfile::tempdir().expect("create temporary directory"))
            .collect();
        let secret = dirs[0].path().join("peer.secret");
        std::fs::write(&secret, "no more than a test's secret").expect("write peer secret");
        let settings = client_ports.iter().zip(&peer_ports).enumerate();
        let settings = settings.map(|(n, (client, peer))| {
            let quorum = if n < initial_voters { format!("controller.quorum.voters={voters}") } else { format!("controller.quorum.bootstrap.servers=127.0.0.1:{}", peer_ports[0]) };
            format!(
                "node.id={n}\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{peer}\n{quorum}\nmillrace.raft.workers=3\nmillrace.peer.secret.files={}\n",
                secret.display()
            )
        });
        let brokers = Brokers {
            settings: settings.collect(),
            dirs,
            client_ports: client_ports.clone(),
            cluster_id: uuid::to_text(uuid::random()),
        };
        (0..count).for_each(|n| brokers.format(n));
        brokers
    }

    /// Creates a single broker with a second log directory, which [`Brokers::lose_disk`] does not
    /// touch.
    pub fn with_two_directories() -> Brokers {
        let mut brokers = Brokers::new(1);
        let second = brokers.dirs[0].path().join("second");
        let meta = MetaProperties::read(&brokers.data(0))
            .expect("read meta.properties")
            .expect("directory is formatted");
        meta.write(&second).expect("format directory");
        let both = [brokers.data(0), second].map(|path| path.display().to_string());
        let log_dirs = format!("log.dirs={}\n", both.join(","));
        brokers.settings[0].push_str(&log_dirs);
        brokers
    }

    /// Adds lines to the settings of broker `n`.
    pub fn add_settings(&mut self, n: usize, lines: &str) {
        self.settings[n].push_str(lines);
    }

    pub fn client_port(&self, n: usize) -> u16 {
        self.client_ports[n]
    }

    pub fn data(&self, n: usize) -> PathBuf {
        self.dirs[n].path().join("data")
    }

    pub fn format(&self, n: usize) {
        let meta = MetaProperties {
            cluster_id: self.cluster_id.clone(),
            node_id: n as i32,
            directory_id: uuid::to_text(uuid::random()),
            metadata_replica: random_replica_id(),
            initial_features: Default::default(),
            initial_controllers: None,
        };
        meta.write(&self.data(n)).expect("format directory");
    }

    /// Simulates replacing the broker's disk by moving its data directory away. Returns the new
    /// location of the old directory.
    pub fn lose_disk(&self, n: usize) -> PathBuf {
        let old_dir = self.dirs[n].path().join("aside");
        std::fs::rename(self.data(n), &old_dir).expect("move data directory");
        old_dir
    }

    /// Returns all settings of a broker with one log directory, as `name=value`.
    pub fn overrides(&self, n: usize) -> Vec<String> {
        let common = [
            "millrace.metrics.listener=",
            "millrace.control.listener=",
            "millrace.min.free.bytes=0",
            &format!("log.dirs={}", self.data(n).display()),
        ];
        common
            .into_iter()
            .chain(self.settings[n].lines())
            .map(str::to_owned)
            .collect()
    }

    pub fn start(&self, n: usize) -> ServerProcess {
        ServerProcess::start(self.dirs[n].path(), &self.settings[n])
    }

    /// Starts a broker without waiting for it to be ready.
    pub fn spawn(&self, n: usize) -> ServerProcess {
        ServerProcess::spawn(self.dirs[n].path(), &self.settings[n])
    }

    pub fn start_all(&self, nodes: &[usize]) -> Vec<Option<ServerProcess>> {
        let mut started: Vec<_> = self.dirs.iter().map(|_| None).collect();
        let running = std::thread::scope(|scope| {
            let starting: Vec<_> = nodes
                .iter()
                .map(|n| scope.spawn(move || self.start(*n)))
                .collect();
            starting
                .into_iter()
                .map(|thread| thread.join().expect("start broker"))
                .collect::<Vec<_>>()
        });
        for (n, server) in nodes.iter().zip(running) {
            started[*n] = Some(server);
        }
        started
    }

    /// Runs a `millrace` subcommand with broker `n`'s settings file, writing `stdin` to its
    /// standard input.
    pub fn tool(&self, n: usize, tool: &[&str], arguments: &[&str], stdin: &str) -> Output {
        let settings = self.dirs[n].path().join("server.properties");
        let mut child = Command::new(env!("CARGO_BIN_EXE_millrace"))
            .args(tool)
            .arg(&settings)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("spawn millrace");
        let mut input = child.stdin.take().expect("stdin is piped");
        // The tool may exit without reading its input.
        let _ = input.write_all(stdin.as_bytes());
        drop(input);
        child.wait_with_output().expect("wait for the tool to exit")
    }

    pub fn client_for(&self, nodes: &[usize]) -> Client {
        let addresses = nodes
            .iter()
            .map(|n| self.client_ports[*n])
            .map(|port| Address::new("127.0.0.1".to_owned(), port));
        let mut config = ClientConfig::new(addresses.collect());
        config.retry_backoff = Duration::from_millis(5);
        config.retry_backoff_max = Duration::from_millis(50);
        Client::new(config)
    }
}

pub async fn create_topic(
    client: &Client,
    name: &str,
    assignment: &[&[i32]],
    configs: &[(&str, &str)],
) {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: None,
        replication_factor: None,
        assignment: assignment
            .iter()
            .map(|replicas| replicas.to_vec())
            .collect(),
        configs: configs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), Some((*value).to_owned())))
            .collect(),
    };
    let results = client.create_topics(&[topic], false).await;
    results
        .expect("CreateTopics response")
        .remove(0)
        .expect("create topic");
}

/// Produces each number as a record to one partition with acks=all. Every record must be
/// acknowledged.
pub async fn produce(client: &Client, topic: &str, partition: i32, numbers: std::ops::Range<u64>) {
    let producer =
        Producer::new(client.clone(), ProducerConfig::default()).expect("create producer");
    let mut deliveries = Vec::new();
    for number in numbers {
        let mut record = ProducerRecord::new(topic, Bytes::from(number.to_string()));
        record.partition = Some(partition);
        deliveries.push(
            producer
                .send(record)
                .await
                .expect("producer accepts the record"),
        );
    }
    for delivery in deliveries {
        delivery.wait().await.expect("record is acknowledged");
    }
    producer.close().await;
}

/// Asserts that the partition contains the numbers `0..count`, in order.
pub async fn assert_contains_numbers(client: &Client, topic: &str, partition: i32, count: u64) {
    let mut consumer = Consumer::new(client.clone(), ConsumerConfig::default());
    let from = (
        TopicPartition::new(topic, partition),
        StartPosition::Offset(0),
    );
    consumer.assign(vec![from]);
    let mut found: Vec<u64> = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    while (found.len() as u64) < count {
        assert!(
            Instant::now() < deadline,
            "{topic}-{partition}: timed out after {TIMEOUT:?} waiting for {count} records, found \
             {}",
            found.len()
        );
        let records = consumer.poll(Duration::from_millis(100)).await;
        for record in records.unwrap_or_default() {
            let value = record.value.expect("record has a value");
            let number = std::str::from_utf8(&value)
                .ok()
                .and_then(|text| text.parse().ok());
            found.push(number.expect("value is a number"));
        }
    }
    assert_eq!(
        found,
        (0..count).collect::<Vec<u64>>(),
        "{topic}-{partition}"
    );
}

/// Waits until every partition of the topic has at least `replicas` in-sync replicas.
pub async fn wait_in_sync(client: &Client, topic: &str, replicas: usize) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let described = client.describe_topics(&[topic.to_owned()], 100).await;
        let under_replicated = described.map_or(usize::MAX, |topics| {
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let under_replicated =
                partitions.filter(|partition| partition.in_sync.len() < replicas);
            under_replicated.count()
        });
        if under_replicated == 0 {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "{under_replicated} partitions of {topic} are not in sync"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Asserts that the command succeeded and returns its stdout and stderr.
pub fn expect_success(output: &Output) -> String {
    let text = combined_output(output);
    assert!(output.status.success(), "{text}");
    text
}

pub fn expect_failure(output: &Output) -> String {
    let text = combined_output(output);
    assert!(!output.status.success(), "{text}");
    text
}

fn combined_output(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    format!("{out}{err}")
}
