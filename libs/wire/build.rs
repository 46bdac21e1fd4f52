//! Generates Rust code from the schema tables.
//!
//! `schema/kafka-4.4.txt` yields the API keys and the checker's tables. The message types of those
//! APIs come from the `kafka-protocol` crate. `schema/extensions.txt` adds Millrace's own APIs with
//! their message types. `schema/group-records-4.4.txt` and `schema/transaction-records-4.3.txt`
//! yield the coordinators' records, none of which that crate has.

/// Appends a line to the generated code.
macro_rules! add {
    ($code:expr, $($text:tt)*) => {
        writeln!($code, $($text)*).expect("writing to a String cannot fail")
    };
}

#[path = "build/api_keys.rs"]
mod api_keys;
#[path = "build/checker.rs"]
mod checker;
#[path = "build/messages.rs"]
mod messages;
#[path = "build/names.rs"]
mod names;
#[path = "build/records.rs"]
mod records;
#[path = "build/table.rs"]
mod table;

use std::path::Path;
use std::{env, fs};

use table::{Api, Notation};

const APIS: &str = "schema/kafka-4.4.txt";
const EXTENSIONS: &str = "schema/extensions.txt";
const GROUP_RECORDS: &str = "schema/group-records-4.4.txt";
const GROUP_RECORD_EXTENSIONS: &str = "schema/group-record-extensions.txt";
const TRANSACTION_RECORDS: &str = "schema/transaction-records-4.3.txt";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=build");
    let mut apis = read(APIS, &table::APIS);
    apis.extend(read(EXTENSIONS, &table::APIS));
    write("api_keys.rs", api_keys::generate(&apis));
    write("checker.rs", checker::generate(&apis, &checker::APIS));
    write("messages.rs", messages::generate(&apis));
    let mut records = read(GROUP_RECORDS, &table::RECORDS);
    records.extend(read(GROUP_RECORD_EXTENSIONS, &table::RECORDS));
    write(
        "group_records_checker.rs",
        checker::generate(&records, &checker::GROUP_RECORDS),
    );
    write("group_records.rs", records::generate(&records));
    let records = read(TRANSACTION_RECORDS, &table::RECORDS);
    write(
        "transaction_records_checker.rs",
        checker::generate(&records, &checker::TRANSACTION_RECORDS),
    );
    write("transaction_records.rs", records::structs(&records));
}

fn read(path: &str, notation: &Notation) -> Vec<Api> {
    println!("cargo::rerun-if-changed={path}");
    let text = fs::read_to_string(path).expect("read the schema table");
    table::parse(&text, notation).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn write(name: &str, code: String) {
    let out = env::var("OUT_DIR").expect("cargo names the folder to write to");
    fs::write(Path::new(&out).join(name), code).expect("write generated code");
}
