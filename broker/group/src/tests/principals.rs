//! The memory of each principal, and the release of its state.

use super::harness::{Harness, settings};
use crate::effects::Effects;
use millrace_limits::Holdings;
use std::sync::Arc;

/// Mallory has groups of both protocols to herself, and shares one group with Alice.
fn populated() -> Harness {
    let mut harness = Harness::new();
    harness.run(
        "topics t=2
         join classic a range as=mallory
         advance 3000
         sync classic a 1
         beat consumer a 0 topics=t as=mallory
         commit consumer a 2 t/0=1 v=9 as=mallory
         beat left a 0 topics=t as=mallory
         quit left a -1
         beat shared a 0 topics=t as=mallory
         commit shared a 2 t/0=1 v=9 as=mallory
         beat shared b 0 topics=t as=alice",
    );
    harness
}

fn usage(harness: &mut Harness) -> Holdings {
    let mut usage = Holdings::default();
    harness.state_machine.measure_members(&mut usage);
    harness.state_machine.measure_offsets(&mut usage);
    usage
}

/// Releases Mallory's state and reloads. Returns the numbers of removed members and offsets.
fn release(harness: &mut Harness, delete_offsets: bool) -> (usize, usize) {
    let mut effects = Effects::default();
    let removed =
        harness
            .state_machine
            .release(harness.now, &mut effects, "mallory", delete_offsets);
    harness.log.extend(effects.records);
    harness.run("reload");
    (removed.members, removed.offsets)
}

#[test]
fn all_state_keeps_its_owner_across_a_reload() {
    let mut harness = populated();
    let before = usage(&mut harness);
    assert_eq!(before.held_by(""), 0);
    assert_ne!(before.held_by("alice"), 0);
    harness.run("reload");
    assert_eq!(usage(&mut harness), before);
}

#[test]
fn release_deletes_offsets_only_on_request_and_never_in_a_shared_group() {
    let mut harness = populated();
    harness.run("join pending a range v=4 as=mallory\njoin waiting a range as=mallory");
    assert_eq!(release(&mut harness, false), (5, 0));
    assert_eq!(harness.state_machine.groups().count(), 2);
    assert_eq!(release(&mut harness, true), (0, 1));
    let groups = &harness.state_machine;
    assert_eq!(groups.groups().count(), 1);
    assert!(groups.offsets().get("shared", "t", 0).is_some());
    assert_eq!(groups.count_owned("alice").members, 1);
}

#[test]
fn empty_group_stays_shared_when_another_principal_changes_its_protocol() {
    for script in [
        "commit g - -1 t/0=1 as=alice
         beat g m 0 topics=t as=mallory
         commit g m 2 t/0=2 v=9 as=mallory",
        "beat g a 0 topics=t as=alice
         commit g a 2 t/0=1 v=9 as=alice
         quit g a -1
         join g m range as=mallory
         advance 3000
         sync g m 1
         commit g m 1 t/0=2 as=mallory",
    ] {
        let mut harness = Harness::new();
        harness.run("topics t=1");
        harness.run(script);
        assert_eq!(harness.state_machine.count_owned("mallory").offsets, 1);
        assert_eq!(release(&mut harness, true), (1, 0));
        assert!(harness.state_machine.offsets().get("g", "t", 0).is_some());
    }
}

#[test]
fn group_without_members_stays_shared_after_compaction() {
    for creator in ["as=alice", ""] {
        for is_transactional in [false, true] {
            let mut harness = Harness::new();
            harness.run(&format!("commit g - -1 t/0=1 {creator}"));
            // Compaction keeps only the next record, which has the same key.
            harness.log.clear();
            harness.run("commit g - -1 t/0=2 as=mallory");
            if is_transactional {
                let record = harness.log.remove(0);
                harness.run("reload");
                harness.state_machine.replay_in_transaction(7, &record);
                harness.state_machine.end_transaction(7, 0..u64::MAX, true);
            } else {
                harness.run("reload");
            }
            assert_eq!(harness.state_machine.count_owned("mallory").offsets, 1);
            assert_eq!(release(&mut harness, true), (0, 0));
        }
    }
}

#[test]
fn group_stays_shared_if_a_reload_interrupts_its_change_of_protocol() {
    let mut harness = Harness::new();
    harness.run(
        "topics t=1
         beat g a 0 topics=t as=alice
         commit g a 2 t/0=1 v=9 as=alice
         quit g a -1
         join g m range v=4 as=mallory
         reload
         commit g - -1 t/0=2 as=mallory",
    );
    assert_eq!(harness.state_machine.count_owned("mallory").offsets, 1);
    assert_eq!(release(&mut harness, true), (0, 0));
}

#[test]
fn offsets_can_be_released_after_an_unfinished_change_of_protocol() {
    for (max_size, script) in [
        (
            1,
            "beat g a 0 topics=t as=mallory
             commit g a 2 t/0=1 v=9 as=mallory
             quit g a -1
             join g m range v=4 as=mallory",
        ),
        // This join fails, because a consumer group has no room for a member.
        (
            0,
            "commit g - -1 t/0=1 as=mallory
             beat g a 0 topics=t as=mallory",
        ),
    ] {
        let mut settings = settings();
        settings.consumer.max_size = max_size;
        let mut harness = Harness::new();
        harness.state_machine.set_settings(&Arc::new(settings));
        harness.run("topics t=1");
        harness.run(script);
        assert_eq!(harness.state_machine.count_owned("mallory").offsets, 1);
        harness.run("reload");
        assert_eq!(release(&mut harness, true), (0, 1));
    }
}

#[test]
fn offsets_whose_group_has_no_record_get_a_group_of_an_unknown_creator() {
    let mut harness = Harness::new();
    harness.run("commit g - -1 t/0=1 as=mallory");
    harness.log.push(crate::classic::tombstone("g"));
    harness.run("reload");
    assert_eq!(harness.state_machine.count_owned("mallory").offsets, 1);
    assert_eq!(release(&mut harness, true), (0, 0));
}

#[test]
fn names_count_toward_the_size_limit_of_a_group_record() {
    let mut harness = Harness::new();
    let mut settings = harness.state_machine.settings().clone();
    settings.max_size = usize::MAX;
    harness.state_machine.set_settings(&settings.into());
    let long = "x".repeat(32_000);
    for number in 0..270 {
        harness.run(&format!("join g m{number} range instance={number}{long}"));
    }
    harness.run("advance 3000\nadvance 3000\nsync g m0 1");
    let group = harness.state_machine.describe("g").unwrap();
    assert_eq!(group.state, "CompletingRebalance");
}

#[test]
fn group_is_not_downgraded_until_it_fits_in_one_record() {
    let mut harness = Harness::new();
    let mut settings = harness.state_machine.settings().clone();
    settings.max_size = usize::MAX;
    harness.state_machine.set_settings(&settings.into());
    harness.run("topics t=1\nbeat g a 0 topics=t");
    let long = "x".repeat(32_000);
    for number in 0..270 {
        harness.run(&format!(
            "join g m{number} range wants=t instance={number}{long}"
        ));
    }
    harness.run("quit g a -1");
    assert_eq!(harness.state_machine.list()[0].kind, "consumer");
    for number in 0..20 {
        harness.run(&format!("leave g m{number} instance={number}{long}"));
    }
    assert_eq!(harness.state_machine.list()[0].kind, "classic");
}

#[test]
fn group_that_loses_its_offsets_does_not_fill_the_memory_for_members() {
    let mut harness = Harness::new();
    harness.run("beat g a 0 topics=t\ncommit g a 2 t/0=1 v=9\nquit g a -1\nforget g t/0=0");
    assert!(harness.state_machine.offsets().for_group("g").is_none());
    let mut usage = Holdings::default();
    harness.state_machine.measure_members(&mut usage);
    assert_eq!(usage.total(), 0);
}

#[test]
fn subscription_is_charged_before_its_partitions_are_assigned() {
    let mut harness = Harness::new();
    let mut settings = harness.state_machine.settings().clone();
    settings.consumer.timing.assignment_interval_ms = 1000;
    harness.state_machine.set_settings(&settings.into());
    harness.run("topics t=1 u=1000\nbeat g a 0 topics=t\nbeat g a 2 topics=t,u");
    assert_eq!(harness.state_machine.list()[0].state, "Assigning");
    let before = usage(&mut harness);
    harness.run("advance 1000\nbeat g a 2");
    assert_eq!(harness.state_machine.list()[0].state, "Stable");
    assert_eq!(usage(&mut harness), before);
}

#[test]
fn join_with_a_pattern_is_admitted_for_all_that_it_adds() {
    let mut harness = Harness::new();
    harness.run("topics t1=1 t2=2 u=1");
    let join = "beat g a 0 pattern=t.* as=alice";
    let growth = harness.heartbeat_growth(join);
    harness.run(join);
    let mut usage = Holdings::default();
    harness.state_machine.measure_members(&mut usage);
    assert_eq!(usage.total(), growth);
}
