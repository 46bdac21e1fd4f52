//! Tests of parsing Avro schemas, and of their canonical text.

use super::*;
use crate::Dependency;

fn dependency(text: &str) -> Dependency {
    Dependency {
        name: "other".to_owned(),
        text: json(text),
    }
}

fn error(text: &str) -> String {
    let result = AvroSchema::parse(&json(text), &[]);
    result.err().unwrap_or_else(|| panic!("{text} is valid")).0
}

#[test]
fn schemas_that_java_accepts_are_accepted_and_their_canonical_form_is_stable() {
    for text in [
        "[]",
        "/* a \" comment */ 'int' // and another",
        "{'type':'string','url':'http://a/*b\\\\'}",
        "{'type':'long','logicalType':'unknown'}",
        "{'type':'bytes','logicalType':'decimal','precision':1,'scale':5}",
        "{'type':'string','logicalType':7}",
        "{'type':'fixed','name':'F','size':0,'aliases':['.G','a.H']}",
        "{'type':'error','name':'Größe','namespace':'my-db.public','fields':[]}",
        "{'type':'enum','name':'E','namespace':null,'doc':null,'symbols':[]}",
        &wrap("['null','R']"),
        &wrap("['null','int'],'default':1"),
        &wrap("'double','default':'NaN'"),
        &wrap("{'type':'enum','name':'E','symbols':['A']},'default':'B'"),
        &wrap(&format!(
            "{},'default':{{}}",
            record("S", &field("g", "'int','default':1"))
        )),
        &wrap(&format!("['null',{}]", record("a.S", &field("g", "'R'")))),
        &record("a.string", &field("f", "['string','a.string']")),
        &record(
            "a.R",
            &field("f", "{'type':'fixed','name':'F','namespace':'','size':1}"),
        ),
        &record(
            "a.R",
            &field("f", "{'type':'fixed','name':'F','size':1,'aliases':['.G']}"),
        ),
    ] {
        let canonical = parse(text).canonical;
        assert_eq!(parse(&canonical).canonical, canonical, "{text}");
    }
}

#[test]
fn invalid_schemas_are_rejected_with_the_field() {
    let symbols = |rest: &str| format!("{{'type':'enum','name':'E','symbols':{rest}}}");
    let twice = |first: &str, second: &str| [field("f", first), field("g", second)].join(",");
    for (text, expected) in [
        ("{", "not valid JSON"),
        ("'int' 'int'", "not valid JSON"),
        ("'int' /*/", "comment without an end"),
        ("7", "7 is not a type"),
        ("{'type':'array'}", "\"items\" is missing"),
        ("{'type':{'type':'int'}}", "\"type\" has an object"),
        ("{'type':'fixed','name':'F','size':-1}", "\"size\" has -1"),
        (&wrap("'Missing'"), "R.f: the type \"Missing\" is unknown"),
        (&wrap("['int','int']"), "R.f: a union contains int twice"),
        (&wrap("['int',['long']]"), "R.f: a union cannot directly"),
        (&wrap("'int','order':'up'"), "R.f: \"order\" has \"up\""),
        (&wrap("'int','default':2147483648"), "R.f: the default"),
        (&wrap("'string','default':null"), "R.f: the default, null,"),
        (&wrap("['null','int'],'default':'x'"), "union [null, int]"),
        (
            &wrap("{'type':'map','values':'int'},'default':{'k':''}"),
            "R.f: the default",
        ),
        (
            &wrap(&format!(
                "{},'default':{{}}",
                record("S", &field("g", "'int'"))
            )),
            "R.f: the d",
        ),
        (&wrap(&record("R", "")), "R.f: R is defined again"),
        (
            &wrap(&symbols("['A','A']")),
            "R.f: the symbol A appears twice",
        ),
        (
            &wrap(&symbols("['A'],'default':'B'")),
            "\"B\" is not a symbol",
        ),
        (&symbols("['a b']"), "not a valid name"),
        (&record("1R", ""), "not a valid name"),
        (&record("a b.R", ""), "not a valid namespace"),
        (&record("int", ""), "name of a primitive"),
        (&record(&"x".repeat(2000), ""), "longer than 1024"),
        (
            &record("R", &[field("f", "'int'"), field("f", "'int'")].join(",")),
            "f appears twice",
        ),
        (
            &record("R", &twice(&symbols("['A']"), &symbols("['B']"))),
            "R.g: E has two different",
        ),
        (&"[".repeat(100_000), "recursion limit"),
    ] {
        let error = error(text);
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn spellings_of_one_schema_have_one_canonical_form() {
    let fixed = "{'type':'fixed','name':'F','size':1}";
    let two = |first, second| record("a.R", &[field("f", first), field("g", second)].join(","));
    for (left, right) in [
        (" { 'type' : 'string' } ", "'string'"),
        (
            "{'type':'int','b':{'y':1,'x':2},'a':1}",
            "{'a':1,'b':{'x':2,'y':1},'type':'int'}",
        ),
        (
            "{'type':'map','values':'int','name':'m'}",
            "{'type':'map','values':'int'}",
        ),
        (
            &record("a.R", ""),
            "{'fields':[],'namespace':'a','name':'R','type':'record'}",
        ),
        (
            &wrap("'int','order':'ascending','aliases':[]"),
            &wrap("'int'"),
        ),
        (
            &wrap("'double','default':'1.5'"),
            &wrap("'double','default':15e-1"),
        ),
        (&two(fixed, "'a.F'"), &two(fixed, "'F'")),
        (&two("'F'", fixed), &two(fixed, "{'type':'F'}")),
        (&two(fixed, fixed), &two(fixed, "'F'")),
    ] {
        assert_eq!(parse(left).canonical, parse(right).canonical);
    }
}

#[test]
fn canonical_form_keeps_every_attribute_with_a_meaning() {
    let text = "{'type':'record','name':'R','namespace':'a','doc':'d','fields':[{'name':'f',\
        'type':{'type':'int','logicalType':'date'},'doc':'e','default':1,'order':'ignore',\
        'aliases':['z','y'],'p':[1]},{'name':'g','type':{'type':'enum','name':'E',\
        'namespace':'b','symbols':['B','A'],'default':'A'}}],'q':null,'aliases':['S','c.T']}";
    assert_eq!(parse(text).canonical, json(text));
}

#[test]
fn normalization_ignores_the_order_of_aliases_and_the_spelling_of_numbers() {
    let left = parse(&wrap("'float','default':1,'aliases':['b','a']"));
    let right = parse(&wrap("'float','default':1.0,'aliases':['a','b']"));
    assert_ne!(left.canonical, right.canonical);
    assert_eq!(left.normalized(), right.normalized());
    assert_eq!(left.normalized(), right.canonical);
}

#[test]
fn inlined_form_defines_each_referenced_type_once() {
    let id = "{'type':'fixed','name':'a.Id','size':1}";
    let user = |id: &str| record("b.User", &field("id", id));
    let order = |user: &str| record("Order", &[field("a", user), field("b", "'a.Id'")].join(","));
    let dependencies = [dependency(id), dependency(&user("'a.Id'"))];
    let schema = AvroSchema::parse(&json(&order("'b.User'")), &dependencies).expect("valid");
    let inlined = parse(&order(&user(id)));
    assert_eq!(schema.inlined(false), Ok(inlined.canonical));
}

#[test]
fn invalid_default_fails_only_the_records_that_need_it() {
    let text = wrap("'string','default':null");
    let budget = crate::cost::unlimited();
    let schema = AvroSchema::parse_within(&json(&text), &[], &budget).expect("readable");
    assert!(schema.check_defaults(&budget).is_err());
    assert_eq!(schema.encode(r#"{"f":""}"#), Ok(vec![0]));
    assert!(schema.encode("{}").is_err());
    assert!(AvroSchema::parse(&json("['R']"), &[dependency(&text)]).is_ok());
}

#[test]
fn referenced_types_are_usable_and_not_inlined() {
    let id = "{'type':'fixed','name':'a.Id','size':1}";
    // Both records contain a copy of the same type.
    let dependencies = ["a.User", "b.Item"].map(|name| dependency(&record(name, &field("id", id))));
    let text = json("['a.User','b.Item','a.Id']");
    let schema = AvroSchema::parse(&text, &dependencies).expect("valid");
    assert_eq!(schema.canonical, text);
    assert_eq!(schema.decode(b"\x02x"), Ok(json("{'b.Item':{'id':'x'}}")));

    let error = AvroSchema::parse("\"int\"", &[dependency("'Missing'")]).err();
    assert!(error.expect("invalid").0.starts_with("reference other: "));
}

#[test]
fn chain_of_forward_references_is_bounded() {
    let link = |index: usize| {
        record(
            &format!("T{index}"),
            &field("f", &format!("'T{}'", index + 1)),
        )
    };
    for length in [60, 5000] {
        let types = Vec::from_iter((0..length).map(link)).join(",");
        let text = format!("[{types},{}]", record(&format!("T{length}"), ""));
        assert!(error(&text).contains("levels of nesting"));
    }
}

#[test]
fn default_with_exponentially_many_readings_is_bounded() {
    let both = field("f", "['A','B']");
    let default = format!("{}1{}", "{'f':".repeat(80), "}".repeat(80));
    let types = format!("[{},{}]", record("A", &both), record("B", &both));
    assert!(error(&wrap(&format!("{types},'default':{default}"))).contains("too complex"));
}
