//! Tests that small inputs cannot exceed a request's budget, and that large ordinary ones fit.

use crate::{Dependency, Error, Format, Schema, cost};
use millrace_limits::WorkBudget;
use serde_json::json;

const TREE: &str = "syntax = 'proto3'; import 'google/protobuf/any.proto';
    message M { repeated M m = 1; google.protobuf.Any a = 2; repeated bool b = 3; string s = 4; }";

fn parse(format: Format, text: impl ToString) -> Schema {
    Schema::parse_within(format, &text.to_string(), &[], &cost::unlimited()).expect("valid")
}

#[track_caller]
fn assert_too_expensive<T>(operation: impl FnOnce(&WorkBudget) -> Result<T, Error>) {
    let budget = cost::unlimited();
    let error = operation(&budget).err().expect("an error").0;
    assert_eq!(budget.remaining(), 0, "{error:.300}");
}

fn protobuf_field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::bytes::encode(number, &content.to_vec(), &mut bytes);
    bytes
}

#[test]
fn record_name_is_the_full_name_or_the_title() {
    let avro = r#"{"type": "record", "name": "A", "namespace": "shop", "fields": []}"#;
    let protobuf = "syntax = 'proto3'; package shop; message B {} message A {}";
    for (format, text, name) in [
        (Format::Avro, avro, Some("shop.A")),
        (Format::Avro, r#""string""#, None),
        (Format::Protobuf, protobuf, Some("shop.B")),
        (Format::Json, r#"{"title": "A"}"#, Some("A")),
        (Format::Json, "true", None),
    ] {
        assert_eq!(parse(format, text).record_name().as_deref(), name);
    }
}

fn small_objects(count: usize) -> String {
    format!("[{}0]", r#"{"":0},"#.repeat(count))
}

#[test]
fn avro_expansion_has_an_absolute_limit() {
    let item = json!({"type": "enum", "name": "E", "symbols": ["x".repeat(100)]});
    let schema = parse(Format::Avro, json!({"type": "array", "items": item}));
    let mut payload = Vec::new();
    prost::encoding::encode_varint(2 * 200_000, &mut payload);
    payload.extend([0; 200_001]);
    assert_too_expensive(|budget| schema.display(&payload, budget));
    // A connector has no request budget, and must still deliver the record.
    assert!(matches!(schema, Schema::Avro(schema) if schema.decode(&payload).is_ok()));
}

#[test]
fn records_share_the_budget_of_their_request() {
    let field =
        json!({"name": "f", "type": {"type": "array", "items": "null"}, "default": vec![(); 1000]});
    for schema in [
        parse(
            Format::Avro,
            json!({"type": "record", "name": "R", "fields": [field]}),
        ),
        parse(Format::Json, json!({"allOf": vec![true; 1000]})),
    ] {
        let budget = WorkBudget::new(500_000);
        let encoded = (0..100)
            .filter(|_| schema.encode("{}", &budget).is_ok())
            .count();
        assert!((1..100).contains(&encoded), "{encoded}");
    }
}

#[test]
fn json_is_priced_before_it_is_parsed() {
    let record = small_objects(200_000);
    for (format, text) in [
        (Format::Avro, r#""int""#),
        (Format::Json, "{}"),
        (Format::Protobuf, TREE),
    ] {
        assert_too_expensive(|budget| parse(format, text).encode(&record, budget));
    }
}

#[test]
fn references_count_toward_the_price_of_a_schema() {
    let text = format!(r#"{{"type":"string","x":{}}}"#, small_objects(60_000));
    let references = [Dependency {
        name: "a".to_owned(),
        text: text.clone(),
    }];
    for format in [Format::Avro, Format::Json] {
        assert_too_expensive(|budget| Schema::parse_within(format, &text, &references, budget));
    }
}

#[test]
fn protobuf_is_priced_before_it_is_decoded() {
    let schema = parse(Format::Protobuf, TREE);
    let packed = protobuf_field(3, &vec![1; 1 << 20]);
    let url = protobuf_field(1, b"type.googleapis.com/M");
    let value = protobuf_field(2, &packed);
    for message in [
        protobuf_field(1, &[3 << 3, 1]).repeat(400_000),
        protobuf_field(2, &[&url[..], &value].concat()),
        [protobuf_field(2, &value), protobuf_field(2, &url)].concat(),
        // The list overruns a nested message of one byte.
        [&[1 << 3 | 2, 1], &packed[..]].concat(),
        packed,
    ] {
        assert_too_expensive(|budget| schema.decode(&[&[0], &message[..]].concat(), budget));
    }
}

#[test]
fn protobuf_record_with_many_small_messages_is_decoded_in_pieces() -> Result<(), Error> {
    let source = "syntax = 'proto3'; import 'google/protobuf/struct.proto';
        message Envelope { string last_text = 9; oneof body { Series series = 2; Point point = 3; }
            Point origin = 4; map<string, Point> named = 5; repeated Point none = 6;
            google.protobuf.Value value = 7; repeated google.protobuf.Value values = 8; }
        message Series { repeated Point points = 1; string unit = 2; }
        message Point { int32 x = 1; int64 y = 2; }";
    let schema = parse(Format::Protobuf, source);
    let Schema::Protobuf(unlimited) = &schema else {
        unreachable!()
    };
    let point = [1 << 3, 7, 2 << 3, 9];
    let text = protobuf_field(3, b"text");
    let points = protobuf_field(1, &point).repeat(45_000);
    let series = [&points[..], &protobuf_field(2, b"ms"), &points].concat();
    let payload = [
        vec![0],
        protobuf_field(9, b"z"),
        protobuf_field(3, &point),
        protobuf_field(2, &series),
        protobuf_field(4, &point),
        protobuf_field(5, &protobuf_field(2, &point)),
        protobuf_field(7, &text),
        protobuf_field(8, &text),
        protobuf_field(15, b"unknown"),
    ]
    .concat();
    assert!(schema.decode(&payload, &cost::unlimited())? == unlimited.decode(&payload)?);
    let displayed = schema.display(&payload, &cost::unlimited())?;
    assert!(displayed.ends_with(r#""last_text":"z"}"#));
    Ok(())
}

#[test]
fn large_ordinary_records_are_converted() -> Result<(), Error> {
    let text = "x".repeat(4 << 20);
    let budget = &cost::unlimited();
    let record = json!({ "s": text }).to_string();
    for (format, schema) in [
        (Format::Avro, r#"{"type":"map","values":"string"}"#),
        (Format::Json, "{}"),
        (Format::Protobuf, TREE),
    ] {
        let schema = parse(format, schema);
        assert!(
            schema
                .decode(&schema.encode(&record, budget)?, budget)?
                .len()
                >= record.len()
        );
    }
    Ok(())
}

#[test]
fn comparisons_are_charged_to_the_request() {
    for (format, text) in [
        (Format::Avro, r#"["int"]"#),
        (Format::Json, "{}"),
        (Format::Protobuf, TREE),
    ] {
        let schema = parse(format, text);
        assert_eq!(schema.check_reads(&schema, &cost::unlimited()), []);
        assert_eq!(
            schema.check_reads(&schema, &WorkBudget::new(1))[0].rule,
            "SCHEMA_TOO_COMPLEX"
        );
    }
}

#[test]
fn mistakes_below_a_long_name_are_not_all_collected() {
    let text = json!({"items": {"properties": {"n".repeat(20_000): {"allOf": vec![0; 2000]}}}});
    let error = Schema::parse(Format::Json, &text.to_string(), &[])
        .err()
        .expect("an error");
    assert!(error.0.contains("too large to locate"));
}

#[test]
fn patterns_are_priced_before_they_are_compiled() {
    for prefix in ["(?i)", "(?i)(?=a)"] {
        let text = json!({"pattern": prefix.to_owned() + &r"[\s\S]{0}".repeat(400)}).to_string();
        let error = Schema::parse(Format::Json, &text, &[])
            .err()
            .expect("an error");
        assert!(error.0.contains("too complex"), "{error}");
    }
}

#[test]
fn empty_class_cannot_hide_a_pattern_from_its_price() {
    // The price takes everything between the outer brackets for one cheap class.
    let text = json!({"pattern": r"(?!x)[^]\p{L}{9}[^]"}).to_string();
    assert!(Schema::parse(Format::Json, &text, &[]).is_err());
}

/// This test never ends if each level of nesting doubles the work.
#[test]
fn nested_groups_with_lookaround_are_compiled() {
    let nested = format!("{}a{}", "(?:".repeat(40), "(?:))".repeat(40));
    parse(Format::Json, json!({"pattern": format!("(?=a){nested}*")}));
}

#[test]
fn backtracking_is_charged_for_each_match() {
    let schema = parse(
        Format::Json,
        json!({"items": {"not": {"pattern": r"^((?=a)a+|a)+\1$"}}}),
    );
    let record = |count| json!(vec!["aaaaaaaa!"; count]).to_string();
    assert!(schema.encode(&record(1), &cost::unlimited()).is_ok());
    assert_too_expensive(|budget| schema.encode(&record(2000), budget));
}

#[test]
fn protobuf_record_with_many_scalars_is_decoded_with_and_without_a_nested_message() {
    let source = "syntax = 'proto3';
        message Series { Header header = 1; repeated float values = 2; }
        message Header { int32 id = 1; }";
    let schema = parse(Format::Protobuf, source);
    let values = protobuf_field(2, &0.123_456_78_f32.to_le_bytes().repeat(400_000));
    for header in [Vec::new(), protobuf_field(1, &[1 << 3, 7])] {
        let payload = [&[0], &header[..], &values].concat();
        assert_eq!(schema.decode(&payload, &cost::unlimited()).err(), None);
    }
}

#[test]
fn lookaround_at_each_character_fits_the_budget_of_a_batch() {
    let schema = parse(Format::Json, json!({"items": {"pattern": "^((?!--).)*$"}}));
    let record = json!(vec!["x".repeat(130); 3000]).to_string();
    assert_eq!(schema.encode(&record, &cost::unlimited()).err(), None);
}

#[test]
fn ordinary_patterns_keep_their_meaning() {
    for (pattern, valid, invalid) in [
        (r"^[\w-]{1,255}$", "a-b", "é"),
        (r"^\p{L}+$", "é", "1"),
        (r"^\p{L}{1,255}$", "é", ""),
        (r"^[\p{L}\p{N}\]]{1,256}$", "é1]", "é-"),
        (r"^.{2,65535}$", "éé", "é"),
        (r"^\S{2}$", "éé", "abc"),
        (r"^\d{2,}$", "123", "1"),
        (r"^[a\\][b]{2}$", "abb", "ab"),
        (r"^\p{L}\p{N}{2}$", "a11", "a1"),
        (r"^a$|^.+$", "b", "b\r"),
        (r"^a$|^.+$", "b", "b\u{2028}"),
        (r"^.{1,9}$", "b", "b\u{2029}"),
        (r"^(?=.).+$", "b", "b\u{2028}"),
        (r"^\p{Lu}\p{L}{1,1000}$", "Éé", "É"),
        (r"^é:\/.{0,65535}\.[a-z]{2}$", "é:/..ab", "é:/.abc"),
        (r"^a{1,2}a{2}b$", "aaaab", "aaaaab"),
        (r"^a{1,2}b{1,2}$", "aabb", "aaab"),
        (r"^a{2}?b{2}|c$", "c", "abbb"),
        (r"^a{2}\$", "aa$b", "aa"),
        (r"^(?=.*\d)(?!.*[\s_])[\w.]{3,}$", "a.1", "a_1"),
        (r"^(\w)\1$", "aa", "ab"),
    ] {
        let schema = parse(Format::Json, json!({ "pattern": pattern }));
        let is_valid = |text| {
            schema
                .encode(&json!(text).to_string(), &cost::unlimited())
                .is_ok()
        };
        assert_eq!([valid, invalid].map(is_valid), [true, false], "{pattern}");
    }
}
