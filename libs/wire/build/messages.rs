//! Generates the `messages` module: re-exports from the `kafka-protocol` crate for Kafka's APIs,
//! and message types of the same shape for Millrace's own APIs.

use crate::checker::first_flexible;
use crate::names::snake;
use crate::table::{Api, Field, Message, Versions};
use std::fmt::Write;

pub fn generate(apis: &[Api]) -> String {
    let mut code = String::new();
    for api in apis {
        // A removed API has no versions and no message types, here or in kafka-protocol. Its
        // checker table refers to no structures.
        if api.stable == Versions::NONE {
            continue;
        }
        for message in [&api.request, &api.response] {
            let module = snake(&message.name);
            let name = &message.name;
            if api.is_extension() {
                add!(code, "pub mod {module} {{");
                add!(code, "use crate::own::prelude::*;");
                message_code(&mut code, message);
                api_code(&mut code, api, message);
                add!(code, "}}");
                add!(code, "pub use {module}::{name};");
            } else {
                add!(
                    code,
                    "pub use kafka_protocol::messages::{{{module}, {name}}};"
                );
            }
        }
    }
    code
}

/// Generates a message's structs and the `form` function that says which versions are flexible.
pub fn message_code(code: &mut String, message: &Message) {
    for structure in &message.structs {
        structure_code(code, message, &structure.name, &structure.fields);
        add!(code, "nullable_structure!({});", structure.name);
    }
    structure_code(code, message, &message.name, &message.fields);
    let flexible = first_flexible(message);
    add!(
        code,
        "fn form(version: i16) -> Form {{ Form {{ version, first_flexible: {flexible} }} }}"
    );
}

/// Generates the `HeaderVersion` and `Request` impls that tie a message to its API.
fn api_code(code: &mut String, api: &Api, message: &Message) {
    let Message { name, .. } = message;
    let is_request = std::ptr::eq(message, &api.request);
    let request = &api.request.name;
    let key = api.key;
    let header = if is_request {
        "1 + i16::from(form(version).is_flexible())"
    } else {
        "i16::from(form(version).is_flexible())"
    };
    add!(code, "impl HeaderVersion for {name} {{");
    add!(
        code,
        "fn header_version(version: i16) -> i16 {{ {header} }}"
    );
    add!(code, "}}");
    if is_request {
        let response = &api.response.name;
        add!(code, "impl Request for {request} {{");
        add!(code, "const KEY: i16 = {key};");
        add!(code, "type Response = super::{response};");
        add!(code, "}}");
    }
}

fn structure_code(code: &mut String, message: &Message, name: &str, fields: &[Field]) {
    let Versions { first, last } = message.versions();
    add!(code, "/// Valid in versions {first} to {last}.");
    add!(code, "#[non_exhaustive]");
    add!(code, "#[derive(Clone, Debug, PartialEq)]");
    add!(code, "pub struct {name} {{");
    for field in fields {
        add!(code, "/// {}", field_doc(field, message));
        add!(code, "pub {}: {},", snake(&field.name), rust_type(field));
    }
    add!(code, "/// Tagged fields that Kafka 4.4 does not know.");
    add!(code, "pub unknown_tagged_fields: BTreeMap<i32, Bytes>,");
    add!(code, "}}");

    add!(code, "impl Default for {name} {{");
    add!(code, "fn default() -> Self {{ Self {{");
    for field in fields {
        add!(code, "{}: {},", snake(&field.name), default(field));
    }
    add!(code, "unknown_tagged_fields: BTreeMap::new(),");
    add!(code, "}} }} }}");

    add!(code, "impl {name} {{");
    for field in fields {
        let field_name = snake(&field.name);
        let rust_type = rust_type(field);
        add!(
            code,
            "pub fn with_{field_name}(mut self, value: {rust_type}) -> Self {{"
        );
        add!(code, "self.{field_name} = value; self }}");
    }
    add!(
        code,
        "pub fn with_unknown_tagged_field(mut self, key: i32, value: Bytes) -> Self {{ \
         self.unknown_tagged_fields.insert(key, value); self }}"
    );
    add!(code, "}}");

    add!(code, "impl Message for {name} {{");
    add!(
        code,
        "const VERSIONS: VersionRange = VersionRange {{ min: {first}, max: {last} }};"
    );
    add!(
        code,
        "const DEPRECATED_VERSIONS: Option<VersionRange> = None;"
    );
    add!(code, "}}");
    add!(code, "whole_message!({name});");

    add!(code, "impl Value for {name} {{");
    write_code(code, message, fields);
    read_code(code, message, fields);
    add!(code, "}}");
}

fn write_code(code: &mut String, message: &Message, fields: &[Field]) {
    add!(
        code,
        "fn write(&self, out: &mut impl Sink, form: Form) -> Result<()> {{ let version = \
         form.version;"
    );
    for field in fields.iter().filter(|field| field.tag.is_none()) {
        let name = snake(&field.name);
        let write = format!("self.{name}.write(out, form)?;");
        match (condition(field, message), field.is_ignorable) {
            (None, _) => add!(code, "{write}"),
            (Some(is_present), true) => add!(code, "if {is_present} {{ {write} }}"),
            (Some(is_present), false) => add!(
                code,
                "if {is_present} {{ {write} }} else {{ absent(&self.{name}, &{}, {name:?})?; }}",
                default(field)
            ),
        }
    }

    let mut tagged: Vec<&Field> = fields.iter().filter(|field| field.tag.is_some()).collect();
    tagged.sort_by_key(|field| field.tag);
    for field in &tagged {
        if let (Some(is_present), false) = (condition(field, message), field.is_ignorable) {
            let name = snake(&field.name);
            let default = default(field);
            add!(
                code,
                "let is_present = {is_present}; if !is_present {{ absent(&self.{name}, &{default}, \
                 {name:?})?; }}"
            );
        }
    }

    add!(code, "if form.is_flexible() {{");
    if !tagged.is_empty() {
        add!(code, "let mut tagged = TaggedFields::default();");
    } else {
        add!(code, "let tagged = TaggedFields::default();");
    }
    for field in tagged {
        let name = snake(&field.name);
        let default = default(field);
        let is_present = condition(field, message).map_or(String::new(), |is| format!("{is} && "));
        let tag = field.tag.unwrap_or_default();
        add!(
            code,
            "if {is_present}is_set(&self.{name}, &{default}) {{ tagged.add({tag}, &self.{name}, \
             form)?; }}"
        );
    }
    add!(code, "tagged.write(&self.unknown_tagged_fields, out)?;");
    add!(code, "}} let _ = version; Ok(()) }}");
}

fn read_code(code: &mut String, message: &Message, fields: &[Field]) {
    add!(
        code,
        "fn read<B: ByteBuf>(buf: &mut B, form: Form) -> Result<Self> {{ let version = \
         form.version;"
    );
    add!(code, "let mut read = Self::default();");
    for field in fields.iter().filter(|field| field.tag.is_none()) {
        let name = snake(&field.name);
        let read = format!("read.{name} = Value::read(buf, form)?;");
        match condition(field, message) {
            None => add!(code, "{read}"),
            Some(is_present) => add!(code, "if {is_present} {{ {read} }}"),
        }
    }

    add!(code, "if form.is_flexible() {{");
    if fields.iter().all(|field| field.tag.is_none()) {
        add!(
            code,
            "read_tagged_fields(buf, &mut read.unknown_tagged_fields, |_, _| Ok(false))?;"
        );
        add!(code, "}} let _ = version; Ok(read) }}");
        return;
    }

    add!(
        code,
        "read_tagged_fields(buf, &mut read.unknown_tagged_fields, |tag, buf| match tag {{"
    );
    for field in fields {
        let Some(tag) = field.tag else { continue };
        let name = snake(&field.name);
        let is_present = condition(field, message).map_or(String::new(), |is| format!("if {is} "));
        add!(
            code,
            "{tag} {is_present}=> {{ read.{name} = Value::read(buf, form)?; Ok(true) }}"
        );
    }
    add!(code, "_ => Ok(false), }})?;");
    add!(code, "}} let _ = version; Ok(read) }}");
}

/// Returns the version condition under which the field is present, or `None` if it is present in
/// every version of the message.
fn condition(field: &Field, message: &Message) -> Option<String> {
    let all = message.versions();
    let Versions { first, last } = field.versions.intersect(all);
    match (first > all.first, last < all.last) {
        (false, false) => None,
        (true, false) => Some(format!("version >= {first}")),
        (false, true) => Some(format!("version <= {last}")),
        (true, true) => Some(format!("({first}..={last}).contains(&version)")),
    }
}

fn field_doc(field: &Field, message: &Message) -> String {
    let Versions { first, last } = field.versions.intersect(message.versions());
    let mut doc = if first == last {
        format!("Version {first}")
    } else {
        format!("Versions {first} to {last}")
    };
    let null = field.null.intersect(message.versions());
    if null != Versions::NONE {
        write!(doc, "; null in {} to {}", null.first, null.last)
            .expect("writing to a String cannot fail");
    }
    if let Some(tag) = field.tag {
        write!(doc, "; tag {tag}").expect("writing to a String cannot fail");
    }
    doc
}

fn is_nullable(field: &Field) -> bool {
    field.null != Versions::NONE
}

fn rust_type(field: &Field) -> String {
    let item = match field.item.as_str() {
        "bool" => "bool",
        "int8" => "i8",
        "int16" => "i16",
        "uint16" => "u16",
        "int32" => "i32",
        "int64" => "i64",
        "float64" => "f64",
        "uuid" => "Uuid",
        "string" => "StrBytes",
        "bytes" | "records" => "Bytes",
        structure => structure,
    };
    let full_type = if field.is_array {
        format!("Vec<{item}>")
    } else {
        item.to_string()
    };
    if is_nullable(field) {
        format!("Option<{full_type}>")
    } else {
        full_type
    }
}

fn default(field: &Field) -> String {
    let rust_type = rust_type(field);
    match field.default.as_deref() {
        Some("null") => "None".to_string(),
        None if is_nullable(field) => {
            let inner = &rust_type["Option<".len()..rust_type.len() - 1];
            format!("Some(<{inner}>::default())")
        }
        None => format!("<{rust_type}>::default()"),
        Some(value) => {
            assert!(
                field.item != "string" && field.item != "uuid",
                "{}: the generator does not support string or uuid defaults",
                field.name
            );
            value.to_string()
        }
    }
}
