//! Values derived from several settings, and the checks across settings. These run after each
//! setting has been validated on its own.

use super::layers::{Layers, StaticValue};
use super::listeners::{self, HostPort, Listener, ProtocolMap};
use super::per_listener::{self, ListenerKey, ListenerReader, ListenerSettings};
use super::quorum::{self, QuorumVoter};
use super::value::Value;
use super::{
    ConfigErrors, ConfigProblem, ConfigWarning, carried_over, constraints, cordon, table, tls,
};
use millrace_tls::TlsSettings;
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Debug, Default)]
pub(super) struct DerivedConfig {
    pub node_id: i32,
    pub listeners: Vec<Listener>,
    pub listener_settings: BTreeMap<String, ListenerSettings>,
    pub peer_listeners: Vec<Listener>,
    pub peer_advertised: Option<HostPort>,
    pub peer_secret_files: Vec<PathBuf>,
    pub peer_tls: Option<TlsSettings>,
    pub is_controller: bool,
    pub is_dedicated_controller: bool,
    pub quorum_voters: Vec<QuorumVoter>,
    pub quorum_bootstrap: Vec<HostPort>,
    pub advertised_listeners: Vec<Listener>,
    pub inter_broker_listener: String,
    pub log_dirs: Vec<PathBuf>,
    pub max_connections_by_address: BTreeMap<String, u32>,
    pub metrics_listener: Option<HostPort>,
    pub control_listener: Option<HostPort>,
}

impl DerivedConfig {
    /// Derives values from the settings that parsed. The others are already reported in `errors`.
    pub fn from(
        layers: &mut Layers,
        errors: &mut ConfigErrors,
        warnings: &mut Vec<ConfigWarning>,
    ) -> DerivedConfig {
        let mut derived = DerivedConfig {
            node_id: node_id(layers, errors),
            ..DerivedConfig::default()
        };
        let mut reader = SettingsReader {
            layers,
            errors,
            warnings,
        };
        quorum::derive_roles(&mut reader, &mut derived);
        reader.listeners(&mut derived);
        quorum::derive(&mut reader, &mut derived);
        derived.log_dirs = reader.directories();
        if let Err(message) = cordon::check(&reader.items(cordon::SETTING), &derived.log_dirs) {
            reader.report_invalid(cordon::SETTING, message);
        }
        derived.max_connections_by_address = reader.connections_by_address();
        derived.metrics_listener = reader.host_port("millrace.metrics.listener");
        derived.control_listener = reader.host_port("millrace.control.listener");
        constraints::check(&mut reader);
        carried_over::check(&mut reader, &derived);
        derived
    }
}

/// Resolves the node ID and stores it under both `node.id` and `broker.id`, as Kafka does.
fn node_id(layers: &mut Layers, errors: &mut ConfigErrors) -> i32 {
    let reader = SettingsReader {
        layers,
        errors,
        warnings: &mut Vec::new(),
    };
    let node = reader.static_value("node.id");
    let broker = reader.static_value("broker.id");

    match (node, broker) {
        (Some(node), Some(broker)) if node.value != broker.value => {
            let message = format!("conflicts with node.id={}; remove broker.id", node.value);
            reader.errors.push(ConfigProblem {
                origin: Some(broker.origin.clone()),
                setting: format!("broker.id={}", broker.value),
                message,
            });
            return 0;
        }
        _ => {}
    }

    let Some(given) = node.or(broker).cloned() else {
        // An invalid value has already been reported.
        if !reader
            .errors
            .iter()
            .any(|problem| problem.is_about("node.id"))
        {
            reader.errors.push(ConfigProblem {
                origin: None,
                setting: "node.id".to_owned(),
                message: "missing; give each broker a unique ID, such as node.id=1".to_owned(),
            });
        }
        return 0;
    };

    match given.value {
        Value::Number(id) if (0..=i64::from(i32::MAX)).contains(&id) => {
            layers.static_values.insert("node.id", given.clone());
            layers.static_values.insert("broker.id", given);
            id as i32
        }
        _ => {
            errors.push(ConfigProblem {
                origin: Some(given.origin.clone()),
                setting: format!("broker.id={}", given.value),
                message: "broker IDs are not generated automatically; set an ID of 0 or greater"
                    .to_owned(),
            });
            0
        }
    }
}

/// Reads effective values and collects errors during the checks across settings.
pub(super) struct SettingsReader<'a> {
    layers: &'a Layers,
    errors: &'a mut ConfigErrors,
    warnings: &'a mut Vec<ConfigWarning>,
}

impl<'a> SettingsReader<'a> {
    pub fn static_value(&self, name: &str) -> Option<&'a StaticValue> {
        self.layers.static_values.get(name)
    }

    pub fn listener_values(&self) -> &'a BTreeMap<ListenerKey, StaticValue> {
        &self.layers.listener_values
    }

    pub fn value(&self, name: &str) -> Option<Value> {
        self.layers.effective(table::broker_setting(name)?)
    }

    pub fn items(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Some(Value::List(items)) => items,
            _ => Vec::new(),
        }
    }

    pub fn text(&self, name: &str) -> String {
        self.value(name).map(|v| v.to_string()).unwrap_or_default()
    }

    pub fn number(&self, name: &str) -> i64 {
        match self.value(name) {
            Some(Value::Number(number)) => number,
            _ => 0,
        }
    }

    pub fn error_count(&self) -> usize {
        self.errors.iter().count()
    }

    /// Reports a problem once, even if it affects several listeners.
    pub fn report(&mut self, problem: ConfigProblem) {
        if !self.errors.iter().any(|other| *other == problem) {
            self.errors.push(problem);
        }
    }

    pub fn warn(&mut self, given: &StaticValue, name: &'static str, reason: &'static str) {
        let warning = ConfigWarning {
            origin: given.origin.clone(),
            name,
            reason,
        };
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Gives the warning about an ignored setting a more specific reason.
    pub fn replace_warning(&mut self, name: &str, reason: &'static str) {
        if let Some(warning) = self.warnings.iter_mut().find(|other| other.name == name) {
            warning.reason = reason;
        }
    }

    pub fn report_invalid(&mut self, name: &str, message: String) {
        let given = self.static_value(name);
        let is_sensitive = table::broker_setting(name).is_some_and(|row| row.is_sensitive());
        let shown = if is_sensitive {
            "[hidden]".to_owned()
        } else {
            self.text(name)
        };
        self.report(ConfigProblem {
            origin: given.map(|given| given.origin.clone()),
            setting: format!("{name}={shown}"),
            message,
        });
    }

    fn listeners(&mut self, derived: &mut DerivedConfig) {
        let controllers: Vec<String> = self
            .items("controller.listener.names")
            .iter()
            .map(|name| name.to_uppercase())
            .collect();
        const MAP: &str = "listener.security.protocol.map";
        let is_default = self.static_value(MAP).is_none();
        let map = ProtocolMap::parse(&self.text(MAP), controllers.clone(), is_default);
        let map = match map {
            Ok(map) => map,
            Err(message) => return self.report_invalid(MAP, message),
        };

        let (mut peers, client): (Vec<Listener>, Vec<Listener>) = self
            .listener_list("listeners", &map)
            .into_iter()
            .partition(|listener| controllers.contains(&listener.name));
        let all: Vec<Listener> = client.iter().chain(&peers).cloned().collect();
        if let Err(message) =
            listeners::check_names(&all).and_then(|()| listeners::check_ports(&all))
        {
            self.report_invalid("listeners", message);
        }

        let is_broker = !derived.is_dedicated_controller;
        if !is_broker && (peers.is_empty() || !client.is_empty()) {
            let message = "a dedicated controller serves no clients; list only the listeners in \
                 controller.listener.names, such as CONTROLLER://:9093";
            return self.report_invalid("listeners", message.to_owned());
        }
        if is_broker && client.is_empty() {
            if !self
                .errors
                .iter()
                .any(|problem| problem.is_about("listeners"))
            {
                let message =
                    "no client listener is defined; add one, such as PLAINTEXT://localhost:9092";
                self.report_invalid("listeners", message.to_owned());
            }
            return;
        }

        let protocol = map.peer_protocol();
        // A broker without a peer listener uses that listener's settings for its own connections.
        let outbound = controllers.first().map(|name| Listener {
            name: name.clone(),
            protocol,
            host: String::new(),
            port: 0,
        });
        if let Some(Listener { name, .. }) = outbound.as_ref().filter(|_| protocol.uses_tls()) {
            let mut reader = ListenerReader {
                reader: self,
                listener: name,
                mechanism: None,
            };
            derived.peer_tls = tls::for_peers(&mut reader, protocol);
        }

        for listener in &client {
            let settings = per_listener::derive(self, listener);
            derived
                .listener_settings
                .insert(listener.name.clone(), settings);
        }
        per_listener::warn_about_unused(self, &[all, Vec::from_iter(outbound)].concat());

        let position =
            |listener: &Listener| controllers.iter().position(|name| *name == listener.name);
        peers.sort_by_key(position);
        if derived.is_controller
            && let Some(listener) = peers.first()
            && let Some(settings) = per_listener::derive_for_controller(self, listener)
        {
            derived
                .listener_settings
                .insert(listener.name.clone(), settings);
        }

        let (for_peers, advertised) = match self.static_value("advertised.listeners") {
            Some(_) => self.advertised(&map, &client, &controllers),
            None => (Vec::new(), client.clone()),
        };
        derived.peer_advertised = quorum::peer_address(&peers, &for_peers);
        if is_broker {
            derived.inter_broker_listener = self.inter_broker(&client);
        }
        derived.listeners = client;
        derived.peer_listeners = peers;
        derived.advertised_listeners = advertised;
    }

    /// Returns the advertised peer listeners and the advertised client listeners.
    fn advertised(
        &mut self,
        map: &ProtocolMap,
        client: &[Listener],
        controllers: &[String],
    ) -> (Vec<Listener>, Vec<Listener>) {
        const NAME: &str = "advertised.listeners";
        let mut advertised = self.listener_list(NAME, map);
        if let Err(message) = listeners::check_names(&advertised) {
            self.report_invalid(NAME, message);
        }
        for listener in &advertised {
            let Listener { name, host, .. } = listener;
            if ["0.0.0.0", "::", "0:0:0:0:0:0:0:0"].contains(&host.as_str()) {
                let message = format!(
                    "clients cannot connect to {host}; use this machine's hostname or address"
                );
                self.report_invalid(NAME, message);
            } else if !controllers.contains(name) && !client.iter().any(|other| other.name == *name)
            {
                let message =
                    format!("{name} is not defined in listeners; add it there or remove it here");
                self.report_invalid(NAME, message);
            }
        }
        let for_peers = advertised
            .extract_if(.., |listener| controllers.contains(&listener.name))
            .collect();
        if advertised.is_empty() && !client.is_empty() {
            self.report_invalid(
                NAME,
                "no client listener is advertised; add one, or unset this to advertise listeners"
                    .to_owned(),
            );
        }
        (for_peers, advertised)
    }

    fn inter_broker(&mut self, client: &[Listener]) -> String {
        const NAME: &str = "inter.broker.listener.name";
        const PROTOCOL: &str = "security.inter.broker.protocol";
        if self.static_value(NAME).is_none() {
            let protocol = self.text(PROTOCOL);
            let by_protocol = client.iter().find(|listener| listener.name == protocol);
            return by_protocol.unwrap_or(&client[0]).name.clone();
        }
        if self.static_value(PROTOCOL).is_some() {
            let message =
                "conflicts with security.inter.broker.protocol; set only one of them".to_owned();
            self.report_invalid(NAME, message);
        }
        let name = self.text(NAME).to_uppercase();
        if !client.iter().any(|listener| listener.name == name) {
            let names: Vec<&str> = client
                .iter()
                .map(|listener| listener.name.as_str())
                .collect();
            self.report_invalid(
                NAME,
                format!("unknown listener; expected one of {}", names.join(", ")),
            );
        }
        name
    }

    fn listener_list(&mut self, name: &str, map: &ProtocolMap) -> Vec<Listener> {
        let mut listeners = Vec::new();
        for text in self.items(name) {
            match map.listener(&text) {
                Ok(listener) => listeners.push(listener),
                Err(message) => self.report_invalid(name, message),
            }
        }
        listeners
    }

    fn host_port(&mut self, name: &str) -> Option<HostPort> {
        let text = self.text(name);
        if text.is_empty() {
            return None;
        }
        match HostPort::parse(&text) {
            Ok(host_port) => Some(host_port),
            Err(message) => {
                self.report_invalid(name, message);
                None
            }
        }
    }

    fn directories(&mut self) -> Vec<PathBuf> {
        let name = match self.static_value("log.dirs") {
            Some(_) => "log.dirs",
            None => "log.dir",
        };
        let items = self.items(name);
        if items.is_empty() {
            self.report_invalid(name, "at least one directory is required".to_owned());
        }
        items.into_iter().map(PathBuf::from).collect()
    }

    fn connections_by_address(&mut self) -> BTreeMap<String, u32> {
        match connections_by_address(&self.text(CONNECTION_OVERRIDES)) {
            Ok(limits) => limits,
            Err(message) => {
                self.report_invalid(CONNECTION_OVERRIDES, message);
                BTreeMap::new()
            }
        }
    }
}

pub(super) const CONNECTION_OVERRIDES: &str = "max.connections.per.ip.overrides";

/// Parses `address:count,address:count`. An IPv6 address may itself contain colons.
pub(super) fn connections_by_address(text: &str) -> Result<BTreeMap<String, u32>, String> {
    let mut limits = BTreeMap::new();
    for item in text
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
    {
        let limit = item.rsplit_once(':').and_then(|(address, count)| {
            let address = address.trim();
            let count = count.trim().parse().ok()?;
            (!address.is_empty()).then(|| (address.to_owned(), count))
        });
        let (address, count) = limit.ok_or_else(|| {
            format!("invalid entry {item:?}; expected address:count, such as 127.0.0.1:200")
        })?;
        limits.insert(address, count);
    }
    Ok(limits)
}
