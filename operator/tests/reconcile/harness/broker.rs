//! A real broker in this process, which stands in for all brokers of a KafkaCluster. It has ID 1.
//! A test of reassignments can start a second one, with ID 2.

use millrace_client::address::Address;
use millrace_client::uuid;
use millrace_client::wire::ApiKey;
use millrace_client::wire::meta_properties::{MetaProperties, random_replica_id};
use millrace_server::test_util::ports::free_port;
use millrace_server::test_util::start_server;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

const DEFAULT_SETTINGS: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// The broker has its own runtime, because it needs a running clock. It stops on drop.
pub struct Broker {
    pub address: Address,
    /// Returns how many requests of an API the broker has answered since it started.
    pub count_requests: Box<dyn Fn(ApiKey) -> u64 + Send + Sync>,
    /// Holds the log directory `data`, and the peer secret.
    directory: TempDir,
    /// The port of the inter-broker listener, if this broker is the controller of a pair.
    controller_port: Option<u16>,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl Broker {
    pub fn start() -> Broker {
        let mut broker = Broker::new(None);
        broker.restart(Vec::new());
        broker
    }

    /// Starts a cluster of two brokers with these `name=value` settings. The first broker is the
    /// only controller.
    pub fn start_pair(settings: &[&str]) -> [Broker; 2] {
        let cluster_id = uuid::to_text(uuid::random());
        let port = free_port();
        [(1, "broker,controller"), (2, "broker")].map(|(node_id, roles)| {
            let mut broker = Broker::new((node_id == 1).then_some(port));
            let meta = MetaProperties {
                cluster_id: cluster_id.clone(),
                node_id,
                directory_id: uuid::to_text(uuid::random()),
                metadata_replica: random_replica_id(),
                initial_features: Default::default(),
                initial_controllers: None,
            };
            meta.write(&broker.log_directory())
                .expect("the log directory is formatted");
            let secret = broker.directory.path().join("peer.secret");
            std::fs::write(&secret, "no more than a test's secret").expect("a secret file");
            let mut all = vec![
                format!("node.id={node_id}"),
                format!("process.roles={roles}"),
                "controller.listener.names=CONTROLLER".to_owned(),
                format!("controller.quorum.voters=1@127.0.0.1:{port}"),
                format!("millrace.peer.secret.files={}", secret.display()),
            ];
            all.extend(settings.iter().map(|setting| setting.to_string()));
            broker.restart(all);
            broker
        })
    }

    fn new(controller_port: Option<u16>) -> Broker {
        Broker {
            address: Address::new("127.0.0.1", 0),
            count_requests: Box::new(|_| 0),
            directory: tempfile::tempdir().expect("a temporary directory"),
            controller_port,
            stop: CancellationToken::new(),
            thread: None,
        }
    }

    fn log_directory(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    pub fn restart(&mut self, mut settings: Vec<String>) {
        self.shut_down();
        self.stop = CancellationToken::new();
        let stopped = self.stop.clone().cancelled_owned();
        settings.splice(..0, DEFAULT_SETTINGS.map(str::to_owned));
        let mut listeners = format!("listeners=PLAINTEXT://{}", self.address);
        if let Some(port) = self.controller_port {
            listeners += &format!(",CONTROLLER://127.0.0.1:{port}");
        }
        settings.insert(0, listeners);
        let directory = self.log_directory();
        let (sender, started) = mpsc::channel();
        self.thread = Some(thread::spawn(move || {
            Runtime::new().expect("a runtime").block_on(async {
                let server = start_server(&directory, &settings).await;
                let port = server.addresses[0].1.port();
                let metrics = server.broker.metrics.clone();
                assert!(sender.send((port, metrics)).is_ok(), "no receiver");
                stopped.await;
                server.stop().await;
            });
        }));
        let (port, metrics) = started.recv().expect("the broker starts");
        self.address = Address::new("127.0.0.1", port);
        self.count_requests = Box::new(move |api| {
            let snapshot = metrics.requests.read(api).expect("a known API");
            snapshot.latency.count()
        });
    }

    fn shut_down(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            thread.join().expect("the broker stops");
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.shut_down();
    }
}
