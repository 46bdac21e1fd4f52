//! Checks for settings that work on Apache Kafka, but would mean something else on Millrace.
//!
//! A setting without an effect is normally a warning. It is an error if its value asks for security
//! or durability that the broker would then lack. `java_options.rs` applies the same rule to
//! `KAFKA_OPTS`, and `docs/design/settings.md` gives the reasons.

use crate::derived::{DerivedConfig, SettingsReader};
use crate::per_listener::ListenerReader;
use crate::{BrokerConfig, ConfigOrigin, Listener};
use std::path::Path;

/// The size of the largest record batch, which is that of the largest raft entry.
pub const MAX_BATCH_BYTES: usize = 16 << 20;

/// The prefix of ZooKeeper's settings, none of which has an effect.
pub(super) const ZOOKEEPER_PREFIX: &str = "zookeeper.";
const ZOOKEEPER_CONNECT: &str = "zookeeper.connect";

/// A value above one in any of these shows that the file belongs to a cluster of several brokers.
const REPLICA_COUNTS: [&str; 7] = [
    "default.replication.factor",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

/// The settings that select the listeners through which Kafka's brokers reach each other.
const INTER_BROKER_SETTINGS: [&str; 3] = [
    "inter.broker.listener.name",
    "security.inter.broker.protocol",
    "control.plane.listener.name",
];

/// Java's own algorithms, which verify a certificate against the truststore as Millrace does.
const STANDARD_TRUST_MANAGERS: [&str; 7] = [
    "PKIX", "SunPKIX", "X509", "X.509", "SunX509", "IbmPKIX", "IbmX509",
];

const FIRST_CONTROLLER_PORT: u16 = 9093;

impl BrokerConfig {
    /// Returns the setting with which Kafka would encrypt the traffic between brokers, if this
    /// broker would send that traffic in clear text and its settings do not accept that.
    pub fn unmet_encryption_setting(&self) -> Option<&'static str> {
        if self.peer_tls.is_some() || self.peer_allow_plaintext {
            return None;
        }
        setting_for_inter_broker_tls(&self.listeners, |name| self.get(name))
    }
}

/// Returns the first of [`INTER_BROKER_SETTINGS`] that selects a listener with TLS.
fn setting_for_inter_broker_tls(
    listeners: &[Listener],
    value_of: impl Fn(&str) -> Option<String>,
) -> Option<&'static str> {
    INTER_BROKER_SETTINGS.into_iter().find(|setting| {
        let value = value_of(setting).unwrap_or_default().to_uppercase();
        let is_selected = |listener: &Listener| match *setting {
            "security.inter.broker.protocol" => listener.protocol.name() == value,
            _ => listener.name == value,
        };
        listeners
            .iter()
            .any(|listener| is_selected(listener) && listener.protocol.uses_tls())
    })
}

pub(super) fn check(reader: &mut SettingsReader<'_>, derived: &DerivedConfig) {
    check_zookeeper(reader, derived);
    check_metadata_directory(reader, derived);
    check_trust_managers(reader, derived);

    let name = "message.max.bytes";
    if let Some(given) = reader.static_value(name)
        && reader.number(name) > MAX_BATCH_BYTES as i64
    {
        let reason = "a batch above 16 MiB is rejected, although this setting allows it";
        reader.warn(given, name, reason);
    }
}

/// Brokers that found each other through ZooKeeper would each form a cluster of their own.
fn check_zookeeper(reader: &mut SettingsReader<'_>, derived: &DerivedConfig) {
    let names_controllers = [
        "controller.quorum.voters",
        "controller.quorum.bootstrap.servers",
    ]
    .into_iter()
    .any(|name| !reader.items(name).is_empty());
    let Some(given) = reader.static_value(ZOOKEEPER_CONNECT) else {
        return;
    };
    if names_controllers {
        return;
    }

    // A path after the last host selects a subtree of ZooKeeper.
    let address = given.value.to_string();
    let hosts = address.split('/').next().unwrap_or_default().split(',');
    let has_several_hosts = hosts.filter(|host| !host.trim().is_empty()).count() > 1;
    let replica_count = REPLICA_COUNTS
        .into_iter()
        .find(|name| reader.static_value(name).is_some() && reader.number(name) > 1);
    let evidence = match replica_count {
        Some(name) => format!("{name} is {}", reader.number(name)),
        None if has_several_hosts => "several ZooKeeper hosts are listed".to_owned(),
        None => {
            let reason = "ZooKeeper is not used, so this broker is a cluster of one; to form a \
                 larger cluster, set controller.quorum.voters";
            return reader.replace_warning(ZOOKEEPER_CONNECT, reason);
        }
    };

    let is_variable =
        matches!(&given.origin, ConfigOrigin::Environment(name) if name.starts_with("KAFKA_"));
    let lines: String = quorum_settings(reader, derived)
        .into_iter()
        .map(|(name, value)| {
            if is_variable {
                let variable = name.replace('.', "_").to_uppercase();
                format!("    KAFKA_{variable}={value}\n")
            } else {
                format!("    {name}={value}\n")
            }
        })
        .collect();
    let next_step = if is_variable {
        "Give all brokers the same secret and CLUSTER_ID."
    } else {
        "Give all brokers the same secret, and format them with the same ID: kafka-storage.sh \
         format -t <id> -c <file>."
    };
    let message = format!(
        "{evidence}, but ZooKeeper is not used, so each broker would become a cluster of its own. \
         Set these on every broker, with up to five of the brokers as voters, and with \
         process.roles=broker on the others:\n{lines}{next_step} For a single broker, remove \
         {ZOOKEEPER_CONNECT} instead."
    );
    reader.report_invalid(ZOOKEEPER_CONNECT, message);
}

/// Returns the settings that make a ZooKeeper-era broker a voter of a metadata quorum.
fn quorum_settings(
    reader: &SettingsReader<'_>,
    derived: &DerivedConfig,
) -> Vec<(&'static str, String)> {
    let listeners = &derived.listeners;
    let is_free = |port: &u16| listeners.iter().all(|listener| listener.port != *port);
    let port = match derived.peer_listeners.first() {
        Some(listener) => listener.port,
        None => (FIRST_CONTROLLER_PORT..u16::MAX)
            .find(is_free)
            .unwrap_or(FIRST_CONTROLLER_PORT),
    };
    let voters = format!("{}@<host>:{port},<id>@<host>:{port},...", derived.node_id);
    let mut settings = vec![
        ("process.roles", "broker,controller".to_owned()),
        ("controller.quorum.voters", voters),
        ("millrace.peer.secret.files", "<file>".to_owned()),
    ];
    if !derived.peer_listeners.is_empty() {
        return settings;
    }

    // The listener of control.plane.listener.name is often called CONTROLLER.
    let is_taken = listeners.iter().any(|other| other.name == "CONTROLLER");
    let name = if is_taken { "QUORUM" } else { "CONTROLLER" };
    let uses_tls = setting_for_inter_broker_tls(listeners, |name| Some(reader.text(name)));
    let protocol = uses_tls.map_or("PLAINTEXT", |_| "SSL");
    let protocols: String = listeners
        .iter()
        .map(|listener| format!("{}:{},", listener.name, listener.protocol.name()))
        .collect();
    let addresses = reader.text("listeners");
    settings.extend([
        ("controller.listener.names", name.to_owned()),
        ("listeners", format!("{addresses},{name}://:{port}")),
        (
            "listener.security.protocol.map",
            format!("{protocols}{name}:{protocol}"),
        ),
    ]);
    settings
}

/// The metadata goes to the first log directory. That is as durable as the records, unless Kafka
/// would have stored nothing there or the directory is the default in `/tmp`.
fn check_metadata_directory(reader: &mut SettingsReader<'_>, derived: &DerivedConfig) {
    let name = "metadata.log.dir";
    let (Some(given), Some(first)) = (reader.static_value(name), derived.log_dirs.first()) else {
        return;
    };

    let requested = given.value.to_string();
    let has_log_dirs = ["log.dirs", "log.dir"]
        .into_iter()
        .any(|name| reader.static_value(name).is_some());
    if first != Path::new(&requested) && (derived.is_dedicated_controller || !has_log_dirs) {
        let message = format!(
            "the metadata would be stored in {}, the first log directory; set \
             log.dirs={requested}",
            first.display()
        );
        reader.report_invalid(name, message);
    }
}

/// Another algorithm comes from a security provider, which may reject certificates that the
/// truststore alone accepts.
fn check_trust_managers(reader: &mut SettingsReader<'_>, derived: &DerivedConfig) {
    let name = "ssl.trustmanager.algorithm";
    let client_tls = derived
        .listener_settings
        .values()
        .filter_map(|settings| settings.tls.as_ref());

    for tls in client_tls.chain(&derived.peer_tls) {
        let mut reader = ListenerReader {
            reader: &mut *reader,
            listener: &tls.listener,
            mechanism: None,
        };
        let algorithm = reader.text(name).unwrap_or_default();
        let is_standard = STANDARD_TRUST_MANAGERS
            .iter()
            .any(|standard| standard.eq_ignore_ascii_case(&algorithm));
        if !is_standard && !algorithm.is_empty() {
            let message = "certificates are verified only against the truststore; remove this \
                 setting if that is enough";
            reader.report_invalid(name, message.to_owned());
        }
    }
}
