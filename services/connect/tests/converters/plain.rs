//! Tests of the converters for JSON, strings and bytes, which need no registry.

use super::{parse, readable};
use bytes::Bytes;
use futures_util::FutureExt as _;
use millrace_connect::converter::Converter;
use millrace_connect::data::{Data, Value};
use millrace_connect::settings::RawConfig;

pub const DECIMAL: &str = "'type':'bytes','name':'org.apache.kafka.connect.data.Decimal'";

/// Creates a converter from its class and its options, such as `JsonConverter a=b`.
pub fn converter(description: &str) -> Converter {
    let mut words = description.split(' ');
    let class = ("c".to_owned(), words.next().expect("a class").to_owned());
    let options = words
        .filter_map(|word| word.split_once('='))
        .map(|(name, value)| (format!("c.{name}"), value.to_owned()));
    let settings = RawConfig::from_iter(options.chain([class]));
    Converter::new("c", &settings, &RawConfig::new()).expect("valid settings")
}

pub fn encode(description: &str, data: &Data) -> Option<Bytes> {
    let encoded = converter(description).encode("t", data).now_or_never();
    encoded.expect("no I/O").expect("valid data")
}

pub fn decode(description: &str, bytes: impl Into<Bytes>) -> Result<Data, String> {
    converter(description).decode("t", Some(&bytes.into()))
}

fn envelope(schema: &str, payload: &str) -> String {
    format!("{{'schema':{{{schema}}},'payload':{payload}}}").replace('\'', "\"")
}

/// Returns the payload as a sink sees it, or the reason why the record is bad.
fn read(schema: &str, payload: &str) -> String {
    decode("JsonConverter", envelope(schema, payload)).map_or_else(|error| error, readable)
}

#[test]
fn number_is_a_float_only_if_that_keeps_its_value() {
    let value = |text: &str| Value::from_json(text.as_bytes()).expect(text);
    for text in [
        "19.90",
        "1e3",
        "1E+23",
        "5e-324",
        "0.30000000000000004",
        "1.50000000000000000000",
    ] {
        assert_eq!(value(text), Value::Float(text.parse().expect(text)));
    }
    assert_eq!(value("[-0.0,-0]").to_text(), "[-0.0,-0.0]");
    assert_eq!(value("-9223372036854775808"), Value::Integer(i64::MIN));
    for text in [
        "1234.123456789012345678",
        "9007199254740993.0",
        "9223372036854775808",
        "-100000000000000000000",
        "1e400",
        "1e-400",
        "3e-324",
    ] {
        assert_eq!(value(text), Value::Number(text.to_owned()));
        let document = format!(r#"{{"a":[{text}]}}"#);
        let data = decode("JsonConverter schemas.enable=false", document.clone()).expect(text);
        assert_eq!(data.value.to_text(), document);
    }
}

#[test]
fn ambiguous_or_deep_json_is_rejected() {
    let wide = String::from_iter((0..100).map(|number| format!(r#""{number}":0,"#)));
    for (text, reason) in [
        (r#"[{"a":1,"\u0061":2}]"#.to_owned(), "a occurs twice"),
        (format!(r#"{{{wide}"7":0}}"#), "7 occurs twice"),
        (r#""\ud800""#.to_owned(), "surrogate"),
        ("[".repeat(100_000) + &"]".repeat(100_000), "nesting"),
        ("[1,]".to_owned(), "line 1"),
    ] {
        let error = Value::from_json(text.as_bytes()).expect_err(reason);
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn number_has_the_type_of_its_schema() {
    let scaled = |scale| format!("{DECIMAL},'parameters':{{'scale':'{scale}'}}");
    for (schema, payload, expected) in [
        (
            &*scaled(18),
            "1234.123456789012345678",
            "1234.123456789012345678",
        ),
        (&scaled(2), "1.1", "1.10"),
        (&scaled(2), "1e3", "1000.00"),
        (&scaled(2), "-1.2340", "-1.234"),
        (DECIMAL, "1.10", "1.10"),
        ("'type':'double'", "3", "3.0"),
        ("'type':'double'", "0.10000000000000000001", "0.1"),
        ("'type':'float'", "16777217", "16777216.0"),
        ("'type':'float'", "0.10000000149011612", "0.1"),
        ("'type':'int16'", "1.20e3", "1200"),
        ("'type':'int64'", "9007199254740993.0", "9007199254740993"),
    ] {
        assert_eq!(read(schema, payload), expected, "{schema}");
    }
    let data = decode("JsonConverter", envelope("'type':'float'", "'-Infinity'"));
    assert_eq!(data.expect("valid").value, Value::Float(f64::NEG_INFINITY));
}

#[test]
fn payload_that_does_not_match_its_schema_is_rejected() {
    let order =
        "'type':'struct','fields':[{'field':'a','type':'int8'},{'field':'b','type':'int8'}]";
    let map = "'type':'map','keys':{'type':'int8'},'values':{'type':'int8'}";
    for (schema, payload, reason) in [
        (
            "'type':'int64'",
            "19.99",
            "19.99 does not fit the type int64",
        ),
        ("'type':'int64'", "9223372036854775808", "does not fit"),
        ("'type':'int64'", "1e999999999", "does not fit"),
        ("'type':'int8'", "128", "does not fit"),
        ("'type':'float'", "1e39", "does not fit"),
        ("'type':'double'", "1e400", "does not fit"),
        ("'type':'double'", "1e-400", "does not fit"),
        (
            "'type':'double'",
            "'1.5'",
            "expected double, but found a string",
        ),
        ("'type':'int32'", "'1'", "expected int32"),
        ("'type':'string'", "1", "expected string"),
        ("'type':'boolean'", "0", "expected boolean"),
        ("'type':'bytes'", "'a'", "invalid base64"),
        (DECIMAL, "''", "an empty string"),
        (order, "[]", "expected struct"),
        (order, "{'a':1,'b':true}", "field b: expected int8"),
        (order, "{'a':1}", "the required field b is absent"),
        (order, "{'a':1,'b':2,'c':3}", "the schema has no field c"),
        (order, "{'a':1,'a':1}", "a occurs twice"),
        (order, "{'b':1,'b':1}", "b occurs twice"),
        (order, "{'b':1,'a':1,'b':1}", "b occurs twice"),
        (&order.replace("'b'", "'a'"), "null", "a occurs twice"),
        (map, "{'1':1}", "expected map"),
        (map, "[[1,2,3]]", "a key and a value"),
        (
            "'type':'int8','default':'x'",
            "1",
            "its default: expected int8",
        ),
    ] {
        let error = decode("JsonConverter", envelope(schema, payload)).expect_err(payload);
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn absent_field_gets_its_default_and_null_only_on_request() {
    let schema = format!(
        "'type':'struct','fields':[{{'field':'a','type':'string','optional':true}},\
         {{'field':'b','type':'bytes','default':'/w=='}},\
         {{'field':'c',{DECIMAL},'parameters':{{'scale':'20'}},'default':0.12345678901234567891}}]"
    );
    let defaults = "{'a':null,'b':'/w==','c':'0.12345678901234567891'}";
    assert_eq!(read(&schema, "{}"), defaults);
    let nulls = "{'c':null,'b':null}";
    assert_eq!(read(&schema, nulls), "{'a':null,'b':null,'c':null}");
    let replacing = "JsonConverter replace.null.with.default=true";
    let data = decode(replacing, envelope(&schema, nulls)).expect("valid");
    assert_eq!(data.value.get("b"), Some(&Value::Bytes(vec![255].into())));
    assert_eq!(readable(data), defaults);
}

#[test]
fn absent_fields_in_an_array_get_only_defaults_and_cannot_exhaust_memory() {
    let schema = |absent: &str| {
        let fields = (0..1000).map(|name| format!("{{'field':'{name}','type':'int8',{absent}}}"));
        let fields = Vec::from_iter(fields).join(",");
        format!("'type':'array','items':{{'type':'struct','fields':[{fields}]}}")
    };
    let rows = |count| format!("[{}]", vec!["{'999':1}"; count].join(","));
    assert_eq!(read(&schema("'optional':true"), &rows(300)), rows(300));
    assert!(read(&schema("'default':0"), &rows(10)).ends_with("'998':0,'999':1}]"));
    assert!(read(&schema("'default':0"), &rows(1000)).ends_with("too much memory"));
}

#[test]
fn absent_field_becomes_null_only_outside_a_map() {
    let row = "'type':'struct','fields':[{'field':'a','type':'int8','optional':true}]";
    let map = format!("'type':'map','keys':{{'type':'string'}},'values':{{{row}}}");
    let schema = format!("'type':'struct','fields':[{{'field':'m',{map}}},{{'field':'r',{row}}}]");
    let expected = "{'m':{'k':{}},'r':{'a':null}}";
    assert_eq!(read(&schema, "{'m':{'k':{}},'r':{}}"), expected);
}

#[test]
fn fields_after_absent_ones_keep_their_logical_types() {
    let date = "'type':'int32','name':'io.debezium.time.Date','optional':true";
    let fields =
        format!("{{'field':'a',{date}}},{{'field':'b','type':'int8'}},{{'field':'c',{date}}}");
    let schema = format!("'type':'array','items':{{'type':'struct','fields':[{fields}]}}");
    let expected = "[{'b':1,'c':'1970-01-02'},{'a':'1970-01-01','b':1}]";
    assert_eq!(read(&schema, "[{'c':1,'b':1},{'b':1,'a':0}]"), expected);
}

#[test]
fn placeholder_of_debezium_matches_every_type() {
    let placeholder = "'__debezium_unavailable_value'";
    for schema in [DECIMAL, "'type':'array','items':{'type':'double'}"] {
        let data = decode("JsonConverter", envelope(schema, placeholder));
        assert_eq!(data.expect("valid").value, parse(placeholder));
    }
}

#[test]
fn logical_types_are_decoded_in_a_map_of_pairs() {
    let date = "{'type':'int32','name':'io.debezium.time.Date'}";
    let schema = format!("'type':'map','keys':{date},'values':{date}");
    assert_eq!(read(&schema, "[[0,1]]"), "[['1970-01-01','1970-01-02']]");
}

#[test]
fn decimal_is_a_number_or_text_where_base64_is_not_wanted() {
    let schema = format!("{DECIMAL},'parameters':{{'scale':'2'}}");
    let data = decode("JsonConverter", envelope(&schema, "'bg=='")).expect("valid");
    let numeric = "JsonConverter schemas.enable=false decimal.format=numeric";
    for description in [numeric, "StringConverter", "ByteArrayConverter"] {
        assert_eq!(encode(description, &data), Some("1.10".into()));
    }
}

#[test]
fn bytes_that_are_not_text_are_never_replaced() {
    let error = decode("StringConverter", &b"a\xff"[..]).expect_err("not UTF-8");
    assert!(error.ends_with("use ByteArrayConverter"), "{error}");
    assert_eq!(Value::Bytes(vec![255].into()).to_text(), "/w==");
}
