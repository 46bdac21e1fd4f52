//! Validates a connector's settings, and turns them into the [`ConnectorDefinition`] that its tasks
//! run from.
//!
//! Validation resolves references to secrets, finds the plugin, and builds the converters, the
//! transforms and a trial instance of the plugin. Mistakes are thus reported before a task starts.
//! Each converter, transform, predicate and Kafka client checks the settings under its own prefix.
//! All other settings must be in the plugin's table.

mod overrides;
mod tables;
#[cfg(test)]
mod tests;

pub use overrides::{CLIENT_NAMES, CONSUMER_NAMES, PRODUCER_NAMES};
pub use tables::{COMMON_SETTINGS, SINK_SETTINGS, SOURCE_SETTINGS};

use crate::connectors::{self, Plugin, PluginKind};
use crate::converter::Converter;
use crate::file_access::FileAccess;
use crate::settings::{Config, RawConfig, SettingError, with_prefix};
use crate::sink::AnySink;
use crate::transforms::{self, TransformChain, whole_match};
use crate::worker_config::WorkerConfig;
use millrace_client::properties::Properties;
use regex::Regex;

const TOPIC_CREATION_PREFIX: &str = "topic.creation.default.";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
/// The prefixes of the settings that the converters, the transforms and the clients check.
const NESTED_PREFIXES: [&str; 7] = [
    "transforms.",
    "predicates.",
    "key.converter.",
    "value.converter.",
    "consumer.override.",
    "producer.override.",
    "admin.override.",
];
const MAX_NAME_BYTES: usize = 200;
/// Shorter values are not hidden, because they occur in ordinary words.
const MIN_SECRET_BYTES: usize = 4;

/// The validated, immutable configuration of a connector, which all its tasks share.
pub struct ConnectorDefinition {
    pub name: String,
    pub plugin: &'static Plugin,
    /// Whether the plugin is an [`AnySink::Staged`].
    pub is_staged: bool,
    /// The common settings and the plugin's own.
    pub config: Config,
    /// The files that the settings may name.
    pub files: FileAccess,
    /// The settings of the topics that a source creates. The brokers validate them.
    pub topic_configs: Vec<(String, Option<String>)>,
    pub key_converter: Converter,
    pub value_converter: Converter,
    pub transforms: TransformChain,
    pub topic_pattern: Option<Regex>,
    pub consumer: Properties,
    pub producer: Properties,
    pub admin: Properties,
    pub offsets_topic: String,
    /// All settings as text, with references to config providers resolved. They may hold secrets.
    raw: RawConfig,
    /// The values that came from config providers, longest first.
    secrets: Vec<String>,
}

impl ConnectorDefinition {
    /// Validates the settings without contacting any other system.
    pub fn new(
        written: &RawConfig,
        worker: &WorkerConfig,
        files: FileAccess,
    ) -> Result<ConnectorDefinition, Vec<SettingError>> {
        let raw = worker
            .providers
            .resolve(written, &files)
            .map_err(|error| vec![error])?;
        files.check_credentials(&raw).map_err(|error| vec![error])?;
        let plugin = connectors::find(raw.get("connector.class").map_or("", |class| class))
            .map_err(|error| vec![error])?;

        let table = plugin.all_settings();
        let mut own = raw.clone();
        own.retain(|name, _| {
            !NESTED_PREFIXES
                .iter()
                .any(|prefix| name.starts_with(prefix))
        });
        let mut topic_configs = Vec::new();
        if let PluginKind::Source(_) = plugin.kind {
            for (config, value) in with_prefix(&raw, TOPIC_CREATION_PREFIX) {
                let name = format!("{TOPIC_CREATION_PREFIX}{config}");
                if table.iter().all(|setting| setting.name != name) {
                    own.remove(&name);
                    topic_configs.push((config.to_owned(), Some(value.trim().to_owned())));
                }
            }
        }

        // Parse all parts before failing, so that their errors are reported together.
        let mut errors = Vec::new();
        let config = Config::parse(&table, &own, "").map_err(|found| errors.extend(found));
        let mut converter =
            |name| Converter::new(name, &raw, &worker.raw).map_err(|found| errors.extend(found));
        let converters = (converter("key.converter"), converter("value.converter"));
        let transforms = TransformChain::new(&raw).map_err(|found| errors.extend(found));
        let (Ok(config), (Ok(key_converter), Ok(value_converter)), Ok(transforms)) =
            (config, converters, transforms)
        else {
            return Err(errors);
        };

        let mut definition = ConnectorDefinition {
            secrets: worker.providers.referenced_values(written, &files),
            name: config.text("name").to_owned(),
            plugin,
            is_staged: false,
            key_converter,
            value_converter,
            transforms,
            topic_pattern: None,
            consumer: worker.client_settings("consumer", &raw),
            producer: worker.client_settings("producer", &raw),
            admin: worker.client_settings("admin", &raw),
            offsets_topic: worker.offsets_topic().to_owned(),
            config,
            files,
            topic_configs,
            raw,
        };
        definition.check().map_err(|error| vec![error])?;
        overrides::check(&definition)?;
        Ok(definition)
    }

    fn check(&mut self) -> Result<(), SettingError> {
        if self.name.len() > MAX_NAME_BYTES || self.name.contains(char::is_control) {
            let message =
                format!("must have at most {MAX_NAME_BYTES} bytes and no control characters");
            return Err(SettingError::new("name", message));
        }
        match self.plugin.kind {
            PluginKind::Source(new) => new(&self.config, &self.files).map(drop),
            PluginKind::Sink(new) => {
                self.check_topics()?;
                self.check_sink()?;
                match new(&self.config, &self.files)? {
                    AnySink::Direct(_) => Ok(()),
                    AnySink::Staged(_) => {
                        self.is_staged = true;
                        self.check_staged_sink()
                    }
                }
            }
        }
    }

    fn check_staged_sink(&self) -> Result<(), SettingError> {
        let name = "consumer.override.auto.offset.reset";
        match self.raw.get(name) {
            Some(reset) if !reset.trim().eq_ignore_ascii_case("earliest") => {
                Err(SettingError::new(
                    name,
                    "must be earliest; to start at a later record, set the connector's offsets",
                ))
            }
            _ => Ok(()),
        }
    }

    fn check_sink(&self) -> Result<(), SettingError> {
        let config = &self.config;
        config.forbid_unless(
            self.tolerates_errors(),
            &[DEAD_LETTER_TOPIC],
            "errors.tolerance=all",
        )?;
        for name in ["topic.replication.factor", "context.headers.enable"] {
            config.forbid_without(DEAD_LETTER_TOPIC, &format!("errors.deadletterqueue.{name}"))?;
        }
        for (part, converter) in [
            ("key", &self.key_converter),
            ("value", &self.value_converter),
        ] {
            // The worker may have this setting for its sources.
            let name = format!("{part}.converter.use.latest.version");
            if converter.uses_latest_version() && self.raw.contains_key(&name) {
                return Err(SettingError::new(
                    &name,
                    "must be false, because a sink reads each record with the schema that wrote it",
                ));
            }
        }
        Ok(())
    }

    fn check_topics(&mut self) -> Result<(), SettingError> {
        let topics = self.config.list("topics");
        let pattern = self.config.optional("topics.regex");
        if topics.is_empty() == pattern.is_none() {
            return Err(SettingError::new(
                "topics",
                "set either topics or topics.regex",
            ));
        }
        self.topic_pattern = pattern
            .map(|pattern| whole_match("topics.regex", pattern))
            .transpose()?;
        match self.config.optional(DEAD_LETTER_TOPIC) {
            Some(name)
                if topics.iter().any(|topic| topic == name)
                    || self
                        .topic_pattern
                        .as_ref()
                        .is_some_and(|pattern| pattern.is_match(name)) =>
            {
                Err(SettingError::new(
                    DEAD_LETTER_TOPIC,
                    "must not be a topic that the connector reads",
                ))
            }
            _ => Ok(()),
        }
    }

    /// Masks the values from config providers in an error message. The API shows only references to
    /// these values, so its clients could not recognize them.
    pub fn hide_secrets(&self, message: String) -> String {
        let secrets = self
            .secrets
            .iter()
            .filter(|secret| secret.len() >= MIN_SECRET_BYTES);
        secrets.fold(message, |message, secret| {
            message.replace(secret, "********")
        })
    }

    pub fn has_same_settings(&self, other: &ConnectorDefinition) -> bool {
        self.raw == other.raw
    }

    pub fn tasks(&self) -> usize {
        self.config
            .number("tasks.max")
            .min(self.plugin.description.max_tasks)
    }

    /// Returns the consumer group of a sink.
    pub fn group(&self) -> String {
        self.consumer
            .get("group.id")
            .map_or_else(|| format!("connect-{}", self.name), str::to_owned)
    }

    pub fn tolerates_errors(&self) -> bool {
        self.config.text("errors.tolerance") == "all"
    }
}

/// Returns the first class in a worker's or a connector's settings that only a JVM can provide.
pub fn find_jvm_class(raw: &RawConfig) -> Option<&str> {
    let is_native = |name: &str, class: &str| match name {
        "connector.class" => connectors::find(class).is_ok(),
        "key.converter" | "value.converter" => Converter::is_native(class),
        "rest.extension.classes" => class.trim().is_empty(),
        _ if name.starts_with("config.providers.") && name.ends_with(".class") => {
            class.starts_with("org.apache.kafka.")
        }
        _ if (name.starts_with("transforms.") || name.starts_with("predicates."))
            && name.split('.').skip(2).eq(["type"]) =>
        {
            transforms::is_native(class)
        }
        _ => true,
    };
    raw.iter()
        .find(|(name, class)| !is_native(name, class))
        .map(|(_, class)| class.as_str())
}
