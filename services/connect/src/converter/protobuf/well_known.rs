//! Maps standard Protobuf messages to and from Connect's logical types.
//!
//! Protobuf has no primitive types for dates, times or decimals, and uses messages such as
//! `google.protobuf.Timestamp` instead. They are recognized by their full names, so that a sink can
//! write a timestamp column instead of a struct with `seconds` and `nanos`.

use crate::converter::data_ref::DataRef;
use crate::converter::mapping::{self, EPOCH, MILLISECOND, NANOS_PER_DAY};
use crate::data::logical::Logical;
use crate::data::{Schema, Type, Value};
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime};
use prost_reflect::{DynamicMessage, MessageDescriptor};

const SECONDS_PER_DAY: i64 = 86_400;
const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// A Protobuf message type that corresponds to one of Connect's logical types.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WellKnownType {
    Timestamp,
    Date,
    TimeOfDay,
    Decimal,
}

/// Whether a message is one of `Int32Value`, `StringValue` and the like.
pub fn is_wrapper(message: &MessageDescriptor) -> bool {
    message.parent_file().name() == "google/protobuf/wrappers.proto"
}

impl WellKnownType {
    pub fn of_message(message: &MessageDescriptor) -> Option<WellKnownType> {
        use WellKnownType::{Date, Decimal, TimeOfDay, Timestamp};
        [Timestamp, Date, TimeOfDay, Decimal]
            .into_iter()
            .find(|known| known.name_and_file().0 == message.full_name())
    }

    pub fn of_schema(schema: &Schema) -> Option<WellKnownType> {
        match (Logical::of(schema)?, schema.kind) {
            (Logical::Timestamp(_), Type::Int64) => Some(WellKnownType::Timestamp),
            (Logical::Date, Type::Int32) => Some(WellKnownType::Date),
            (Logical::Time(_), Type::Int32 | Type::Int64) => Some(WellKnownType::TimeOfDay),
            (Logical::Decimal, Type::Bytes | Type::Struct) => Some(WellKnownType::Decimal),
            _ => None,
        }
    }

    pub fn name_and_file(self) -> (&'static str, &'static str) {
        match self {
            WellKnownType::Timestamp => (
                "google.protobuf.Timestamp",
                "google/protobuf/timestamp.proto",
            ),
            WellKnownType::Date => ("google.type.Date", "google/type/date.proto"),
            WellKnownType::TimeOfDay => ("google.type.TimeOfDay", "google/type/timeofday.proto"),
            WellKnownType::Decimal => ("confluent.type.Decimal", "confluent/type/decimal.proto"),
        }
    }

    /// Returns the type's Connect schema. Times are in microseconds, because 64 bits of nanoseconds
    /// would end in the year 2262. A value with more digits is given as text, which keeps them.
    pub fn schema(self) -> Schema {
        match self {
            WellKnownType::Timestamp => mapping::temporal("Timestamp", 6, Type::Int64),
            WellKnownType::Date => mapping::logical(mapping::DATE, Type::Int32),
            WellKnownType::TimeOfDay => mapping::temporal("Time", 6, Type::Int64),
            WellKnownType::Decimal => mapping::variable_decimal(),
        }
    }

    /// Converts a message of this type to a Connect value, or returns `None` if it is out of range.
    pub fn read(self, message: &DynamicMessage) -> Option<Value> {
        let number = |name| {
            let value = message.get_field_by_name(name)?;
            value.as_i64().or(value.as_i32().map(i64::from))
        };
        let nanos = |seconds: i64| {
            Some(i128::from(seconds) * NANOS_PER_SECOND + i128::from(number("nanos")?))
        };
        let micros = |nanos: i128, format: fn(DateTime) -> String| match nanos % 1000 {
            0 => (nanos / 1000).try_into().ok().map(Value::Integer),
            _ => after_epoch(nanos).map(format).map(Value::Text),
        };
        match self {
            WellKnownType::Timestamp => {
                micros(nanos(number("seconds")?)?, |time| format!("{time}Z"))
            }
            WellKnownType::Date => {
                let small = |name| i8::try_from(number(name)?).ok();
                let year = i16::try_from(number("year")?).ok()?;
                let date = Date::new(year, small("month")?, small("day")?).ok()?;
                let seconds = date.duration_since(EPOCH).as_secs();
                Some(Value::Integer(seconds / SECONDS_PER_DAY))
            }
            WellKnownType::TimeOfDay => {
                let part = |name, max| number(name).filter(|value| (0..=max).contains(value));
                let minutes = part("hours", 24)? * 60 + part("minutes", 59)?;
                let nanos = nanos(minutes * 60 + part("seconds", 60)?).filter(is_time_of_day)?;
                micros(nanos, |time| time.time().to_string())
            }
            WellKnownType::Decimal => {
                let bytes = message.get_field_by_name("value")?.as_bytes()?.clone();
                Some(mapping::from_variable_decimal(bytes, number("scale")?))
            }
        }
    }

    /// Returns the message's fields for a value. A plain integer for a time is in milliseconds.
    pub fn to_fields(self, input: DataRef<'_>) -> Result<Value, String> {
        let date = |nanos| {
            let time = after_epoch(nanos).filter(|time| time.year() >= 1);
            let name = self.name_and_file().0;
            time.ok_or_else(|| format!("{name} has only the years 1 to 9999; use AvroConverter"))
        };

        let fields: &[(&str, i128)] = match self {
            WellKnownType::Timestamp => {
                let nanos = input.nanos(Logical::Timestamp(MILLISECOND))?;
                date(nanos)?;
                &[
                    ("seconds", nanos.div_euclid(NANOS_PER_SECOND)),
                    ("nanos", nanos.rem_euclid(NANOS_PER_SECOND)),
                ]
            }
            WellKnownType::Date => {
                let date = date(input.nanos(Logical::Date)?)?;
                &[
                    ("year", date.year().into()),
                    ("month", date.month().into()),
                    ("day", date.day().into()),
                ]
            }
            WellKnownType::TimeOfDay => {
                let nanos = Some(input.nanos(Logical::Time(MILLISECOND))?)
                    .filter(is_time_of_day)
                    .ok_or_else(|| input.mismatch("a time of at most 24 hours"))?;
                let seconds = nanos / NANOS_PER_SECOND;
                &[
                    ("hours", seconds / 3600),
                    ("minutes", seconds / 60 % 60),
                    ("seconds", seconds % 60),
                    ("nanos", nanos % NANOS_PER_SECOND),
                ]
            }
            WellKnownType::Decimal => {
                let (unscaled, scale) = input.variable_decimal()?;
                return Ok(mapping::from_variable_decimal(unscaled, scale.into()));
            }
        };

        // The checks of the ranges make each number fit.
        let field =
            |(name, number): &(&str, i128)| ((*name).into(), Value::Integer(*number as i64));
        Ok(Value::Object(fields.iter().map(field).collect()))
    }
}

fn is_time_of_day(nanos: &i128) -> bool {
    (0..=NANOS_PER_DAY).contains(nanos)
}

fn after_epoch(nanos: i128) -> Option<DateTime> {
    let duration = SignedDuration::try_from_nanos_i128(nanos)?;
    DateTime::from(EPOCH).checked_add(duration).ok()
}
