//! The files of the sealed runs on a volume, as the faults and the checks see them.

use super::{Volume, pick};
use bytes::Buf as _;
use millrace_client::TopicPartition;
use millrace_common::ports::RaftGroupId;
use millrace_storage::column_families::ColumnFamilies as _;
use millrace_storage::keys::{self, RunId};
use millrace_storage::rows::SealedRun;
use rand::seq::IndexedRandom as _;
use std::ops::Range;

/// A sealed run that has a row, and whose records are in a file.
pub struct StoredRun {
    pub volume: Volume,
    pub partition: TopicPartition,
    id: RunId,
    row: SealedRun,
}

impl Volume {
    pub fn stored_runs(&self) -> Vec<StoredRun> {
        let mut rows: Vec<(RunId, SealedRun)> = Vec::new();
        let (from, to) = keys::runs();
        let scanned = self.families.scan(&from, &to, 0, &mut |key, value| {
            rows.extend(keys::parse_run(key).zip(SealedRun::decode(value).ok()));
            true
        });
        scanned.expect("no fault damages a row");

        rows.retain(|(_, row)| row.file().is_some());
        let describe = |(id, row): (RunId, SealedRun)| {
            Some(StoredRun {
                volume: self.clone(),
                partition: self.partition_of(id.group)?,
                id,
                row,
            })
        };
        rows.into_iter().filter_map(describe).collect()
    }

    /// Reads the partition from the start of a group's `ReplicaLabel`: a version byte, the topic's
    /// ID and name, each after its length, and the partition's index.
    fn partition_of(&self, group: RaftGroupId) -> Option<TopicPartition> {
        let label = self.families.get(&keys::label(group)).ok()??;
        let mut rest: &[u8] = &label[1..];

        let id_len = rest.get_u32() as usize;
        rest.advance(id_len);
        let name_len = rest.get_u32() as usize;
        let name = String::from_utf8_lossy(&rest[..name_len]).into_owned();
        rest.advance(name_len);

        Some(TopicPartition::new(name, rest.get_i32()))
    }
}

impl StoredRun {
    pub fn offsets(&self) -> Range<i64> {
        self.row.base_offset.0..self.row.next_offset.0
    }

    /// Returns whether a fault has damaged the run. A repair replaces it with a new run.
    pub fn is_damaged(&self) -> bool {
        self.volume.device.lock().damaged_runs.contains(&self.id)
    }

    /// Makes the run's file take `bytes` more of the volume, until the broker removes the file.
    pub fn add_ballast(&self, bytes: u64) {
        self.volume.device.lock().ballast.insert(self.id, bytes);
    }

    /// Changes a byte of a record, or cuts or removes the file of a closed run.
    pub fn damage(&self) {
        let families = &self.volume.families;
        let id = self.id;
        if !families.list_runs().contains(&id) {
            return;
        }

        // An open run's file may already have entries that its row does not cover.
        let mut records = families.records_in_run(id);
        records.retain(|record| record.base < self.row.next_offset);
        let Some(&record) = records.choose(&mut rand::rng()) else {
            return;
        };

        let kind_count = if self.row.is_open() { 1 } else { 4 };
        let kind = match pick(kind_count) {
            2 => {
                families.shorten_run_file(id, pick(self.row.bytes as usize));
                "file cut"
            }
            3 => {
                let removed = families.remove_runs(&[id]);
                removed
                    .and_then(|()| families.sync_run_names())
                    .expect("the handle is current");
                "file removed"
            }
            _ => {
                families.corrupt_record(record);
                "byte changed"
            }
        };

        self.volume.device.lock().damaged_runs.insert(id);
        let offsets = self.offsets();
        tracing::info!(partition = %self.partition, ?offsets, run = %id, kind, "damaging a run");
    }
}
