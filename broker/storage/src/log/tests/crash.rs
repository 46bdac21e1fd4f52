//! Crash tests: torn writes, failed syncs and stale data in recycled files.

use super::*;
use std::assert_matches;

/// A model of what was appended to the log and what must survive a crash.
#[derive(Default)]
struct Model {
    /// The records in append order, each with its segment if the append succeeded.
    records: Vec<(Record, Option<u64>)>,
    /// The number of records that are durable.
    synced: usize,
    /// The lower and upper bounds on the number of released records.
    released: (usize, usize),
    serial: u64,
}

impl Model {
    /// Checks the records replayed by a new open against the model, then resets the model to them.
    fn check(&mut self, replayed: Replayed, context: &str) {
        let (at_least, at_most) = self.released;
        let first = match replayed.first() {
            Some((_, first)) => self.records.iter().position(|(r, _)| r == first),
            None => Some(at_most),
        };
        let first =
            first.unwrap_or_else(|| panic!("{context}: replayed a record that was never appended"));
        assert!(
            (at_least..=at_most).contains(&first),
            "{context}: replay starts at {first}, but {:?} records were released",
            self.released
        );
        let end = first + replayed.len();
        assert!(
            end >= self.synced,
            "{context}: replay ends at {end}, but {} records were synced",
            self.synced
        );
        let expected = self.records[first..end].iter().map(|(record, _)| record);
        assert!(
            expected.eq(replayed.iter().map(|(_, record)| record)),
            "{context}: the order changed"
        );
        self.records = replayed
            .into_iter()
            .map(|(located, record)| (record, Some(located.position.segment)))
            .collect();
        self.synced = self.records.len();
        self.released = (0, 0);
    }

    fn append(
        &mut self,
        log: &mut SharedLog,
        count: u64,
        make: &mut dyn FnMut(u64) -> Record,
    ) -> Result<(), Error> {
        let records: Vec<Record> = (0..count).map(|i| make(self.serial + i)).collect();
        self.serial += count;
        let first = self.records.len();
        self.records
            .extend(records.iter().map(|r| (r.clone(), None)));
        for (i, located) in log.append(&records)?.into_iter().enumerate() {
            self.records[first + i].1 = Some(located.position.segment);
        }
        Ok(())
    }

    fn sync(&mut self, log: &mut SharedLog) -> Result<(), Error> {
        log.sync()?;
        self.synced = self.records.len();
        Ok(())
    }

    fn release(&mut self, log: &mut SharedLog, below: u64) -> Result<(), Error> {
        let kept = |(_, segment): &(Record, Option<u64>)| segment.is_some_and(|s| s >= below);
        let released = self.records.iter().position(kept);
        self.released.1 = released.unwrap_or(self.records.len());
        log.release_below(below)?;
        self.synced = self.records.len();
        self.released.0 = self.released.1;
        Ok(())
    }
}

/// Appends, syncs, rolls, releases and reopens. On error, `disk` is the handle that was in use.
fn script(disk: &mut FakeDisk, model: &mut Model) -> Result<(), Error> {
    let mut rng = SmallRng::seed_from_u64(3);
    let (mut log, replayed) = open(disk)?;
    model.check(replayed, "first open");
    for step in 1..=30 {
        let count = rng.random_range(1..8);
        model.append(&mut log, count, &mut |serial| {
            random_record(&mut rng, serial)
        })?;
        if step % 2 == 0 {
            model.sync(&mut log)?;
        }
        if step % 7 == 0 {
            let below = log.active_segment();
            model.release(&mut log, below)?;
        }
        if step % 10 == 0 {
            *disk = disk.kill();
            let (reopened, replayed) = open(disk)?;
            model.check(replayed, "reopening");
            log = reopened;
        }
    }
    Ok(())
}

fn crash_torn(disk: &FakeDisk, rng: &mut SmallRng) -> FakeDisk {
    disk.crash(UnsyncedWrites::Torn(&mut |n| rng.random_range(0..n)))
}

#[test]
fn a_crash_after_any_operation_loses_nothing_synced() {
    let mut disk = FakeDisk::new();
    script(&mut disk, &mut Model::default()).unwrap();
    let ops = disk.ops();
    assert!(ops > 100, "the script is too short: {ops} operations");
    for fail_after in 0..ops {
        for variant in 0..5 {
            let mut disk = FakeDisk::new();
            let mut model = Model::default();
            disk.fail_after_ops(fail_after);
            script(&mut disk, &mut model).expect_err("the power fails");
            let mut rng = SmallRng::seed_from_u64(variant);
            let disk = match variant {
                0 => disk.crash(UnsyncedWrites::Lost),
                1 => disk.crash(UnsyncedWrites::Kept),
                _ => crash_torn(&disk, &mut rng),
            };
            let context = format!("power failure after {fail_after} operations, variant {variant}");
            let opened = open(&disk).unwrap_or_else(|error| panic!("{context}: {error}"));
            let (mut log, replayed) = opened;
            model.check(replayed, &context);
            model
                .append(&mut log, 3, &mut |serial| random_record(&mut rng, serial))
                .unwrap();
            let disk = crash_torn(&disk, &mut rng);
            let (_, replayed) = open(&disk).unwrap_or_else(|error| panic!("{context}: {error}"));
            model.check(replayed, &context);
        }
    }
}

#[test]
fn a_crash_while_reopening_loses_nothing() {
    for seed in 0..40 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let disk = FakeDisk::new();
        let mut model = Model::default();
        let (mut log, _) = open(&disk).unwrap();
        for _ in 0..6 {
            let count = rng.random_range(1..6);
            model
                .append(&mut log, count, &mut |serial| {
                    random_record(&mut rng, serial)
                })
                .unwrap();
            if rng.random_bool(0.3) {
                model.sync(&mut log).unwrap();
            }
        }
        let mut disk = crash_torn(&disk, &mut rng);
        for fail_after in 0.. {
            disk.fail_after_ops(fail_after);
            match open(&disk) {
                Ok((_, replayed)) => {
                    model.check(
                        replayed,
                        &format!("seed {seed}, power failure after {fail_after} operations"),
                    );
                    break;
                }
                Err(_) => disk = crash_torn(&disk, &mut rng),
            }
            let check = disk.fork();
            let (_, replayed) = open(&check).unwrap();
            model.check(
                replayed,
                &format!("seed {seed}, power failure after {fail_after} operations"),
            );
        }
    }
}

/// Returns fixed-size entries, so that a stale block is exactly where a new one would be.
fn fixed_size_entry(serial: u64) -> Record {
    entry(serial, 700)
}

#[test]
fn truncated_torn_tail_never_reappears() {
    let mut torn_tails = 0;
    for seed in 0..500 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut disk = FakeDisk::new();
        let mut model = Model::default();
        for round in 0..6 {
            let context = format!("seed {seed}, round {round}");
            let (mut log, replayed) =
                open(&disk).unwrap_or_else(|error| panic!("{context}: {error}"));
            torn_tails += usize::from(replayed.len() < model.records.len());
            model.check(replayed, &context);
            for _ in 0..rng.random_range(0..6) {
                let count = rng.random_range(1..3);
                model
                    .append(&mut log, count, &mut fixed_size_entry)
                    .unwrap();
                if rng.random_bool(0.2) {
                    model.sync(&mut log).unwrap();
                }
            }
            disk = if rng.random_bool(0.2) {
                disk.kill()
            } else {
                crash_torn(&disk, &mut rng)
            };
        }
    }
    assert!(torn_tails > 500, "too few tails were torn: {torn_tails}");
}

#[test]
fn stale_records_in_a_recycled_file_are_never_replayed() {
    for seed in 0..100 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut disk = FakeDisk::new();
        let mut model = Model::default();
        for round in 0..4 {
            let context = format!("seed {seed}, round {round}");
            let (mut log, replayed) =
                open(&disk).unwrap_or_else(|error| panic!("{context}: {error}"));
            model.check(replayed, &context);
            for _ in 0..40 {
                model.append(&mut log, 2, &mut fixed_size_entry).unwrap();
                if rng.random_bool(0.3) {
                    let below = log.active_segment();
                    model.release(&mut log, below).unwrap();
                }
            }
            disk = crash_torn(&disk, &mut rng);
        }
    }
}

#[test]
fn a_recycled_file_really_holds_old_blocks() {
    let disk = FakeDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    let mut model = Model::default();
    while log.active_segment() < 3 {
        model.append(&mut log, 1, &mut fixed_size_entry).unwrap();
    }
    log.release_below(3).unwrap();
    // The first spare is a fresh file, so roll past it.
    while log.active_segment() < 5 {
        model.append(&mut log, 1, &mut fixed_size_entry).unwrap();
    }
    let bytes = disk.contents("00000000000000000005.log").unwrap();
    let stale_bytes = bytes[8192..].iter().filter(|byte| **byte != 0).count();
    assert!(stale_bytes > 1000);
}

/// A new block's header survives a crash but its body does not, and the stale body in the recycled
/// file has the same layout.
#[test]
fn stale_block_body_is_not_accepted_under_a_new_header() {
    // The filler block ends 40 bytes before a sector boundary, so the next block's body starts a
    // new sector. In addition to its data, an entry has 13 bytes of header and 7 of context, and
    // one more byte if its index is above 127.
    let filler = |index: u64| entry(index, 512 - 40 - 40 - 13 - 7 - usize::from(index > 127));
    let disk = FakeDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    // Write two blocks per segment until every file of the log has been recycled.
    for index in 1..=12 {
        log.append(&[filler(100 + index)]).unwrap();
        log.append(&[entry(index, 11_500)]).unwrap();
        log.release_below(log.active_segment()).unwrap();
    }
    log.append(&[filler(300)]).unwrap();
    log.sync().unwrap();
    let active = log.active_segment();
    let old = disk.contents(&segment::name(active)).unwrap();
    assert_ne!(old[8192], 0, "the file holds a stale entry");
    let located = log.append(&[entry(301, 11_500)]).unwrap()[0];
    assert_eq!(located.position.offset % 512, 0);
    let mut sectors = 0;
    let disk = disk.crash(UnsyncedWrites::Torn(&mut |versions| {
        sectors += 1;
        if sectors == 1 { versions - 1 } else { 0 }
    }));
    let (_, replayed) = open(&disk).unwrap();
    assert_eq!(records(&replayed).last(), Some(&filler(300)));
}

#[test]
fn a_header_whose_sync_failed_is_written_again() {
    let disk = FakeDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    log.append(&[entry(1, 10_000)]).unwrap();
    log.sync().unwrap();
    disk.fail_syncs(true);
    assert!(log.append(&[entry(2, 10_000)]).is_err(), "the roll fails");

    // The header is still in the page cache, but no later sync would write it.
    let disk = disk.kill();
    disk.fail_syncs(false);
    let (mut log, replayed) = open(&disk).unwrap();
    assert_eq!(records(&replayed), [entry(1, 10_000)]);
    log.append(&[entry(2, 10_000)]).unwrap();
    log.sync().unwrap();

    let disk = disk.crash(UnsyncedWrites::Lost);
    let (_, replayed) = open(&disk).unwrap();
    assert_eq!(records(&replayed), [entry(1, 10_000), entry(2, 10_000)]);
}

#[test]
fn records_appended_during_a_sync_are_not_marked_synced() {
    let disk = FakeDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    log.append(&[entry(1, 100)]).unwrap();
    let pending = log.pending_sync().unwrap().expect("an entry");
    let end = log.position();
    pending.sync().unwrap();
    log.append(&[entry(2, 100)]).unwrap();
    log.complete_sync(&pending, Ok(())).unwrap();
    assert_eq!(log.synced_position(), end);
    assert!(log.pending_sync().unwrap().is_some(), "the second entry");

    // Rolling syncs the previous segment. Completing that segment's sync must not mark the new one
    // as synced.
    let pending = log.pending_sync().unwrap().expect("the second entry");
    let before = log.active_segment();
    for index in 3.. {
        log.append(&[entry(index, 1000)]).unwrap();
        if log.active_segment() > before {
            break;
        }
    }
    log.complete_sync(&pending, pending.sync()).unwrap();
    assert!(log.synced_position() < log.position());
}

#[test]
fn no_sync_succeeds_after_a_failed_sync() {
    let disk = FakeDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    log.append(&[entry(1, 100)]).unwrap();
    let pending = log.pending_sync().unwrap().expect("an entry");
    disk.fail_syncs(true);
    let failed = pending.sync();
    assert_matches!(failed, Err(Error::Io { .. }));
    // The kernel reports the failure only once, and the log has not been given the result yet.
    disk.fail_syncs(false);
    assert_eq!(log.sync(), failed);
    assert_eq!(log.complete_sync(&pending, failed.clone()), failed);
    assert_eq!(log.append(&[entry(2, 100)]), Err(Error::Poisoned));
}
