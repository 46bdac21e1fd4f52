//! The settings of the worker, which apply to all its connectors.
//!
//! This module also derives the settings of each Kafka client from three layers, of which the last
//! takes precedence: the worker's connection settings, the worker's settings for the client's role
//! (such as `consumer.*`), and the connector's overrides (such as `consumer.override.*`).

use crate::file_access::FileAccess;
use crate::files::ConfigProviders;
use crate::settings::{RawConfig, split_list, with_prefix};
use anyhow::{Context as _, ensure};
use millrace_client::properties::Properties;
use millrace_client::{Client, ClientConfig};
use millrace_http::guard::AllowedHosts;
use std::time::Duration;

/// Kafka Connect listens on all interfaces by default. A client of the API acts with the worker's
/// credentials, so this worker listens on loopback.
const DEFAULT_LISTENER: &str = "http://localhost:8083";
/// A topic that appears or grows is noticed within this time.
const METADATA_MAX_AGE: Duration = Duration::from_secs(30);

/// The worker's settings, and the config providers that they declare.
pub struct WorkerConfig {
    /// All settings as text, with references to config providers resolved. They may hold secrets.
    pub raw: RawConfig,
    pub providers: ConfigProviders,
}

impl WorkerConfig {
    pub fn new(raw: &RawConfig) -> anyhow::Result<WorkerConfig> {
        let providers = ConfigProviders::new(raw)?;
        let config = WorkerConfig {
            raw: providers.resolve(raw, &FileAccess::Unrestricted)?,
            providers,
        };
        ensure!(
            config.raw.contains_key("bootstrap.servers"),
            "bootstrap.servers: this setting is required"
        );
        ClientConfig::new(Vec::new()).apply(&config.client_settings("admin", &RawConfig::new()))?;
        Ok(config)
    }

    pub fn get<'a>(&'a self, name: &str, default: &'a str) -> &'a str {
        self.raw.get(name).map_or(default, |value| value.trim())
    }

    /// Returns the host and port of the REST API. An empty host means all interfaces.
    pub fn listener(&self) -> anyhow::Result<String> {
        let url = self.get("listeners", DEFAULT_LISTENER).to_lowercase();
        let address = url
            .strip_prefix("http://")
            .filter(|address| !address.contains(','));
        let address = address.with_context(|| {
            format!("listeners: \"{url}\" is invalid; expected one URL such as {DEFAULT_LISTENER}")
        })?;
        Ok(address.to_owned())
    }

    fn list<'a>(&'a self, name: &'static str) -> impl Iterator<Item = &'a str> {
        split_list(self.get(name, ""))
    }

    /// Returns the files that the connectors from the REST API may use.
    pub fn rest_file_access(&self) -> FileAccess {
        FileAccess::Within(self.list("rest.allowed.paths").map(Into::into).collect())
    }

    /// Returns the names under which the REST API may be called.
    pub fn allowed_hosts(&self, is_loopback: bool) -> anyhow::Result<AllowedHosts> {
        let setting = "rest.allowed.hosts";
        let mut names = Vec::from_iter(self.list(setting).map(str::to_owned));
        // A browser does not send the API's password to the attacker's host name.
        if names.is_empty() && !is_loopback && self.raw.contains_key("rest.basic.auth.file") {
            names.push("*".to_owned());
        }
        names.extend(
            self.listener()?
                .rsplit_once(':')
                .map(|(host, _)| host.to_owned()),
        );
        Ok(AllowedHosts {
            names,
            allows_private_names: !is_loopback,
            setting,
        })
    }

    pub fn offsets_topic(&self) -> &str {
        self.get("offset.storage.topic", "connect-offsets")
    }

    /// Returns the settings of a `consumer`, `producer` or `admin` client. Unlike in Kafka Connect,
    /// each of them inherits the worker's own connection settings.
    pub fn client_settings(&self, role: &str, connector: &RawConfig) -> Properties {
        let own = format!("{role}.");
        let overrides = format!("{role}.override.");
        let shared = with_prefix(&self.raw, "").filter(|(name, _)| is_shared(name));
        let mut properties = Properties::default();
        for (name, value) in shared
            .chain(with_prefix(&self.raw, &own))
            .chain(with_prefix(connector, &overrides))
        {
            properties.set(name, value);
        }
        properties
    }
}

/// Returns whether all Kafka clients inherit a setting of the worker.
pub fn is_shared(name: &str) -> bool {
    ["bootstrap.", "security.", "sasl.", "ssl."]
        .iter()
        .any(|prefix| name.starts_with(prefix))
}

pub fn client(settings: &Properties, id: &str) -> Result<Client, millrace_client::Error> {
    let mut config = ClientConfig::new(Vec::new()).with_client_id(id);
    config.metadata_max_age = METADATA_MAX_AGE;
    config.apply(settings)?;
    Ok(Client::new(config))
}
