//! Tests of the mappings between Connect's types and those of Avro, Protobuf and JSON Schema.

use crate::fake_registry::FakeRegistry;
use crate::{AVRO, JSON_SCHEMA, LATEST, PROTOBUF, decode, parse, read, readable};
use millrace_connect::data::{Data, Schema, Type, Value};
use millrace_schema::framing;

const BIG_DECIMAL: &str = "{'type':'bytes','logicalType':'big-decimal'}";

/// Abbreviates a schema, as in `{a:Int32?}`.
fn outline(schema: &Schema) -> String {
    let member = |schema: &Schema| {
        format!(
            "{}:{}",
            schema.field.as_deref().unwrap_or("*"),
            outline(schema)
        )
    };
    let members = schema
        .fields
        .iter()
        .flatten()
        .chain(&schema.items)
        .chain(&schema.values);
    let members = Vec::from_iter(members.map(|schema| member(schema))).join(",");
    let name = schema
        .name
        .as_deref()
        .and_then(|name| name.rsplit('.').next());
    let text = match schema.kind {
        Type::Struct | Type::Map => format!("{{{members}}}"),
        Type::Array => format!("[{members}]"),
        kind => name.map_or(format!("{kind:?}"), str::to_owned),
    };
    text + if schema.optional { "?" } else { "" }
}

fn assert_data(data: Data, schema: &str, value: &str) {
    assert_eq!(outline(data.schema.as_ref().expect("a schema")), schema);
    assert_eq!(readable(data), value);
}

#[tokio::test]
async fn avro_record_of_plain_bytes_has_no_length_prefix() {
    let registry = FakeRegistry::start().await;
    let id = registry.add("t-value", "AVRO", "'bytes'", &[]);
    let mut converter = registry.converter(AVRO, "");
    let data = decode(&mut converter, framing::join(id, b"\x08abcd")).await;
    assert_eq!(data.expect("valid").value, Value::Bytes("\x08abcd".into()));
}

#[tokio::test]
async fn avro_big_decimal_is_read_as_a_decimal_and_written_back_unchanged() {
    let list = format!(
        "{{'type':'record','name':'L','fields':[{{'name':'n','type':{BIG_DECIMAL}}},\
         {{'name':'next','type':['null','L']}}]}}"
    );
    let cases: &[(&str, &[u8], &str)] = &[
        (BIG_DECIMAL, b"\x04\x0e\x0f\x04", "35.99"),
        (BIG_DECIMAL, b"\x02\xf6\x04", "-0.10"),
        (BIG_DECIMAL, b"\x02\x0c\x05", "12e3"),
        (
            &format!("['null',{BIG_DECIMAL}]"),
            b"\x02\x06\x02\x0c\x02",
            "1.2",
        ),
        (
            &format!("['string',{BIG_DECIMAL}]"),
            b"\x02\x06\x02\x0c\x02",
            "{'bytes':'1.2'}",
        ),
        (
            &list,
            b"\x06\x02\x0c\x02\x02\x06\x02\x0c\x04\0",
            "{'n':'1.2','next':{'n':'0.12','next':null}}",
        ),
    ];
    for (schema, payload, expected) in cases {
        let registry = FakeRegistry::start().await;
        let record = framing::join(registry.add("t-value", "AVRO", schema, &[]), payload);
        let mut converter = registry.converter(AVRO, LATEST);
        let data = decode(&mut converter, record.clone()).await.expect(schema);
        let written = converter.encode("t", &data).await.expect(schema);
        assert_eq!(written, Some(record.into()), "{schema}");
        assert_eq!(readable(data), *expected);
    }
}

#[tokio::test]
async fn avro_big_decimal_holds_only_decimals() {
    let registry = FakeRegistry::start().await;
    let id = registry.add("t-value", "AVRO", BIG_DECIMAL, &[]);
    let mut converter = registry.converter(AVRO, LATEST);
    let typed = |schema: &str, value| Data {
        schema: Some(parse(schema)),
        value: parse(value),
    };
    let cents = "{'type':'bytes','name':'org.apache.kafka.connect.data.Decimal',\
        'parameters':{'scale':'2'}}";
    let written = converter.encode("t", &typed(cents, "'Dg8='")).await;
    let expected = framing::join(id, b"\x04\x0e\x0f\x04");
    assert_eq!(written.expect("valid"), Some(expected.into()));
    // The plain bytes happen to be a valid big-decimal.
    for data in [
        typed("{'type':'string'}", "'35.99'"),
        typed("{'type':'bytes'}", "'AgwC'"),
    ] {
        let error = converter.encode("t", &data).await.expect_err("no decimal");
        assert!(error.to_string().contains("a Connect decimal"), "{error}");
    }
    let read = decode(&mut converter, framing::join(id, b"35.99")).await;
    assert!(read.is_err_and(|error| error.contains("big-decimal")));
}

#[tokio::test]
async fn avro_types_are_mapped() {
    let cents = "'logicalType':'decimal','precision':5,'scale':2";
    for (avro, json, schema, value) in [
        ("['null','float']", "0.1", "Float?", "0.1"),
        ("['string','null']", "null", "String?", "null"),
        ("'double'", "'NaN'", "Double", "NaN"),
        (
            "['null','int','string']",
            "'a'",
            "{int:Int32?,string:String?}?",
            "{'string':'a'}",
        ),
        (
            "{'type':'enum','name':'E','symbols':['A','B']}",
            "'B'",
            "String",
            "B",
        ),
        (
            "{'type':'map','values':'bytes'}",
            "{'k':'ÿ'}",
            "{*:Bytes}",
            "{'k':'/w=='}",
        ),
        (
            &format!("{{'type':'bytes',{cents}}}"),
            "'û'",
            "Decimal",
            "-0.05",
        ),
        (
            &format!("{{'type':'fixed','name':'F','size':2,{cents}}}"),
            "'09'",
            "Decimal",
            "123.45",
        ),
        (
            "{'type':'int','logicalType':'date'}",
            "1",
            "Date",
            "1970-01-02",
        ),
        (
            "{'type':'int','logicalType':'time-millis'}",
            "1",
            "Time",
            "00:00:00.001",
        ),
        (
            "{'type':'long','logicalType':'time-micros'}",
            "1",
            "MicroTime",
            "00:00:00.000001",
        ),
        (
            "{'type':'array','items':{'type':'long','logicalType':'timestamp-nanos'}}",
            "[1]",
            "[*:NanoTimestamp]",
            "['1970-01-01T00:00:00.000000001Z']",
        ),
        (
            "{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}",
            "'0000000000000000'",
            "Uuid",
            "30303030-3030-3030-3030-303030303030",
        ),
        ("{'type':'int','connect.type':'int16'}", "1", "Int16", "1"),
        (
            "{'type':'int','connect.name':'io.debezium.time.Date'}",
            "0",
            "Date",
            "1970-01-01",
        ),
        (
            "{'type':'record','name':'L','fields':[{'name':'next','type':['null','L']}]}",
            "{'next':{'next':null}}",
            "{next:{}?}",
            "{'next':{'next':null}}",
        ),
    ] {
        assert_data(
            read(AVRO, "AVRO", &[("t", avro)], json).await,
            schema,
            value,
        );
    }
}

#[tokio::test]
async fn protobuf_types_are_mapped() {
    let imports = "google/protobuf/timestamp google/protobuf/wrappers google/type/date \
        google/type/timeofday confluent/type/decimal";
    let imports = String::from_iter(
        imports
            .split(' ')
            .map(|file| format!("import '{file}.proto';")),
    );
    let largest = "{'f':'18446744073709551615'}";
    for (field, json, schema, value) in [
        ("int32", "{}", "Int32", "0"),
        ("optional string", "{}", "String?", "null"),
        ("uint32", "{'f':4294967295}", "Int64", "4294967295"),
        ("uint64", largest, "Decimal", "'18446744073709551615'"),
        ("repeated E", "{'f':['B',7]}", "[*:String]", "['B','7']"),
        (
            "map<int32, E>",
            "{'f':{'2':'A','1':'B'}}",
            "{*:String}",
            "{'1':'B','2':'A'}",
        ),
        ("M", "{'f':{}}", "{}?", "{'f':null}"),
        ("google.protobuf.Int64Value", "{'f':0}", "Int64?", "0"),
        ("google.protobuf.Int64Value", "{}", "Int64?", "null"),
        (
            "google.protobuf.Timestamp",
            "{'f':'1969-12-31T23:59:59.1234567Z'}",
            "MicroTimestamp?",
            "'1969-12-31T23:59:59.1234567Z'",
        ),
        (
            "google.type.Date",
            "{'f':{'year':1960,'month':2,'day':29}}",
            "Date?",
            "'1960-02-29'",
        ),
        (
            "google.type.TimeOfDay",
            "{'f':{'hours':1,'seconds':2}}",
            "MicroTime?",
            "'01:00:02'",
        ),
        (
            "confluent.type.Decimal",
            "{'f':{'value':'MDk=','scale':1}}",
            "{scale:Int32,value:Bytes}?",
            "'1234.5'",
        ),
    ] {
        let types = format!("message M {{ {field} f = 1; }} enum E {{ A = 0; B = 1; }}");
        let proto = format!("syntax = 'proto3'; {imports} {types}");
        let data = read(PROTOBUF, "PROTOBUF", &[("t", &proto)], json).await;
        assert_data(
            data,
            &format!("{{f:{schema}}}"),
            &format!("{{'f':{value}}}"),
        );
    }
}

#[tokio::test]
async fn json_schema_types_are_mapped() {
    for (text, json, schema) in [
        ("{'type':['null','integer']}", "null", "Int64?"),
        (
            "{'oneOf':[{'type':'null'},{'type':'number'}]}",
            "1.5",
            "Double?",
        ),
        ("{'type':['integer','string']}", "1", "{}?"),
        ("true", "[1]", "{}?"),
        (
            "{'type':'array','items':{'enum':['a']}}",
            "['a']",
            "[*:String]",
        ),
        (
            "{'type':'array','items':{'type':'string','format':'date'}}",
            "[]",
            "[*:Date]",
        ),
        (
            "{'type':'object','additionalProperties':{'type':'boolean'}}",
            "{}",
            "{*:Boolean}",
        ),
        ("{'properties':{'a':{'$ref':'#'}}}", "{'a':{}}", "{a:{}?}"),
        (
            "{'$ref':'#/definitions/a','definitions':{'a':{'type':'boolean'}}}",
            "true",
            "Boolean",
        ),
    ] {
        assert_data(
            read(JSON_SCHEMA, "JSON", &[("t", text)], json).await,
            schema,
            json,
        );
    }
}

#[tokio::test]
async fn indirect_references_are_resolved() {
    let avro = [
        "{'type':'record','name':'A','fields':[{'name':'a','type':'long'}]}",
        "{'type':'record','name':'B','fields':[{'name':'b','type':['null','A']}]}",
        "{'type':'record','name':'C','fields':[{'name':'c','type':['null','B']}]}",
    ];
    let protobuf = [
        "syntax = 'proto3'; message A { int64 a = 1; }",
        "syntax = 'proto3'; import 'A'; message B { A b = 1; }",
        "syntax = 'proto3'; import 'B'; message C { B c = 1; }",
    ];
    let json_schema = [
        "{'properties':{'a':{'type':'integer'}},'required':['a']}",
        "{'properties':{'b':{'$ref':'A'}}}",
        "{'properties':{'c':{'$ref':'B'}}}",
    ];
    for (class, format, texts) in [
        (AVRO, "AVRO", avro),
        (PROTOBUF, "PROTOBUF", protobuf),
        (JSON_SCHEMA, "JSON", json_schema),
    ] {
        let schemas = Vec::from_iter(["A", "B", "C"].into_iter().zip(texts));
        let json = "{'c':{'b':{'a':1}}}";
        assert_data(
            read(class, format, &schemas, json).await,
            "{c:{b:{a:Int64}?}?}",
            json,
        );
    }
}

#[tokio::test]
async fn schema_that_doubles_at_each_level_is_not_expanded_in_full() {
    let mut proto = "syntax = 'proto3'; message M0 { M1 a = 1; M1 b = 2; }".to_owned();
    for level in 1..30 {
        proto += &format!("message M{level} {{ M{0} a = 1; M{0} b = 2; }}", level + 1);
    }
    let data = read(
        PROTOBUF,
        "PROTOBUF",
        &[("t", &(proto + "message M30 {}"))],
        "{}",
    )
    .await;
    assert!(outline(&data.schema.expect("a schema")).len() < 100_000);
}

#[tokio::test]
async fn struct_survives_a_round_trip_in_every_format() {
    let connect = "'name':'org.apache.kafka.connect.data";
    let schema = format!(
        "{{'type':'struct','fields':[{{'field':'id','type':'int16'}},\
         {{'field':'note','type':'string','optional':true}},\
         {{'field':'raw','type':'bytes','optional':true}},\
         {{'field':'price','type':'bytes',{connect}.Decimal','parameters':{{'scale':'2'}}}},\
         {{'field':'day','type':'int32',{connect}.Date'}},\
         {{'field':'time','type':'int32',{connect}.Time'}},\
         {{'field':'at','type':'int64','optional':true,{connect}.Timestamp'}},\
         {{'field':'sizes','type':'map','values':{{'type':'double'}}}},\
         {{'field':'lines','type':'array',\
           'items':{{'type':'struct','fields':[{{'field':'ok','type':'boolean'}}]}}}}]}}"
    );
    let data = Data {
        schema: Some(parse(&schema)),
        value: parse(
            "{'id':7,'note':null,'raw':'/wA=','price':'MDk=','day':-1,'time':3723004,'at':-1,\
             'sizes':{'a':1.5},'lines':[{'ok':true}]}",
        ),
    };
    for class in [AVRO, PROTOBUF, JSON_SCHEMA] {
        let registry = FakeRegistry::start().await;
        let mut converter = registry.converter(class, "");
        let bytes = converter.encode("orders", &data).await.expect(class);
        assert_eq!(converter.encode("orders", &data).await.expect(class), bytes);
        assert_eq!(registry.state.lock().requests.len(), 1);
        assert_eq!(registry.state.lock().schemas[0].0, "orders-value");
        let read = decode(&mut converter, bytes.expect("not null"))
            .await
            .expect(class);
        assert_eq!(readable(read), readable(data.clone()), "{class}");
        assert_eq!(
            converter
                .encode("orders", &Data::default())
                .await
                .expect(class),
            None
        );
    }
}

#[tokio::test]
async fn data_is_adapted_to_the_latest_version_or_rejected() {
    let typed = |schema: &str, value| Data {
        schema: Some(parse(schema)),
        value,
    };
    let millis = "{'type':'int64','name':'org.apache.kafka.connect.data.Timestamp'}";
    let millis = typed(millis, Value::Integer(1));
    let text = typed("{'type':'string'}", parse("'é'"));
    let bytes = typed("{'type':'bytes'}", Value::Bytes("é".into()));
    let object = Data::schemaless(parse("{'a':1}"));
    let micros = "['null',{'type':'long','logicalType':'timestamp-micros'}]";
    let cents = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}";
    let record = "{'type':'record','name':'R','fields':[{'name':'a','type':'long'},\
        {'name':'b','type':'string','default':'x'}]}";
    let message = |field: &str| format!("syntax = 'proto3'; message M {{ {field} = 1; }}");
    for (class, format, latest, data, expected) in [
        (
            AVRO,
            "AVRO",
            micros,
            &millis,
            Ok("1970-01-01T00:00:00.001Z"),
        ),
        (AVRO, "AVRO", record, &object, Ok("{'a':1,'b':'x'}")),
        (AVRO, "AVRO", "['null','bytes']", &text, Ok("é")),
        (AVRO, "AVRO", "['null','string']", &bytes, Ok("é")),
        (
            AVRO,
            "AVRO",
            "['string','bytes']",
            &bytes,
            Ok("{'bytes':'w6k='}"),
        ),
        (AVRO, "AVRO", cents, &text, Err("decimal with the scale 2")),
        (
            AVRO,
            "AVRO",
            &format!("['null',{cents}]"),
            &text,
            Err("decimal with the scale 2"),
        ),
        (AVRO, "AVRO", record, &text, Err("expected record R")),
        (
            PROTOBUF,
            "PROTOBUF",
            &message("int32 a"),
            &object,
            Ok("{'a':1}"),
        ),
        (
            PROTOBUF,
            "PROTOBUF",
            &message("bytes a"),
            &text,
            Ok("{'a':'w6k='}"),
        ),
        (
            PROTOBUF,
            "PROTOBUF",
            &message("string a"),
            &bytes,
            Ok("{'a':'é'}"),
        ),
        (
            PROTOBUF,
            "PROTOBUF",
            &message("int32 b"),
            &object,
            Err("'a'"),
        ),
        (
            JSON_SCHEMA,
            "JSON",
            "{'required':['a']}",
            &object,
            Ok("{'a':1}"),
        ),
        (
            JSON_SCHEMA,
            "JSON",
            "{'required':['missing']}",
            &object,
            Err("missing"),
        ),
    ] {
        let registry = FakeRegistry::start().await;
        registry.add("t-value", format, latest, &[]);
        let mut converter = registry.converter(class, LATEST);
        match (converter.encode("t", data).await, expected) {
            (Ok(Some(bytes)), Ok(expected)) => {
                assert_eq!(
                    readable(decode(&mut converter, bytes).await.expect(latest)),
                    expected
                );
            }
            (Err(error), Err(expected)) => assert!(error.to_string().contains(expected), "{error}"),
            (other, _) => panic!("{latest}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn field_is_written_by_its_name_even_if_that_is_another_fields_json_name() {
    let registry = FakeRegistry::start().await;
    let proto = "syntax = 'proto3'; message M { string name = 1 [json_name = 'title'];
        string title = 2 [json_name = 'heading']; }";
    let id = registry.add("t-value", "PROTOBUF", proto, &[]);
    let data = Data::schemaless(parse("{'name':'n','title':'t'}"));
    let encoded = registry
        .converter(PROTOBUF, LATEST)
        .encode("t", &data)
        .await;
    let expected = millrace_schema::framing::join(id, &[0, 10, 1, b'n', 18, 1, b't']);
    assert_eq!(encoded.expect("valid"), Some(expected.into()));
}
