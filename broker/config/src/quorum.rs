//! Settings for the metadata quorum and for inter-broker addresses.

use super::BrokerConfig;
use super::derived::{DerivedConfig, SettingsReader};
use super::listeners::{self, HostPort, Listener};
use std::fmt;
use std::path::PathBuf;

const ROLES: &str = "process.roles";
const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";
pub(super) const SECRETS: &str = "millrace.peer.secret.files";

/// The first secret is presented to peers. A second one is also accepted, to allow rotation.
const MAX_SECRETS: usize = 2;

/// An entry of `controller.quorum.voters`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumVoter {
    pub id: i32,
    /// IPv6 addresses have no brackets. This node's own entry may be empty or a wildcard.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for QuorumVoter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let QuorumVoter { id, host, port } = self;
        let address = HostPort {
            host: host.clone(),
            port: *port,
        };
        write!(f, "{id}@{address}")
    }
}

impl QuorumVoter {
    /// `id@host:port`
    fn parse(text: &str) -> Result<QuorumVoter, String> {
        let malformed =
            || format!("invalid voter {text:?}; expected id@host:port, such as 1@localhost:9093");
        let (id, address) = text.split_once('@').ok_or_else(malformed)?;
        let (host, port) = listeners::split_host_port(address).ok_or_else(malformed)?;
        let parsed_id = id.parse().ok().filter(|id| *id >= 0);
        Ok(QuorumVoter {
            id: parsed_id.ok_or_else(|| {
                format!("invalid voter ID {id:?}; expected a number of 0 or greater")
            })?,
            host: host.to_owned(),
            port: listeners::port_number(port)?,
        })
    }
}

impl BrokerConfig {
    /// Returns true if the configuration names a controller other than this node.
    pub fn has_other_controllers(&self) -> bool {
        match &self.quorum_voters[..] {
            [] => self.other_bootstrap_servers().next().is_some(),
            voters => voters.iter().any(|voter| voter.id != self.node_id),
        }
    }

    /// Returns true if this node's settings show that its cluster has TLS, SASL or ACLs.
    pub fn restricts_access(&self) -> bool {
        let mut listeners = self.listeners.iter().chain(&self.peer_listeners);
        self.has_authorizer()
            || listeners.any(|listener| listener.protocol != crate::SecurityProtocol::Plaintext)
            || (self.listeners.is_empty() && self.names_secured_broker_listener())
    }

    /// A dedicated controller has no client listener, but its settings can name the brokers'.
    fn names_secured_broker_listener(&self) -> bool {
        let get = |name: &str| {
            self.get(name)
                .unwrap_or_default()
                .to_uppercase()
                .replace(' ', "")
        };
        let is_secured = |protocol: &str| matches!(protocol, "SSL" | "SASL_SSL" | "SASL_PLAINTEXT");
        let map = get("listener.security.protocol.map");
        let mut entries = map.split(',').filter_map(|entry| entry.split_once(':'));
        // An entry such as SSL:SSL is in the default map, so it need not be in use.
        entries.any(|(name, protocol)| name != protocol && is_secured(protocol))
            || is_secured(&get("inter.broker.listener.name"))
            || is_secured(&get("security.inter.broker.protocol"))
    }

    /// Returns the entries of `controller.quorum.bootstrap.servers` that are not obviously this
    /// node.
    pub fn other_bootstrap_servers(&self) -> impl Iterator<Item = &HostPort> {
        let is_other = |address: &&HostPort| {
            !is_own_address(address, &self.peer_listeners, self.peer_advertised.as_ref())
        };
        self.quorum_bootstrap.iter().filter(is_other)
    }
}

/// Returns true if the address refers to this node. As in many tutorials, `localhost:9093` may
/// refer to a listener on all interfaces.
fn is_own_address(
    address: &HostPort,
    listeners: &[Listener],
    advertised: Option<&HostPort>,
) -> bool {
    let is_local =
        |host: &str| ["localhost", "127.0.0.1", "::1"].contains(&host) || is_wildcard(host);
    let is_listener = |listener: &Listener| {
        let is_same =
            listener.host == address.host || (is_local(&listener.host) && is_local(&address.host));
        listener.port == address.port && is_same
    };
    advertised == Some(address) || listeners.iter().any(is_listener)
}

/// Returns true if a listener with this host binds to all interfaces.
pub fn is_wildcard(host: &str) -> bool {
    ["", "0.0.0.0", "::", "0:0:0:0:0:0:0:0"].contains(&host)
}

pub(super) fn derive_roles(reader: &mut SettingsReader<'_>, derived: &mut DerivedConfig) {
    let roles = reader.items(ROLES);
    // A ZooKeeper-era configuration file has no roles.
    let is_set = reader.static_value(ROLES).is_some();
    let has = |role: &str| !is_set || roles.iter().any(|it| it == role);
    derived.is_controller = has("controller");
    derived.is_dedicated_controller = has("controller") && !has("broker");
    if !has("controller") && !has("broker") {
        let message = "a node needs a role; use broker, controller or broker,controller";
        reader.report_invalid(ROLES, message.to_owned());
        derived.is_controller = true;
    }
}

/// Derives the quorum settings. The roles and the listeners must have been derived first.
pub(super) fn derive(reader: &mut SettingsReader<'_>, derived: &mut DerivedConfig) {
    let errors_before = reader.error_count();
    derived.quorum_bootstrap = bootstrap(reader);
    derived.quorum_voters = voters(reader, derived.node_id);
    derived.peer_secret_files = secret_files(reader);
    if reader.error_count() == errors_before {
        check_consistency(reader, derived);
    }
}

fn bootstrap(reader: &mut SettingsReader<'_>) -> Vec<HostPort> {
    let mut servers = Vec::new();
    for text in reader.items(BOOTSTRAP) {
        let malformed =
            || format!("invalid server {text:?}; expected host:port, such as localhost:9093");
        let address = listeners::split_host_port(&text).filter(|(host, _)| !host.contains('@'));
        let server = address.ok_or_else(malformed).and_then(|(host, port)| {
            Ok(HostPort {
                host: host.to_owned(),
                port: listeners::port_number(port)?,
            })
        });
        match server {
            Ok(server) => servers.push(server),
            Err(message) => reader.report_invalid(BOOTSTRAP, message),
        }
    }
    servers
}

fn voters(reader: &mut SettingsReader<'_>, node_id: i32) -> Vec<QuorumVoter> {
    let mut voters: Vec<QuorumVoter> = Vec::new();
    for text in reader.items(VOTERS) {
        match QuorumVoter::parse(&text) {
            Err(message) => reader.report_invalid(VOTERS, message),
            // Kafka would silently keep the last entry.
            Ok(voter) if voters.iter().any(|other| other.id == voter.id) => {
                reader.report_invalid(VOTERS, format!("voter {} is listed twice", voter.id));
            }
            // This node's own entry is exempt: single-node tutorials use a wildcard, and it is
            // never dialed.
            Ok(voter) if voter.id != node_id && (is_wildcard(&voter.host) || voter.port == 0) => {
                reader.report_invalid(
                    VOTERS,
                    format!(
                        "cannot connect to {voter}; use the real host and port of voter {}",
                        voter.id
                    ),
                );
            }
            Ok(voter) => voters.push(voter),
        }
    }
    voters
}

fn secret_files(reader: &mut SettingsReader<'_>) -> Vec<PathBuf> {
    let files = reader.items(SECRETS);
    if files.len() > MAX_SECRETS {
        let message = format!(
            "{} files are listed; list the active secret and at most one other to accept",
            files.len()
        );
        reader.report_invalid(SECRETS, message);
    }
    files.into_iter().map(PathBuf::from).collect()
}

/// Checks that roles, voters and listeners are consistent.
fn check_consistency(reader: &mut SettingsReader<'_>, derived: &DerivedConfig) {
    let DerivedConfig {
        node_id,
        is_controller,
        quorum_voters,
        ..
    } = derived;
    let is_voter = quorum_voters.iter().any(|voter| voter.id == *node_id);
    if !quorum_voters.is_empty() && *is_controller && !is_voter {
        let message = format!(
            "node {node_id} is a controller, so it must be a voter; add {node_id}@host:port, or \
             set process.roles=broker"
        );
        reader.report_invalid(VOTERS, message);
    }
    if !is_controller && is_voter {
        let message = format!(
            "node {node_id} has only the broker role, so it must not be a voter; remove it, or set \
             process.roles=broker,controller"
        );
        reader.report_invalid(VOTERS, message);
    }

    if !is_controller && quorum_voters.is_empty() && derived.quorum_bootstrap.is_empty() {
        let message = "a node with only the broker role needs controllers; list them in \
             controller.quorum.bootstrap.servers or controller.quorum.voters, or use \
             broker,controller";
        reader.report_invalid(ROLES, message.to_owned());
    }

    let has_others = quorum_voters.iter().any(|voter| voter.id != *node_id);
    // Invalid listeners have already been reported.
    let has_listeners = !derived.listeners.is_empty();
    if *is_controller
        && is_voter
        && has_others
        && has_listeners
        && derived.peer_listeners.is_empty()
    {
        let message = "other voters must be able to reach this node, so this must name an entry of \
             listeners, such as controller.listener.names=CONTROLLER with \
             listeners=...,CONTROLLER://localhost:9093";
        reader.report_invalid("controller.listener.names", message.to_owned());
    }
}

/// Returns the address at which other brokers reach the first peer listener: its advertised
/// address, or else its bind address. An empty host means this machine's hostname.
pub(super) fn peer_address(peers: &[Listener], advertised: &[Listener]) -> Option<HostPort> {
    let first = peers.first()?;
    let listener = advertised
        .iter()
        .find(|other| other.name == first.name)
        .unwrap_or(first);
    Some(HostPort {
        host: if is_wildcard(&listener.host) {
            String::new()
        } else {
            listener.host.clone()
        },
        port: listener.port,
    })
}

/// The peer timeout must span several keepalives, since a peer that misses fewer may just be slow.
pub(super) const MIN_KEEPALIVES_PER_TIMEOUT: i64 = 4;

pub(super) fn check_peer_timeout(reader: &mut SettingsReader<'_>) {
    let keepalive = "millrace.peer.keepalive.ms";
    let timeout = "millrace.peer.timeout.ms";
    let min_timeout = MIN_KEEPALIVES_PER_TIMEOUT * reader.number(keepalive);
    if reader.number(timeout) < min_timeout {
        let message = format!(
            "{timeout} ({}) must be at least {MIN_KEEPALIVES_PER_TIMEOUT} times {keepalive} ({})",
            reader.number(timeout),
            reader.number(keepalive)
        );
        let blamed = match reader.static_value(timeout) {
            Some(_) => timeout,
            None => keepalive,
        };
        reader.report_invalid(blamed, message);
    }
}
