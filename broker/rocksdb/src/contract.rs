//! Contract tests for `ColumnFamilies`, run against both RocksDB and the in-memory fake.
#![allow(clippy::unwrap_used)]

use crate::RocksColumnFamilies;
use bytes::Bytes;
use millrace_storage::column_families::fake::FakeColumnFamilies;
use millrace_storage::column_families::{ColumnFamilies, ColumnFamily, Error};
use std::fs;
use std::path::Path;
use tempfile::TempDir;

pub(super) const RECORDS: ColumnFamily = ColumnFamily::Records(3);
pub(super) const PACKED: ColumnFamily = ColumnFamily::Packed(1);

/// An implementation under test.
pub(super) trait Subject {
    fn families(&self) -> &dyn ColumnFamilies;
    /// Shuts down cleanly and reopens.
    fn reopen(&mut self);
    /// Crashes, losing all unflushed changes, and reopens.
    fn crash(&mut self);
}

pub(super) struct Rocks {
    dir: TempDir,
    families: Option<RocksColumnFamilies>,
}

impl Rocks {
    pub(super) fn new() -> Rocks {
        Rocks::at(TempDir::new().unwrap())
    }

    fn at(dir: TempDir) -> Rocks {
        let families = Some(RocksColumnFamilies::open(dir.path()).unwrap());
        Rocks { dir, families }
    }
}

impl Subject for Rocks {
    fn families(&self) -> &dyn ColumnFamilies {
        self.families.as_ref().unwrap()
    }

    fn reopen(&mut self) {
        self.families = None;
        self.families = Some(RocksColumnFamilies::open(self.dir.path()).unwrap());
    }

    fn crash(&mut self) {
        let crashed = TempDir::new().unwrap();
        copy(self.dir.path(), crashed.path());
        *self = Rocks::at(crashed);
    }
}

/// Copies the files of an open database, which gives the state that a killed process would leave.
pub(super) fn copy(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            fs::create_dir(&to).unwrap();
            copy(&entry.path(), &to);
        } else if let Err(error) = fs::copy(entry.path(), to) {
            // The trash directory is being emptied concurrently.
            assert!(from.ends_with("trash"), "{error}");
        }
    }
}

pub(super) struct Fake(FakeColumnFamilies);

impl Fake {
    pub(super) fn new() -> Fake {
        Fake(FakeColumnFamilies::new())
    }
}

impl Subject for Fake {
    fn families(&self) -> &dyn ColumnFamilies {
        &self.0
    }

    fn reopen(&mut self) {
        self.0 = self.0.crash(&mut |choices| choices - 1);
    }

    fn crash(&mut self) {
        self.0 = self.0.crash(&mut |_| 0);
    }
}

type Row<'a> = (&'a str, &'a str);

fn ingest(
    families: &dyn ColumnFamilies,
    family: ColumnFamily,
    rows: &[Row<'_>],
) -> Result<u64, Error> {
    let row = |&(key, value): &Row<'_>| (key.into(), Bytes::copy_from_slice(value.as_bytes()));
    families.ingest(family, &mut rows.iter().map(row))
}

fn put(families: &dyn ColumnFamilies, rows: &[(&str, Option<&str>)]) {
    let changes: Vec<_> = rows
        .iter()
        .map(|(key, value)| ((*key).into(), value.map(Into::into)))
        .collect();
    families.put(&changes).unwrap();
}

/// Formats the rows with `from <= key < to` as one line of `key=value` pairs.
fn scan(families: &dyn ColumnFamilies, family: ColumnFamily, from: &str, to: &str) -> String {
    let mut seen = Vec::new();
    let visit = &mut |key: &[u8], value: &[u8]| {
        seen.push(format!("{}={}", text(key), text(value)));
        true
    };
    families
        .scan(family, from.as_bytes(), to.as_bytes(), 0, visit)
        .unwrap();
    seen.join(" ")
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[track_caller]
fn assert_rejected(result: Result<u64, Error>) {
    let error = result.expect_err("the ingest is rejected");
    assert!(matches!(error, Error::Io { .. }), "{error}");
}

macro_rules! contract {
    ($($rule:ident)*) => {
        mod rocks {
            $(#[test] fn $rule() { super::$rule(&mut super::Rocks::new()); })*
        }
        mod fake {
            $(#[test] fn $rule() { super::$rule(&mut super::Fake::new()); })*
        }
    };
}

contract! {
    scan_respects_bounds_and_key_order
    visitor_can_stop_the_scan
    last_at_or_before_respects_both_bounds
    unsorted_ingest_is_rejected_atomically
    overlapping_record_ingest_is_rejected
    packed_runs_interleave
    empty_ingest_creates_no_file
    ingest_into_metadata_or_unknown_family_is_rejected
    metadata_row_changes_are_readable_immediately
    crash_loses_unflushed_changes
    an_ingested_run_survives_a_crash
    dropping_a_run_keeps_adjacent_runs
    dropping_part_of_a_run_leaves_the_rest_of_it
    dropped_range_can_be_ingested_again
    dropped_metadata_rows_stay_deleted
    one_mebibyte_rows_round_trip
    disk_bytes_tracks_ingests_and_drops
    column_families_are_isolated
    an_empty_or_inverted_range_holds_nothing
}

fn scan_respects_bounds_and_key_order(subject: &mut dyn Subject) {
    let families = subject.families();
    ingest(families, RECORDS, &[("d", "4"), ("e", "5")]).unwrap();
    ingest(families, RECORDS, &[("a", "1"), ("b", "2"), ("c", "3")]).unwrap();
    assert_eq!(scan(families, RECORDS, "", "z"), "a=1 b=2 c=3 d=4 e=5");
    assert_eq!(scan(families, RECORDS, "b", "d"), "b=2 c=3");
    assert_eq!(scan(families, RECORDS, "bb", "dd"), "c=3 d=4");
    let mut seen = 0;
    let visit = &mut |_: &[u8], _: &[u8]| {
        seen += 1;
        true
    };
    families.scan(RECORDS, b"a", b"z", 1 << 20, visit).unwrap();
    assert_eq!(seen, 5);
}

fn visitor_can_stop_the_scan(subject: &mut dyn Subject) {
    let families = subject.families();
    ingest(families, RECORDS, &[("a", "1"), ("b", "2"), ("c", "3")]).unwrap();
    let mut seen = Vec::new();
    let visit = &mut |key: &[u8], _: &[u8]| {
        seen.push(key.to_vec());
        seen.len() < 2
    };
    families.scan(RECORDS, b"a", b"z", 0, visit).unwrap();
    assert_eq!(seen, [b"a", b"b"]);
}

fn last_at_or_before_respects_both_bounds(subject: &mut dyn Subject) {
    let families = subject.families();
    ingest(families, RECORDS, &[("b", "2"), ("d", "4")]).unwrap();
    put(families, &[("b", Some("2")), ("d", Some("4"))]);
    for family in [RECORDS, ColumnFamily::Rows] {
        let last = |from: &str, at: &str| {
            let row = families.last_at_or_before(family, from.as_bytes(), at.as_bytes());
            row.unwrap()
                .map_or("none".into(), |(key, _)| text(&key).to_owned())
        };
        assert_eq!(last("a", "a"), "none");
        assert_eq!(last("a", "b"), "b");
        assert_eq!(last("a", "c"), "b");
        assert_eq!(last("b", "b"), "b");
        assert_eq!(last("c", "cc"), "none");
        assert_eq!(last("a", "z"), "d");
        assert_eq!(last("d", "b"), "none");
    }
}

fn unsorted_ingest_is_rejected_atomically(subject: &mut dyn Subject) {
    let families = subject.families();
    for family in [RECORDS, PACKED] {
        assert_rejected(ingest(families, family, &[("b", "2"), ("a", "1")]));
        assert_rejected(ingest(families, family, &[("a", "1"), ("a", "1")]));
        assert_eq!(scan(families, family, "", "z"), "");
        ingest(families, family, &[("a", "1"), ("b", "2")]).unwrap();
        assert_eq!(scan(families, family, "", "z"), "a=1 b=2");
    }
}

fn overlapping_record_ingest_is_rejected(subject: &mut dyn Subject) {
    let families = subject.families();
    ingest(families, RECORDS, &[("c", "3"), ("f", "6")]).unwrap();
    assert_rejected(ingest(families, RECORDS, &[("c", "again")]));
    assert_rejected(ingest(families, RECORDS, &[("b", "2"), ("d", "4")]));
    assert_rejected(ingest(families, RECORDS, &[("a", "1"), ("g", "7")]));
    ingest(families, RECORDS, &[("d", "4"), ("e", "5")]).unwrap();
    ingest(families, RECORDS, &[("g", "7")]).unwrap();
    assert_eq!(scan(families, RECORDS, "", "z"), "c=3 d=4 e=5 f=6 g=7");
}

fn packed_runs_interleave(subject: &mut dyn Subject) {
    let families = subject.families();
    ingest(families, PACKED, &[("a1", "1"), ("b1", "2"), ("c1", "3")]).unwrap();
    ingest(families, PACKED, &[("a2", "4"), ("b2", "5"), ("c2", "6")]).unwrap();
    let all = "a1=1 a2=4 b1=2 b2=5 c1=3 c2=6";
    assert_eq!(scan(families, PACKED, "", "z"), all);
    subject.crash();
    assert_eq!(scan(subject.families(), PACKED, "", "z"), all);
}

fn empty_ingest_creates_no_file(subject: &mut dyn Subject) {
    let families = subject.families();
    let before = families.disk_bytes().unwrap();
    assert_eq!(ingest(families, RECORDS, &[]).unwrap(), 0);
    assert_eq!(families.disk_bytes().unwrap(), before);
}

fn ingest_into_metadata_or_unknown_family_is_rejected(subject: &mut dyn Subject) {
    let families = subject.families();
    assert_rejected(ingest(families, ColumnFamily::Rows, &[("a", "1")]));
    assert_rejected(ingest(families, ColumnFamily::Records(16), &[("a", "1")]));
    assert_rejected(ingest(families, ColumnFamily::Packed(2), &[("a", "1")]));
    let error = families.get(ColumnFamily::Records(16), b"a").unwrap_err();
    assert!(
        error.to_string().contains("unknown column family"),
        "{error}"
    );
}

fn metadata_row_changes_are_readable_immediately(subject: &mut dyn Subject) {
    let families = subject.families();
    put(families, &[("a", Some("1")), ("b", Some("2"))]);
    put(families, &[("a", None), ("b", Some("3")), ("c", Some(""))]);
    assert_eq!(scan(families, ColumnFamily::Rows, "", "z"), "b=3 c=");
    let get = |key: &[u8]| families.get(ColumnFamily::Rows, key).unwrap();
    assert_eq!(get(b"a"), None);
    assert_eq!(get(b"b").as_deref(), Some(&b"3"[..]));
    assert_eq!(get(b"c").as_deref(), Some(&b""[..]));
    families.put(&[]).unwrap();
    subject.reopen();
    assert_eq!(
        scan(subject.families(), ColumnFamily::Rows, "", "z"),
        "b=3 c="
    );
}

fn crash_loses_unflushed_changes(subject: &mut dyn Subject) {
    let families = subject.families();
    put(
        families,
        &[("a", Some("1")), ("b", Some("2")), ("c", Some("3"))],
    );
    families.flush().unwrap();
    put(families, &[("a", Some("new")), ("b", None)]);
    families.drop_range(ColumnFamily::Rows, b"c", b"d").unwrap();
    put(families, &[("d", Some("4"))]);
    assert_eq!(scan(families, ColumnFamily::Rows, "", "z"), "a=new d=4");
    subject.crash();
    assert_eq!(
        scan(subject.families(), ColumnFamily::Rows, "", "z"),
        "a=1 b=2 c=3"
    );
    subject.crash();
    assert_eq!(
        scan(subject.families(), ColumnFamily::Rows, "", "z"),
        "a=1 b=2 c=3"
    );
}

fn an_ingested_run_survives_a_crash(subject: &mut dyn Subject) {
    for family in [RECORDS, PACKED] {
        ingest(subject.families(), family, &[("a", "1"), ("b", "2")]).unwrap();
        subject.crash();
        assert_eq!(scan(subject.families(), family, "", "z"), "a=1 b=2");
    }
}

fn dropping_a_run_keeps_adjacent_runs(subject: &mut dyn Subject) {
    for family in [RECORDS, PACKED] {
        let families = subject.families();
        // The last run is a single row whose key equals the upper bound of the drop.
        for run in ["a", "b", "c", "d"] {
            let (first, last) = (format!("{run}1"), format!("{run}9"));
            let rows = [(first.as_str(), run), (last.as_str(), run)];
            ingest(families, family, &rows[..if run == "d" { 1 } else { 2 }]).unwrap();
        }
        families.drop_range(family, b"b1", b"d1").unwrap();
        let rest = "a1=a a9=a d1=d";
        assert_eq!(scan(families, family, "", "z"), rest);
        assert_eq!(families.get(family, b"b1").unwrap(), None);
        let last = families.last_at_or_before(family, b"b", b"d0").unwrap();
        assert_eq!(last, None);
        if family == PACKED {
            families.flush().unwrap();
        }
        subject.crash();
        assert_eq!(scan(subject.families(), family, "", "z"), rest);
    }
}

fn dropping_part_of_a_run_leaves_the_rest_of_it(subject: &mut dyn Subject) {
    for family in [RECORDS, PACKED] {
        let families = subject.families();
        ingest(families, family, &[("a", "1"), ("b", "2"), ("c", "3")]).unwrap();
        ingest(families, family, &[("d", "4"), ("e", "5"), ("f", "6")]).unwrap();
        families.drop_range(family, b"b", b"f").unwrap();
        assert_eq!(scan(families, family, "", "z"), "a=1 f=6");
        families.drop_range(family, b"b", b"f").unwrap();
        families.flush().unwrap();
        subject.crash();
        assert_eq!(scan(subject.families(), family, "", "z"), "a=1 f=6");
    }
}

fn dropped_range_can_be_ingested_again(subject: &mut dyn Subject) {
    for family in [RECORDS, PACKED] {
        let families = subject.families();
        ingest(families, family, &[("a", "1"), ("b", "2"), ("c", "3")]).unwrap();
        families.drop_range(family, b"b", b"c").unwrap();
        ingest(families, family, &[("b", "new")]).unwrap();
        assert_eq!(scan(families, family, "", "z"), "a=1 b=new c=3");
        subject.crash();
        let families = subject.families();
        assert_eq!(scan(families, family, "", "z"), "a=1 b=new c=3");
        families.drop_range(family, b"a", b"z").unwrap();
        ingest(families, family, &[("a", "new"), ("c", "new")]).unwrap();
        assert_eq!(scan(families, family, "", "z"), "a=new c=new");
        subject.reopen();
        assert_eq!(scan(subject.families(), family, "", "z"), "a=new c=new");
    }
}

fn dropped_metadata_rows_stay_deleted(subject: &mut dyn Subject) {
    let families = subject.families();
    put(families, &[("a", Some("old")), ("b", Some("old"))]);
    families.flush().unwrap();
    put(families, &[("b", Some("new")), ("c", Some("new"))]);
    families.flush().unwrap();
    families.drop_range(ColumnFamily::Rows, b"b", b"c").unwrap();
    assert_eq!(scan(families, ColumnFamily::Rows, "", "z"), "a=old c=new");
    families.flush().unwrap();
    subject.crash();
    let families = subject.families();
    assert_eq!(scan(families, ColumnFamily::Rows, "", "z"), "a=old c=new");
    put(families, &[("b", Some("newest"))]);
    assert_eq!(
        scan(families, ColumnFamily::Rows, "", "z"),
        "a=old b=newest c=new"
    );
}

fn one_mebibyte_rows_round_trip(subject: &mut dyn Subject) {
    let families = subject.families();
    let value = |n: u8| Bytes::from((0..1 << 20).map(|i| i as u8 ^ n).collect::<Vec<u8>>());
    let mut rows = (0..4).map(|n| (vec![n], value(n)));
    let bytes = families.ingest(RECORDS, &mut rows).unwrap();
    assert!(bytes >= 4 << 20, "{bytes}");
    subject.reopen();
    let families = subject.families();
    for n in 0..4 {
        assert_eq!(families.get(RECORDS, &[n]).unwrap(), Some(value(n)));
    }
}

fn disk_bytes_tracks_ingests_and_drops(subject: &mut dyn Subject) {
    let families = subject.families();
    let before = families.disk_bytes().unwrap();
    let big = "x".repeat(100_000);
    ingest(families, RECORDS, &[("a", &big)]).unwrap();
    let one = families.disk_bytes().unwrap();
    ingest(families, PACKED, &[("a", &big)]).unwrap();
    let two = families.disk_bytes().unwrap();
    assert!(before + 100_000 <= one && one + 100_000 <= two);
    families.drop_range(RECORDS, b"a", b"b").unwrap();
    families.drop_range(PACKED, b"a", b"b").unwrap();
    assert_eq!(families.disk_bytes().unwrap(), before);
}

fn column_families_are_isolated(subject: &mut dyn Subject) {
    let families = subject.families();
    ingest(families, ColumnFamily::Records(0), &[("a", "records-0")]).unwrap();
    ingest(families, ColumnFamily::Records(15), &[("a", "records-15")]).unwrap();
    ingest(families, ColumnFamily::Packed(0), &[("a", "packed-0")]).unwrap();
    put(families, &[("a", Some("rows"))]);
    families
        .drop_range(ColumnFamily::Records(0), b"a", b"b")
        .unwrap();
    subject.reopen();
    let families = subject.families();
    assert_eq!(scan(families, ColumnFamily::Records(0), "", "z"), "");
    assert_eq!(
        scan(families, ColumnFamily::Records(15), "", "z"),
        "a=records-15"
    );
    assert_eq!(
        scan(families, ColumnFamily::Packed(0), "", "z"),
        "a=packed-0"
    );
    assert_eq!(scan(families, ColumnFamily::Packed(1), "", "z"), "");
    assert_eq!(scan(families, ColumnFamily::Rows, "", "z"), "a=rows");
}

fn an_empty_or_inverted_range_holds_nothing(subject: &mut dyn Subject) {
    let families = subject.families();
    ingest(families, RECORDS, &[("a", "1"), ("b", "2")]).unwrap();
    put(families, &[("a", Some("1"))]);
    for family in [RECORDS, ColumnFamily::Rows] {
        families.drop_range(family, b"a", b"a").unwrap();
        families.drop_range(family, b"z", b"a").unwrap();
        families.drop_range(family, b"", b"").unwrap();
        assert_eq!(scan(families, family, "a", "a"), "");
        assert_eq!(scan(families, family, "z", "a"), "");
    }
    assert_eq!(scan(families, RECORDS, "", "z"), "a=1 b=2");
    assert_eq!(scan(families, ColumnFamily::Rows, "", "z"), "a=1");
}
