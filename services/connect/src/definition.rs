//! Validates a connector's settings, and turns them into the [`ConnectorDefinition`] that its tasks
//! run from.
//!
//! Validation resolves references to secrets, finds the plugin, and builds the converters, the
//! transforms and a trial instance of the plugin. Mistakes are thus reported before a task starts.
//! An unknown setting is an error if it looks like a misspelling, and is otherwise ignored.

use crate::connectors::{self, Plugin, PluginKind};
use crate::converter::Converter;
use crate::file_access::FileAccess;
use crate::settings::{self, Config, Kind, RawConfig, Setting, SettingError};
use crate::transforms::{self, TransformChain, whole_match};
use crate::worker_config::WorkerConfig;
use millrace_client::ClientConfig;
use millrace_client::consumer::{ConsumerConfig, GroupConfig};
use millrace_client::producer::ProducerConfig;
use millrace_client::properties::Properties;
use regex::Regex;

pub const COMMON_SETTINGS: &[Setting] = &[
    Setting::required("name", Kind::Text, "The connector's name."),
    Setting::required("connector.class", Kind::Text, "The kind of connector."),
    Setting::optional(
        "tasks.max",
        Kind::Number(1, 64),
        "1",
        "The number of tasks in each worker. Each is a thread.",
    ),
    Setting::optional(
        "key.converter",
        Kind::Text,
        "",
        "`JsonConverter`, `StringConverter`, `ByteArrayConverter`, `AvroConverter`, \
         `ProtobufConverter` or `JsonSchemaConverter`. Defaults to the worker's.",
    ),
    Setting::optional("value.converter", Kind::Text, "", "The same for values."),
    Setting::optional(
        "transforms",
        Kind::List,
        "",
        "The aliases of the transforms, in the order in which they apply.",
    ),
    Setting::optional(
        "predicates",
        Kind::List,
        "",
        "The aliases of the predicates.",
    ),
    Setting::optional(
        "errors.tolerance",
        Kind::Choice(&["none", "all"]),
        "none",
        "Whether a bad record fails the task, or is skipped and counted.",
    ),
];

pub const SINK_SETTINGS: &[Setting] = &[
    Setting::optional("topics", Kind::List, "", "The topics to read."),
    Setting::optional(
        "topics.regex",
        Kind::Text,
        "",
        "A pattern for the topics to read, instead of `topics`.",
    ),
    Setting::optional(
        "errors.deadletterqueue.topic.name",
        Kind::Text,
        "",
        "The topic for skipped records. It is created if necessary.",
    ),
    Setting::optional(
        "errors.deadletterqueue.context.headers.enable",
        Kind::Boolean,
        "true",
        "Whether their headers give the origin and the reason.",
    ),
];

/// The prefixes of settings that have no entry in a table.
const NESTED_PREFIXES: [&str; 8] = [
    "transforms.",
    "predicates.",
    "key.converter.",
    "value.converter.",
    "consumer.override.",
    "producer.override.",
    "admin.override.",
    "topic.creation.",
];
const MAX_NAME_BYTES: usize = 200;
/// Shorter values are not hidden, because they occur in ordinary words.
const MIN_SECRET_BYTES: usize = 4;

/// The validated, immutable configuration of a connector, which all its tasks share.
pub struct ConnectorDefinition {
    pub name: String,
    pub plugin: &'static Plugin,
    /// The common settings and the plugin's own.
    pub config: Config,
    /// All settings as text, with references to config providers resolved. They may hold secrets.
    pub raw: RawConfig,
    pub key_converter: Converter,
    pub value_converter: Converter,
    pub transforms: TransformChain,
    pub topic_pattern: Option<Regex>,
    /// The names of the settings that have no effect.
    pub ignored: Vec<String>,
    pub consumer: Properties,
    pub producer: Properties,
    pub admin: Properties,
    pub offsets_topic: String,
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
        let known = Vec::from_iter(
            table
                .iter()
                .flat_map(|setting| [setting.name].into_iter().chain(setting.alias)),
        );
        let is_known = |name: &&String| {
            known.contains(&name.as_str())
                || NESTED_PREFIXES
                    .iter()
                    .any(|prefix| name.starts_with(prefix))
        };
        let ignored = Vec::from_iter(raw.keys().filter(|name| !is_known(name)).cloned());
        let mut errors = Vec::from_iter(
            ignored
                .iter()
                .filter_map(|name| settings::find_typo(name, &known)),
        );
        let config = Config::parse(&table, &raw, "").map_err(|found| errors.extend(found));
        let mut converter =
            |name| Converter::new(name, &raw, &worker.raw).map_err(|found| errors.extend(found));
        let converters = (converter("key.converter"), converter("value.converter"));
        let (Ok(config), (Ok(key_converter), Ok(value_converter)), true) =
            (config, converters, errors.is_empty())
        else {
            return Err(errors);
        };
        let mut definition = ConnectorDefinition {
            secrets: worker.providers.referenced_values(written, &files),
            name: config.text("name").to_owned(),
            plugin,
            key_converter,
            value_converter,
            transforms: TransformChain::new(&config.list("transforms"), &raw)?,
            topic_pattern: None,
            ignored,
            consumer: worker.client_settings("consumer", &raw),
            producer: worker.client_settings("producer", &raw),
            admin: worker.client_settings("admin", &raw),
            offsets_topic: worker.offsets_topic().to_owned(),
            config,
            raw,
        };
        definition.config.files = files;
        definition.check().map_err(|error| vec![error])?;
        Ok(definition)
    }

    fn check(&mut self) -> Result<(), SettingError> {
        if self.name.len() > MAX_NAME_BYTES || self.name.contains(char::is_control) {
            let message =
                format!("must have at most {MAX_NAME_BYTES} bytes and no control characters");
            return Err(SettingError::new("name", message));
        }
        (ClientConfig::new(Vec::new()).apply(&self.consumer))
            .and_then(|()| ConsumerConfig::default().apply(&self.consumer))
            .and_then(|()| GroupConfig::new("").apply(&self.consumer))
            .map_err(|error| SettingError::new("consumer.override", error))?;
        ProducerConfig::default()
            .apply(&self.producer)
            .map_err(|error| SettingError::new("producer.override", error))?;
        match self.plugin.kind {
            PluginKind::Source(new) => new(&self.config).map(drop),
            PluginKind::Sink(new) => self
                .check_topics()
                .and_then(|()| new(&self.config).map(drop)),
        }
    }

    fn check_topics(&mut self) -> Result<(), SettingError> {
        let (topics, pattern) = (
            self.config.list("topics"),
            self.config.optional("topics.regex"),
        );
        if topics.is_empty() == pattern.is_none() {
            return Err(SettingError::new(
                "topics",
                "set either topics or topics.regex",
            ));
        }
        self.topic_pattern = pattern
            .map(|pattern| whole_match("topics.regex", pattern))
            .transpose()?;
        let setting = "errors.deadletterqueue.topic.name";
        match self.config.optional(setting) {
            Some(name)
                if topics.iter().any(|topic| topic == name)
                    || self
                        .topic_pattern
                        .as_ref()
                        .is_some_and(|pattern| pattern.is_match(name)) =>
            {
                Err(SettingError::new(
                    setting,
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

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(pairs: &str) -> RawConfig {
        let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    fn errors(settings: &str) -> Vec<String> {
        let worker = "bootstrap.servers=localhost:9092 config.providers=dir,env \
            config.providers.dir.class=DirectoryConfigProvider \
            config.providers.env.class=EnvVarConfigProvider";
        let worker = WorkerConfig::new(&raw(worker)).expect("valid");
        let settings = raw(&format!("name=a {settings}"));
        let errors = ConnectorDefinition::new(&settings, &worker, worker.rest_file_access()).err();
        errors.iter().flatten().map(ToString::to_string).collect()
    }

    #[test]
    fn every_invalid_setting_is_named() {
        assert_eq!(
            errors("connector.class=PostgresSink topics=a insert.mod=upsert tasks.max=0"),
            [
                "insert.mod: unknown setting; did you mean insert.mode?",
                "tasks.max: \"0\" is invalid; expected a number from 1 to 64",
                "connection.url: this setting is required",
            ]
        );
        assert_eq!(
            errors("connector.class=FileStreamSink"),
            ["topics: set either topics or topics.regex"]
        );
        assert_eq!(
            errors("connector.class=FileStreamSink topics=a max.retries=3"),
            [""; 0]
        );
    }

    #[test]
    fn connector_from_the_api_cannot_name_a_file() {
        for settings in [
            "file=/etc/passwd",
            "connector.class=FileStreamSource topic=a file=/etc/passwd",
            "connector.class=FileStreamSource topic=a",
            "connector.class=PostgresSink connection.url=postgres://db/a?sslroot%63ert=/ca",
            "tasks.max=${dir:/etc:passwd}",
            "value.converter.schema.registry.ssl.truststore.certificates=/ca",
            "consumer.override.ssl.keystore.location=/-----BEGIN",
            "admin.override.sasl.oauthbearer.token.endpoint.url=FILE:/token",
            "admin.override.sasl.jaas.config=Module\trequired\tssl.keystore.location=\"/key\";",
        ] {
            let topics = if settings.contains("topic=") {
                ""
            } else {
                "topics=a"
            };
            let errors = errors(&format!(
                "connector.class=FileStreamSink {topics} {settings}"
            ));
            assert!(
                errors.concat().contains("REST API"),
                "{settings}: {errors:?}"
            );
        }
        assert!(errors("tasks.max=${env:PATH}")[0].contains("allowlist.pattern"));
    }

    #[test]
    fn any_class_that_is_not_native_is_found() {
        assert_eq!(
            find_jvm_class(&raw(
                "connector.class=FileStreamSource transforms.a.type=Filter"
            )),
            None
        );
        for name in ["connector.class", "value.converter", "transforms.a.type"] {
            assert_eq!(
                find_jvm_class(&raw(&format!("{name}=com.example.A"))),
                Some("com.example.A")
            );
        }
    }
}
