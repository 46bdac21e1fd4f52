//! `MaskField`, which replaces the values of fields with an empty value or with a constant.
//!
//! The new value has the type of the old one: that of its schema if it has one.

use super::TransformClass;
use crate::data::logical::Logical;
use crate::data::{Schema, Type, Value};
use crate::settings::{Kind, Setting};
use bytes::Bytes;

pub const MASK_FIELD: TransformClass = TransformClass {
    name: "MaskField",
    has_parts: true,
    settings: &[
        Setting::required("fields", Kind::List, "The fields to mask."),
        Setting::optional(
            "replacement",
            Kind::Text,
            "",
            "Replaces strings and numbers, instead of the empty value.",
        ),
    ],
    build: |config, part| {
        let names = config.list("fields");
        let replacement = config.text("replacement").to_owned();
        Ok(part.edit(move |fields, _| {
            for (name, data) in fields.iter_mut().filter(|(name, _)| names.contains(name)) {
                let masked = mask(data.schema.as_deref(), &data.value, &replacement);
                data.value = masked.ok_or_else(|| {
                    format!(
                        "field {name} is {}, which \"{replacement}\" cannot replace",
                        data.value.type_name()
                    )
                })?;
            }
            Ok(())
        }))
    },
};

/// Returns `None` if the type cannot hold `replacement`.
fn mask(schema: Option<&Schema>, value: &Value, replacement: &str) -> Option<Value> {
    let number = if replacement.is_empty() {
        "0"
    } else {
        replacement
    };
    let kind = schema.map(|schema| schema.kind);
    let is_decimal = schema.and_then(Logical::of) == Some(Logical::Decimal);

    Some(match (value, kind) {
        (Value::Null, _) => Value::Null,
        (_, Some(Type::Bytes)) if is_decimal && replacement.is_empty() => {
            Value::Bytes(Bytes::from_static(&[0]))
        }
        (_, Some(Type::Bytes)) if is_decimal => exact_number(number)?,
        (_, Some(Type::Float)) => {
            number
                .parse()
                .ok()
                .filter(|float: &f32| float.is_finite())?;
            Value::Float(number.parse().ok()?)
        }
        (_, Some(Type::Double)) => Value::Float(
            number
                .parse()
                .ok()
                .filter(|float: &f64| float.is_finite())?,
        ),
        (_, Some(kind)) if let Some(range) = kind.integer_range() => Value::Integer(
            number
                .parse()
                .ok()
                .filter(|number| range.contains(number))?,
        ),
        (Value::Integer(_), _) => Value::Integer(number.parse().ok()?),
        (Value::Float(_) | Value::Number(_), _) => match exact_number(number)? {
            Value::Integer(whole) if whole.unsigned_abs() < 1 << f64::MANTISSA_DIGITS => {
                Value::Float(whole as f64)
            }
            other => other,
        },
        (Value::Text(_), _) if kind != Some(Type::Bytes) => Value::Text(replacement.to_owned()),
        _ if !replacement.is_empty() => return None,
        (Value::Boolean(_), _) => Value::Boolean(false),
        (Value::Bytes(_) | Value::Text(_), _) => Value::Bytes(Bytes::new()),
        (Value::Array(_), _) => Value::Array(Vec::new()),
        (Value::Object(fields), _) => match schema.filter(|schema| schema.fields.is_some()) {
            Some(schema) => mask_struct(schema, fields)?,
            None => Value::Object(Vec::new()),
        },
    })
}

/// Masks each field, because a struct without its fields would not match its schema.
fn mask_struct(schema: &Schema, fields: &[(String, Value)]) -> Option<Value> {
    let masked = fields.iter().enumerate().map(|(index, (name, value))| {
        let schema = schema.field(name, index).map(|schema| &**schema);
        Some((name.clone(), mask(schema, value, "")?))
    });
    masked.collect::<Option<_>>().map(Value::Object)
}

fn exact_number(text: &str) -> Option<Value> {
    let value = Value::from_json(text.as_bytes()).ok()?;
    matches!(
        value,
        Value::Integer(_) | Value::Float(_) | Value::Number(_)
    )
    .then_some(value)
}
