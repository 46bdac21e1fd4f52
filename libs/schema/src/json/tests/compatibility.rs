//! Tests of the JSON Schema compatibility rules. Most cases are in `compatibility.txt`.

use super::{DRAFT_4, DRAFT_2020, JsonSchema, parse, parse_with, rules};

fn expand(members: &str) -> JsonSchema {
    let members = (members.replace("D4", DRAFT_4).replace("D20", DRAFT_2020))
        .replace("STR", "{'type':'string'}")
        .replace("INT", "{'type':'integer'}")
        .replace("CLOSED", "'additionalProperties':false");
    parse(&format!("{{{members}}}"))
}

#[test]
fn every_rule_has_its_verdict() {
    let lines = include_str!("compatibility.txt").lines();
    let lines: Vec<_> = (lines.filter(|line| !line.is_empty() && !line.starts_with('#'))).collect();
    let mut wrong = Vec::new();
    for case in lines.chunks(3) {
        let writer = expand(case[0]);
        let reader = expand(case[1]);
        let forward = rules(&reader, &writer);
        let swapped = rules(&writer, &reader);
        let correct = match case[2].strip_prefix("one way ") {
            Some(expected) => forward.is_empty() && swapped == expected,
            None if case[2] == "ok" => forward.is_empty(),
            None => forward == case[2],
        };
        if !correct {
            wrong.push(format!("{case:#?}: [{forward}], swapped [{swapped}]"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn change_in_a_reference_is_reported_with_its_field() {
    let schema = |id_type: &str| {
        let customer = format!("{{'properties':{{'id':{{'type':'{id_type}'}}}}}}");
        let order = "{'properties':{'customers':{'items':{'$ref':'customer.json'}}}}";
        parse_with(order, &[("customer.json", &customer)]).unwrap()
    };
    assert_eq!(schema("number").check_reads(&schema("integer")), []);
    assert_eq!(
        schema("string").check_reads(&schema("integer"))[0].to_string(),
        "TYPE_CHANGED at $.customers[*].id: the writer allows integer, but the reader does not"
    );
}

#[test]
fn conclusions_from_a_failed_assumption_are_withdrawn() {
    // While x is tried, y looks compatible on the assumption that x is. Only z can read x.
    let schema = |a: &str, x_type: &str| {
        expand(&format!(
            "'properties':{{'a':{a},'b':{{'$ref':'#/definitions/y'}}}},'definitions':{{
               'x':{{'properties':{{'p':{{'$ref':'#/definitions/y'}},'q':{x_type}}}}},
               'y':{{'properties':{{'x':{{'$ref':'#/definitions/x'}}}}}},'z':{{'title':'z'}}}}"
        ))
    };
    let writer = schema("{'$ref':'#/definitions/x'}", "STR");
    let either = "{'anyOf':[{'$ref':'#/definitions/x'},{'$ref':'#/definitions/z'}]}";
    let found = schema(either, "INT").check_reads(&writer);
    assert_eq!((found.len(), found[0].path.as_str()), (1, "$.b.x.q"));
}
