//! Formats the dates, times and durations of the logical types.
//!
//! Dates are in ISO 8601, in which the year 0 is 1 BC. As in Java, a year outside 0000 to 9999 has
//! a sign: `+10000-01-01` or `-0043-03-15`. Each `unit` is a number of nanoseconds.

use jiff::SignedDuration;
use jiff::civil::Date;
use std::fmt::Write as _;

/// The calendar repeats after 400 years, including its weekdays. Shifting a date by such cycles
/// brings it into the range of `jiff`, which ends in the year 9999.
pub(super) const CYCLE_YEARS: i64 = 400;
pub(super) const CYCLE_DAYS: i64 = 146_097;
const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;

const INFINITY: &str = "infinity";
const NEGATIVE_INFINITY: &str = "-infinity";

/// Debezium's stand-ins for PostgreSQL's infinite dates and timestamps, as text. PostgreSQL has no
/// finite value that early or that late. The second pair comes from the JDBC driver's infinite
/// dates, of which the negative one loses its era.
const INFINITE_TEXTS: [(&str, &str); 6] = [
    ("+5877611-06-21", INFINITY),
    ("-5877611-06-22", NEGATIVE_INFINITY),
    ("+292278994-08-16", INFINITY),
    ("+292269055-12-02", NEGATIVE_INFINITY),
    ("+292278994-08-16T23:00:00Z", INFINITY),
    ("-292275055-05-16T23:00:00Z", NEGATIVE_INFINITY),
];

/// The same stand-ins for timestamps in milliseconds or microseconds. They are the constants of
/// PostgreSQL's JDBC driver.
const INFINITE_COUNT: i64 = 9_223_372_036_825_200_000;
const NEGATIVE_INFINITE_COUNT: i64 = -9_223_372_036_832_400_000;

/// The driver's infinite dates in days, after they have overflowed Debezium's 32 bits.
const INFINITE_DAYS: i64 = -622_191_234;
const NEGATIVE_INFINITE_DAYS: i64 = -625_821_272;

pub fn date(days: i64) -> String {
    let mut text = String::new();
    match days {
        INFINITE_DAYS => text.push_str(INFINITY),
        NEGATIVE_INFINITE_DAYS => text.push_str(NEGATIVE_INFINITY),
        _ => write_date(&mut text, days),
    }
    replace_infinite(&mut text);
    text
}

/// Formats a time. It need not be a time of day: MySQL's range is -838:59:59 to 838:59:59.
pub fn time(count: i64, unit: i128) -> String {
    let mut text = String::from(if count < 0 { "-" } else { "" });
    write_time(&mut text, (i128::from(count) * unit).abs());
    text
}

pub fn timestamp(count: i64, unit: i128) -> String {
    // In nanoseconds, the driver's constants are ordinary instants of the years 1677 and 2262.
    match (count, unit) {
        (i64::MAX, _) | (INFINITE_COUNT, 2..) => return INFINITY.to_owned(),
        (i64::MIN, _) | (NEGATIVE_INFINITE_COUNT, 2..) => return NEGATIVE_INFINITY.to_owned(),
        _ => {}
    }
    let nanoseconds = i128::from(count) * unit;
    let mut text = String::with_capacity(32);
    write_date(&mut text, nanoseconds.div_euclid(DAY) as i64);
    text.push('T');
    write_time(&mut text, nanoseconds.rem_euclid(DAY));
    text.push('Z');
    text
}

/// Formats a duration in microseconds, which is the smallest unit that PostgreSQL parses.
pub fn duration(count: i64, unit: i128) -> String {
    let nanoseconds = (i128::from(count) * unit).unsigned_abs();
    let sign = if count < 0 { "-" } else { "" };
    let mut text = format!("{sign}{}", nanoseconds / 1000);
    write_fraction(&mut text, (nanoseconds % 1000) as i64, 3);
    text + " microseconds"
}

/// Replaces the text of one of Debezium's stand-ins with `infinity` or `-infinity`.
pub fn replace_infinite(text: &mut String) {
    if let Some((_, name)) = INFINITE_TEXTS.iter().find(|(stand_in, _)| stand_in == text) {
        *text = (*name).to_owned();
    }
}

fn write_date(text: &mut String, days: i64) {
    let in_cycle = SignedDuration::from_hours(24 * days.rem_euclid(CYCLE_DAYS));
    let date = Date::constant(1970, 1, 1) + in_cycle;
    let year = i64::from(date.year()) + days.div_euclid(CYCLE_DAYS) * CYCLE_YEARS;
    let sign = match year {
        ..0 => "-",
        10_000.. => "+",
        _ => "",
    };
    let (year, month, day) = (year.abs(), date.month(), date.day());
    write!(text, "{sign}{year:04}-{month:02}-{day:02}").expect("a string grows");
}

fn write_time(text: &mut String, nanoseconds: i128) {
    let seconds = (nanoseconds / SECOND) as i64;
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    write!(text, "{hour:02}:{minute:02}:{second:02}").expect("a string grows");
    write_fraction(text, (nanoseconds % SECOND) as i64, 9);
}

/// Appends a fraction of `width` digits, without its trailing zeros.
fn write_fraction(text: &mut String, fraction: i64, width: usize) {
    if fraction != 0 {
        write!(text, ".{fraction:0width$}").expect("a string grows");
        text.truncate(text.trim_end_matches('0').len());
    }
}
