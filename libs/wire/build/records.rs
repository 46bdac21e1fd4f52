//! Generates the `group_records` module: a struct for each key and value, and the `GroupRecord`
//! enum that pairs them by record type.

use crate::messages::message_code;
use crate::names::snake;
use crate::table::Api;
use std::fmt::Write;

pub fn structs(records: &[Api]) -> String {
    let mut code = String::new();
    for record in records {
        for message in [&record.request, &record.response] {
            let module = snake(&message.name);
            let name = &message.name;
            add!(code, "pub mod {module} {{");
            add!(code, "use crate::own::prelude::*;");
            message_code(&mut code, message);
            add!(code, "}}");
            add!(code, "pub use {module}::{name};");
        }
    }
    code
}

pub fn generate(records: &[Api]) -> String {
    let mut code = structs(records);
    add!(code, "group_records! {{");
    for (at, record) in records.iter().enumerate() {
        let name = &record.name;
        let key = record.key;
        let last = record.stable.last;
        let key_type = &record.request.name;
        let value_type = &record.response.name;
        add!(
            code,
            "    {at} {name} = {key}, {last}: {key_type} {value_type};"
        );
    }
    add!(code, "}}");
    code
}
