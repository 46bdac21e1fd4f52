//! Checks the worker's own file when the worker starts.
//!
//! A setting without effect causes only a warning, because the same file may also serve Apache's
//! runtime. The files of `--command-config` are not checked, because all tools share them.

use crate::converter::{REGISTRY_SETTINGS, worker_defaults};
use crate::definition::{CLIENT_NAMES, CONSUMER_NAMES, PRODUCER_NAMES};
use crate::settings::{Config, Kind, RawConfig, Setting, SettingError, fixed, split_list};
use crate::worker_config::{WorkerConfig, is_shared};

const NAMES: &[&str] = &[
    "listeners",
    "rest.allowed.hosts",
    "rest.allowed.paths",
    "rest.basic.auth.file",
    "offset.storage.topic",
    "config.providers",
    "key.converter",
    "value.converter",
];
/// The usual settings of Apache's runtime that need no warning. The native runtime stores offsets
/// in a topic after each batch, and loads no plugins.
const JVM_NAMES: &[&str] = &[
    "offset.storage.file.filename",
    "offset.flush.interval.ms",
    "offset.flush.timeout.ms",
    "plugin.path",
    "plugin.discovery",
];
const PROVIDER_NAMES: &[&str] = &["class", "param.allowed.paths", "param.allowlist.pattern"];

/// Fails if a converter has an invalid value. Otherwise returns the warnings about `file`, which
/// holds the settings as they are written in the worker's file.
pub fn check(
    file: &RawConfig,
    worker: &WorkerConfig,
) -> Result<Vec<SettingError>, Vec<SettingError>> {
    let mut unchecked = worker.raw.clone();
    unchecked.retain(|name, _| file.contains_key(name));
    let mut warnings = Vec::new();
    for setting in ["key.converter", "value.converter"] {
        warnings.extend(worker_defaults::check(setting, &worker.raw)?);
        unchecked.retain(|name, _| !name.starts_with(&format!("{setting}.")));
    }
    for (prefix, table) in tables(worker) {
        let errors = Config::parse(&table, &unchecked, &prefix).err();
        warnings.extend(errors.unwrap_or_default());
        unchecked.retain(|name, _| !name.starts_with(&prefix));
    }
    Ok(warnings)
}

/// Returns the settings under each prefix. The empty prefix comes last.
fn tables(worker: &WorkerConfig) -> Vec<(String, Vec<Setting>)> {
    let client = [&table(CLIENT_NAMES), fixed::CLIENT].concat();
    let role = |names, fixed: &[Setting]| [&client, &table(names), fixed].concat();
    let mut tables = vec![
        (
            "consumer.".to_owned(),
            role(CONSUMER_NAMES, fixed::CONSUMER),
        ),
        (
            "producer.".to_owned(),
            role(PRODUCER_NAMES, fixed::PRODUCER),
        ),
        ("admin.".to_owned(), client.clone()),
    ];
    for provider in split_list(worker.get("config.providers", "")) {
        tables.push((
            format!("config.providers.{provider}."),
            table(PROVIDER_NAMES),
        ));
    }
    let is_for_registry = |name: &str| name.starts_with("schema.registry.");
    let registry = REGISTRY_SETTINGS.iter().flat_map(Setting::names);
    let registry = Vec::from_iter(registry.filter(|name| is_for_registry(name)));
    let mut own = table(&[NAMES, JVM_NAMES, &registry].concat());
    own.extend(client.iter().filter(|setting| is_shared(setting.name)));
    own.extend(
        fixed::REGISTRY_CONVERTER
            .iter()
            .filter(|setting| is_for_registry(setting.name)),
    );
    tables.push((String::new(), own));
    tables
}

/// Returns settings that accept any value. The code that uses a value checks it.
fn table(names: &[&'static str]) -> Vec<Setting> {
    Vec::from_iter(
        names
            .iter()
            .map(|name| Setting::optional(name, Kind::Verbatim, "", "")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the names in the warnings, or those in the errors.
    fn check_names(settings: &str) -> Result<Vec<String>, Vec<String>> {
        let pairs = settings
            .lines()
            .filter(|line| !line.starts_with('#'))
            .flat_map(str::split_whitespace)
            .filter_map(|pair| pair.split_once('='));
        let file = RawConfig::from_iter(pairs.map(|(name, value)| (name.into(), value.into())));
        let mut all = file.clone();
        // These come from `--command-config`.
        all.insert("bootstrap.servers".into(), "localhost:9092".into());
        all.insert("group.id".into(), "tools".into());
        let names =
            |errors: Vec<SettingError>| errors.into_iter().map(|error| error.name).collect();
        check(&file, &WorkerConfig::new(&all).expect("valid"))
            .map(names)
            .map_err(names)
    }

    #[test]
    fn usual_files_have_no_warnings() {
        for settings in [
            include_str!("../../../config/connect-standalone.properties"),
            "value.converter=AvroConverter value.converter.schemas.enable=false",
            "consumer.group.id=a producer.acks=all admin.client.id=a security.protocol=PLAINTEXT \
             schema.registry.url=http://a config.providers=env plugin.path=/plugins \
             config.providers.env.class=EnvVarConfigProvider",
        ] {
            assert_eq!(check_names(settings), Ok(Vec::new()), "{settings}");
        }
    }

    #[test]
    fn setting_without_effect_is_a_warning() {
        let valid = "key.converter=StringConverter value.converter=AvroConverter \
            schema.registry.url=http://a config.providers=f \
            config.providers.f.class=FileConfigProvider";
        for name in [
            "listener",
            "request.timeout.ms",
            "consumer.max.pol.records",
            "consumer.enable.auto.commit",
            "config.providers.f.param.allowed.path",
            "key.converter.schema.registry.url",
            "value.converter.use.latest.version",
        ] {
            assert_eq!(
                check_names(&format!("{valid} {name}=true")),
                Ok(vec![name.to_owned()])
            );
        }
    }

    #[test]
    fn invalid_value_of_a_converter_is_an_error() {
        let name = "value.converter.decimal.format";
        assert_eq!(
            check_names(&format!("{name}=HEX")),
            Err(vec![name.to_owned()])
        );
    }
}
