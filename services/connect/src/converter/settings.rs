//! The settings of the converters that use a schema registry, under Confluent's names.
//!
//! Each name follows the prefix `key.converter.` or `value.converter.`. A converter without a URL
//! of its own uses the worker's registry. Credentials are removed from the URLs, and are sent in a
//! header.

use crate::connectors::tls_config;
use crate::settings::{Config, Kind, RawConfig, Setting, SettingError};
use millrace_admin::rest::Credentials;
use percent_encoding::percent_decode_str;
use reqwest::Url;
use std::sync::Arc;

const URL: &str = "schema.registry.url";

pub const REGISTRY_SETTINGS: &[Setting] = &[
    Setting::required(
        URL,
        Kind::List,
        "The registry's URLs. A failed request tries the next one. Defaults to the worker's.",
    ),
    Setting::optional(
        "basic.auth.credentials.source",
        Kind::Choice(&["USER_INFO", "URL"]),
        "",
        "Where the user and the password are. Defaults to the place that has them.",
    )
    .alias("schema.registry.basic.auth.credentials.source"),
    Setting::optional(
        "basic.auth.user.info",
        Kind::Password,
        "",
        "`user:password` for basic authentication.",
    )
    .alias("schema.registry.basic.auth.user.info"),
    Setting::optional(
        "bearer.auth.credentials.source",
        Kind::Choice(&["STATIC_TOKEN"]),
        "STATIC_TOKEN",
        "Where the bearer token comes from.",
    ),
    Setting::optional(
        "bearer.auth.token",
        Kind::Password,
        "",
        "A token to send instead of a password.",
    ),
    Setting::optional(
        "schema.registry.ssl.truststore.location",
        Kind::Text,
        "",
        "The CAs to trust, as a PEM, PKCS#12 or JKS file or as PEM text. Defaults to the system's.",
    )
    .alias("schema.registry.ssl.truststore.certificates"),
    Setting::optional(
        "schema.registry.ssl.truststore.password",
        Kind::Password,
        "",
        "The password of that file.",
    ),
    Setting::optional(
        "auto.register.schemas",
        Kind::Boolean,
        "true",
        "Whether a source registers the schema of its records, or only looks it up.",
    ),
    Setting::optional(
        "use.latest.version",
        Kind::Boolean,
        "false",
        "Whether a source writes with the subject's latest schema. Needs \
         `auto.register.schemas=false`.",
    ),
];

/// How a source finds the schema to write with.
#[derive(Clone, Copy, PartialEq)]
pub enum SchemaChoice {
    /// Derive a schema from the record's, and register it.
    Register,
    /// Derive a schema from the record's, which must already be registered.
    LookUp,
    /// Use the subject's latest version.
    Latest,
}

/// The validated settings of one converter that uses a schema registry.
pub struct RegistrySettings {
    /// The registry's URLs, without credentials. There is at least one.
    pub urls: Vec<Url>,
    pub credentials: Credentials,
    pub schema_choice: SchemaChoice,
    /// `key` or `value`, which ends the subject's name.
    pub part: String,
    config: Config,
}

impl RegistrySettings {
    /// Reads the settings under `converter`, which is `key.converter` or `value.converter`. `raw`
    /// holds the connector's own settings and those that it inherits.
    pub fn new(
        converter: &str,
        table: &[Setting],
        raw: &RawConfig,
        connector: &RawConfig,
        worker: &RawConfig,
    ) -> Result<RegistrySettings, Vec<SettingError>> {
        let prefix = format!("{converter}.");
        let raw = &with_worker_defaults(&prefix, raw, worker);
        let mut config = Config::parse(table, raw, &prefix)?;
        config.mark_inherited(connector, &prefix);
        check_combinations(&config).map_err(|error| error.under(&prefix))?;

        let invalid = |name, message| SettingError::new(name, message).under(&prefix);
        let is_http = |url: &Url| ["http", "https"].contains(&url.scheme());
        let urls: Option<Vec<Url>> = config
            .list(URL)
            .into_iter()
            .map(|url| Url::parse(&url).ok().filter(is_http))
            .collect();
        let Some(mut urls) = urls.filter(|urls| !urls.is_empty()) else {
            return Err(invalid(URL, "expected URLs such as http://localhost:8081"));
        };

        let credentials = credentials(&config, &urls[0])
            .ok_or_else(|| invalid("basic.auth.user.info", "expected user:password"))?;
        for url in &mut urls {
            // These fail only for a URL without a host.
            let _ = (url.set_username(""), url.set_password(None));
        }

        let part = converter.trim_end_matches(".converter").to_owned();
        Ok(RegistrySettings {
            urls,
            credentials,
            schema_choice: match config.boolean("auto.register.schemas") {
                true => SchemaChoice::Register,
                false if config.boolean("use.latest.version") => SchemaChoice::Latest,
                false => SchemaChoice::LookUp,
            },
            part,
            config,
        })
    }

    pub fn tls(&self) -> crate::error::Result<Arc<rustls::ClientConfig>> {
        let truststore = |name| {
            self.config
                .optional(&format!("schema.registry.ssl.truststore.{name}"))
        };
        tls_config(truststore("location"), truststore("password"), true)
    }
}

fn check_combinations(config: &Config) -> Result<(), SettingError> {
    let registers = config.boolean("auto.register.schemas");
    config.forbid_unless(
        !registers,
        &["use.latest.version"],
        "auto.register.schemas=false",
    )?;
    config.forbid_unless(
        config.optional("bearer.auth.token").is_none(),
        &["basic.auth.user.info", "basic.auth.credentials.source"],
        "bearer.auth.token is removed",
    )?;
    config.forbid_unless(
        config.text("basic.auth.credentials.source") != "URL",
        &["basic.auth.user.info"],
        "basic.auth.credentials.source=USER_INFO",
    )?;
    config.forbid_without(
        "schema.registry.ssl.truststore.location",
        "schema.registry.ssl.truststore.password",
    )
}

/// A converter without a URL uses the worker's `schema.registry.*`. A converter with its own URL
/// inherits none of them, so that the worker's password does not go to another server.
fn with_worker_defaults(prefix: &str, raw: &RawConfig, worker: &RawConfig) -> RawConfig {
    let has = |name: &str| raw.contains_key(&format!("{prefix}{name}"));
    let is_replaced = |setting: &Setting| {
        setting.names().any(has) || (setting.name.starts_with("basic.") && has("bearer.auth.token"))
    };
    let inherited = REGISTRY_SETTINGS
        .iter()
        .filter(|setting| !has(URL) && !is_replaced(setting));
    let names = inherited
        .flat_map(Setting::names)
        .filter(|name| name.starts_with("schema.registry."));
    let defaults =
        names.filter_map(|name| Some((format!("{prefix}{name}"), worker.get(name)?.clone())));
    defaults.chain(raw.clone()).collect()
}

/// Returns `None` if `basic.auth.user.info` is needed, but is missing or malformed.
fn credentials(config: &Config, url: &Url) -> Option<Credentials> {
    if let Some(token) = config.optional("bearer.auth.token") {
        return Some(Credentials::Bearer(token.trim().to_owned()));
    }
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let user_info = config.optional("basic.auth.user.info");
    Some(
        match (config.text("basic.auth.credentials.source"), user_info) {
            ("USER_INFO", _) | ("", Some(_)) => {
                let (user, password) = user_info?.split_once(':')?;
                Credentials::Basic {
                    user: user.to_owned(),
                    password: password.to_owned(),
                }
            }
            _ if url.username().is_empty() => Credentials::None,
            _ => Credentials::Basic {
                user: decode(url.username()),
                password: decode(url.password().unwrap_or_default()),
            },
        },
    )
}
