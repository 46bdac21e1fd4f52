//! Read access to a `FileDescriptorProto` that has not been validated.
//!
//! A descriptor is the compiled form of a `.proto` file, and is itself a Protobuf message. It is
//! held as a dynamic message because the generated structs drop custom options. The printer reads
//! its fields by name through [`DescriptorView`].

use crate::Error;
use base64::prelude::{BASE64_STANDARD, Engine};
use millrace_limits::WorkBudget;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DynamicMessage, ReflectMessage, Value};
use std::borrow::Cow;

/// Decodes a descriptor in base64. Returns `None` for source text, which always has a character
/// that base64 lacks.
pub fn from_base64(text: &str, budget: &WorkBudget) -> Result<Option<DynamicMessage>, Error> {
    let Ok(bytes) = BASE64_STANDARD.decode(text.trim()) else {
        return Ok(None);
    };
    super::price::charge_message(&FileDescriptorProto::default().descriptor(), &bytes, budget)?;
    decode(&bytes).map(Some)
}

pub fn decode(bytes: &[u8]) -> Result<DynamicMessage, Error> {
    DynamicMessage::decode(FileDescriptorProto::default().descriptor(), bytes)
        .map_err(|error| Error(format!("the schema is not a FileDescriptorProto: {error}")))
}

/// The descriptor of a file, message, field, enum or other part of a file.
#[derive(Clone, Copy)]
pub struct DescriptorView<'a>(pub &'a DynamicMessage);

impl<'a> DescriptorView<'a> {
    pub fn get(self, field: &str) -> Option<&'a Value> {
        match self.0.get_field_by_name(field)? {
            Cow::Borrowed(value) if self.0.has_field_by_name(field) => Some(value),
            _ => None,
        }
    }

    pub fn text(self, field: &str) -> Option<&'a str> {
        self.get(field)?.as_str()
    }

    pub fn number(self, field: &str) -> Option<i32> {
        let value = self.get(field)?;
        value.as_i32().or_else(|| value.as_enum_number())
    }

    pub fn flag(self, field: &str) -> bool {
        self.get(field) == Some(&Value::Bool(true))
    }

    pub fn values(self, field: &str) -> &'a [Value] {
        self.get(field).and_then(Value::as_list).unwrap_or(&[])
    }

    pub fn child(self, field: &str) -> Option<Self> {
        self.get(field)?.as_message().map(DescriptorView)
    }

    pub fn children(self, field: &str) -> Vec<Self> {
        let messages = self.values(field).iter().filter_map(Value::as_message);
        messages.map(DescriptorView).collect()
    }

    pub fn name(self) -> Result<&'a str, Error> {
        self.identifier("name")
    }

    /// Returns a name that is safe to print without quotes.
    pub fn identifier(self, field: &str) -> Result<&'a str, Error> {
        let text = self.text(field).unwrap_or_default();
        let valid = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.';
        if text.is_empty() || !text.chars().all(valid) {
            return Err(Error(format!(
                "the {field} \"{text:.64}\" of a {} is not an identifier",
                self.0.descriptor().name()
            )));
        }
        Ok(text)
    }

    pub fn is_map_entry(self) -> bool {
        self.child("options")
            .is_some_and(|options| options.flag("map_entry"))
    }
}
