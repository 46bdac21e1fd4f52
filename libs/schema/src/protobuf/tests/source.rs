//! Tests of compiling `.proto` source and descriptors, and of the text that is printed from them.

use super::{ProtobufSchema, assert_rejected, dependency, parse, proto3};
use base64::prelude::{BASE64_STANDARD, Engine};
use expect_test::expect_file;
use prost::Message;
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::{FieldOptions, FileDescriptorProto};

const PROTO3: &str = r#"
    syntax = "proto3"; // A comment with a { brace.
    package shop; /* and a " quote */
    import "google/protobuf/timestamp.proto"; import public "confluent/meta.proto";
    import "google/protobuf/descriptor.proto";
    option java_package = "a.\"b\"\n\u00e9\\";
    extend google.protobuf.FieldOptions { repeated double limit = 50000; bytes salt = 50001; }
    message Order {
      option deprecated = true;
      reserved 20 to 29, 40, 1000 to max; reserved "old";
      message Line { int32 count = 1; }
      map<string, Line> lines = 5;
      message Note {}
      optional string note_text = 2 [json_name = "n", (limit) = 1e300, (limit) = -2,
        (salt) = "\x00\xff'"];
      oneof payment { string card = 4; State state = 3; }
      google.protobuf.Timestamp created_at = 1 [(confluent.field_meta) = {
        params: [{key: "z", value: "1"}, {key: "a", value: "\"é"}] tags: ["x", "y"] }];
    }
    enum State { option allow_alias = true; NEW = 0; GONE = -1 [deprecated = true]; FRESH = 0;
      reserved 5 to max; }
    service Shop { rpc Put(stream Order) returns (Order) { option deprecated = true; }
      rpc Get(Order) returns (stream Order); }"#;

const PROTO2: &str = r#"
    message A {
      required string s = 1 [default = "a\"\\\001é"];
      optional bytes b = 2 [default = "\"\377\\"];
      optional double huge = 3 [default = 1e300];
      optional float low = 4 [default = -inf];
      optional float nan = 5 [default = nan];
      optional E e = 6 [default = Y];
      repeated sint64 packed = 7 [packed = true];
      message Before {}
      repeated group Item = 8 { optional int32 x = 1 [default = -0x10]; }
      message After {}
      oneof choice { group Choice2 = 9 { } bool flag = 10 [default = true]; }
      extensions 100 to 199, 300;
      enum E { X = 1; Y = 2; }
    }
    extend A { optional group Extra = 100 { optional int32 y = 1; } optional int32 z = 101; }
    message B { extend A { repeated B b = 102; } }"#;

fn edit(schema: &ProtobufSchema, change: impl FnOnce(&mut FileDescriptorProto)) -> String {
    let mut file = schema.file().file_descriptor_proto().clone();
    change(&mut file);
    BASE64_STANDARD.encode(file.encode_to_vec())
}

#[test]
fn canonical_text_keeps_every_declaration_and_option() {
    expect_file!["proto3.expected.txt"].assert_eq(parse(PROTO3).canonical());
    expect_file!["proto2.expected.txt"].assert_eq(parse(PROTO2).canonical());
}

#[test]
fn source_descriptor_and_canonical_text_are_the_same_schema() {
    for source in [PROTO3, PROTO2] {
        let schema = parse(source);
        assert_eq!(parse(schema.canonical()).canonical(), schema.canonical());
        assert_eq!(parse(&schema.serialized()).canonical(), schema.canonical());
        assert_eq!(
            parse(&schema.normalized()).normalized(),
            schema.normalized()
        );
    }
}

#[test]
fn printing_preserves_the_descriptors_of_the_well_known_files() {
    let pool = DescriptorPool::global();
    assert!(pool.files().len() > 10);
    for file in pool.files() {
        let schema = parse(&BASE64_STANDARD.encode(file.encode_to_vec()));
        let before = file.file_descriptor_proto();
        let after = schema.file();
        let after = after.file_descriptor_proto();
        assert_eq!(after.message_type.len(), before.message_type.len());
        for (after, before) in after.message_type.iter().zip(&before.message_type) {
            // Source cannot express an empty list of options.
            let empty = format!("{:?}", Some(FieldOptions::default()));
            let [after, before] = [after, before].map(|m| format!("{m:?}").replace(&empty, "None"));
            assert_eq!(after, before);
        }
        assert_eq!(after.enum_type, before.enum_type);
        assert_eq!(after.options, before.options);
    }
}

#[test]
fn file_name_and_derived_json_names_do_not_matter() {
    let schema = proto3("message M { int32 first_name = 1; }");
    let as_python_sends_it = edit(&schema, |file| {
        file.name = Some("some/m.proto".to_owned());
        file.message_type[0].field[0].json_name = None;
    });
    let parsed = parse(&as_python_sends_it);
    assert_eq!(parsed.canonical(), schema.canonical());
    let bytes = BASE64_STANDARD.decode(parsed.serialized()).unwrap();
    let file = FileDescriptorProto::decode(bytes.as_slice()).unwrap();
    assert_eq!(file.name(), "default");
    assert_eq!(file.message_type[0].field[0].json_name(), "firstName");
    assert!(file.source_code_info.is_none());
}

#[test]
fn normalization_sorts_members_and_keeps_message_indexes() {
    let a = proto3(
        "import 'google/type/date.proto'; import 'google/type/money.proto';
         message M { map<int32, E> y = 2; message N {} map<int32, E> x = 1; reserved 9, 8; }
         message A {} enum E { Z = 0; C = 2; B = -1; }",
    );
    let b = proto3(
        "import 'google/type/money.proto'; import 'google/type/date.proto';
         enum E { Z = 0; B = -1; C = 2; }
         message M { map<int32, .E> x = 1; message N {} map<int32, E> y = 2; reserved 8, 9; }
         message A {}",
    );
    assert_ne!(a.canonical(), b.canonical());
    assert_eq!(a.normalized(), b.normalized());
    let message = parse(&a.normalized()).message(&[4, 0, 0]).unwrap();
    assert_eq!(
        prost_reflect::ReflectMessage::descriptor(&message).name(),
        "N"
    );
}

#[test]
fn built_in_imports_need_no_reference() {
    let google = "calendar_period color date datetime dayofweek decimal expr fraction interval \
                  latlng localized_text money month phone_number postal_address quaternion \
                  timeofday";
    let imports: String = google
        .split(' ')
        .map(|name| format!("import 'google/type/{name}.proto';"))
        .collect();
    proto3(&format!(
        "{imports} import 'confluent/types/decimal.proto'; import 'confluent/type/variant.proto';
         message M {{ google.type.Money m = 1; confluent.type.Decimal d = 2; }}"
    ));
}

#[test]
fn reference_overrides_a_built_in_import_and_may_be_a_descriptor() {
    let money = proto3("package google.type; message Money { string own = 1; }");
    let source = "syntax = 'proto3'; import 'google/type/money.proto';
                  message M { google.type.Money m = 1; }";
    for text in [money.canonical(), &money.serialized()] {
        let references = [dependency("google/type/money.proto", text)];
        let schema = ProtobufSchema::parse(source, &references).unwrap();
        assert_eq!(schema.decode(&[0, 10, 0]).unwrap(), r#"{"m":{"own":""}}"#);
    }
}

#[test]
fn invalid_source_is_rejected_with_the_reason() {
    for (text, expected) in [
        (" ", "empty"),
        (
            "message M {\n optional Missing m = 1; }",
            "line 2: name 'Missing'",
        ),
        ("message M {\n\n optional int32 = 1; }", "line 3"),
        ("import '/etc/passwd';", "line 1"),
        ("import 'other.proto';", "\"other.proto\": no reference"),
        ("import 'default';", "circular"),
        (
            "message M { optional int32 a = 1; optional int32 b = 1; }",
            "'1'",
        ),
        ("message M { option deprecated = 1; }", "deprecated"),
        ("message M { option map_entry = true; }", "map entry M"),
        ("message M { reserved 1 to 5, 5; }", "two ranges"),
        ("abcd", "not a FileDescriptorProto"),
    ] {
        assert_rejected(text, &[], expected);
    }
    let cycle = [
        dependency("a", "import 'b';"),
        dependency("b", "import 'a';"),
    ];
    assert_rejected("import 'a';", &cycle, "circular");
    let entry = [dependency("a", "message E { option map_entry = true; }")];
    assert_rejected("import 'a';", &entry, "map entry E");
}

#[test]
fn malformed_descriptor_is_rejected_with_the_reason() {
    let schema = proto3("message M { int32 a = 1; map<int32, int32> b = 2; }");
    let cases: [(fn(&mut FileDescriptorProto), &str); 4] = [
        (
            |f| f.message_type[0].field[0].oneof_index = Some(-7),
            "oneof of a",
        ),
        (
            |f| f.message_type[0].name = Some("A {} message B".into()),
            "identifier",
        ),
        (|f| f.message_type[0].nested_type[0].field.clear(), "map b"),
        (
            |f| f.syntax = Some("editions".into()),
            "use proto2 or proto3",
        ),
    ];
    for (change, expected) in cases {
        assert_rejected(&edit(&schema, change), &[], expected);
    }
}

#[test]
fn large_float_default_has_an_exponent_in_the_descriptor() {
    let file = parse("message M { optional double d = 1 [default = 1e300]; }").file();
    let field = &file.file_descriptor_proto().message_type[0].field[0];
    assert_eq!(field.default_value(), "1e300");
}
