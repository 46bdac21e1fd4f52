//! RocksDB's reader is the oracle for the files that the writer produces.
#![allow(clippy::unwrap_used)]

use super::*;
use millrace_storage::planned_read::ExtentReader as _;
use proptest::prelude::*;
use rocksdb::{DB, Direction, ErrorKind, IteratorMode, Options};
use std::collections::BTreeMap;
use std::fs;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

fn write(path: &Path, rows: &Rows, block_bytes: usize) -> u64 {
    let mut writer = SstWriter::create(path, block_bytes).unwrap();
    for (key, value) in rows {
        writer.put(key, value).unwrap();
    }
    writer.finish().unwrap()
}

fn open(dir: &Path) -> DB {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_compression_type(rocksdb::DBCompressionType::None);
    DB::open(&options, dir.join("db")).unwrap()
}

fn read(db: &DB) -> Result<Rows, rocksdb::Error> {
    let rows = db.iterator(IteratorMode::Start);
    rows.map(|row| row.map(|(key, value)| (key.into(), value.into())))
        .collect()
}

fn rows() -> impl Strategy<Value = Rows> {
    let key = prop::collection::vec(any::<u8>(), 0..140);
    let bytes = prop_oneof![8 => 0..300usize, 3 => 0..70_000usize, 1 => 0..(3usize << 19)];
    let value = (bytes, any::<u8>()).prop_map(|(bytes, fill)| vec![fill; bytes]);
    prop::collection::btree_map(key, value, 1..40)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn extents_give_the_sizes_and_values_from_any_key(rows in rows(), skipped in 0..40usize) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("table.sst");
        write(&path, &rows, 64 << 10);
        let expected = Vec::from_iter(rows.iter().skip(skipped % rows.len()));

        let mut sizes = BTreeMap::new();
        let mut select = |key: &[u8], bytes: u64| sizes.insert(key.to_vec(), bytes).is_none();
        let reader = SstReader::open(&path, expected[0].0, &mut select, &Default::default());
        let mut reader = reader.unwrap();
        for (key, value) in expected {
            prop_assert_eq!(sizes[key], value.len() as u64);
            prop_assert!(reader.read_blocking().unwrap() == *value);
        }
        prop_assert!(reader.read_blocking().is_none());
    }

    #[test]
    fn rocksdb_finds_every_row_before_and_after_compaction(
        rows in rows(),
        block_bytes in prop_oneof![1..500usize, Just(64 << 10)],
    ) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("table.sst");
        let bytes = write(&path, &rows, block_bytes);
        prop_assert_eq!(bytes, fs::metadata(&path).unwrap().len());
        prop_assert_eq!(bytes % SECTOR_BYTES as u64, 0);
        let db = open(dir.path());
        // An older value makes RocksDB assign a sequence number to the file.
        db.put(rows.keys().next().unwrap(), "older").unwrap();
        db.ingest_external_file(vec![&path]).unwrap();
        drop(db);
        let db = open(dir.path());
        for _ in 0..2 {
            prop_assert!(read(&db).unwrap() == rows);
            for (key, value) in &rows {
                prop_assert!(db.get(key).unwrap().as_ref() == Some(value));
                let after = [key, &[0][..]].concat();
                let mut before = db.iterator(IteratorMode::From(&after, Direction::Reverse));
                let (expected, _) = rows.range(..=after.clone()).next_back().unwrap();
                prop_assert_eq!(&*before.next().unwrap().unwrap().0, &expected[..]);
            }
            db.compact_range(None::<&[u8]>, None::<&[u8]>);
        }
    }
}

/// Returns the error that RocksDB reports for a file of three equal-sized blocks after `corrupt`
/// has changed it.
fn error_after(corrupt: impl FnOnce(&mut [u8], usize)) -> rocksdb::Error {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("table.sst");
    let rows = Rows::from_iter((0..3).map(|n| (vec![n], vec![n; 100])));
    write(&path, &rows, 1);
    let mut file = fs::read(&path).unwrap();
    let block_bytes = 3 + 1 + KEY_SUFFIX.len() + 100 + 8 + BLOCK_TRAILER_BYTES;
    corrupt(&mut file, block_bytes);
    fs::write(&path, file).unwrap();
    let db = open(dir.path());
    let ingested = db.ingest_external_file(vec![&path]);
    ingested.and_then(|()| read(&db)).unwrap_err()
}

#[test]
fn changed_byte_is_detected() {
    let in_value = error_after(|file, block_bytes| file[block_bytes + 50] ^= 1);
    assert_eq!(in_value.kind(), ErrorKind::Corruption);
    let in_footer = error_after(|file, _| file[file.len() - 20] ^= 1);
    assert_eq!(in_footer.kind(), ErrorKind::Corruption);
}

#[test]
fn intact_block_at_the_wrong_position_is_detected() {
    let error = error_after(|file, block_bytes| file.copy_within(..block_bytes, block_bytes));
    assert_eq!(error.kind(), ErrorKind::Corruption);
}

#[test]
fn files_with_the_same_layout_do_not_share_cached_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let db = open(dir.path());
    let path = dir.path().join("table.sst");
    for n in 0..3 {
        write(&path, &Rows::from([(vec![n], vec![n; 100])]), 1);
        db.ingest_external_file(vec![&path]).unwrap();
        assert_eq!(db.get([n]).unwrap(), Some(vec![n; 100]));
    }
}
