//! Drafts an example of an Avro type, in the readable style of JSON.

use super::logical::SECONDS_PER_DAY;
use super::{AvroSchema, Kind, Logical, TypeId};
use crate::Error;
use crate::example::{Level, TEXT, UUID};
use serde_json::{Map, Value, json};

/// 2026-01-01, in days since 1970.
const DAY: i64 = 20_454;

impl AvroSchema {
    pub(crate) fn example(&self, id: TypeId, level: Level<'_>) -> Result<Value, Error> {
        let types = self.types();
        if let Some(logical) = types[id].logical {
            return Ok(match logical {
                Logical::Decimal { .. } | Logical::BigDecimal | Logical::Time { .. } => json!(0),
                Logical::Uuid => json!(UUID),
                Logical::Date => json!(DAY),
                Logical::Timestamp { digits, .. } => {
                    json!(DAY * SECONDS_PER_DAY * 10_i64.pow(digits))
                }
            });
        }

        let member = |name: &str, id: TypeId| self.example(id, level.enter(name)?);
        Ok(match &types[id].kind {
            Kind::Null => Value::Null,
            Kind::Boolean => json!(true),
            Kind::Int | Kind::Long => json!(1),
            Kind::Float | Kind::Double => json!(1.5),
            Kind::Bytes | Kind::String => json!(TEXT),
            Kind::Fixed(size) => {
                level.budget.spend(*size)?;
                json!("x".repeat(*size))
            }
            Kind::Enum { symbols, .. } => {
                level.budget.spend(symbols.first().map_or(0, String::len))?;
                json!(symbols.first())
            }
            Kind::Array(item) if level.has_optional_parts() => json!([member("", *item)?]),
            Kind::Array(_) => json!([]),
            Kind::Map(item) if level.has_optional_parts() => json!({"key": member("", *item)?}),
            Kind::Map(_) => json!({}),
            Kind::Record { fields, .. } => {
                let mut object = Map::new();
                for field in fields {
                    object.insert(field.name.clone(), member(&field.name, field.type_id)?);
                }
                Value::Object(object)
            }
            Kind::Union(branches) => {
                level.budget.spend(branches.len())?;
                let preferred = branches.iter().find(|id| match types[**id].kind {
                    Kind::Null => !level.has_optional_parts(),
                    Kind::Record { .. } => level.has_optional_parts(),
                    _ => true,
                });
                match preferred.or(branches.first()) {
                    Some(&branch) if !matches!(types[branch].kind, Kind::Null) => {
                        let name = types[branch].full_name();
                        json!({name: member(name, branch)?})
                    }
                    _ => Value::Null,
                }
            }
        })
    }
}
