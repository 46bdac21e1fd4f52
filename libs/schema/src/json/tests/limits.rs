//! Tests that hostile JSON Schemas and records cannot use unbounded time or stack.

use super::{DRAFT_4, DRAFT_2019, DRAFT_2020, JsonSchema, assert_rejected, json, parse, rules};

fn on_small_stack(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(2 << 20);
    thread.spawn(test).unwrap().join().unwrap();
}

fn nest(open: &str, inner: &str, close: &str, levels: usize) -> String {
    [&open.repeat(levels), inner, &close.repeat(levels)].concat()
}

/// Returns a chain of definitions, in which `NEXT` refers to the following one.
fn chain(length: usize, link: &str, last: &str) -> JsonSchema {
    let definition = |n: usize| {
        let next = format!("{{'$ref':'#/definitions/{}'}}", n + 1);
        format!("'{n}':{},", link.replace("NEXT", &next))
    };
    let definitions: String = (0..length).map(definition).collect();
    parse(&format!(
        "{{'$ref':'#/definitions/0','definitions':{{{definitions}'{length}':{last}}}}}"
    ))
}

const INTEGER: &str = "{'type':'integer'}";
const NUMBER: &str = "{'type':'number'}";

#[test]
fn nesting_is_limited() {
    on_small_stack(|| {
        for draft in [DRAFT_4, DRAFT_2019, DRAFT_2020, "'title':''"] {
            let deep = |inner, levels| {
                format!(
                    "{{{draft},'items':{}}}",
                    nest("{'items':", inner, "}", levels)
                )
            };
            let reader = parse(&deep(INTEGER, 98));
            let writer = parse(&deep(NUMBER, 98));
            assert_eq!(rules(&reader, &writer), "TYPE_NARROWED");
            assert_rejected(&deep("{'type':5}", 98), "#/items");
            assert_rejected(&deep(INTEGER, 99), "deeper than 100");
            assert_rejected(&deep(INTEGER, 50_000), "recursion limit");
        }
    });
}

#[test]
fn long_chains_of_references_do_not_overflow_the_stack() {
    on_small_stack(|| {
        for link in [
            "NEXT",
            "{'anyOf':[NEXT]}",
            "{'not':NEXT}",
            "{'if':true,'then':NEXT}",
            "{'properties':{'a':NEXT}}",
            "{'additionalProperties':NEXT}",
            "{'items':NEXT}",
        ] {
            let reader = chain(2_000, link, INTEGER);
            let writer = chain(2_000, link, NUMBER);
            assert_eq!(rules(&reader, &reader), "", "{link}");
            assert_ne!(rules(&reader, &writer), "", "{link}");
            assert!(reader.encode("0.5").is_err() || link.contains("ies'") || link.contains("ems"));
        }
    });
}

#[test]
fn exponential_schemas_end() {
    on_small_stack(|| {
        let doubling = |last| chain(60, "{'allOf':[NEXT,NEXT]}", last);
        assert!(
            doubling(INTEGER)
                .encode("1")
                .unwrap_err()
                .0
                .contains("too many steps")
        );
        assert_eq!(rules(&doubling(NUMBER), &doubling(INTEGER)), "");
        let choices = "{'allOf':[NEXT],'anyOf':[{'minimum':1},{'minimum':2}]}";
        let writer = chain(40, choices, INTEGER);
        assert_eq!(
            rules(&parse("{'minimum':0}"), &writer),
            "SCHEMA_TOO_COMPLEX"
        );
    });
}

#[test]
fn recursive_union_validates_deep_records() {
    on_small_stack(|| {
        let branch = |op| format!("{{'properties':{{'a':{{'$ref':'#'}},'op':{{'const':{op}}}}}}}");
        let schema = parse(&format!("{{'oneOf':[{},{}]}}", branch(1), branch(2)));
        let record = |inner, levels| json(&nest("{'op':2,'a':", inner, "}", levels));
        assert!(schema.encode(&record("{'op':1}", 125)).is_ok());
        assert!(
            schema
                .encode(&record("{'op':3}", 125))
                .unwrap_err()
                .0
                .contains(".a.a.op")
        );
        assert!(schema.encode(&record("1", 50_000)).is_err());
        assert!(schema.decode(record("1", 50_000).as_bytes()).is_ok());
    });
}

#[test]
fn patterns_are_bounded() {
    let record = format!("\"{}!\"", "a".repeat(200));
    let linear = parse("{'not':{'pattern':'^(a+)+$'}}");
    assert!(linear.encode(&record).is_ok());
    let backtracking = parse("{'not':{'pattern':'^((?=a)a+|a)+\\\\1$'}}");
    assert!(
        backtracking
            .encode(&record)
            .unwrap_err()
            .0
            .contains("too many steps")
    );
    assert_rejected("{'pattern':'(([a-z]+x){1000}y){1000}'}", "too large");
    let patterns: Vec<_> = (0..1_100).map(|n| format!("'^a{n}':{{}}")).collect();
    let many = format!("{{'patternProperties':{{{}}}}}", patterns.join(","));
    assert_rejected(&many, "too many patterns");
}

#[test]
fn wide_schemas_are_compared_or_rejected() {
    let wide = |count: usize, value: &str| {
        let properties: Vec<_> = (0..count).map(|n| format!("'p{n}':{value}")).collect();
        format!("{{'properties':{{{}}}}}", properties.join(","))
    };
    let integers = parse(&wide(10_000, INTEGER));
    let numbers = parse(&wide(10_000, NUMBER));
    assert_eq!(rules(&numbers, &integers), "");
    assert_eq!(integers.check_reads(&numbers).len(), 20);
    assert_rejected(&wide(50_001, "true"), "more than 50000 subschemas");
}

#[test]
fn union_of_many_types_can_grow() {
    let events = |count: usize| {
        let branch = |n| format!("{{'$ref':'#/definitions/{n}'}}");
        let event = |n| format!("'{n}':{{'type':'object','properties':{{'t':{{'const':{n}}}}}}}");
        let branches: Vec<_> = (0..count).map(branch).collect();
        let events: Vec<_> = (0..count).map(event).collect();
        let branches = branches.join(",");
        let events = events.join(",");
        parse(&format!(
            "{{'oneOf':[{branches}],'definitions':{{{events}}}}}"
        ))
    };
    assert_eq!(rules(&events(201), &events(200)), "");
    assert_eq!(rules(&events(200), &events(201)), "SUM_TYPE_NARROWED");
}
