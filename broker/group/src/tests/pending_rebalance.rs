//! A rebalance that is due survives a change of protocol and a reload of the coordinator.

use super::harness::{Harness, settings};
use std::sync::Arc;

/// Two static classic members, with three partitions each.
const STABLE: &str = "
    topics t=6
    join g a range wants=t instance=i session=100000
    join g b range wants=t instance=j
    advance 3000
    advance 3000
    sync g a 1 a=t/0,1,2 b=t/3,4,5
    sync g b 1
";

/// A classic member with three partitions, just after the other member has left in epoch 1.
const DOWNGRADE: &str = "
    beat g c 0 topics=t instance=j
    quit g c -1 instance=j
";

/// Runs the scripts on the stable group, and returns the trace of `last`.
fn trace_after(scripts: &[&str], last: &str) -> String {
    let mut harness = Harness::new();
    harness.run(STABLE);
    harness.run(&scripts.join("\n"));
    harness.run(last)
}

#[test]
fn downgraded_group_rebalances_after_a_reload() {
    let expiry = "beat g c 0 topics=t instance=j\nadvance 45000";
    let removal = "beat g c 0 topics=t instance=j\nleave g instance=j";
    for downgrade in [DOWNGRADE, expiry, removal] {
        let trace = trace_after(&[downgrade, "reload"], "heartbeat g a 1");
        assert!(
            trace.contains("RebalanceInProgress"),
            "{downgrade}: {trace}"
        );
    }
}

#[test]
fn completed_rebalance_is_not_repeated_after_a_reload() {
    let rebalance = "join g a range id=a wants=t instance=i\nsync g a 2 a=t/0,1,2,3,4,5";
    let trace = trace_after(
        &[DOWNGRADE, "reload", rebalance, "reload"],
        "heartbeat g a 2",
    );
    assert!(trace.ends_with("ok\n"), "{trace}");
}

#[test]
fn departure_that_a_reload_undoes_is_repeated_by_the_session_timeout() {
    let trace = trace_after(&["leave g b", "reload", "advance 10000"], "heartbeat g a 1");
    assert!(trace.contains("RebalanceInProgress"), "{trace}");
}

#[test]
fn static_member_that_upgrades_the_group_gets_the_unowned_partitions() {
    let rejoin = "leave g b\njoin g a range id=a wants=t instance=i";
    let histories: [&[&str]; 7] = [
        &["advance 10000"],
        &["leave g b"],
        &[rejoin],
        // The first round of a cooperative rebalance leaves partitions unassigned.
        &[rejoin, "sync g a 2 a=t/0,1,2"],
        &[rejoin, "sync g a 2 a=t/0,1,2", "reload"],
        &[DOWNGRADE],
        &[DOWNGRADE, "reload"],
    ];
    for history in histories {
        let trace = trace_after(history, "beat g d 0 topics=t instance=i");
        assert!(
            trace.contains("assigned [t/0,1,2,3,4,5]"),
            "{history:?}: {trace}"
        );
    }
}

#[test]
fn upgrade_by_a_static_member_starts_an_epoch_only_if_a_rebalance_is_due() {
    for (history, epoch) in [("", 1), ("topics t=8", 2), ("join g c range wants=t", 2)] {
        let trace = trace_after(&[history], "beat g d 0 topics=t instance=i");
        assert!(
            trace.contains(&format!("d is in epoch {epoch}")),
            "{history}: {trace}"
        );
    }
}

#[test]
fn full_classic_group_is_upgraded_only_by_one_of_its_members() {
    let mut settings = settings();
    settings.consumer.max_size = 2;
    let mut harness = Harness::new();
    harness.state_machine.set_settings(&Arc::new(settings));
    harness.run(STABLE);
    let trace = harness.run("beat g c 0 topics=t\nbeat g c 0 topics=t\nheartbeat g a 1");
    assert!(trace.contains("GroupMaxSizeReached"), "{trace}");
    assert!(trace.ends_with("ok\n"), "{trace}");
    let trace = harness.run("beat g d 0 topics=t instance=i");
    assert!(trace.contains("d is in epoch 1"), "{trace}");
}
