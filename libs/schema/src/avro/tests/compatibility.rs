//! Tests of Avro's schema resolution, which check the rule and the path of each incompatibility.

use super::*;

fn verdict(reader: &str, writer: &str) -> String {
    let problems = parse(reader).check_reads(&parse(writer));
    let problems = problems
        .iter()
        .map(|problem| format!("{} {}", problem.rule, problem.path));
    Vec::from_iter(problems).join(", ")
}

#[test]
fn only_the_specified_promotions_are_allowed() {
    let promotions = "int>long int>float int>double long>float long>double float>double \
        string>bytes bytes>string";
    let primitives = "null boolean int long float double bytes string".split(' ');
    for reader in primitives.clone() {
        for writer in primitives.clone() {
            let is_allowed = reader == writer || promotions.contains(&format!("{writer}>{reader}"));
            let verdict = verdict(&format!("'{reader}'"), &format!("'{writer}'"));
            assert_eq!(verdict.is_empty(), is_allowed, "{writer} to {reader}");
        }
    }
}

#[test]
fn each_rule_is_reported_with_its_field() {
    let symbols = |rest: &str| wrap(&format!("{{'type':'enum','name':'E','symbols':{rest}}}"));
    let fixed = |rest: &str| format!("{{'type':'fixed','name':{rest}}}");
    let list = |item: &str| {
        record(
            "L",
            &[field("next", "['null','L']"), field("v", item)].join(","),
        )
    };
    let renamed = record("R", &field("g", "'int','aliases':['f']"));
    let both = record("R", &[field("f", "'int'"), field("g", "'int'")].join(","));
    let cases: &[(&str, &str, &str)] = &[
        (&record("R", ""), &wrap("'int'"), ""),
        (&wrap("'int','default':0"), &record("R", ""), ""),
        (
            &wrap("'int'"),
            &record("R", ""),
            "READER_FIELD_MISSING_DEFAULT_VALUE R.f",
        ),
        (&renamed, &wrap("'int'"), ""),
        (
            &wrap("'int'"),
            &renamed,
            "READER_FIELD_MISSING_DEFAULT_VALUE R.f",
        ),
        (&renamed, &both, "AMBIGUOUS_FIELD_ALIAS R.g"),
        (&record("a.R", ""), &record("b.R", ""), ""),
        (&record("R", ""), &record("S", ""), "NAME_MISMATCH R"),
        (
            &fixed("'a.F','size':1,'aliases':['G']"),
            &fixed("'a.G','size':1"),
            "",
        ),
        (
            &fixed("'a.F','size':1,'aliases':['G']"),
            &fixed("'b.G','size':1"),
            "NAME_MISMATCH F",
        ),
        (
            &fixed("'F','size':1"),
            &fixed("'F','size':2"),
            "FIXED_SIZE_MISMATCH F",
        ),
        (&symbols("['B','A']"), &symbols("['A']"), ""),
        (
            &symbols("['A']"),
            &symbols("['A','B']"),
            "MISSING_ENUM_SYMBOLS R.f",
        ),
        (&symbols("['A'],'default':'A'"), &symbols("['A','B']"), ""),
        ("['null','long']", "'int'", ""),
        ("'double'", "['int','float']", ""),
        ("'int'", "[]", ""),
        (&wrap("'int'"), &wrap("['null','int']"), "TYPE_MISMATCH R.f"),
        (
            &wrap("['null','int']"),
            &wrap("['int','string']"),
            "MISSING_UNION_BRANCH R.f",
        ),
        (
            &format!("[{},{}]", fixed("'a.F','size':1"), fixed("'b.F','size':2")),
            &fixed("'F','size':2"),
            "",
        ),
        (
            "{'type':'array','items':'long'}",
            "{'type':'array','items':'int'}",
            "",
        ),
        (
            "{'type':'map','values':'int'}",
            "{'type':'map','values':'long'}",
            "TYPE_MISMATCH map",
        ),
        (
            "{'type':'int','logicalType':'date'}",
            "{'type':'int','logicalType':'time-millis'}",
            "",
        ),
        (&list("'long'"), &list("'int'"), ""),
        (
            &wrap(&list("'int'")),
            &wrap(&list("'long'")),
            "TYPE_MISMATCH R.f.v",
        ),
    ];
    for (reader, writer, expected) in cases {
        assert_eq!(
            verdict(reader, writer),
            *expected,
            "{reader} reads {writer}"
        );
    }
}

#[test]
fn long_chain_of_shared_types_is_compared_without_recursion() {
    let reader = doubling_records(1500, "");
    assert_eq!(verdict(&reader, &reader), "");
    let stricter = reader.replacen("'fields':[]", "'fields':[{'name':'x','type':'int'}]", 1);
    assert_eq!(
        verdict(&stricter, &reader),
        "READER_FIELD_MISSING_DEFAULT_VALUE union.x"
    );
}

#[test]
fn quadratic_number_of_pairs_is_bounded() {
    let types = Vec::from_iter((0..1000).map(|index| record(&format!("n{index}.R"), "")));
    let union = format!("[{}]", types.join(","));
    assert_eq!(verdict(&union, &union), "SCHEMA_TOO_COMPLEX union");
}
