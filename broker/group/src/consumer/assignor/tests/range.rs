use super::{Group, topic};
use crate::consumer::assignor::Assignor;

fn range(topics: &str) -> Group {
    Group::new(Assignor::Range, topics)
}

#[test]
fn first_members_get_the_extra_partitions() {
    let group = range("t 8")
        .member("b", "t", "")
        .member("c", "t", "")
        .member("a", "t", "");
    group.check("b: t 3 4 5; c: t 6 7; a: t 0 1 2");
}

#[test]
fn topics_of_equal_size_are_copartitioned() {
    let group = range("t 5, u 5, v 2")
        .member("a", "t u v", "")
        .member("b", "t u v", "");
    group.check("a: t 0 1 2, u 0 1 2, v 0; b: t 3 4, u 3 4, v 1");
}

#[test]
fn new_topic_follows_the_existing_layout() {
    let group = range("t 4, u 4")
        .member("a", "t u", "t 2 3")
        .member("b", "t u", "t 0 1");
    group.check("a: t 2 3, u 2 3; b: t 0 1, u 0 1");
}

#[test]
fn each_topic_is_split_among_its_own_subscribers() {
    let group = range("t 4, u 4")
        .member("a", "t", "")
        .member("b", "t u", "");
    group.check("a: t 0 1; b: t 2 3, u 0 1 2 3");
}

#[test]
fn static_members_come_first_in_instance_id_order() {
    let group = range("t 3")
        .member("a", "t", "")
        .member("b", "t", "")
        .instance("z")
        .member("c", "t", "")
        .instance("y");
    group.check("a: t 2; b: t 1; c: t 0");
}

#[test]
fn returning_static_member_gets_its_old_range() {
    let before = range("t 6")
        .member("a", "t", "")
        .instance("1")
        .member("b", "t", "")
        .instance("2")
        .member("c", "t", "");
    let group = before.clone().assigned();
    let rejoined = group
        .clone()
        .without("a")
        .member("z", "t", "")
        .instance("1");
    rejoined.check("b: t 2 3; c: t 4 5; z: t 0 1");
    let rejoined = group.without("b").member("z", "t", "").instance("2");
    rejoined.check("a: t 0 1; c: t 4 5; z: t 2 3");
}

#[test]
fn replacement_member_gets_the_vacated_range() {
    let group = range("t 7")
        .member("b", "t", "")
        .member("c", "t", "")
        .member("d", "t", "")
        .assigned();
    let group = group.without("c").member("a", "t", "");
    group.check("b: t 0 1 2; d: t 5 6; a: t 3 4");
}

#[test]
fn new_member_is_inserted_in_the_middle() {
    let group = range("t 12")
        .member("b", "t", "")
        .member("c", "t", "")
        .assigned();
    group
        .member("a", "t", "")
        .check("b: t 0 1 2 3; c: t 8 9 10 11; a: t 4 5 6 7");
}

#[test]
fn extra_partition_stays_with_its_owner() {
    let group = range("t 5")
        .member("a", "t", "t 0 1")
        .member("b", "t", "t 2 3 4");
    group.check("a: t 0 1; b: t 2 3 4");
}

#[test]
fn more_members_than_partitions_leave_some_with_nothing() {
    let group = range("t 2")
        .member("a", "t", "")
        .member("b", "t", "t 0")
        .member("c", "t", "t 1");
    group.check("a:; b: t 0; c: t 1");
}

#[test]
fn unsubscribed_and_missing_partitions_are_dropped() {
    let group = range("t 2, u 1, w 0")
        .member("a", "t w", "t 1 5, u 0")
        .member("b", "u w", "t 0, v 1");
    group.check("a: t 0 1; b: u 0");
}

#[test]
fn new_members_get_rack_local_ranges() {
    let replicas = ["y", "y", "x", "x"];
    let group = Group::in_racks(
        Assignor::Range,
        [topic("t", &replicas), topic("u", &replicas)],
    );
    let group = group
        .member("a", "t u", "")
        .rack("x")
        .member("b", "t u", "")
        .rack("y");
    group.check("a: t 2 3, u 2 3; b: t 0 1, u 0 1");
}

#[test]
fn ranges_move_only_if_rack_matches_gained_exceed_half_the_moves() {
    let members = |racks: [&str; 4]| {
        let group = Group::in_racks(Assignor::Range, [topic("t", &racks)]);
        let group = group.member("a", "t", "t 0 1").rack("x");
        group.member("b", "t", "t 2 3").rack("y")
    };
    members(["xy", "y", "x", "xy"]).check("a: t 0 1; b: t 2 3");
    members(["y", "y", "x", "y"]).check("a: t 0 1; b: t 2 3");
    members(["y", "y", "x", "xy"]).check("a: t 2 3; b: t 0 1");
}
