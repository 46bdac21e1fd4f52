//! Tests of the appends that a leader rejects.

#![allow(clippy::unwrap_used)]
use super::*;
use crate::config::CleanupPolicy;
use bytes::BytesMut;
use std::assert_matches;

/// Returns the validation error for `batches` under `config`.
fn rejection_with(config: &TopicConfig, batches: Bytes) -> String {
    match Append::new(batches, NOW_MS, AppendOrigin::Client, config) {
        Ok(append) => format!("accepted: {append:?}"),
        Err(rejection) => rejection.to_string(),
    }
}

fn check_rejection(batches: Bytes, expected: &str) {
    assert_eq!(rejection_with(&TopicConfig::default(), batches), expected);
}

#[test]
fn invalid_client_batches_are_rejected() {
    let mut corrupt = BytesMut::from(&plain(1)[..]);
    let last = corrupt.len() - 1;
    corrupt[last] ^= 1;
    assert!(
        rejection_with(&TopicConfig::default(), corrupt.freeze())
            .starts_with("batch at byte 0 is corrupt")
    );
    let torn = plain(2).slice(..70);
    assert!(
        rejection_with(&TopicConfig::default(), torn).starts_with("batch at byte 0 is corrupt")
    );
    check_rejection(
        Bytes::new(),
        "batch at byte 0 is invalid: the request contains no batch",
    );
    check_rejection(
        marker(1, 0, ControlType::Commit),
        "batch at byte 0 is invalid: clients must not write control records",
    );
    check_rejection(
        idempotent(1, 0, -1, 1),
        "batch at byte 0 is invalid: producer 1 sent the negative sequence -1",
    );
    check_rejection(
        idempotent(1, -1, 0, 1),
        "producer 1 sent epoch -1, but an epoch must not be negative",
    );
    let late = BatchSettings {
        base_offset: 5,
        ..BatchSettings::default()
    };
    check_rejection(
        batch_of(1, late),
        "batch at byte 0 is invalid: its base offset is 5, expected 0",
    );
}

#[test]
fn topic_limits_are_enforced() {
    let small = TopicConfig {
        max_message_bytes: 100,
        ..TopicConfig::default()
    };
    let bytes = plain(10);
    let expected = format!(
        "batch at byte 0 has {} bytes, but max.message.bytes is 100",
        bytes.len()
    );
    assert_eq!(rejection_with(&small, bytes), expected);

    let compacted = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    };
    let mut replica = Replica::new(compacted);
    replica.lead(1);
    assert_eq!(
        replica.submit(delete_to(0)),
        Err(PartitionRejection::DeletionNotAllowed)
    );
}

#[test]
fn later_batches_do_not_overtake_a_rejected_batch() {
    let mut replica = Replica::leader();
    let deferred = Err(PartitionRejection::AwaitingEarlierBatch { producer_id: 7 });
    replica.partition.view().record_retriable_rejection();
    // This applies to an unknown producer too, because its first batch may be the rejected batch.
    let second = || append(idempotent(7, 0, 3, 2));
    assert_eq!(replica.submit(second()), deferred);
    replica
        .submit(append(idempotent(7, 0, 0, 3)))
        .expect("first");
    replica.submit(second()).expect("second");
    let fourth = || append(idempotent(7, 0, 6, 1));
    assert_eq!(replica.submit(fourth()), deferred);
    let next_epoch = append(idempotent(7, 1, 2, 1));
    assert_eq!(replica.submit(next_epoch), deferred);

    // Once the retry window has expired, the normal sequence rules apply.
    replica
        .submit(append(idempotent(9, 0, 0, 1)))
        .expect("first");
    let long_ago = Instant::now().checked_sub(RETRY_WINDOW);
    let view = replica.partition.view();
    view.record_retriable_rejection_at(long_ago.expect("system uptime exceeds the retry window"));
    let rejected = replica.submit(append(idempotent(9, 0, 6, 1)));
    assert_matches!(rejected, Err(PartitionRejection::Producer(_)));
    replica
        .submit(append(idempotent(8, 0, 5, 1)))
        .expect("an unknown producer may start at any sequence");
}

#[test]
fn deferred_batches_stay_ordered_after_the_retry_window() {
    let mut replica = Replica::leader();
    let view = replica.partition.view();
    view.record_retriable_rejection();
    let first = || append(idempotent(7, 0, 40, 2));
    let second = || append(idempotent(7, 0, 42, 2));
    let deferred = Err(PartitionRejection::AwaitingEarlierBatch { producer_id: 7 });
    assert_eq!(replica.submit(first()), deferred);
    let long_ago = Instant::now().checked_sub(RETRY_WINDOW);
    view.record_retriable_rejection_at(long_ago.expect("system uptime exceeds the retry window"));
    assert_eq!(replica.submit(second()), deferred);
    replica
        .submit(first())
        .expect("an expired producer may continue");
    replica.submit(second()).expect("its next batch follows");
}

#[test]
fn new_leader_waits_for_earlier_batches_of_a_producer() {
    let mut replica = Replica::leader();
    replica
        .submit(append(idempotent(8, 0, 5, 1)))
        .expect("an unknown producer may start at any sequence");
    replica.apply_all();
    replica.follow();
    replica.term += 1;
    replica.partition.become_leader(replica.term, []);
    let rejected = replica.submit(append(idempotent(7, 0, 3, 2)));
    assert_eq!(
        rejected,
        Err(PartitionRejection::AwaitingEarlierBatch { producer_id: 7 })
    );
}

#[test]
fn command_is_proposed_only_after_its_level_is_finalized() {
    let required = append(plain(1)).required_level();
    let finalized = required - 1;
    let at_level = |millrace_version| TopicConfig {
        millrace_version,
        ..TopicConfig::default()
    };
    let mut replica = Replica::new(at_level(finalized));
    replica.lead(1);
    let expected = PartitionRejection::FeatureNotFinalized {
        required,
        finalized,
    };
    assert_eq!(replica.submit(append(plain(1))), Err(expected));
    replica.partition.set_config(at_level(required));
    replica.submit(append(plain(1))).unwrap();
}
