//! Formats timestamps with Java's date patterns, such as `'year'=yyyy/MM/dd`.
//!
//! The S3 sink and `TimestampRouter` have such patterns in their settings. A pattern is translated
//! once. Only the numeric fields from the year to the second are supported.

use super::temporal::{CYCLE_DAYS, CYCLE_YEARS};
use crate::settings::SettingError;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::fmt::Write as _;

/// A piece of a pattern.
#[derive(Clone, Copy)]
enum Part {
    Literal(char),
    Year,
    YearOfCentury,
    Month,
    Day,
    Hour,
    Minute,
    Second,
}

const FIELDS: [(&str, Part); 8] = [
    ("yyyy", Part::Year),
    // The established S3 connector uses Joda-Time, in which this is the calendar year too.
    ("YYYY", Part::Year),
    ("yy", Part::YearOfCentury),
    ("MM", Part::Month),
    ("dd", Part::Day),
    ("HH", Part::Hour),
    ("mm", Part::Minute),
    ("ss", Part::Second),
];

/// A translated date pattern, and the time zone in which it applies.
#[derive(Clone)]
pub struct TimeFormat {
    parts: Vec<Part>,
    zone: TimeZone,
}

impl TimeFormat {
    pub fn new(setting: &str, pattern: &str, zone: TimeZone) -> Result<TimeFormat, SettingError> {
        let mut parts = Vec::new();
        for (index, part) in pattern.split('\'').enumerate() {
            let is_quoted = index % 2 == 1;
            let mut rest = part;
            while let Some(first) = rest.chars().next() {
                let field = FIELDS
                    .iter()
                    .find(|(name, _)| !is_quoted && rest.starts_with(name));
                let (read, written) = match field {
                    Some(field) => *field,
                    None if is_quoted || !first.is_ascii_alphabetic() => {
                        (&rest[..first.len_utf8()], Part::Literal(first))
                    }
                    None => {
                        let message = format!(
                            "\"{first}\" is not supported; use yyyy, MM, dd, HH, mm and ss, and \
                             quote other letters"
                        );
                        return Err(SettingError::new(setting, message));
                    }
                };
                parts.push(written);
                rest = &rest[read.len()..];
            }
        }
        Ok(TimeFormat { parts, zone })
    }

    pub fn format(&self, timestamp_ms: i64) -> Result<String, String> {
        let (time, years_away) = within_range(timestamp_ms);
        let time = self.zone.to_datetime(time);
        let year = i64::from(time.year()) + years_away;
        let mut text = String::new();
        for part in &self.parts {
            match part {
                Part::Literal(char) => text.write_char(*char),
                Part::Year if year < 0 => write!(text, "{year:05}"),
                Part::Year => write!(text, "{year:04}"),
                Part::YearOfCentury => write!(text, "{:02}", year.abs() % 100),
                Part::Month => write!(text, "{:02}", time.month()),
                Part::Day => write!(text, "{:02}", time.day()),
                Part::Hour => write!(text, "{:02}", time.hour()),
                Part::Minute => write!(text, "{:02}", time.minute()),
                Part::Second => write!(text, "{:02}", time.second()),
            }
            .map_err(|error| error.to_string())?;
        }
        Ok(text)
    }

    /// Rounds down to a multiple of `period_ms` on the zone's clock.
    pub fn floor(&self, timestamp_ms: i64, period_ms: i64) -> i64 {
        let offset = self.zone.to_offset(within_range(timestamp_ms).0);
        let local_ms = i128::from(timestamp_ms) + i128::from(offset.seconds()) * 1000;
        timestamp_ms.saturating_sub(local_ms.rem_euclid(period_ms.into()) as i64)
    }
}

/// Moves a distant time by whole cycles of the calendar into the range of `jiff`. Returns it with
/// the years to add. It stays so distant that the same rule of its time zone applies.
fn within_range(timestamp_ms: i64) -> (Timestamp, i64) {
    const CYCLE_MS: i64 = CYCLE_DAYS * 86_400_000;
    const KEPT_CYCLES: i64 = 10;
    let cycles = timestamp_ms / CYCLE_MS;
    let excess = cycles - cycles.clamp(-KEPT_CYCLES, KEPT_CYCLES);
    let time = Timestamp::from_millisecond(timestamp_ms - excess * CYCLE_MS);
    (
        time.expect("within 4,400 years of 1970"),
        excess * CYCLE_YEARS,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_timestamp_has_a_date() {
        let zone = TimeZone::fixed(jiff::tz::offset(1));
        let format = TimeFormat::new("format", "yyyy-MM-dd HH:mm:ss 'y%' yy", zone).expect("valid");
        for (timestamp_ms, expected) in [
            (-1, "1970-01-01 00:59:59 y% 70"),
            (253_402_297_199_999, "9999-12-31 23:59:59 y% 99"),
            (253_402_297_200_000, "10000-01-01 00:00:00 y% 00"),
            (-735_160 * 86_400_000, "-0043-03-15 01:00:00 y% 43"),
            (i64::MAX, "292278994-08-17 08:12:55 y% 94"),
            (i64::MIN, "-292275055-05-16 17:47:04 y% 55"),
        ] {
            assert_eq!(format.format(timestamp_ms).as_deref(), Ok(expected));
        }
        let midnight_ms = 253_402_297_200_000;
        assert_eq!(format.floor(midnight_ms + 5000, 86_400_000), midnight_ms);
    }
}
