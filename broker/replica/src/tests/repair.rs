//! Repairs between engines that were given the same records, and then compact or decay separately.

use super::open_with_leader;
use crate::test_util::{append, batch, contents, options};
use crate::{
    DiscardPermit, Engine, PartitionHandle, PeerRecords, RepairError, RepairObstacle, RepairPeers,
    UnrepairedRecords,
};
use millrace_common::ids::Offset;
use millrace_metadata::BrokerId;
use millrace_partition::config::CleanupPolicy;
use millrace_partition::{FetchIsolation, TopicConfig};
use millrace_wire::{BatchBuilder, BatchSettings};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::AtomicBool;
use tempfile::TempDir;

/// Each value of this size gets a block of its own.
const VALUE_BYTES: usize = 40 << 10;

struct Replica {
    handle: PartitionHandle,
    engine: Engine,
    dir: TempDir,
}

/// The other replicas, whose broker IDs are their positions. `None` is a broker that is down.
struct Peers<'a>(&'a [Option<&'a Replica>]);

impl RepairPeers for Peers<'_> {
    fn brokers(&self) -> Vec<BrokerId> {
        (0..self.0.len() as BrokerId).collect()
    }

    fn fetch(&self, broker: BrokerId, offsets: Range<Offset>, _: bool) -> PeerRecords {
        match self.0[broker as usize] {
            Some(peer) => peer.handle.export_for_repair(offsets),
            None => PeerRecords::Unavailable,
        }
    }
}

impl Replica {
    /// Writes and seals one record for each of `keys`. A key that starts with `-` is deleted.
    fn with_records(cleanup_policy: CleanupPolicy, keys: &[&str]) -> Replica {
        let config = TopicConfig {
            cleanup_policy,
            delete_retention_ms: 0,
            min_cleanable_dirty_ratio: 0.0,
            ..TopicConfig::default()
        };
        let dir = tempfile::tempdir().expect("a folder");
        let mut options = options(&[dir.path()]);
        options.log_dir.base_run_bytes = 100 << 10;
        let (engine, handle) = open_with_leader(&options, &config);

        let replica = Replica {
            handle,
            engine,
            dir,
        };
        replica.write(keys);
        replica
    }

    fn write(&self, keys: &[&str]) {
        for key in keys {
            let record = match key.strip_prefix('-') {
                Some(deleted) => {
                    let mut tombstone = BatchBuilder::new(BatchSettings::default());
                    tombstone.push(1000, Some(deleted.as_bytes()), None);
                    tombstone.build().expect("a valid batch")
                }
                None => batch(key, &[&format!("<{key}>{}", ".".repeat(VALUE_BYTES))]),
            };
            append(&self.handle, record).expect("append");
        }
        self.engine.seal_all();
    }

    /// Compacts until the tombstones are purged, for which a second round needs a new record.
    fn purge(&self, new_key: &str) {
        self.engine.run_compaction();
        self.write(&[new_key]);
        self.engine.run_compaction();
        assert!(self.handle.purge_mark().expect("a mark").purged_to > Offset(0));
    }

    /// Changes a byte of the value of `key`, and has a read find that.
    fn damage(&self, key: &str) {
        self.change_file(key, |file, position| file.write_all_at(b"!", position));
    }

    /// Empties the file that holds the value of `key`, and has a read find that.
    fn lose_file(&self, key: &str) {
        self.change_file(key, |file, _| file.set_len(0));
    }

    fn change_file(&self, key: &str, change: impl Fn(File, u64) -> std::io::Result<()>) {
        let marker = format!("<{key}>");
        let families = self.dir.path().join("families");
        let folders = [families.join("runs"), families];
        let files = folders
            .iter()
            .flat_map(|folder| folder.read_dir().expect("list"));
        for path in files.map(|entry| entry.expect("an entry").path()) {
            let bytes = std::fs::read(&path).unwrap_or_default();
            let mut parts = bytes.windows(marker.len());
            if let Some(position) = parts.position(|part| part == marker.as_bytes()) {
                let file = File::options().write(true).open(&path).expect("open");
                change(file, position as u64).expect("the file changes");
            }
        }

        let end = self.handle.positions().high_watermark.0;
        let read = |offset| {
            self.handle
                .read(Offset(offset), FetchIsolation::HighWatermark, 1)
        };
        assert!((0..end).filter(|offset| read(*offset).is_err()).count() > 0);
        assert!(!self.handle.is_offline());
    }

    fn repair(
        &self,
        peers: &[Option<&Replica>],
        permit: Option<DiscardPermit>,
    ) -> Result<Vec<Range<Offset>>, RepairError> {
        let run = self.engine.damaged_runs().remove(0);
        let is_stopping = AtomicBool::new(false);
        self.handle
            .repair(run.id, &[], &Peers(peers), permit.as_ref(), &is_stopping)
    }

    /// Returns the keys of the records that have a value.
    fn values(&self) -> String {
        let records = contents(&self.handle);
        let keys = records.iter().filter_map(|record| {
            let (_, value) = record.split_once('<')?;
            Some(value.split_once('>')?.0)
        });
        keys.collect()
    }
}

fn assert_unrepaired(
    result: Result<Vec<Range<Offset>>, RepairError>,
    offset: i64,
    obstacle: RepairObstacle,
) {
    let Err(RepairError::Unrepaired(unrepaired)) = result else {
        panic!("{result:?}");
    };
    let offsets = Offset(offset)..Offset(offset + 1);
    assert_eq!(unrepaired, [UnrepairedRecords { offsets, obstacle }]);
}

fn permit(offsets: Range<i64>, is_forced: bool) -> Option<DiscardPermit> {
    let offsets = Offset(offsets.start)..Offset(offsets.end);
    Some(DiscardPermit { offsets, is_forced })
}

#[test]
fn two_damaged_replicas_repair_each_other() {
    let [first, second] =
        [(); 2].map(|()| Replica::with_records(CleanupPolicy::Delete, &["a", "b"]));
    first.damage("a");
    second.damage("b");

    first.repair(&[None, Some(&second)], None).expect("repair");
    second.repair(&[Some(&first), None], None).expect("repair");
    assert_eq!([first.values(), second.values()], ["ab", "ab"]);
}

#[test]
fn only_records_without_a_good_copy_are_discarded_and_only_with_a_permit() {
    let [first, second] =
        [(); 2].map(|()| Replica::with_records(CleanupPolicy::Delete, &["a", "b"]));
    for (replica, key) in [(&first, "a"), (&first, "b"), (&second, "b")] {
        replica.damage(key);
    }
    let with_one_down = [Some(&second), None];

    assert_unrepaired(
        first.repair(&[Some(&second)], None),
        1,
        RepairObstacle::NoCopy,
    );
    assert_unrepaired(
        first.repair(&[Some(&second)], permit(0..1, true)),
        1,
        RepairObstacle::NoCopy,
    );
    let unforced = first.repair(&with_one_down, permit(0..2, false));
    assert_unrepaired(unforced, 1, RepairObstacle::Unavailable(1));

    let discarded = first
        .repair(&with_one_down, permit(0..2, true))
        .expect("discard");
    assert_eq!(discarded, vec![Offset(1)..Offset(2); 1]);
    second.repair(&[Some(&first)], None).expect("repair");
    assert_eq!([first.values(), second.values()], ["a", "a"]);

    // A consumer gets past the discarded end of the log.
    let end = first
        .handle
        .read(Offset(1), FetchIsolation::HighWatermark, 1)
        .expect("read");
    assert_eq!(crate::next_offset(&end, Offset(1)), Offset(2));
}

#[test]
fn value_does_not_return_after_its_tombstone_was_purged_here() {
    let keys = ["a", "b", "c", "d", "e", "-b", "f"];
    let [compacted, behind] =
        [(); 2].map(|()| Replica::with_records(CleanupPolicy::Compact, &keys));
    compacted.purge("g");
    behind.write(&["g"]);

    // The peer's copy of the run has the value of `b`, so its tombstone must come along.
    compacted.lose_file("a");
    compacted.repair(&[Some(&behind)], None).expect("repair");
    compacted.purge("h");
    assert_eq!(compacted.values(), "acdefgh");
}

#[test]
fn value_does_not_stay_after_its_tombstone_was_purged_on_the_peer() {
    let keys = ["a", "b", "c", "d", "e", "-b", "f"];
    let [behind, compacted] =
        [(); 2].map(|()| Replica::with_records(CleanupPolicy::Compact, &keys));
    compacted.purge("g");
    behind.write(&["g"]);

    // The tombstone is in the same block as the value of `e`.
    behind.damage("e");
    behind.repair(&[Some(&compacted)], None).expect("repair");
    assert_eq!(behind.values(), "acdefg");
}

#[test]
fn discard_never_takes_a_copy_that_could_bring_a_deleted_key_back() {
    let keys = ["a", "b", "c", "d", "e", "-b", "f"];
    let [compacted, behind] =
        [(); 2].map(|()| Replica::with_records(CleanupPolicy::Compact, &keys));
    compacted.purge("g");
    behind.write(&["g"]);
    compacted.lose_file("a");
    behind.damage("e");

    let peers = [Some(&behind), None];
    let unforced = compacted.repair(&peers, permit(0..100, false));
    assert!(matches!(unforced, Err(RepairError::Unrepaired(_))));

    let discarded = compacted.repair(&peers, permit(0..100, true));
    assert!(!discarded.expect("discard").is_empty());
    assert!(!compacted.values().contains('b'));
}

#[test]
fn run_is_not_copied_again_until_its_records_can_be_found() {
    let [first, second] =
        [(); 2].map(|()| Replica::with_records(CleanupPolicy::Delete, &["a", "b"]));
    first.damage("b");
    let Err(RepairError::Unrepaired(lacking)) = first.repair(&[None], None) else {
        panic!("no replica has the record");
    };

    let run = first.engine.damaged_runs().remove(0);
    let repair = |peer| {
        let is_stopping = AtomicBool::new(false);
        first
            .handle
            .repair(run.id, &lacking, &Peers(&[peer]), None, &is_stopping)
    };
    let written_bytes = || first.engine.directories()[0].stats.column_family_bytes;
    let before = written_bytes();
    assert_unrepaired(repair(None), 1, RepairObstacle::Unavailable(0));
    assert_eq!(written_bytes(), before);

    repair(Some(&second)).expect("repair");
    assert_eq!(first.values(), "ab");
}
