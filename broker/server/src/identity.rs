//! The broker's identity, read from `meta.properties` in its log directories: the cluster ID, the
//! node ID and the initial controllers.
//!
//! **Invariant:** a broker whose settings name other controllers never bootstraps a cluster of its
//! own. Its directories must be formatted first.

use millrace_common::ports::PeerId;
use millrace_config::{BrokerConfig, HostPort};
use millrace_wire::meta_properties::{self, FILE, MetaProperties};
use millrace_wire::uuid::{self, Uuid};
use std::collections::BTreeMap;
use std::path::Path;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerIdentity {
    pub cluster_id: String,
    pub node_id: i32,
    /// The ID of the first log directory, which holds the metadata.
    pub metadata_directory_id: Uuid,
    /// The raft peer ID of the metadata replica in the first log directory. It is never 0, and
    /// changes each time the directory is formatted.
    pub metadata_replica: PeerId,
    /// The initial voters of the metadata quorum, with unique IDs. Empty if this node has to learn
    /// them from other brokers.
    pub initial_controllers: Vec<InitialController>,
    /// The feature levels that were given to `format`.
    pub initial_features: BTreeMap<String, i16>,
}

/// One of the initial voters of the metadata quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialController {
    pub id: i32,
    /// For this node's own entry, the host may be empty or a wildcard, and the port is 0 on a
    /// standalone broker, because no other broker dials it.
    pub host: String,
    pub port: u16,
    /// The ID of its metadata directory, if that was given to `format`.
    pub directory_id: Option<Uuid>,
}

#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("{path}: {error}")]
    Io { path: String, error: std::io::Error },
    #[error(transparent)]
    MetaProperties(#[from] meta_properties::Error),
    #[error("{path} belongs to node {found}, but node.id is {node_id}")]
    NodeIdMismatch {
        path: String,
        found: i32,
        node_id: i32,
    },
    #[error(
        "{path} belongs to cluster {found}, but another log directory belongs to cluster \
         {cluster_id}"
    )]
    ClusterIdMismatch {
        path: String,
        found: String,
        cluster_id: String,
    },
    #[error("{path} belongs to cluster {found}, but CLUSTER_ID is {cluster_id}")]
    UnexpectedCluster {
        path: String,
        found: String,
        cluster_id: String,
    },
    /// Using the directory would silently restart the partitions that it held as empty.
    #[error(
        "{path} has no meta.properties, but other directories in log.dirs do: the disk is not \
         mounted, was replaced, or is new. If its previous contents can be discarded, format it: \
         kafka-storage.sh format --ignore-formatted -t {cluster_id} -c <the settings file>"
    )]
    Unformatted { path: String, cluster_id: String },
    #[error(
        "{path} is not empty but has no meta.properties: log.dirs must name empty directories or \
         this broker's own"
    )]
    NotEmpty { path: String },
    /// Formatting it automatically would create a separate cluster from that of the other
    /// controllers.
    #[error(
        "{path} is not formatted, and the settings name other controllers: format it first, with \
         the same cluster id on every broker: kafka-storage.sh format -t <id> -c <file>"
    )]
    MustFormatFirst { path: String },
}

/// Reads the broker's identity from its log directories. If all of them are new and the broker is
/// standalone, formats them with `new_cluster_id`.
pub fn establish(
    config: &BrokerConfig,
    new_cluster_id: impl FnOnce() -> String,
) -> Result<BrokerIdentity, IdentityError> {
    let node_id = config.node_id;
    // The properties of the first formatted directory. If an earlier directory is unformatted,
    // startup fails below.
    let mut known: Option<MetaProperties> = None;
    let mut unformatted = Vec::new();
    for directory in &config.log_dirs {
        let Some(found) = MetaProperties::read(directory)? else {
            unformatted.push(directory);
            continue;
        };
        let path = || directory.join(FILE).display().to_string();
        if found.node_id != node_id {
            return Err(IdentityError::NodeIdMismatch {
                path: path(),
                found: found.node_id,
                node_id,
            });
        }
        match &known {
            Some(known) if known.cluster_id != found.cluster_id => {
                return Err(IdentityError::ClusterIdMismatch {
                    path: path(),
                    found: found.cluster_id,
                    cluster_id: known.cluster_id.clone(),
                });
            }
            Some(_) => {}
            None => known = Some(found),
        }
    }

    if let Some(known) = known {
        return match unformatted.first() {
            None => Ok(identity(config, known)),
            Some(directory) => Err(IdentityError::Unformatted {
                path: directory.display().to_string(),
                cluster_id: known.cluster_id,
            }),
        };
    }

    // No directory is formatted yet.
    for directory in &unformatted {
        check_empty(directory)?;
    }
    if let Some(directory) = unformatted
        .first()
        .filter(|_| config.has_other_controllers())
    {
        return Err(IdentityError::MustFormatFirst {
            path: directory.display().to_string(),
        });
    }
    Ok(identity(config, format_all(config, &new_cluster_id())?))
}

/// Formats the log directories with the container image's `CLUSTER_ID` if all of them are new. The
/// image has no shell that could run `kafka-storage.sh format` before the broker.
pub fn format_if_new(
    config: &BrokerConfig,
    cluster_id: &str,
    is_explicit: bool,
) -> Result<(), IdentityError> {
    for directory in &config.log_dirs {
        if let Some(found) = MetaProperties::read(directory)? {
            if found.cluster_id == cluster_id || !is_explicit {
                return Ok(());
            }
            return Err(IdentityError::UnexpectedCluster {
                path: directory.display().to_string(),
                found: found.cluster_id,
                cluster_id: cluster_id.to_owned(),
            });
        }
    }
    for directory in &config.log_dirs {
        check_empty(directory)?;
    }
    format_all(config, cluster_id).map(drop)
}

/// Formats every log directory, and returns the properties of the first.
fn format_all(config: &BrokerConfig, cluster_id: &str) -> Result<MetaProperties, IdentityError> {
    let node_id = config.node_id;
    let mut first = None;
    for directory in &config.log_dirs {
        let meta = MetaProperties {
            cluster_id: cluster_id.to_owned(),
            node_id,
            directory_id: uuid::to_text(uuid::random()),
            metadata_replica: meta_properties::random_replica_id(),
            initial_features: Default::default(),
            initial_controllers: None,
        };
        meta.write(directory)?;
        tracing::info!(
            directory = %directory.display(),
            cluster_id,
            node_id,
            "formatted log directory"
        );
        first.get_or_insert(meta);
    }
    Ok(first.expect("log_dirs is never empty"))
}

/// Builds the identity from the first directory's properties.
fn identity(config: &BrokerConfig, first: MetaProperties) -> BrokerIdentity {
    BrokerIdentity {
        metadata_directory_id: uuid::parse(&first.directory_id).unwrap_or_default(),
        metadata_replica: PeerId(first.metadata_replica),
        initial_controllers: initial_controllers(config, &first),
        initial_features: first.initial_features,
        cluster_id: first.cluster_id,
        node_id: config.node_id,
    }
}

/// Returns the initial controllers from the settings, or else those given to `format`, or else only
/// this broker if no other controller is named.
fn initial_controllers(config: &BrokerConfig, first: &MetaProperties) -> Vec<InitialController> {
    if !config.quorum_voters.is_empty() {
        return config
            .quorum_voters
            .iter()
            .map(|voter| InitialController {
                id: voter.id,
                host: voter.host.clone(),
                port: voter.port,
                directory_id: None,
            })
            .collect();
    }
    if let Some(formatted) = &first.initial_controllers {
        return formatted
            .iter()
            .map(|voter| InitialController {
                id: voter.id,
                host: voter.host.clone(),
                port: voter.port,
                directory_id: Some(voter.directory_id),
            })
            .collect();
    }
    if !config.is_controller || config.has_other_controllers() {
        return Vec::new();
    }
    let at = config.peer_advertised.clone();
    let HostPort { host, port } = at.unwrap_or(HostPort {
        host: String::new(),
        port: 0,
    });
    vec![InitialController {
        id: config.node_id,
        host,
        port,
        directory_id: None,
    }]
}

fn check_empty(directory: &Path) -> Result<(), IdentityError> {
    let path = || directory.display().to_string();
    let io = |error| IdentityError::Io {
        path: path(),
        error,
    };
    std::fs::create_dir_all(directory).map_err(io)?;
    let entries = std::fs::read_dir(directory).map_err(io)?;
    for entry in entries {
        // The file system creates this directory at the root of a disk.
        if entry.map_err(io)?.file_name() != "lost+found" {
            return Err(IdentityError::NotEmpty { path: path() });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    use millrace_config::ConfigSources;
    use std::assert_matches;
    use std::path::PathBuf;

    fn new_id() -> String {
        "MkU3OEVBNTcwNTJENDM2Qg".to_owned()
    }

    struct Node {
        root: tempfile::TempDir,
    }

    impl Node {
        fn new() -> Node {
            let root = tempfile::tempdir().unwrap();
            Node { root }
        }

        fn directory(&self, name: &str) -> PathBuf {
            self.root.path().join(name)
        }

        /// Establishes the identity with two log directories and these settings.
        fn start(&self, settings: &[&str]) -> Result<BrokerIdentity, IdentityError> {
            self.start_on(&["a", "b"], settings)
        }

        fn start_on(
            &self,
            names: &[&str],
            settings: &[&str],
        ) -> Result<BrokerIdentity, IdentityError> {
            let directories: Vec<String> = names
                .iter()
                .map(|name| self.directory(name).display().to_string())
                .collect();
            let own = [
                "node.id=3".to_owned(),
                format!("log.dirs={}", directories.join(",")),
            ];
            let settings = settings.iter().map(|text| (*text).to_owned());
            let sources = ConfigSources {
                overrides: own.into_iter().chain(settings).collect(),
                ..ConfigSources::default()
            };
            establish(&BrokerConfig::load(&sources).unwrap().config, new_id)
        }

        /// Formats both directories as kafka-storage would, adding the properties in `more`.
        fn format(&self, more: &str) {
            for name in ["a", "b"] {
                let text = format!(
                    "version=1\ncluster.id={id}\ndirectory.id={id}\nnode.id=3\n\
                     millrace.format.version=2\nmillrace.metadata.replica=1\n{more}\n",
                    id = new_id()
                );
                std::fs::create_dir_all(self.directory(name)).unwrap();
                std::fs::write(self.directory(name).join(FILE), text).unwrap();
            }
        }
    }

    fn controller_strings(identity: &BrokerIdentity) -> Vec<String> {
        identity
            .initial_controllers
            .iter()
            .map(|c| format!("{}@{}:{}", c.id, c.host, c.port))
            .collect()
    }

    const LISTENERS: &str = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093";
    const NAMES: &str = "controller.listener.names=CONTROLLER";
    const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers=localhost:9093,other:9093";
    const VOTERS: &str = "controller.quorum.voters=3@localhost:9093,4@other:9093";

    #[test]
    fn new_directories_are_formatted_and_keep_their_identity() {
        let node = Node::new();
        let first = node.start(&[]).unwrap();
        assert_eq!(first.cluster_id, new_id());
        assert!(first.metadata_replica > 1);
        assert_eq!(first, node.start(&[]).unwrap());
        let other = node.start(&["node.id=4"]).unwrap_err();
        assert_matches!(other, IdentityError::NodeIdMismatch { found: 3, .. });
    }

    #[test]
    fn reformatted_directory_gets_a_new_metadata_replica_id() {
        let node = Node::new();
        let first = node.start(&[]).unwrap();
        for name in ["a", "b"] {
            std::fs::remove_dir_all(node.directory(name)).unwrap();
        }
        let again = node.start(&[]).unwrap();
        assert_ne!(first.metadata_replica, again.metadata_replica);
    }

    #[test]
    fn metadata_replica_id_is_read_from_the_directory() {
        let node = Node::new();
        node.format("");
        let identity = node.start(&[]).unwrap();
        assert_eq!(identity.metadata_replica, 1);
        assert_eq!(controller_strings(&identity), ["3@:0"]);
        node.format("millrace.metadata.replica=77");
        assert_eq!(node.start(&[]).unwrap().metadata_replica, 77);
    }

    #[test]
    fn standalone_broker_is_its_own_initial_controller() {
        let alone = |settings: &[&str], expected: &str| {
            let identity = Node::new().start(settings).unwrap();
            assert_eq!(controller_strings(&identity), [expected], "{settings:?}");
        };
        alone(&[], "3@:0");
        alone(
            &["controller.quorum.voters=3@0.0.0.0:9093"],
            "3@0.0.0.0:9093",
        );
        alone(&[LISTENERS, NAMES], "3@:9093");
        // As in Kafka's sample configuration.
        let own = "controller.quorum.bootstrap.servers=localhost:9093";
        alone(&[LISTENERS, NAMES, own], "3@:9093");
    }

    #[test]
    fn clustered_broker_must_be_formatted_first() {
        let node = Node::new();
        for others in [VOTERS, BOOTSTRAP] {
            let error = node.start(&[LISTENERS, NAMES, others]).unwrap_err();
            let path = node.directory("a").display().to_string();
            assert_eq!(
                error.to_string(),
                format!(
                    "{path} is not formatted, and the settings name other controllers: format it \
                     first, with the same cluster id on every broker: kafka-storage.sh format -t \
                     <id> -c <file>"
                )
            );
            assert!(!node.directory("a").join(FILE).exists());
        }
    }

    #[test]
    fn configured_voters_override_formatted_controllers() {
        let node = Node::new();
        let formatted = "millrace.initial.controllers=3@here:9093:N5oIhbO8M9E8XquQBgqrAQ,5@[::1]:9093:P5oIhbO8M9E8XquQBgqrAQ";
        node.format(formatted);
        let identity = node.start(&[LISTENERS, NAMES, BOOTSTRAP]).unwrap();
        assert_eq!(controller_strings(&identity), ["3@here:9093", "5@::1:9093"]);
        let id = uuid::parse("P5oIhbO8M9E8XquQBgqrAQ").unwrap();
        assert_eq!(identity.initial_controllers[1].directory_id, Some(id));
        let identity = node.start(&[LISTENERS, NAMES, VOTERS]).unwrap();
        assert_eq!(
            controller_strings(&identity),
            ["3@localhost:9093", "4@other:9093"]
        );
    }

    #[test]
    fn joining_broker_has_no_initial_controllers() {
        let node = Node::new();
        let controllers = |settings: &[&str]| controller_strings(&node.start(settings).unwrap());
        node.format("millrace.initial.controllers=none");
        assert_eq!(controllers(&[LISTENERS, NAMES, BOOTSTRAP]), [""; 0]);
        assert_eq!(controllers(&[]), [""; 0]);
        node.format("");
        assert_eq!(controllers(&[LISTENERS, NAMES, BOOTSTRAP]), [""; 0]);
        let broker = ["process.roles=broker", BOOTSTRAP];
        assert_eq!(controllers(&broker), [""; 0]);
    }

    #[test]
    fn empty_directory_next_to_formatted_ones_is_rejected() {
        let node = Node::new();
        node.start_on(&["a"], &[]).unwrap();
        let error = node.start(&[]).unwrap_err();
        assert_matches!(error, IdentityError::Unformatted { .. });
    }

    #[test]
    fn directories_of_two_clusters_are_rejected() {
        let node = Node::new();
        node.format("");
        let text = std::fs::read_to_string(node.directory("b").join(FILE)).unwrap();
        let text = text + "cluster.id=other\n";
        std::fs::write(node.directory("b").join(FILE), text).unwrap();
        let error = node.start(&[]).unwrap_err();
        assert_matches!(error, IdentityError::ClusterIdMismatch { .. });
    }

    #[test]
    fn a_directory_with_foreign_files_is_left_alone() {
        let node = Node::new();
        std::fs::create_dir(node.directory("a")).unwrap();
        std::fs::write(node.directory("a").join("precious"), "x").unwrap();
        let error = node.start(&[]).unwrap_err();
        assert_matches!(error, IdentityError::NotEmpty { .. });
    }
}
