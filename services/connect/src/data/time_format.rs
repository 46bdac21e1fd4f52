//! Formats timestamps with Java's date patterns, such as `'year'=yyyy/MM/dd`.
//!
//! The S3 sink and `TimestampRouter` have such patterns in their settings. A pattern is translated
//! to `strftime` syntax once. Only the numeric fields from the year to the second are supported.

use crate::settings::SettingError;
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};

/// Times are counted from a `DateTime`, because a `Timestamp` ends before 9999-12-31.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const FIELDS: [(&str, &str); 8] = [
    ("yyyy", "%Y"),
    // The established S3 connector uses Joda-Time, in which this is the calendar year too.
    ("YYYY", "%Y"),
    ("yy", "%y"),
    ("MM", "%m"),
    ("dd", "%d"),
    ("HH", "%H"),
    ("mm", "%M"),
    ("ss", "%S"),
];

/// A translated date pattern, and the time zone in which it applies.
#[derive(Clone)]
pub struct TimeFormat {
    strftime: String,
    zone: TimeZone,
}

impl TimeFormat {
    pub fn new(setting: &str, pattern: &str, zone: TimeZone) -> Result<TimeFormat, SettingError> {
        let mut strftime = String::new();
        for (index, part) in pattern.replace('%', "%%").split('\'').enumerate() {
            let is_quoted = index % 2 == 1;
            let mut rest = part;
            while let Some(first) = rest.chars().next() {
                let field = FIELDS
                    .iter()
                    .find(|(name, _)| !is_quoted && rest.starts_with(name));
                let (read, written) = match field {
                    Some(field) => *field,
                    None if is_quoted || !first.is_ascii_alphabetic() => {
                        (&rest[..first.len_utf8()], &rest[..first.len_utf8()])
                    }
                    None => {
                        let message = format!(
                            "\"{first}\" is not supported; use yyyy, MM, dd, HH, mm and ss, and \
                             quote other letters"
                        );
                        return Err(SettingError::new(setting, message));
                    }
                };
                strftime.push_str(written);
                rest = &rest[read.len()..];
            }
        }
        Ok(TimeFormat { strftime, zone })
    }

    pub fn format(&self, timestamp_ms: i64) -> Result<String, String> {
        self.format_period(timestamp_ms, 1)
    }

    /// Formats a time after rounding it down to a multiple of `period_ms` on the zone's clock.
    pub fn format_period(&self, timestamp_ms: i64, period_ms: i64) -> Result<String, String> {
        let nearest = Timestamp::from_millisecond(timestamp_ms).unwrap_or(match timestamp_ms {
            0.. => Timestamp::MAX,
            _ => Timestamp::MIN,
        });
        let offset_ms = i64::from(self.zone.to_offset(nearest).seconds()) * 1000;
        let local_ms = timestamp_ms.saturating_add(offset_ms);
        let start_ms = local_ms.saturating_sub(local_ms.rem_euclid(period_ms));
        let start = EPOCH
            .checked_add(SignedDuration::from_millis(start_ms))
            .map_err(|_| format!("timestamp {timestamp_ms} is outside the years -9999 to 9999"))?;
        jiff::fmt::strtime::format(&self.strftime, start).map_err(|error| error.to_string())
    }

    /// Parses a date or a time in ISO 8601 to milliseconds since 1970. Without an offset, it is on
    /// the zone's clock.
    pub fn parse_iso(&self, text: &str) -> Result<i64, String> {
        let pieces = Pieces::parse(text).map_err(|_| {
            format!("\"{text}\" is not an ISO 8601 date or time in the years 0 to 9999")
        })?;
        let local = DateTime::from_parts(pieces.date(), pieces.time().unwrap_or(Time::midnight()));
        let offset = pieces.to_numeric_offset().unwrap_or_else(|| {
            match self.zone.to_ambiguous_timestamp(local).offset() {
                AmbiguousOffset::Unambiguous { offset } => offset,
                AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. } => {
                    before
                }
            }
        });
        let local_ms = local.duration_since(EPOCH).as_nanos().div_euclid(1_000_000) as i64;
        Ok(local_ms - i64::from(offset.seconds()) * 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day_in_new_york(text: &str) -> Result<String, String> {
        let zone = TimeZone::posix("EST5EDT,M3.2.0,M11.1.0").expect("valid");
        let format = TimeFormat::new("format", "yyyy-MM-dd HH", zone).expect("valid");
        format.format_period(format.parse_iso(text)?, 86_400_000)
    }

    #[test]
    fn day_starts_at_midnight_on_the_clock_of_the_zone() {
        for (time, day) in [
            // Daylight saving time starts and ends on these days.
            ("2024-03-10T16:00:00Z", "2024-03-10 00"),
            ("2024-11-03T16:00:00Z", "2024-11-03 00"),
            ("1970-01-01T04:59:59.9999Z", "1969-12-31 00"),
            ("9999-12-31T23:59:59.999Z", "9999-12-31 00"),
            ("0001-01-01", "0001-01-01 00"),
        ] {
            assert_eq!(day_in_new_york(time).as_deref(), Ok(day));
        }
        assert!(day_in_new_york("infinity").is_err());
    }
}
