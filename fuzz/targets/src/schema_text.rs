//! Fuzzes the parsing and comparison of Avro, Protobuf and JSON schemas. The text that the
//! registry stores must parse again.

use crate::choices::{Choices, encode_bytes};
use millrace_limits::WorkBudget;
use millrace_schema::protobuf::TextForm;
use millrace_schema::{Format, Schema, cost};

pub(crate) const REPETITION_BYTES: usize = 32_000;
const FORMATS: [Format; 3] = [Format::Avro, Format::Protobuf, Format::Json];

/// One schema for each format, in three parts of which the middle one can be repeated.
const SOURCES: [[&str; 3]; 3] = [
    [
        r#"{"type":"record","name":"R","fields":[{"name":"s","type":["null","string","R"]},
        {"name":"a","type":{"type":"array","items":"long"},"default":["#,
        "1,",
        r#"2]},{"name":"m","default":{"k":"a"},"type":{"type":"map",
        "values":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}}}]}"#,
    ],
    [
        "syntax = 'proto3'; import 'google/protobuf/any.proto'; enum E { A = 0; } message R {",
        "repeated int32 a = 1;",
        "oneof o { string s = 2; E e = 3; } map<string, R> m = 4; google.protobuf.Any n = 5; }",
    ],
    [
        r#"{"properties":{"s":{"pattern":"^(?!y)"#,
        r"[\\w-]?",
        r##"$"},"a":{"items":{"anyOf":[{"enum":[1]},{"$ref":"#"}]}}},"required":["s"]}"##,
    ],
];

/// Returns a budget that is much smaller than the gateway's, so that work which is not charged to
/// it stands out.
pub(crate) fn budget() -> WorkBudget {
    WorkBudget::new(1 << 20)
}

pub(crate) fn parse(choices: &mut Choices) -> Option<Schema> {
    let format = *choices.pick(&FORMATS);
    Schema::parse_within(format, &choices.arbitrary_text(), &[], &budget()).ok()
}

pub fn run(input: &[u8]) -> bool {
    let mut choices = Choices::new(input, REPETITION_BYTES);
    let Some(schema) = parse(&mut choices) else {
        return false;
    };
    let text = match &schema {
        Schema::Protobuf(schema) => schema.text(TextForm::AsSent),
        _ => schema.canonical().to_owned(),
    };
    let stored = Schema::parse_within(schema.format(), &text, &[], &cost::unlimited())
        .unwrap_or_else(|error| panic!("{text}: {error}"));
    stored.normalized();
    schema.check_reads(&parse(&mut choices).unwrap_or(stored), &budget());
    true
}

/// Returns an input of [`parse`] for each format.
pub(crate) fn schemas() -> impl Iterator<Item = Vec<u8>> {
    (0..)
        .zip(SOURCES)
        .map(|(format, source)| [vec![format], encode_bytes(source, 0)].concat())
}

pub fn seeds() -> Vec<Vec<u8>> {
    schemas().map(|schema| schema.repeat(2)).collect()
}
