//! The files of runs on a real file system. RocksDB's own reader is the oracle for their format.
#![allow(clippy::unwrap_used)]

use super::database::INGEST_DIR;
use super::file_table::FileName;
use super::*;
use millrace_common::ids::Offset;
use millrace_storage::keys::{self, RunNumber};
use millrace_storage::run_file::{RunFile, RunFileBuilder, RunFileReader};
use millrace_wire::{BatchBuilder, BatchSettings};
use proptest::prelude::*;
use rocksdb::IteratorMode;
use std::assert_matches;
use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use tempfile::TempDir;

const GROUP: RaftGroupId = RaftGroupId(16);
const ENTRY_BYTES: usize = 64 << 10;

/// A run that a test writes, and the entries that it should have. Their offsets are 0, 1 and so on.
struct TestRun {
    id: RunId,
    file: RunFile,
    entries: Vec<Bytes>,
}

impl TestRun {
    fn new(number: u64) -> TestRun {
        TestRun {
            id: RunId {
                group: GROUP,
                number: RunNumber(number),
            },
            file: RunFile::default(),
            entries: Vec::new(),
        }
    }

    /// Writes and ingests a run with entries of about these sizes.
    fn ingested(families: &RocksColumnFamilies, number: u64, sizes: &[usize]) -> TestRun {
        let mut run = TestRun::new(number);
        run.append(families, sizes);
        run.close(families);
        families.ingest_runs(&[run.id]).unwrap();
        run
    }

    fn append(&mut self, families: &RocksColumnFamilies, sizes: &[usize]) {
        let bytes = sizes.iter().sum::<usize>() as u64;
        let mut file = RunFileBuilder::open(families, self.id, self.file.clone(), bytes).unwrap();
        for size in sizes {
            let base_offset = self.entries.len() as i64;
            let mut batch = BatchBuilder::new(BatchSettings {
                base_offset,
                ..BatchSettings::default()
            });
            batch.push(
                base_offset,
                None,
                Some(&vec![self.id.number.0 as u8; *size]),
            );

            let batch = batch.build().unwrap();
            file.push(Offset(base_offset), &batch).unwrap();
            self.entries.push(batch);
        }
        self.file = file.finish().unwrap().file;
    }

    fn close(&mut self, families: &RocksColumnFamilies) {
        let file = RunFileBuilder::open(families, self.id, self.file.clone(), 0).unwrap();
        self.file = file.close().unwrap().file;
    }

    fn read_with(&self, reader: Box<dyn RunReader>, from: usize) -> Result<Vec<Bytes>, Error> {
        let mut entries = Vec::new();
        let from = Offset(from as i64);
        RunFileReader::new(reader, self.id).scan(
            &self.file,
            from,
            128 << 10,
            &mut |_, batches| {
                entries.push(Bytes::copy_from_slice(batches));
                true
            },
        )?;
        Ok(entries)
    }

    fn read(&self, families: &RocksColumnFamilies) -> Result<Vec<Bytes>, Error> {
        self.read_with(families.read_run(self.id)?, 0)
    }

    fn path(&self, families: &RocksColumnFamilies) -> PathBuf {
        families.read_run(self.id).unwrap().path().into()
    }
}

/// Returns the values that RocksDB's iterator finds in the column family of [`GROUP`].
fn rocksdb_values(families: &RocksColumnFamilies) -> Vec<Bytes> {
    let cf = families.database.cf(&record_family(GROUP)).unwrap();
    let rows = families.database.db.iterator_cf(cf, IteratorMode::Start);
    rows.map(|row| row.unwrap().1.into()).collect()
}

fn open_in(dir: &TempDir, low_space_bytes: u64) -> RocksColumnFamilies {
    let settings = RocksSettings {
        low_space_bytes,
        ..RocksSettings::default()
    };
    RocksColumnFamilies::open_with(dir.path(), &settings).unwrap()
}

/// Opens column families with two closed runs of 1 MiB each.
fn two_runs(low_space_bytes: u64) -> (TempDir, RocksColumnFamilies, [TestRun; 2]) {
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, low_space_bytes);
    let runs = [1, 2].map(|number| TestRun::ingested(&families, number, &[ENTRY_BYTES; 16]));
    (dir, families, runs)
}

fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap();
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|e| e == extension))
        .collect();
    files.sort();
    files
}

fn flip_bit(file: &Path, offset: u64) {
    let file = fs::File::options()
        .read(true)
        .write(true)
        .open(file)
        .unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 0x10], offset).unwrap();
}

fn await_empty_trash(dir: &TempDir, families: &RocksColumnFamilies) {
    let started = std::time::Instant::now();
    while !files(&dir.path().join(trash::TRASH_DIR), "sst").is_empty() || families.trash_bytes() > 0
    {
        assert!(
            started.elapsed().as_secs() < 60,
            "timed out waiting for the trash to be emptied"
        );
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
}

#[track_caller]
fn assert_corrupt<T>(result: Result<T, Error>, expected_text: &str) {
    let error = result.err().expect("the corruption is detected");
    assert_matches!(error, Error::Corrupt { .. });
    assert!(error.to_string().contains(expected_text), "{error}");
}

fn any_appends() -> impl Strategy<Value = Vec<Vec<usize>>> {
    let size = prop_oneof![30 => 0..300usize, 10 => 0..70_000usize, 1 => 0..(3usize << 19)];
    prop::collection::vec(prop::collection::vec(size, 1..6), 1..50)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn rocksdb_finds_every_record_of_a_closed_run(appends in any_appends(), from: prop::sample::Index) {
        let dir = TempDir::new().unwrap();
        let families = open_in(&dir, 0);
        let mut run = TestRun::new(1);
        appends.iter().for_each(|sizes| run.append(&families, sizes));
        prop_assert!(run.read(&families).unwrap() == run.entries);

        run.close(&families);
        families.ingest_runs(&[run.id]).unwrap();
        drop(families);
        let families = open_in(&dir, 0);
        prop_assert!(rocksdb_values(&families) == run.entries);

        let from = from.index(run.entries.len());
        let reader = families.read_run(run.id).unwrap();
        prop_assert!(run.read_with(reader, from).unwrap() == run.entries[from..]);

        let cf = families.database.cf(&record_family(GROUP)).unwrap();
        let found = families.database.db.get_cf(cf, keys::record(run.id, Offset(from as i64)));
        prop_assert!(found.unwrap().unwrap() == run.entries[from]);
    }

    #[test]
    fn no_flipped_bit_changes_what_is_read(at: prop::sample::Index) {
        let dir = TempDir::new().unwrap();
        let families = open_in(&dir, 0);
        let mut run = TestRun::new(1);
        (0..40).for_each(|_| run.append(&families, &[1]));

        flip_bit(&run.path(&families), at.index(run.file.len as usize) as u64);
        assert_corrupt(run.read(&families), "16-1.sst");
    }
}

#[test]
fn trickle_takes_no_padding_and_keeps_a_small_row() {
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, 0);
    let mut run = TestRun::new(1);
    for _ in 0..2_100 {
        run.append(&families, &[100]);
        assert!(run.file.index_roots.len() < 1_000);
    }
    assert!(run.file.len < 2_100 * 250, "{}", run.file.len);

    run.close(&families);
    families.ingest_runs(&[run.id]).unwrap();
    assert!(run.read(&families).unwrap() == run.entries);
    assert!(rocksdb_values(&families) == run.entries);
}

#[test]
fn intact_blocks_of_another_run_are_detected() {
    let (_dir, families, [first, second]) = two_runs(0);
    fs::copy(first.path(&families), second.path(&families)).unwrap();
    assert_corrupt(second.read(&families), "checksum mismatch");
}

#[test]
fn missing_or_short_open_run_is_corruption() {
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, 0);
    let mut run = TestRun::new(1);
    run.append(&families, &[100]);
    let len = run.file.len;

    families.truncate_run(run.id, len - 1).unwrap();
    assert_corrupt(run.read(&families), "16-1.sst");
    assert_corrupt(families.append_to_run(run.id, len, len), "16-1.sst");

    fs::remove_file(run.path(&families)).unwrap();
    assert_corrupt(run.read(&families), "16-1.sst");
    assert_corrupt(families.append_to_run(run.id, len, len), "16-1.sst");
}

#[test]
fn space_allocated_ahead_is_released_by_closing_and_on_a_full_disk() {
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, 0);
    let mut runs = [1, 2].map(TestRun::new);
    for run in &mut runs {
        run.append(&families, &[2 << 20]);
        run.append(&families, &[1]);
    }
    let has_excess = |families: &RocksColumnFamilies, run: &TestRun| {
        fs::metadata(run.path(families)).unwrap().blocks() * 512 > run.file.len + (64 << 10)
    };
    assert!(runs.iter().all(|run| has_excess(&families, run)));

    runs[0].close(&families);
    families.ingest_runs(&[runs[0].id]).unwrap();
    drop(families);
    let families = open_in(&dir, u64::MAX);
    families.truncate_run(runs[1].id, runs[1].file.len).unwrap();
    assert!(!runs.iter().any(|run| has_excess(&families, run)));
}

#[test]
fn removal_takes_whole_files_and_spares_those_in_between() {
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, 0);
    let mut runs = Vec::from_iter((1..=4).map(TestRun::new));
    for run in &mut runs {
        run.append(&families, &[100]);
        run.close(&families);
    }
    families.ingest_runs(&[runs[2].id]).unwrap();
    families.ingest_runs(&families.list_runs()).unwrap();
    assert_eq!(rocksdb_values(&families).len(), 4);

    families
        .remove_runs(&[3, 0, 1].map(|at| runs[at].id))
        .unwrap();
    assert_eq!(rocksdb_values(&families), runs[2].entries);
    assert_eq!(files(dir.path(), "sst"), [runs[2].path(&families)]);
    assert_eq!(families.disk_bytes().unwrap(), runs[2].file.len);
}

#[test]
fn ingestion_leaves_no_records_in_the_block_cache() {
    let (_dir, families, _runs) = two_runs(0);
    assert!(families.cached_bytes() < ENTRY_BYTES);
}

#[test]
fn file_with_two_names_is_read_removed_and_never_truncated() {
    // With this many files, the first name outlives an ingestion.
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, 0);
    (10..210).for_each(|number| TestRun::new(number).append(&families, &[1]));
    let [kept, removed] = [1, 2].map(|number| TestRun::ingested(&families, number, &[1 << 20]));
    let own_path = dir.path().join(FileName::Own.path(kept.id));
    assert_eq!(kept.path(&families), own_path);

    families.remove_runs(&[removed.id]).unwrap();
    await_empty_trash(&dir, &families);
    assert_eq!(files(dir.path(), "sst").len(), 1);

    drop(families);
    let families = open_in(&dir, 0);
    assert!(!own_path.exists());
    assert_corrupt(families.truncate_run(kept.id, 1), "16-1.sst");
    assert!(kept.read(&families).unwrap() == kept.entries);
    assert_eq!(
        families.file_counts(),
        RunFileCounts {
            open: 200,
            closed: 1
        }
    );
}

#[test]
fn removed_files_are_truncated_unless_a_backup_links_them() {
    let (dir, families, [first, second]) = two_runs(0);
    let watched = fs::File::open(first.path(&families)).unwrap();
    let backup = dir.path().join("backup");
    fs::hard_link(second.path(&families), &backup).unwrap();

    families.remove_runs(&[first.id, second.id]).unwrap();
    await_empty_trash(&dir, &families);
    assert_eq!(watched.metadata().unwrap().len(), 0);
    assert_eq!(fs::metadata(backup).unwrap().len(), second.file.len);
}

#[test]
fn lease_keeps_a_removed_file() {
    let (dir, families, [run, _]) = two_runs(0);
    let lease = families.lease_run(run.id, 0..1).unwrap();
    families.remove_runs(&[run.id]).unwrap();
    assert!(families.lease_run(run.id, 0..1).is_none());

    assert!(families.trash_bytes() > 0);
    assert!(run.read_with(lease, 0).unwrap() == run.entries);
    await_empty_trash(&dir, &families);
}

#[test]
fn erasure_revokes_leases() {
    // With little free space, removed files bypass the trash.
    for low_space_bytes in [0, u64::MAX] {
        let (_dir, families, [run, _]) = two_runs(low_space_bytes);
        let lease = families.lease_run(run.id, 0..1).unwrap();
        families.remove_runs(&[run.id]).unwrap();
        families.empty_trash().unwrap();
        assert!(run.read_with(lease, 0).is_err());
    }
}

#[test]
fn leases_are_limited() {
    let (_dir, families, [run, _]) = two_runs(0);
    let lease = || families.lease_run(run.id, 0..1);
    let mut leases = Vec::from_iter((0..leases::MAX_LEASES).map(|_| lease().unwrap()));
    assert!(lease().is_none());
    leases.pop();
    assert!(lease().is_some());
}

#[test]
fn low_disk_space_is_reclaimed_immediately() {
    let (dir, families, [run, _]) = two_runs(u64::MAX);
    let path = run.path(&families);
    families.remove_runs(&[run.id]).unwrap();
    assert!(!path.exists());
    assert!(!dir.path().join(trash::TRASH_DIR).exists());
}

#[test]
fn trash_left_by_a_crash_is_removed_without_losing_records() {
    let (dir, families, [run, _]) = two_runs(0);
    let path = run.path(&families);
    drop(families);

    // One file was linked into the trash but not yet dropped. Another was partly truncated.
    let trash = dir.path().join(trash::TRASH_DIR);
    fs::create_dir(&trash).unwrap();
    fs::hard_link(&path, trash.join(path.file_name().unwrap())).unwrap();
    fs::write(trash.join("000001.sst"), vec![1; 1 << 20]).unwrap();

    let families = open_in(&dir, 0);
    await_empty_trash(&dir, &families);
    assert_eq!(rocksdb_values(&families).len(), 32);
}

#[test]
fn rows_are_written_without_the_wal() {
    let (dir, families, _) = two_runs(0);
    let rows = Vec::from_iter((0..5).map(|key| (vec![key], Some(vec![key; 1000]))));
    families.put(&rows).unwrap();
    families.put(&[(vec![2], None)]).unwrap();
    families.flush().unwrap();
    for log in files(dir.path(), "log") {
        assert_eq!(fs::metadata(log).unwrap().len(), 0);
    }

    let mut keys = Vec::new();
    let scanned = families.scan(&[1], &[4], 0, &mut |key, _| {
        keys.push(key[0]);
        true
    });
    scanned.unwrap();
    assert_eq!(keys, [1, 3]);
}

#[test]
fn interrupted_ingest_is_cleaned_up_at_open_and_can_be_repeated() {
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, 0);
    let mut run = TestRun::new(1);
    run.append(&families, &[100]);
    run.close(&families);
    let path = run.path(&families);
    drop(families);

    // The file was linked into the database, but never recorded in the manifest.
    let ingest = dir.path().join(INGEST_DIR);
    fs::hard_link(&path, ingest.join("1.sst")).unwrap();
    fs::hard_link(&path, dir.path().join("000999.sst")).unwrap();

    let families = open_in(&dir, 0);
    assert_eq!(fs::metadata(&path).unwrap().nlink(), 1);
    families.ingest_runs(&[run.id]).unwrap();
    assert_eq!(rocksdb_values(&families), run.entries);
}

#[test]
fn corrupt_file_does_not_keep_others_from_being_ingested() {
    let dir = TempDir::new().unwrap();
    let families = open_in(&dir, 0);
    let mut runs = [1, 2].map(TestRun::new);
    for run in &mut runs {
        run.append(&families, &[100]);
        run.close(&families);
    }

    flip_bit(&runs[0].path(&families), 50);
    assert_corrupt(families.ingest_runs(&families.list_runs()), "1.sst");
    assert_eq!(rocksdb_values(&families), runs[1].entries);
}

#[test]
fn second_open_is_rejected() {
    let (dir, first, _) = two_runs(0);
    let error = RocksColumnFamilies::open(dir.path()).err().unwrap();
    assert_matches!(error, Error::Io { .. });
    TestRun::ingested(&first, 3, &[1]);
}

#[test]
fn older_format_is_rejected_and_left_untouched() {
    let dir = TempDir::new().unwrap();
    fs::create_dir(dir.path().join("packed-00")).unwrap();
    let error = RocksColumnFamilies::open(dir.path()).err().unwrap();
    assert!(
        error.to_string().contains("earlier development build"),
        "{error}"
    );
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn corrupt_files_are_reported_at_open() {
    let check = |corrupt_files: &dyn Fn(&Path), expected_text: &str| {
        let (dir, families, _) = two_runs(0);
        drop(families);
        corrupt_files(dir.path());
        assert_corrupt(RocksColumnFamilies::open(dir.path()), expected_text);
        assert!(!files(dir.path(), "sst").is_empty());
    };
    let manifest = |dir: &Path| {
        let current = fs::read_to_string(dir.join("CURRENT")).unwrap();
        dir.join(current.trim())
    };
    check(&|f| fs::remove_file(f.join("CURRENT")).unwrap(), "CURRENT");
    check(
        &|f| fs::write(f.join("CURRENT"), "nonsense\n").unwrap(),
        "CURRENT",
    );
    check(&|f| fs::write(f.join("CURRENT"), "").unwrap(), "CURRENT");
    check(&|f| fs::remove_file(manifest(f)).unwrap(), "MANIFEST");
    check(&|f| flip_bit(&manifest(f), 200), "MANIFEST");
}

#[test]
fn bad_file_of_a_closed_run_is_evicted_at_open() {
    let remove = |file: &Path| fs::remove_file(file).unwrap();
    let shorten = |file: &Path| {
        let len = fs::metadata(file).unwrap().len();
        let file = fs::File::options().write(true).open(file).unwrap();
        file.set_len(len - 1).unwrap();
    };
    let flip_footer = |file: &Path| flip_bit(file, fs::metadata(file).unwrap().len() - 1);

    let cases: [(&dyn Fn(&Path), bool); 3] =
        [(&remove, false), (&shorten, true), (&flip_footer, true)];
    for (damage, keeps_records) in cases {
        let (dir, families, [bad, good]) = two_runs(0);
        let path = bad.path(&families);
        drop(families);
        damage(&path);

        // The second open finds nothing left to evict.
        for expected in [vec![bad.id], Vec::new()] {
            let families = open_in(&dir, 0);
            assert_eq!(families.evicted_runs(), expected);
            assert_eq!(rocksdb_values(&families), good.entries);
            assert_eq!(good.read(&families).unwrap(), good.entries);
            if keeps_records {
                assert_eq!(bad.read(&families).unwrap(), bad.entries);
            }
        }
    }
}

#[test]
fn no_flipped_bit_at_the_end_of_a_closed_run_keeps_the_database_from_opening() {
    for distance in (5..900).step_by(25) {
        let (dir, families, [bad, good]) = two_runs(0);
        let path = bad.path(&families);
        drop(families);
        flip_bit(&path, fs::metadata(&path).unwrap().len() - distance);

        let families = open_in(&dir, 0);
        assert_eq!(good.read(&families).unwrap(), good.entries);
        assert_eq!(bad.read(&families).unwrap(), bad.entries);
    }
}
