//! What a leader does not accept.

#![allow(clippy::unwrap_used)]
use super::*;
use crate::config::CleanupPolicy;
use bytes::BytesMut;

/// What is said to `batches` for a topic with `config`.
fn refusal_with(config: &TopicConfig, batches: Bytes) -> String {
    match Append::new(batches, NOW_MS, Origin::Client, config) {
        Ok(append) => format!("accepted: {append:?}"),
        Err(refusal) => refusal.to_string(),
    }
}

fn check_refusal(batches: Bytes, expected: &str) {
    assert_eq!(refusal_with(&TopicConfig::default(), batches), expected);
}

#[test]
fn batches_that_a_client_must_not_send_are_refused() {
    let mut corrupt = BytesMut::from(&plain(1)[..]);
    let last = corrupt.len() - 1;
    corrupt[last] ^= 1;
    assert!(
        refusal_with(&TopicConfig::default(), corrupt.freeze())
            .starts_with("batch at byte 0 is corrupt")
    );
    let torn = plain(2).slice(..70);
    assert!(refusal_with(&TopicConfig::default(), torn).starts_with("batch at byte 0 is corrupt"));
    check_refusal(
        Bytes::new(),
        "batch at byte 0 is invalid: there is no batch",
    );
    check_refusal(
        marker(1, 0, ControlType::Commit),
        "batch at byte 0 is invalid: clients must not write control records",
    );
    check_refusal(
        of_producer(1, 0, -1, 1),
        "batch at byte 0 is invalid: producer 1 sent the negative sequence -1",
    );
    check_refusal(
        of_producer(1, -1, 0, 1),
        "producer 1 sent the epoch -1, which is none",
    );
    let late = BatchSettings {
        base_offset: 5,
        ..BatchSettings::default()
    };
    check_refusal(
        batch_of(1, late),
        "batch at byte 0 is invalid: its base offset is 5, not 0",
    );
}

#[test]
fn the_topics_limits_are_kept() {
    let small = TopicConfig {
        max_message_bytes: 100,
        ..TopicConfig::default()
    };
    let bytes = plain(10);
    let expected = format!(
        "batch at byte 0 has {} bytes, max.message.bytes is 100",
        bytes.len()
    );
    assert_eq!(refusal_with(&small, bytes), expected);

    let compacted = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    };
    let mut replica = Replica::new(compacted);
    replica.lead(1);
    assert_eq!(replica.ask(delete_to(0)), Err(Refusal::DeletionNotAllowed));
}

#[test]
fn what_was_sent_behind_refused_records_does_not_take_their_place() {
    let mut replica = Replica::leader();
    let out_of_turn = Err(Refusal::OutOfTurn { producer_id: 7 });
    replica.partition.view().note_refused();
    // Also from a producer that is not known: it begins with what was refused.
    let second = || append(of_producer(7, 0, 3, 2));
    assert_eq!(replica.ask(second()), out_of_turn);
    replica.ask(append(of_producer(7, 0, 0, 3))).expect("first");
    replica.ask(second()).expect("second");
    let fourth = || append(of_producer(7, 0, 6, 1));
    assert_eq!(replica.ask(fourth()), out_of_turn);
    let next_epoch = append(of_producer(7, 1, 2, 1));
    assert_eq!(replica.ask(next_epoch), out_of_turn);

    // Whoever has waited for so long has given up, or was forgotten.
    replica.ask(append(of_producer(9, 0, 0, 1))).expect("first");
    let long_ago = Instant::now().checked_sub(IN_TURN);
    let view = replica.partition.view();
    view.note_refused_at(long_ago.expect("the machine runs for longer"));
    let refused = replica.ask(append(of_producer(9, 0, 6, 1)));
    assert!(matches!(refused, Err(Refusal::Producer(_))), "{refused:?}");
    replica.ask(append(of_producer(8, 0, 5, 1))).expect("any");
}

#[test]
fn what_has_to_wait_keeps_its_order_also_when_the_time_is_over() {
    let mut replica = Replica::leader();
    let view = replica.partition.view();
    view.note_refused();
    let first = || append(of_producer(7, 0, 40, 2));
    let second = || append(of_producer(7, 0, 42, 2));
    let out_of_turn = Err(Refusal::OutOfTurn { producer_id: 7 });
    assert_eq!(replica.ask(first()), out_of_turn);
    let long_ago = Instant::now().checked_sub(IN_TURN);
    view.note_refused_at(long_ago.expect("the machine runs for longer"));
    assert_eq!(replica.ask(second()), out_of_turn);
    replica.ask(first()).expect("a forgotten producer goes on");
    replica.ask(second()).expect("and on");
}

#[test]
fn a_leader_that_follows_another_takes_what_producers_send_in_their_order() {
    let mut replica = Replica::leader();
    replica.ask(append(of_producer(8, 0, 5, 1))).expect("any");
    replica.apply_all();
    replica.follow();
    replica.term += 1;
    replica.partition.lead(replica.term, &[]);
    let refused = replica.ask(append(of_producer(7, 0, 3, 2)));
    assert_eq!(refused, Err(Refusal::OutOfTurn { producer_id: 7 }));
}
