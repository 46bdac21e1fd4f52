//! Tests that damage to the synced end of the log is corruption, and that an administrator can
//! accept the loss.

use super::*;
use crate::log::recovery::ACCEPT_LOSS_FILE;
use std::assert_matches;

const LAST: &str = "00000000000000000002.log";

/// Writes one synced block to the first segment, and two to the last segment. Also returns the
/// offset of the last record.
fn written_log() -> (FakeDisk, SharedLog, u64) {
    let disk = FakeDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    let mut offset = 0;
    for (index, data_len) in [(1, 10_000), (2, 5_000), (3, 1_000)] {
        offset = log.append(&[entry(index, data_len)]).unwrap()[0]
            .position
            .offset;
        log.sync().unwrap();
    }
    assert_eq!(log.active_segment(), 2);
    (disk, log, u64::from(offset))
}

/// Returns one copy of `disk` for each kind of damage, with the number of records that precede it.
fn damaged_copies(disk: &FakeDisk, last_record: u64) -> Vec<(FakeDisk, usize)> {
    let mut copies = Vec::new();
    let last_block = last_record - 40;
    for (at, intact) in [
        (0, 1),
        (4096, 1),
        (8192, 1),
        (last_block, 2),
        (last_record + 500, 2),
    ] {
        let flipped = disk.fork();
        let zeroed = disk.fork();
        let truncated = disk.fork();
        flipped.flip_bit(LAST, at, 0);
        let zeros = vec![0; (SEGMENT_BYTES - at) as usize];
        zeroed.open(LAST).unwrap().write_at(&zeros, at).unwrap();
        truncated.open(LAST).unwrap().set_len(at).unwrap();
        copies.extend([(flipped, intact), (zeroed, intact), (truncated, intact)]);
    }
    let missing = disk.fork();
    missing.remove(LAST).unwrap();
    let emptied = missing.fork();
    emptied.remove(&segment::name(1)).unwrap();
    copies.extend([(missing, 1), (emptied, 0)]);
    copies
}

fn assert_all_damage_is_reported(disk: &FakeDisk, last_record: u64) {
    for (case, (disk, _)) in damaged_copies(disk, last_record).into_iter().enumerate() {
        let ops = disk.ops();
        let error = open(&disk).err();
        assert_matches!(&error, Some(Error::Corrupt { file, .. }) if file == LAST, "case {case}: {error:?}");
        assert_eq!(
            disk.ops(),
            ops,
            "case {case}: a corrupt log is not modified"
        );
    }
}

#[test]
fn damage_after_a_clean_shutdown_is_corruption() {
    let (disk, log, last_record) = written_log();
    log.end_marker().unwrap().sync().unwrap();
    assert_all_damage_is_reported(&disk.crash(UnsyncedWrites::Lost), last_record);
}

#[test]
fn damage_after_a_process_crash_is_corruption() {
    let (disk, _, last_record) = written_log();
    assert_all_damage_is_reported(&disk.kill(), last_record);
}

#[test]
fn torn_write_beyond_the_marker_is_truncated() {
    let (disk, mut log, _) = written_log();
    let unsynced = log.append(&[entry(4, 1_000)]).unwrap()[0];
    log.end_marker().unwrap().sync().unwrap();
    disk.flip_bit(LAST, u64::from(unsynced.position.offset) + 500, 0);
    assert_eq!(open(&disk.kill()).unwrap().1.len(), 3);
}

#[test]
fn accepting_the_loss_keeps_the_records_before_the_damage() {
    let (disk, _, last_record) = written_log();
    for (disk, intact) in damaged_copies(&disk, last_record) {
        disk.create(ACCEPT_LOSS_FILE, 0).unwrap();
        assert_eq!(open(&disk).unwrap().1.len(), intact);
        assert_eq!(disk.contents(ACCEPT_LOSS_FILE), None, "it applies once");
        let disk = disk.crash(UnsyncedWrites::Lost);
        assert_eq!(open(&disk).unwrap().1.len(), intact);
    }
}

#[test]
fn referenced_segment_is_required_and_never_reused() {
    for lost_segments in [2..3, 1..3] {
        let (disk, log, _) = written_log();
        disk.remove(end_marker::FILE).unwrap();
        for number in lost_segments {
            disk.remove(&segment::name(number)).unwrap();
        }
        let referenced = log.position();
        let reopen = || {
            let disk = Arc::new(disk.clone());
            SharedLog::open(disk, options(), SALT_SEED, referenced, &mut |_, _| {
                Ok::<(), !>(())
            })
        };
        assert!(matches!(reopen(), Err(Error::Corrupt { .. })));
        disk.create(ACCEPT_LOSS_FILE, 0).unwrap();
        assert!(reopen().unwrap().position() > referenced);
    }
}

#[test]
fn intact_log_opens_without_a_valid_marker() {
    let (disk, _, _) = written_log();
    let missing = disk.fork();
    let flipped = disk.fork();
    let truncated = disk.fork();
    missing.remove(end_marker::FILE).unwrap();
    flipped.flip_bit(end_marker::FILE, 10, 0);
    truncated
        .open(end_marker::FILE)
        .unwrap()
        .set_len(5)
        .unwrap();
    for disk in [missing, flipped, truncated] {
        let (log, replayed) = open(&disk).unwrap();
        assert_eq!(replayed.len(), 3);
        assert_eq!(end_marker::read(&disk), Ok(Some(log.position())));
    }
}
