//! Properties: what a source writes with its own schema has the same meaning for a sink.
//!
//! A converter may reject only the values that `can_hold` lists for its format.

use crate::fake_registry::FakeRegistry;
use crate::{AVRO, JSON_SCHEMA, PROTOBUF, check_property, decode, meaning, parse};
use millrace_connect::converter::Converter;
use millrace_connect::data::logical::Logical;
use millrace_connect::data::{Data, Schema, Type, Value, logical};
use proptest::prelude::*;
use proptest::sample::select;
use std::sync::Arc;

const CASES: u32 = 400;
const DAY_MS: i64 = 86_400_000;
/// 0001-01-01 and 9999-12-31.
const FIRST_DAY: i64 = -719_162;
const LAST_DAY: i64 = 2_932_896;

/// A schema, and a value that has it.
type Sample = (Schema, Value);

/// Returns the schema of a scalar. `name` is empty, or that of a logical type without its vendor.
fn scalar(kind: Type, name: &str) -> Schema {
    let vendor = if name.contains('.') {
        "io.debezium"
    } else {
        "org.apache.kafka.connect.data"
    };
    Schema {
        name: (!name.is_empty()).then(|| format!("{vendor}.{name}")),
        ..Schema::new(kind)
    }
}

/// Returns the limits of a range, the numbers around zero, and any other.
fn integers(min: i64, max: i64) -> BoxedStrategy<Value> {
    let extremes = [min, max, -1, 0, 1, (1 << 53) + 1].map(|number| number.clamp(min, max));
    let numbers = prop_oneof![select(extremes.to_vec()), min..=max];
    numbers.prop_map(Value::Integer).boxed()
}

fn one_of(json: &str) -> BoxedStrategy<Value> {
    match Value::from_json(json.as_bytes()) {
        Ok(Value::Array(values)) => select(values).boxed(),
        other => panic!("{json}: {other:?}"),
    }
}

fn floats(kind: Type) -> BoxedStrategy<Value> {
    let (extremes, others) = if kind == Type::Float {
        let shortest = |number: f32| number.to_string().parse().expect("a number");
        let extremes = "[-3.4028235e38, 1e-45, 0.1, 16777216.0, 7.038531e-26]";
        (extremes, any::<f32>().prop_map(shortest).boxed())
    } else {
        let extremes = "[-1.7976931348623157e308, 5e-324, 0.30000000000000004, 1e23]";
        (extremes, any::<f64>().boxed())
    };
    let special = select(vec![-0.0, f64::NAN, f64::INFINITY, f64::NEG_INFINITY]);
    prop_oneof![
        one_of(extremes),
        one_of(r#"["NaN", "-Infinity"]"#),
        others.prop_map(Value::Float),
        special.prop_map(Value::Float),
    ]
    .boxed()
}

fn unscaled() -> impl Strategy<Value = Value> {
    let largest = 10_i128.pow(38) - 1;
    prop_oneof![select(vec![-largest, -1, 0, 1, largest]), any::<i128>()]
        .prop_map(|number| Value::Bytes(number.to_be_bytes().to_vec().into()))
}

fn decimals() -> impl Strategy<Value = Sample> {
    let schema = |scale: i64| Schema {
        parameters: Some([("scale".to_owned(), scale.to_string())].into()),
        ..scalar(Type::Bytes, "Decimal")
    };
    let numbers =
        one_of("[1234.123456789012345678, -99999999999999999999.999999999999999999, 100]");
    let variable = (unscaled(), -3..40_i64).prop_map(|(unscaled, scale)| {
        let (mut schema, value) = structure(vec![
            ("scale", (Schema::new(Type::Int32), Value::Integer(scale))),
            ("value", (Schema::new(Type::Bytes), unscaled)),
        ]);
        schema.name = Some("io.debezium.data.VariableScaleDecimal".to_owned());
        (schema, value)
    });
    prop_oneof![
        (select(vec![-2, 0, 18]).prop_map(schema), unscaled()),
        (Just(schema(18)), numbers),
        variable,
    ]
}

fn scalars() -> impl Strategy<Value = Sample> {
    use Type::{Boolean, Bytes, Double, Float, Int8, Int16, Int32, Int64, String};
    let timestamps = |per_ms: i64| {
        let day = DAY_MS * per_ms;
        let usual = integers(FIRST_DAY * day, (LAST_DAY + 1) * day - 1);
        // The first two are Debezium's infinite timestamps.
        let far = one_of("[9223372036825200000, -9223372036832400000, 253402300800000000]");
        prop_oneof![4 => usual, 1 => far].boxed()
    };
    let days = prop_oneof![
        integers(FIRST_DAY, LAST_DAY),
        one_of("[-735160, -141432, 2932897]")
    ];
    let strings = r#"["", " a ", "null", "NaN", "it's \"a\", b\\", "a\nb\r\n\t", "\u0000",
        "é\u2028😀", "12", "{}"]"#;
    let bytes = select(vec![
        vec![],
        vec![0],
        b"null".to_vec(),
        Vec::from_iter(0..=255),
    ]);
    let all = [
        (Boolean, "", one_of("[false, true]")),
        (Int8, "", integers(i8::MIN.into(), i8::MAX.into())),
        (Int16, "", integers(i16::MIN.into(), i16::MAX.into())),
        (Int32, "", integers(i32::MIN.into(), i32::MAX.into())),
        (Int64, "", integers(i64::MIN, i64::MAX)),
        (Float, "", floats(Float)),
        (Double, "", floats(Double)),
        (String, "", one_of(strings)),
        (
            Bytes,
            "",
            bytes.prop_map(|bytes| Value::Bytes(bytes.into())).boxed(),
        ),
        (Bytes, "data.Bits", one_of(r#"["", "/wA="]"#)),
        (Int32, "Date", days.clone().boxed()),
        (Int32, "time.Date", days.boxed()),
        (Int32, "time.Year", integers(0, 9999)),
        (Int32, "Time", integers(0, DAY_MS)),
        (Int32, "time.Time", integers(0, DAY_MS)),
        (Int64, "time.MicroTime", integers(0, DAY_MS * 1000)),
        (Int64, "time.NanoTime", integers(0, DAY_MS * 1_000_000)),
        (Int64, "Timestamp", timestamps(1)),
        (Int64, "time.Timestamp", timestamps(1)),
        (Int64, "time.MicroTimestamp", timestamps(1000)),
        (Int64, "time.NanoTimestamp", integers(i64::MIN, i64::MAX)),
        (Int64, "time.MicroDuration", integers(i64::MIN, i64::MAX)),
        (Int64, "time.NanoDuration", integers(i64::MIN, i64::MAX)),
        (String, "time.IsoDate", one_of(r#"["9999-12-31Z"]"#)),
        (String, "time.IsoTime", one_of(r#"["23:59:59.999999Z"]"#)),
        (
            String,
            "time.IsoTimestamp",
            one_of(r#"["0001-01-01T00:00:00Z"]"#),
        ),
        (
            String,
            "time.ZonedTime",
            one_of(r#"["23:59:59.999999+02:00"]"#),
        ),
        (
            String,
            "time.ZonedTimestamp",
            one_of(r#"["infinity", "9999-12-31T23:59:59Z"]"#),
        ),
        (
            String,
            "time.Interval",
            one_of(r#"["P1Y2M3DT4H5M6.000007S"]"#),
        ),
        (
            String,
            "data.Json",
            one_of(r#"["null", "[0.12345678901234567890]"]"#),
        ),
        (
            String,
            "data.Uuid",
            one_of(r#"["ffffffff-0000-0000-0000-000000000001"]"#),
        ),
        (String, "data.Enum", one_of(r#"["open"]"#)),
    ];
    let all = all.map(|(kind, name, values)| (Just(scalar(kind, name)), values));
    prop_oneof![5 => proptest::strategy::Union::new(all), 1 => decimals()]
}

fn structure(fields: Vec<(&str, Sample)>) -> Sample {
    let mut schemas = Vec::new();
    let mut values = Vec::new();
    for (name, (schema, value)) in fields {
        let field = Some(name.to_owned());
        schemas.push(Arc::new(Schema { field, ..schema }));
        values.push((name.to_owned(), value));
    }
    let fields = Some(schemas);
    let schema = Schema::new(Type::Struct);
    (Schema { fields, ..schema }, Value::Object(values))
}

fn samples() -> impl Strategy<Value = Sample> {
    let nested = scalars().prop_recursive(2, 8, 2, |inner| {
        let optional = (inner.clone(), any::<bool>()).prop_map(|((mut schema, value), is_null)| {
            // A default must not replace a null.
            (schema.optional, schema.default) = (true, Some(value.clone()));
            (schema, if is_null { Value::Null } else { value })
        });
        let inner = prop_oneof![inner, optional.clone()];
        let array = (inner.clone(), 0..3_usize).prop_map(|((items, value), length)| {
            let mut schema = Schema::new(Type::Array);
            schema.items = Some(items.into());
            (schema, Value::Array(vec![value; length]))
        });
        let map = (inner.clone(), "|a|é 1").prop_map(|((values, value), key)| {
            let mut schema = Schema::new(Type::Map);
            schema.keys = Some(Schema::new(Type::String).into());
            schema.values = Some(values.into());
            (schema, Value::Object(vec![(key, value)]))
        });
        let pair = (inner.clone(), inner).prop_map(|(z, a)| structure(vec![("z", z), ("a", a)]));
        prop_oneof![optional, array, map, pair]
    });
    // The second field repeats the names of the first one's structs.
    (prop_oneof![scalars(), nested], scalars())
        .prop_map(|(a, c)| structure(vec![("a", a.clone()), ("b", a), ("c", c)]))
}

/// Whether a format has a place for a value, which has been decoded.
fn can_hold(class: &str, schema: &Schema, value: &Value) -> bool {
    let is_collection = |schema: &Schema| matches!(schema.kind, Type::Array | Type::Map);
    let contents = schema.items.as_ref().or(schema.values.as_ref());
    let members: Vec<(&Arc<Schema>, &Value)> = match value {
        Value::Array(items) => contents.into_iter().cycle().zip(items).collect(),
        Value::Object(fields) => (fields.iter())
            .map(|(name, value)| (schema.field(name, 0).expect("declared"), value))
            .collect(),
        _ => Vec::new(),
    };
    let text = value.to_text();
    let is_dated = matches!(
        Logical::of(schema),
        Some(Logical::Date | Logical::Timestamp(_))
    );
    let is_excluded = match class {
        JSON_SCHEMA => {
            matches!(schema.kind, Type::Float | Type::Double) && text.contains(['N', 'I'])
        }
        PROTOBUF if is_collection(schema) => {
            *value == Value::Null || members.iter().any(|(_, value)| **value == Value::Null)
        }
        PROTOBUF => is_dated && text.starts_with(['+', '-', 'i']),
        _ => false,
    };
    !is_excluded && (members.iter()).all(|(schema, value)| can_hold(class, schema, value))
}

async fn check_round_trip(class: &str, converter: &mut Converter, (schema, value): Sample) {
    let mut decoded = value.clone();
    logical::decode(&schema, &mut decoded).expect("a valid value");
    let is_holdable = can_hold(class, &schema, &decoded);
    let schema = Some(Arc::new(schema));
    let data = Data { schema, value };
    match converter.encode("t", &data).await {
        Ok(bytes) => {
            let read = decode(converter, bytes.expect("not null")).await;
            assert_eq!(meaning(read.expect("readable")), meaning(data));
        }
        Err(error) if error.to_string().contains("directly inside another") => {}
        Err(error) => assert!(!is_holdable, "{error}"),
    }
}

fn check_round_trips(class: &str) {
    check_property(
        (class, ""),
        CASES,
        samples(),
        async |_, converter, sample| {
            check_round_trip(class, converter, sample).await;
        },
    );
}

#[test]
fn avro_keeps_the_meaning_of_every_value() {
    check_round_trips(AVRO);
}

#[test]
fn protobuf_keeps_the_meaning_of_every_value_that_it_accepts() {
    check_round_trips(PROTOBUF);
}

#[test]
fn json_schema_keeps_the_meaning_of_every_finite_value() {
    check_round_trips(JSON_SCHEMA);
}

#[tokio::test]
async fn absent_field_is_written_as_its_default_or_as_null() {
    let schema = "{'type':'struct','fields':[{'field':'a','type':'string','optional':true},\
        {'field':'b','type':'int32','default':7}]}";
    let data = Data {
        schema: Some(parse(schema)),
        value: parse("{}"),
    };
    for class in [AVRO, PROTOBUF, JSON_SCHEMA] {
        let mut converter = FakeRegistry::start().await.converter(class, "");
        let bytes = converter.encode("t", &data).await.expect(class);
        let read = decode(&mut converter, bytes.expect("not null")).await;
        assert_eq!(read.expect(class).value, parse("{'a':null,'b':7}"));
    }
}
