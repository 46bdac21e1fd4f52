//! The built-in connector plugins, and their lookup by `connector.class`.
//!
//! Plugins are compiled in. Each has a Java class name, because Kafka Connect's settings and REST
//! API identify plugins that way. To add one, implement [`Sink`] or [`Source`] in a new file and
//! list it in [`PLUGINS`].

mod amqp;
mod file_sink;
mod file_source;
mod followed_file;
#[cfg(feature = "iceberg")]
mod iceberg;
mod iceberg_plugin;
mod postgres;
mod render;
mod s3;
mod search;

use crate::definition::{COMMON_SETTINGS, SINK_SETTINGS, SOURCE_SETTINGS};
use crate::file_access::FileAccess;
use crate::settings::{Config, Setting, SettingError, fixed, simple_name};
use crate::sink::{AnySink, Sink};
use crate::source::Source;
use millrace_tls::{ClientTlsSettings, Password, StoreSource, TrustStoreSettings};
use std::sync::{Arc, LazyLock};

pub static PLUGINS: LazyLock<Vec<Plugin>> = LazyLock::new(|| {
    vec![
        Plugin::source::<file_source::FileSource>(),
        Plugin::sink::<file_sink::FileSink>(),
        Plugin::sink::<postgres::PostgresSink>(),
        Plugin::sink::<s3::S3Sink>(),
        iceberg_plugin::plugin(),
        Plugin::sink::<search::SearchSink>(),
        Plugin::source::<amqp::AmqpSource>(),
        Plugin::sink::<amqp::AmqpSink>(),
    ]
});

/// The names, settings and task limit that a plugin declares.
pub struct PluginDescription {
    /// The full class name. As in Kafka Connect, users may omit the package and the suffix
    /// `Connector`.
    pub class: &'static str,
    /// Another short name that selects the plugin.
    pub alias: Option<&'static str>,
    pub settings: &'static [Setting],
    /// The names of the plugin's settings that few connectors need. A form shows them on request.
    pub advanced: &'static [&'static str],
    /// The settings of the plugins that this one replaces, as far as they have a fixed value here.
    pub fixed: &'static [Setting],
    /// The most tasks that a connector runs, even if `tasks.max` is higher.
    pub max_tasks: usize,
}

impl PluginDescription {
    const fn new(class: &'static str, settings: &'static [Setting]) -> PluginDescription {
        PluginDescription {
            class,
            alias: None,
            settings,
            advanced: &[],
            fixed: &[],
            max_tasks: usize::MAX,
        }
    }
}

/// A kind of connector that the worker can run, such as the PostgreSQL sink.
pub struct Plugin {
    pub description: PluginDescription,
    pub kind: PluginKind,
}

/// The direction of a plugin, with the constructor that creates an instance for one task.
#[derive(Clone, Copy)]
pub enum PluginKind {
    Source(fn(&Config, &FileAccess) -> Result<Box<dyn Source>, SettingError>),
    Sink(fn(&Config, &FileAccess) -> Result<AnySink, SettingError>),
}

impl PluginKind {
    pub fn name(self) -> &'static str {
        match self {
            PluginKind::Source(_) => "source",
            PluginKind::Sink(_) => "sink",
        }
    }
}

impl Plugin {
    fn source<S: Source + 'static>() -> Plugin {
        Plugin {
            description: S::describe(),
            kind: PluginKind::Source(|config, files| Ok(Box::new(S::new(config, files)?))),
        }
    }

    fn sink<S: Sink + 'static>() -> Plugin {
        Plugin {
            description: S::describe(),
            kind: PluginKind::Sink(|config, files| {
                Ok(AnySink::Direct(Box::new(S::new(config, files)?)))
            }),
        }
    }

    pub fn short_name(&self) -> &'static str {
        simple_name(self.description.class).trim_end_matches("Connector")
    }

    pub fn all_settings(&self) -> Vec<Setting> {
        let (of_kind, fixed_of_kind) = match self.kind {
            PluginKind::Sink(_) => (SINK_SETTINGS, fixed::SINK),
            PluginKind::Source(_) => (SOURCE_SETTINGS, fixed::SOURCE),
        };
        let PluginDescription {
            settings, fixed, ..
        } = self.description;
        [
            COMMON_SETTINGS,
            of_kind,
            settings,
            fixed::CONNECTOR,
            fixed_of_kind,
            fixed,
        ]
        .concat()
    }
}

/// Finds a plugin by its full class name, its short name or its alias.
pub fn find(class: &str) -> Result<&'static Plugin, SettingError> {
    let short = class.trim().trim_end_matches("Connector");
    let is_named = |plugin: &&Plugin| {
        plugin.description.class == class.trim()
            || [Some(plugin.short_name()), plugin.description.alias].contains(&Some(short))
    };
    PLUGINS.iter().find(is_named).ok_or_else(|| {
        let known = Vec::from_iter(PLUGINS.iter().map(Plugin::short_name)).join(", ");
        let message = format!(
            "\"{class}\" is not a native connector; use one of {known}, or run \
            it on Apache Kafka Connect"
        );
        SettingError::new("connector.class", message)
    })
}

/// Returns TLS settings that trust the CAs in a PEM, PKCS#12 or JKS file, or else the system's.
pub(crate) fn tls_config(
    truststore: Option<&str>,
    password: Option<&str>,
    verifies_hostnames: bool,
) -> crate::error::Result<Arc<rustls::ClientConfig>> {
    let settings = tls_settings(truststore, password, verifies_hostnames);
    millrace_tls::client_config(&settings).map_err(crate::error::Error::fatal)
}

/// Like [`tls_config`], for a library that loads the truststore itself.
fn tls_settings(
    truststore: Option<&str>,
    password: Option<&str>,
    verifies_hostnames: bool,
) -> ClientTlsSettings {
    let truststore = truststore.map(|location| TrustStoreSettings {
        // On Kubernetes, the certificates themselves can come from a Secret.
        source: if location.contains("-----BEGIN") {
            StoreSource::Text(location.to_owned())
        } else {
            StoreSource::File(location.into())
        },
        password: password.map(|password| Password(password.to_owned())),
    });
    ClientTlsSettings {
        truststore,
        verifies_hostnames,
        ..ClientTlsSettings::default()
    }
}

/// Returns two lowercase hexadecimal digits for each byte.
fn hex_digits(bytes: &[u8]) -> impl Iterator<Item = char> {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16))
}
