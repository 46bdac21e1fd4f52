//! The form in which the file, S3, search and AMQP sinks write keys and values.
//!
//! These targets store no Connect schema, so their output must be readable without one. A sink
//! first calls [`decode`], which turns `"MDk="` with the scale 2 into `"123.45"`. The other
//! functions each produce one kind of output. None replaces or drops part of a value: the result is
//! exact, or it is the reason why the record is bad.

use crate::data::{Data, Value, logical};
use crate::settings::{Kind, Setting};
use std::fmt::Write as _;

pub const ON_EMBEDDED_SEPARATOR: Setting = Setting::optional(
    "behavior.on.embedded.separator",
    Kind::Choice(&["fail", "write"]),
    "fail",
    "Whether a value that contains the separator of values is a bad record, or is written.",
);

/// The partition value that Hive, Athena and Spark read as null.
const NULL_PARTITION: &str = "__HIVE_DEFAULT_PARTITION__";
/// The printable characters that delimit partitions, or that S3 advises against in a key.
const ESCAPED_IN_PARTITION: &str = "/=%\\{}[]<>^`\"~#|*?";

/// Returns a value with its decimals, dates and times as text, and its bytes as `Value::Bytes`.
pub fn decode(mut data: Data) -> Result<Value, String> {
    if let Some(schema) = &data.schema {
        logical::decode(schema, &mut data.value)?;
    }
    Ok(data.value)
}

/// Returns a value as text. The error holds the value's bytes if they are not UTF-8.
pub fn into_text(value: Value) -> Result<String, Vec<u8>> {
    match value {
        Value::Text(text) => Ok(text),
        other => {
            String::from_utf8(other.to_bytes().into_owned()).map_err(|error| error.into_bytes())
        }
    }
}

/// Returns whether a reader that splits at `separator` would end `value` too early. That includes
/// a match that starts in the value and ends in the separator after it.
pub fn is_split_by(value: &[u8], separator: &[u8]) -> bool {
    let matches_at = |start: usize| {
        let following = value[start..].iter().chain(separator);
        following.take(separator.len()).eq(separator)
    };
    separator.first().is_some_and(|first| value.contains(first)) && (0..value.len()).any(matches_at)
}

/// Returns the directory `name=value` in Hive's layout. The value is percent-encoded, so that it
/// adds no level to the path and shares the directory with no other value of its type.
pub fn partition_directory(name: &str, value: &Value) -> String {
    let text = match value {
        Value::Null => return format!("{name}={NULL_PARTITION}"),
        Value::Text(text) => text.clone(),
        Value::Bytes(bytes) => to_base64(bytes),
        other => other.to_text(),
    };
    let mut directory = format!("{name}=");
    let looks_null = text == NULL_PARTITION;
    for character in text.chars() {
        if character.is_ascii_control()
            || ESCAPED_IN_PARTITION.contains(character)
            || (looks_null && character == '_')
        {
            write!(directory, "%{:02X}", u32::from(character)).expect("a string can grow");
        } else {
            directory.push(character);
        }
    }
    directory
}

pub fn to_base64(bytes: &[u8]) -> String {
    base64::Engine::encode(&base64::prelude::BASE64_STANDARD, bytes)
}

/// Finds a number that has other digits after it has been parsed as a double and printed again.
/// Integers do not count, because JSON parsers do not read them as doubles.
pub fn find_number_beyond_double(value: &Value) -> Option<&str> {
    match value {
        Value::Number(text) if text.contains(['.', 'e', 'E']) => Some(text),
        Value::Array(items) => items.iter().find_map(find_number_beyond_double),
        Value::Object(fields) => fields
            .iter()
            .find_map(|(_, value)| find_number_beyond_double(value)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use percent_encoding::percent_decode_str;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn value_is_split_if_the_first_separator_is_not_at_its_end(
            value in "[ab]{0,6}",
            separator in "[ab]{1,3}",
        ) {
            let first = format!("{value}{separator}").find(&separator);
            let is_split = is_split_by(value.as_bytes(), separator.as_bytes());
            prop_assert_eq!(is_split, first != Some(value.len()));
        }

        #[test]
        fn partition_directory_decodes_to_its_value(
            text in "(?s).{0,8}|[/%=2F]{1,4}|__HIVE_DEFAULT_PARTITION__",
        ) {
            let directory = partition_directory("f", &Value::Text(text.clone()));
            prop_assert!(object_store::path::PathPart::parse(&directory).is_ok());
            prop_assert_ne!(&directory, &partition_directory("f", &Value::Null));
            prop_assert_eq!(percent_decode_str(&directory[2..]).decode_utf8_lossy(), text);
        }
    }

    #[test]
    fn only_numbers_that_lose_digits_are_beyond_a_double() {
        let is_beyond = |text: &str| {
            let nested = Value::from_json(format!("[{text}]").as_bytes()).expect("valid");
            find_number_beyond_double(&nested).is_some()
        };
        for text in ["19.90", "-0.00", "1E+23", "18446744073709551617"] {
            assert!(!is_beyond(text), "{text}");
        }
        for text in ["1234.123456789012345678", "1e400", "1e-400"] {
            assert!(is_beyond(text), "{text}");
        }
    }
}
