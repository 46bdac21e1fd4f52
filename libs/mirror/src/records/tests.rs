//! Scripted fetch results, including those that only Apache Kafka sends.

#![allow(clippy::unwrap_used)]

use super::MAX_BATCH_BYTES;
use super::cursor::{Cursor, FINAL_GAP_DELAY, REPORT_INTERVAL, StopReason, TRUNCATION_DELAY};
use super::throttle::Throttle;
use crate::topics::Retention;
use bytes::Bytes;
use millrace_client::TopicPartition;
use millrace_client::admin::DescribedMirror;
use millrace_client::batches::FetchedBatches;
use millrace_wire::messages::Uuid;
use millrace_wire::mirror::MirrorMode;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

const SECOND: Duration = Duration::from_secs(1);

fn cursor_at(end_offset: i64, now: Instant) -> Cursor {
    let mirror = DescribedMirror {
        mode: MirrorMode::Following,
        log_start_offset: 0,
        end_offset,
        source_topic_id: Uuid::nil(),
        source_leader_epoch: Some(1),
        source_end_offset: None,
        source_end_age: None,
        caught_up_age: None,
        promoted_age: None,
        lost_offsets: 0,
        promoted_at: None,
        stop_reason: None,
        unverified_end_offset: None,
    };
    Cursor::new(TopicPartition::new("orders", 0), mirror, now)
}

/// Returns a batch of two records in leader epoch 2.
fn batch(base_offset: i64, value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset,
        leader_epoch: 2,
        ..BatchSettings::default()
    });
    builder.push(0, None, Some(value)).push(0, None, None);
    builder.build().unwrap()
}

/// Returns a response from a source that ends at offset 100.
fn fetched(batches: &[Bytes]) -> FetchedBatches {
    FetchedBatches {
        bytes: Bytes::from(batches.concat()),
        high_watermark: 100,
        ..FetchedBatches::default()
    }
}

#[test]
fn only_new_and_complete_batches_are_appended() {
    let now = Instant::now();
    let mut cursor = cursor_at(10, now);
    let response = fetched(&[batch(8, b"a"), batch(14, b"b"), batch(16, b"c").slice(..65)]);
    let append = cursor
        .advance(&response, Retention::default(), now)
        .unwrap()
        .unwrap();

    assert_eq!(append.batches, batch(14, b"b"));
    assert_eq!(append.expected_end_offset, 10);
    assert_eq!(cursor.position().offset, 16);
    assert_eq!(cursor.position().last_epoch, Some(2));
}

#[test]
fn unsupported_batch_stops_the_partition_after_the_batches_before_it() {
    let now = Instant::now();
    let mut old_format = batch(2, b"a").to_vec();
    old_format[16] = 1;
    let oversized = batch(2, &vec![0; MAX_BATCH_BYTES]);

    for unsupported in [Bytes::from(old_format), oversized] {
        let mut cursor = cursor_at(0, now);
        let response = fetched(&[batch(0, b"a"), unsupported]);
        cursor
            .advance(&response, Retention::default(), now)
            .unwrap();
        assert_eq!(cursor.position().offset, 2);
        assert!(
            cursor
                .advance(&response, Retention::default(), now)
                .is_err()
        );
    }
}

#[test]
fn idle_partition_is_reported_at_intervals() {
    let now = Instant::now();
    let mut cursor = cursor_at(100, now);
    let reports = [now, now + SECOND, now + REPORT_INTERVAL].map(|at| {
        cursor
            .advance(&fetched(&[]), Retention::default(), at)
            .unwrap()
            .is_some()
    });
    assert_eq!(reports, [true, false, true]);
}

#[test]
fn truncated_source_stops_the_partition() {
    let now = Instant::now();
    let mut response = fetched(&[]);
    response.diverges_at = Some(7);
    let result = cursor_at(10, now).advance(&response, Retention::default(), now);
    assert_eq!(result.unwrap_err(), StopReason::Truncated(7));

    let mut cursor = cursor_at(10, now);
    assert_eq!(cursor.skip_to(0, now), Ok(false));
    assert_eq!(
        cursor.skip_to(0, now + TRUNCATION_DELAY),
        Err(StopReason::Truncated(10))
    );
}

#[test]
fn skipped_offsets_are_reported_even_if_a_new_leader_still_has_them() {
    let now = Instant::now();
    let mut cursor = cursor_at(10, now);
    assert_eq!(cursor.skip_to(51, now), Ok(true));
    assert_eq!(cursor.position().last_epoch, None);

    let append = cursor
        .advance(&fetched(&[batch(50, b"a")]), Retention::default(), now)
        .unwrap()
        .unwrap();
    assert_eq!(append.expected_end_offset, 10);
    assert_eq!(append.source_start_offset, 51);
}

fn needs_verification(cursor: &mut Cursor, base_offset: i64, keeps: Duration, at: Instant) -> bool {
    let retention = Retention {
        tombstones: Some(keeps),
        ..Retention::default()
    };
    let append = cursor.advance(&fetched(&[batch(base_offset, b"a")]), retention, at);
    append.unwrap().unwrap().needs_verification
}

#[test]
fn first_copy_continues_past_the_retention_of_tombstones_and_asks_for_verification() {
    let now = Instant::now();
    let cursor = &mut cursor_at(0, now);
    let late = now + SECOND * 2;
    assert!(
        !needs_verification(cursor, 5, SECOND, now),
        "the mirror is empty"
    );
    assert!(
        !needs_verification(cursor, 10, SECOND, now),
        "tombstones are still retained"
    );
    assert!(
        !needs_verification(cursor, 12, SECOND, late),
        "no record was removed"
    );
    assert!(needs_verification(cursor, 20, SECOND, late));
    assert!(
        needs_verification(cursor, 30, SECOND * 999, late),
        "the setting was raised too late"
    );
}

#[test]
fn gap_after_an_outage_asks_for_verification_whatever_the_setting_is_now() {
    let now = Instant::now();
    assert!(needs_verification(
        &mut cursor_at(10, now),
        11,
        SECOND * 999,
        now
    ));
}

#[test]
fn target_with_its_own_retention_neither_follows_the_log_start_nor_skips_to_it() {
    let now = Instant::now();
    let retention = Retention {
        is_own: true,
        ..Retention::default()
    };
    let mut cursor = cursor_at(10, now);
    let mut response = fetched(&[batch(10, b"a")]);
    response.log_start_offset = 8;
    let append = cursor.advance(&response, retention, now).unwrap().unwrap();
    assert_eq!(append.source_start_offset, 0);

    assert_eq!(cursor.skip_to(50, now), Ok(true));
    let result = cursor.advance(&fetched(&[batch(50, b"a")]), retention, now);
    assert_eq!(result.unwrap_err(), StopReason::Overtaken(12));
}

#[test]
fn full_response_is_no_evidence_of_a_final_gap() {
    let now = Instant::now();
    let empty = fetched(&[]);
    for had_room in [false, true] {
        let mut cursor = cursor_at(10, now);
        assert!(!cursor.is_at_final_gap(&empty, had_room, now));
        assert_eq!(
            cursor.is_at_final_gap(&empty, had_room, now + FINAL_GAP_DELAY),
            had_room
        );
    }
}

#[test]
fn throttle_spaces_transfers_and_gives_no_credit_for_idle_time() {
    let throttle = Throttle::new(NonZeroU64::new(1000));
    let now = Instant::now() + SECOND * 60;
    assert_eq!(throttle.reserve(2000, now), None);
    assert_eq!(throttle.reserve(0, now), None);
    assert_eq!(throttle.reserve(1000, now), Some(SECOND * 2));
    assert_eq!(throttle.reserve(1000, now), Some(SECOND * 3));
}
