//! Several brokers as processes of their own, in directories that outlive them.

use super::ports::free_port;
use super::server::ServerProcess;
use bytes::Bytes;
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::consumer::{Consumer, ConsumerConfig, Start};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, ClientConfig, TopicPartition};
use millrace_wire::meta_properties::{MetaProperties, draw_replica};
use millrace_wire::uuid;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// What takes longer has failed.
pub const PATIENCE: Duration = Duration::from_secs(90);

pub struct Brokers {
    pub dirs: Vec<TempDir>,
    settings: Vec<String>,
    clients: Vec<u16>,
    pub cluster_id: String,
}

impl Brokers {
    pub fn new(count: usize) -> Brokers {
        let clients: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let peers: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let voters = peers.iter().enumerate();
        let voters = voters.map(|(n, port)| format!("{n}@127.0.0.1:{port}"));
        let voters = voters.collect::<Vec<_>>().join(",");
        let dirs: Vec<TempDir> = (0..count)
            .map(|_| tempfile::tempdir().expect("a folder"))
            .collect();
        let secret = dirs[0].path().join("peer.secret");
        std::fs::write(&secret, "no more than a test's secret").expect("written");
        let settings = clients.iter().zip(&peers).enumerate();
        let settings = settings.map(|(n, (client, peer))| {
            format!(
                "node.id={n}\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n\
                 listeners=PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{peer}\n\
                 controller.quorum.voters={voters}\nmillrace.peer.secret.files={}\n",
                secret.display()
            )
        });
        let brokers = Brokers {
            settings: settings.collect(),
            dirs,
            clients: clients.clone(),
            cluster_id: uuid::to_text(uuid::random()),
        };
        (0..count).for_each(|n| brokers.format(n));
        brokers
    }

    /// One broker, with a second directory that [`Brokers::lose`] leaves alone.
    pub fn with_two_directories() -> Brokers {
        let mut brokers = Brokers::new(1);
        let second = brokers.dirs[0].path().join("second");
        let meta = MetaProperties::read(&brokers.data(0)).expect("it can be read");
        let meta = meta.expect("it is formatted");
        meta.write(&second).expect("formatted");
        let both = [brokers.data(0), second].map(|path| path.display().to_string());
        let log_dirs = format!("log.dirs={}\n", both.join(","));
        brokers.settings[0].push_str(&log_dirs);
        brokers
    }

    pub fn data(&self, n: usize) -> PathBuf {
        self.dirs[n].path().join("data")
    }

    pub fn format(&self, n: usize) {
        let meta = MetaProperties {
            cluster_id: self.cluster_id.clone(),
            node_id: n as i32,
            directory_id: uuid::to_text(uuid::random()),
            metadata_replica: Some(draw_replica()),
            initial_controllers: None,
        };
        meta.write(&self.data(n)).expect("formatted");
    }

    /// Its disk is a new one; the old one is put aside.
    pub fn lose(&self, n: usize) -> PathBuf {
        let aside = self.dirs[n].path().join("aside");
        std::fs::rename(self.data(n), &aside).expect("moved");
        aside
    }

    pub fn start(&self, n: usize) -> ServerProcess {
        ServerProcess::start(self.dirs[n].path(), &self.settings[n])
    }

    /// Does not wait for anything.
    pub fn spawn(&self, n: usize) -> ServerProcess {
        ServerProcess::spawn(self.dirs[n].path(), &self.settings[n])
    }

    pub fn start_all(&self, those: &[usize]) -> Vec<Option<ServerProcess>> {
        let mut started: Vec<_> = self.dirs.iter().map(|_| None).collect();
        let running = std::thread::scope(|scope| {
            let starting: Vec<_> = those
                .iter()
                .map(|n| scope.spawn(move || self.start(*n)))
                .collect();
            let started = starting.into_iter();
            let started = started.map(|one| one.join().expect("it starts"));
            started.collect::<Vec<_>>()
        });
        for (n, server) in those.iter().zip(running) {
            started[*n] = Some(server);
        }
        started
    }

    /// One of the program's tools, on the settings of a broker; what is typed is its input.
    pub fn tool(&self, n: usize, tool: &[&str], arguments: &[&str], typed: &str) -> Output {
        let settings = self.dirs[n].path().join("server.properties");
        let mut child = Command::new(env!("CARGO_BIN_EXE_millrace"))
            .args(tool)
            .arg(&settings)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program runs");
        let mut input = child.stdin.take().expect("it was asked for");
        // It need not read it.
        let _ = input.write_all(typed.as_bytes());
        drop(input);
        child.wait_with_output().expect("it ends")
    }

    pub fn client_of(&self, those: &[usize]) -> Client {
        let addresses = those.iter().map(|n| self.clients[*n]);
        let addresses = addresses.map(|port| Address::new("127.0.0.1".to_owned(), port));
        let mut config = ClientConfig::new(addresses.collect());
        config.retry_backoff = Duration::from_millis(5);
        config.retry_backoff_max = Duration::from_millis(50);
        Client::new(config)
    }
}

pub async fn create(client: &Client, name: &str, assignment: &[&[i32]], configs: &[(&str, &str)]) {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: None,
        replication_factor: None,
        assignment: assignment.iter().map(|one| one.to_vec()).collect(),
        configs: configs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), Some((*value).to_owned())))
            .collect(),
    };
    let made = client.create_topics(&[topic], false).await;
    made.expect("an answer").remove(0).expect("a topic");
}

/// Sends these numbers to one partition with acks=all; all must be acknowledged.
pub async fn produce(client: &Client, topic: &str, partition: i32, numbers: std::ops::Range<u64>) {
    let producer = Producer::new(client.clone(), ProducerConfig::default()).expect("a producer");
    let mut deliveries = Vec::new();
    for number in numbers {
        let mut record = ProducerRecord::new(topic, Bytes::from(number.to_string()));
        record.partition = Some(partition);
        deliveries.push(producer.send(record).await.expect("it is taken"));
    }
    for delivery in deliveries {
        delivery.wait().await.expect("it is acknowledged");
    }
    producer.close().await;
}

/// The numbers in one partition are these, in their order.
pub async fn holds(client: &Client, topic: &str, partition: i32, count: u64) {
    let mut consumer = Consumer::new(client.clone(), ConsumerConfig::default());
    let from = (TopicPartition::new(topic, partition), Start::Offset(0));
    consumer.assign(vec![from]);
    let mut found: Vec<u64> = Vec::new();
    let deadline = Instant::now() + PATIENCE;
    while (found.len() as u64) < count {
        assert!(
            Instant::now() < deadline,
            "{topic}-{partition}: waited {PATIENCE:?} for {count} records, and found {}",
            found.len()
        );
        let records = consumer.poll(Duration::from_millis(100)).await;
        for record in records.unwrap_or_default() {
            let value = record.value.expect("a value");
            let number = std::str::from_utf8(&value)
                .ok()
                .and_then(|text| text.parse().ok());
            found.push(number.expect("a number"));
        }
    }
    assert_eq!(
        found,
        (0..count).collect::<Vec<u64>>(),
        "{topic}-{partition}"
    );
}

/// Returns when this many replicas of each partition are in sync.
pub async fn in_sync(client: &Client, topic: &str, replicas: usize) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let described = client.describe_topics(&[topic.to_owned()], 100).await;
        let lacking = described.map_or(usize::MAX, |topics| {
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let lacking = partitions.filter(|partition| partition.in_sync.len() < replicas);
            lacking.count()
        });
        if lacking == 0 {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "{lacking} partitions of {topic} are not in sync"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Everything that was said, on success.
pub fn succeeded(output: &Output) -> String {
    let said = said(output);
    assert!(output.status.success(), "{said}");
    said
}

pub fn failed(output: &Output) -> String {
    let said = said(output);
    assert!(!output.status.success(), "{said}");
    said
}

fn said(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    format!("{out}{err}")
}
