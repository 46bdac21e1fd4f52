//! Damage to a run costs only its own offsets, is found by the scrub, and can be repaired.

use super::harness::{Harness, batch, group, options};
use crate::column_families::ColumnFamilies as _;
use crate::import::ImportBatch;
use crate::log_dir::LogDirOptions;
use crate::purge::PurgeMark;
use crate::runs::repair::{RecordSupply, Repair, RepairScope};
use crate::{Error, damage, export, scrub};
use millrace_common::ids::Offset;
use std::ops::Range;

const ENTRIES: i64 = 600;
const VALUE_BYTES: usize = 5000;

/// Returns a directory in which group 1 has one closed run of two index levels.
fn with_one_run() -> Harness {
    let harness = Harness::with(LogDirOptions {
        base_run_bytes: 8 << 20,
        ..options()
    });
    harness.create(&[1]);
    for _ in 0..ENTRIES {
        harness.append(1, 1, VALUE_BYTES).expect("append");
    }
    harness.seal_and_close(&[1]).expect("seal");
    harness
}

/// Returns the offsets at which a read fails. Every other read must return its offset.
fn unreadable_offsets(harness: &Harness) -> Vec<i64> {
    let is_unreadable =
        |offset: &i64| match harness.read(1, Offset(*offset), Offset(ENTRIES), 200_000) {
            Ok(batches) => {
                assert_eq!(batches[0].base_offset, *offset);
                false
            }
            Err(Error::Damaged(damage)) => {
                assert!(damage.offsets.contains(&Offset(*offset)), "{damage}");
                true
            }
            Err(error) => panic!("offset {offset}: {error}"),
        };
    (0..ENTRIES).filter(is_unreadable).collect()
}

fn run_scrub_pass(harness: &Harness) {
    harness.log_dir.scrub.begin_pass(0);
    while harness.log_dir.scrub.is_in_pass() {
        scrub::step(&harness.log_dir, 1).expect("a step");
    }
}

/// Supplies the entries that the harness wrote, one at a time.
#[derive(Default)]
struct OriginalEntries {
    supplied: Vec<i64>,
}

impl RecordSupply for OriginalEntries {
    type Error = Error;

    fn supply(&mut self, offsets: Range<Offset>) -> Result<ImportBatch, Error> {
        let base = offsets.start;
        self.supplied.push(base.0);
        Ok(ImportBatch {
            base_offset: base,
            next_offset: base + 1,
            entries: vec![(base, batch(base, 1, VALUE_BYTES))],
            aborted: Vec::new(),
        })
    }

    fn pace(&mut self, _: u64) -> Result<(), Error> {
        Ok(())
    }
}

/// Repairs the only run, and returns the offsets that had to be supplied.
fn repair(harness: &Harness) -> Result<Vec<i64>, Error> {
    let runs = harness.runs(1);
    let scope = RepairScope::UnreadableBlocks;
    let mut supply = OriginalEntries::default();
    Repair::write(
        &harness.log_dir,
        group(1),
        &runs,
        scope,
        PurgeMark::default(),
        &mut supply,
    )?
    .commit(None)?;
    Ok(supply.supplied)
}

#[test]
fn repair_needs_exactly_the_offsets_that_cannot_be_read() {
    let damages: [(fn(&Harness), Range<usize>); 3] = [
        (|harness| harness.corrupt_entry(1, Offset(300)), 1..14),
        (
            |harness| {
                let id = harness.runs(1)[0].id(group(1));
                harness.column_families.shorten_run_file(id, 2 << 20);
            },
            // The root of the index is at the end of the file.
            600..601,
        ),
        (
            |harness| {
                let id = harness.runs(1)[0].id(group(1));
                harness.column_families.remove_runs(&[id]).expect("remove");
            },
            600..601,
        ),
    ];

    for (damage, expected_count) in damages {
        let harness = with_one_run();
        damage(&harness);
        let unreadable = unreadable_offsets(&harness);
        assert!(expected_count.contains(&unreadable.len()), "{unreadable:?}");
        assert!(damage::affects(&harness.log_dir, group(1)));

        assert_eq!(repair(&harness).expect("repair"), unreadable);
        assert!(!damage::affects(&harness.log_dir, group(1)));
        harness.check_contiguous(1, Offset(0), 100_000);
        harness.check_files(1);
    }
}

#[test]
fn export_ends_before_a_bad_block() {
    let harness = with_one_run();
    harness.corrupt_entry(1, Offset(30));
    let first_unreadable = Offset(unreadable_offsets(&harness)[0]);

    let export = |from| export::entries(&harness.log_dir, group(1), from, Offset(ENTRIES), 1 << 20);
    let exported = export(Offset(0))
        .expect("export")
        .expect("the records exist");
    assert_eq!(exported.next_offset, first_unreadable);
    assert_eq!(exported.entries.len() as i64, first_unreadable.0);
    assert!(matches!(export(first_unreadable), Err(Error::Damaged(_))));
}

#[test]
fn crash_during_a_repair_leaves_the_old_run_or_the_new_one() {
    for ops in 0.. {
        let harness = with_one_run();
        harness.corrupt_entry(1, Offset(300));
        let before = unreadable_offsets(&harness);

        let families = &harness.column_families;
        families.fail_after_ops(families.ops() + ops);
        let _ = repair(&harness);
        let has_crashed = families.has_failed();

        let after = unreadable_offsets(&harness.crash(ops).expect("reopen"));
        assert!(
            after.is_empty() || (has_crashed && after == before),
            "{ops}: {after:?}"
        );
        if !has_crashed {
            return;
        }
    }
}

#[test]
fn scrub_finds_damage_that_no_read_has_touched_and_remembers_it() {
    let harness = with_one_run();
    run_scrub_pass(&harness);
    assert!(damage::current(&harness.log_dir).is_empty());
    assert_eq!(
        harness.log_dir.stats().scrubbed_bytes,
        harness.runs(1)[0].bytes
    );

    harness.corrupt_entry(1, Offset(ENTRIES - 1));
    run_scrub_pass(&harness);
    assert_eq!(damage::current(&harness.log_dir).len(), 1);

    scrub::store(&harness.log_dir).expect("store");
    let harness = harness.crash(1).expect("reopen");
    assert_eq!(damage::current(&harness.log_dir).len(), 1);
}

#[test]
fn scrub_finds_a_bad_footer() {
    let harness = with_one_run();
    let run = harness.runs(1).remove(0);
    let len = run.file().expect("a file").len as usize;
    harness
        .column_families
        .shorten_run_file(run.id(group(1)), len - 1);
    assert_eq!(unreadable_offsets(&harness), [0; 0]);

    run_scrub_pass(&harness);
    assert!(damage::affects(&harness.log_dir, group(1)));
    assert_eq!(repair(&harness).expect("repair"), [0; 0]);
}

#[test]
fn scrub_resumes_its_pass_after_a_restart() {
    let harness = with_one_run();
    harness.log_dir.scrub.begin_pass(0);
    scrub::step(&harness.log_dir, 0).expect("a step");
    scrub::store(&harness.log_dir).expect("store");
    let before = harness.log_dir.stats().scrubbed_bytes;
    assert!(before > 0);

    let harness = harness.crash(1).expect("reopen");
    run_scrub_pass(&harness);
    let after = harness.log_dir.stats().scrubbed_bytes;
    assert_eq!(before + after, harness.runs(1)[0].bytes);
}
