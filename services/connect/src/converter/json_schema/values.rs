//! Adjusts JSON values to the Connect schema that `read` derives from their JSON Schema.
//!
//! A sink gets the absent properties from [`complete`]. A source uses [`adapt`], because the
//! registered schema may ask for another unit, scale or encoding than the value has.

use crate::converter::data_ref::DataRef;
use crate::converter::exact;
use crate::converter::mapping::{self, RecordBudget};
use crate::data::logical::Logical;
use crate::data::{Schema, Type, Value};

/// Adds each absent property that has a default. The root object is a row, so its other absent
/// properties are added as null. A nested object gets those nulls only if `Data::into_fields` later
/// turns it into a row.
pub fn complete(
    schema: &Schema,
    value: &mut Value,
    is_root: bool,
    budget: &mut RecordBudget,
) -> Result<(), String> {
    match (value, &schema.items) {
        (Value::Array(items), Some(schema)) => {
            (items.iter_mut()).try_for_each(|item| complete(schema, item, false, budget))
        }
        (Value::Object(fields), _) => {
            for (index, (name, value)) in fields.iter_mut().enumerate() {
                if matches!(value, Value::Array(_) | Value::Object(_))
                    && let Some(schema) = schema.field(name, index)
                {
                    complete(schema, value, false, budget)?;
                }
            }
            // Looking for a property takes time even if nothing is added.
            budget.spend(schema.fields.as_ref().map_or(0, Vec::len))?;
            let mut added = Vec::new();
            let absent = mapping::absent_fields(schema, fields);
            for (name, field) in absent.filter(|(_, field)| is_root || field.default.is_some()) {
                let value = field.default.clone().unwrap_or_default();
                budget.spend(mapping::size_bytes(&value))?;
                added.push((budget.copy(name)?, value));
            }
            fields.append(&mut added);
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Converts a value for `target`, which was derived for writing. Values that need no conversion
/// pass through unchecked, and `millrace_schema` validates the result.
pub fn adapt(target: Option<&Schema>, input: DataRef<'_>) -> Result<Value, String> {
    let target = target.filter(|target| !mapping::is_untyped(target));
    let is_decimal = |logical| logical == Some(Logical::Decimal);
    if is_decimal(input.logical()) || is_decimal(target.and_then(Logical::of)) {
        return scalar(target, input);
    }
    if let Some(items) = input.items() {
        let target = target.and_then(|target| target.items.as_deref());
        let items = items.map(|item| adapt(target, item));
        return items.collect::<Result<_, _>>().map(Value::Array);
    }
    let Some(entries) = input.entries() else {
        return scalar(target, input);
    };
    let is_struct = target.is_some_and(|target| target.kind == Type::Struct);
    let mut fields = Vec::new();
    for (index, (name, input)) in entries.enumerate() {
        let field = target.and_then(|target| Some(&**target.field(name, index)?));
        // A property that cannot be null is left out, if a sink would then read it as null.
        let is_omitted = |field: &Schema| is_struct && !field.optional && field.default.is_none();
        if !(input.is_null() && field.is_some_and(is_omitted)) {
            let value = adapt(field, input).map_err(|error| format!("field {name}: {error}"))?;
            fields.push((name.to_owned(), value));
        }
    }
    Ok(Value::Object(fields))
}

fn scalar(target: Option<&Schema>, input: DataRef<'_>) -> Result<Value, String> {
    let logical = target.and_then(Logical::of);
    let is_temporal = logical.and_then(exact::unit).is_some();
    match (target, target.map(|target| target.kind)) {
        _ if input.is_null() => Ok(Value::Null),
        (Some(target), Some(Type::Bytes)) if logical == Some(Logical::Decimal) => {
            let unscaled = input.decimal(None, mapping::scale(target), None)?;
            Ok(Value::Bytes(unscaled.into()))
        }
        (_, Some(Type::Struct)) if logical == Some(Logical::Decimal) => {
            let (unscaled, scale) = input.variable_decimal()?;
            Ok(mapping::from_variable_decimal(unscaled, scale.into()))
        }
        (_, Some(Type::Bytes)) => input.binary().map(Value::Bytes),
        (Some(target), Some(Type::Int32 | Type::Int64)) if is_temporal => {
            input.count(target).map(Value::Integer)
        }
        (_, Some(Type::String)) if input.logical().is_some() => input.text().map(Value::Text),
        _ if input.logical() == Some(Logical::Decimal) || is_float(input) => {
            let number = input.number().ok_or_else(|| input.mismatch("a number"))?;
            Value::from_json(number.as_bytes())
                .map_err(|_| format!("JSON has no number for {number:.60}; use AvroConverter"))
        }
        _ => Ok(input.value.clone()),
    }
}

/// Whether a value is a float, which is text if it is not finite and was read from JSON.
fn is_float(input: DataRef<'_>) -> bool {
    match input.value {
        Value::Float(_) => true,
        Value::Text(_) => matches!(input.kind(), Some(Type::Float | Type::Double)),
        _ => false,
    }
}
