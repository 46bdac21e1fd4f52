//! Checks settings against a table, and holds the values that result.

use super::{Kind, REQUIRED, RawConfig, Setting, SettingError, with_prefix};
use crate::suggest::names_within;
use std::collections::BTreeMap;

/// An unknown name within this edit distance of a known one is taken for a typing error.
const MAX_TYPO_DISTANCE: usize = 2;
/// Bounds the size of a response, and the time that the search for typing errors takes.
const MAX_REPORTED_UNKNOWN_NAMES: usize = 100;

/// The validated values of a table of settings, including defaults. Reading an undeclared name is a
/// bug, and panics.
#[derive(Clone, Default)]
pub struct Config {
    values: BTreeMap<&'static str, SettingValue>,
}

#[derive(Clone)]
struct SettingValue {
    text: String,
    /// The name or the alias that the user wrote, if the setting was given.
    given_as: Option<&'static str>,
    is_default: bool,
}

impl Config {
    /// Reads the settings whose names start with `prefix`. Reports those that are invalid, and
    /// those that the table lacks.
    pub fn parse(
        table: &[Setting],
        raw: &RawConfig,
        prefix: &str,
    ) -> Result<Config, Vec<SettingError>> {
        let known = Vec::from_iter(table.iter().flat_map(Setting::names));
        let unknown = with_prefix(raw, prefix).filter(|(name, _)| !known.contains(name));
        let unknown = unknown.take(MAX_REPORTED_UNKNOWN_NAMES);
        let mut errors = Vec::from_iter(unknown.map(|(name, _)| unknown_setting(name, &known)));
        let mut config = Config::default();
        for setting in table {
            match read(setting, raw, prefix) {
                Ok(value) => drop(config.values.insert(setting.name, value)),
                Err(error) => errors.push(error),
            }
        }
        errors.extend(
            table
                .iter()
                .filter_map(|setting| config.unmet_condition(setting)),
        );
        if errors.is_empty() {
            Ok(config)
        } else {
            Err(errors
                .into_iter()
                .flat_map(|error| error.under(prefix))
                .collect())
        }
    }

    /// Returns an error if another setting makes the given value of a fixed setting untrue.
    fn unmet_condition(&self, setting: &Setting) -> Option<SettingError> {
        let Kind::FixedWith(other, pairs) = setting.kind else {
            return None;
        };
        // An invalid setting has no value, and is reported already.
        let (own, actual) = (self.values.get(setting.name)?, self.values.get(other)?);
        let (_, required) = *pairs.iter().find(|(value, _)| *value == own.text)?;
        (actual.text != required).then(|| {
            let other = actual.given_as.unwrap_or(other);
            let message = format!("{} is supported only with {other}={required}", own.text);
            SettingError::new(setting.name, message)
        })
    }

    /// Exempts the values that are not in `own` from [`Config::forbid_unless`]. They come from the
    /// worker, whose settings need not suit every connector.
    pub fn mark_inherited(&mut self, own: &RawConfig, prefix: &str) {
        for value in self.values.values_mut() {
            value
                .given_as
                .take_if(|name| !own.contains_key(&format!("{prefix}{name}")));
        }
    }

    /// Rejects the first of `names` that differs from its default, unless `is_used`. `condition`
    /// completes the sentence "has no effect unless ...".
    pub fn forbid_unless(
        &self,
        is_used: bool,
        names: &[&str],
        condition: &str,
    ) -> Result<(), SettingError> {
        let mut values = names.iter().map(|name| &self.values[name]);
        match values.find_map(|value| value.given_as.filter(|_| !value.is_default)) {
            Some(name) if !is_used => Err(SettingError::new(
                name,
                format!("has no effect unless {condition}"),
            )),
            _ => Ok(()),
        }
    }

    /// Rejects the setting `name`, such as a password, if `other` has no value.
    pub fn forbid_without(&self, other: &str, name: &str) -> Result<(), SettingError> {
        self.forbid_unless(
            self.optional(other).is_some(),
            &[name],
            &format!("{other} is set"),
        )
    }

    /// Returns the name or the alias under which the user gave a setting.
    pub fn given_as(&self, name: &str) -> Option<&'static str> {
        self.values[name].given_as
    }

    pub fn text(&self, name: &str) -> &str {
        &self.values[name].text
    }

    pub fn optional(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    pub fn list(&self, name: &str) -> Vec<String> {
        super::split_list(self.text(name))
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

    /// Returns a setting of the kind `CountOrDefault`, or `None` for the brokers' default.
    pub fn count<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)
            .parse()
            .ok()
            .filter(|_| self.number(name) > 0)
    }
}

fn read(setting: &Setting, raw: &RawConfig, prefix: &str) -> Result<SettingValue, SettingError> {
    let mut found: Option<SettingValue> = None;
    for name in setting.names() {
        let Some(text) = raw.get(&format!("{prefix}{name}")) else {
            continue;
        };
        let text = setting
            .parse(text)
            .map_err(|reason| SettingError::new(name, reason))?;
        if found.is_some_and(|first| first.text != text) {
            let message = format!(
                "is another name for {}, which has another value",
                setting.name
            );
            return Err(SettingError::new(name, message));
        }
        let is_default = setting.default == Some(&text);
        found = Some(SettingValue {
            text,
            given_as: Some(name),
            is_default,
        });
    }
    let default = setting.default.map(|text| SettingValue {
        text: text.to_owned(),
        given_as: None,
        is_default: true,
    });
    found
        .or(default)
        .ok_or_else(|| SettingError::new(setting.name, REQUIRED))
}

fn unknown_setting(name: &str, known: &[&str]) -> SettingError {
    let similar = names_within(MAX_TYPO_DISTANCE, name, known.iter().copied());
    match similar.first() {
        Some(&(distance, other)) if distance <= other.len() / 4 => {
            SettingError::new(name, format!("unknown setting; did you mean {other}?"))
        }
        _ => SettingError::new(name, "unknown or unsupported setting; remove it"),
    }
}
