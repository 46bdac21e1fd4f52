//! Checks the source's settings against Millrace's table of settings, without I/O.

use super::Finding;
use super::Severity::{Error, Warning};
use crate::MAX_BATCH_BYTES;
use millrace_client::admin::{ConfigEntry, ConfigSource};
use millrace_settings::{Support, table};

/// Checks the effective value of one topic setting.
pub fn check_topic(subject: &str, entry: &ConfigEntry) -> Option<Finding> {
    let name = entry.name.as_str();
    let value = entry.value.as_deref()?;
    let setting = table::topic_setting(name);

    if name == "message.format.version" && is_old_format(value) {
        let problem = format!("{name}={value} stores records in a format that cannot be copied");
        return Some(Error.finding(subject, problem));
    }
    if name == "max.message.bytes" && value.parse::<usize>().ok() > Some(MAX_BATCH_BYTES) {
        let problem = format!(
            "{name}={value}, but Millrace rejects batches above {MAX_BATCH_BYTES} bytes; --full \
             searches all records for one"
        );
        return Some(Warning.finding(subject, problem));
    }
    if table::is_copied_topic_setting(name) {
        let invalid = setting?.parse(value).err()?;
        return Some(Error.finding(subject, invalid.to_string()));
    }

    // Other settings matter only if the topic sets them. The old timestamp limit is converted.
    if entry.source != ConfigSource::DynamicTopic || name == "message.timestamp.difference.max.ms" {
        return None;
    }
    let reason = match setting.map(|setting| setting.support) {
        None => "Millrace has no such setting",
        Some(Support::Supported) => "set it on the target if you need it",
        Some(Support::Ignored(reason) | Support::Rejected(reason)) => reason,
    };
    Some(Warning.finding(subject, format!("{name}={value} is not copied: {reason}")))
}

fn is_old_format(version: &str) -> bool {
    version.starts_with("0.") && !version.starts_with("0.11")
}

/// Reports a broker setting that Millrace would reject, such as a Java plugin.
pub fn check_broker(entry: &ConfigEntry) -> Option<Finding> {
    if entry.source == ConfigSource::Default {
        return None;
    }
    let setting = table::broker_setting(&entry.name)?;
    let value = entry.value.as_deref();

    let problem = match (setting.support, value.map(|value| setting.parse(value))) {
        (_, Some(Ok(value))) if setting.default_value().as_ref() == Some(&value) => return None,
        (Support::Rejected(reason), _) => format!("{} is not supported: {reason}", setting.name),
        (Support::Supported, Some(Err(invalid))) => invalid.to_string(),
        _ => return None,
    };
    Some(Warning.finding("brokers", problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(pair: &str, source: ConfigSource) -> ConfigEntry {
        let (name, value) = pair.split_once('=').expect("NAME=VALUE");
        ConfigEntry {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source,
            is_sensitive: false,
            is_read_only: false,
            ignored_reason: None,
            synonyms: Vec::new(),
        }
    }

    #[test]
    fn inherited_topic_setting_is_reported_only_if_it_affects_the_copy() {
        for (pair, expected) in [
            ("retention.ms=5", None),
            ("flush.ms=5", None),
            ("message.format.version=2.8-IV1", None),
            ("message.format.version=0.10.2-IV0", Some(Error)),
            ("cleanup.policy=archive", Some(Error)),
            ("max.message.bytes=20000000", Some(Warning)),
        ] {
            let finding = check_topic("topic", &entry(pair, ConfigSource::StaticBroker));
            assert_eq!(finding.map(|finding| finding.severity), expected, "{pair}");
        }
    }

    #[test]
    fn plugins_are_reported() {
        for (pair, is_reported) in [
            ("num.partitions=3", false),
            ("log.cleaner.enable=true", false),
            ("authorizer.class.name=com.example.Authorizer", true),
            ("principal.builder.class=com.example.Builder", true),
            ("sasl.enabled.mechanisms=PLAIN,GSSAPI", false),
        ] {
            let finding = check_broker(&entry(pair, ConfigSource::StaticBroker));
            assert_eq!(finding.is_some(), is_reported, "{pair}");
        }
    }
}
