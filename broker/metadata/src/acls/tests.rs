#![allow(clippy::unwrap_used)]

use super::*;
use proptest::prelude::*;

fn acl(pattern_type: PatternType, name: &str, principal: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        pattern_type,
        name: name.to_owned(),
        principal: principal.to_owned(),
        host: WILDCARD.to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

fn names(acls: &Acls, pattern: PatternFilter, name: &str) -> Vec<String> {
    let filter = AclFilter {
        pattern,
        name: Some(name.to_owned()),
        ..AclFilter::default()
    };
    acls.matching(&filter)
        .map(|acl| format!("{} {}", acl.pattern_type, acl.name))
        .collect()
}

proptest! {
    #[test]
    fn index_finds_exactly_the_prefixes_of_a_name(
        prefixes in prop::collection::btree_set("[aéèb]{1,4}", 0..30),
        name in "[aéèb]{0,6}",
    ) {
        let acls: Acls = prefixes.iter().map(|it| acl(PatternType::Prefixed, it, "User:a")).collect();
        let expected = prefixes.iter().filter(|it| name.starts_with(*it)).count();
        prop_assert_eq!(acls.applying_to(ResourceType::Topic, &name).count(), expected);
    }
}

#[test]
fn match_filter_selects_the_acls_that_apply_to_a_name() {
    let literal = ["*", "orders", "or"].map(|name| acl(PatternType::Literal, name, "User:a"));
    let prefixed = ["or", "orders-"].map(|name| acl(PatternType::Prefixed, name, "User:a"));
    let acls: Acls = literal.into_iter().chain(prefixed).collect();
    assert_eq!(
        names(&acls, PatternFilter::Match, "orders"),
        ["Literal *", "Literal orders", "Prefixed or"]
    );
    assert_eq!(
        names(&acls, PatternFilter::Any, "or"),
        ["Literal or", "Prefixed or"]
    );
    assert_eq!(
        names(&acls, PatternFilter::Only(PatternType::Prefixed), "or"),
        ["Prefixed or"]
    );
}

#[test]
fn existing_acl_is_not_added_again() {
    let one = acl(PatternType::Literal, "t", "User:a");
    let mut acls = Acls::default();
    let change = acls.decide_create(vec![one.clone(), one.clone()]).unwrap();
    assert_eq!(change.added.len(), 1);
    acls.apply(&change).unwrap();
    assert_eq!(acls.decide_create(vec![one]), None);
}

#[test]
fn deleting_the_last_acl_removes_its_pattern() {
    let mut acls =
        Acls::from_iter(["User:a", "User:b"].map(|it| acl(PatternType::Literal, "t", it)));
    let (change, matches) = acls
        .decide_delete(&[AclFilter::default(), AclFilter::default()])
        .unwrap();
    assert_eq!(matches.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2]);
    acls.apply(&change.unwrap()).unwrap();
    assert!(acls.is_empty());
    assert_eq!(acls.applying_to(ResourceType::Topic, "t").count(), 0);
}

#[test]
fn record_with_an_unknown_code_is_a_fault() {
    let record = AclRecord {
        operation: 99,
        ..acl(PatternType::Literal, "t", "User:a").into()
    };
    assert!(record.to_acl().is_err());
}
