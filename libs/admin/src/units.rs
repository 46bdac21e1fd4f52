//! Converts between the plain numbers that brokers store and values such as `7d` or `10GiB`.
//!
//! By Kafka's convention, the name of a setting ends with its unit.

use millrace_client::Error;

/// Suffixes with their sizes in milliseconds or bytes. Output uses the first that fits exactly.
type Suffixes = &'static [(&'static str, i64)];

/// There is no `m`: a retention that was meant in months would delete records after minutes.
const TIME: Suffixes = &[
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("min", 60_000),
    ("s", 1000),
    ("ms", 1),
];
const SIZE: Suffixes = &[
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("TB", 1_000_000_000_000),
    ("GB", 1_000_000_000),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("KB", 1000),
    ("B", 1),
];

/// The unit in which brokers store a setting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Unit {
    pub name: &'static str,
    /// The size of the unit in milliseconds or bytes.
    size: i64,
    suffixes: Suffixes,
}

impl Unit {
    pub fn of(setting: &str) -> Option<Unit> {
        let is_rate =
            setting.ends_with(".bytes.per.second") || setting.ends_with(".throttled.rate");
        let (name, size, suffixes) = match setting.rsplit('.').next()? {
            "ms" => ("milliseconds", 1, TIME),
            "seconds" => ("seconds", 1000, TIME),
            "minutes" => ("minutes", 60_000, TIME),
            "hours" => ("hours", 3_600_000, TIME),
            "bytes" => ("bytes", 1, SIZE),
            _ if is_rate => ("bytes per second", 1, SIZE),
            _ => return None,
        };
        Some(Unit {
            name,
            size,
            suffixes,
        })
    }

    fn parse(self, text: &str) -> Option<i64> {
        let (number, suffix) = text.split_at(text.find(char::is_alphabetic)?);
        let (_, size) = self.suffixes.iter().find(|(known, _)| *known == suffix)?;
        let amount = number.trim().parse::<i64>().ok()?.checked_mul(*size)?;
        (amount % self.size == 0).then_some(amount / self.size)
    }
}

/// Converts a number with a suffix to the setting's unit. Any other value is returned as it is,
/// for the brokers to validate.
pub fn to_plain(setting: &str, value: &str) -> Result<String, Error> {
    let text = value.trim();
    let has_suffix =
        text.starts_with(|first: char| first.is_ascii_digit()) && text.parse::<f64>().is_err();
    let Some(unit) = Unit::of(setting).filter(|_| has_suffix) else {
        return Ok(value.to_owned());
    };

    let amount = unit.parse(text).ok_or_else(|| {
        let suffixes = Vec::from_iter(unit.suffixes.iter().map(|(suffix, _)| *suffix));
        Error::Invalid(format!(
            "{setting}: cannot convert {text} to a whole number of {}; write an integer, \
             optionally followed by one of {}",
            unit.name,
            suffixes.join(", ")
        ))
    })?;
    Ok(amount.to_string())
}

/// Writes a plain value in a larger unit, if one represents it exactly.
pub fn to_readable(setting: &str, value: &str) -> Option<String> {
    let unit = Unit::of(setting)?;
    let amount = value.parse::<i64>().ok()?.checked_mul(unit.size)?;
    let (suffix, size) = unit.suffixes.iter().find(|(_, size)| amount % size == 0)?;
    (amount > 0 && *size > unit.size).then(|| format!("{}{suffix}", amount / size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suffix_is_converted_to_the_unit_of_the_setting_and_back() {
        for (setting, readable, plain) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "6min", "360000"),
            ("log.retention.hours", "2d", "48"),
            ("retention.bytes", "1GiB", "1073741824"),
            ("leader.replication.throttled.rate", "5MB", "5000000"),
        ] {
            assert_eq!(to_plain(setting, readable).expect("valid"), plain);
            assert_eq!(to_readable(setting, plain).as_deref(), Some(readable));
        }
    }

    #[test]
    fn other_values_are_left_to_the_brokers() {
        for (setting, value) in [("retention.ms", "-1"), ("flush.ms", "0"), ("rack", "1d")] {
            assert_eq!(to_plain(setting, value).expect("unchanged"), value);
            assert_eq!(to_readable(setting, value), None);
        }
    }

    #[test]
    fn inexact_or_ambiguous_value_is_rejected() {
        for value in [
            "90min",
            "60m",
            "60M",
            "1GiB",
            "1.5d",
            "1d2h",
            "999999999999999d",
        ] {
            assert!(to_plain("log.retention.hours", value).is_err(), "{value}");
        }
    }
}
