//! Topic name validation and spelling suggestions.

use crate::suggest::similar_names;
use crate::topic_name::collision_key;
use crate::{table, topic_name};
use expect_test::{Expect, expect};

#[track_caller]
fn check(name: &str, expected: Expect) {
    let shown =
        topic_name::check(name).map_or_else(|error| error.to_string(), |()| "ok".to_owned());
    expected.assert_eq(&shown);
}

#[test]
fn valid_names_are_accepted() {
    check("quickstart-events", expect!["ok"]);
    check("__consumer_offsets", expect!["ok"]);
    check("a.b_C-9", expect!["ok"]);
    check("...", expect!["ok"]);
    check(&"a".repeat(249), expect!["ok"]);
}

#[test]
fn invalid_names_are_rejected() {
    check("", expect!["Invalid topic name: it must not be empty"]);
    check(
        ".",
        expect!["Invalid topic name '.': '.' and '..' are reserved"],
    );
    check(
        "..",
        expect!["Invalid topic name '..': '.' and '..' are reserved"],
    );
    check(
        "a b",
        expect!["Invalid topic name 'a b': use only ASCII letters, digits, '.', '_' and '-'"],
    );
    check(
        "ä",
        expect!["Invalid topic name 'ä': use only ASCII letters, digits, '.', '_' and '-'"],
    );
    let long = "a".repeat(250);
    let error = topic_name::check(&long).expect_err("it is too long");
    assert_eq!(
        error.to_string(),
        format!("Invalid topic name '{long}': it may have at most 249 characters")
    );
}

#[test]
fn a_dot_and_an_underscore_collide() {
    assert_eq!(collision_key("a.b_c"), "a_b_c");
}

#[test]
fn misspelled_name_gets_a_suggestion() {
    let suggest = |name: &str| similar_names(name, table::broker_settings().map(|row| row.name));
    assert_eq!(suggest("num.partition")[0], "num.partitions");
    assert_eq!(suggest("log.retnetion.ms")[0], "log.retention.ms");
    assert_eq!(suggest("LISTENERS"), Vec::<&str>::new());
    assert_eq!(suggest("frobnicate.the.whole.thing"), Vec::<&str>::new());
    assert_eq!(suggest(&"x".repeat(100_000)), Vec::<&str>::new());
}
