//! Tests that hostile Protobuf schemas and records are rejected within bounds.

use super::{ProtobufSchema, assert_rejected, dependency, parse, proto3};
use base64::prelude::{BASE64_STANDARD, Engine};
use proptest::prelude::*;

fn on_small_stack(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(2 << 20);
    thread.spawn(test).unwrap().join().unwrap();
}

/// Encodes a length-delimited field.
fn wrap(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    prost::encode_length_delimiter(content.len(), &mut bytes).unwrap();
    [&bytes, content].concat()
}

fn nested(levels: usize) -> String {
    "message M {".repeat(levels) + &"}".repeat(levels)
}

#[test]
fn long_comment_outside_ascii_does_not_overflow_the_stack() {
    on_small_stack(|| {
        drop(parse(&format!(
            "// {}\nmessage M {{}}",
            "語".repeat(50_000)
        )))
    });
}

#[test]
fn deep_source_is_rejected() {
    on_small_stack(|| {
        parse(&parse(&nested(31)).serialized());
        let deep = |text: &str| text.repeat(20_000);
        for (text, expected) in [
            (nested(20_000), "deeper than 32"),
            (format!("option (a) = {{ {}", deep("a <")), "deeper than 32"),
            (
                format!("option (a){} = 1;", deep(".a")),
                "more than 64 parts",
            ),
            (deep("message M { // }\n"), "deeper than 32"),
            (deep("message M { option a = '\\'}';"), "deeper than 32"),
            (deep("message M { /* /* */ } */"), "comment"),
            (deep("message M { > ;"), "unexpected '>'"),
        ] {
            assert_rejected(&text, &[], expected);
            assert_rejected("import 'a';", &[dependency("a", &text)], expected);
        }
    });
}

#[test]
fn deep_descriptor_is_rejected() {
    on_small_stack(|| {
        for (levels, expected) in [(95, "deeper than 32"), (5_000, "recursion limit")] {
            let name = wrap(1, b"M");
            let nest = |inner: Vec<u8>, _| [name.clone(), wrap(3, &inner)].concat();
            let message = (0..levels).fold(name.clone(), nest);
            assert_rejected(&BASE64_STANDARD.encode(wrap(4, &message)), &[], expected);
        }
    });
}

#[test]
fn huge_declarations_are_rejected() {
    let fields: String = (1..=10_001).map(|n| format!("bool f{n}={n};")).collect();
    let wide = format!("syntax = 'proto3'; message M {{ {fields} }}");
    assert_rejected(&wide, &[], "more than 10000 members");
    assert_rejected(
        &format!("message {} {{}}", "M".repeat(600)),
        &[],
        "longer than",
    );
    let fields: String = (1..2_000)
        .map(|n| format!("optional M f{n}={n};"))
        .collect();
    let qualified = format!("package {}; message M {{ {fields} }}", "p".repeat(400));
    assert_rejected(&qualified, &[], "the formatted schema has");
}

#[test]
fn text_that_the_compiler_would_multiply_is_rejected() {
    let long = "M".repeat(10_000);
    let ranges = "1,".repeat(100);
    for (text, expected) in [
        (
            format!("extend {long} {{ optional bool a = 1; }}"),
            "longer than",
        ),
        (format!("import '{long}';"), "longer than"),
        (
            format!("message M {{ extensions {ranges} 2 to 3 [(a) = '{long}']; }}"),
            "too many ranges",
        ),
    ] {
        assert_rejected(&text, &[], expected);
    }
}

#[test]
fn every_kind_of_name_is_limited() {
    for text in [
        "message M { optional bool @ = 1; }",
        "message M { oneof @ { bool b = 1; } }",
        "message M { extensions 1; extend M { optional bool @ = 1; } }",
        "message M { extensions 1; } extend M { optional bool @ = 1; }",
        "enum E { @ = 0; }",
        "message M {} service S { rpc @(M) returns (M); }",
    ] {
        parse(&text.replace('@', "n"));
        assert_rejected(&text.replace('@', &"n".repeat(513)), &[], "longer than");
    }
}

#[test]
fn search_for_options_in_many_scopes_is_charged() {
    let options = "option (a) = 1;".repeat(1_000);
    let parse_in = |package: &str| {
        let text = format!("package {package}; message M {{ {options} }}");
        ProtobufSchema::parse_within(&text, &[], &millrace_limits::WorkBudget::new(10 << 20))
    };
    assert!(parse_in("p").is_ok());
    assert!(parse_in(&["segment"; 60].join(".")).is_err());
}

#[test]
fn long_cycles_of_messages_and_chains_of_imports_are_handled() {
    on_small_stack(|| {
        let cycle = |last: &str| {
            let links: String = (0..3_000)
                .map(|n| format!("message M{n} {{ M{} m = 1; }}", n + 1))
                .collect();
            proto3(&format!(
                "{links} message M3000 {{ M0 m = 1; {last} x = 2; }}"
            ))
        };
        let found = cycle("string").check_reads(&cycle("int32"));
        assert_eq!((found.len(), found[0].path.as_str()), (1, "M3000.x"));

        let link = |n: usize| dependency(&format!("f{n}"), &format!("import 'f{}';", n + 1));
        let mut chain: Vec<_> = (0..255).map(link).collect();
        chain.push(dependency("f255", &nested(31)));
        ProtobufSchema::parse("import 'f0';", &chain).unwrap();
    });
}

#[test]
fn deep_records_are_rejected() {
    on_small_stack(|| {
        let schema = proto3(
            "import 'google/protobuf/any.proto';
             message M { M m = 1; google.protobuf.Any any = 2; }",
        );
        let record = |levels, nest: &dyn Fn(Vec<u8>) -> Vec<u8>| {
            [
                vec![0],
                (0..levels).fold(Vec::new(), |inner, _| nest(inner)),
            ]
            .concat()
        };
        let plain = |inner: Vec<u8>| wrap(1, &inner);
        let any = |inner: Vec<u8>| {
            wrap(
                2,
                &[wrap(1, b"type.googleapis.com/M"), wrap(2, &inner)].concat(),
            )
        };
        for nest in [&plain as &dyn Fn(_) -> _, &any] {
            let json = schema.decode(&record(99, nest)).unwrap();
            assert_eq!(schema.decode(&schema.encode(&json).unwrap()).unwrap(), json);
            assert!(schema.decode(&record(3_000, nest)).is_err());
        }
        assert!(schema.encode(&r#"{"m":"#.repeat(50_000)).is_err());
    });
}

#[test]
fn default_values_cannot_inflate_a_record_without_bound() {
    let name = "n".repeat(100_000);
    let schema = proto3(&format!(
        "message M {{ repeated M m = 1; bool b = 2 [json_name = '{name}']; }}"
    ));
    let record = [vec![0], wrap(1, &[]).repeat(100_000)].concat();
    assert!(schema.decode(&record).unwrap_err().0.contains("more than"));
}

proptest! {
    #[test]
    fn corrupted_descriptor_is_rejected_or_prints_stably(position: usize, byte: u8) {
        let schema = proto3(
            "package p; enum E { A = 0; } message M { map<int32, M> a = 1; optional E b = 2;
             oneof o { bool c = 3 [deprecated = true]; } reserved 5 to 9; }",
        );
        let mut bytes = BASE64_STANDARD.decode(schema.serialized()).unwrap();
        let position = position % bytes.len();
        bytes[position] = byte % 20;
        if let Ok(schema) = ProtobufSchema::parse(&BASE64_STANDARD.encode(bytes), &[]) {
            let reparsed = parse(schema.canonical());
            prop_assert_eq!(reparsed.canonical(), schema.canonical());
        }
    }
}
