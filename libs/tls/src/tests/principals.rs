//! Subjects and mapping rules. The expected values come from Java and Apache Kafka.

use crate::test_util::certificate;
use crate::{PrincipalMappingRules, subject_name};

#[test]
fn subject_is_printed_as_java_prints_it() {
    let subject = subject_name(&certificate(include_str!("fixtures/subject.pem")));
    let expected = include_str!("fixtures/subject.txt").trim_end_matches('\n');
    assert_eq!(subject.as_deref(), Some(expected));
    assert_eq!(subject_name(&b"garbage".to_vec().into()), None);
}

#[test]
fn rules_map_subjects_as_kafka_does() {
    for case in include_str!("fixtures/mapping.tsv").lines() {
        let [rules, subject, expected] = case.split('\t').collect::<Vec<_>>()[..] else {
            panic!("expected three columns: {case}");
        };
        let name = match PrincipalMappingRules::parse(rules) {
            Ok(rules) => rules.apply(subject).unwrap_or("(no match)".to_owned()),
            Err(_) => "(invalid)".to_owned(),
        };
        assert_eq!(name, expected, "{rules}");
    }
}

#[test]
fn unsupported_or_malformed_rules_are_rejected() {
    for (rules, expected) in [
        (
            "DEFAULT,RULE:(?!a).*/b/",
            "rule 2 is invalid: pattern (?!a).*: look-around",
        ),
        ("RULE:a*+/b/", "possessive"),
        ("RULE:a/$/", "must refer to a group"),
        ("RULE:a/b", "expected DEFAULT or RULE:"),
        ("default", "expected DEFAULT or RULE:"),
    ] {
        let error = PrincipalMappingRules::parse(rules).expect_err(rules);
        assert!(error.contains(expected), "{error}");
    }
}
