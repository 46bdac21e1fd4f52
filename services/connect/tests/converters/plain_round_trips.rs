//! Generated schemas and values survive the converters for JSON, strings and bytes.

use super::parse;
use super::plain::{DECIMAL, decode, encode};
use millrace_connect::data::{Data, Schema, Type, Value, logical};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use std::sync::Arc;

const SCHEMALESS: &str = "JsonConverter schemas.enable=false";

/// The types without members, with the names of their logical types.
const SCALARS: [(Type, &[&str]); 9] = [
    (Type::Boolean, &[]),
    (Type::Int8, &[]),
    (Type::Int16, &[]),
    (Type::Int32, &["time.Date", "time.Time", "time.Year"]),
    (
        Type::Int64,
        &[
            "time.MicroTime",
            "time.NanoTime",
            "time.Timestamp",
            "time.MicroTimestamp",
            "time.NanoTimestamp",
            "time.MicroDuration",
            "time.NanoDuration",
        ],
    ),
    (Type::Float, &[]),
    (Type::Double, &[]),
    (
        Type::String,
        &[
            "time.IsoDate",
            "time.IsoTime",
            "time.IsoTimestamp",
            "time.ZonedTime",
            "time.ZonedTimestamp",
            "time.Interval",
            "data.Json",
            "data.Uuid",
        ],
    ),
    (Type::Bytes, &["data.Bits"]),
];

fn scalar_schema() -> impl Strategy<Value = Schema> {
    let mut schemas = Vec::new();
    for (kind, names) in SCALARS {
        let names = names.iter().map(|name| Some(format!("io.debezium.{name}")));
        schemas.extend(names.chain([None]).map(|name| Schema {
            name,
            ..Schema::new(kind)
        }));
    }
    for (kind, name) in [("int32", "Date"), ("int32", "Time"), ("int64", "Timestamp")] {
        schemas.push(parse(&format!(
            "{{'type':'{kind}','name':'org.apache.kafka.connect.data.{name}'}}"
        )));
    }
    schemas.push(parse(
        "{'type':'struct','name':'io.debezium.data.VariableScaleDecimal','fields':\
         [{'field':'scale','type':'int32'},{'field':'value','type':'bytes'}]}",
    ));
    let decimal = |scale| parse(&format!("{{{DECIMAL},'parameters':{{'scale':'{scale}'}}}}"));
    prop_oneof![4 => select(schemas), 1 => (-5..40).prop_map(decimal)]
}

fn schema() -> impl Strategy<Value = Schema> {
    scalar_schema().prop_recursive(3, 24, 6, |member| {
        let member = (member, any::<bool>())
            .prop_map(|(schema, optional)| Schema { optional, ..schema })
            .boxed();
        let keys = prop_oneof![Just(Schema::new(Type::String)), scalar_schema()];
        prop_oneof![
            member.clone().prop_map(|items| Schema {
                items: Some(items.into()),
                ..Schema::new(Type::Array)
            }),
            (keys, member.clone()).prop_map(|(keys, values)| Schema {
                keys: Some(keys.into()),
                values: Some(values.into()),
                ..Schema::new(Type::Map)
            }),
            btree_map(text(), member, 0..6).prop_map(|fields| {
                let fields = fields.into_iter().rev().map(|(name, schema)| {
                    Arc::new(Schema {
                        field: Some(name),
                        ..schema
                    })
                });
                Schema {
                    fields: Some(fields.collect()),
                    ..Schema::new(Type::Struct)
                }
            }),
        ]
    })
}

fn text() -> impl Strategy<Value = String> {
    vec(any::<char>(), 0..40).prop_map(String::from_iter)
}

fn integer(min: impl Into<i64>, max: impl Into<i64>) -> BoxedStrategy<Value> {
    let (min, max) = (min.into(), max.into());
    prop_oneof![Just(min), Just(max), min..=max]
        .prop_map(Value::Integer)
        .boxed()
}

fn object(values: BoxedStrategy<Value>) -> BoxedStrategy<Value> {
    btree_map(text(), values, 0..4)
        .prop_map(|entries| Value::Object(Vec::from_iter(entries)))
        .boxed()
}

fn value_of(schema: &Schema) -> BoxedStrategy<Value> {
    let member = |schema: &Option<Arc<Schema>>| value_of(schema.as_ref().expect("generated"));
    let name = schema.name.as_deref().unwrap_or_default();
    let value = match schema.kind {
        Type::Boolean => any::<bool>().prop_map(Value::Boolean).boxed(),
        Type::Int32 | Type::Int64 if name.ends_with("Time") => integer(0, 86_400_000),
        Type::Int8 => integer(i8::MIN, i8::MAX),
        Type::Int16 => integer(i16::MIN, i16::MAX),
        Type::Int32 => integer(i32::MIN, i32::MAX),
        Type::Int64 => integer(i64::MIN, i64::MAX),
        Type::Float => prop::num::f32::ANY
            .prop_map(|float| {
                let shortest = serde_json::to_string(&float).expect("a float");
                Value::Float(shortest.parse().unwrap_or(float.into()))
            })
            .boxed(),
        Type::Double => prop::num::f64::ANY.prop_map(Value::Float).boxed(),
        Type::String => text().prop_map(Value::Text).boxed(),
        Type::Bytes => vec(any::<u8>(), usize::from(name.ends_with("Decimal"))..40)
            .prop_map(|bytes| Value::Bytes(bytes.into()))
            .boxed(),
        Type::Array => vec(member(&schema.items), 0..4)
            .prop_map(Value::Array)
            .boxed(),
        Type::Map
            if schema
                .keys
                .as_ref()
                .is_some_and(|keys| keys.kind == Type::String) =>
        {
            object(member(&schema.values))
        }
        Type::Map => {
            let pair = vec![member(&schema.keys), member(&schema.values)].prop_map(Value::Array);
            vec(pair, 0..4).prop_map(Value::Array).boxed()
        }
        Type::Struct => {
            let fields = schema
                .fields
                .iter()
                .flatten()
                .map(|field| (Just(field.field.clone().expect("named")), value_of(field)));
            Vec::from_iter(fields).prop_map(Value::Object).boxed()
        }
    };
    if schema.optional {
        prop_oneof![1 => Just(Value::Null), 3 => value].boxed()
    } else {
        value
    }
}

fn data() -> impl Strategy<Value = Data> {
    let parts = schema().prop_flat_map(|schema| (value_of(&schema), Just(schema)));
    parts.prop_map(|(value, schema)| Data {
        schema: Some(schema.into()),
        value,
    })
}

/// Generates what JSON can express without a schema.
fn schemaless() -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Boolean),
        integer(i64::MIN, i64::MAX),
        any::<f64>().prop_map(Value::Float),
        r"-?[1-9][0-9]{19,30}(\.[0-9]{0,20}[1-9]|[1-9]e-?[0-9]{1,3})?".prop_map(Value::Number),
        text().prop_map(Value::Text),
    ];
    scalar.prop_recursive(4, 32, 4, |member| {
        prop_oneof![
            vec(member.clone(), 0..4).prop_map(Value::Array),
            object(member)
        ]
    })
}

/// Unlike `==`, this equates NaN with itself, and tells -0.0 from 0.0.
fn exactly(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}")
}

fn through(description: &str, data: &Data) -> Data {
    decode(
        description,
        encode(description, data).expect("no tombstone"),
    )
    .expect("valid")
}

fn decoded(mut data: Data) -> String {
    logical::decode(&data.schema.expect("a schema"), &mut data.value).expect("valid");
    exactly(&data.value)
}

proptest! {
    #[test]
    fn json_with_schemas_returns_the_same_data(data in data()) {
        prop_assert_eq!(exactly(&through("JsonConverter", &data)), exactly(&data));
    }

    #[test]
    fn numeric_decimals_keep_their_digits_and_scale(data in data()) {
        let copy = through("JsonConverter decimal.format=NUMERIC", &data);
        prop_assert_eq!(decoded(copy), decoded(data));
    }

    #[test]
    fn json_without_schemas_returns_the_same_text(data in data()) {
        let copy = through(SCHEMALESS, &data);
        prop_assert_eq!(encode(SCHEMALESS, &copy), encode(SCHEMALESS, &data));
    }

    #[test]
    fn schemaless_value_is_the_same_in_any_layout(value in schemaless()) {
        let compact = serde_json::to_vec(&value).expect("valid");
        let pretty = serde_json::to_vec_pretty(&value).expect("valid");
        for json in [compact, pretty] {
            let copy = decode(SCHEMALESS, json).expect("valid");
            prop_assert_eq!(exactly(&copy.value), exactly(&value));
        }
    }

    #[test]
    fn arbitrary_text_is_json_only_if_serde_agrees(
        text in r#"([\[\]{},: ]|"a"|"\\"|"\\\\"|-|0|1|\.|null){0,8}"#,
    ) {
        let expected = serde_json::from_str::<serde_json::Value>(&text).ok();
        let value = Value::from_json(text.as_bytes()).ok();
        prop_assert_eq!(value.map(|value| serde_json::to_value(value).expect("valid")), expected);
    }

    #[test]
    fn strings_and_bytes_are_unchanged(text in text(), bytes in vec(any::<u8>(), 0..40)) {
        let text = Data::typed(Type::String, Value::Text(text));
        prop_assert_eq!(through("StringConverter", &text).value, text.value);
        let data = Data::typed(Type::Bytes, Value::Bytes(bytes.clone().into()));
        prop_assert_eq!(encode("StringConverter", &data), Some(bytes.into()));
        prop_assert_eq!(through("ByteArrayConverter", &data).value, data.value);
    }
}
