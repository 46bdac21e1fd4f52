//! Tests of the readable style of JSON, which the console shows and accepts.

use super::*;
use crate::cost::unlimited;
use proptest::prelude::*;
use proptest::sample::select;

const CENTS: &str = "{'type':'bytes','logicalType':'decimal','precision':10,'scale':2}";

fn encode(schema: &str, text: &str) -> Result<Vec<u8>, String> {
    let encoded = parse(schema).encode_displayed(&json(text), &unlimited());
    encoded.map_err(|error| error.0)
}

fn logical(base: &str, name: &str) -> String {
    format!("{{'type':'{base}','logicalType':'{name}'}}")
}

#[test]
fn decimal_is_a_number_or_the_text_of_one() {
    for text in ["35.99", "'35.99'", "35.990", "3.599e1", "3599E-2"] {
        assert_eq!(encode(CENTS, text), Ok(b"\x0e\x0f".to_vec()), "{text}");
    }
    assert_eq!(encode(CENTS, "-1.28"), Ok(b"\x80".to_vec()));
    assert_eq!(encode(CENTS, "1.28"), Ok(b"\0\x80".to_vec()));
    assert_eq!(encode(CENTS, "-0.0"), Ok(b"\0".to_vec()));
    assert!(encode(CENTS, "99999999.99").is_ok());
}

#[test]
fn big_decimal_is_a_number_that_keeps_its_scale() {
    let schema = logical("bytes", "big-decimal");
    let cases: &[(&str, &[u8])] = &[
        ("35.99", b"\x04\x0e\x0f\x04"),
        ("-0.10", b"\x02\xf6\x04"),
        ("0", b"\x02\0\0"),
        ("12e3", b"\x02\x0c\x05"),
    ];
    for (text, bytes) in cases {
        assert_eq!(parse(&schema).display(bytes), Ok(json(text)));
        assert_eq!(encode(&schema, text).as_deref(), Ok(*bytes));
        assert_eq!(encode(&schema, &format!("'{text}'")).as_deref(), Ok(*bytes));
    }
    for text in ["'abc'", "''", "'1.'", "'.5'", "1e3000000000", "'0x33'"] {
        assert!(encode(&schema, text).is_err(), "{text}");
    }
    assert_eq!(parse(&schema).display(b"35"), Ok(json("'0x3335'")));
    assert!(parse(&schema).encode(r#""35.99""#).is_err());
    assert!(parse(&schema).encode(r#""\u0002a\u0004""#).is_ok());
}

#[test]
fn values_that_would_change_are_rejected() {
    let one_byte = "{'type':'fixed','name':'F','size':1,'logicalType':'decimal','precision':3}";
    let uuid = "{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}";
    let instant = logical("long", "timestamp-millis");
    let cases: &[(&str, &str, &str)] = &[
        (
            &wrap(CENTS),
            "{'f':100000000}",
            "R.f: expected a decimal with at most 8 digits",
        ),
        (CENTS, "35.999", "and 2 after it, but found 35.999"),
        (CENTS, "1e2000000000", "a decimal"),
        (CENTS, "'abc'", "a decimal"),
        (CENTS, "''", "a decimal"),
        (CENTS, "'0x33352e3939'", "a decimal"),
        (one_byte, "128", "a decimal"),
        (uuid, "'0123456789abcdef'", "a UUID"),
        (&logical("int", "date"), "'2023-02-29'", "a date"),
        (&logical("int", "date"), "'2023-00-01'", "a date"),
        (&logical("int", "time-millis"), "'24:00:00'", "a time"),
        (
            &instant,
            "'2024-05-06T12:30:00.0001Z'",
            "at most 3 fractional",
        ),
        (&instant, "'2024-05-06T12:30:00'", "12:30:00Z"),
        (
            &logical("long", "local-timestamp-millis"),
            "'2024-05-06T12:30:00Z'",
            "a time",
        ),
        (
            &logical("long", "timestamp-nanos"),
            "'2263-01-01T00:00:00Z'",
            "a time",
        ),
        ("'float'", "1e39", "expected float"),
        ("'long'", "9223372036854775808", "expected long"),
        (&wrap("'int'"), "{'f':1,'f':2}", "appears twice"),
        (&wrap("'int'"), "{'g':1}", "no field"),
    ];
    for (schema, text, expected) in cases {
        let error = encode(schema, text).expect_err(text);
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn timestamp_may_have_an_offset() {
    let schema = logical("long", "timestamp-millis");
    for text in [
        "'1970-01-01T02:00:00.5+02:00'",
        "'1969-12-31T23:30:00.5-00:30'",
    ] {
        assert_eq!(encode(&schema, text), Ok(long(500)), "{text}");
    }
}

#[test]
fn specification_encoding_keeps_decimals_as_bytes_within_their_precision() {
    let schema = parse(CENTS);
    assert_eq!(schema.encode(r#""\u000e\u000f""#), Ok(b"\x0e\x0f".to_vec()));
    assert!(schema.encode("35.99").is_err());
    let error = schema.encode(r#""35.99""#).expect_err("12 digits").0;
    assert!(error.contains("stand for 2199355538.49"), "{error}");
}

#[test]
fn long_decimal_must_fit_its_precision() {
    for (bytes, fits) in [
        (vec![1; 513], false),
        ([vec![0; 600], vec![1; 5]].concat(), true),
        ([vec![0; 600], vec![3; 5]].concat(), false),
        (vec![0xff; 600], true),
    ] {
        let code_points = String::from_iter(bytes.iter().copied().map(char::from));
        let encoded = parse(CENTS).encode(&serde_json::Value::from(code_points).to_string());
        assert_eq!(encoded.is_ok(), fits, "{bytes:?}");
        let shown = parse(CENTS).display(&bytes).expect("valid bytes");
        assert_eq!(encode(CENTS, &shown).is_ok(), fits, "{shown}");
    }
}

#[test]
fn each_check_of_a_precision_is_charged() {
    let branches = Vec::from_iter((0..128).map(|index| {
        format!(
            "{{'type':'fixed','name':'F{index}','size':512,'logicalType':'decimal','precision':9}}"
        )
    }));
    let schema = parse(&format!("[{}]", branches.join(",")));
    let budget = millrace_limits::WorkBudget::new(1 << 20);
    let encoded = schema.encode_within(&format!("\"{}\"", "a".repeat(512)), &budget);
    assert!(encoded.is_err());
    assert!(budget.remaining() < 1 << 16, "{}", budget.remaining());
}

#[test]
fn union_is_wrapped_only_where_its_branch_is_ambiguous() {
    let other = record("S", &field("g", "'int'"));
    let map = "['null',{'type':'map','values':'int'}]";
    let cases: &[(&str, &[u8], &str)] = &[
        ("['int','long']", b"\0\x02", "1"),
        ("['int','long']", b"\x02\x02", "{'long':1}"),
        ("['double','string']", b"\x02\x02a", "'a'"),
        ("['double','string']", b"\x02\x06NaN", "{'string':'NaN'}"),
        (
            &format!("[{},{other}]", wrap("'int'")),
            b"\x02\x02",
            "{'g':1}",
        ),
        (
            &format!("[{},{other}]", record("R", &field("g", "'long'"))),
            b"\x02\x02",
            "{'S':{'g':1}}",
        ),
        (map, b"\x02\x02\x02a\x02\0", "{'a':1}"),
        (map, b"\x02\x02\x06map\x02\0", "{'map':{'map':1}}"),
    ];
    for (schema, bytes, text) in cases {
        assert_eq!(parse(schema).display(bytes), Ok(json(text)));
        assert_eq!(encode(schema, text).as_deref(), Ok(*bytes), "{text}");
    }
}

#[test]
fn value_that_its_branch_rejects_is_not_copied_to_another_branch() {
    let big = logical("bytes", "big-decimal");
    let digit = "{'type':'bytes','logicalType':'decimal','precision':1}";
    let map = "{'type':'map','values':'string'}";
    let text_record = field("f", "'string'");
    let records = format!("[{},{}]", wrap(&big), record("S", &text_record));
    let cases = [
        (format!("[{big},'string']"), "{'bytes':'0x3335'}"),
        (format!("[{big},'string',{map}]"), "{'bytes':'0x3335'}"),
        (format!("[{big},'null']"), "'0x3335'"),
        (format!("[{digit},'double']"), "{'bytes':13109}"),
        (records, "{'R':{'f':'0x3335'}}"),
    ];
    for (schema, text) in cases {
        assert_eq!(parse(&schema).display(b"\0\x0435"), Ok(json(text)));
        let error = encode(&schema, text).expect_err(&schema);
        assert!(error.contains("expected a decimal"), "{error}");
    }
}

#[test]
fn big_decimal_from_a_connector_is_checked() {
    let schema = parse(&logical("bytes", "big-decimal"));
    assert!(schema.encode_value(&"35.99".into()).is_err());
    assert!(schema.encode_value(&"\u{2}a\u{4}".into()).is_ok());
}

fn long(number: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), &mut bytes);
    bytes
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    [&long(bytes.len() as i64), bytes].concat()
}

/// A type, and a strategy for its payloads. Their bytes come from no code under test.
type Case = (String, BoxedStrategy<Vec<u8>>);

/// Every scalar type. `@` stands for a name.
fn scalars() -> Vec<Case> {
    let fixed = |size: usize, attributes: &str| {
        format!("{{'type':'fixed','name':'@','size':{size}{attributes}}}")
    };
    let raw = |size: usize| prop::collection::vec(any::<u8>(), size).boxed();
    let days = vec![-719_163, -719_162, 2_932_896, 2_932_897, i32::MIN, i32::MAX];
    let ints = prop_oneof![any::<i32>(), -800_000..3_000_000, -2..3, select(days)];
    let ints = ints.prop_map(|number| long(number.into())).boxed();
    let shifted = (any::<i64>(), 0..64_u32).prop_map(|(number, shift)| number >> shift);
    let longs = prop_oneof![4 => shifted, 1 => select(vec![i64::MIN, i64::MAX])];
    let longs = longs.prop_map(long).boxed();
    let edges = vec![f32::NAN, f32::INFINITY, f32::MIN, -0.0, 1.0, 7.038531e-26];
    let floats =
        prop_oneof![any::<f32>(), select(edges)].prop_map(|number| number.to_le_bytes().to_vec());
    let edges = vec![f64::NAN, f64::NEG_INFINITY, f64::MAX, -0.0, 1.0];
    let doubles =
        prop_oneof![any::<f64>(), select(edges)].prop_map(|number| number.to_le_bytes().to_vec());
    let texts = "|A|NaN|35\\.99|2024-05-06|(?s).{0,4}"
        .prop_map(|text| with_length(text.as_bytes()))
        .boxed();
    // The first byte is neither 0 nor 0xff, so that no shorter form of the number exists.
    let decimals = (1..=0xfe_u8, prop::collection::vec(any::<u8>(), 0..24))
        .prop_map(|(first, rest)| with_length(&[vec![first], rest].concat()));
    let scales = prop_oneof![-3..70, any::<i32>(), Just(i32::MIN)];
    let big_decimals = (decimals.clone(), scales).prop_map(|(unscaled, scale): (_, i32)| {
        with_length(&[unscaled, long(scale.into())].concat())
    });
    let odd_decimals = select(vec![
        vec![],
        vec![0],
        vec![0xff],
        vec![0, 0x80],
        [vec![0; 512], vec![7]].concat(),
    ]);
    let decimals =
        prop_oneof![decimals, odd_decimals.prop_map(|bytes| with_length(&bytes))].boxed();
    let padded = shifted_i128().prop_map(|number| number.to_be_bytes().to_vec());
    let mut cases = vec![
        ("'null'".to_owned(), raw(0)),
        (
            "'boolean'".to_owned(),
            (0..2_u8).prop_map(|byte| vec![byte]).boxed(),
        ),
        ("'int'".to_owned(), ints.clone()),
        ("'long'".to_owned(), longs.clone()),
        ("'float'".to_owned(), floats.boxed()),
        ("'double'".to_owned(), doubles.boxed()),
        ("'string'".to_owned(), texts.clone()),
        ("'bytes'".to_owned(), texts.clone()),
        (
            "{'type':'enum','name':'@','symbols':['A','NaN']}".to_owned(),
            (0..2_i64).prop_map(long).boxed(),
        ),
        (fixed(3, ""), raw(3)),
        (fixed(12, ",'logicalType':'duration'"), raw(12)),
        (fixed(16, ",'logicalType':'uuid'"), raw(16)),
        (
            fixed(16, ",'logicalType':'decimal','precision':38,'scale':9"),
            padded.boxed(),
        ),
        (CENTS.replace("10", "60"), decimals.clone()),
        (CENTS.replace("10", "60").replace('2', "0"), decimals),
        (logical("bytes", "big-decimal"), big_decimals.boxed()),
        (logical("string", "uuid"), texts),
        (logical("int", "date"), ints.clone()),
        (logical("int", "time-millis"), ints),
        (logical("long", "time-micros"), longs.clone()),
    ];
    for prefix in ["timestamp", "local-timestamp"] {
        for unit in ["millis", "micros", "nanos"] {
            cases.push((logical("long", &format!("{prefix}-{unit}")), longs.clone()));
        }
    }
    cases
}

/// Numbers of every magnitude up to 38 digits.
fn shifted_i128() -> impl Strategy<Value = i128> {
    (any::<i128>(), 1..128_u32).prop_map(|(number, shift)| number >> shift)
}

/// Encodes the items of an array or the entries of a map.
fn block(items: Vec<Vec<u8>>) -> Vec<u8> {
    let end = if items.is_empty() { vec![] } else { vec![0] };
    [long(items.len() as i64), items.concat(), end].concat()
}

/// Returns the union of the cases, without those that a union cannot hold.
fn union(mut branches: Vec<Case>) -> Case {
    let mut seen = std::collections::HashSet::new();
    branches.retain(|(schema, _)| {
        let kind = schema
            .trim_start_matches("{'type':")
            .split('\'')
            .nth(1)
            .unwrap_or_default();
        let is_named = ["record", "enum", "fixed"].contains(&kind);
        !schema.starts_with('[') && (is_named || seen.insert(kind.to_owned()))
    });
    if branches.is_empty() {
        branches.push(("'null'".to_owned(), Just(Vec::new()).boxed()));
    }
    let (schemas, payloads): (Vec<_>, Vec<_>) = branches.into_iter().unzip();
    let payloads = (0..payloads.len()).prop_flat_map(move |index| {
        let payload = payloads[index].clone();
        payload.prop_map(move |bytes| [long(index as i64), bytes].concat())
    });
    (format!("[{}]", schemas.join(",")), payloads.boxed())
}

/// Schemas with one payload each. Keys and fields are often named like a type, as a wrapper is.
fn records() -> impl Strategy<Value = (String, Vec<u8>)> {
    let names = || select(vec!["f", "g", "map", "string", "N1", "N2"]);
    let cases = select(scalars()).prop_recursive(3, 16, 4, move |inner| {
        let arrays = inner.clone().prop_map(|(schema, items)| {
            let payloads = prop::collection::vec(items, 0..3).prop_map(block);
            (
                format!("{{'type':'array','items':{schema}}}"),
                payloads.boxed(),
            )
        });
        let maps = inner.clone().prop_map(move |(schema, values)| {
            let entries = (names(), values)
                .prop_map(|(key, value)| [with_length(key.as_bytes()), value].concat());
            let payloads = prop::collection::vec(entries, 0..3).prop_map(block);
            (
                format!("{{'type':'map','values':{schema}}}"),
                payloads.boxed(),
            )
        });
        let records =
            prop::collection::btree_map(names(), inner.clone(), 0..3).prop_map(|fields| {
                let (fields, values): (Vec<_>, Vec<_>) = (fields.into_iter())
                    .map(|(name, (schema, values))| (field(name, &schema), values))
                    .unzip();
                (
                    record("@", &fields.join(",")),
                    values.prop_map(|values| values.concat()).boxed(),
                )
            });
        let unions = prop::collection::vec(inner, 1..6).prop_map(union);
        prop_oneof![1 => arrays, 1 => maps, 2 => records, 4 => unions]
    });
    cases.prop_flat_map(|(schema, payloads)| {
        let mut named = schema;
        for number in 1..=named.matches('@').count() {
            named = named.replacen('@', &format!("N{number}"), 1);
        }
        (Just(named), payloads)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn displayed_text_encodes_to_the_same_bytes((schema, payload) in records()) {
        let schema = parse(&schema);
        let mut payload = payload;
        if matches!(schema.types[schema.root].kind, crate::avro::Kind::Bytes) {
            let last_of_length = payload.iter().position(|byte| *byte < 0x80).expect("a length");
            payload.drain(..=last_of_length);
        }
        let text = schema.display(&payload).expect("a valid payload");
        prop_assert_eq!(schema.encode_displayed(&text, &unlimited()), Ok(payload), "{}", text);
    }
}
