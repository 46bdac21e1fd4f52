//! Replaying the log restores the state machine that wrote it.

use super::harness::{Harness, settings};
use crate::effects::Effects;
use crate::state_machine::GroupStateMachine;
use std::sync::Arc;

const SCRIPT: &str = "
    join g a range,sticky
    join g b range instance=i
    advance 3000
    advance 3000
    sync g a 1 a=0 b=1
    sync g b 1 instance=i
    commit g a 1 t/0=5
    commit h - -1 t/0=7 u/1=8
    forget h t/0=0
    join empty c range
    advance 3000
    sync empty c 1 c=all
    commit empty c 1 t/3=3
    leave empty c
    heartbeat g a 1
    commit gone - -1 t/0=1
    delete gone
";

#[test]
fn replay_restores_groups_and_offsets() {
    let mut before = Harness::new();
    before.run(SCRIPT);
    let mut after = GroupStateMachine::new(settings(), Arc::default());
    for record in &before.log {
        let (key, value) = record.encode().unwrap();
        let record = millrace_wire::group_records::GroupRecord::decode(key, value);
        after.replay(&record.unwrap().unwrap());
    }
    let mut effects = Effects::default();
    after.resume(before.now, &mut effects);
    assert!(effects.is_empty());
    let sorted = |machine: &GroupStateMachine| {
        let mut listed = machine.list();
        listed.sort_by(|a, b| a.id.cmp(&b.id));
        listed
    };
    assert_eq!(sorted(&after), sorted(&before.state_machine));
    for group in ["g", "h", "empty", "gone"] {
        assert_eq!(
            after.describe(group),
            before.state_machine.describe(group),
            "{group}"
        );
        let fetch = |machine: &GroupStateMachine| machine.fetch(group, None, -1).unwrap().cloned();
        assert_eq!(fetch(&after), fetch(&before.state_machine), "{group}");
    }
}

#[test]
fn replayed_members_get_a_full_session_timeout() {
    let mut before = Harness::new();
    before.run(SCRIPT);
    let mut after = Harness::new();
    after.now = before.now;
    for record in &before.log {
        after.state_machine.replay(record);
    }
    let mut effects = Effects::default();
    after.state_machine.resume(after.now, &mut effects);
    let trace = after.run(
        "
        advance 9999
        heartbeat g a 1
        advance 1
        heartbeat g a 1
        heartbeat g b 1
        ",
    );
    expect_test::expect![[r#"
        > advance 9999
        > heartbeat g a 1
          ok
        > advance 1
        > heartbeat g a 1
          RebalanceInProgress
        > heartbeat g b 1
          UnknownMemberId
    "#]]
    .assert_eq(&trace);
}
