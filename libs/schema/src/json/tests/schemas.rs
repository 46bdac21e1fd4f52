//! Tests of parsing JSON Schemas, resolving their references and validating records.

use super::{DRAFT_4, DRAFT_2019, DRAFT_2020, assert_rejected, json, parse, parse_with};

#[test]
fn canonical_text_keeps_key_order_and_normalized_text_sorts_it() {
    let schema = parse("{ 'type' : 'number',\n 'title': '\\u0061 \\\\', 'maximum': 1.50 }");
    let canonical = json("{'type':'number','title':'a \\\\','maximum':1.50}");
    assert_eq!(schema.canonical(), canonical);
    assert_eq!(parse(&canonical).canonical(), canonical);
    let normalized = json("{'maximum':1.5,'title':'a \\\\','type':'number'}");
    assert_eq!(schema.normalized(), normalized);
}

#[test]
fn invalid_schemas_are_rejected_with_the_reason() {
    for (text, expected) in [
        ("{", "not valid JSON"),
        ("5", "#: "),
        (
            "{'properties':{'a':{'type':'text'}}}",
            "#/properties/a/type",
        ),
        ("{'items':{'minLength':-1}}", "#/items/minLength"),
        ("{'exclusiveMinimum':true}", "#/exclusiveMinimum"),
        ("{'pattern':'('}", "pattern"),
        ("{'$ref':'#/definitions/missing'}", "#/definitions/missing"),
        ("{'$ref':'#/title','title':'a'}", "used as a schema"),
        (
            "{'$ref':'http://127.0.0.1:1/a.json'}",
            "among its references",
        ),
        ("{'$ref':'file:///etc/passwd'}", "among its references"),
        ("{'$ref':'#'}", "leads back"),
        ("{'anyOf':[{'not':{'$ref':'#'}}]}", "leads back"),
    ] {
        assert_rejected(text, expected);
    }
}

#[test]
fn references_resolve_by_name_or_id() {
    let plain = "{'type':'integer'}";
    let with_id = "{'$id':'http://x.test/s/n.json','type':'integer'}";
    let nested = "{'definitions':{'a/b c':{'$ref':'#n'},'n':{'$id':'#n','type':'integer'}}}";
    for (id, reference, name, text) in [
        ("", "n.json", "n.json", plain),
        ("", "./d/../n.json#", "n.json", plain),
        ("", "a name", "a name", plain),
        ("urn:x:root", "n.json", "n.json", plain),
        ("", "http://x.test/n", "http://x.test/n", plain),
        ("http://x.test/s/r.json", "n.json", "n.json", plain),
        (
            "http://x.test/s/r.json",
            "../n.json",
            "http://x.test/n.json",
            plain,
        ),
        ("http://x.test/s/r.json", "n.json", "other", with_id),
        ("", "n.json", "n.json", with_id),
        ("", "d.json#/definitions/a~1b%20c", "d.json", nested),
        ("", "d/a.json", "d/a.json", "{'$ref':'b.json'}"),
    ] {
        let root = format!("{{'$id':'{id}','items':{{'$ref':'{reference}'}}}}");
        let schema = parse_with(&root, &[("d/b.json", plain), (name, text)])
            .unwrap_or_else(|error| panic!("{root}: {error}"));
        assert!(
            schema.encode("[1]").is_ok() && schema.encode("[0.5]").is_err(),
            "{root}"
        );
    }
}

#[test]
fn each_draft_has_its_own_keywords() {
    let siblings = "'$ref':'#/definitions/a','definitions':{'a':{}},'type':'string'";
    let draft_6 = "'$schema':'http://json-schema.org/draft-06/schema#'";
    let default = "'title':'draft 7'";
    for (keywords, record, accepting, rejecting) in [
        ("'const':1", "2", DRAFT_4, draft_6),
        ("'if':{},'then':{'not':{}}", "1", draft_6, default),
        (siblings, "1", default, DRAFT_2019),
        ("'prefixItems':[false]", "[1]", DRAFT_2019, DRAFT_2020),
        ("'format':'date'", "'today'", DRAFT_2020, default),
    ] {
        let encode = |draft| parse(&format!("{{{draft},{keywords}}}")).encode(&json(record));
        assert!(
            encode(accepting).is_ok() && encode(rejecting).is_err(),
            "{keywords}"
        );
    }
}

#[test]
fn dynamic_references_lead_to_the_root() {
    for (draft, anchor, reference) in [
        (DRAFT_2019, "'$recursiveAnchor':true", "'$recursiveRef':'#'"),
        (DRAFT_2020, "'$dynamicAnchor':'n'", "'$dynamicRef':'#n'"),
    ] {
        let tree = format!("{{{draft},{anchor},'items':{{{reference}}}}}");
        let root = format!("{{{draft},{anchor},'$ref':'tree','maxItems':1}}");
        let schema = parse_with(&root, &[("tree", &tree)]).unwrap();
        assert!(schema.encode("[[1]]").is_ok() && schema.encode("[[1,2]]").is_err());
    }
}

#[test]
fn encoding_errors_name_the_field() {
    let schema = parse(
        "{'additionalProperties':false,'properties':{'lines':{'anyOf':[{'type':'null'},
          {'type':'array','items':{'required':['id'],'properties':{'id':{'type':'integer'},
           'price':{'multipleOf':0.01},'code':{'pattern':'^(?!x)\\\\w$'}}}}]}}}",
    );
    for (record, expected) in [
        ("{'x':1}", "$.x: the schema allows no value here"),
        ("{'lines':1}", "$.lines: no branch of anyOf matches"),
        (
            "{'lines':[{'id':1},{}]}",
            "$.lines[1].id: the property is required",
        ),
        (
            "{'lines':[{'id':'1'}]}",
            "$.lines[0].id: expected integer, but found string",
        ),
        (
            "{'lines':[{'id':1,'price':0.005}]}",
            "$.lines[0].price: 0.005 is not a multiple",
        ),
        (
            "{'lines':[{'id':1,'code':'x'}]}",
            "$.lines[0].code: the text does not match",
        ),
    ] {
        let error = schema.encode(&json(record)).unwrap_err().0;
        assert!(error.starts_with(expected), "{record}: {error}");
    }
    let valid = json("{'lines':[{'id':1.0,'price':19.99,'code':'y'}]}");
    assert_eq!(schema.encode(&valid).unwrap(), valid.as_bytes());
}

#[test]
fn records_keep_their_key_order_and_digits() {
    let schema = parse("{'type':'object'}");
    let payload = schema.encode(&json("{ 'z': 123456789012345678901234567890, 'a': ' ' }"));
    let decoded = schema.decode(&payload.unwrap()).unwrap();
    assert_eq!(
        decoded,
        json("{'z':123456789012345678901234567890,'a':' '}")
    );
    assert!(schema.decode(b"{} x").is_err() && schema.decode(b"\"\xff\"").is_err());
}
