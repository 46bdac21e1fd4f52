//! Declares settings, and validates the values that users give them.
//!
//! Plugins, converters and transforms each have a table of [`Setting`]s, like Kafka's `ConfigDef`.
//! [`Config::parse`] checks a [`RawConfig`] against a table and fills in the defaults. The REST API
//! and `docs/reference/connectors.md` describe the plugins from the same tables.

use crate::file_access::FileAccess;
use std::collections::BTreeMap;

/// Settings by name, as text that has not been validated.
pub type RawConfig = BTreeMap<String, String>;

/// An unknown name within this edit distance of a known one is taken for a typing error.
const MAX_TYPO_DISTANCE: usize = 2;

/// The name of an invalid or missing setting, and an explanation for the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name}: {message}")]
pub struct SettingError {
    pub name: String,
    pub message: String,
}

impl SettingError {
    pub fn new(name: &str, message: impl ToString) -> SettingError {
        SettingError {
            name: name.to_owned(),
            message: message.to_string(),
        }
    }
}

/// The type of a setting, which determines the values that it accepts.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Text,
    /// Text that is not trimmed, and that validation responses hide.
    Password,
    /// Items separated by commas.
    List,
    Boolean,
    /// An integer between two inclusive bounds.
    Number(i64, i64),
    /// One of the given words, in any case.
    Choice(&'static [&'static str]),
}

/// The declaration of one setting: its name, type, default and help text.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    pub name: &'static str,
    /// The name of the same setting in another established connector.
    pub alias: Option<&'static str>,
    pub kind: Kind,
    /// `None` for a required setting, and empty for an optional one without a default.
    pub default: Option<&'static str>,
    pub documentation: &'static str,
}

impl Setting {
    pub const fn required(name: &'static str, kind: Kind, documentation: &'static str) -> Setting {
        Setting {
            name,
            alias: None,
            kind,
            default: None,
            documentation,
        }
    }

    pub const fn optional(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        documentation: &'static str,
    ) -> Setting {
        Setting {
            name,
            alias: None,
            kind,
            default: Some(default),
            documentation,
        }
    }

    pub const fn alias(self, alias: &'static str) -> Setting {
        Setting {
            alias: Some(alias),
            ..self
        }
    }

    fn read(&self, raw: &RawConfig, prefix: &str) -> Result<String, SettingError> {
        let mut names = [self.name]
            .into_iter()
            .chain(self.alias)
            .map(|name| format!("{prefix}{name}"));
        let given = names.find_map(|name| raw.get_key_value(&name));
        let Some((name, text)) = given.filter(|(_, text)| !text.trim().is_empty()) else {
            let missing = || {
                SettingError::new(
                    &format!("{prefix}{}", self.name),
                    "this setting is required",
                )
            };
            return self.default.map(str::to_owned).ok_or_else(missing);
        };
        let trimmed = text.trim();
        let expected = |what: String| {
            SettingError::new(name, format!("\"{trimmed}\" is invalid; expected {what}"))
        };
        let choose = |options: &[&str]| {
            let found = options
                .iter()
                .find(|option| option.eq_ignore_ascii_case(trimmed));
            found
                .map(|option| option.to_string())
                .ok_or_else(|| expected(options.join(" or ")))
        };
        match self.kind {
            Kind::Password => Ok(text.clone()),
            Kind::Text | Kind::List => Ok(trimmed.to_owned()),
            Kind::Boolean => choose(&["true", "false"]),
            Kind::Choice(options) => choose(options),
            Kind::Number(min, max) => match trimmed.parse() {
                Ok(number) if (min..=max).contains(&number) => Ok(trimmed.to_owned()),
                _ => Err(expected(format!("a number from {min} to {max}"))),
            },
        }
    }
}

/// The validated values of a table of settings, including defaults. Reading an undeclared name is a
/// bug, and panics.
#[derive(Clone, Default)]
pub struct Config {
    values: BTreeMap<&'static str, String>,
    /// The files that the values may name.
    pub files: FileAccess,
}

impl Config {
    /// Reads the settings whose names start with `prefix`, and reports all invalid ones.
    pub fn parse(
        settings: &[Setting],
        raw: &RawConfig,
        prefix: &str,
    ) -> Result<Config, Vec<SettingError>> {
        let (mut config, mut errors) = (Config::default(), Vec::new());
        for setting in settings {
            match setting.read(raw, prefix) {
                Ok(value) => drop(config.values.insert(setting.name, value)),
                Err(error) => errors.push(error),
            }
        }
        if errors.is_empty() {
            Ok(config)
        } else {
            Err(errors)
        }
    }

    pub fn text(&self, name: &str) -> &str {
        &self.values[name]
    }

    pub fn optional(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    pub fn list(&self, name: &str) -> Vec<String> {
        let items = self.text(name).split(',').map(str::trim);
        items
            .filter(|item| !item.is_empty())
            .map(str::to_owned)
            .collect()
    }

    pub fn boolean(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// Returns a numeric setting, or zero if it is negative.
    pub fn number(&self, name: &str) -> usize {
        self.text(name).parse().unwrap_or_default()
    }
}

/// Returns an error if an unknown name looks like a misspelled known one.
pub fn find_typo(unknown: &str, known: &[&'static str]) -> Option<SettingError> {
    let distance = |name: &&&str| strsim::damerau_levenshtein(unknown, name);
    let closest = known.iter().min_by_key(distance)?;
    let is_close = distance(&closest) <= MAX_TYPO_DISTANCE.min(closest.len() / 4);
    is_close
        .then(|| SettingError::new(unknown, format!("unknown setting; did you mean {closest}?")))
}

/// Returns the settings under a prefix, without it.
pub fn with_prefix<'a>(
    raw: &'a RawConfig,
    prefix: &'a str,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    raw.iter()
        .filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
}

/// Returns a Java class's name without its package.
pub fn simple_name(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}
