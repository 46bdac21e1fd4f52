//! The native connectors. To add one, implement [`Sink`] or [`Source`] in a new file and list it in
//! [`PLUGINS`].

mod amqp;
mod file_sink;
mod file_source;
mod postgres;
mod s3;
mod search;

use crate::definition::{COMMON_SETTINGS, SINK_SETTINGS};
use crate::settings::{Config, Setting, SettingError, simple_name};
use crate::sink::Sink;
use crate::source::Source;
use millrace_tls::{ClientTlsSettings, Password, StoreSource, TrustStoreSettings};
use std::sync::{Arc, LazyLock};

pub static PLUGINS: LazyLock<Vec<Plugin>> = LazyLock::new(|| {
    vec![
        Plugin::source::<file_source::FileSource>(),
        Plugin::sink::<file_sink::FileSink>(),
        Plugin::sink::<postgres::PostgresSink>(),
        Plugin::sink::<s3::S3Sink>(),
        Plugin::sink::<search::SearchSink>(),
        Plugin::source::<amqp::AmqpSource>(),
        Plugin::sink::<amqp::AmqpSink>(),
    ]
});

pub struct Description {
    /// As in Kafka Connect, the package and the suffix `Connector` may be omitted.
    pub class: &'static str,
    pub alias: Option<&'static str>,
    pub settings: &'static [Setting],
    pub max_tasks: usize,
}

impl Description {
    const fn new(class: &'static str, settings: &'static [Setting]) -> Description {
        Description {
            class,
            alias: None,
            settings,
            max_tasks: usize::MAX,
        }
    }
}

pub struct Plugin {
    pub description: Description,
    pub kind: PluginKind,
}

#[derive(Clone, Copy)]
pub enum PluginKind {
    Source(fn(&Config) -> Result<Box<dyn Source>, SettingError>),
    Sink(fn(&Config) -> Result<Box<dyn Sink>, SettingError>),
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
            kind: PluginKind::Source(|config| Ok(Box::new(S::new(config)?))),
        }
    }

    fn sink<S: Sink + 'static>() -> Plugin {
        Plugin {
            description: S::describe(),
            kind: PluginKind::Sink(|config| Ok(Box::new(S::new(config)?))),
        }
    }

    pub fn short_name(&self) -> &'static str {
        simple_name(self.description.class).trim_end_matches("Connector")
    }

    pub fn all_settings(&self) -> Vec<Setting> {
        let of_kind = if let PluginKind::Sink(_) = self.kind {
            SINK_SETTINGS
        } else {
            &[]
        };
        [COMMON_SETTINGS, of_kind, self.description.settings].concat()
    }
}

pub fn find(class: &str) -> Result<&'static Plugin, SettingError> {
    let short = class.trim().trim_end_matches("Connector");
    let is_named = |it: &&Plugin| {
        it.description.class == class.trim()
            || [Some(it.short_name()), it.description.alias].contains(&Some(short))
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
    let truststore = truststore.map(|location| TrustStoreSettings {
        // On Kubernetes, the certificates themselves can come from a Secret.
        source: match location.contains("-----BEGIN") {
            true => StoreSource::Text(location.to_owned()),
            false => StoreSource::File(location.into()),
        },
        password: password.map(|it| Password(it.to_owned())),
    });
    let settings = ClientTlsSettings {
        truststore,
        verifies_hostnames,
        ..ClientTlsSettings::default()
    };
    millrace_tls::client_config(&settings).map_err(crate::error::Error::fatal)
}
