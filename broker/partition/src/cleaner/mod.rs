//! The log cleaner: decides which records survive compaction, following the rules of Kafka's log
//! cleaner. It maps batches to batches and uses no I/O or clock.
//!
//! A round first builds an [`OffsetMap`] of the dirty part of the log. It then passes the *whole*
//! log, in order from its start to at least [`OffsetMap::end`], through one [`Cleaner`].
//!
//! **Invariants:** offsets never change, and a batch that keeps all its records is returned byte
//! for byte. Neither the map nor the cleaner is given anything at or beyond the last stable offset.

mod intersect;
mod offset_map;
#[cfg(test)]
mod tests;
mod transactions;

pub use intersect::intersect;
pub use offset_map::{OffsetMap, OffsetMapSettings};
pub use transactions::{AbortedRange, AbortedRanges};

use bytes::Bytes;
use millrace_wire::batch::RecordsError;
use millrace_wire::{Batch, BatchBuilder, BatchHeader, BatchSettings, Record, builder, control};
use std::collections::HashMap;
use transactions::OpenTransactions;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanerPolicy {
    pub now_ms: i64,
    /// How long a tombstone or marker is kept after a pass finds that the data it refers to is gone
    /// (`delete.retention.ms`).
    pub delete_retention_ms: i64,
    /// The offset after the round's last batch. That batch is kept, even if empty, to preserve the
    /// log end offset.
    pub round_end: Option<i64>,
    /// The maximum decompressed size of one batch.
    pub limit_bytes: usize,
}

/// Identifies the last batch of an active producer. That batch is kept, even if empty, because it
/// holds the producer's epoch and last sequence. Without them the next append would appear out of
/// order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastProducerBatch {
    /// The last offset of the producer's last data batch.
    Data { last_offset: i64 },
    /// The producer has only markers, and the last marker has this epoch.
    Marker { producer_epoch: i16 },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CleanedBatch {
    /// The batch is unchanged.
    Keep(Bytes),
    /// Records were removed, or the delete horizon was set.
    Rewritten(Bytes),
    /// All records were removed, but the header is kept.
    Emptied(Bytes),
    Dropped,
}

impl CleanedBatch {
    /// Returns the bytes to write to the compacted log, if any.
    pub fn into_bytes(self) -> Option<Bytes> {
        match self {
            CleanedBatch::Keep(bytes)
            | CleanedBatch::Rewritten(bytes)
            | CleanedBatch::Emptied(bytes) => Some(bytes),
            CleanedBatch::Dropped => None,
        }
    }
}

/// A stored batch cannot be read or rewritten. The round stops and the old log is kept.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("cannot read the batch at offset {base_offset}: {error}")]
    Records {
        base_offset: i64,
        error: RecordsError,
    },
    #[error("cannot read the control batch at offset {base_offset}: {error}")]
    Control {
        base_offset: i64,
        error: control::Error,
    },
    #[error(
        "the batch at offset {base_offset} has a record with offset delta {offset_delta}, outside \
         0..={last_offset_delta}"
    )]
    OffsetOutsideBatch {
        base_offset: i64,
        offset_delta: i32,
        last_offset_delta: i32,
    },
    #[error("cannot rewrite the batch at offset {base_offset}: {error}")]
    Build {
        base_offset: i64,
        error: builder::Error,
    },
}

/// One pass over the log.
#[derive(Debug)]
pub struct Cleaner<'a> {
    map: &'a OffsetMap,
    policy: CleanerPolicy,
    aborted: &'a AbortedRanges,
    last_producer_batches: &'a HashMap<i64, LastProducerBatch>,
    open: OpenTransactions,
    purge_limit: Option<i64>,
    purged_to: Option<i64>,
    delete_horizon_ms: i64,
}

/// The result of scanning a batch's records.
#[derive(Default)]
struct RecordScan {
    kept: u32,
    removed: u32,
    keeps_tombstones: bool,
    removes_tombstones: bool,
}

impl<'a> Cleaner<'a> {
    pub fn new(
        map: &'a OffsetMap,
        policy: CleanerPolicy,
        aborted: &'a AbortedRanges,
        last_producer_batches: &'a HashMap<i64, LastProducerBatch>,
    ) -> Cleaner<'a> {
        Cleaner {
            map,
            policy,
            aborted,
            last_producer_batches,
            open: OpenTransactions::default(),
            delete_horizon_ms: i64::MAX,
            purge_limit: None,
            purged_to: None,
        }
    }

    /// Keeps expired tombstones and markers in the batches that end above `limit`.
    pub fn set_purge_limit(&mut self, limit: Option<i64>) {
        self.purge_limit = limit;
    }

    /// Returns the end of the last batch that lost an expired tombstone or marker since the
    /// previous call.
    pub fn take_purged_to(&mut self) -> Option<i64> {
        self.purged_to.take()
    }

    /// Returns the earliest time at which a tombstone kept so far expires, or `i64::MAX`.
    pub fn delete_horizon_ms(&self) -> i64 {
        self.delete_horizon_ms
    }

    /// Cleans the next batch of the log.
    pub fn clean(&mut self, batch: &Batch) -> Result<CleanedBatch, Error> {
        let header = batch.header();
        let is_control = header.attributes.is_control();
        let is_obsolete = if is_control {
            self.open.on_control_batch(batch, self.policy.limit_bytes)?
        } else {
            self.open.on_data_batch(header);
            self.aborted.contains(header)
        };
        // Consumers are told about an aborted transaction as long as it is in the aborted index,
        // and they skip the producer's records until they see its marker. The marker must therefore
        // outlive the index entry. Kafka removes both together.
        let may_drop_marker =
            || self.is_past_horizon(header) && !self.aborted.is_abort_marker(header);
        let discards = is_obsolete && (!is_control || may_drop_marker());
        let scan = if discards {
            RecordScan::default()
        } else {
            self.scan_records(batch)?
        };
        if (is_control && discards) || (scan.removes_tombstones && self.is_past_horizon(header)) {
            self.purged_to = Some(header.next_offset());
        }
        if scan.kept == 0 {
            return self.without_records(batch);
        }
        if scan.keeps_tombstones {
            let horizon_ms = header.delete_horizon_ms().unwrap_or(self.new_horizon_ms());
            self.delete_horizon_ms = self.delete_horizon_ms.min(horizon_ms);
        }
        let starts_horizon = !header.attributes.has_delete_horizon()
            && (scan.keeps_tombstones || (is_control && is_obsolete));
        if scan.removed == 0 && !starts_horizon {
            return Ok(CleanedBatch::Keep(batch.bytes().clone()));
        }
        self.rewrite(batch, starts_horizon)
            .map(CleanedBatch::Rewritten)
    }

    fn scan_records(&self, batch: &Batch) -> Result<RecordScan, Error> {
        let mut scan = RecordScan::default();
        for record in self.records(batch)? {
            let record = record?;
            if self.retains(batch.header(), &record)? {
                scan.kept += 1;
                scan.keeps_tombstones |=
                    record.value.is_none() && !batch.header().attributes.is_control();
            } else {
                scan.removed += 1;
                scan.removes_tombstones |= record.value.is_none();
            }
        }
        Ok(scan)
    }

    fn retains(&self, header: &BatchHeader, record: &Record) -> Result<bool, Error> {
        let offset = offset_of(header, record)?;
        if header.attributes.is_control() || offset >= self.map.end() {
            return Ok(true);
        }
        // A record without a key could never be superseded, so it is dropped.
        let Some(key) = &record.key else {
            return Ok(false);
        };
        let is_latest = self.map.last_offset(key).is_none_or(|last| offset >= last);
        Ok(is_latest && (record.value.is_some() || !self.is_past_horizon(header)))
    }

    fn new_horizon_ms(&self) -> i64 {
        let policy = &self.policy;
        policy.now_ms.saturating_add(policy.delete_retention_ms)
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        let horizon_ms = header.delete_horizon_ms();
        horizon_ms.is_some_and(|horizon_ms| horizon_ms <= self.policy.now_ms)
            && self
                .purge_limit
                .is_none_or(|limit| header.next_offset() <= limit)
    }

    fn without_records(&self, batch: &Batch) -> Result<CleanedBatch, Error> {
        let header = batch.header();
        let is_round_end = self.policy.round_end == Some(header.next_offset());
        if !is_round_end && !self.is_last_producer_batch(header) {
            return Ok(CleanedBatch::Dropped);
        }
        if header.record_count == 0 {
            return Ok(CleanedBatch::Keep(batch.bytes().clone()));
        }
        let settings = settings_of(header)?.emptied(header.max_timestamp_ms);
        build(header, BatchBuilder::new(settings)).map(CleanedBatch::Emptied)
    }

    fn is_last_producer_batch(&self, header: &BatchHeader) -> bool {
        if !header.has_producer_id() {
            return false;
        }
        match self.last_producer_batches.get(&header.producer_id) {
            Some(&LastProducerBatch::Data { last_offset }) => header.last_offset() == last_offset,
            Some(&LastProducerBatch::Marker { producer_epoch }) => {
                header.attributes.is_control() && header.producer_epoch == producer_epoch
            }
            None => false,
        }
    }

    /// Rebuilds the batch from its retained records. They are read a second time instead of being
    /// buffered, because decompressed they can be many times the size of the batch.
    fn rewrite(&self, batch: &Batch, starts_horizon: bool) -> Result<Bytes, Error> {
        let header = batch.header();
        let mut settings = settings_of(header)?;
        if starts_horizon {
            settings.delete_horizon_ms = Some(self.new_horizon_ms());
        }
        let mut builder = BatchBuilder::new(settings);
        for record in self.records(batch)? {
            let record = record?;
            if self.retains(header, &record)? {
                builder.push_record(header.timestamp_ms(&record), record);
            }
        }
        build(header, builder)
    }

    fn records(
        &self,
        batch: &Batch,
    ) -> Result<impl Iterator<Item = Result<Record, Error>> + use<>, Error> {
        records_of(batch, self.policy.limit_bytes)
    }
}

fn records_of(
    batch: &Batch,
    limit_bytes: usize,
) -> Result<impl Iterator<Item = Result<Record, Error>> + use<>, Error> {
    let base_offset = batch.header().base_offset;
    let fail = move |error| Error::Records { base_offset, error };
    let records = batch.records(limit_bytes).map_err(fail)?;
    Ok(records.map(move |record| record.map_err(|error| fail(error.into()))))
}

/// Returns the record's offset after checking that it is inside the batch's range.
fn offset_of(header: &BatchHeader, record: &Record) -> Result<i64, Error> {
    let offset_delta = record.offset_delta;
    let last_offset_delta = header.last_offset_delta;
    if !(0..=last_offset_delta).contains(&offset_delta) {
        return Err(Error::OffsetOutsideBatch {
            base_offset: header.base_offset,
            offset_delta,
            last_offset_delta,
        });
    }
    Ok(header.base_offset + i64::from(offset_delta))
}

fn settings_of(header: &BatchHeader) -> Result<BatchSettings, Error> {
    BatchSettings::from_header(header).map_err(|error| Error::Records {
        base_offset: header.base_offset,
        error: error.into(),
    })
}

fn build(header: &BatchHeader, builder: BatchBuilder) -> Result<Bytes, Error> {
    builder.build().map_err(|error| Error::Build {
        base_offset: header.base_offset,
        error,
    })
}
