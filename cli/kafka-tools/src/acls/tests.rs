//! Tests of the ACLs that the options of `kafka-acls` select, and of its output.

use super::*;
use crate::args::tests::{parse_line, summary};
use expect_test::{Expect, expect};

fn changes(line: &str) -> Result<AclsByResource, Failure> {
    let args = parse_line(line)?;
    options::validate(&args)?;
    selection::changes(&args)
}

#[track_caller]
fn check(line: &str, expected: Expect) {
    let mut text = String::new();
    for (pattern, entries) in changes(line).expect("valid options") {
        text += &format!(
            "{} {} {}\n",
            pattern.pattern_type, pattern.resource_type, pattern.name
        );
        for AclEntry {
            principal,
            host,
            operation,
            permission,
        } in entries
        {
            text += &format!("  {permission} {principal} {host} {operation}\n");
        }
    }
    expected.assert_eq(&text);
}

#[test]
fn roles_expand_to_their_operations() {
    check(
        "--add --allow-principal User:a --producer --consumer --idempotent --topic t --group g \
         --transactional-id x --resource-pattern-type prefixed",
        expect![[r#"
            PREFIXED TOPIC t
              ALLOW User:a * READ
              ALLOW User:a * WRITE
              ALLOW User:a * CREATE
              ALLOW User:a * DESCRIBE
            PREFIXED GROUP g
              ALLOW User:a * READ
            LITERAL CLUSTER kafka-cluster
              ALLOW User:a * IDEMPOTENT_WRITE
            PREFIXED TRANSACTIONAL_ID x
              ALLOW User:a * WRITE
              ALLOW User:a * DESCRIBE
        "#]],
    );
}

#[test]
fn hosts_apply_only_to_their_own_principals() {
    check(
        "--add --topic t --allow-principal User:* --deny-principal User:b --deny-host ::1 \
         --deny-host 10.0.0.1 --operation read --operation DescribeConfigs",
        expect![[r#"
            LITERAL TOPIC t
              ALLOW User:* * READ
              ALLOW User:* * DESCRIBE_CONFIGS
              DENY User:b 10.0.0.1 READ
              DENY User:b 10.0.0.1 DESCRIBE_CONFIGS
              DENY User:b ::1 READ
              DENY User:b ::1 DESCRIBE_CONFIGS
        "#]],
    );
}

#[test]
fn role_removes_nothing_from_a_resource_that_it_does_not_use() {
    check(
        "--remove --producer --allow-principal User:a --topic t --group g --cluster",
        expect![[r#"
            LITERAL TOPIC t
              ALLOW User:a * WRITE
              ALLOW User:a * CREATE
              ALLOW User:a * DESCRIBE
        "#]],
    );
}

#[test]
fn invalid_options_are_rejected() {
    for (line, expected) in [
        ("--add --list", "'--add' cannot be used with '--list'"),
        ("--add --topic t", "--add needs --allow-principal"),
        ("--remove --allow-principal User:a", "no resource selected"),
        (
            "--remove --topic t --principal User:a",
            "'--remove' cannot be used with '--principal",
        ),
        ("--remove --topic t --allow-principal a", "such as User:a"),
        (
            "--remove --group g --operation Write",
            "a GROUP resource supports Read,",
        ),
        ("--remove --topic t --operation Any", "invalid value 'Any'"),
        (
            "--add --topic t --resource-pattern-type match",
            "literal or prefixed",
        ),
        ("--add --consumer --topic t", "not provided: --group"),
        (
            "--add --producer --topic t --operation Read",
            "'--producer' cannot be used with '--operation",
        ),
    ] {
        let message = summary(changes(line).expect_err(line));
        assert!(message.contains(expected), "{line}: {message}");
    }
}

#[test]
fn host_without_its_principal_is_rejected() {
    let args = parse_line("--add --topic t --allow-principal User:a --deny-host ::1");
    let error = options::validate(&args.expect("options")).map_err(summary);
    assert_eq!(error, Err("--deny-host needs --deny-principal".to_owned()));
}

#[test]
fn only_y_confirms_a_removal() {
    let reply = |text: &str| confirm("?", &mut text.as_bytes(), &mut Vec::new()).ok();
    assert_eq!(
        ["y\n", "Y", "n\n", "\n", ""].map(reply),
        [Some(true), Some(true), Some(false), Some(false), None]
    );
}

#[test]
fn listing_has_the_format_of_kafka() {
    let changes = changes("--add --cluster --allow-principal User:a").expect("valid options");
    let (pattern, mut entries) = changes.into_iter().next().expect("the cluster");
    let entry = entries.pop_first().expect("one entry");
    let mut out = Vec::new();
    print_acls(&[AclBinding { pattern, entry }], &mut out).expect("written");
    assert_eq!(
        String::from_utf8_lossy(&out),
        "Current ACLs for resource `ResourcePattern(resourceType=CLUSTER, name=kafka-cluster, \
         patternType=LITERAL)`:\n\t(principal=User:a, host=*, operation=ALL, \
         permissionType=ALLOW)\n\n"
    );
}
