//! Tests of the encodings. `e2e/services/connect/test_copy.py` checks how PostgreSQL reads them.

use super::*;
use serde_json::json;

/// Encodes the JSON text `value`. A `schema` of null means none.
fn encode(schema: &serde_json::Value, value: &str, base: BaseType) -> Result<String, String> {
    let data = Data {
        schema: serde_json::from_value(schema.clone()).expect("a schema"),
        value: Value::from_json(value.as_bytes()).expect("JSON"),
    };
    let is_array = false;
    let mut output = Vec::new();
    write_value(
        data,
        ColumnType { base, is_array },
        &mut DigitBudget::default(),
        &mut output,
    )?;
    Ok(String::from_utf8(output).expect("UTF-8"))
}

#[test]
fn years_outside_four_digits_use_the_notation_of_postgresql() {
    for (iso, expected) in [
        ("0000-12-31", "0001-12-31 BC"),
        ("-0043-03-15T12:00:00Z", "0044-03-15T12:00:00Z BC"),
        ("+10000-01-01", "10000-01-01"),
        ("0001-01-01", "0001-01-01"),
        ("-infinity", "-infinity"),
        ("-", "-"),
    ] {
        let encoded = encode(&json!(null), &format!("\"{iso}\""), BaseType::Date);
        assert_eq!(encoded, Ok(format!("\"{expected}\"")));
    }
}

#[test]
fn bit_string_needs_a_known_length_unless_its_column_holds_bytes() {
    let bits = |length: &str| {
        let parameters = json!({"length": length});
        json!({"type": "bytes", "name": "io.debezium.data.Bits", "parameters": parameters})
    };
    let encode = |length, base| encode(&bits(length), r#""AgE=""#, base);
    assert_eq!(encode("10", BaseType::Bit).as_deref(), Ok("\"0100000010\""));
    assert!(encode("8", BaseType::Bit).is_err());
    assert!(encode("10", BaseType::Varbit).is_err());
    assert!(encode("2147483647", BaseType::Text).is_err());
    assert_eq!(
        encode("2147483647", BaseType::Bytea).as_deref(),
        Ok(r#""\\x0201""#)
    );
}

#[test]
fn nested_bytes_are_hexadecimal_in_a_composite_and_base64_in_json() {
    let schema = json!({"type": "struct", "fields": [{"type": "bytes", "field": "a"}]});
    let encode = |base| encode(&schema, r#"{"a":"AP8="}"#, base).expect("valid");
    assert_eq!(encode(BaseType::Composite), r#"{"a":"\\x00ff"}"#);
    assert_eq!(encode(BaseType::Jsonb), r#"{"a":"AP8="}"#);
}

#[test]
fn documents_in_an_array_are_embedded_and_must_be_valid() {
    let items = json!({"type": "string", "name": "io.debezium.data.Json"});
    let schema = json!({"type": "array", "items": items});
    let encode = |value| encode(&schema, value, BaseType::Jsonb);
    assert_eq!(encode(r#"["{}","1.10"]"#).as_deref(), Ok("[{},1.10]"));
    assert!(encode(r#"["1],\"id\":[2"]"#).is_err());
}

#[test]
fn leading_zeros_of_bit_strings_are_bounded() {
    let parameters = json!({"length": "4096"});
    let bits = json!({"type": "bytes", "name": "io.debezium.data.Bits", "parameters": parameters});
    let schema =
        json!({"type": "array", "items": bits, "name": bits["name"], "parameters": parameters});
    let encode = |count| encode(&schema, &json!(vec![""; count]).to_string(), BaseType::Bit);
    assert!(encode(10).is_ok());
    assert!(encode(1000).is_err_and(|error| error.contains("expand")));
}

#[test]
fn escaped_backslash_starts_no_escape() {
    let schema = json!({"type": "string", "name": "io.debezium.data.Json"});
    for (document, is_embedded) in [(r#"["C:\\udata"]"#, true), (r#"["\\\ud800"]"#, false)] {
        let encoded = encode(&schema, &json!(document).to_string(), BaseType::Json);
        assert_eq!(encoded.as_deref() == Ok(document), is_embedded);
    }
}
