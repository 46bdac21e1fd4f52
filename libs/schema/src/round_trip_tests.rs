//! Tests that the displayed text of a Protobuf or JSON Schema record encodes to the same value.
//! Avro's are in `avro/tests/readable.rs`.

use crate::cost::unlimited;
use crate::{Format, Schema};
use proptest::prelude::*;
use proptest::sample::select;
use prost::encoding::{bytes, double, float, int32, int64, sint64, string, uint64};
use serde_json::Value;
use std::sync::LazyLock;

static PROTOBUF: LazyLock<Schema> = LazyLock::new(|| {
    let files = "any duration empty field_mask struct timestamp wrappers".split(' ');
    let imports =
        Vec::from_iter(files.map(|file| format!("import 'google/protobuf/{file}.proto';")));
    let text = format!(
        "syntax = 'proto3'; package shop; {}
        message First {{ string note = 1; }}
        message Outer {{
          message Other {{ string note = 1; }}
          message All {{
            optional int64 signed = 1; optional uint64 unsigned = 2; optional sint64 zigzag = 3;
            optional float single = 4; optional double wide = 5; optional string note = 6;
            optional bytes raw = 7; optional State state = 8; map<int64, string> names = 9;
            google.protobuf.Timestamp at = 10; google.protobuf.Duration took = 11;
            google.protobuf.FloatValue ratio = 12; repeated google.protobuf.DoubleValue rates = 13;
            google.protobuf.Int64Value count = 14; google.protobuf.StringValue label = 15;
            google.protobuf.Value dynamic = 16; google.protobuf.FieldMask mask = 17;
            google.protobuf.Empty nothing = 18; google.protobuf.Any extra = 19;
          }}
        }}
        enum State {{ NEW = 0; PAID = 1; }}",
        imports.concat()
    );
    Schema::parse(Format::Protobuf, &text, &[]).expect("a valid schema")
});

/// The message indexes of `shop.Outer.All`.
const INDEXES: [u8; 3] = [4, 2, 2];

/// Encodes one field with a function of `prost::encoding`.
fn field<T>(encode: fn(u32, &T, &mut Vec<u8>), number: u32, value: T) -> Vec<u8> {
    let mut output = Vec::new();
    encode(number, &value, &mut output);
    output
}

fn nested(number: u32, content: Vec<u8>) -> Vec<u8> {
    field(bytes::encode, number, content)
}

fn seconds_and_nanos(number: u32, seconds: i64, nanos: i32) -> Vec<u8> {
    nested(
        number,
        [
            field(int64::encode, 1, seconds),
            field(int32::encode, 2, nanos),
        ]
        .concat(),
    )
}

/// Returns one field of `shop.Outer.All`.
fn fields() -> impl Strategy<Value = Vec<u8>> {
    let edges = vec![
        f32::NAN,
        f32::NEG_INFINITY,
        f32::MAX,
        f32::MIN,
        7.038531e-26,
    ];
    let floats = prop_oneof![any::<f32>(), select(edges)];
    let doubles = prop_oneof![
        any::<f64>(),
        select(vec![f64::NAN, f64::INFINITY, f64::MAX])
    ];
    let texts = "(?s).{0,4}";
    let nanos = 0..1_000_000_000;
    let (first_second, last_second) = (-62_135_596_800_i64, 253_402_300_799);
    let seconds = prop_oneof![
        first_second..=last_second,
        select(vec![first_second, 0, last_second])
    ];
    let spans = (
        prop_oneof![0..=315_576_000_000_i64, Just(0)],
        nanos.clone(),
        select(vec![-1, 1]),
    );
    let scalars = prop_oneof![
        any::<i64>().prop_map(|value| field(int64::encode, 1, value)),
        any::<u64>().prop_map(|value| field(uint64::encode, 2, value)),
        any::<i64>().prop_map(|value| field(sint64::encode, 3, value)),
        floats
            .clone()
            .prop_map(|value| field(float::encode, 4, value)),
        doubles
            .clone()
            .prop_map(|value| field(double::encode, 5, value)),
        texts.prop_map(|text| field(string::encode, 6, text)),
        any::<Vec<u8>>().prop_map(|content| nested(7, content)),
        (-1..4).prop_map(|value| field(int32::encode, 8, value)),
        // One key only, because the order of several entries is arbitrary.
        texts.prop_map(|text| {
            nested(
                9,
                [
                    field(int64::encode, 1, i64::MIN),
                    field(string::encode, 2, text),
                ]
                .concat(),
            )
        }),
    ];
    let well_known = prop_oneof![
        (seconds, nanos).prop_map(|(seconds, nanos)| seconds_and_nanos(10, seconds, nanos)),
        spans.prop_map(|(seconds, nanos, sign)| seconds_and_nanos(
            11,
            seconds * i64::from(sign),
            nanos * sign
        )),
        floats.prop_map(|value| nested(12, field(float::encode, 1, value))),
        doubles.prop_map(|value| nested(13, field(double::encode, 1, value))),
        any::<i64>().prop_map(|value| nested(14, field(int64::encode, 1, value))),
        texts.prop_map(|text| nested(15, field(string::encode, 1, text))),
        select(vec![
            field(int32::encode, 1, 0),
            field(double::encode, 2, 0.1),
            nested(5, vec![])
        ])
        .prop_map(|kind| nested(16, kind)),
        select(vec![
            nested(17, nested(1, b"user.first_name".to_vec())),
            nested(18, vec![])
        ]),
        // An `Any` is compared by its bytes, so its string must not be a default.
        "[a-z]{1,4}".prop_map(|text| {
            let url = nested(1, b"type.googleapis.com/shop.First".to_vec());
            nested(
                19,
                [url, nested(2, field(string::encode, 1, text))].concat(),
            )
        }),
    ];
    prop_oneof![scalars, well_known]
}

fn round_trip(schema: &Schema, payload: &[u8]) -> (String, Vec<u8>) {
    let text = schema
        .display(payload, &unlimited())
        .expect("a valid payload");
    let name = schema.message_name(payload);
    let encoded = schema
        .encode_displayed(&text, name.as_deref(), &unlimited())
        .unwrap_or_else(|error| panic!("{text}: {error}"));
    (text, encoded)
}

#[test]
fn message_type_is_kept_although_another_accepts_the_same_json() {
    for indexes in [&[0][..], &[4, 2, 0]] {
        let payload = [indexes, b"\x0a\x01a"].concat();
        assert_eq!(
            round_trip(&PROTOBUF, &payload),
            (r#"{"note":"a"}"#.to_owned(), payload)
        );
    }
    for name in [
        "Outer",
        "google.protobuf.Empty",
        "shop.Outer.All.NamesEntry",
    ] {
        let error = PROTOBUF
            .encode_displayed("{}", Some(name), &unlimited())
            .expect_err(name);
        assert!(error.0.contains("declares no message"), "{error}");
    }
}

#[test]
fn wrapped_nan_is_not_shown_as_null() {
    let payload = [
        INDEXES.to_vec(),
        nested(12, field(float::encode, 1, f32::NAN)),
    ]
    .concat();
    let (text, encoded) = round_trip(&PROTOBUF, &payload);
    assert!(text.contains(r#""ratio":"NaN""#), "{text}");
    assert_eq!(encoded, payload);
}

fn json_texts() -> impl Strategy<Value = String> {
    let numbers = "-?[1-9][0-9]{0,30}(\\.[0-9]{1,30})?";
    let strings = "(?s).{0,6}".prop_map(|text| Value::from(text).to_string());
    prop_oneof!["null|true", numbers, strings].prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3)
                .prop_map(|items| format!("[{}]", items.join(","))),
            (inner.clone(), inner).prop_map(|(z, a)| format!(r#"{{"z":{z},"a":{a}}}"#)),
        ]
    })
}

proptest! {
    #[test]
    fn displayed_protobuf_encodes_to_the_same_message(
        fields in prop::collection::vec(fields(), 0..8),
    ) {
        let payload = [INDEXES.to_vec(), fields.concat()].concat();
        let (text, encoded) = round_trip(&PROTOBUF, &payload);
        prop_assert!(encoded.starts_with(&INDEXES));
        let Schema::Protobuf(schema) = &*PROTOBUF else { unreachable!() };
        // Encoding both again orders their fields, and omits defaults that were written out.
        let canonical = |payload: &[u8]| {
            let message = schema.message(payload).expect("a valid payload");
            prost::Message::encode_to_vec(&message)
        };
        prop_assert_eq!(canonical(&encoded), canonical(&payload), "{}", text);
    }

    #[test]
    fn displayed_json_encodes_to_the_same_bytes(text in json_texts()) {
        let schema = Schema::parse(Format::Json, "{}", &[]).expect("a valid schema");
        prop_assert_eq!(round_trip(&schema, text.as_bytes()).1, text.as_bytes());
    }
}
