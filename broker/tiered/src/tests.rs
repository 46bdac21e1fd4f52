//! Tests of the format and the searches, against a model that lists every object.

#![allow(clippy::unwrap_used)]

use crate::search::{self, ObjectRetention};
use crate::{Footer, FooterSource, FormatError, Manifest, ManifestEntry};
use crate::{ObjectName, ObjectWriter, sweep};
use bytes::Bytes;
use futures_util::FutureExt as _;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::Term;
use millrace_wire::{BatchBuilder, BatchSettings};
use proptest::prelude::*;
use std::collections::HashMap;
use std::sync::Arc;

/// A partition whose batches have one record, and whose blocks have one batch.
#[derive(Default)]
struct FakePartition {
    objects: HashMap<ObjectName, Bytes>,
    manifest: Manifest,
    log_start: Offset,
    /// The timestamp of each offset.
    timestamps: Vec<i64>,
    /// The entry of each committed object.
    committed: Vec<ManifestEntry>,
}

impl FooterSource for FakePartition {
    type Error = String;

    async fn footer(&self, entry: &ManifestEntry) -> Result<Arc<Footer>, String> {
        let object = self.objects.get(&entry.object).ok_or("missing")?;
        Footer::from_bytes(entry.object, &object[entry.footer_position as usize..])
            .map(Arc::new)
            .map_err(|error| error.to_string())
    }
}

fn now<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().unwrap()
}

fn batch(offset: i64, timestamp_ms: i64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: offset,
        ..BatchSettings::default()
    });
    builder.push(timestamp_ms, None, Some(b"value"));
    builder.build().unwrap()
}

impl FakePartition {
    /// Uploads an object without committing it.
    fn put(&mut self, term: Term, timestamps: &[i64]) -> Footer {
        let first_live = now(search::first_live(self, &self.manifest, self.log_start));
        let attempt = (term, self.objects.len() as u64);
        let mut writer = ObjectWriter::new(&self.manifest, self.log_start, first_live, attempt, 0);
        let mut object = Vec::new();
        for timestamp_ms in timestamps {
            let batch = batch(writer.next_offset().0, *timestamp_ms);
            writer.push(&batch, &[]);
            object.extend_from_slice(&batch);
        }
        let footer = writer.finish(Vec::new());
        object.extend_from_slice(&footer.to_bytes());
        self.objects.insert(footer.entry().object, object.into());
        footer
    }

    fn upload(&mut self, term: Term, timestamps: &[i64]) -> ObjectName {
        let footer = self.put(term, timestamps);
        assert!(footer.manifest().follows(&self.manifest, self.log_start));
        self.manifest = Manifest::from_bytes(&footer.manifest().to_bytes()).unwrap();
        self.timestamps.extend(timestamps);
        self.committed.push(footer.entry());
        footer.entry().object
    }

    fn listed(&self) -> Vec<ObjectName> {
        self.objects.keys().copied().collect()
    }

    fn sweep(&mut self, term: Term) -> Vec<ObjectName> {
        let mut deleted = now(sweep::deletable(self, &self.manifest, term, &self.listed()));
        deleted.sort_by_key(ObjectName::recency);
        self.objects.retain(|name, _| !deleted.contains(name));
        deleted
    }

    fn offset_for(&self, timestamp_ms: i64, from: Offset) -> Option<i64> {
        let offsets = from..self.manifest.end_offset();
        let found = search::first_block(self, &self.manifest, offsets, timestamp_ms);
        now(found).unwrap().map(|(_, block)| block.offsets.start.0)
    }
}

#[test]
fn manifest_stays_short_and_every_offset_is_found() {
    let mut partition = FakePartition::default();
    for sequence in 0..2200 {
        partition.upload(Term(2), &[sequence]);
        assert!(partition.manifest.entries.len() <= 2 + 31 + 31);
    }
    for offset in 0..2200 {
        assert_eq!(partition.offset_for(i64::MIN, Offset(offset)), Some(offset));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn searches_agree_with_the_model_while_objects_expire(
        steps in prop::collection::vec(
            (prop::collection::vec(0..500i64, 0..4), 0..12i64, 0..500i64, 0..9000u64),
            1..150,
        ),
        first_sequence in prop::sample::select(vec![0, 1000, 32_700]),
    ) {
        let mut partition = FakePartition::default();
        partition.manifest.next_sequence = first_sequence;
        for (timestamps, deleted, target_ms, max_bytes) in steps {
            let end = partition.timestamps.len() as i64;
            partition.log_start = Offset(end.min(partition.log_start.0 + (deleted - 8).max(0)));
            partition.upload(Term(2), &timestamps);
            partition.sweep(Term(2));
            let start = partition.log_start;
            let manifest = &partition.manifest;

            let live = || (start.0..).zip(&partition.timestamps[start.0 as usize..]);
            let expected = live().find(|(_, timestamp_ms)| **timestamp_ms >= target_ms);
            prop_assert_eq!(partition.offset_for(target_ms, start), expected.map(|found| found.0));
            let largest = live().map(|(_, timestamp_ms)| *timestamp_ms).max().unwrap_or(-1);
            prop_assert_eq!(now(search::max_timestamp(&partition, manifest, start)), Ok(largest));

            let mut needed = partition.committed.clone();
            needed.retain(|entry| entry.next_offset > start.0);
            prop_assert_eq!(partition.objects.len(), needed.len().max(1));
            let bytes: u64 = needed.iter().map(|entry| entry.footer_position).sum();
            prop_assert_eq!(manifest.stored_bytes(), bytes);

            let retention = ObjectRetention {
                cutoff_ms: Some(target_ms),
                max_bytes: Some(max_bytes),
                pending_bytes: 0,
            };
            let kept = needed.iter().find(|entry| {
                entry.max_timestamp_ms >= target_ms
                    && manifest.uploaded_bytes() - entry.bytes_after < max_bytes
            });
            let expected = kept.map_or(manifest.end_offset(), |entry| Offset(entry.base_offset));
            let found = now(search::retention_start(&partition, manifest, start, retention));
            prop_assert_eq!(found, Ok(Some(expected).filter(|offset| *offset > start)));
        }
    }

    #[test]
    fn any_flipped_bit_is_detected(at: prop::sample::Index, bit in 0..8) {
        let mut partition = FakePartition::default();
        let name = partition.upload(Term(2), &[1, 2, 3]);
        let mut object = partition.objects[&name].to_vec();
        let at = at.index(object.len());
        object[at] ^= 1u8 << bit;
        let position = partition.committed[0].footer_position as usize;
        let read = Footer::from_bytes(name, &object[position..]).and_then(|footer| {
            footer.blocks().try_for_each(|block| {
                let bytes = &object[block.bytes.start as usize..block.bytes.end as usize];
                footer.verify(&block, Bytes::copy_from_slice(bytes)).map(drop)
            })
        });
        prop_assert!(read.is_err());
    }
}

#[test]
fn object_under_another_name_is_rejected() {
    let footer = FakePartition::default().put(Term(2), &[1]);
    let name = footer.entry().object;
    let read = Footer::from_bytes(ObjectName { term: 3, ..name }, &footer.to_bytes());
    assert_eq!(read, Err(FormatError::OtherObject(name)));
}

#[test]
fn only_canonical_names_are_parsed() {
    let name = ObjectName::parse("000000000007-3-12").unwrap();
    assert_eq!((name.sequence, name.term, name.attempt), (7, 3, 12));
    for foreign in ["7-3-12", "000000000007-3-12-1", "000000000007-3", "notes"] {
        assert_eq!(ObjectName::parse(foreign), None);
    }
}

#[test]
fn block_serves_whole_batches_and_aborts_whose_marker_is_later() {
    let records = Bytes::from([batch(0, 1), batch(1, 1), batch(2, 1)].concat());
    let aborted = AbortedTransaction {
        producer_id: 7,
        first_offset: Offset(2),
        last_offset: Offset(90),
        last_stable: Offset(91),
    };
    let mut writer = ObjectWriter::new(&Manifest::default(), Offset(0), None, (Term(2), 0), 0);
    writer.push(&records, &[aborted]);
    let footer = writer.finish(Vec::new());
    let location = footer.blocks().next().unwrap();
    let block = footer.verify(&location, records.clone()).unwrap();
    assert_eq!(block.read(Offset(1), 1), (batch(1, 1), Offset(2)));
    assert_eq!(block.read(Offset(0), 1 << 20), (records, Offset(3)));
    assert_eq!(block.aborted_in(Offset(0)..Offset(2)), []);
    assert_eq!(block.aborted_in(Offset(1)..Offset(3)), [aborted]);
}

#[test]
fn sweep_deletes_orphans_but_no_object_that_may_still_be_committed() {
    let mut partition = FakePartition::default();
    let abandoned = partition.put(Term(2), &[1]).entry().object;
    partition.upload(Term(2), &[1]);
    let deposed = partition.put(Term(2), &[2]).entry().object;
    partition.put(Term(3), &[2]);
    partition.put(Term(4), &[2]);
    assert_eq!(partition.sweep(Term(3)), [abandoned, deposed]);
}

#[test]
fn recovered_partition_keeps_the_objects_that_it_never_knew() {
    let mut partition = FakePartition::default();
    let known = partition.upload(Term(2), &[1]);
    let survivor = partition.manifest.clone();
    let lost = [
        partition.upload(Term(2), &[2]),
        partition.upload(Term(3), &[3]),
    ];
    partition.manifest = survivor;
    partition.manifest.note_recovery(Term(9));
    assert_eq!(partition.sweep(Term(9)), []);
    let rewritten = [
        partition.upload(Term(9), &[4]),
        partition.upload(Term(9), &[5]),
    ];
    partition.log_start = Offset(3);
    partition.upload(Term(9), &[]);
    assert_eq!(
        partition.sweep(Term(10)),
        [known, rewritten[0], rewritten[1]]
    );
    assert!(lost.iter().all(|name| partition.objects.contains_key(name)));
}

#[test]
fn adopted_stray_keeps_the_objects_of_a_log_that_replaced_it() {
    let mut partition = FakePartition::default();
    partition.upload(Term(2), &[1]);
    partition.upload(Term(2), &[2]);
    let stray = std::mem::take(&mut partition.manifest);
    partition.timestamps.clear();
    partition.upload(Term(5), &[3]);
    partition.manifest = stray;
    partition.manifest.note_recovery(Term(9));
    assert_eq!(partition.sweep(Term(9)), []);
}

#[test]
fn logs_share_only_the_records_before_the_first_recovery_between_them() {
    let mut partition = FakePartition::default();
    partition.upload(Term(2), &[1]);
    let survivor = partition.manifest.clone();
    partition.upload(Term(2), &[2, 3]);
    let mut lost = std::mem::replace(&mut partition.manifest, survivor);
    partition.manifest.note_recovery(Term(9));
    partition.upload(Term(9), &[4, 5, 6]);
    let recovered = partition.manifest.clone();

    partition.log_start = Offset(2);
    partition.upload(Term(9), &[]);
    assert_eq!(partition.manifest.deleted_end(&recovered), Offset(2));
    assert_eq!(partition.manifest.deleted_end(&lost), Offset(1));

    // A lost replica returns as a stray, and is adopted.
    lost.note_recovery(Term(99));
    assert_eq!(lost.shared_end(&recovered), Offset(1));
}

#[test]
fn log_needs_only_its_own_objects_after_recoveries_are_merged() {
    let mut partition = FakePartition::default();
    let mut lost = Vec::new();
    let mut live = Vec::new();
    for term in 2..40 {
        lost.push(partition.put(Term(term - 1), &[1]).entry().object);
        partition.manifest.note_recovery(Term(term));
        live.push(partition.upload(Term(term), &[2]));
    }
    assert!(partition.manifest.protects(live[0]));

    let may_need = |name| now(search::may_need(&partition, &partition.manifest, name)).unwrap();
    assert!(live.into_iter().all(may_need));
    assert!(!lost.into_iter().any(may_need));
    assert!(partition.sweep(Term(40)).is_empty());
}

#[test]
fn lost_leaders_footer_explains_the_objects_that_they_deleted() {
    let mut partition = FakePartition::default();
    partition.upload(Term(2), &[1]);
    let mut survivor = partition.manifest.clone();
    // `millrace recover` records one recovery, and the rewind of the metadata another.
    survivor.note_recovery(Term(9));
    survivor.note_recovery(Term(99));
    partition.log_start = Offset(1);
    let newest = partition.upload(Term(2), &[2]);
    let witness = |partition: &FakePartition| {
        sweep::witness_of_lost_deletions(&survivor, &partition.listed())
    };
    assert_eq!(witness(&partition), None);
    partition.sweep(Term(2));
    assert_eq!(witness(&partition), Some(newest));
}

#[test]
fn missing_footers_do_not_stop_uploads() {
    let mut partition = FakePartition::default();
    let names: Vec<_> = (0..32)
        .map(|time| partition.upload(Term(2), &[time]))
        .collect();
    partition.objects.remove(&names[30]);
    partition.objects.remove(&names[31]);
    partition.log_start = Offset(5);
    partition.upload(Term(2), &[40]);
    assert_eq!(partition.sweep(Term(2)), []);
    assert_eq!(partition.offset_for(i64::MIN, Offset(32)), Some(32));
}

#[test]
fn lost_index_object_fails_only_its_own_offsets_and_no_orphan_is_read() {
    // The object at offset 63 is the index of one, two and three levels.
    for next_sequence in [0, 1024 - 64, 32_768 - 64] {
        let mut partition = FakePartition::default();
        partition.manifest.next_sequence = next_sequence;
        let mut names = Vec::new();
        for timestamp_ms in 0..65 {
            partition.put(Term(2), &[timestamp_ms, timestamp_ms]);
            partition.put(Term(3), &[timestamp_ms]);
            names.push(partition.upload(Term(2), &[timestamp_ms]));
        }
        let object_at = |partition: &FakePartition, from: i64, timestamp_ms: i64| {
            let offsets = Offset(from)..Offset(65);
            let found = search::first_block(partition, &partition.manifest, offsets, timestamp_ms);
            now(found).map(|found| found.unwrap().0.entry().object).ok()
        };

        partition.objects.remove(&names[63]);
        for (offset, name) in (0..).zip(&names) {
            let expected = (offset != 63).then_some(*name);
            assert_eq!(object_at(&partition, offset, i64::MIN), expected);
            assert_eq!(object_at(&partition, 0, offset), expected);
        }

        // Without the fallback, nothing tells the committed objects from the orphans.
        partition.objects.remove(&names[62]);
        assert_eq!(object_at(&partition, 40, i64::MIN), None);
    }
}

#[test]
fn objects_before_a_lost_index_object_still_expire() {
    let mut partition = FakePartition::default();
    let names: Vec<_> = (0..32)
        .map(|time| partition.upload(Term(2), &[time]))
        .collect();
    partition.objects.remove(&names[31]);

    let retention = ObjectRetention {
        cutoff_ms: Some(5),
        max_bytes: None,
        pending_bytes: 0,
    };
    let start = search::retention_start(&partition, &partition.manifest, Offset(0), retention);
    partition.log_start = now(start).unwrap().unwrap();
    partition.upload(Term(2), &[]);
    assert_eq!(partition.sweep(Term(2)), names[..5]);
}
