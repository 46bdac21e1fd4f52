//! Tests of the transforms and predicates, which are built from settings as in a connector.

use super::TransformChain;
use crate::data::{Data, Record, logical};
use crate::settings::RawConfig;
use std::sync::Arc;

/// Applies one transform, given as `name=value` pairs, to a record with this value.
fn transform(settings: &str, value: Data) -> Result<Option<Record>, String> {
    let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
    let prefixed = |name: &str| {
        if name.starts_with("predicates") {
            name.to_owned()
        } else {
            format!("transforms.t.{name}")
        }
    };
    let raw: RawConfig = pairs
        .map(|(name, value)| (prefixed(name), value.to_owned()))
        .chain([("transforms".to_owned(), "t".to_owned())])
        .collect();
    let record = Record {
        topic: "shop.orders".into(),
        position: Some((2, 7)),
        timestamp_ms: Some(86_400_000),
        value,
        ..Record::default()
    };
    let chain = TransformChain::new(&raw).map_err(|errors| errors[0].to_string());
    chain?.apply(record)
}

/// Applies a transform to JSON without a schema, and describes the result or the error.
fn apply(settings: &str, value: &str) -> String {
    let value = Data::schemaless(serde_json::from_str(value).expect("JSON"));
    match transform(settings, value) {
        Ok(Some(record)) => format!(
            "{} {} {}",
            record.topic,
            record.key.value.to_text(),
            record.value.value.to_text()
        ),
        Ok(None) => "dropped".to_owned(),
        Err(error) => error,
    }
}

#[test]
fn transforms_change_what_their_settings_name() {
    let order = r#"{"id":1,"card":"4111","to":{"city":"Oslo"}}"#;
    for (settings, expected) in [
        (
            "type=ExtractField$Value field=to.city field.syntax.version=V2",
            "shop.orders null Oslo",
        ),
        (
            "type=ReplaceField$Value exclude=to renames=id:key",
            r#"shop.orders null {"key":1,"card":"4111"}"#,
        ),
        (
            "type=MaskField$Value fields=id,card,to",
            r#"shop.orders null {"id":0,"card":"","to":{}}"#,
        ),
        (
            "type=ExtractField$Key field=id",
            &format!("shop.orders null {order}"),
        ),
        (
            "type=ValueToKey fields=id",
            &format!(r#"shop.orders {{"id":1}} {order}"#),
        ),
        (
            r"type=RegexRouter regex=shop\.(.*) replacement=$1_v2",
            &format!("orders_v2 null {order}"),
        ),
        (
            "type=RegexRouter regex=orders replacement=other",
            &format!("shop.orders null {order}"),
        ),
        (
            "type=TimestampRouter",
            &format!("shop.orders-19700102 null {order}"),
        ),
    ] {
        assert_eq!(apply(settings, order), expected, "{settings}");
    }
    let insert = "type=org.apache.kafka.connect.transforms.InsertField$Value offset.field=at! \
        static.field=a static.value=b";
    assert_eq!(apply(insert, "{}"), r#"shop.orders null {"at":7,"a":"b"}"#);
    assert_eq!(
        apply("type=HoistField$Value field=line", "5"),
        r#"shop.orders null {"line":5}"#
    );
}

#[test]
fn filter_follows_its_predicate() {
    let filter = "type=Filter predicate=p predicates.p.type=RecordIsTombstone";
    assert_eq!(apply(filter, "null"), "dropped");
    assert_eq!(apply(filter, "1"), "shop.orders null 1");
    assert_eq!(apply(&format!("{filter} negate=true"), "1"), "dropped");
}

#[test]
fn errors_name_the_setting_or_the_transform() {
    assert_eq!(
        apply("type=MaskField$Value", "1"),
        "transforms.t.fields: this setting is required"
    );
    assert_eq!(
        apply("type=MaskField$Value fields=a", "1"),
        "transform t: expected an object, but found a number"
    );
    assert!(
        apply("type=Cast$Value", "1")
            .starts_with("transforms.t.type: Cast$Value is not a native transform")
    );
}

#[test]
fn expensive_pattern_is_rejected() {
    let pattern = format!("(?i){}", r"[\s\S]{0}".repeat(20));
    assert!(super::whole_match("regex", &pattern).is_err());
}

const DATE: &str = r#"{"type":"int32","name":"io.debezium.time.Date"}"#;

/// Applies a transform to a value with a schema. Returns the key, if there is one, or else the
/// value, with its logical types decoded.
fn apply_typed(settings: &str, schema: &str, value: &str) -> Result<String, String> {
    let data = Data {
        schema: Some(serde_json::from_str(schema).expect("a schema")),
        value: serde_json::from_str(value).expect("JSON"),
    };
    let record = transform(settings, data)?.expect("not dropped");
    let mut data = if record.key.is_null() {
        record.value
    } else {
        record.key
    };
    let schema = data.schema.ok_or("the schema is lost")?;
    logical::decode(&schema, &mut data.value)?;
    Ok(data.value.to_text())
}

#[test]
fn field_is_never_overwritten() {
    for (settings, reason) in [
        ("type=InsertField$Value topic.field=a", "a already exists"),
        (
            "type=ReplaceField$Value renames=a:b",
            "two fields the name b",
        ),
        ("type=ValueToKey fields=a,a", "listed twice"),
    ] {
        let error = apply(settings, r#"{"a":1,"b":2}"#);
        assert!(error.contains(reason), "{error}");
    }
    let swapped = apply(
        "type=ReplaceField$Value renames=a:b,b:a",
        r#"{"a":1,"b":2}"#,
    );
    assert_eq!(swapped, r#"shop.orders null {"b":1,"a":2}"#);
}

#[test]
fn logical_types_survive_in_maps_and_keys() {
    let map = format!(r#"{{"type":"map","keys":{{"type":"string"}},"values":{DATE}}}"#);
    for (settings, expected) in [
        (
            "type=ReplaceField$Value renames=a:b",
            r#"{"b":"1970-01-02"}"#,
        ),
        (
            "type=InsertField$Value offset.field=b",
            r#"{"a":"1970-01-02","b":7}"#,
        ),
        (
            "type=ValueToKey fields=a,b",
            r#"{"a":"1970-01-02","b":null}"#,
        ),
    ] {
        assert_eq!(
            apply_typed(settings, &map, r#"{"a":1}"#).as_deref(),
            Ok(expected)
        );
    }
    let result = apply_typed(
        "type=ValueToKey fields=b",
        r#"{"type":"struct","fields":[]}"#,
        "{}",
    );
    assert_eq!(
        result,
        Err("transform t: the schema has no field b".to_owned())
    );
}

#[test]
fn masked_value_has_the_type_of_its_schema() {
    let decimal = r#""type":"bytes","name":"org.apache.kafka.connect.data.Decimal",
        "parameters":{"scale":"2"}"#;
    let variable = r#""type":"struct","name":"io.debezium.data.VariableScaleDecimal",
        "fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]"#;
    for (schema, value, replacement, expected) in [
        (decimal, r#""bg==""#, "", Some(r#""0.00""#)),
        (decimal, r#""bg==""#, "1234", Some(r#""1234.00""#)),
        (
            variable,
            r#"{"scale":2,"value":"bg=="}"#,
            "",
            Some(r#""0""#),
        ),
        (r#""type":"double""#, r#""NaN""#, "", Some("0.0")),
        (r#""type":"int8""#, "1", "128", None),
        (r#""type":"float""#, "1.5", "1e39", None),
    ] {
        let result = apply_typed(
            &format!("type=MaskField$Value fields=a replacement={replacement}"),
            &format!(r#"{{"type":"struct","fields":[{{"field":"a",{schema}}}]}}"#),
            &format!(r#"{{"a":{value}}}"#),
        );
        assert_eq!(
            result.ok(),
            expected.map(|value| format!(r#"{{"a":{value}}}"#))
        );
    }
    let long = "0.12345678901234567891";
    let masked = apply(
        &format!("type=MaskField$Value fields=a replacement={long}"),
        r#"{"a":1.5}"#,
    );
    assert_eq!(masked, format!(r#"shop.orders null {{"a":{long}}}"#));
}

#[test]
fn declared_fields_keep_their_schemas_beside_an_undeclared_one() {
    let schema = r#"{"type":"struct","fields":[{"field":"b","type":"int8","optional":true},
        {"field":"a","type":"int32","name":"io.debezium.time.Date"}]}"#;
    let result = apply_typed(
        "type=ReplaceField$Value renames=b:c",
        schema,
        r#"{"x":1,"a":1}"#,
    );
    assert_eq!(
        result.as_deref(),
        Ok(r#"{"x":1,"a":"1970-01-02","c":null}"#)
    );
}

#[test]
fn entries_of_a_map_share_their_schema_after_transforms() {
    let map = format!(r#"{{"type":"map","keys":{{"type":"string"}},"values":{DATE}}}"#);
    let mut data = Data {
        schema: Some(serde_json::from_str(&map).expect("a schema")),
        value: serde_json::from_str(r#"{"a":1,"b":2}"#).expect("JSON"),
    };
    for settings in [
        "type=InsertField$Value offset.field=c",
        "type=ReplaceField$Value renames=a:d",
    ] {
        data = transform(settings, data)
            .expect("valid")
            .expect("kept")
            .value;
    }
    let mut schema = |name| data.take_field(name).expect(name).schema.expect(name);
    assert!(Arc::ptr_eq(&schema("d"), &schema("b")));
    assert_eq!(schema("c").name, None);
}
