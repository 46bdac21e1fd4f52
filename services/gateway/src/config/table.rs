//! The gateway's settings, with their defaults and descriptions, and their lookup.
//!
//! One table decides which names are accepted, supplies the defaults, and is the source of
//! `docs/reference/gateway.md`, which `tests/reference.rs` generates.

use anyhow::{Context as _, anyhow, bail};
use millrace_client::properties::Properties;
use std::str::FromStr;

/// Name, default and description. A name that ends in `*` stands for a family of settings.
#[rustfmt::skip]
pub const SETTINGS: &[(&str, &str, &str)] = &[
    ("bootstrap.servers", "localhost:9092",
     "The brokers' listener that the gateway uses on behalf of its callers."),
    ("client.*", "",
     "Kafka client settings for that listener, such as `client.security.protocol` and \
      `client.ssl.truststore.location`. With a SASL protocol, callers must authenticate. A \
      keystore or a JAAS configuration is rejected, because every caller would share it."),
    ("client.sasl.mechanism", "SCRAM-SHA-512",
     "The mechanism for HTTP Basic and the login form: SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN. \
      OAUTHBEARER disables passwords. Bearer tokens always use OAUTHBEARER."),
    ("client.sasl.oauthbearer.sub.claim.name", "sub",
     "The claim from which the brokers take a token's principal. The gateway charges its shared \
      pools to that principal."),
    ("listeners", "http://localhost:8082",
     "The `http` or `https` URLs on which to serve the REST API and the console."),
    ("schema.registry.listeners", "http://localhost:8081",
     "The URLs on which to serve the schema registry. An empty value disables the registry."),
    ("metrics.listener", "",
     "The host and port for `/metrics`, `/healthz` and `/readyz`, in plain HTTP."),
    ("ssl.*", "",
     "Kafka's TLS settings. The keystore serves `https` listeners and is reloaded when its file \
      changes. The truststore verifies replicas, the OIDC provider, Connect and \
      metrics endpoints."),
    ("allowed.hosts", "",
     "The accepted values of the Host header, without ports, or `*`. By default a loopback \
      listener accepts only loopback names, which prevents DNS rebinding, and others accept all."),
    ("peers", "",
     "The `listeners` URLs of all replicas. A host name stands for all of its addresses."),
    ("read.only", "false", "Rejects every request that would change something."),
    ("console.read.only", "false", "Like `read.only`, but only for the console."),
    ("console.directory", "", "Serves the console from this directory, for development."),
    ("session.secret", "",
     "Encrypts session cookies. At least 32 characters, and the same on all replicas. By default \
      it is random, and a restart ends all sessions."),
    ("oidc.issuer.url", "", "The OpenID Connect provider for logging in to the console."),
    ("oidc.client.id", "", "The console's client id at the provider."),
    ("oidc.client.secret", "", "The console's client secret, unless it is a public client."),
    ("oidc.scope", "openid", "The scopes to request, separated by spaces."),
    ("oidc.redirect.url", "",
     "The public URL of `/api/oidc/callback`. By default it is derived from the request."),
    ("broker.metrics.urls", "",
     "The brokers' `/metrics` URLs, for the console's charts. A host name stands for all of its \
      addresses."),
    ("broker.metrics.interval.ms", "10000", "The time between scrapes."),
    ("connect.*", "",
     "Connect clusters for the console: `connect.NAME.url`, and optionally `.username`, \
      `.password` and `.read.only`."),
    ("connect.file", "", "A file with more `connect.NAME.*` settings, read at each request."),
    ("kafkastore.*", "",
     "Kafka client settings for the registry's own principal. They take precedence over \
      `bootstrap.servers` and `client.*`."),
    ("kafkastore.topic", "_schemas", "The compacted topic that stores the schemas."),
    ("kafkastore.topic.replication.factor", "",
     "Its replication factor. By default 3, or the number of brokers if that is lower. \
      Stopped and cordoned brokers count. The registry waits until there are enough brokers for \
      their `default.replication.factor`."),
    ("schema.compatibility.level", "BACKWARD", "The level until one is set through the API."),
    ("principal.share.percent", "50",
     "How much of a shared pool one principal may hold, as a percentage of what the others leave. \
      It does not apply to callers that may alter the cluster."),
    ("schema.registry.max.bytes", "33554432",
     "The memory for all stored schemas. Each principal may fill its share. Schemas that are \
      already stored are loaded even if they exceed it."),
    ("request.max.bytes", "8388608", "The largest request body, or record in a v3 stream."),
    ("consumer.instances.max", "1000", "The most v2 consumer instances on one replica."),
    ("consumer.instance.timeout.ms", "300000", "An instance is closed after this much idle time."),
    ("scans.max", "64", "The most reads, searches and tails in progress on one replica."),
    ("scan.max.bytes", "10737418240", "A search ends after scanning this many bytes."),
    ("scan.timeout.ms", "600000", "A search ends after this time."),
    ("work.threads", "2",
     "The threads that parse, decompress and render. There are at least two, and a tenant uses at \
      most half of them. Allow about 100 MiB of memory for each."),
    ("log.format", "", "`text` or `json`. By default, text on a terminal and JSON otherwise."),
];

/// Properties whose names are known and whose placeholders are resolved. The getters for single
/// settings fall back to the defaults in [`SETTINGS`].
pub struct Settings(Properties);

impl Settings {
    /// Resolves placeholders. An unknown name is an error, so that a typo in `read.only` cannot go
    /// unnoticed.
    pub fn new(properties: &Properties) -> anyhow::Result<Settings> {
        let mut resolved = Properties::default();
        for (name, value) in properties.iter() {
            let names = SETTINGS.iter().map(|(known, ..)| *known);
            let is_match = |known: &str| match known.strip_suffix('*') {
                Some(prefix) => name.starts_with(prefix),
                None => name == known,
            };
            if !names.clone().any(is_match) {
                let closest = names.min_by_key(|known| strsim::levenshtein(name, known));
                let closest = closest.unwrap_or_default();
                bail!("{name}: unknown setting; the most similar one is {closest}");
            }
            resolved.set(name, resolve(value).context(name.to_owned())?);
        }
        Ok(Settings(resolved))
    }

    pub fn text(&self, name: &str) -> &str {
        let default = || SETTINGS.iter().find(|row| row.0 == name).map(|row| row.1);
        self.0.get(name).or_else(default).unwrap_or_default().trim()
    }

    pub fn optional(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    pub fn list(&self, name: &str) -> impl Iterator<Item = &str> {
        let items = self.text(name).split(',').map(str::trim);
        items.filter(|item| !item.is_empty())
    }

    pub fn flag(&self, name: &str) -> anyhow::Result<bool> {
        Ok(self.0.boolean(name)?.unwrap_or(self.text(name) == "true"))
    }

    pub fn positive<T: FromStr + PartialOrd + Default>(&self, name: &str) -> anyhow::Result<T> {
        let text = self.text(name);
        let number = text.parse().ok().filter(|number| *number > T::default());
        number.ok_or_else(|| anyhow!("{name}={text}: expected a positive integer"))
    }

    /// Returns the settings that start with `prefix`, without it.
    pub fn with_prefix(&self, prefix: &str) -> Properties {
        let mut selected = Properties::default();
        for (name, value) in self.0.iter() {
            if let Some(name) = name.strip_prefix(prefix) {
                selected.set(name, value);
            }
        }
        selected
    }
}

/// Replaces `${env:NAME}` and `${file:PATH}`.
fn resolve(value: &str) -> anyhow::Result<String> {
    let (mut resolved, mut rest) = (String::new(), value);
    while let Some((before, after)) = rest.split_once("${")
        && let Some((placeholder, after)) = after.split_once('}')
    {
        resolved.push_str(before);
        resolved.push_str(&match placeholder.split_once(':') {
            Some(("env", name)) => {
                std::env::var(name).with_context(|| format!("cannot read the variable {name}"))?
            }
            Some(("file", path)) => std::fs::read_to_string(path)
                .with_context(|| format!("cannot read {path}"))?
                .trim()
                .to_owned(),
            _ => format!("${{{placeholder}}}"),
        });
        rest = after;
    }
    Ok(resolved + rest)
}
