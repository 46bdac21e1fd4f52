//! Broker processes that are configured with bootstrap addresses but no voter IDs.

use super::ports::free_port;
use super::server::ServerProcess;
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::{Client, ClientConfig};
use millrace_wire::dynamic_voter::DynamicVoter;
use millrace_wire::meta_properties::{MetaProperties, random_replica_id};
use millrace_wire::uuid::{self, Uuid};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Maximum time to wait for a condition before the test fails.
const TIMEOUT: Duration = Duration::from_secs(90);

pub struct Nodes {
    dirs: Vec<TempDir>,
    settings: Vec<String>,
    /// The ID of each broker's metadata directory, as used in `--initial-controllers`.
    pub directory_ids: Vec<Uuid>,
    pub client_ports: Vec<u16>,
    pub peer_ports: Vec<u16>,
    cluster_id: String,
}

impl Nodes {
    pub fn new(count: usize) -> Nodes {
        let ports = || (0..count).map(|_| free_port()).collect();
        let temp_dir = |_| tempfile::tempdir().expect("create temporary directory");
        Nodes {
            dirs: (0..count).map(temp_dir).collect(),
            settings: vec![String::new(); count],
            directory_ids: (0..count).map(|_| uuid::random()).collect(),
            client_ports: ports(),
            peer_ports: ports(),
            cluster_id: uuid::to_text(uuid::random()),
        }
    }

    /// Sets the broker's configuration, which takes effect at its next start.
    pub fn configure(&mut self, n: usize, roles: &str, bootstrap: &[u16]) {
        let servers = bootstrap.iter().map(|port| format!("127.0.0.1:{port}"));
        let secret = self.dirs[0].path().join("peer.secret");
        std::fs::write(&secret, "no more than a test's secret").expect("write peer secret");
        self.settings[n] = format!(
            "node.id={n}\nprocess.roles={roles}\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:{}{}\n\
             controller.quorum.bootstrap.servers={}\nmillrace.peer.secret.files={}\n",
            self.client_ports[n],
            match roles {
                // A broker-only node binds an ephemeral port and announces it to its peers.
                "broker" => String::new(),
                _ => format!(",CONTROLLER://127.0.0.1:{}", self.peer_ports[n]),
            },
            servers.collect::<Vec<_>>().join(","),
            secret.display()
        );
    }

    pub fn data(&self, n: usize) -> PathBuf {
        self.dirs[n].path().join("data")
    }

    /// Formats the directory like `kafka-storage format`. A non-empty `initial` corresponds to
    /// `--initial-controllers`, an empty one to `--no-initial-controllers`, and `None` to neither
    /// flag.
    pub fn format(&self, n: usize, initial: Option<&[usize]>) {
        let voter = |n: &usize| DynamicVoter {
            id: *n as i32,
            host: "127.0.0.1".to_owned(),
            port: self.peer_ports[*n],
            directory_id: self.directory_ids[*n],
        };
        let meta = MetaProperties {
            cluster_id: self.cluster_id.clone(),
            node_id: n as i32,
            directory_id: uuid::to_text(self.directory_ids[n]),
            metadata_replica: random_replica_id(),
            initial_features: Default::default(),
            initial_controllers: initial.map(|nodes| nodes.iter().map(voter).collect()),
        };
        meta.write(&self.data(n)).expect("format directory");
    }

    /// Simulates a disk replacement by removing the data directory and choosing a new directory ID.
    pub fn replace_disk(&mut self, n: usize) {
        std::fs::remove_dir_all(self.data(n)).expect("remove data directory");
        self.directory_ids[n] = uuid::random();
    }

    /// Copies the broker's subdirectory `from` to `to`.
    pub fn copy(&self, n: usize, from: &str, to: &str) {
        let root = self.dirs[n].path();
        let copied = Command::new("cp")
            .arg("-a")
            .args([root.join(from), root.join(to)])
            .status();
        assert!(copied.expect("run cp").success());
    }

    /// Starts a broker without waiting for it to be ready.
    pub fn spawn(&self, n: usize) -> ServerProcess {
        ServerProcess::spawn(self.dirs[n].path(), &self.settings[n])
    }

    pub fn start(&self, n: usize) -> ServerProcess {
        ServerProcess::start(self.dirs[n].path(), &self.settings[n])
    }

    pub fn start_all(&self) -> Vec<Option<ServerProcess>> {
        std::thread::scope(|scope| {
            let starting: Vec<_> = (0..self.dirs.len())
                .map(|n| scope.spawn(move || self.start(n)))
                .collect();
            starting
                .into_iter()
                .map(|thread| Some(thread.join().expect("start broker")))
                .collect()
        })
    }

    pub fn client(&self) -> Client {
        client(&self.client_ports)
    }

    pub fn client_for(&self, n: usize) -> Client {
        client(&self.client_ports[n..=n])
    }
}

fn client(ports: &[u16]) -> Client {
    let addresses = ports
        .iter()
        .map(|port| Address::new("127.0.0.1".to_owned(), *port));
    let mut config = ClientConfig::new(addresses.collect());
    config.retry_backoff = Duration::from_millis(5);
    config.retry_backoff_max = Duration::from_millis(50);
    Client::new(config)
}

pub async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition().await {
        assert!(
            Instant::now() < deadline,
            "timed out after {TIMEOUT:?} waiting for {description}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the sorted voter IDs of the metadata quorum, or an empty list if the request fails.
pub async fn voters(client: &Client) -> Vec<i32> {
    let quorum = client.describe_quorum().await;
    let voters = quorum.map(|quorum| quorum.voters).unwrap_or_default();
    let mut ids: Vec<i32> = voters.iter().map(|voter| voter.id).collect();
    ids.sort_unstable();
    ids
}

pub async fn create_topic(client: &Client, name: &str, replicas: &[i32]) {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: None,
        replication_factor: None,
        assignment: vec![replicas.to_vec()],
        configs: Vec::new(),
    };
    let results = client.create_topics(&[topic], false).await;
    results
        .expect("CreateTopics response")
        .remove(0)
        .expect("create topic");
}
