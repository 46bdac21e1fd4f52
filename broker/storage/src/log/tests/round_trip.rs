//! Tests that appended records are read and replayed unchanged.

use super::*;
use crate::disk::OsDisk;
use millrace_common::ports::Index;
use proptest::test_runner::Config;
use proptest::{prop_assert, prop_assert_eq, proptest};
use std::assert_matches;

/// Appends `groups` batches of random records, and returns the records with their locations.
fn fill(log: &mut SharedLog, rng: &mut SmallRng, groups: u64) -> Replayed {
    let mut appended = Vec::new();
    for _ in 0..groups {
        let records: Vec<Record> = (0..rng.random_range(0..12))
            .map(|i| random_record(rng, appended.len() as u64 + i))
            .collect();
        let located = log.append(&records).unwrap();
        assert_eq!(located.len(), records.len());
        appended.extend(located.into_iter().zip(records));
        if rng.random_bool(0.5) {
            log.sync().unwrap();
        }
    }
    appended
}

fn check_reads(log: &SharedLog, appended: &Replayed) {
    let reader = log.reader();
    for (located, record) in appended {
        if let Record::Entry { group, entry } = record {
            let read = reader.read(*located, *group, Index(entry.index)).unwrap();
            assert_eq!(&read, entry);
        }
    }
}

proptest! {
    #![proptest_config(Config::with_cases(32))]

    #[test]
    fn appended_records_are_replayed_and_readable(seed: u64) {
        let mut rng = SmallRng::seed_from_u64(seed);
        let disk = FakeDisk::new();
        let (mut log, replayed) = open(&disk).unwrap();
        prop_assert!(replayed.is_empty());
        let mut appended = fill(&mut log, &mut rng, 12);
        check_reads(&log, &appended);
        let mut disk = disk;
        for _ in 0..3 {
            disk = disk.kill();
            let (mut log, replayed) = open(&disk).unwrap();
            prop_assert_eq!(&replayed, &appended);
            appended.extend(fill(&mut log, &mut rng, 4));
            check_reads(&log, &appended);
        }
    }
}

#[test]
fn records_round_trip_through_a_real_directory() {
    let dir = tempfile::tempdir().unwrap();
    let open = || open_with(Arc::new(OsDisk::open(dir.path()).unwrap()), options()).unwrap();
    let mut rng = SmallRng::seed_from_u64(1);
    let (mut log, _) = open();
    let appended = fill(&mut log, &mut rng, 20);
    check_reads(&log, &appended);
    assert!(log.active_segment() > 3);
    drop(log);

    let (mut log, replayed) = open();
    assert_eq!(replayed, appended);
    let oldest = log.active_segment() - 1;
    log.release_below(oldest).unwrap();
    let more = fill(&mut log, &mut rng, 20);
    let kept = appended
        .into_iter()
        .filter(|(l, _)| l.position.segment >= oldest);
    let expected: Replayed = kept.chain(more).collect();
    check_reads(&log, &expected);
    drop(log);
    assert_eq!(open().1, expected);
}

#[test]
fn batched_read_matches_single_reads() {
    let (mut log, _) = open(&FakeDisk::new()).unwrap();
    let mut located = Vec::new();
    for first in [1, 4, 7, 10] {
        let own: Vec<Record> = (first..first + 3).map(|i| entry(i, 1500)).collect();
        located.extend(log.append(&own).unwrap());
        let group = RaftGroupId(2);
        log.append(&[vote(group)]).unwrap();
    }
    assert!(log.active_segment() > 1);
    let reader = log.reader();
    let entries: Vec<(Index, RecordLocation)> = (1..).map(Index).zip(located).collect();
    let run = |entries: &[(Index, RecordLocation)], limit: usize| {
        let mut found = Vec::new();
        let read = reader.read_entries(entries, RaftGroupId(1), &mut |data| {
            found.push(data);
            found.len() < limit
        });
        read.map(|()| found)
    };
    let single = |(index, located): &(Index, RecordLocation)| {
        let entry = reader.read(*located, RaftGroupId(1), *index);
        entry.unwrap().data
    };
    let singles: Vec<Bytes> = entries[1..].iter().map(single).collect();
    assert_eq!(run(&entries[1..], usize::MAX).unwrap(), singles);
    assert_eq!(run(&entries[1..], 5).unwrap(), singles[..5]);
    assert_eq!(run(&[], 1), Ok(Vec::new()));
}

#[test]
fn read_verifies_group_index_and_length() {
    let (mut log, _) = open(&FakeDisk::new()).unwrap();
    let first = entry(1, 100);
    let state = HardState::default();
    let group = RaftGroupId(1);
    let located = log
        .append(&[first, Record::HardState { group, state }])
        .unwrap();
    let reader = log.reader();
    let corrupt = |located, group, index| {
        let read = reader.read(located, RaftGroupId(group), index);
        assert_matches!(read, Err(Error::Corrupt { .. }));
    };
    reader.read(located[0], RaftGroupId(1), Index(1)).unwrap();
    corrupt(located[0], 2, Index(1));
    corrupt(located[0], 1, Index(2));
    corrupt(located[1], 1, Index(1));
    let mut longer = located[0];
    longer.len += 1;
    corrupt(longer, 1, Index(1));
    longer.len = u32::MAX;
    corrupt(longer, 1, Index(1));
}

#[test]
fn rejected_replay_reports_the_record_position() {
    let disk = FakeDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    let located = log.append(&[entry(1, 10), entry(2, 10)]).unwrap();
    let disk: Arc<dyn Disk> = Arc::new(disk.kill());
    let opened = SharedLog::open(
        disk,
        options(),
        SALT_SEED,
        Position::default(),
        &mut |_, record| match record {
            Record::Entry { entry, .. } if entry.index == 2 => Err("a gap"),
            _ => Ok(()),
        },
    );
    let expected = Error::ReplayRejected {
        file: "00000000000000000001.log".to_owned(),
        offset: u64::from(located[1].position.offset),
        reason: "a gap".to_owned(),
    };
    assert_eq!(opened.err(), Some(expected));
}
