//! Prints results as tables, JSON or YAML.
//!
//! A command builds one [`Value`] with [`fields!`], so all formats have the same content. In the
//! format for people, a list of objects becomes a table, and an object becomes one line for each
//! field, followed by a table for each of its lists. A dash stands for an absent or unknown value.
//!
//! A field's name selects its unit for people: `_bytes` and `_bytes_per_second` are scaled. A field
//! `NAME_is_lower_bound` is not shown, and puts "at least" before the value of `NAME`.

use anyhow::Result;
use clap::ValueEnum;
use std::io::{self, Write as _};

/// Unlike JSON's value, YAML's keeps the fields in order.
pub use serde_yaml::Value;

/// Builds an object from `name: value` pairs.
macro_rules! fields {
    ($($name:ident: $value:expr),* $(,)?) => {
        $crate::output::Value::Mapping(serde_yaml::Mapping::from_iter([
            $((stringify!($name).into(), $crate::output::to_value(&$value))),*
        ]))
    };
}
pub(crate) use fields;

pub fn to_value(value: &impl serde::Serialize) -> Value {
    serde_yaml::to_value(value).expect("results consist of strings, numbers, lists and maps")
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    #[default]
    Table,
    Json,
    Yaml,
}

impl Format {
    pub fn print(self, result: &Value) -> Result<()> {
        if self == Format::Table && result.as_sequence().is_some_and(Vec::is_empty) {
            note("None found.");
            return Ok(());
        }
        self.print_or(result, &for_people(result))
    }

    /// Prints `result` for programs, or `text` for people.
    pub fn print_or(self, result: &Value, text: &str) -> Result<()> {
        let text = match self {
            Format::Table => escape_lines(text),
            Format::Json => serde_json::to_string_pretty(result)?,
            Format::Yaml => serde_yaml::to_string(result)?,
        };
        Ok(writeln!(io::stdout(), "{}", text.trim_suffix('\n'))?)
    }
}

/// Prints a message that is not part of the result, on standard error.
pub fn note(message: impl AsRef<str>) {
    let _ = writeln!(io::stderr(), "{}", escape_lines(message.as_ref()));
}

/// Escapes control characters. Any client can choose a group's name or a record's content, and
/// could otherwise send commands to the administrator's terminal, or forge a row.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Quotes a word of a command that the user may paste. Any client can choose a group's name.
pub fn quote_for_shell(word: &str) -> String {
    let is_plain = |character: char| character.is_alphanumeric() || "._-@/:,".contains(character);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", escape(word).replace('\'', r"'\''"))
    }
}

fn escape_lines(text: &str) -> String {
    Vec::from_iter(text.lines().map(|line| escape(&line.replace('\t', "    ")))).join("\n")
}

/// Formats a Unix time in RFC 3339 format. Kafka uses -1 for an absent time.
pub fn time(time_ms: i64) -> Option<String> {
    let time = jiff::Timestamp::from_millisecond(time_ms).ok();
    time.filter(|_| time_ms >= 0)
        .map(|time| format!("{time:.3}"))
}

/// Rounds a measurement to the digits that mean something.
pub fn rounded(measured: f64) -> f64 {
    if measured >= 10.0 {
        measured.round()
    } else {
        (measured * 100.0).round() / 100.0
    }
}

const LOWER_BOUND_SUFFIX: &str = "_is_lower_bound";

pub fn for_people(result: &Value) -> String {
    let Value::Mapping(object) = result else {
        return table(result).unwrap_or_else(|| cell("", result));
    };
    let mut lines = Vec::new();
    let mut sections = String::new();
    for (name, value) in object {
        let name = name.as_str().unwrap_or_default();
        if name.ends_with(LOWER_BOUND_SUFFIX) {
            continue;
        }
        match table(value) {
            Some(table) => sections += &format!("\n{}:\n{table}", heading(name)),
            None => lines.push(vec![heading(name), field(result, name)]),
        }
    }
    align(&lines) + &sections
}

/// Formats a list of objects, which all have the same fields.
fn table(list: &Value) -> Option<String> {
    let objects = list.as_sequence()?;
    let names = objects.first()?.as_mapping()?.keys();
    let mut names = Vec::from_iter(names.filter_map(Value::as_str));
    names.retain(|name| !name.ends_with(LOWER_BOUND_SUFFIX));
    let mut rows = vec![Vec::from_iter(names.iter().map(|name| heading(name)))];
    for object in objects {
        rows.push(names.iter().map(|name| field(object, name)).collect());
    }
    Some(align(&rows))
}

fn heading(name: &str) -> String {
    name.trim_end_matches("_bytes_per_second")
        .trim_end_matches("_bytes")
        .replace("_per_second", "/s")
        .replace('_', "-")
        .to_uppercase()
}

fn field(object: &Value, name: &str) -> String {
    let value = &object[name];
    let is_lower_bound = object[format!("{name}{LOWER_BOUND_SUFFIX}")].as_bool() == Some(true);
    if is_lower_bound && !value.is_null() {
        format!("at least {}", cell(name, value))
    } else {
        cell(name, value)
    }
}

fn cell(name: &str, value: &Value) -> String {
    match value {
        Value::Bool(value) => if *value { "yes" } else { "no" }.to_owned(),
        Value::Number(number) => match number.as_f64() {
            Some(bytes) if name.ends_with("_bytes") => size(bytes),
            Some(bytes) if name.ends_with("_bytes_per_second") => size(bytes) + "/s",
            _ => number.to_string().trim_end_matches(".0").to_owned(),
        },
        Value::String(text) => escape(text),
        Value::Sequence(items) if !items.is_empty() => {
            Vec::from_iter(items.iter().map(|item| cell(name, item))).join(",")
        }
        _ => "-".to_owned(),
    }
}

fn size(bytes: f64) -> String {
    for (unit, power) in [("TiB", 4), ("GiB", 3), ("MiB", 2), ("KiB", 1)] {
        let scaled = bytes / 1024_f64.powi(power);
        if scaled >= 1.0 {
            return format!("{scaled:.1} {unit}");
        }
    }
    format!("{bytes} B")
}

/// A longer cell does not widen its column, so that one long name leaves the table readable.
const MAX_COLUMN_WIDTH: usize = 72;

fn align(rows: &[Vec<String>]) -> String {
    let width = |column: usize| {
        let widths = rows.iter().map(|row| row[column].chars().count());
        widths
            .filter(|width| *width <= MAX_COLUMN_WIDTH)
            .max()
            .unwrap_or(0)
    };
    let widths = Vec::from_iter((0..rows.first().map_or(0, Vec::len)).map(width));
    rows.iter()
        .map(|row| {
            let cells = row
                .iter()
                .zip(&widths)
                .map(|(cell, width)| format!("{cell:width$}  "));
            String::from_iter(cells).trim_end().to_owned() + "\n"
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_have_units_and_lower_bounds_are_marked() {
        let row = |lag: Option<f64>, is_lower_bound: bool| {
            fields! {
                lag: lag,
                lag_is_lower_bound: is_lower_bound,
                sent_bytes_per_second: 2048.0,
                errors_per_second: rounded(0.0512),
            }
        };
        let rows = [
            row(Some(12.0), true),
            row(Some(0.0), false),
            row(None, true),
        ];
        expect_test::expect![[r#"
            LAG          SENT       ERRORS/S
            at least 12  2.0 KiB/s  0.05
            0            2.0 KiB/s  0.05
            -            2.0 KiB/s  0.05
        "#]]
        .assert_eq(&for_people(&Value::from_iter(rows)));
    }

    #[test]
    fn object_becomes_lines_and_tables_without_control_characters() {
        let result = fields! {
            name: "a\n\x1b[2Jb",
            partitions: [
                fields! { id: 0, in_sync: [1, 2], size_bytes: 1536 },
                fields! { id: 10, in_sync: [0; 0], size_bytes: None::<i64> },
            ],
            internal: false,
        };
        expect_test::expect![[r#"
            NAME      a\n\u{1b}[2Jb
            INTERNAL  no

            PARTITIONS:
            ID  IN-SYNC  SIZE
            0   1,2      1.5 KiB
            10  -        -
        "#]]
        .assert_eq(&for_people(&result));
    }
}
