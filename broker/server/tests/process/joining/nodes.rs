//! Brokers as processes of their own that are told addresses of others, and no ids.

use super::ports::free_port;
use super::server::ServerProcess;
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::{Client, ClientConfig};
use millrace_wire::dynamic_voter::DynamicVoter;
use millrace_wire::meta_properties::{MetaProperties, draw_replica};
use millrace_wire::uuid::{self, Uuid};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// What takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(90);

pub struct Nodes {
    dirs: Vec<TempDir>,
    settings: Vec<String>,
    /// Of the metadata of each, as `--initial-controllers` names it.
    pub directories: Vec<Uuid>,
    pub clients: Vec<u16>,
    pub peers: Vec<u16>,
    cluster_id: String,
}

impl Nodes {
    pub fn new(count: usize) -> Nodes {
        let ports = || (0..count).map(|_| free_port()).collect();
        let folder = |_| tempfile::tempdir().expect("a folder");
        Nodes {
            dirs: (0..count).map(folder).collect(),
            settings: vec![String::new(); count],
            directories: (0..count).map(|_| uuid::random()).collect(),
            clients: ports(),
            peers: ports(),
            cluster_id: uuid::to_text(uuid::random()),
        }
    }

    /// From its next start on.
    pub fn configure(&mut self, n: usize, roles: &str, bootstrap: &[u16]) {
        let servers = bootstrap.iter().map(|port| format!("127.0.0.1:{port}"));
        let secret = self.dirs[0].path().join("peer.secret");
        std::fs::write(&secret, "no more than a test's secret").expect("written");
        self.settings[n] = format!(
            "node.id={n}\nprocess.roles={roles}\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:{}{}\n\
             controller.quorum.bootstrap.servers={}\nmillrace.peer.secret.files={}\n",
            self.clients[n],
            match roles {
                // It takes any port, and tells the others.
                "broker" => String::new(),
                _ => format!(",CONTROLLER://127.0.0.1:{}", self.peers[n]),
            },
            servers.collect::<Vec<_>>().join(","),
            secret.display()
        );
    }

    pub fn data(&self, n: usize) -> PathBuf {
        self.dirs[n].path().join("data")
    }

    /// As `kafka-storage format` does: with `--initial-controllers`, which are none with `--no-initial-controllers`, or without a word.
    pub fn format(&self, n: usize, initial: Option<&[usize]>) {
        let voter = |n: &usize| DynamicVoter {
            id: *n as i32,
            host: "127.0.0.1".to_owned(),
            port: self.peers[*n],
            directory_id: self.directories[*n],
        };
        let meta = MetaProperties {
            cluster_id: self.cluster_id.clone(),
            node_id: n as i32,
            directory_id: uuid::to_text(self.directories[n]),
            metadata_replica: Some(draw_replica()),
            initial_controllers: initial.map(|those| those.iter().map(voter).collect()),
        };
        meta.write(&self.data(n)).expect("formatted");
    }

    /// Its disk is a new one.
    pub fn clear(&mut self, n: usize) {
        std::fs::remove_dir_all(self.data(n)).expect("removed");
        self.directories[n] = uuid::random();
    }

    /// Puts a copy of one of its folders in the place of another one.
    pub fn copy(&self, n: usize, from: &str, to: &str) {
        let root = self.dirs[n].path();
        let copied = Command::new("cp")
            .arg("-a")
            .args([root.join(from), root.join(to)])
            .status();
        assert!(copied.expect("it runs").success());
    }

    /// Does not wait for anything.
    pub fn spawn(&self, n: usize) -> ServerProcess {
        ServerProcess::spawn(self.dirs[n].path(), &self.settings[n])
    }

    pub fn start(&self, n: usize) -> ServerProcess {
        ServerProcess::start(self.dirs[n].path(), &self.settings[n])
    }

    pub fn start_all(&self) -> Vec<Option<ServerProcess>> {
        std::thread::scope(|scope| {
            let starting = (0..self.dirs.len()).map(|n| scope.spawn(move || self.start(n)));
            let starting: Vec<_> = starting.collect();
            let started = starting.into_iter();
            started
                .map(|one| Some(one.join().expect("it starts")))
                .collect()
        })
    }

    pub fn client(&self) -> Client {
        client(&self.clients)
    }

    pub fn client_of(&self, n: usize) -> Client {
        client(&self.clients[n..=n])
    }
}

fn client(ports: &[u16]) -> Client {
    let addresses = ports.iter();
    let addresses = addresses.map(|port| Address::new("127.0.0.1".to_owned(), *port));
    let mut config = ClientConfig::new(addresses.collect());
    config.retry_backoff = Duration::from_millis(5);
    config.retry_backoff_max = Duration::from_millis(50);
    Client::new(config)
}

pub async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so().await {
        assert!(
            Instant::now() < deadline,
            "waited {PATIENCE:?} until {what}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Who votes on the metadata; nobody when it cannot be said.
pub async fn voters(client: &Client) -> Vec<i32> {
    let quorum = client.describe_quorum().await;
    let voters = quorum.map(|quorum| quorum.voters).unwrap_or_default();
    let mut ids: Vec<i32> = voters.iter().map(|voter| voter.id).collect();
    ids.sort_unstable();
    ids
}

pub async fn create(client: &Client, name: &str, replicas: &[i32]) {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: None,
        replication_factor: None,
        assignment: vec![replicas.to_vec()],
        configs: Vec::new(),
    };
    let made = client.create_topics(&[topic], false).await;
    made.expect("an answer").remove(0).expect("a topic");
}
