//! Consumer groups (KIP-848).

use super::harness::{Harness, check};
use expect_test::expect;

#[test]
fn single_member_gets_all_partitions() {
    check(
        "
        topics t=3
        beat g a 0 topics=t
        beat g a 2
        members g
        ",
        expect![[r#"
            > topics t=3
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1,2]
              + member a metadata
              + group g epoch 2
              + target of a: Some(3)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 3, revoking 0
            > beat g a 2
              a is in epoch 2
            > members g
              Stable 2/2 uniform (a 2: [t/0,1,2])
        "#]],
    );
}

#[test]
fn partitions_are_reassigned_only_after_revocation() {
    check(
        "
        topics t=4
        beat g a 0 topics=t
        advance 1000
        beat g b 0 topics=t
        members g
        beat g b 3
        beat g a 2
        beat g b 3
        beat g a 2 owns=t/0,t/1,t/2,t/3
        beat g a 2 owns=t/0,t/1
        beat g b 3
        members g
        ",
        expect![[r#"
            > topics t=4
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1,2,3]
              + member a metadata
              + group g epoch 2
              + target of a: Some(4)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 4, revoking 0
            > advance 1000
            > beat g b 0 topics=t
              b is in epoch 3, assigned [], next heartbeat in 500 ms
              + member b metadata
              + group g epoch 3
              + target of a: Some(2)
              + target of b: Some(2)
              + target assignment epoch Some(3)
              + current assignment of b: epoch 3, previous 0, state 2, assigned 0, revoking 0
            > members g
              Reconciling 3/3 uniform (a 2: [t/0,1,2,3] target [t/0,1]; b 3: [] target [t/2,3])
            > beat g b 3
              b is in epoch 3, next heartbeat in 500 ms
            > beat g a 2
              a is in epoch 2, assigned [t/0,1]
              + current assignment of a: epoch 2, previous 2, state 1, assigned 2, revoking 2
            > beat g b 3
              b is in epoch 3, next heartbeat in 500 ms
            > beat g a 2 owns=t/0,t/1,t/2,t/3
              a is in epoch 2, assigned [t/0,1]
            > beat g a 2 owns=t/0,t/1
              a is in epoch 3
              + current assignment of a: epoch 3, previous 2, state 0, assigned 2, revoking 0
            > beat g b 3
              b is in epoch 3, assigned [t/2,3]
              + current assignment of b: epoch 3, previous 3, state 0, assigned 2, revoking 0
            > members g
              Stable 3/3 uniform (a 3: [t/0,1]; b 3: [t/2,3])
        "#]],
    );
}

#[test]
fn target_assignment_waits_for_the_assignment_interval() {
    check(
        "
        topics t=2
        beat g a 0 topics=t
        advance 300
        beat g b 0 topics=t
        advance 701
        beat g b 2
        members g
        ",
        expect![[r#"
            > topics t=2
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1]
              + member a metadata
              + group g epoch 2
              + target of a: Some(2)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > advance 300
            > beat g b 0 topics=t
              b is in epoch 2, assigned [], next heartbeat in 500 ms
              + member b metadata
              + group g epoch 3
              + current assignment of b: epoch 2, previous 0, state 0, assigned 0, revoking 0
            > advance 701
            > beat g b 2
              b is in epoch 3, next heartbeat in 500 ms
              + target of a: Some(1)
              + target of b: Some(1)
              + target assignment epoch Some(3)
              + current assignment of b: epoch 3, previous 2, state 2, assigned 0, revoking 0
            > members g
              Reconciling 3/3 uniform (a 2: [t/0,1] target [t/0]; b 3: [] target [t/1])
        "#]],
    );
}

#[test]
fn member_that_does_not_revoke_in_time_is_removed() {
    check(
        "
        topics t=2
        beat g a 0 topics=t rebalance=2000
        advance 1000
        beat g b 0 topics=t
        beat g a 2
        advance 1999
        members g
        advance 1
        members g
        beat g b 3
        beat g a 2
        ",
        expect![[r#"
            > topics t=2
            > beat g a 0 topics=t rebalance=2000
              a is in epoch 2, assigned [t/0,1]
              + member a metadata
              + group g epoch 2
              + target of a: Some(2)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > advance 1000
            > beat g b 0 topics=t
              b is in epoch 3, assigned [], next heartbeat in 500 ms
              + member b metadata
              + group g epoch 3
              + target of a: Some(1)
              + target of b: Some(1)
              + target assignment epoch Some(3)
              + current assignment of b: epoch 3, previous 0, state 2, assigned 0, revoking 0
            > beat g a 2
              a is in epoch 2, assigned [t/0]
              + current assignment of a: epoch 2, previous 2, state 1, assigned 1, revoking 1
            > advance 1999
            > members g
              Reconciling 3/3 uniform (a 2: [t/0,1] target [t/0]; b 3: [] target [t/1])
            > advance 1
              + current assignment of a deleted
              + target of a: None
              + member a deleted
              + group g epoch 4
            > members g
              Assigning 3/4 uniform (b 3: [] target [t/1])
            > beat g b 3
              b is in epoch 4, assigned [t/0,1]
              + target of b: Some(2)
              + target assignment epoch Some(4)
              + current assignment of b: epoch 4, previous 3, state 0, assigned 2, revoking 0
            > beat g a 2
              UnknownMemberId: Member ID a is unknown in group g.
        "#]],
    );
}

#[test]
fn member_is_removed_on_session_expiry() {
    check(
        "
        topics t=2
        beat g a 0 topics=t
        advance 44999
        members g
        advance 1
        members g
        beat g a 2
        ",
        expect![[r#"
            > topics t=2
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1]
              + member a metadata
              + group g epoch 2
              + target of a: Some(2)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > advance 44999
            > members g
              Stable 2/2 uniform (a 2: [t/0,1])
            > advance 1
              + current assignment of a deleted
              + target of a: None
              + member a deleted
              + group g epoch 3
            > members g
              Empty 2/3 uniform ()
            > beat g a 2
              UnknownMemberId: Member ID a is unknown in group g.
        "#]],
    );
}

#[test]
fn changed_assignment_is_repeated_until_the_member_confirms_it() {
    let mut harness = Harness::new();
    harness.run(
        "
        topics t=2
        beat g a 0 topics=t
        advance 1000
        beat g b 0 topics=t
        ",
    );
    let mut gets_assignment = |heartbeat| harness.run(heartbeat).contains("assigned [t/");

    // Member a misses the response that revokes a partition.
    assert!(gets_assignment("beat g a 2"));
    assert!(gets_assignment("beat g a 2"));
    assert!(gets_assignment("beat g a 2 owns=t/0,t/1"));
    assert!(!gets_assignment("beat g a 2 owns=t/0"));

    // Member b misses the response that gives it the partition, in an unchanged epoch.
    assert!(gets_assignment("beat g b 3"));
    assert!(gets_assignment("beat g b 3"));
    assert!(!gets_assignment("beat g b 3 owns=t/1"));
    assert!(!gets_assignment("beat g b 3"));
}

#[test]
fn new_coordinator_repeats_the_assignment_once() {
    let mut harness = Harness::new();
    harness.run("topics t=2");
    harness.run("beat g a 0 topics=t");
    harness.run("reload");

    assert!(harness.run("beat g a 2").contains("assigned [t/0,1]"));
    assert!(!harness.run("beat g a 2").contains("assigned [t/"));
}

#[test]
fn member_recovers_from_a_lost_response() {
    check(
        "
        topics t=2
        beat g a 0 topics=t
        beat g a 0 topics=t
        topics t=3
        advance 1000
        beat g a 2
        beat g a 2 owns=t/0,t/1
        beat g a 2
        beat g a 4
        beat g a 3 topics=t owns=t/0 rebalance=60000
        ",
        expect![[r#"
            > topics t=2
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1]
              + member a metadata
              + group g epoch 2
              + target of a: Some(2)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1]
            > topics t=3
            > advance 1000
            > beat g a 2
              a is in epoch 3, assigned [t/0,1,2]
              + group g epoch 3
              + target of a: Some(3)
              + target assignment epoch Some(3)
              + current assignment of a: epoch 3, previous 2, state 0, assigned 3, revoking 0
            > beat g a 2 owns=t/0,t/1
              a is in epoch 3, assigned [t/0,1,2]
            > beat g a 2
              FencedMemberEpoch: Member epoch 2 is smaller than the current member epoch 3. Release all partitions and rejoin with epoch 0.
            > beat g a 4
              FencedMemberEpoch: Member epoch 4 is greater than the current member epoch 3. Release all partitions and rejoin with epoch 0.
            > beat g a 3 topics=t owns=t/0 rebalance=60000
              a is in epoch 3, assigned [t/0,1,2]
        "#]],
    );
}

#[test]
fn returning_static_member_keeps_its_assignment() {
    check(
        "
        topics t=2
        beat g a 0 topics=t instance=i
        advance 1000
        beat g b 0 topics=t instance=j
        beat g a 2
        beat g a 2 owns=t/0
        beat g x 0 topics=t instance=i
        quit g a -2 instance=i
        members g
        advance 1000
        beat g x 0 topics=t instance=i
        beat g a 3 instance=i
        beat g x 3 instance=i
        quit g a -1 instance=i
        members g
        quit g x -1 instance=i
        members g
        ",
        expect![[r#"
            > topics t=2
            > beat g a 0 topics=t instance=i
              a is in epoch 2, assigned [t/0,1]
              + member a metadata
              + group g epoch 2
              + target of a: Some(2)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > advance 1000
            > beat g b 0 topics=t instance=j
              b is in epoch 3, assigned [], next heartbeat in 500 ms
              + member b metadata
              + group g epoch 3
              + target of a: Some(1)
              + target of b: Some(1)
              + target assignment epoch Some(3)
              + current assignment of b: epoch 3, previous 0, state 2, assigned 0, revoking 0
            > beat g a 2
              a is in epoch 2, assigned [t/0]
              + current assignment of a: epoch 2, previous 2, state 1, assigned 1, revoking 1
            > beat g a 2 owns=t/0
              a is in epoch 3
              + current assignment of a: epoch 3, previous 2, state 0, assigned 1, revoking 0
            > beat g x 0 topics=t instance=i
              UnreleasedInstanceId: Member x cannot join with instance ID i: member a still uses it and must leave first.
            > quit g a -2 instance=i
              a is in epoch -2
              + current assignment of a: epoch -2, previous 3, state 0, assigned 1, revoking 0
            > members g
              Reconciling 3/3 uniform (a -2: [t/0]; b 3: [] target [t/1])
            > advance 1000
            > beat g x 0 topics=t instance=i
              x is in epoch 3, assigned [t/0]
              + current assignment of a deleted
              + target of a: None
              + member a deleted
              + member x metadata
              + target of x: Some(1)
              + current assignment of x: epoch 0, previous 0, state 0, assigned 0, revoking 0
              + current assignment of x: epoch 3, previous 0, state 0, assigned 1, revoking 0
            > beat g a 3 instance=i
              FencedInstanceId: Member a is fenced: instance ID i now belongs to member x.
            > beat g x 3 instance=i
              x is in epoch 3
            > quit g a -1 instance=i
              FencedInstanceId: Member a is fenced: instance ID i now belongs to member x.
            > members g
              Reconciling 3/3 uniform (b 3: [] target [t/1]; x 3: [t/0])
            > quit g x -1 instance=i
              x is in epoch -1
              + current assignment of x deleted
              + target of x: None
              + member x deleted
              + group g epoch 4
            > members g
              Assigning 3/4 uniform (b 3: [] target [t/1])
        "#]],
    );
}

#[test]
fn absent_static_member_is_removed_on_session_expiry() {
    check(
        "
        topics t=2
        beat g a 0 topics=t instance=i
        quit g a -2 instance=i
        advance 45000
        members g
        ",
        expect![[r#"
            > topics t=2
            > beat g a 0 topics=t instance=i
              a is in epoch 2, assigned [t/0,1]
              + member a metadata
              + group g epoch 2
              + target of a: Some(2)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > quit g a -2 instance=i
              a is in epoch -2
              + current assignment of a: epoch -2, previous 2, state 0, assigned 2, revoking 0
            > advance 45000
              + current assignment of a deleted
              + target of a: None
              + member a deleted
              + group g epoch 3
            > members g
              Empty 2/3 uniform ()
        "#]],
    );
}

#[test]
fn pattern_subscription_tracks_topic_changes() {
    check(
        "
        topics logs-a=1 other=1
        beat g a 0 pattern=logs-.*
        topics logs-a=1 logs-b=1 other=1
        advance 1000
        beat g a 2
        topics logs-b=1 other=1
        advance 1000
        beat g a 3
        beat g a 3 owns=-
        beat g a 4 pattern= topics=other
        ",
        expect![[r#"
            > topics logs-a=1 other=1
            > beat g a 0 pattern=logs-.*
              a is in epoch 2, assigned [logs-a/0]
              + member a metadata
              + pattern logs-.* Some("logs-a")
              + group g epoch 2
              + target of a: Some(1)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 1, revoking 0
            > topics logs-a=1 logs-b=1 other=1
            > advance 1000
            > beat g a 2
              a is in epoch 3, assigned [logs-a/0 logs-b/0]
              + pattern logs-.* Some("logs-a,logs-b")
              + group g epoch 3
              + target of a: Some(2)
              + target assignment epoch Some(3)
              + current assignment of a: epoch 3, previous 2, state 0, assigned 2, revoking 0
            > topics logs-b=1 other=1
            > advance 1000
            > beat g a 3
              a is in epoch 3, assigned [logs-b/0]
              + pattern logs-.* Some("logs-b")
              + group g epoch 4
              + target of a: Some(1)
              + target assignment epoch Some(4)
              + current assignment of a: epoch 3, previous 3, state 1, assigned 1, revoking 1
            > beat g a 3 owns=-
              a is in epoch 4, assigned [logs-b/0]
              + current assignment of a: epoch 4, previous 3, state 0, assigned 1, revoking 0
            > beat g a 4 pattern= topics=other
              a is in epoch 4, assigned [], next heartbeat in 500 ms
              + member a metadata
              + pattern logs-.* None
              + group g epoch 5
              + current assignment of a: epoch 4, previous 4, state 1, assigned 0, revoking 1
        "#]],
    );
}

#[test]
fn invalid_requests_get_specific_errors() {
    check(
        "
        topics t=1
        beat g a 0 pattern=( 
        beat g a 0 topics=t assignor=sticky
        beat g a 2
        quit g a -1
        beat g a 0 topics=t
        beat g b 2
        beat g b 2 instance=i
        commit g a 0 t/0=5
        join g c range
        ",
        expect![[r#"
            > topics t=1
            > beat g a 0 pattern=(
              InvalidRegularExpression: Cannot use the subscription pattern `(` as an RE2 regular expression: unclosed group
            > beat g a 0 topics=t assignor=sticky
              UnsupportedAssignor: Unknown server-side assignor sticky; this broker offers uniform, range.
            > beat g a 2
              GroupIdNotFound: Group g not found.
            > quit g a -1
              GroupIdNotFound: Group g not found.
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0]
              + member a metadata
              + group g epoch 2
              + target of a: Some(1)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 1, revoking 0
            > beat g b 2
              UnknownMemberId: Member ID b is unknown in group g.
            > beat g b 2 instance=i
              UnknownMemberId: No member of the group has instance ID i.
            > commit g a 0 t/0=5
              UnsupportedVersion
            > join g c range
              c joins: InconsistentGroupProtocol, id ""
        "#]],
    );
}

#[test]
fn stale_epoch_may_commit_only_partitions_it_already_owned() {
    check(
        "
        topics t=2
        beat g a 0 topics=t
        commit g a 2 v=9 t/0=5
        commit g a 2 v=8 t/0=5
        commit g a 3 v=9 t/0=5
        commit g b 2 v=9 t/0=5
        commit g - -1 v=9 t/0=5
        topics t=3
        advance 1000
        beat g a 2
        commit g a 2 v=9 t/0=6 t/2=1
        forget g t/0=0
        quit g a -1
        commit g - -1 v=9 t/0=7
        forget g t/0=0
        delete g
        ",
        expect![[r#"
            > topics t=2
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1]
              + member a metadata
              + group g epoch 2
              + target of a: Some(2)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > commit g a 2 v=9 t/0=5
              ok
              + offset of g t/0 is 5
            > commit g a 2 v=8 t/0=5
              UnsupportedVersion
            > commit g a 3 v=9 t/0=5
              StaleMemberEpoch
            > commit g b 2 v=9 t/0=5
              UnknownMemberId
            > commit g - -1 v=9 t/0=5
              UnknownMemberId
            > topics t=3
            > advance 1000
            > beat g a 2
              a is in epoch 3, assigned [t/0,1,2]
              + group g epoch 3
              + target of a: Some(3)
              + target assignment epoch Some(3)
              + current assignment of a: epoch 3, previous 2, state 0, assigned 3, revoking 0
            > commit g a 2 v=9 t/0=6 t/2=1
              ok StaleMemberEpoch
              + offset of g t/0 is 6
            > forget g t/0=0
              GroupSubscribedToTopic
            > quit g a -1
              a is in epoch -1
              + current assignment of a deleted
              + target of a: None
              + member a deleted
              + group g epoch 4
            > commit g - -1 v=9 t/0=7
              ok
              + offset of g t/0 is 7
            > forget g t/0=0
              ok
              + offset of g t/0 deleted
            > delete g
              ok
              + target assignment epoch None
              + group g deleted
        "#]],
    );
}

#[test]
fn empty_group_can_change_protocol() {
    check(
        "
        topics t=1
        commit g - -1 t/0=5
        beat g a 0 topics=t
        quit g a -1
        join g c range
        advance 3000
        beat g a 0 topics=t
        ",
        expect![[r#"
            > topics t=1
            > commit g - -1 t/0=5
              ok
              + offset of g t/0 is 5
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0]
              + group g deleted
              + member a metadata
              + group g epoch 2
              + target of a: Some(1)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 1, revoking 0
            > quit g a -1
              a is in epoch -1
              + current assignment of a deleted
              + target of a: None
              + member a deleted
              + group g epoch 3
            > join g c range
              + target assignment epoch None
              + group g deleted
              + group g generation 0 - leader - []
            > advance 3000
              c joins: c is in generation 1 range leader c [c c:range]
            > beat g a 0 topics=t
              GroupIdNotFound: Classic group g cannot switch to the consumer protocol: a group member's subscription is truncated.
        "#]],
    );
}

#[test]
fn most_requested_assignor_is_used() {
    check(
        "
        topics t=4
        beat g a 0 topics=t
        members g
        advance 1000
        beat g a 2 assignor=range
        members g
        ",
        expect![[r#"
            > topics t=4
            > beat g a 0 topics=t
              a is in epoch 2, assigned [t/0,1,2,3]
              + member a metadata
              + group g epoch 2
              + target of a: Some(4)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 4, revoking 0
            > members g
              Stable 2/2 uniform (a 2: [t/0,1,2,3])
            > advance 1000
            > beat g a 2 assignor=range
              a is in epoch 3
              + member a metadata
              + group g epoch 3
              + target assignment epoch Some(3)
              + current assignment of a: epoch 3, previous 2, state 0, assigned 4, revoking 0
            > members g
              Stable 3/3 range (a 3: [t/0,1,2,3])
        "#]],
    );
}

#[test]
fn topics_matched_by_all_members_are_limited() {
    let mut harness = super::harness::Harness::new();
    let mut topics = String::from("topics");
    topics.extend((0..125_001).map(|index| format!(" t{index}=0")));
    harness.run(&topics);
    assert!(
        !harness
            .run("beat g a 0 pattern=t.*")
            .contains("GroupMaxSizeReached")
    );
    assert!(
        harness
            .run("beat g b 0 pattern=t.*")
            .contains("would match 250002 topics")
    );
}

#[test]
fn member_that_leaves_a_large_group_loses_its_pattern_at_the_next_heartbeat() {
    let mut harness = super::harness::Harness::new();
    harness.run("topics t=1\nbeat g first 0 pattern=unused");
    for index in 0..40 {
        harness.run(&format!("beat g m{index} 0 topics=t"));
    }
    let left = harness.run("quit g first -1");
    let next = harness.run("beat g m0 0 topics=t");
    assert!(
        !left.contains("unused") && next.contains("unused"),
        "{left}{next}"
    );
}

#[test]
fn member_from_another_cluster_must_rejoin_a_group_that_has_only_offsets() {
    check(
        "
        topics t=1
        commit g - -1 v=9 t/0=5
        beat g a 7
        ",
        expect![[r#"
            > topics t=1
            > commit g - -1 v=9 t/0=5
              ok
              + offset of g t/0 is 5
            > beat g a 7
              UnknownMemberId: The group has no member with this ID; rejoin as a new member.
        "#]],
    );
}
