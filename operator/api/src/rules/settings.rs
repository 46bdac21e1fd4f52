//! Validation rules for `config`, generated from the brokers' settings table.

use super::{Rule, is_integer, is_number, list};
use millrace_settings::{ConfigType, Setting, Support, Validator};
use std::collections::BTreeMap;

/// Returns a rule that rejects unknown setting names.
pub fn only_known(names: &[&str], resource_kind: &str) -> Rule {
    let known = list(names.iter().copied());
    let message = format!(
        "is not a known setting for {resource_kind}; see docs/reference/settings.md for the full \
         list"
    );
    Rule::forbidden(format!("self.all(n, n in {known})"), message)
        .listing(&format!("self.filter(n, !(n in {known}))"))
}

/// Returns a rule that rejects settings that exist but cannot be set here. `hint` says what to do
/// instead.
pub fn forbid<'a>(names: impl IntoIterator<Item = &'a str>, hint: &str) -> Rule {
    let names = list(names);
    Rule::forbidden(format!("!{names}.exists(n, n in self)"), hint)
        .listing(&format!("{names}.filter(n, n in self)"))
}

/// Returns rules for the settings that brokers reject, one rule per reason.
pub fn unsupported<'a>(rows: impl IntoIterator<Item = &'a Setting>) -> Vec<Rule> {
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for row in rows {
        if let Support::Rejected(reason) = row.support {
            by_reason.entry(reason).or_default().push(row.name);
        }
    }
    by_reason
        .into_iter()
        .map(|(reason, names)| forbid(names, reason))
        .collect()
}

/// Returns rules that check setting values, one rule per distinct constraint.
pub fn value_rules<'a>(rows: impl IntoIterator<Item = &'a Setting>) -> Vec<Rule> {
    let mut by_value: BTreeMap<(String, String), Vec<&str>> = BTreeMap::new();
    for row in rows {
        if let Some(constraint) = value_constraint(row) {
            by_value.entry(constraint).or_default().push(row.name);
        }
    }
    let rules = by_value.into_iter().map(|((test, expected), names)| {
        let names = list(names);
        Rule::invalid(
            format!("{names}.all(n, !(n in self) || {test})"),
            format!("must be {expected}"),
        )
        .listing(&format!("{names}.filter(n, n in self && !{test})"))
    });
    rules.collect()
}

const VALUE: &str = "self[n]";

/// Returns a CEL test for a setting's value, and a description of the valid values.
fn value_constraint(row: &Setting) -> Option<(String, String)> {
    let integer_range = |min: i64, max: i64| {
        let test = format!(
            "{} && int({VALUE}) >= {} && int({VALUE}) <= {max}",
            is_integer(VALUE),
            clamp_min(min)
        );
        let expected = match (min, max) {
            (i64::MIN | -2_147_483_648, _) => "an integer".to_owned(),
            (_, i64::MAX | 2_147_483_647) => format!("an integer of at least {min}"),
            _ => format!("an integer from {min} to {max}"),
        };
        (format!("({test})"), expected)
    };

    let (type_min, type_max) = match row.kind {
        ConfigType::Short => (i16::MIN.into(), i16::MAX.into()),
        ConfigType::Int => (i32::MIN.into(), i32::MAX.into()),
        _ => (i64::MIN, i64::MAX),
    };

    let one_of = |options: &[&str]| {
        let expected = format!("one of {}", options.join(", "));
        (
            format!("({VALUE} in {})", list(options.iter().copied())),
            expected,
        )
    };
    let matches = |pattern: &str, expected: String| {
        let test = format!("({VALUE} == string({VALUE}) && {VALUE}.matches('{pattern}'))");
        (test, expected)
    };

    Some(match (row.kind, row.valid) {
        (ConfigType::Boolean, _) => {
            let (test, _) = one_of(&["true", "false", "True", "False", "TRUE", "FALSE"]);
            (test, r#""true" or "false", in quotes"#.to_owned())
        }
        (ConfigType::Int | ConfigType::Short | ConfigType::Long, valid) => match valid {
            Validator::AtLeast(min) => integer_range(min, type_max),
            Validator::Between(min, max) => integer_range(min, max),
            Validator::BetweenOr(min, max, or) => {
                let (test, expected) = integer_range(min, max);
                let test = format!("({VALUE} in [{or}] || {VALUE} in ['{or}'] || {test})");
                (test, format!("{expected}, or {or}"))
            }
            _ => integer_range(type_min, type_max),
        },
        (ConfigType::Double, valid) => {
            let number = format!(
                "({} || {VALUE}.matches('^-?[0-9]+([.][0-9]+)?$'))",
                is_number(VALUE)
            );
            match valid {
                Validator::Within(min, max) if max < f64::MAX => (
                    format!(
                        "({number} && double({VALUE}) >= {min:?} && double({VALUE}) <= {max:?})"
                    ),
                    format!("a number from {min} to {max}, in quotes"),
                ),
                _ => (number, "a number, in quotes".to_owned()),
            }
        }
        (_, Validator::OneOf(options)) => one_of(options),
        (_, Validator::OneOfAnyCase(options)) => {
            let pattern = format!("^(?i)({})$", options.join("|"));
            matches(&pattern, format!("one of {}", options.join(", ")))
        }
        (_, Validator::Items(options)) => {
            let alternatives = options.join("|");
            let pattern = format!("^(({alternatives})( *, *({alternatives}))*)?$");
            matches(&pattern, format!("a list of {}", options.join(", ")))
        }
        (_, Validator::NonEmpty) => (format!("({VALUE} != '')"), "non-empty".to_owned()),
        (_, Validator::Replicas) => matches(
            "^([*]|[0-9]+:[0-9]+(,[0-9]+:[0-9]+)*)?$",
            "*, or partition:broker,partition:broker,...".to_owned(),
        ),
        _ => return None,
    })
}

/// CEL has no literal for `i64::MIN`, so use the next larger value as the bound.
fn clamp_min(min: i64) -> i64 {
    min.max(-i64::MAX)
}
