//! Tests of what a follower still takes on a full disk.

#![allow(clippy::unwrap_used)]

use super::harness::options;
use crate::column_families::fake::FakeColumnFamilies;
use crate::disk::FakeDisk;
use crate::log_dir::LogDir;
use crate::reserve::SpaceReserve;
use std::sync::Arc;

#[test]
fn large_append_leaves_room_for_essential_records() {
    // The reserve does not fit on the disk, so it counts as being in use.
    let disk = Arc::new(FakeDisk::new());
    let column_families = Arc::new(FakeColumnFamilies::new());
    let log_dir = LogDir::open(disk.clone(), column_families, options(), 1).unwrap();
    disk.set_capacity(Some(1 << 20));
    let log_dir = log_dir.with_reserve(SpaceReserve::open(disk, 1 << 30).unwrap());

    let space = &log_dir.space;
    let write = |bytes| {
        log_dir.counters.appended(bytes);
        space.refresh();
    };

    let segment_bytes = options().log.segment_bytes;
    assert!(space.admit_produced_records(segment_bytes));
    write(segment_bytes);
    assert!(space.admit_essential_records(100));

    // The leader repeats an append that was refused, which must not raise the limit.
    assert!(!space.admit_produced_records(segment_bytes));
    write(segment_bytes / 4);
    assert!(!space.has_space_for_essential_records());
}
