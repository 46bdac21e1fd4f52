//! Classic groups.

use super::harness::check;
use expect_test::expect;

#[test]
fn members_that_start_together_get_one_generation() {
    check(
        "
        join g a range,sticky
        advance 2000
        join g b sticky,range
        join g c range
        advance 1000
        advance 3000
        sync g a 1 a=0 b=1 c=2
        sync g b 1
        sync g c 1
        heartbeat g b 1
        ",
        expect![[r#"
            > join g a range,sticky
            > advance 2000
            > join g b sticky,range
            > join g c range
            > advance 1000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range, c c:range]
              b joins: b is in generation 1 range leader a []
              c joins: c is in generation 1 range leader a []
            > sync g a 1 a=0 b=1 c=2
              + group g generation 1 range leader a [a=0 b=1 c=2]
              a syncs: assigned "0"
            > sync g b 1
              b syncs: assigned "1"
            > sync g c 1
              c syncs: assigned "2"
            > heartbeat g b 1
              ok
        "#]],
    );
}

#[test]
fn a_follower_that_syncs_first_waits_for_the_leader() {
    check(
        "
        join g a range
        join g b range
        advance 3000
        advance 3000
        sync g b 1
        sync g a 1 a=0 b=1
        ",
        expect![[r#"
            > join g a range
            > join g b range
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range]
              b joins: b is in generation 1 range leader a []
            > sync g b 1
            > sync g a 1 a=0 b=1
              + group g generation 1 range leader a [a=0 b=1]
              a syncs: assigned "0"
              b syncs: assigned "1"
        "#]],
    );
}

#[test]
fn new_member_triggers_a_rebalance() {
    check(
        "
        join g a range
        advance 3000
        sync g a 1 a=all
        join g b range
        heartbeat g a 1
        join g a range id=a
        heartbeat g a 1
        sync g a 2 a=0 b=1
        sync g b 2
        ",
        expect![[r#"
            > join g a range
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > sync g a 1 a=all
              + group g generation 1 range leader a [a=all]
              a syncs: assigned "all"
            > join g b range
            > heartbeat g a 1
              RebalanceInProgress
            > join g a range id=a
              a joins: a is in generation 2 range leader a [a a:range, b b:range]
              b joins: b is in generation 2 range leader a []
            > heartbeat g a 1
              IllegalGeneration
            > sync g a 2 a=0 b=1
              + group g generation 2 range leader a [a=0 b=1]
              a syncs: assigned "0"
            > sync g b 2
              b syncs: assigned "1"
        "#]],
    );
}

#[test]
fn new_client_gets_member_id_required_first() {
    check(
        "
        join g a range v=4
        join g a range v=4 id=a
        join g b range v=4
        advance 3000
        advance 3000
        advance 3000
        advance 1000
        ",
        expect![[r#"
            > join g a range v=4
              a joins: MemberIdRequired, id "a"
            > join g a range v=4 id=a
            > join g b range v=4
              b joins: MemberIdRequired, id "b"
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > advance 3000
            > advance 3000
            > advance 1000
        "#]],
    );
}

#[test]
fn session_expiry_removes_the_member_and_rebalances() {
    check(
        "
        join g a range
        join g b range
        advance 3000
        advance 3000
        sync g a 1 a=0 b=1
        sync g b 1
        advance 9000
        heartbeat g a 1
        advance 1000
        heartbeat g a 1
        heartbeat g b 1
        join g a range id=a
        sync g a 2 a=all
        ",
        expect![[r#"
            > join g a range
            > join g b range
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range]
              b joins: b is in generation 1 range leader a []
            > sync g a 1 a=0 b=1
              + group g generation 1 range leader a [a=0 b=1]
              a syncs: assigned "0"
            > sync g b 1
              b syncs: assigned "1"
            > advance 9000
            > heartbeat g a 1
              ok
            > advance 1000
            > heartbeat g a 1
              RebalanceInProgress
            > heartbeat g b 1
              UnknownMemberId
            > join g a range id=a
              a joins: a is in generation 2 range leader a [a a:range]
            > sync g a 2 a=all
              + group g generation 2 range leader a [a=all]
              a syncs: assigned "all"
        "#]],
    );
}

#[test]
fn member_that_does_not_rejoin_in_time_is_removed() {
    check(
        "
        join g a range rebalance=20000 session=100000
        join g b range rebalance=20000 session=100000
        advance 3000
        advance 3000
        sync g a 1 a=0 b=1
        sync g b 1
        join g a range id=a rebalance=20000 session=100000
        advance 20000
        heartbeat g b 1
        ",
        expect![[r#"
            > join g a range rebalance=20000 session=100000
            > join g b range rebalance=20000 session=100000
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range]
              b joins: b is in generation 1 range leader a []
            > sync g a 1 a=0 b=1
              + group g generation 1 range leader a [a=0 b=1]
              a syncs: assigned "0"
            > sync g b 1
              b syncs: assigned "1"
            > join g a range id=a rebalance=20000 session=100000
            > advance 20000
              a joins: a is in generation 2 range leader a [a a:range]
            > heartbeat g b 1
              UnknownMemberId
        "#]],
    );
}

#[test]
fn member_that_never_syncs_is_removed() {
    check(
        "
        join g a range rebalance=20000 session=100000
        join g b range rebalance=20000 session=100000
        advance 3000
        advance 3000
        sync g a 1 a=0 b=1
        advance 20000
        heartbeat g b 1
        heartbeat g a 1
        ",
        expect![[r#"
            > join g a range rebalance=20000 session=100000
            > join g b range rebalance=20000 session=100000
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range]
              b joins: b is in generation 1 range leader a []
            > sync g a 1 a=0 b=1
              + group g generation 1 range leader a [a=0 b=1]
              a syncs: assigned "0"
            > advance 20000
            > heartbeat g b 1
              UnknownMemberId
            > heartbeat g a 1
              RebalanceInProgress
        "#]],
    );
}

#[test]
fn the_last_member_leaves_an_empty_group() {
    check(
        "
        join g a range
        advance 3000
        sync g a 1 a=all
        leave g a
        leave g a
        heartbeat g a 1
        delete g
        delete g
        ",
        expect![[r#"
            > join g a range
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > sync g a 1 a=all
              + group g generation 1 range leader a [a=all]
              a syncs: assigned "all"
            > leave g a
              ok
              + group g generation 2 - leader - []
            > leave g a
              UnknownMemberId
            > heartbeat g a 1
              UnknownMemberId
            > delete g
              ok
              + group g deleted
            > delete g
              GroupIdNotFound
        "#]],
    );
}

#[test]
fn static_member_rejoins_without_a_rebalance() {
    check(
        "
        join g a range instance=i
        join g b range
        advance 3000
        advance 3000
        sync g a 1 instance=i a=0 b=1
        sync g b 1
        join g a2 range instance=i v=9
        heartbeat g a 1 instance=i
        sync g a 1 instance=i
        heartbeat g b 1
        ",
        expect![[r#"
            > join g a range instance=i
            > join g b range
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range]
              b joins: b is in generation 1 range leader a []
            > sync g a 1 instance=i a=0 b=1
              + group g generation 1 range leader a [a=0 b=1]
              a syncs: assigned "0"
            > sync g b 1
              b syncs: assigned "1"
            > join g a2 range instance=i v=9
              + group g generation 1 range leader a2 [a2=0 b=1]
              a2 joins: a2 is in generation 1 range leader a2, skips assignment [a2 a2:range, b b:range]
            > heartbeat g a 1 instance=i
              FencedInstanceId
            > sync g a 1 instance=i
              a syncs: FencedInstanceId
            > heartbeat g b 1
              ok
        "#]],
    );
}

#[test]
fn static_member_with_zero_rebalance_timeout_is_waited_for() {
    check(
        "
        join g s range instance=i rebalance=0
        join g d range
        advance 3000
        advance 3000
        sync g s 1 instance=i s=0 d=1
        sync g d 1
        leave g d
        advance 5
        join g s2 range instance=i rebalance=0
        advance 1000
        ",
        expect![[r#"
            > join g s range instance=i rebalance=0
            > join g d range
            > advance 3000
              d joins: d is in generation 1 range leader s []
              s joins: s is in generation 1 range leader s [d d:range, s s:range]
            > advance 3000
            > sync g s 1 instance=i s=0 d=1
              + group g generation 1 range leader s [d=1 s=0]
              s syncs: assigned "0"
            > sync g d 1
              d syncs: assigned "1"
            > leave g d
              ok
            > advance 5
            > join g s2 range instance=i rebalance=0
              s2 joins: s2 is in generation 2 range leader s2 [s2 s2:range]
            > advance 1000
              + group g generation 3 - leader - []
        "#]],
    );
}

#[test]
fn unchanged_static_leader_skips_the_assignment() {
    check(
        "
        join g a range instance=i
        advance 3000
        sync g a 1 instance=i a=all
        join g a range instance=i v=9
        join g a range instance=i v=5
        ",
        expect![[r#"
            > join g a range instance=i
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > sync g a 1 instance=i a=all
              + group g generation 1 range leader a [a=all]
              a syncs: assigned "all"
            > join g a range instance=i v=9
              + group g generation 1 range leader a [a=all]
              a joins: a is in generation 1 range leader a, skips assignment [a a:range]
            > join g a range instance=i v=5
              + group g generation 1 range leader a [a=all]
              a joins: a is in generation 1 range leader a []
        "#]],
    );
}

#[test]
fn static_member_leaves_by_instance_id() {
    check(
        "
        join g a range instance=i
        advance 3000
        sync g a 1 a=all instance=i
        leave g instance=other
        leave g instance=i
        ",
        expect![[r#"
            > join g a range instance=i
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > sync g a 1 a=all instance=i
              + group g generation 1 range leader a [a=all]
              a syncs: assigned "all"
            > leave g instance=other
              UnknownMemberId
            > leave g instance=i
              ok
              + group g generation 2 - leader - []
        "#]],
    );
}

#[test]
fn most_preferred_common_protocol_is_selected() {
    check(
        "
        join g a range,sticky
        join g b sticky,range
        join g c sticky,range,other
        advance 3000
        advance 3000
        ",
        expect![[r#"
            > join g a range,sticky
            > join g b sticky,range
            > join g c sticky,range,other
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 sticky leader a [a a:sticky, b b:sticky, c c:sticky]
              b joins: b is in generation 1 sticky leader a []
              c joins: c is in generation 1 sticky leader a []
        "#]],
    );
}

#[test]
fn member_without_a_common_protocol_is_rejected() {
    check(
        "
        join g a range
        advance 3000
        sync g a 1 a=all
        join g b sticky
        join g b range type=connect
        ",
        expect![[r#"
            > join g a range
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > sync g a 1 a=all
              + group g generation 1 range leader a [a=all]
              a syncs: assigned "all"
            > join g b sticky
              b joins: InconsistentGroupProtocol, id ""
            > join g b range type=connect
              b joins: InconsistentGroupProtocol, id ""
        "#]],
    );
}

#[test]
fn full_group_rejects_new_members() {
    check(
        "
        join g a range
        join g b range
        join g c range
        join g d range
        advance 3000
        advance 3000
        ",
        expect![[r#"
            > join g a range
            > join g b range
            > join g c range
            > join g d range
              d joins: GroupMaxSizeReached, id ""
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range, c c:range]
              b joins: b is in generation 1 range leader a []
              c joins: c is in generation 1 range leader a []
        "#]],
    );
}

#[test]
fn invalid_member_generation_or_timeout_is_rejected() {
    check(
        "
        join g a range session=5999
        join g a range id=a
        sync g a 1
        heartbeat g a 1
        join g a range
        advance 3000
        sync g b 1
        sync g a 2
        heartbeat g a 2
        join g x range id=x
        ",
        expect![[r#"
            > join g a range session=5999
              a joins: InvalidSessionTimeout, id ""
            > join g a range id=a
              a joins: UnknownMemberId, id "a"
            > sync g a 1
              a syncs: UnknownMemberId
            > heartbeat g a 1
              UnknownMemberId
            > join g a range
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > sync g b 1
              b syncs: UnknownMemberId
            > sync g a 2
              a syncs: IllegalGeneration
            > heartbeat g a 2
              IllegalGeneration
            > join g x range id=x
              x joins: UnknownMemberId, id "x"
        "#]],
    );
}

#[test]
fn new_rebalance_fails_pending_syncs() {
    check(
        "
        join g a range
        join g b range
        advance 3000
        advance 3000
        sync g b 1
        join g c range
        sync g a 1 a=0 b=1
        join g a range id=a
        join g b range id=b
        sync g c 2
        sync g b 2
        sync g a 2 a=0 b=1 c=2
        ",
        expect![[r#"
            > join g a range
            > join g b range
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range, b b:range]
              b joins: b is in generation 1 range leader a []
            > sync g b 1
            > join g c range
              b syncs: RebalanceInProgress
            > sync g a 1 a=0 b=1
              a syncs: RebalanceInProgress
            > join g a range id=a
            > join g b range id=b
              a joins: a is in generation 2 range leader a [a a:range, b b:range, c c:range]
              b joins: b is in generation 2 range leader a []
              c joins: c is in generation 2 range leader a []
            > sync g c 2
            > sync g b 2
            > sync g a 2 a=0 b=1 c=2
              + group g generation 2 range leader a [a=0 b=1 c=2]
              a syncs: assigned "0"
              b syncs: assigned "1"
              c syncs: assigned "2"
        "#]],
    );
}

#[test]
fn repeated_request_completes_the_earlier_one() {
    check(
        "
        join g a range
        advance 3000
        sync g a 1 a=all
        join g b range
        join g a range id=a
        join g b range id=b
        sync g b 2
        sync g b 2
        sync g a 2 a=0 b=1
        sync g b 2
        ",
        expect![[r#"
            > join g a range
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > sync g a 1 a=all
              + group g generation 1 range leader a [a=all]
              a syncs: assigned "all"
            > join g b range
            > join g a range id=a
              a joins: a is in generation 2 range leader a [a a:range, b b:range]
              b joins: b is in generation 2 range leader a []
            > join g b range id=b
              b joins: b is in generation 2 range leader a []
            > sync g b 2
            > sync g b 2
              b syncs: RebalanceInProgress
            > sync g a 2 a=0 b=1
              + group g generation 2 range leader a [a=0 b=1]
              a syncs: assigned "0"
              b syncs: assigned "1"
            > sync g b 2
              b syncs: assigned "1"
        "#]],
    );
}
