//! The cleaner's support for followers that miss a tombstone or a transaction marker.

use super::*;

/// Runs one pass without a delete retention, and returns the end of its purges.
fn purge_pass(log: &mut Log, limit: Option<i64>) -> Option<i64> {
    let map = log.map(1 << 16, 0);
    let policy = CleanerPolicy {
        delete_retention_ms: 0,
        ..POLICY
    };
    let mut cleaner = Cleaner::new(&map, policy, &log.aborted, &log.last_producer_batches);
    cleaner.set_purge_limit(limit);
    log.batches = log
        .batches
        .iter()
        .filter_map(|batch| cleaner.clean(batch).unwrap().into_bytes())
        .map(|bytes| Batch::decode(bytes).unwrap())
        .collect();
    cleaner.take_purged_to()
}

#[test]
fn purges_are_reported_and_stop_at_the_limit() {
    let mut log = Log::of(vec![
        plain(0, &[("a", "1")]),
        plain(1, &[("a", "")]),
        marker(7, 2, ControlType::Commit),
    ]);
    assert_eq!(purge_pass(&mut log, None), None, "only a value is removed");
    assert_eq!(purge_pass(&mut log, Some(1)), None);
    assert_eq!(log.batches.len(), 2);
    assert_eq!(purge_pass(&mut log, Some(2)), Some(2));
    assert_eq!(purge_pass(&mut log, None), Some(3));
    assert!(log.batches.is_empty());
}

#[test]
fn intersection_keeps_the_records_of_both_copies() {
    let copy_without = |newer: &[(&str, &str)]| {
        let whole = plain(0, &[("a", "1"), ("b", "1"), ("c", "1")]);
        let mut log = Log::of(vec![whole, plain(3, newer)]);
        purge_pass(&mut log, None);
        log.batches.remove(0)
    };
    let ac = copy_without(&[("b", "2")]);
    let bc = copy_without(&[("a", "2")]);
    let b = copy_without(&[("a", "2"), ("c", "2")]);
    let c = copy_without(&[("a", "2"), ("b", "2")]);
    assert_eq!(
        intersect(&ac, &bc, LIMIT_BYTES),
        Ok(Some(c.bytes().clone()))
    );
    assert_eq!(intersect(&c, &ac, LIMIT_BYTES), Ok(None));
    let empty = intersect(&ac, &b, LIMIT_BYTES).unwrap().unwrap();
    let header = BatchHeader::decode(&empty).unwrap();
    assert_eq!((header.record_count, header.next_offset()), (0, 3));
}
