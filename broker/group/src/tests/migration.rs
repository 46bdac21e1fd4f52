//! Online migration between the classic and consumer protocols.

use super::harness::{Harness, check, settings};
use crate::settings::MigrationPolicy;
use crate::state_machine::GroupStateMachine;
use expect_test::expect;
use std::sync::Arc;

#[test]
fn classic_group_upgrades_member_by_member_and_downgrades() {
    check(
        "
        topics t=4
        join g a range wants=t
        join g b range wants=t
        advance 3000
        advance 3000
        sync g a 1 a=t/0,1 b=t/2,3
        sync g b 1
        beat g c 0 topics=t
        members g
        heartbeat g a 1
        heartbeat g b 1
        join g a range id=a wants=t owns=t/0,t/1
        sync g a 1
        join g a range id=a wants=t owns=t/0
        sync g a 2
        join g b range id=b wants=t
        sync g b 2
        beat g c 2
        members g
        commit g a 2 t/0=5
        leave g a
        beat g c 2
        beat g c 3
        leave g b
        beat g c 3
        members g
        join g d range v=4 wants=t
        join g d range v=4 id=d wants=t
        quit g c -1
        heartbeat g d 5
        join g d range id=d wants=t
        sync g d 6 d=t/0,1,2,3
        ",
        expect![[r#"
            > topics t=4
            > join g a range wants=t
            > join g b range wants=t
            > advance 3000
            > advance 3000
              a joins: a is in generation 1 range leader a [a t, b t]
              b joins: b is in generation 1 range leader a []
            > sync g a 1 a=t/0,1 b=t/2,3
              + group g generation 1 range leader a [a=t/0,1 b=t/2,3]
              a syncs: assigned "t/0,1"
            > sync g b 1
              b syncs: assigned "t/2,3"
            > beat g c 0 topics=t
              c is in epoch 2, assigned [], next heartbeat in 500 ms
              + group g deleted
              + member a metadata
              + member b metadata
              + group g epoch 1
              + target of a: Some(2)
              + target of b: Some(2)
              + target assignment epoch Some(1)
              + current assignment of a: epoch 1, previous 1, state 0, assigned 2, revoking 0
              + current assignment of b: epoch 1, previous 1, state 0, assigned 2, revoking 0
              + member c metadata
              + group g epoch 2
              + target of a: Some(1)
              + target of c: Some(1)
              + target assignment epoch Some(2)
              + current assignment of c: epoch 2, previous 0, state 2, assigned 0, revoking 0
            > members g
              Reconciling 2/2 uniform (a 1: [t/0,1] target [t/0]; b 1: [t/2,3]; c 2: [] target [t/1])
            > heartbeat g a 1
              RebalanceInProgress
            > heartbeat g b 1
              RebalanceInProgress
            > join g a range id=a wants=t owns=t/0,t/1
              + member a metadata
              + current assignment of a: epoch 1, previous 1, state 1, assigned 1, revoking 1
              a joins: a is in generation 1 range leader - []
            > sync g a 1
              a syncs: assigned "t/0"
            > join g a range id=a wants=t owns=t/0
              + member a metadata
              + current assignment of a: epoch 2, previous 1, state 0, assigned 1, revoking 0
              a joins: a is in generation 2 range leader - []
            > sync g a 2
              a syncs: assigned "t/0"
            > join g b range id=b wants=t
              + member b metadata
              + current assignment of b: epoch 2, previous 1, state 0, assigned 2, revoking 0
              b joins: b is in generation 2 range leader - []
            > sync g b 2
              b syncs: assigned "t/2,3"
            > beat g c 2
              c is in epoch 2, assigned [t/1]
              + current assignment of c: epoch 2, previous 2, state 0, assigned 1, revoking 0
            > members g
              Stable 2/2 uniform (a 2: [t/0]; b 2: [t/2,3]; c 2: [t/1])
            > commit g a 2 t/0=5
              ok
              + offset of g t/0 is 5
            > leave g a
              ok
              + current assignment of a deleted
              + target of a: None
              + member a deleted
              + group g epoch 3
            > beat g c 2
              c is in epoch 2, assigned [t/1], next heartbeat in 500 ms
            > beat g c 3
              FencedMemberEpoch: Member epoch 3 is greater than the current member epoch 2. Release all partitions and rejoin with epoch 0.
            > leave g b
              ok
              + current assignment of b deleted
              + target of b: None
              + member b deleted
              + group g epoch 4
            > beat g c 3
              FencedMemberEpoch: Member epoch 3 is greater than the current member epoch 2. Release all partitions and rejoin with epoch 0.
            > members g
              Assigning 2/4 uniform (c 2: [t/1])
            > join g d range v=4 wants=t
              d joins: MemberIdRequired, id "d"
            > join g d range v=4 id=d wants=t
              + member d metadata
              + group g epoch 5
              + current assignment of d: epoch 2, previous 0, state 0, assigned 0, revoking 0
              d joins: d is in generation 2 range leader - []
            > quit g c -1
              c is in epoch -1
              + current assignment of c deleted
              + target of c: None
              + member c deleted
              + current assignment of d deleted
              + target assignment epoch None
              + member d deleted
              + group g deleted
              + group g generation 5 range leader d [d=]
            > heartbeat g d 5
              RebalanceInProgress
            > join g d range id=d wants=t
              d joins: d is in generation 6 range leader d [d t]
            > sync g d 6 d=t/0,1,2,3
              + group g generation 6 range leader d [d=t/0,1,2,3]
              d syncs: assigned "t/0,1,2,3"
        "#]],
    );
}

#[test]
fn rejected_upgrade_reports_the_reason() {
    check(
        "
        topics t=1
        join g a range type=connect
        advance 3000
        beat g b 0 topics=t
        join h a range
        advance 3000
        beat h b 0 topics=t
        beat i a 0 topics=t
        join i b range type=connect
        join i b range
        ",
        expect![[r#"
            > topics t=1
            > join g a range type=connect
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > beat g b 0 topics=t
              GroupIdNotFound: Classic group g cannot switch to the consumer protocol: its members are not consumers.
            > join h a range
            > advance 3000
              a joins: a is in generation 1 range leader a [a a:range]
            > beat h b 0 topics=t
              GroupIdNotFound: Classic group h cannot switch to the consumer protocol: a group member's subscription is truncated.
            > beat i a 0 topics=t
              a is in epoch 2, assigned [t/0]
              + member a metadata
              + group i epoch 2
              + target of a: Some(1)
              + target assignment epoch Some(2)
              + current assignment of a: epoch 2, previous 0, state 0, assigned 1, revoking 0
            > join i b range type=connect
              b joins: InconsistentGroupProtocol, id ""
            > join i b range
              b joins: InconsistentGroupProtocol, id ""
        "#]],
    );
}

#[test]
fn classic_member_stays_while_its_target_is_unreleased() {
    check(
        "
        topics t=2
        beat g c 0 topics=t
        advance 1000
        join g a range wants=t rebalance=5000
        sync g a 3
        beat g c 2
        beat g c 2 owns=t/1
        heartbeat g a 3
        advance 5000
        members g
        ",
        expect![[r#"
            > topics t=2
            > beat g c 0 topics=t
              c is in epoch 2, assigned [t/0,1]
              + member c metadata
              + group g epoch 2
              + target of c: Some(2)
              + target assignment epoch Some(2)
              + current assignment of c: epoch 2, previous 0, state 0, assigned 2, revoking 0
            > advance 1000
            > join g a range wants=t rebalance=5000
              + member a metadata
              + group g epoch 3
              + target of a: Some(1)
              + target of c: Some(1)
              + target assignment epoch Some(3)
              + current assignment of a: epoch 3, previous 0, state 2, assigned 0, revoking 0
              a joins: a is in generation 3 range leader - []
            > sync g a 3
              a syncs: assigned ""
            > beat g c 2
              c is in epoch 2, assigned [t/0]
              + current assignment of c: epoch 2, previous 2, state 1, assigned 1, revoking 1
            > beat g c 2 owns=t/1
              c is in epoch 2, assigned [t/0]
            > heartbeat g a 3
              ok
            > advance 5000
            > members g
              Reconciling 3/3 uniform (a 3: [] target [t/1]; c 2: [t/0,1] target [t/0])
        "#]],
    );
}

#[test]
fn classic_member_cannot_join_a_consumer_group_if_migration_is_disabled() {
    let mut settings = settings();
    settings.consumer.migration = MigrationPolicy::Disabled;
    let mut harness = Harness::new();
    harness.state_machine = GroupStateMachine::new(settings, Arc::default());

    let trace = harness.run(
        "
        topics t=2
        beat g c 0 topics=t
        join g a range wants=t
        ",
    );
    assert!(
        trace.contains("a joins: InconsistentGroupProtocol"),
        "{trace}"
    );
}
