//! Transactions after an unclean election.

use super::*;

/// The metadata version of the election. The harness begins its transactions at version 0.
const ELECTED_AT: u64 = 10;

impl Harness {
    /// Announces an election in the partition `t-<index>`, and returns the aborted IDs.
    fn elect_partition(&mut self, index: i32) -> Vec<Name> {
        let has_loss = |_: &str, partition, since| partition == index && since < ELECTED_AT;
        self.step(|machine, step| machine.observe_metadata(step, ELECTED_AT, 0, has_loss))
    }

    fn elect_own_log(&mut self) -> Vec<Name> {
        let has_loss = |_: &str, _, _| false;
        self.step(|machine, step| machine.observe_metadata(step, ELECTED_AT, ELECTED_AT, has_loss))
    }

    /// Runs one transaction a second after the previous one, and returns the time of its decision.
    fn run(&mut self, is_commit: bool, protocol: Protocol) -> i64 {
        self.now_ms += 1000;
        let producer = self.machine.get(ID).unwrap().producer;
        self.add(producer).unwrap();
        self.end(producer, is_commit, protocol).unwrap();
        self.complete().decided_ms.unwrap()
    }

    /// Returns the outcome for records in the survivor of `t-0`.
    fn outcome(&self, epoch: i16, last_marker_ms: i64) -> Outcome {
        let summaries = self.machine.summaries(|_| true);
        summaries[0].outcome(&UnmarkedTransaction {
            topic: "t",
            partition: 0,
            epoch,
            last_marker_ms,
            elected_at: Some(ELECTED_AT),
            may_be_renamed: false,
        })
    }
}

#[test]
fn ongoing_transaction_is_aborted_only_if_one_of_its_partitions_was_elected() {
    let mut harness = Harness::ongoing(0);
    assert!(harness.elect_partition(1).is_empty());

    assert_eq!(harness.elect_partition(0), [ID.into()]);
    assert!(!harness.complete().is_commit);
    assert!(harness.end(producer(1, 0), true, Protocol::V1).is_err());
}

#[test]
fn transaction_that_begins_after_the_election_is_not_aborted() {
    let mut harness = Harness::at_epoch(0);
    harness.elect_partition(0);
    harness.add(producer(1, 0)).unwrap();

    assert!(harness.elect_partition(0).is_empty());
}

#[test]
fn lost_commit_marker_is_repeated_even_after_later_commits() {
    for protocol in [Protocol::V1, Protocol::V2] {
        let mut harness = Harness::at_epoch(0);
        for _ in 0..3 {
            harness.run(true, protocol);
            assert_eq!(harness.outcome(0, -1), Outcome::Commit, "{protocol:?}");
        }
    }
}

#[test]
fn later_commit_does_not_commit_the_records_of_an_aborted_transaction() {
    for protocol in [Protocol::V1, Protocol::V2] {
        let mut harness = Harness::at_epoch(0);
        let aborted_ms = harness.run(false, protocol);
        let epoch = harness.machine.get(ID).unwrap().producer.epoch;
        harness.run(true, protocol);

        assert_eq!(
            harness.outcome(0, -1),
            Outcome::AbortWithoutProof,
            "{protocol:?}"
        );
        // This survivor has the abort marker, so its open records are those of the commit.
        let outcome = harness.outcome(epoch, aborted_ms);
        assert_eq!(outcome, Outcome::Commit, "{protocol:?}");
    }
}

#[test]
fn abort_is_not_missed_if_the_clock_went_back() {
    let mut harness = Harness::at_epoch(0);
    let committed_ms = harness.run(true, Protocol::V1);
    harness.now_ms -= 1500;
    harness.run(false, Protocol::V1);

    assert_eq!(harness.outcome(0, committed_ms), Outcome::Abort);
}

#[test]
fn abort_in_an_earlier_epoch_does_not_hide_a_commit() {
    let mut harness = Harness::at_epoch(0);
    harness.run(false, Protocol::V1);
    harness.init(None).unwrap();
    harness.run(true, Protocol::V1);

    assert_eq!(harness.outcome(1, -1), Outcome::Commit);
}

#[test]
fn next_transaction_hides_a_commit_only_if_it_includes_the_partition() {
    let mut harness = Harness::at_epoch(0);
    let committed_ms = harness.run(true, Protocol::V1);

    let elsewhere = partition(1);
    let added =
        harness.step(|machine, step| machine.add_partitions(step, ID, producer(1, 0), &elsewhere));
    added.unwrap();
    assert_eq!(harness.outcome(0, -1), Outcome::Commit);

    harness.add(producer(1, 0)).unwrap();
    assert_eq!(harness.outcome(0, -1), Outcome::AbortWithoutProof);
    assert_eq!(harness.outcome(0, committed_ms), Outcome::Abort);
}

#[test]
fn coordinator_that_lost_records_proves_no_commit_in_a_reused_epoch() {
    let mut harness = Harness::at_epoch(0);
    let committed_ms = harness.run(true, Protocol::V1);
    harness.elect_own_log();

    assert_eq!(harness.outcome(0, committed_ms), Outcome::AbortWithoutProof);
}

#[test]
fn stale_id_is_aborted_and_gets_a_new_producer_id() {
    let mut harness = Harness::ongoing(0);
    assert_eq!(harness.elect_own_log(), [ID.into()]);
    assert!(!harness.complete().is_commit);

    let expired = Err(Rejection::Error(InvalidProducerIdMapping));
    assert_eq!(harness.add(producer(1, 1)), expired);
    assert_eq!(harness.init(None), Ok(producer(2, 0)));
    assert_eq!(harness.add(producer(2, 0)), Ok(()));
}
