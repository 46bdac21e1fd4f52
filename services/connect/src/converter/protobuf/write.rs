//! Derives the `.proto` file that a source registers from a Connect schema.
//!
//! It is a proto3 file with one message for each struct, whose fields are numbered by position. A
//! logical type without a standard message is named in the option `confluent.field_meta`.

use super::well_known::WellKnownType;
use crate::converter::mapping::{self, StructNames};
use crate::data::logical::Logical;
use crate::data::{Schema, Type};
use crate::settings::simple_name;
use std::collections::BTreeSet;

/// Structs without a name are numbered from `ConnectDefault1`, as by Confluent's converter.
const DEFAULT_NAME_PREFIX: &str = "ConnectDefault";

pub fn to_schema_text(schema: &Schema) -> Result<String, String> {
    let mut file = ProtoFile::default();
    match schema.kind {
        Type::Struct if WellKnownType::of_schema(schema).is_none() => file.message(schema)?,
        _ => file.message(&mapping::structure([("value", schema.clone())].into_iter()))?,
    };
    let imports = file
        .imports
        .iter()
        .map(|path| format!("import \"{path}\";\n"));
    let imports = String::from_iter(imports);
    Ok(format!(
        "syntax = \"proto3\";\n{imports}{}",
        file.messages.concat()
    ))
}

#[derive(Default)]
struct ProtoFile {
    imports: BTreeSet<&'static str>,
    messages: Vec<String>,
    names: StructNames,
}

impl ProtoFile {
    /// Adds a message before those that it uses, and returns its name.
    fn message(&mut self, schema: &Schema) -> Result<String, String> {
        let name = match &schema.name {
            Some(name) => self.names.next(simple_name(name)),
            None => self.names.next_numbered(DEFAULT_NAME_PREFIX),
        };
        let position = self.messages.len();
        let mut body = String::new();
        for (number, (name, field)) in (1..).zip(mapping::fields(schema)) {
            let declared = match field.kind {
                Type::Array => format!("repeated {}", self.type_name(mapping::contents(field)?)?),
                Type::Map => format!(
                    "map<string, {}>",
                    self.type_name(mapping::contents(field)?)?
                ),
                _ if field.optional => format!("optional {}", self.type_name(field)?),
                _ => self.type_name(field)?,
            };
            let option = self.option(mapping::contents(field).unwrap_or(field));
            body += &format!("  {declared} {} = {number}{option};\n", identifier(name)?);
        }
        let text = format!("message {} {{\n{body}}}\n", identifier(&name)?);
        self.messages.insert(position, text);
        Ok(name)
    }

    /// Returns the option that names a field's logical type, if its Protobuf type does not.
    fn option(&mut self, schema: &Schema) -> String {
        let is_hidden = Logical::of(schema).is_some() && WellKnownType::of_schema(schema).is_none();
        let Some(name) = schema.name.as_ref().filter(|_| is_hidden) else {
            return String::new();
        };
        self.imports.insert("confluent/meta.proto");
        let parameter = format!("key: \"connect.name\" value: \"{name}\"");
        format!(" [(confluent.field_meta) = {{ params: {{ {parameter} }} }}]")
    }

    fn type_name(&mut self, schema: &Schema) -> Result<String, String> {
        if let Some(known) = WellKnownType::of_schema(schema) {
            self.imports.insert(known.name_and_file().1);
            return Ok(format!(".{}", known.name_and_file().0));
        }
        let name = match schema.kind {
            Type::Int8 | Type::Int16 | Type::Int32 => "int32",
            Type::Int64 if Logical::of(schema) == Some(Logical::Decimal) => "uint64",
            Type::Int64 => "int64",
            Type::Float => "float",
            Type::Double => "double",
            Type::Boolean => "bool",
            Type::String => "string",
            Type::Bytes => "bytes",
            Type::Struct => return self.message(schema),
            Type::Array | Type::Map => {
                return Err("Protobuf has no array or map directly inside another".to_owned());
            }
        };
        Ok(name.to_owned())
    }
}

fn identifier(name: &str) -> Result<&str, String> {
    if name
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || character == '_')
    {
        Ok(name)
    } else {
        Err(format!("\"{name}\" is not a valid name in Protobuf"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn structs_without_a_name_are_numbered_from_one() {
        let empty = mapping::structure(std::iter::empty::<(&str, Schema)>());
        let outer = mapping::structure([("a", empty.clone()), ("b", empty)].into_iter());
        let text = to_schema_text(&outer).expect("a valid schema");
        let expected =
            "message ConnectDefault1 {\n  ConnectDefault2 a = 1;\n  ConnectDefault3 b = 2;\n}";
        assert!(text.contains(expected), "{text}");
    }
}
