//! Properties: a record that a sink reads and a source writes with the same schema is unchanged.
//!
//! Schemas and records are generated as text. Each `#` in an Avro schema becomes a number of its
//! own, so that names are unique.

use crate::fake_registry::FakeRegistry;
use crate::{AVRO, JSON_SCHEMA, LATEST, PROTOBUF, check_property, decode, meaning, parse};
use millrace_connect::converter::Converter;
use millrace_connect::data::{Data, Value};
use millrace_schema::{Schema, cost, framing};
use proptest::prelude::*;
use proptest::sample::select;

const CASES: u32 = 300;

/// A type, and a value of that type in its format's JSON encoding.
type Sample = (String, String);

/// Selects from a table whose lines have a type and its values, separated by `|`.
fn from_table(table: &str) -> impl Strategy<Value = Sample> + Clone + use<> {
    let samples = table.lines().flat_map(|line| {
        let mut cells = line.split('|').map(|cell| cell.trim().to_owned());
        let name = cells.next().expect("a type");
        cells.map(move |value| (name.clone(), value))
    });
    select(Vec::from_iter(samples))
}

const AVRO_TYPES: &str = r"
    'boolean' | true
    'int' | -2147483648
    'long' | -9223372036854775808 | 9007199254740993
    'float' | 0.1 | -0.0 | 1e-45 | -3.4028235e38 | 'NaN' | 7.038530691851209e-26
    'double' | 0.30000000000000004 | -0.0 | 5e-324 | '-Infinity'
    'string' | '' | 'NaN' | '12'
    'bytes' | '' | '\u0000ÿ'
    {'type':'enum','name':'E#','symbols':['A','B']} | 'B'
    {'type':'fixed','name':'F#','size':2} | 'ÿ\u0000'
    {'type':'fixed','name':'F#','size':12,'logicalType':'duration'} | 'ÿÿÿÿ00001111'
    {'type':'fixed','name':'F#','size':16,'logicalType':'uuid'} | 'ÿ123456789abcdef'
    {'type':'string','logicalType':'uuid'} | 'ffffffff-0000-0000-0000-000000000001'
    {'type':'bytes','logicalType':'decimal','precision':38,'scale':18} | 'û' | '0123456789abcde'
    {'type':'fixed','name':'F#','size':3,'logicalType':'decimal','precision':6,'scale':2} | 'ÿÿû'
    {'type':'bytes','logicalType':'big-decimal'} | '\u0002ö\u0004' | '\u0002\u000c\u0005'
    {'type':'int','logicalType':'date'} | -719162 | -141432 | 2932896
    {'type':'int','logicalType':'time-millis'} | 0 | 86399999
    {'type':'long','logicalType':'time-micros'} | 1 | 86399999999
    {'type':'long','logicalType':'timestamp-millis'} | -62135596800000 | 253402300799999
    {'type':'long','logicalType':'timestamp-micros'} | -1 | 253402300799999999
    {'type':'long','logicalType':'timestamp-nanos'} | -1 | 9223372036854775806
    {'type':'long','logicalType':'local-timestamp-micros'} | 1
    ['null','int','long'] | null | {'int':1} | {'long':1}
    ['double','string','bytes'] | {'double':'NaN'} | {'string':'NaN'} | {'bytes':'NaN'}
    ['int',{'type':'long','logicalType':'timestamp-micros'}] | {'int':1} | {'long':1}
    ['string',{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}] | {'bytes':'09'}";

/// Replaces each `#` with a number of its own.
fn number_names(text: &str) -> String {
    let numbered = text
        .split('#')
        .enumerate()
        .map(|(index, part)| format!("{index}{part}"));
    String::from_iter(numbered).split_off(1)
}

fn avro_samples() -> impl Strategy<Value = Sample> {
    let record = |name: &str, fields: &str| {
        format!("{{'type':'record','name':'{name}','fields':[{fields}]}}")
    };
    let nested = from_table(AVRO_TYPES).prop_recursive(2, 4, 1, move |inner| {
        (inner, 0..4).prop_map(move |((avro, json), container)| match container {
            0 => (
                format!("{{'type':'array','items':{avro}}}"),
                format!("[{json},{json}]"),
            ),
            1 => (
                format!("{{'type':'map','values':{avro}}}"),
                format!("{{'int':{json}}}"),
            ),
            2 => (
                format!("{{'type':'array','items':['null',{{'type':'map','values':{avro}}}]}}"),
                format!("[null,{{'map':{{'':{json}}}}}]"),
            ),
            _ => {
                let optional = "{'name':'b','type':['string','null'],'default':'x'}";
                let fields = format!("{{'name':'a','type':{avro}}},{optional}");
                (record("R#", &fields), format!("{{'a':{json},'b':null}}"))
            }
        })
    });
    (nested, 0..3).prop_map(move |((avro, json), root)| {
        let field = format!("{{'name':'v','type':{avro}}}");
        match root {
            0 => (avro, json),
            // Two records that differ only in their namespace.
            1 => (
                format!("[{},{}]", record("a.R", &field), record("b.R", &field)),
                format!("{{'b.R':{{'v':{json}}}}}"),
            ),
            _ => (
                record(
                    "L",
                    &format!("{field},{{'name':'next','type':['null','L']}}"),
                ),
                format!("{{'v':{json},'next':{{'L':{{'v':{json},'next':null}}}}}}"),
            ),
        }
    })
}

const PROTOBUF_TYPES: &str = r"
    bool | false | true
    int32 | -2147483648 | 0
    sint32 | -2147483648 | 2147483647
    sfixed32 | -1
    uint32 | 4294967295
    fixed32 | 4294967295
    int64 | '-9223372036854775808'
    sint64 | '-9223372036854775808' | '9223372036854775807'
    sfixed64 | '-9007199254740993'
    uint64 | '1' | '18446744073709551615'
    fixed64 | '18446744073709551615'
    float | 0.1 | -0.0 | 1e-45 | 'NaN' | 7.038530691851209e-26
    double | 0.30000000000000004 | -0.0 | 'Infinity'
    string | '' | '12'
    bytes | '' | '/wA='
    E | 'A' | 'B' | -7
    google.protobuf.Int64Value | '0' | '9007199254740993'
    google.protobuf.UInt64Value | '18446744073709551615'
    google.protobuf.FloatValue | 0.1 | 'NaN'
    google.protobuf.StringValue | ''
    google.protobuf.BytesValue | '/wA='
    google.protobuf.Timestamp | '0001-01-01T00:00:00Z' | '1969-12-31T23:59:59.999999Z'
    google.protobuf.Timestamp | '9999-12-31T23:59:59.999999999Z' | '1969-12-31T23:59:59.000000001Z'
    google.protobuf.Duration | '-1.000000001s'
    google.protobuf.Struct | {'fields':{'a':[1.5,null,'x',{}]}}
    google.protobuf.Value | 'x' | [true]
    google.protobuf.FieldMask | 'a.b'
    google.protobuf.Empty | {}
    google.type.Date | {'year':1,'month':1,'day':1} | {'year':9999,'month':12,'day':31}
    google.type.TimeOfDay | {} | {'hours':24} | {'hours':23,'seconds':59,'nanos':999999999}
    confluent.type.Decimal | {'value':'+w==','scale':18} | {'value':'DA==','scale':-3}";

fn protobuf_samples() -> impl Strategy<Value = Sample> {
    let keys = "string | é \n bool | true \n sint32 | -1 \n uint64 | 18446744073709551615";
    let parts = (from_table(PROTOBUF_TYPES), from_table(keys), 0..6);
    parts.prop_map(|((name, json), (key_type, key), label)| {
        let (field, json) = match label {
            0 => (format!("{name} f = 1;"), format!("'f':{json}")),
            1 => (format!("optional {name} f = 1;"), format!("'f':{json}")),
            2 => (
                format!("optional {name} f = 1; bool g = 2;"),
                "'g':true".to_owned(),
            ),
            3 => (
                format!("repeated {name} f = 1;"),
                format!("'f':[{json},{json}]"),
            ),
            4 => (
                format!("map<{key_type}, {name}> f = 1;"),
                format!("'f':{{'{key}':{json}}}"),
            ),
            _ => (
                format!("oneof o {{ {name} f = 1; bool g = 2; }}"),
                format!("'f':{json}"),
            ),
        };
        let files = "google/protobuf/wrappers google/protobuf/timestamp google/protobuf/duration \
            google/protobuf/struct google/protobuf/field_mask google/protobuf/empty \
            google/type/date google/type/timeofday confluent/type/decimal";
        let imports = files
            .split(' ')
            .map(|file| format!("import '{file}.proto';"));
        let imports = String::from_iter(imports);
        let types = format!("message M {{ {field} M next = 3; }} enum E {{ A = 0; B = 1; }}");
        (
            format!("syntax = 'proto3'; {imports} {types}"),
            format!("{{{json},'next':{{{json}}}}}"),
        )
    })
}

const JSON_TYPES: &str = r"
    {'type':'boolean'} | false
    {'type':'integer'} | -9223372036854775808 | 9007199254740993 | 123456789012345678901234567890
    {'type':'number'} | 0.1 | -0.0 | 5e-324 | 1 | 1234.123456789012345678 | 1e-400
    {'type':'string'} | '' | 'NaN' | '\u0000'
    {'type':'string','format':'date'} | '9999-12-31'
    {'type':'string','format':'date-time'} | '2024-05-06T12:30:00.123456789+02:00'
    {'type':'string','connect.type':'bytes'} | '/wA='
    {'type':'number','connect.type':'bytes','title':'DECIMAL'} | 1234.123456789012345678
    {'enum':['a','b']} | 'b'
    {'type':['null','number'],'default':1} | null | 0.12345678901234567890
    {'type':['integer','string']} | 1 | '1'
    {'oneOf':[{'type':'null'},{'type':'number'},{'type':'object'}]} | null | {'a':null}
    true | [null,0.12345678901234567890]";

fn json_samples() -> impl Strategy<Value = Sample> {
    let table = JSON_TYPES.replace("DECIMAL", "org.apache.kafka.connect.data.Decimal");
    let nested = from_table(&table).prop_recursive(2, 4, 1, |inner| {
        (inner, any::<bool>()).prop_map(|((schema, json), is_array)| {
            if is_array {
                (
                    format!("{{'type':'array','items':{schema}}}"),
                    format!("[{json}]"),
                )
            } else {
                let map = format!("{{'type':'object','additionalProperties':{schema}}}");
                (map, format!("{{'k':{json}}}"))
            }
        })
    });
    nested.prop_map(|(schema, json)| {
        let absent = "'b':{'type':'string'},'c':{'type':['integer','string']}";
        (
            format!("{{'properties':{{'v':{schema},{absent},'next':{{'$ref':'#'}}}}}}"),
            format!("{{'v':{json},'extra':{json},'next':{{'v':{json}}}}}"),
        )
    })
}

async fn check_unchanged(
    registry: &FakeRegistry,
    converter: &mut Converter,
    format: &str,
    sample: Sample,
) {
    let text = sample.0.replace('\'', "\"");
    let json = sample.1.replace('\'', "\"");
    let schema = Schema::parse(parse(&format!("'{format}'")), &text, &[]).expect("a valid schema");
    let payload = schema.encode(&json, &cost::unlimited()).expect("a record");
    // A converter keeps the latest version of a topic, so each case has a topic of its own.
    let topic = registry.state.lock().schemas.len().to_string();
    let id = registry.add(&format!("{topic}-value"), format, &text, &[]);
    let data = decode(converter, framing::join(id, &payload))
        .await
        .expect("readable");
    let Some(written) = converter.encode(&topic, &data).await.expect("writable") else {
        return assert_eq!(json, "null", "only null becomes a tombstone");
    };
    // The order of a map's entries has no meaning.
    let contents = |payload: &[u8]| {
        let json = schema.decode(payload, &cost::unlimited()).expect("valid");
        meaning(Data::schemaless(
            Value::from_json(json.as_bytes()).expect("JSON"),
        ))
    };
    let (_, written) = framing::split(&written).expect("a schema id");
    assert_eq!(contents(written), contents(&payload));
}

fn check_records(class: &str, format: &str, samples: impl Strategy<Value = Sample>) {
    check_property(
        (class, LATEST),
        CASES,
        samples,
        async |registry, converter, sample| {
            check_unchanged(registry, converter, format, sample).await;
        },
    );
}

#[test]
fn avro_record_is_written_as_it_was_read() {
    let samples = avro_samples().prop_map(|(avro, json)| (number_names(&avro), json));
    check_records(AVRO, "AVRO", samples);
}

#[test]
fn protobuf_record_is_written_as_it_was_read() {
    check_records(PROTOBUF, "PROTOBUF", protobuf_samples());
}

#[test]
fn json_record_is_written_as_it_was_read() {
    check_records(JSON_SCHEMA, "JSON", json_samples());
}
