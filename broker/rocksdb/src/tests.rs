//! RocksDB-specific tests: SST files, their levels, and corruption.
#![allow(clippy::unwrap_used)]

use super::database::INGEST_DIR;
use super::*;
use crate::contract::copy;
use proptest::prelude::*;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use tempfile::TempDir;

const RECORDS: ColumnFamily = ColumnFamily::Records(0);
const PACKED: ColumnFamily = ColumnFamily::Packed(0);
const ROW_BYTES: usize = 64 << 10;

/// Builds a run of `rows` rows of 64 KiB whose keys start with `name`.
fn run(name: &str, rows: u32) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    (0..rows).map(move |n| {
        (
            format!("{name}{n:04}").into_bytes(),
            Bytes::from(vec![n as u8; ROW_BYTES]),
        )
    })
}

fn keys(families: &RocksColumnFamilies, family: ColumnFamily) -> Result<Vec<String>, Error> {
    let mut keys = Vec::new();
    families.scan(family, b"", b"zzzz", 0, &mut |key, _| {
        keys.push(String::from_utf8(key.to_vec()).unwrap());
        true
    })?;
    Ok(keys)
}

/// Returns the database directory of [`PACKED`].
fn packed(dir: &TempDir) -> PathBuf {
    dir.path().join(name(PACKED))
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

fn level(families: &RocksColumnFamilies, family: ColumnFamily, level: usize) -> u64 {
    let name = format!("rocksdb.num-files-at-level{level}");
    let count = families.read(family, |database, cf| {
        Ok(database.db.property_value_cf(cf, &name).unwrap().unwrap())
    });
    count.unwrap().parse().unwrap()
}

#[track_caller]
fn assert_corrupt<T>(result: Result<T, Error>, expected_text: &str) {
    match result.err().expect("the corruption is detected") {
        Error::Corrupt { reason, .. } => assert!(reason.contains(expected_text), "{reason}"),
        error => panic!("not reported as corruption: {error}"),
    }
}

#[test]
fn runs_are_ingested_at_the_bottom_level_and_dropped_as_whole_files() {
    let dir = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    for name in ["c", "a", "b", "d"] {
        families.ingest(RECORDS, &mut run(name, 4)).unwrap();
    }
    assert_eq!(level(&families, RECORDS, 6), 4);
    families.drop_range(RECORDS, b"a", b"c").unwrap();
    assert_eq!(level(&families, RECORDS, 6), 2);
    assert_eq!(files(dir.path(), "sst").len(), 2);
    families.ingest(RECORDS, &mut run("b", 4)).unwrap();
    assert_eq!(level(&families, RECORDS, 6), 3);
}

/// Opens column families with two runs, `a` and `b`, of 1 MiB each, and also returns their files.
fn two_runs(low_space_bytes: u64) -> (TempDir, RocksColumnFamilies, Vec<PathBuf>) {
    let dir = TempDir::new().unwrap();
    let settings = RocksSettings {
        low_space_bytes,
        ..RocksSettings::default()
    };
    let families = RocksColumnFamilies::open_with(dir.path(), &settings).unwrap();
    for name in ["a", "b"] {
        families.ingest(RECORDS, &mut run(name, 16)).unwrap();
    }
    let tables = files(dir.path(), "sst");
    (dir, families, tables)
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

#[test]
fn dropped_files_are_truncated_unless_a_backup_links_them() {
    let (dir, families, tables) = two_runs(0);
    let watched = fs::File::open(&tables[0]).unwrap();
    let backup = dir.path().join("backup");
    let whole = fs::read(&tables[1]).unwrap();
    fs::hard_link(&tables[1], &backup).unwrap();
    families.drop_range(RECORDS, b"a", b"c").unwrap();
    await_empty_trash(&dir, &families);
    assert_eq!(watched.metadata().unwrap().len(), 0);
    assert!(fs::read(backup).unwrap() == whole);
}

#[test]
fn scan_completes_when_its_file_is_dropped_concurrently() {
    let (dir, families, _) = two_runs(0);
    let mut rows = 0;
    let read = families.scan(RECORDS, b"a", b"c", 0, &mut |_, _| {
        if rows == 0 {
            families.drop_range(RECORDS, b"a", b"c").unwrap();
            await_empty_trash(&dir, &families);
        }
        rows += 1;
        true
    });
    read.unwrap();
    assert_eq!(rows, 32);
}

fn open_extents(families: &RocksColumnFamilies, from: &str) -> Option<Box<dyn ExtentReader>> {
    families.open_extents(RECORDS, from.as_bytes(), &mut |_, _| true)
}

#[test]
fn extent_reader_keeps_its_dropped_file_and_later_readers_get_the_new_one() {
    let (dir, families, _) = two_runs(0);
    let mut old = open_extents(&families, "a0000").unwrap();
    families.drop_range(RECORDS, b"a", b"b").unwrap();
    assert!(open_extents(&families, "a0000").is_none());

    let mut rows = run("a", 1).map(|(key, _)| (key, Bytes::from("new".repeat(100))));
    families.ingest(RECORDS, &mut rows).unwrap();
    let mut new = open_extents(&families, "a0000").unwrap();
    assert_eq!(new.read_blocking().unwrap(), "new".repeat(100));

    let expected = run("a", 16).map(|(_, value)| value);
    assert!(std::iter::from_fn(|| old.read_blocking()).eq(expected));
    assert!(families.trash_bytes() > 0);
    drop(old);
    await_empty_trash(&dir, &families);
}

#[test]
fn erasure_closes_the_file_of_a_stalled_extent_reader() {
    // With little free space, dropped files bypass the trash.
    for low_space_bytes in [0, u64::MAX] {
        let (_dir, families, _) = two_runs(low_space_bytes);
        let mut reader = open_extents(&families, "a0000").unwrap();
        families.drop_range(RECORDS, b"a", b"b").unwrap();
        families.purge_dropped().unwrap();
        assert!(reader.read_blocking().is_none());
    }
}

#[test]
fn extent_reader_stops_at_a_corrupt_block() {
    let (_dir, families, tables) = two_runs(0);
    let mut reader = open_extents(&families, "a0001").unwrap();
    flip_bit(&tables[0], 3 * ROW_BYTES as u64);
    assert!(reader.read_blocking().is_some());
    assert!(reader.read_cached().is_none());
    assert!(reader.read_blocking().is_none());
}

#[test]
fn rewritten_files_and_small_rows_have_no_extents() {
    let (_dir, families, _) = two_runs(0);
    families.drop_range(RECORDS, b"a0004", b"a0008").unwrap();
    let mut small = run("c", 100).map(|(key, value)| (key, value.slice(..100)));
    families.ingest(RECORDS, &mut small).unwrap();
    assert!(open_extents(&families, "a0000").is_none());
    assert!(open_extents(&families, "c0000").is_none());
}

#[test]
fn small_part_of_a_block_is_not_read_by_extent() {
    let (_dir, families, _) = two_runs(0);
    let mut rows = run("c", 10).map(|(key, value)| (key, value.slice(..1000)));
    families.ingest(RECORDS, &mut rows).unwrap();
    assert!(open_extents(&families, "c0001").is_some());
    assert!(open_extents(&families, "c0009").is_none());
}

#[test]
fn extent_readers_are_limited() {
    let (_dir, families, _) = two_runs(0);
    let open = || open_extents(&families, "a0015");
    let mut readers = Vec::from_iter((0..leases::MAX_LEASES).map(|_| open().unwrap()));
    assert!(open().is_none());
    readers.pop();
    assert!(open().is_some());
}

#[test]
fn low_disk_space_is_reclaimed_immediately() {
    let (dir, families, tables) = two_runs(u64::MAX);
    families.drop_range(RECORDS, b"a", b"b").unwrap();
    assert!(!tables[0].exists());
    assert!(!dir.path().join(trash::TRASH_DIR).exists());
}

#[test]
fn trash_left_by_a_crash_is_removed_without_losing_records() {
    let (dir, families, tables) = two_runs(0);
    drop(families);
    let trash = dir.path().join(trash::TRASH_DIR);
    fs::create_dir(&trash).unwrap();
    // One file was linked into the trash but not yet dropped. Another was partly truncated.
    fs::hard_link(&tables[0], trash.join(tables[0].file_name().unwrap())).unwrap();
    fs::write(trash.join("000001.sst"), vec![1; 1 << 20]).unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    await_empty_trash(&dir, &families);
    assert_eq!(keys(&families, RECORDS).unwrap().len(), 32);
}

#[test]
fn partly_dropped_run_leaves_no_tombstone() {
    let dir = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    families.ingest(RECORDS, &mut run("a", 8)).unwrap();
    families.ingest(RECORDS, &mut run("b", 8)).unwrap();
    let before = families.disk_bytes().unwrap();
    families.drop_range(RECORDS, b"a0004", b"b0004").unwrap();
    assert_eq!(level(&families, RECORDS, 0), 0);
    let after = families.disk_bytes().unwrap();
    assert!(after < before * 5 / 8, "{after} of {before} bytes are left");
    assert_eq!(keys(&families, RECORDS).unwrap().len(), 8);
}

#[test]
fn dropped_packed_range_is_reclaimed() {
    let dir = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    families.ingest(PACKED, &mut run("a", 16)).unwrap();
    let before = families.disk_bytes().unwrap();
    families.drop_range(PACKED, b"a0001", b"a0015").unwrap();
    assert_eq!(keys(&families, PACKED).unwrap(), ["a0000", "a0015"]);
    families.compact_packed().unwrap();
    let after = families.disk_bytes().unwrap();
    assert!(after < before / 4, "{after} of {before} bytes are left");
    assert_eq!(keys(&families, PACKED).unwrap(), ["a0000", "a0015"]);
}

fn any_file_contains(path: &Path, text: &[u8]) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| any_file_contains(&entry.unwrap().path(), text)),
        Err(_) => fs::read(path).is_ok_and(|bytes| bytes.windows(text.len()).any(|at| at == text)),
    }
}

#[test]
fn purge_removes_rows_that_were_dropped_before_a_restart() {
    let dir = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    for family in [RECORDS, PACKED] {
        let rows = [("a", "kept"), ("b", "personal data"), ("c", "kept")];
        let rows = rows.map(|(key, value)| (key.as_bytes().to_vec(), Bytes::from(value)));
        families.ingest(family, &mut rows.into_iter()).unwrap();
    }
    families.drop_range(PACKED, b"b", b"c").unwrap();
    families.flush().unwrap();
    // This drop stops before its compaction, as in a crash.
    let cf = families.main.cf(&name(RECORDS)).unwrap();
    families.main.delete_range(cf, b"b", b"c").unwrap();
    families.main.flush(cf).unwrap();
    drop(families);
    assert!(any_file_contains(dir.path(), b"personal data"));

    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    let trash_dir = dir.path().join(crate::trash::TRASH_DIR);
    fs::create_dir_all(&trash_dir).unwrap();
    fs::write(trash_dir.join("999999.sst"), "personal data").unwrap();
    families.purge_dropped().unwrap();
    for family in [RECORDS, PACKED] {
        assert_eq!(keys(&families, family).unwrap(), ["a", "c"]);
    }
    drop(families);
    assert!(!any_file_contains(dir.path(), b"personal data"));
}

#[test]
fn rocksdb_wal_stays_empty() {
    let dir = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    let log_bytes = || -> u64 {
        let logs = [dir.path().to_owned(), packed(&dir)].map(|dir| files(&dir, "log"));
        logs.iter()
            .flatten()
            .map(|f| fs::metadata(f).unwrap().len())
            .sum()
    };
    let change = |n: u8| (vec![n; 100], Some(vec![n; 1000]));
    for n in 0..50 {
        families.put(&[change(n)]).unwrap();
        families
            .ingest(RECORDS, &mut run(&format!("r{n}-"), 1))
            .unwrap();
        families
            .ingest(PACKED, &mut run(&format!("p{n:02}-"), 2))
            .unwrap();
    }
    families
        .drop_range(PACKED, b"p01-0001", b"p40-0001")
        .unwrap();
    families.drop_range(ColumnFamily::Rows, &[1], &[2]).unwrap();
    assert_eq!(log_bytes(), 0);
    families.flush().unwrap();
    assert_eq!(log_bytes(), 0);
}

#[test]
fn interrupted_ingest_is_cleaned_up_at_open() {
    let dir = TempDir::new().unwrap();
    drop(RocksColumnFamilies::open(dir.path()).unwrap());
    let ingest = dir.path().join(INGEST_DIR);
    fs::write(ingest.join("0.sst"), b"half a file").unwrap();
    // A finished file that was linked into the database but never recorded in the manifest.
    fs::write(dir.path().join("000999.sst"), b"linked").unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    assert_eq!(files(&ingest, "sst"), Vec::<PathBuf>::new());
    assert_eq!(files(dir.path(), "sst"), Vec::<PathBuf>::new());
    families.ingest(RECORDS, &mut run("a", 1)).unwrap();
    let unsorted = run("b", 2).chain(run("a", 1));
    families.ingest(RECORDS, &mut { unsorted }).unwrap_err();
    families.ingest(RECORDS, &mut run("a", 1)).unwrap_err();
    assert_eq!(files(&ingest, "sst"), Vec::<PathBuf>::new());
}

#[test]
fn second_open_is_rejected() {
    let dir = TempDir::new().unwrap();
    let first = RocksColumnFamilies::open(dir.path()).unwrap();
    let error = RocksColumnFamilies::open(dir.path()).err().unwrap();
    assert!(matches!(error, Error::Io { .. }), "{error}");
    first.ingest(RECORDS, &mut run("a", 1)).unwrap();
}

#[test]
fn flipped_bit_fails_the_read_and_names_the_file() {
    let dir = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    families.ingest(RECORDS, &mut run("a", 8)).unwrap();
    families.ingest(RECORDS, &mut run("b", 8)).unwrap();
    drop(families);
    let corrupt_file = files(dir.path(), "sst").remove(0);
    flip_bit(&corrupt_file, 3 * ROW_BYTES as u64);
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    let name = corrupt_file.file_name().unwrap().to_str().unwrap();
    for readahead_bytes in [0, 1 << 20] {
        let mut seen = 0;
        let scanned = families.scan(RECORDS, b"a", b"b", readahead_bytes, &mut |_, _| {
            seen += 1;
            true
        });
        assert_corrupt(scanned, name);
        assert!(seen < 8);
    }
    assert_corrupt(families.get(RECORDS, b"a0002"), name);
    let last = families.last_at_or_before(RECORDS, b"a", b"a0002");
    assert_corrupt(last, name);
    // The corruption is confined to its file. Other files are readable, and the corrupt run can be
    // dropped and ingested again.
    assert!(families.get(RECORDS, b"b0000").unwrap().is_some());
    families.drop_range(RECORDS, b"a", b"b").unwrap();
    families.ingest(RECORDS, &mut run("a", 8)).unwrap();
    assert_eq!(keys(&families, RECORDS).unwrap().len(), 16);
}

/// Opens column families in which compaction will find corruption in the packed run `a`. Another
/// packed run and a record run are intact.
fn with_corrupt_packed_run() -> (TempDir, RocksColumnFamilies) {
    let dir = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    families.ingest(PACKED, &mut run("a", 8)).unwrap();
    families.ingest(PACKED, &mut run("c", 8)).unwrap();
    families.ingest(RECORDS, &mut run("a", 8)).unwrap();
    drop(families);
    flip_bit(&files(&packed(&dir), "sst")[0], 3 * ROW_BYTES as u64);
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    (dir, families)
}

#[test]
fn corruption_found_by_compaction_does_not_stop_writes() {
    let (dir, families) = with_corrupt_packed_run();
    families.drop_range(PACKED, b"a0006", b"a0007").unwrap();
    families.drop_range(PACKED, b"c0002", b"c0004").unwrap();
    assert!(families.accepts_runs(PACKED));
    families.compact_packed().unwrap();
    assert!(!families.accepts_runs(PACKED));
    let check = |families: &RocksColumnFamilies| {
        assert_corrupt(keys(families, PACKED), ".sst");
        assert!(families.get(PACKED, b"a0007").unwrap().is_some());
        assert_eq!(families.get(PACKED, b"a0006").unwrap(), None);
        assert_eq!(families.get(PACKED, b"c0002").unwrap(), None);
        assert_eq!(families.get(PACKED, b"c0003").unwrap(), None);
        assert!(families.get(PACKED, b"c0004").unwrap().is_some());
        assert_eq!(keys(families, RECORDS).unwrap().len(), 8);
    };
    check(&families);
    families.put(&[(b"row".to_vec(), Some(vec![1]))]).unwrap();
    families.ingest(RECORDS, &mut run("b", 8)).unwrap();
    families.drop_range(RECORDS, b"b", b"c").unwrap();
    // A quarantined column family still accepts ingests, as a last resort, and drops.
    families.ingest(PACKED, &mut run("d", 2)).unwrap();
    families.drop_range(PACKED, b"d0000", b"d0001").unwrap();
    families.flush().unwrap();
    families.compact_packed().unwrap();
    check(&families);
    drop(families);
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    check(&families);
    assert_eq!(families.get(PACKED, b"d0000").unwrap(), None);
    assert!(families.get(PACKED, b"d0001").unwrap().is_some());
    assert!(families.get(ColumnFamily::Rows, b"row").unwrap().is_some());
}

#[test]
fn first_write_after_a_failed_compaction_succeeds() {
    for write in 0..3 {
        let (_folder, families) = with_corrupt_packed_run();
        families.drop_range(PACKED, b"a0006", b"a0007").unwrap();
        families.flush().unwrap();
        // This drop is unflushed when the database stops, and must still take effect.
        families.drop_range(PACKED, b"c0001", b"c0005").unwrap();
        families
            .read(PACKED, |database, cf| {
                let db = &database.db;
                db.compact_range_cf(cf, Some(b"a"), Some(b"b"));
                assert_corrupt(database.check_writable(), ".sst");
                Ok(())
            })
            .unwrap();
        match write {
            0 => drop(families.ingest(PACKED, &mut run("b", 8)).unwrap()),
            1 => families.drop_range(PACKED, b"c0006", b"c0007").unwrap(),
            _ => families.flush().unwrap(),
        }
        assert_eq!(families.get(PACKED, b"c0001").unwrap(), None, "{write}");
        assert!(families.get(PACKED, b"c0005").unwrap().is_some());
        assert_eq!(
            families.get(PACKED, b"b0007").unwrap().is_some(),
            write == 0
        );
        assert_eq!(
            families.get(PACKED, b"c0006").unwrap().is_none(),
            write == 1
        );
    }
}

#[test]
fn reset_clears_corruption() {
    let (dir, families) = with_corrupt_packed_run();
    families.compact_packed().unwrap();
    families.reset(PACKED).unwrap();
    assert!(families.accepts_runs(PACKED));
    assert_eq!(keys(&families, PACKED).unwrap(), Vec::<String>::new());
    families.ingest(PACKED, &mut run("a", 2)).unwrap();
    families.compact_packed().unwrap();
    assert!(families.accepts_runs(PACKED));
    drop(families);
    // Simulate a crash before the old directory was removed, and then one before the new database
    // was created.
    let removed = packed(&dir).with_extension("removed");
    fs::create_dir(&removed).unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    assert_eq!(keys(&families, PACKED).unwrap().len(), 2);
    assert!(!removed.exists());
    drop(families);
    fs::rename(packed(&dir), &removed).unwrap();
    let families = RocksColumnFamilies::open(dir.path()).unwrap();
    assert_eq!(keys(&families, PACKED).unwrap().len(), 0);
    assert!(!removed.exists());
}

#[test]
fn missing_packed_family_is_corruption() {
    let (dir, families) = with_corrupt_packed_run();
    drop(families);
    fs::remove_dir_all(packed(&dir)).unwrap();
    assert_corrupt(RocksColumnFamilies::open(dir.path()), "CURRENT");
}

#[test]
fn corrupt_files_are_reported_at_open() {
    let intact = TempDir::new().unwrap();
    let families = RocksColumnFamilies::open(intact.path()).unwrap();
    families.ingest(RECORDS, &mut run("a", 2)).unwrap();
    families.put(&[(b"row".to_vec(), Some(vec![1]))]).unwrap();
    drop(families);
    let check = |corrupt_files: &dyn Fn(&Path), expected_text: &str| {
        let dir = TempDir::new().unwrap();
        copy(intact.path(), dir.path());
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
    check(&|f| fs::remove_file(&files(f, "sst")[0]).unwrap(), ".sst");
    let truncate = |file: &Path| {
        let len = fs::metadata(file).unwrap().len();
        let file = fs::File::options().write(true).open(file).unwrap();
        file.set_len(len - 1).unwrap();
    };
    check(&|f| truncate(&files(f, "sst")[0]), ".sst");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Wherever an SST file is corrupted, a read returns either the written data or a corruption
    /// error.
    #[test]
    fn no_flipped_bit_changes_what_is_read(file in 0..3usize, at in 0.0..1.0f64) {
        let dir = TempDir::new().unwrap();
        let small = |n: u8| (vec![n], Bytes::from(vec![n; 900]));
        let families = RocksColumnFamilies::open(dir.path()).unwrap();
        families.ingest(RECORDS, &mut (0..9).map(small)).unwrap();
        families.ingest(PACKED, &mut (0..9).map(small)).unwrap();
        let changes: Vec<_> = (0..9).map(small).map(|(k, v)| (k, Some(v.to_vec()))).collect();
        families.put(&changes).unwrap();
        drop(families);
        let mut tables = files(dir.path(), "sst");
        tables.extend(files(&packed(&dir), "sst"));
        let corrupt_file = tables.swap_remove(file);
        let len = fs::metadata(&corrupt_file).unwrap().len();
        flip_bit(&corrupt_file, (len as f64 * at) as u64);
        match RocksColumnFamilies::open(dir.path()) {
            Err(error) => prop_assert!(matches!(error, Error::Corrupt { .. }), "{}", error),
            Ok(families) => for family in [RECORDS, PACKED, ColumnFamily::Rows] {
                let mut rows = Vec::new();
                let scanned = families.scan(family, &[0], &[99], 0, &mut |key, value| {
                    rows.push((key.to_vec(), Bytes::copy_from_slice(value)));
                    true
                });
                match scanned {
                    Ok(()) => prop_assert!(rows.into_iter().eq((0..9).map(small))),
                    Err(error) => prop_assert!(matches!(error, Error::Corrupt { .. }), "{}", error),
                }
            }
        }
    }
}
