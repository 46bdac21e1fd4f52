//! Checks generated schemas against the `jsonschema` crate, an independent validator.

use super::{DRAFT_2020, JsonSchema, json, parse};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::Value;

const ASSERTIONS: &str = "'type':'integer' 'type':'number' 'type':['string','null'] \
    'type':'object' 'type':'array' 'enum':[1,'a',[1]] 'const':1.0 'minimum':1 'maximum':1.5 \
    'exclusiveMinimum':1 'exclusiveMaximum':2 'multipleOf':2 'multipleOf':0.5 'minLength':2 \
    'maxLength':1 'pattern':'^a' 'minItems':2 'maxItems':1 'uniqueItems':true 'required':['a'] \
    'required':['b'] 'minProperties':2 'maxProperties':1 'dependentRequired':{'a':['b']} \
    'maxContains':1 'minContains':0";

/// `X` and `Y` stand for subschemas.
const APPLICATORS: &str = "'properties':{'a':X} 'properties':{'a':X,'b':Y} \
    'properties':{'b':{'$ref':'#'}} 'patternProperties':{'^a':X} 'additionalProperties':X \
    'propertyNames':X 'dependentSchemas':{'a':X} 'items':X 'prefixItems':[X] 'prefixItems':[X,Y] \
    'contains':X 'allOf':[X,Y] 'anyOf':[X,Y] 'oneOf':[X,Y] 'not':X 'if':X,'then':Y \
    'if':X,'else':Y 'unevaluatedProperties':X 'unevaluatedItems':X";

const RECORDS: &str = "null true 0 1 1.5 2 3 'a' 'b' 'ab' 'é' [] [1] ['a'] [1,1.0] [1,'a'] \
    ['a',2,null] [[1]] [{'a':1}] {} {'a':1} {'a':'a'} {'b':2} {'ab':1.5} {'a':1,'b':'a'} \
    {'a':{'a':1}} {'b':{'a':'b'}} {'a':[1],'c':null}";

fn words(text: &'static str) -> impl Strategy<Value = &'static str> {
    select(text.split(' ').collect::<Vec<_>>())
}

fn keyword() -> impl Strategy<Value = String> {
    let assertion = words(ASSERTIONS).prop_map(str::to_owned);
    assertion.prop_recursive(2, 12, 2, |keyword| {
        let object = prop::collection::vec(keyword, 0..3)
            .prop_map(|keywords| format!("{{{}}}", keywords.join(",")));
        let schema = prop_oneof![4 => object, 1 => Just("false".to_owned())];
        (words(APPLICATORS), schema.clone(), schema)
            .prop_map(|(applicator, x, y)| applicator.replace('X', &x).replace('Y', &y))
    })
}

fn schema(keywords: &[String]) -> JsonSchema {
    parse(&format!("{{{DRAFT_2020},{}}}", keywords.join(",")))
}

fn records() -> impl Iterator<Item = (String, Value)> {
    let texts = RECORDS.split(' ').map(json);
    texts.map(|text| (text.clone(), serde_json::from_str(&text).unwrap()))
}

proptest! {
    #[test]
    fn validation_agrees_with_the_reference(keywords in prop::collection::vec(keyword(), 1..4)) {
        let schema = schema(&keywords);
        let reference = jsonschema::validator_for(schema.document()).unwrap();
        for (text, value) in records() {
            prop_assert_eq!(schema.encode(&text).is_ok(), reference.is_valid(&value), "{}", text);
        }
    }

    #[test]
    fn compatible_reader_accepts_the_records_of_the_writer(
        keywords in prop::collection::vec(keyword(), 3..5),
    ) {
        // The branches of a reader's oneOf are assumed to be exclusive, which these need not be.
        let keywords: Vec<_> = keywords.iter().map(|k| k.replace("oneOf", "anyOf")).collect();
        let versions = [&keywords[..], &keywords[1..], &keywords[..2], &keywords[..1]].map(schema);
        for reader in &versions {
            prop_assert_eq!(reader.check_reads(reader), []);
            for writer in versions.iter().filter(|w| reader.check_reads(w).is_empty()) {
                for (text, _) in records().filter(|(text, _)| writer.encode(text).is_ok()) {
                    let read = reader.canonical();
                    let written = writer.canonical();
                    prop_assert!(reader.encode(&text).is_ok(), "{read} reads {written}: {text}");
                }
            }
        }
    }
}
