//! Tests that message indexes follow the stored text, in each form of a schema.

use super::{ProtobufSchema, parse, proto3};
use crate::protobuf::TextForm;
use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use prost_reflect::ReflectMessage;
use prost_reflect::prost_types::FileDescriptorProto;

const MAP: &str = "map<string, int32> tags = 1;";
const ENTRY: &str = "repeated TagsEntry tags = 1;
    message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; }";
const EVENTS: &str = "message Created {} message Cancelled {}";

fn order(first: &str, second: &str) -> ProtobufSchema {
    proto3(&format!(
        "package shop; message Order {{ {first} {second} }}"
    ))
}

/// Returns the name of the type with the indexes `[0, index]`.
fn nested(schema: &ProtobufSchema, index: u8) -> String {
    let message = schema.message(&[4, 0, 2 * index]).unwrap();
    message.descriptor().name().to_owned()
}

/// Returns the types in the first message of the serialized form.
fn positions(schema: &ProtobufSchema) -> String {
    let bytes = BASE64_STANDARD.decode(schema.serialized()).unwrap();
    let file = FileDescriptorProto::decode(bytes.as_slice()).unwrap();
    let types = file.message_type[0].nested_type.iter();
    Vec::from_iter(types.map(|nested| nested.name())).join(" ")
}

#[test]
fn explicit_entry_is_counted_and_implicit_entry_is_not() {
    let explicit = order(ENTRY, EVENTS);
    let implicit = order(MAP, EVENTS);
    assert_eq!(nested(&explicit, 1), "Created");
    assert_eq!(nested(&implicit, 1), "Cancelled");
    assert_eq!(positions(&explicit), "TagsEntry Created Cancelled");
    assert_eq!(positions(&implicit), "Created Cancelled TagsEntry");
    for schema in [explicit, implicit] {
        let record = schema.encode(r#"{"tags":{"a":1}}"#).unwrap();
        assert_eq!(schema.decode(&record).unwrap(), r#"{"tags":{"a":1}}"#);
    }
}

#[test]
fn index_of_an_entry_is_accepted_only_if_it_can_mean_one_message() {
    assert_eq!(nested(&order(ENTRY, EVENTS), 0), "Created");
    assert_eq!(nested(&order(MAP, "message Created {}"), 1), "Created");
    assert!(order(MAP, EVENTS).message(&[4, 0, 4]).is_err());
}

#[test]
fn source_is_stored_as_it_was_sent() {
    let source = "// The orders.\nmessage  Order { map<string,int32> tags=1; }";
    assert_eq!(parse(source).text(TextForm::AsSent), source);
}

#[test]
fn stored_forms_keep_the_indexes_of_source_and_of_descriptors() {
    let mixed = format!("{ENTRY} message Early {{}} map<bool, bool> flags = 2;");
    for first in [MAP, ENTRY, &mixed] {
        let source = order(first, EVENTS);
        for sent in [&source, &parse(&source.serialized())] {
            for form in [TextForm::AsSent, TextForm::NormalizedWithSameIndexes] {
                let stored = parse(&sent.text(form));
                assert_eq!(positions(&stored), positions(&source), "{first} {form:?}");
                assert!(sent.matches(&stored, form), "{first} {form:?}");
            }
        }
    }
}

#[test]
fn spellings_are_the_same_schema_only_when_normalized() {
    let explicit = order(ENTRY, EVENTS);
    let implicit = order(MAP, EVENTS);
    assert!(!explicit.matches(&implicit, TextForm::AsSent));
    assert!(!order(ENTRY, "").matches(&order(MAP, ""), TextForm::AsSent));
    assert!(!explicit.matches(&implicit, TextForm::NormalizedWithSameIndexes));
    assert!(explicit.matches(&implicit, TextForm::Normalized));
    assert_eq!(explicit.normalized(), implicit.normalized());
    // A client that normalizes does not count the entry, but this stored text does.
    assert!(!explicit.matches(&explicit, TextForm::Normalized));
    assert_eq!(explicit.check_reads(&implicit), []);
    assert_eq!(implicit.check_reads(&explicit), []);
}

#[test]
fn other_indexes_are_told_apart_from_other_differences() {
    let explicit = order(ENTRY, EVENTS);
    let implicit = order(MAP, EVENTS);
    assert!(explicit.matches_except_for_indexes(&implicit, TextForm::AsSent));
    assert!(explicit.matches_except_for_indexes(&explicit, TextForm::Normalized));
    assert!(!explicit.matches_except_for_indexes(&order(MAP, ""), TextForm::AsSent));
    let (a, b) = ("bool a = 1;", "bool b = 2;");
    assert!(!order(a, b).matches_except_for_indexes(&order(b, a), TextForm::AsSent));
}

#[test]
fn descriptor_matches_each_spelling_that_has_its_indexes() {
    let descriptor = |schema: ProtobufSchema| parse(&schema.serialized());
    let entry_first = descriptor(order(ENTRY, EVENTS));
    assert!(entry_first.matches(&order(ENTRY, EVENTS), TextForm::AsSent));
    assert!(!entry_first.matches(&order(MAP, EVENTS), TextForm::AsSent));
    let entry_last = descriptor(order(EVENTS, ENTRY));
    assert!(entry_last.matches(&order(EVENTS, ENTRY), TextForm::AsSent));
    assert!(entry_last.matches(&order(MAP, EVENTS), TextForm::AsSent));
}

#[test]
fn groups_keep_their_indexes() {
    let schema = parse(
        "message M { map<int32, int32> tags = 1; message A {} optional group B = 3 {}
           message C {} optional group D = 2 {} message E {} }",
    );
    for text in [
        schema.canonical(),
        &schema.normalized(),
        &schema.serialized(),
    ] {
        assert_eq!(positions(&parse(text)), "A B C D E TagsEntry", "{text}");
    }
}

#[test]
fn spellings_are_interchangeable_only_if_all_indexes_are_the_same() {
    let implicit = order(MAP, EVENTS);
    assert!(order(EVENTS, ENTRY).matches_except_for_spelling(&implicit));
    assert!(!order(ENTRY, EVENTS).matches_except_for_spelling(&implicit));
    assert!(!order(ENTRY, "").matches_except_for_spelling(&implicit));
}

#[test]
fn position_of_a_oneof_is_ignored_unless_it_changes_an_index() {
    let oneof = "oneof k { int32 a = 1; }";
    let plain = "string b = 2;";
    let stored = order(oneof, plain);
    let reprinted = order(plain, oneof);
    assert!(reprinted.matches(&stored, TextForm::AsSent));
    assert!(parse(&reprinted.serialized()).matches(&stored, TextForm::AsSent));

    let oneof = "oneof k { group A = 1 {} }";
    let plain = "optional group B = 2 {}";
    let groups = |first, second| parse(&format!("message M {{ {first} {second} }}"));
    assert!(!groups(plain, oneof).matches(&groups(oneof, plain), TextForm::AsSent));
}
