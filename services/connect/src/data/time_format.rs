//! Formats timestamps with Java's date patterns, such as `'year'=yyyy/MM/dd`.
//!
//! The S3 sink and `TimestampRouter` have such patterns in their settings. A pattern is translated
//! to `strftime` syntax once. Only the numeric fields from the year to the second are supported.

use crate::settings::SettingError;
use jiff::Timestamp;
use jiff::tz::TimeZone;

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
        let time = Timestamp::from_millisecond(timestamp_ms)
            .map_err(|_| format!("timestamp {timestamp_ms} is out of range"))?;
        jiff::fmt::strtime::format(&self.strftime, &time.to_zoned(self.zone.clone()))
            .map_err(|error| error.to_string())
    }

    /// Rounds down to a multiple of `period_ms` on the zone's clock.
    pub fn floor(&self, timestamp_ms: i64, period_ms: i64) -> i64 {
        let time = Timestamp::from_millisecond(timestamp_ms).unwrap_or_default();
        let local_ms =
            time.as_millisecond() + i64::from(self.zone.to_offset(time).seconds()) * 1000;
        timestamp_ms.saturating_sub(local_ms.rem_euclid(period_ms))
    }
}
