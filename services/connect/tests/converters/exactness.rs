//! Tests of single conversions that are exact or fail with the reason.

use crate::fake_registry::FakeRegistry;
use crate::{AVRO, JSON_SCHEMA, LATEST, PROTOBUF, decode, parse, read, readable};
use millrace_connect::data::{Data, Value};
use millrace_schema::framing;

/// Replaces the abbreviations that the tables use for schemas.
fn expand(text: &str) -> String {
    let connect = "'name':'org.apache.kafka.connect.data";
    let cents = format!("{{'type':'bytes',{connect}.Decimal','parameters':{{'scale':'2'}}}}");
    text.replace("CENTS", &cents)
        .replace("DAYS", &format!("{{'type':'int32',{connect}.Date'}}"))
        .replace(
            "MILLIS",
            &format!("{{'type':'int64',{connect}.Timestamp'}}"),
        )
        .replace(
            "MICROS",
            "{'type':'int64','name':'io.debezium.time.MicroTimestamp'}",
        )
        .replace(
            "AVRO_MS",
            "{'type':'long','logicalType':'timestamp-millis'}",
        )
        .replace(
            "AVRO_US",
            "{'type':'long','logicalType':'timestamp-micros'}",
        )
        .replace(
            "AVRO_DECIMAL",
            "'type':'bytes','logicalType':'decimal','precision':5",
        )
        .replace("TITLE", "'title':'org.apache.kafka.connect.data")
}

/// Each line has a registered schema, a Connect schema or `null`, a value, and what a sink reads or
/// `!` and a part of the source's error.
async fn check_table(class: &str, format: &str, table: &str, wrap: fn(&str) -> String) {
    let registry = FakeRegistry::start().await;
    let mut converter = registry.converter(class, LATEST);
    let mut failures = Vec::new();
    for (topic, line) in expand(table).lines().enumerate().skip(1) {
        let [latest, schema, value, expected] = Vec::from_iter(line.trim().split(" | "))[..] else {
            panic!("{line}");
        };
        registry.add(&format!("{topic}-value"), format, &wrap(latest), &[]);
        let data = Data {
            schema: parse(schema),
            value: Value::from_json(value.replace('\'', "\"").as_bytes()).expect(value),
        };
        let actual = match converter.encode(&topic.to_string(), &data).await {
            Ok(bytes) => readable(
                decode(&mut converter, bytes.expect(line))
                    .await
                    .expect(line),
            ),
            Err(error) => format!("!{error}"),
        };
        let is_expected = match expected.strip_prefix('!') {
            Some(reason) => actual.starts_with('!') && actual.contains(reason),
            None => actual == expected,
        };
        failures.extend((!is_expected).then(|| format!("{line}\n gave {actual}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[tokio::test]
async fn avro_source_rounds_nothing() {
    let table = "
        AVRO_MS | MICROS | -1000 | 1969-12-31T23:59:59.999Z
        AVRO_MS | MICROS | 1001 | !a fraction of a millisecond
        AVRO_MS | MICROS | 9223372036825200000 | !infinite
        AVRO_MS | DAYS | 1 | !expected a timestamp
        AVRO_MS | null | '1970-01-01T02:00:00.001+02:00' | 1970-01-01T00:00:00.001Z
        {'type':'int','logicalType':'date'} | MILLIS | 1 | !expected a date
        {AVRO_DECIMAL,'scale':3} | CENTS | 'Dg8=' | 35.990
        {AVRO_DECIMAL,'scale':1} | CENTS | 'Dg8=' | !with the scale 1
        {AVRO_DECIMAL,'scale':4} | CENTS | 'Dg8=' | !at most 5 digits
        {AVRO_DECIMAL,'scale':2} | null | 19.99 | 19.99
        'string' | CENTS | 'MDk=' | 123.45
        'bytes' | CENTS | 'MDk=' | !expected bytes
        'float' | null | 0.1 | 0.1
        'float' | null | 0.123456789012 | !would round
        'float' | null | 1e-50 | !would round
        'double' | null | 0.10000000000000001 | 0.1
        'double' | null | 9007199254740993 | !would round
        'double' | null | 1234.123456789012345678 | !would round
        'long' | null | 19.99 | !an integer of 64 bits
        ['double','long'] | null | 9007199254740993 | {'long':9007199254740993}
        ['float','double'] | null | 0.123456789012 | {'double':0.123456789012}
        ['int',AVRO_US] | MILLIS | 1 | {'long':'1970-01-01T00:00:00.001Z'}
        ['string',{AVRO_DECIMAL,'scale':3}] | CENTS | 'Dg8=' | {'bytes':'35.990'}";
    check_table(AVRO, "AVRO", table, str::to_owned).await;
}

#[tokio::test]
async fn avro_source_converts_the_fields_of_the_record_that_fits_a_union() {
    let table = "
        AVRO_US | {'type':'struct','fields':[{'field':'at',@]} | {'at':1} | \
            {'B':{'at':'1970-01-01T00:00:00.001Z'}}
        AVRO_US | null | {'at':1,'more':2} | !no branch of union [A, B] fits";
    let table = table.replace('@', &expand("MILLIS")[1..]);
    check_table(AVRO, "AVRO", &table, |time| {
        format!(
            "[{{'type':'record','name':'A','fields':[{{'name':'at','type':'boolean'}}]}},\
             {{'type':'record','name':'B','fields':[{{'name':'at','type':{time}}}]}}]"
        )
    })
    .await;
}

#[tokio::test]
async fn protobuf_source_rounds_and_drops_nothing() {
    let table = "
        int32 a = 1; | null | {'a':null} | !would turn this null
        repeated int32 a = 1; | null | {'a':null} | !would turn this null
        repeated int32 a = 1; | null | {'a':[null]} | !found null
        map<string, int32> a = 1; | null | {'a':{'k':null}} | !would turn this null
        int32 a = 1; | null | {'a':1,'b':2} | !has no field 'b'
        int32 a_b = 1; | null | {'a_b':1,'aB':2} | !has two values
        oneof o { int32 a = 1; int32 b = 2; } | null | {'a':1,'b':2} | !several values
        int64 a = 1; | null | '12' | {'a':12}
        int64 a = 1; | null | 19.99 | !an integer of 64 bits
        float a = 1; | null | 0.123456789012 | !would round
        double a = 1; | null | 9007199254740993 | !would round
        double a = 1; | null | -0.0 | {'a':-0.0}
        google.protobuf.Timestamp a = 1; | DAYS | 1 | !expected a timestamp
        google.protobuf.Timestamp a = 1; | MILLIS | 253402300800000 | !the years 1 to 9999
        google.protobuf.Struct a = 1; | null | {'a':{'n':9007199254740993}} | !would round
        google.protobuf.Duration a = 1; | null | '1.5s' | {'a':{'seconds':1,'nanos':500000000}}";
    check_table(PROTOBUF, "PROTOBUF", table, |fields| {
        let imports = ["timestamp", "struct", "duration"];
        let imports = imports.map(|file| format!("import 'google/protobuf/{file}.proto';"));
        format!(
            "syntax = 'proto3'; {} message M {{ {fields} }}",
            imports.concat()
        )
    })
    .await;
}

#[tokio::test]
async fn protobuf_source_writes_groups_and_needs_required_fields() {
    let table = "
        optional group G = 1 { required int32 a = 2; } | null | {'g':{'a':0}} | {'g':{'a':0}}
        optional group G = 1 { required int32 a = 2; } | null | {'g':{}} | !a is required";
    let wrap = |fields: &str| format!("syntax = 'proto2'; message M {{ {fields} }}");
    check_table(PROTOBUF, "PROTOBUF", table, wrap).await;
}

#[tokio::test]
async fn json_schema_source_uses_the_registered_encoding() {
    let table = "
        {'type':'number'} | CENTS | 'Dg8=' | 35.99
        {'type':'number'} | null | 1234.123456789012345678 | 1234.123456789012345678
        {'type':['null','number']} | {'type':'double'} | 'NaN' | !JSON has no number
        {'type':'string','format':'date'} | DAYS | 1 | 1970-01-02
        {'type':'integer',TITLE.Timestamp'} | MICROS | 1000 | 1970-01-01T00:00:00.001Z
        {'type':'integer',TITLE.Timestamp'} | MICROS | 1001 | !a fraction of a millisecond
        {'type':'string','connect.type':'bytes',TITLE.Decimal'} | CENTS | 'Dg8=' | !the scale 0
        {'properties':{'a':{'type':'integer','default':1}}} | null | {'a':null} | !null";
    check_table(JSON_SCHEMA, "JSON", table, str::to_owned).await;
}

#[tokio::test]
async fn json_schema_sink_gets_every_default_and_nulls_only_in_the_row() {
    let schema = "{'properties':{'a':{'type':'string'},\
        'b':{'type':'number','default':1234.123456789012345678},\
        'c':{'type':['null','integer'],'default':1},\
        'd':{'type':'array','items':{'properties':{'e':{},'f':{'default':2}}}},\
        'g':{'properties':{'h':{}}}}}";
    let data = read(
        JSON_SCHEMA,
        "JSON",
        &[("t", schema)],
        "{'c':null,'d':[{}],'g':{}}",
    )
    .await;
    let expected = "{'c':null,'d':[{'f':2}],'g':{},'a':null,'b':1234.123456789012345678}";
    assert_eq!(readable(data), expected);
}

#[tokio::test]
async fn json_record_cannot_expand_without_bound() {
    let registry = FakeRegistry::start().await;
    let default = "x".repeat(10_000);
    let schema =
        format!("{{'type':'array','items':{{'properties':{{'a':{{'default':'{default}'}}}}}}}}");
    let id = registry.add("t-value", "JSON", &schema, &[]);
    let record = framing::join(id, format!("[{}{{}}]", "{},".repeat(1000)).as_bytes());
    let read = decode(&mut registry.converter(JSON_SCHEMA, ""), record).await;
    assert!(read.is_err_and(|error| error.contains("expands")));
}

#[tokio::test]
async fn avro_defaults_are_in_the_sinks_schema() {
    let schema = expand(
        "{'type':'record','name':'R','fields':[\
         {'name':'a','type':['string','null'],'default':'open'},\
         {'name':'b','type':{AVRO_DECIMAL,'scale':2},'default':'09'},\
         {'name':'c','type':{'type':'array','items':'float'},'default':[0.1]},\
         {'name':'d','type':['null','int'],'default':null}]}",
    );
    let data = read(AVRO, "AVRO", &[("t", &schema)], "{'a':null}").await;
    let fields = data.schema.as_ref().and_then(|root| root.fields.as_ref());
    let defaults = fields.into_iter().flatten().map(|field| &field.default);
    let defaults = serde_json::to_string(&Vec::from_iter(defaults)).expect("JSON");
    assert_eq!(defaults, r#"["open","MDk=",[0.1],null]"#);
    assert_eq!(data.value.get("a"), Some(&Value::Null));
}

#[tokio::test]
async fn protobuf_field_without_presence_has_a_default() {
    let proto = "syntax = 'proto3'; message M { string a = 1; optional string b = 2; }";
    let data = read(PROTOBUF, "PROTOBUF", &[("t", proto)], "{}").await;
    let schema = data.schema.expect("a schema");
    let default = |name| schema.field(name, 0).expect(name).default.clone();
    assert_eq!([default("a"), default("b")], [Some(parse("''")), None]);
}

#[tokio::test]
async fn parameters_are_in_the_sinks_schema() {
    let text = "{'type':'string','connect.parameters':{'a':'b'}}";
    for (class, format) in [(AVRO, "AVRO"), (JSON_SCHEMA, "JSON")] {
        let data = read(class, format, &[("t", text)], "''").await;
        assert_eq!(data.schema.expect(class).parameters, parse("{'a':'b'}"));
    }
}

#[tokio::test]
async fn times_are_decoded_in_the_repetitions_of_a_recursive_type() {
    let avro = expand(
        "{'type':'record','name':'L','fields':[{'name':'at','type':AVRO_MS},\
         {'name':'next','type':['null','L']}]}",
    );
    let protobuf = "syntax = 'proto3'; import 'google/protobuf/timestamp.proto';\
        message L { google.protobuf.Timestamp at = 1; L next = 2; }";
    let list = |at: &str| format!("{{'at':{at},'next':{{'at':{at},'next':null}}}}");
    let text = list("'1970-01-01T00:00:00.001Z'");
    let data = read(AVRO, "AVRO", &[("t", &avro)], &list("1")).await;
    assert_eq!(readable(data), text);
    let data = read(PROTOBUF, "PROTOBUF", &[("t", protobuf)], &text).await;
    assert_eq!(readable(data), text);
}

#[tokio::test]
async fn last_of_a_repeated_keyword_wins() {
    let schema = "{'title':'a','title':'b','properties':{'a':{'default':[1],'default':2}}}";
    let data = read(JSON_SCHEMA, "JSON", &[("t", schema)], "{}").await;
    assert_eq!(readable(data), "{'a':2}");
}

#[tokio::test]
async fn branch_of_a_wide_union_has_a_namespace_only_if_it_needs_one() {
    let fixed = |name: String| format!("{{'type':'fixed','name':'{name}','size':1}}");
    let names = (0..5000).map(|number| format!("n.f{number}"));
    let branches = Vec::from_iter(names.chain(["m.f0".to_owned()]).map(fixed)).join(",");
    let schema = format!("{{'type':'array','items':['null',{branches}]}}");
    let json = "[{'n.f4999':'a'},{'m.f0':'a'},null]";
    let data = read(AVRO, "AVRO", &[("t", &schema)], json).await;
    assert_eq!(readable(data), "[{'f4999':'YQ=='},{'m.f0':'YQ=='},null]");
}

#[tokio::test]
async fn keys_of_a_protobuf_map_cannot_collide() {
    let table = "
        map<int32, int32> f = 1; | null | {'f':{'-1':2}} | {'f':{'-1':2}}
        map<int32, int32> f = 1; | null | {'f':{'1':2,'1.0':3}} | !not of the map's type
        map<int32, int32> f = 1; | null | {'f':{'0':2,'-0':3}} | !not of the map's type";
    let wrap = |field: &str| format!("syntax = 'proto3'; message M {{ {field} }}");
    check_table(PROTOBUF, "PROTOBUF", table, wrap).await;
}

#[tokio::test]
async fn hexadecimal_text_is_no_decimal() {
    // `millrace_schema` accepts this notation only for more than 512 bytes.
    let zeros = "00".repeat(512);
    let table = format!("\n{{AVRO_DECIMAL,'scale':0}} | null | '0x{zeros}' | !a Connect decimal");
    check_table(AVRO, "AVRO", &table, str::to_owned).await;
}
