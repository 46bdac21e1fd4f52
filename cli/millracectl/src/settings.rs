//! Selects the connection settings from the options and the contexts, and interprets them.
//!
//! **Invariant:** a context's credentials go only to the context's own addresses, unless the
//! command line names both the context and another address.

use crate::{completion, contexts, input};
use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use millrace_admin::rest::{Credentials, RestClient, RestSettings, Url};
use millrace_client::ClientConfig;
use millrace_client::properties::Properties;
use millrace_client::security::parse_tls_settings;
use std::path::PathBuf;
use std::time::Duration;

pub const BOOTSTRAP: &str = "bootstrap.servers";
const LOCAL_BROKER: &str = "localhost:9092";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a silent bootstrap server delays the next one. `cluster health` has three seconds.
const CONNECT_STAGGER: Duration = Duration::from_millis(200);
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// A server with a REST API. The names of its settings start with `prefix`.
pub struct Service {
    name: &'static str,
    pub prefix: &'static str,
    option: &'static str,
    /// The service's address after `make run` or `make demo`.
    local_url: &'static str,
}

pub const REGISTRY: Service = Service {
    name: "schema registry",
    prefix: "schema.registry.",
    option: "--schema-registry-url",
    local_url: "http://localhost:8081",
};

pub const CONNECT: Service = Service {
    name: "Kafka Connect",
    prefix: "connect.",
    option: "--connect-url",
    local_url: "http://localhost:8083",
};

#[derive(Args)]
#[command(next_help_heading = "Global options")]
pub struct ConnectionOptions {
    /// Use this context instead of the current one.
    #[arg(long, global = true, value_name = "NAME", add = completion::contexts())]
    pub context: Option<String>,
    /// Brokers to contact first, separated by commas. The current context is then not used.
    #[arg(short, long, global = true, value_name = "HOST:PORT")]
    pub bootstrap_server: Option<String>,
    /// Read Kafka's client settings from this file instead of a context.
    #[arg(long, global = true, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
    /// The schema registry's URLs, separated by commas.
    #[arg(long, global = true, value_name = "URL")]
    pub schema_registry_url: Option<String>,
    /// The URLs of Kafka Connect's workers, separated by commas.
    #[arg(long, global = true, value_name = "URL")]
    pub connect_url: Option<String>,
    /// The time for each operation, including retries. The default is 20s.
    #[arg(long, global = true, value_name = "DURATION", value_parser = input::parse_duration)]
    pub timeout: Option<Duration>,
}

impl ConnectionOptions {
    pub fn resolve(&self) -> Result<Settings> {
        let context = match (&self.context, &self.bootstrap_server, &self.command_config) {
            (Some(_), _, Some(_)) => bail!("give either --context or --command-config"),
            (None, None, None) => contexts::current()?,
            (named, ..) => named.clone(),
        };
        let file = context
            .as_deref()
            .map(contexts::existing_path)
            .transpose()?
            .or_else(|| self.command_config.clone());
        let mut properties = file
            .as_deref()
            .map(Properties::read)
            .transpose()?
            .unwrap_or_default();
        if context != self.context {
            for (service, _) in self.urls() {
                properties = without(&properties, |name| {
                    name.starts_with(service.prefix)
                        || (name == USER_INFO && service.prefix == REGISTRY.prefix)
                });
            }
        }
        self.set_addresses(&mut properties);
        if properties.get(BOOTSTRAP).is_none() {
            properties.set(BOOTSTRAP, LOCAL_BROKER);
        }
        Ok(Settings {
            context,
            file,
            properties,
            timeout: self.timeout,
        })
    }

    /// Returns the services whose URLs are on the command line.
    pub fn urls(&self) -> impl Iterator<Item = (Service, &String)> {
        let urls = [
            (REGISTRY, &self.schema_registry_url),
            (CONNECT, &self.connect_url),
        ];
        urls.into_iter()
            .filter_map(|(service, url)| Some((service, url.as_ref()?)))
    }

    /// Copies the addresses on the command line to `properties`.
    pub fn set_addresses(&self, properties: &mut Properties) {
        if let Some(servers) = &self.bootstrap_server {
            properties.set(BOOTSTRAP, servers);
        }
        for (service, url) in self.urls() {
            properties.set(format!("{}url", service.prefix), url);
        }
    }
}

/// The connection settings of one command.
#[derive(Default)]
pub struct Settings {
    pub context: Option<String>,
    /// The file of the context, or `--command-config`.
    pub file: Option<PathBuf>,
    pub properties: Properties,
    pub timeout: Option<Duration>,
}

impl Settings {
    pub fn bootstrap(&self) -> &str {
        self.properties.get(BOOTSTRAP).unwrap_or_default()
    }

    /// Names the cluster in a question or an error.
    pub fn cluster_name(&self) -> String {
        match &self.context {
            Some(context) => format!("{} (context {context})", self.bootstrap()),
            None => self.bootstrap().to_owned(),
        }
    }

    pub fn client_config(&self) -> Result<ClientConfig> {
        let mut config = ClientConfig::new(Vec::new()).with_client_id("millracectl");
        (config.api_timeout, config.request_timeout) = (DEFAULT_TIMEOUT, DEFAULT_TIMEOUT);
        config.connect_stagger = CONNECT_STAGGER;
        config.apply(&self.properties)?;
        if let Some(timeout) = self.timeout {
            (config.api_timeout, config.request_timeout) = (timeout, timeout);
            config.connect_timeout = timeout;
        }
        Ok(config)
    }

    /// Returns the URLs that the user has configured for a service.
    pub fn url(&self, service: &Service) -> Option<&str> {
        self.properties.get(&format!("{}url", service.prefix))
    }

    pub fn rest(&self, service: &Service) -> Result<RestClient> {
        self.optional_rest(service)?.with_context(|| {
            let Service { name, option, .. } = service;
            format!("no {name} is configured: give {option}, or save it with `context set`")
        })
    }

    /// Returns a client for a service if its address is known. With the default broker, the service
    /// is assumed to be on this machine too. Credentials never go to that assumed address.
    pub fn optional_rest(&self, service: &Service) -> Result<Option<RestClient>> {
        let has_settings = self
            .properties
            .iter()
            .any(|(name, _)| name.starts_with(service.prefix) || name == USER_INFO);
        let is_local = !has_settings && matches!(self.bootstrap(), LOCAL_BROKER | "127.0.0.1:9092");
        let urls = self.url(service).or(is_local.then_some(service.local_url));
        let Some(urls) = urls.filter(|urls| !urls.is_empty()) else {
            return Ok(None);
        };
        let mut own = Properties::default();
        // Confluent's clients read the registry's login without a prefix.
        if let Some(login) = self
            .properties
            .get(USER_INFO)
            .filter(|_| service.prefix == REGISTRY.prefix)
        {
            own.set(USER_INFO, login);
        }
        for (name, value) in self.properties.iter() {
            if let Some(name) = name.strip_prefix(service.prefix) {
                own.set(name, value);
            }
        }
        let client = self.rest_client(service.name, urls, &own);
        client
            .map(Some)
            .with_context(|| format!("invalid settings for {}", service.name))
    }

    /// Creates a client from a service's `own` settings, whose names have no prefix.
    pub fn rest_client(
        &self,
        service: &'static str,
        urls: &str,
        own: &Properties,
    ) -> Result<RestClient> {
        let credentials = match (own.get(USER_INFO), own.get("bearer.auth.token")) {
            (Some(login), _) => {
                let (user, password) = login.split_once(':').context("expected USER:PASSWORD")?;
                Credentials::Basic {
                    user: user.to_owned(),
                    password: password.to_owned(),
                }
            }
            (None, Some(token)) => Credentials::Bearer(token.to_owned()),
            (None, None) => Credentials::None,
        };
        Ok(RestClient::new(RestSettings {
            service,
            urls: urls.split(',').map(parse_url).collect::<Result<_>>()?,
            credentials,
            tls: millrace_tls::client_config(&parse_tls_settings(own)?)?,
            timeout: self.timeout.unwrap_or(DEFAULT_TIMEOUT),
            max_response_bytes: MAX_RESPONSE_BYTES,
        })?)
    }
}

/// The setting with a service's `USER:PASSWORD`.
pub const USER_INFO: &str = "basic.auth.user.info";

fn parse_url(text: &str) -> Result<Url> {
    ensure!(
        !text.contains('@'),
        "a URL must not contain a login; use `context set --user`"
    );
    let url = Url::parse(text.trim())
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    url.with_context(|| format!("invalid URL '{text}': expected http://HOST:PORT or https://"))
}

/// Returns a copy of `properties` that lacks the settings whose names match.
pub fn without(properties: &Properties, is_removed: impl Fn(&str) -> bool) -> Properties {
    let mut kept = Properties::default();
    for (name, value) in properties.iter().filter(|(name, _)| !is_removed(name)) {
        kept.set(name, value);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_context_assumes_the_local_registry_unless_it_has_a_login() {
        let has_registry = |text: &str| {
            let settings = Settings {
                file: Some("local.properties".into()),
                properties: Properties::parse(&format!("{BOOTSTRAP}={text}")),
                ..Settings::default()
            };
            settings.rest(&REGISTRY).is_ok()
        };
        assert!(has_registry("localhost:9092"));
        assert!(!has_registry("kafka:9092"));
        assert!(!has_registry("localhost:9092\nbasic.auth.user.info=a:b"));
    }
}
