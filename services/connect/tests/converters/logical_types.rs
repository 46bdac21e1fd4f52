//! The text of decimals, dates and times, which the tests parse back with their own arithmetic.

use super::parse;
use super::plain::DECIMAL;
use millrace_connect::data::{Value, logical};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

/// Numbers of any size are compared by their remainders for this prime.
const PRIME: i128 = (1 << 61) - 1;

fn text(schema: &str, mut value: Value) -> Result<String, String> {
    logical::decode(&parse(&format!("{{{schema}}}")), &mut value)?;
    match value {
        Value::Text(text) => Ok(text),
        other => panic!("{other:?} is not text"),
    }
}

fn temporal(name: &str, value: Value) -> Result<String, String> {
    let kind = if name.starts_with("Iso") {
        "string"
    } else {
        "int64"
    };
    text(
        &format!("'type':'{kind}','name':'io.debezium.time.{name}'"),
        value,
    )
}

fn decimal(bytes: Vec<u8>, scale: impl std::fmt::Display) -> Result<String, String> {
    let schema = format!("{DECIMAL},'parameters':{{'scale':'{scale}'}}");
    text(&schema, Value::Bytes(bytes.into()))
}

fn number(text: &str) -> i128 {
    text.parse().expect(text)
}

/// Counts the days since 1970 by the rules for leap years.
fn days(date: &str) -> i128 {
    let parts = Vec::from_iter(date.rsplitn(3, '-').map(number));
    let (day, month, year) = (parts[0], parts[1] as usize, parts[2]);
    let leap_years =
        |until: i128| until.div_euclid(4) - until.div_euclid(100) + until.div_euclid(400);
    let february = 28 + leap_years(year) - leap_years(year - 1);
    let months = [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    assert!((1..=months[month - 1]).contains(&day), "{date}");
    let before_year = (year - 1970) * 365 + leap_years(year - 1) - leap_years(1969);
    before_year + months[..month - 1].iter().sum::<i128>() + day - 1
}

fn nanoseconds(time: &str) -> i128 {
    let (clock, fraction) = time.split_once('.').unwrap_or((time, ""));
    let seconds = (clock.split(':')).fold(0, |sum, part| sum * 60 + number(part));
    seconds * 1_000_000_000 + number(&format!("{fraction:0<9}"))
}

fn assert_decimal_is_exact(bytes: Vec<u8>, scale: i128) {
    let text = decimal(bytes.clone(), scale).expect("valid");
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let fraction = mantissa
        .split_once('.')
        .map_or("", |(_, fraction)| fraction);
    assert_eq!(fraction.len() as i128 - number(exponent), scale);
    let digits = mantissa.chars().filter_map(|char| char.to_digit(10));
    let magnitude = digits.fold(0, |sum, digit| (sum * 10 + i128::from(digit)) % PRIME);
    let found = if text.starts_with('-') {
        -magnitude
    } else {
        magnitude
    };
    let sign = -i128::from(bytes[0] >> 7);
    let expected = (bytes.iter()).fold(sign, |sum, byte| (sum * 256 + i128::from(*byte)) % PRIME);
    assert_eq!((found - expected) % PRIME, 0, "{text:.100}");
}

fn units() -> impl Strategy<Value = (&'static str, i128)> {
    select(&[("", 1_000_000), ("Micro", 1000), ("Nano", 1)][..])
}

proptest! {
    #[test]
    fn date_has_its_count_of_days(
        count in prop_oneof![-800_000..3_000_000_i64, -3_000_000..2_145_042_906_i64],
    ) {
        let text = temporal("Date", Value::Integer(count)).expect("valid");
        prop_assert_eq!(days(&text), i128::from(count));
    }

    #[test]
    fn timestamp_has_its_count_of_units((prefix, unit) in units(), count: i64, shift in 1..64_u32) {
        let count = count >> shift;
        let text = temporal(&format!("{prefix}Timestamp"), Value::Integer(count)).expect("valid");
        let (date, time) = text.trim_end_matches('Z').split_once('T').expect("ISO 8601");
        let found = days(date) * nanoseconds("24:00:00") + nanoseconds(time);
        prop_assert_eq!(found, i128::from(count) * unit);
    }

    #[test]
    fn time_has_its_count_of_units((prefix, unit) in units(), count: i64, shift in 10..64_u32) {
        let count = count >> shift;
        let text = temporal(&format!("{prefix}Time"), Value::Integer(count)).expect("valid");
        let found = text.strip_prefix('-').map_or_else(|| nanoseconds(&text), |t| -nanoseconds(t));
        prop_assert_eq!(found, i128::from(count) * unit);
    }

    #[test]
    fn decimal_has_its_value_and_scale(
        bytes in vec(any::<u8>(), 1..100),
        scale in prop_oneof![-5..50_i128, -2000..20_000_i128],
    ) {
        assert_decimal_is_exact(bytes, scale);
    }
}

#[test]
fn extreme_dates_and_times_have_their_standard_text() {
    for (name, count, expected) in [
        ("Date", 2_932_896, "9999-12-31"),
        ("Date", 2_932_897, "+10000-01-01"),
        ("Date", 2_145_042_905, "+5874897-12-31"),
        ("Date", -719_163, "0000-12-31"),
        ("Date", -735_160, "-0043-03-15"),
        ("Date", -2_440_588, "-4713-11-24"),
        ("Timestamp", -500, "1969-12-31T23:59:59.5Z"),
        (
            "MicroTimestamp",
            253_402_300_799_999_999,
            "9999-12-31T23:59:59.999999Z",
        ),
        (
            "NanoTimestamp",
            9_223_372_036_825_200_000,
            "2262-04-11T23:47:16.8252Z",
        ),
        ("MicroTime", 3_600_000_001, "01:00:00.000001"),
        ("Time", 86_400_000, "24:00:00"),
        ("MicroTime", -3_600_000_000, "-01:00:00"),
        ("MicroTime", 3_020_399_000_000, "838:59:59"),
        ("Time", i64::MIN, "-2562047788015:12:55.808"),
        (
            "MicroDuration",
            i64::MIN,
            "-9223372036854775808 microseconds",
        ),
        ("NanoDuration", -20, "-0.02 microseconds"),
    ] {
        assert_eq!(
            temporal(name, Value::Integer(count)).as_deref(),
            Ok(expected)
        );
    }
    let iso = |name, text: &str| temporal(name, Value::Text(text.to_owned()));
    assert_eq!(iso("IsoDate", "2024-01-31Z").as_deref(), Ok("2024-01-31"));
    assert_eq!(iso("IsoTime", "12:00:00.5Z").as_deref(), Ok("12:00:00.5"));
}

/// The values are those that the classes of Debezium 3.7 compute.
#[test]
fn stand_ins_of_debezium_are_infinite() {
    for (name, positive, negative) in [
        ("Date", "2146033979", "-2147472691"),
        ("Date", "-622191234", "-625821272"),
        ("Timestamp", "9223372036825200000", "-9223372036832400000"),
        (
            "MicroTimestamp",
            "9223372036825200000",
            "-9223372036832400000",
        ),
        (
            "MicroTimestamp",
            "9223372036854775807",
            "-9223372036854775808",
        ),
        (
            "NanoTimestamp",
            "9223372036854775807",
            "-9223372036854775808",
        ),
        ("IsoDate", "'+5877611-06-21Z'", "'-5877611-06-22Z'"),
        ("IsoDate", "'+292278994-08-16Z'", "'+292269055-12-02Z'"),
        (
            "IsoTimestamp",
            "'+292278994-08-16T23:00:00Z'",
            "'-292275055-05-16T23:00:00Z'",
        ),
    ] {
        assert_eq!(temporal(name, parse(positive)).as_deref(), Ok("infinity"));
        assert_eq!(temporal(name, parse(negative)).as_deref(), Ok("-infinity"));
    }
}

#[test]
fn decimal_may_be_as_long_as_in_postgresql() {
    assert_decimal_is_exact(vec![0x9c; 61_230], 16_383);
    assert!(decimal(vec![1; 70_000], 0).is_err());
}

#[test]
fn decimal_is_written_without_needless_zeros() {
    for number in [0, 1, -1, 255, -256, 1_000_000_000, i128::MAX, i128::MIN] {
        assert_eq!(
            decimal(number.to_be_bytes().into(), 0),
            Ok(number.to_string())
        );
    }
    for (byte, scale, expected) in [
        (0xfb, 3, "-0.005"),
        (0, 2, "0.00"),
        (123, 2, "1.23"),
        (7, -2, "7e2"),
    ] {
        assert_eq!(decimal(vec![byte], scale).as_deref(), Ok(expected));
    }
}

#[test]
fn encoded_decimal_needs_a_valid_scale() {
    let missing = text(DECIMAL, Value::Bytes(vec![1].into()));
    let padded = decimal(vec![1], "000000000002");
    for result in [missing, decimal(vec![1], "two"), padded] {
        assert!(result.expect_err("no scale").contains("scale"));
    }
}

#[test]
fn only_long_decimals_count_toward_the_records_budget() {
    let decode = |scale: u32, count| {
        let items = format!("{{{DECIMAL},'parameters':{{'scale':'{scale}'}}}}");
        let schema = parse(&format!("{{'type':'array','items':{items}}}"));
        logical::decode(&schema, &mut Value::Array(vec![Value::Integer(1); count]))
    };
    assert_eq!(decode(38, 50_000), Ok(()));
    assert_eq!(decode(1000, 1000), Ok(()));
    assert!(decode(1000, 2000).is_err_and(|error| error.contains("expand")));
}
