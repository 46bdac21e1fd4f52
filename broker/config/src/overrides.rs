//! Values set at runtime on a topic, group or broker, and the IncrementalAlterConfigs operations on
//! them.

use super::setting::{Setting, Support};
use super::value::{ConfigType, InvalidValue, Value};
use std::collections::{BTreeMap, BTreeSet};

/// An IncrementalAlterConfigs operation on one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigChange {
    Set(String),
    Delete,
    /// Adds items to a list, skipping those already present.
    Append(String),
    /// Removes items from a list.
    Subtract(String),
}

/// A [`ConfigChange`] that does not fit the definition of a topic or group setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OverrideError {
    #[error("Unknown {resource} config {name}")]
    Unknown {
        resource: &'static str,
        name: String,
    },
    #[error(transparent)]
    Invalid(#[from] InvalidValue),
    #[error("{operation} works only on list settings, and {name} is not a list")]
    NotAList {
        operation: &'static str,
        name: String,
    },
}

/// Validated values by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides(BTreeMap<&'static str, String>);

impl Overrides {
    pub fn get(&self, row: &Setting) -> Option<Value> {
        row.parse(self.0.get(row.name)?).ok()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(name, value)| (*name, value.as_str()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Changes the setting `name`, whose definition is `row`. `resource` is "topic" or "group".
    pub(super) fn change(
        &mut self,
        resource: &'static str,
        name: &str,
        row: Option<&Setting>,
        change: &ConfigChange,
    ) -> Result<(), OverrideError> {
        let name = name.to_owned();
        let (operation, text, is_append) = match change {
            // Like Kafka, silently ignore the deletion of an unknown name.
            ConfigChange::Delete => {
                self.delete(&name);
                return Ok(());
            }
            ConfigChange::Set(text) => {
                let row = row.ok_or(OverrideError::Unknown { resource, name })?;
                return Ok(self.set(row, text)?);
            }
            ConfigChange::Append(text) => ("APPEND", text, true),
            ConfigChange::Subtract(text) => ("SUBTRACT", text, false),
        };

        row.and_then(|row| self.change_items(row, text, is_append))
            .ok_or(OverrideError::NotAList { operation, name })??;
        Ok(())
    }

    /// Returns the name and the reason if an unsupported setting has a non-default value.
    pub(super) fn unsupported(&self, row: &Setting) -> Option<(&'static str, &'static str)> {
        let Support::Rejected(reason) = row.support else {
            return None;
        };
        let is_changed = self.0.contains_key(row.name) && self.get(row) != row.default_value();
        is_changed.then_some((row.name, reason))
    }

    pub(super) fn set(&mut self, row: &Setting, text: &str) -> Result<(), InvalidValue> {
        let value = row.parse(text)?;
        self.0.insert(row.name, value.to_string());
        Ok(())
    }

    pub(super) fn delete(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Appends or subtracts list items. An unset list starts from its default, as in Kafka. Returns
    /// `None` if the setting is not a list.
    pub(super) fn change_items(
        &mut self,
        row: &Setting,
        text: &str,
        is_append: bool,
    ) -> Option<Result<(), InvalidValue>> {
        if row.kind != ConfigType::List {
            return None;
        }
        let current = match self.get(row).or_else(|| row.default_value()) {
            Some(Value::List(items)) => items,
            _ => Vec::new(),
        };
        let operands: Vec<String> = match text.trim() {
            "" => Vec::new(),
            text => text.split(',').map(|item| item.trim().to_owned()).collect(),
        };
        let items: Vec<String> = if is_append {
            current.into_iter().chain(operands).collect()
        } else {
            let operands = BTreeSet::from_iter(operands);
            current
                .into_iter()
                .filter(|item| !operands.contains(item))
                .collect()
        };
        Some(self.set(row, &items.join(",")))
    }
}
