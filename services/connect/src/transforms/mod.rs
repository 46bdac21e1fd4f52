//! Kafka Connect's common single-message transforms, with the same class names and settings.
//!
//! A connector lists aliases in `transforms`, and configures each under `transforms.ALIAS.`. Each
//! alias becomes a closure in a [`TransformChain`]. A sink applies the chain after its converters,
//! and a source before them. `fields`, `mask` and `routing` implement the transforms, and
//! `predicates` the conditions under which they apply.

mod fields;
mod mask;
mod predicates;
mod routing;
#[cfg(test)]
mod tests;

use crate::data::Record;
use crate::settings::{
    Config, Kind, REQUIRED, RawConfig, Setting, SettingError, fixed, split_list, with_prefix,
};
use millrace_limits::{Pattern, Syntax};
use predicates::Predicate;
use std::sync::Arc;

const PACKAGE: &str = "org.apache.kafka.connect.transforms.";

/// Changes a record, and returns whether to keep it.
type Transform = Arc<dyn Fn(&mut Record) -> Result<bool, String> + Send + Sync>;

/// Whether a transform applies to the key or to the value.
#[derive(Clone, Copy, PartialEq)]
enum RecordPart {
    Key,
    Value,
}

/// A kind of transform: its Java class name, its settings, and the function that builds it.
struct TransformClass {
    name: &'static str,
    /// Whether the class is used as `NAME$Key` or `NAME$Value`.
    has_parts: bool,
    settings: &'static [Setting],
    build: fn(&Config, RecordPart) -> Result<Transform, SettingError>,
}

const CLASSES: [TransformClass; 9] = [
    fields::EXTRACT_FIELD,
    fields::HOIST_FIELD,
    fields::INSERT_FIELD,
    mask::MASK_FIELD,
    fields::REPLACE_FIELD,
    fields::VALUE_TO_KEY,
    routing::FILTER,
    routing::REGEX_ROUTER,
    routing::TIMESTAMP_ROUTER,
];

const COMMON_SETTINGS: &[Setting] = &[
    Setting::required("type", Kind::Text, "The class of the transform."),
    Setting::optional(
        "predicate",
        Kind::Text,
        "",
        "Applies the transform only to matching records.",
    ),
    Setting::optional("negate", Kind::Boolean, "false", "Inverts the predicate."),
];

/// One transform of a chain, with the alias that error messages name.
#[derive(Clone)]
struct ConfiguredTransform {
    alias: String,
    transform: Transform,
    replaces_key: bool,
    /// The predicate, and the result for which the transform applies.
    condition: Option<(Predicate, bool)>,
}

/// Each transform may compile two patterns, so their number is limited too.
const MAX_TRANSFORMS: usize = 64;

/// A connector's transforms, in the order in which they apply.
#[derive(Clone, Default)]
pub struct TransformChain(Vec<ConfiguredTransform>);

impl TransformChain {
    /// Builds the chain from a connector's settings. Rejects the settings of a transform or a
    /// predicate that the chain does not use.
    pub fn new(raw: &RawConfig) -> Result<TransformChain, Vec<SettingError>> {
        let list = |name: &str| split_list(raw.get(name).map_or("", |text| text));
        let aliases = Vec::from_iter(list("transforms"));
        if aliases.len() > MAX_TRANSFORMS {
            let message = format!("a connector can have at most {MAX_TRANSFORMS} transforms");
            return Err(vec![SettingError::new("transforms", message)]);
        }
        let predicate_of = |alias| raw.get(&format!("transforms.{alias}.predicate"));
        let predicates = aliases.iter().filter_map(predicate_of);
        let predicates = Vec::from_iter(predicates.map(|alias| alias.trim()));
        reject_unused(
            raw,
            "transforms.",
            &aliases,
            "its alias is not listed in transforms",
        )?;
        reject_unused(
            raw,
            "predicates.",
            &predicates,
            "no transform uses this predicate",
        )?;
        if let Some(alias) = list("predicates").find(|alias| !predicates.contains(alias)) {
            let message = format!("no transform uses the predicate {alias}");
            return Err(vec![SettingError::new("predicates", message)]);
        }
        aliases
            .iter()
            .map(|alias| ConfiguredTransform::new(alias, raw))
            .collect::<Result<_, _>>()
            .map(TransformChain)
    }

    /// Returns whether a transform makes a new key from the value.
    pub fn replaces_key(&self) -> bool {
        self.0.iter().any(|step| step.replaces_key)
    }

    /// Applies the transforms in order. Returns `None` if one of them drops the record.
    pub fn apply(&self, mut record: Record) -> Result<Option<Record>, String> {
        for step in &self.0 {
            let applies = step
                .condition
                .as_ref()
                .is_none_or(|(predicate, expected)| predicate.test(&record) == *expected);
            if applies
                && !(step.transform)(&mut record)
                    .map_err(|error| format!("transform {}: {error}", step.alias))?
            {
                return Ok(None);
            }
        }
        Ok(Some(record))
    }
}

impl ConfiguredTransform {
    fn new(alias: &str, raw: &RawConfig) -> Result<ConfiguredTransform, Vec<SettingError>> {
        let prefix = format!("transforms.{alias}.");
        let prefixed = |error: SettingError| error.under(&prefix);
        let name = raw
            .get(&format!("{prefix}type"))
            .ok_or_else(|| prefixed(SettingError::new("type", REQUIRED)))?;
        let (class, part) = find(name).ok_or_else(|| {
            let known = CLASSES.map(|class| {
                format!(
                    "{}{}",
                    class.name,
                    if class.has_parts { "$Key|$Value" } else { "" }
                )
            });
            let message = format!(
                "{} is not a native transform; use one of {}",
                name.trim(),
                known.join(", ")
            );
            prefixed(SettingError::new("type", message))
        })?;

        let replaces_key = class.name == fields::VALUE_TO_KEY.name;
        let edits_fields = class.has_parts || replaces_key;
        let fixed = if edits_fields {
            fixed::FIELD_TRANSFORM
        } else {
            &[]
        };
        let config = Config::parse(
            &[COMMON_SETTINGS, class.settings, fixed].concat(),
            raw,
            &prefix,
        )?;

        config
            .forbid_without("predicate", "negate")
            .map_err(prefixed)?;
        let predicate = config
            .optional("predicate")
            .map(|name| Predicate::new(name, raw))
            .transpose()?;

        Ok(ConfiguredTransform {
            alias: alias.to_owned(),
            transform: (class.build)(&config, part).map_err(prefixed)?,
            replaces_key,
            condition: predicate.map(|predicate| (predicate, !config.boolean("negate"))),
        })
    }
}

/// Rejects the first setting under `prefix` that belongs to none of the aliases.
fn reject_unused(
    raw: &RawConfig,
    prefix: &str,
    aliases: &[&str],
    reason: &str,
) -> Result<(), Vec<SettingError>> {
    let is_used = |name: &str| {
        let mut rests = aliases.iter().filter_map(|alias| name.strip_prefix(alias));
        rests.any(|rest| rest.starts_with('.'))
    };
    match with_prefix(raw, prefix).find(|(name, _)| !is_used(name)) {
        Some((name, _)) => {
            Err(SettingError::new(name, format!("has no effect, because {reason}")).under(prefix))
        }
        None => Ok(()),
    }
}

fn find(class: &str) -> Option<(TransformClass, RecordPart)> {
    let name = class.trim().trim_start_matches(PACKAGE);
    let (name, part) = match name.split_once('$') {
        Some((name, "Key")) => (name, Some(RecordPart::Key)),
        Some((name, "Value")) => (name, Some(RecordPart::Value)),
        _ => (name, None),
    };
    let class = CLASSES
        .into_iter()
        .find(|class| class.name == name && class.has_parts == part.is_some())?;
    Some((class, part.unwrap_or(RecordPart::Value)))
}

/// Returns whether the class of a transform or a predicate has a native implementation.
pub fn is_native(class: &str) -> bool {
    find(class).is_some() || predicates::is_native(class)
}

/// Compiles a pattern that, as in Java, must match a whole name.
pub fn whole_match(setting: &str, pattern: &str) -> Result<regex::Regex, SettingError> {
    Pattern::new(pattern, Syntax::Java)
        .and_then(|pattern| pattern.to_regex())
        .map_err(|error| SettingError::new(setting, error))
}
