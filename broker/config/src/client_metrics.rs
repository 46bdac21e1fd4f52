//! The settings of one client metrics subscription (KIP-714).

use super::describe::{ConfigEntry, ConfigSource, SynonymEntry};
use super::overrides::ConfigChange;
use super::setting::Support;
use super::value::ConfigType;
use millrace_limits::{Pattern, Syntax, WorkBudget};
use std::collections::BTreeMap;

const INTERVAL: &str = "interval.ms";
const METRICS: &str = "metrics";
const MATCH: &str = "match";

const MIN_INTERVAL_MS: i32 = 100;
const MAX_INTERVAL_MS: i32 = 60 * 60 * 1000;
const DEFAULT_INTERVAL_MS: i32 = 5 * 60 * 1000;

/// The budget for compiling all patterns of one subscription.
const COMPILE_STEPS: usize = 4_000_000;

/// The name, type, default and description of each setting, sorted by name.
const SETTINGS: [(&str, ConfigType, &str, &str); 3] = [
    (
        INTERVAL,
        ConfigType::Int,
        "300000",
        "How often matching clients push their metrics, in milliseconds.",
    ),
    (
        MATCH,
        ConfigType::List,
        "",
        "Selects clients with selector=pattern entries. Every pattern must match the whole value. \
         An empty list selects all clients.",
    ),
    (
        METRICS,
        ConfigType::List,
        "",
        "Name prefixes of the metrics to collect. Use * for all metrics.",
    ),
];

/// An invalid change to a client metrics subscription.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientMetricsError {
    #[error("Unknown client metrics setting {0}; use interval.ms, match or metrics")]
    Unknown(String),
    #[error(
        "Invalid value {0} for interval.ms: expected {MIN_INTERVAL_MS} to {MAX_INTERVAL_MS} \
         milliseconds"
    )]
    Interval(i32),
    #[error("Invalid value {0} for interval.ms: expected a number of type INT")]
    NotANumber(String),
    #[error("Invalid match entry {0}: expected a known selector, '=' and a regular expression")]
    Pattern(String),
    #[error("{operation} is not supported for {name}; use SET")]
    NotAList {
        operation: &'static str,
        name: String,
    },
}

/// A client attribute that a subscription can match on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientSelector {
    ClientId,
    ClientInstanceId,
    SoftwareName,
    SoftwareVersion,
    SourceAddress,
    SourcePort,
}

impl ClientSelector {
    fn from_name(name: &str) -> Option<ClientSelector> {
        Some(match name {
            "client_id" => ClientSelector::ClientId,
            "client_instance_id" => ClientSelector::ClientInstanceId,
            "client_software_name" => ClientSelector::SoftwareName,
            "client_software_version" => ClientSelector::SoftwareVersion,
            "client_source_address" => ClientSelector::SourceAddress,
            "client_source_port" => ClientSelector::SourcePort,
            _ => return None,
        })
    }
}

/// The validated settings of a subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientMetricsSettings(BTreeMap<&'static str, String>);

impl ClientMetricsSettings {
    /// Restores stored settings, skipping any that this version does not understand.
    pub fn from_stored<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> ClientMetricsSettings {
        let mut settings = ClientMetricsSettings::default();
        for (name, value) in pairs {
            let _ = settings.set(name, value);
        }
        settings
    }

    /// Applies the changes atomically.
    pub fn alter<'a>(
        &self,
        changes: impl IntoIterator<Item = (&'a str, &'a ConfigChange)>,
    ) -> Result<ClientMetricsSettings, ClientMetricsError> {
        let mut settings = self.clone();
        let not_a_list = |operation, name: &str| {
            let name = name.to_owned();
            Err(ClientMetricsError::NotAList { operation, name })
        };
        for (name, change) in changes {
            match change {
                ConfigChange::Set(value) => {
                    if name == MATCH {
                        compile(value)?;
                    }
                    settings.set(name, value)?;
                }
                // Like Kafka, silently ignore the deletion of an unknown name, and reject APPEND
                // and SUBTRACT even for lists.
                ConfigChange::Delete => {
                    settings.0.remove(name);
                }
                ConfigChange::Append(_) => return not_a_list("APPEND", name),
                ConfigChange::Subtract(_) => return not_a_list("SUBTRACT", name),
            }
        }
        Ok(settings)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), ClientMetricsError> {
        let unknown = || ClientMetricsError::Unknown(name.to_owned());
        let known = SETTINGS.iter().find(|(known, ..)| *known == name);
        let (name, ..) = *known.ok_or_else(unknown)?;
        let value = match name {
            INTERVAL => {
                let value = value.trim();
                let ms: i32 = value
                    .parse()
                    .map_err(|_| ClientMetricsError::NotANumber(value.to_owned()))?;
                if !(MIN_INTERVAL_MS..=MAX_INTERVAL_MS).contains(&ms) {
                    return Err(ClientMetricsError::Interval(ms));
                }
                ms.to_string()
            }
            _ => normalize_list(value),
        };
        self.0.insert(name, value);
        Ok(())
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(name, value)| (*name, value.as_str()))
    }

    pub fn interval_ms(&self) -> i32 {
        let set = self.0.get(INTERVAL).and_then(|value| value.parse().ok());
        set.unwrap_or(DEFAULT_INTERVAL_MS)
    }

    /// Returns the metric name prefixes.
    pub fn metrics(&self) -> impl Iterator<Item = &str> {
        items(self.0.get(METRICS).map_or("", String::as_str))
    }

    /// Returns the pattern for each selector. If a selector is repeated, the last pattern wins, as
    /// in Kafka. Returns `None` if a stored pattern is invalid.
    pub fn selectors(&self) -> Option<BTreeMap<ClientSelector, Pattern>> {
        compile(self.0.get(MATCH).map_or("", String::as_str)).ok()
    }

    pub fn describe(&self) -> Vec<ConfigEntry> {
        let entry = |(name, kind, default, doc): (&'static str, ConfigType, &str, &'static str)| {
            let set = self.0.get(name);
            let synonym = set.map(|value| SynonymEntry {
                name,
                value: Some(value.clone()),
                source: ConfigSource::DynamicClientMetrics,
            });
            ConfigEntry {
                name,
                value: Some(set.map_or(default, String::as_str).to_owned()),
                source: match set {
                    Some(_) => ConfigSource::DynamicClientMetrics,
                    None => ConfigSource::Default,
                },
                is_read_only: false,
                is_sensitive: false,
                kind,
                doc,
                support: Support::Supported,
                synonyms: synonym.into_iter().collect(),
            }
        };
        SETTINGS.into_iter().map(entry).collect()
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

fn normalize_list(list: &str) -> String {
    items(list).collect::<Vec<_>>().join(",")
}

fn compile(list: &str) -> Result<BTreeMap<ClientSelector, Pattern>, ClientMetricsError> {
    let budget = WorkBudget::new(COMPILE_STEPS);
    items(list)
        .map(|item| {
            selector(item, &budget).ok_or_else(|| ClientMetricsError::Pattern(item.to_owned()))
        })
        .collect()
}

/// Parses `selector=pattern`. The pattern is anchored to match the whole value.
fn selector(text: &str, budget: &WorkBudget) -> Option<(ClientSelector, Pattern)> {
    let (name, pattern) = text.split_once('=')?;
    let pattern = pattern.trim();
    if pattern.is_empty() || pattern.contains('=') {
        return None;
    }
    let built = Pattern::with_budget(pattern, Syntax::Java, budget);
    Some((ClientSelector::from_name(name.trim())?, built.ok()?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn set(name: &str, value: &str) -> Result<ClientMetricsSettings, String> {
        let change = ConfigChange::Set(value.to_owned());
        ClientMetricsSettings::default()
            .alter([(name, &change)])
            .map_err(|error| error.to_string())
    }

    #[test]
    fn interval_must_be_between_100_ms_and_one_hour() {
        assert_eq!(set(INTERVAL, " 100 ").unwrap().interval_ms(), 100);
        assert_eq!(set(INTERVAL, "3600000").unwrap().interval_ms(), 3_600_000);
        for invalid in ["99", "3600001", "-1", "x", "", "99999999999"] {
            let error = set(INTERVAL, invalid).unwrap_err();
            assert!(error.starts_with("Invalid value "), "{error}");
        }
        assert_eq!(ClientMetricsSettings::default().interval_ms(), 300_000);
    }

    #[test]
    fn patterns_need_known_selectors_and_match_the_whole_value() {
        let both = set(MATCH, "client_id=a.*b, client_source_port = 90..").unwrap();
        let selectors = both.selectors().unwrap();
        let matches = |selector, text| {
            selectors[&selector]
                .matches(text, &WorkBudget::new(1000))
                .unwrap()
        };
        assert!(matches(ClientSelector::ClientId, "axxb"));
        assert!(!matches(ClientSelector::ClientId, "axxbc"));
        assert!(matches(ClientSelector::SourcePort, "9092"));
        for invalid in [
            "client_id",
            "client_id=",
            "no_such=x",
            "client_id=(",
            "client_id=)(",
            "client_id=a=b",
        ] {
            let error = set(MATCH, invalid).unwrap_err();
            assert_eq!(
                error,
                format!(
                    "Invalid match entry {invalid}: expected a known selector, '=' and a regular \
                     expression"
                )
            );
        }
        assert!(set(MATCH, "").unwrap().selectors().unwrap().is_empty());
    }

    #[test]
    fn lists_are_normalized() {
        let settings = set(METRICS, " a.b , ,c ").unwrap();
        assert_eq!(settings.metrics().collect::<Vec<_>>(), ["a.b", "c"]);
        let stored: Vec<(&str, &str)> = settings.iter().collect();
        assert_eq!(stored, [(METRICS, "a.b,c")]);
        assert_eq!(ClientMetricsSettings::from_stored(stored.clone()), settings);
    }

    #[test]
    fn patterns_of_a_subscription_share_one_budget() {
        let entry = r"client_id=(?i)[\s\S],";
        assert!(set(MATCH, entry).is_ok());
        assert!(set(MATCH, &entry.repeat(10)).is_err());
    }
}
