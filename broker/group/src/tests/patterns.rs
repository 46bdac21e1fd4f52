//! Pattern subscriptions whose topics cannot be matched within one heartbeat's budget.

use super::harness::Harness;

/// Returns a `topics` command with `t0` and with the topics `t100` to `t139`.
fn many_topics() -> String {
    let topics = (100..140).map(|number| format!(" t{number}=1"));
    format!("topics t0=1{}", String::from_iter(topics))
}

/// Sends a heartbeat with a budget for a few topics, and returns the size of the target assignment.
fn beat(harness: &mut Harness) -> usize {
    let group = harness.state_machine.describe_consumer("g").unwrap();
    let epoch = group.members[0].epoch;
    let trace = harness.run(&format!("advance 1000\nbeat g a {epoch} steps=100"));
    assert!(trace.contains("a is in epoch"), "{trace}");
    let group = harness.state_machine.describe_consumer("g").unwrap();
    group.members[0].target.len()
}

#[test]
fn new_pattern_beyond_the_budget_is_rejected() {
    let mut harness = Harness::new();
    harness.run(&many_topics());
    let trace = harness.run("beat g a 0 pattern=t.* steps=100");
    assert!(trace.contains("InvalidRegularExpression"), "{trace}");
}

#[test]
fn running_member_finds_new_topics_over_several_heartbeats() {
    for interruption in ["", "reload", &format!("{} t00=1", many_topics())] {
        let mut harness = Harness::new();
        harness.run("topics t0=1\nbeat g a 0 pattern=t.*[02468] steps=100");
        harness.run(&many_topics());
        assert!((2..21).contains(&beat(&mut harness)));
        harness.run(interruption);
        let counts = Vec::from_iter((0..60).map(|_| beat(&mut harness)));
        let expected = 21 + usize::from(interruption.contains("t00"));
        assert!(counts.is_sorted(), "{counts:?}");
        assert_eq!(counts.last(), Some(&expected), "{interruption}");
    }
}
