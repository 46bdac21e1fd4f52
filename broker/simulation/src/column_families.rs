//! The column families of a simulated broker: the in-memory fake, extended to simulate a full disk
//! and a faulty log cleaner.

use bytes::{Bytes, BytesMut};
use millrace_storage::column_families::fake::{FakeColumnFamilies, collect_rows};
use millrace_storage::column_families::{
    ColumnFamilies, ColumnFamily, Error, RowChange, RowSource,
};
use millrace_wire::batch::split;
use millrace_wire::{Batch, BatchBuilder, BatchSettings};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// With the injected cleaner bug, the latest value of this key (and only this key) is lost.
const LOST_KEY: &[u8] = b"key 3";

#[derive(Clone)]
pub struct SimColumnFamilies {
    pub fake: FakeColumnFamilies,
    /// When set, writes are rejected before anything changes, as in the RocksDB implementation.
    pub full: Arc<AtomicBool>,
    /// When set, records with `LOST_KEY` are dropped during ingestion.
    pub drops_values: Arc<AtomicBool>,
}

impl SimColumnFamilies {
    pub fn new(fake: FakeColumnFamilies) -> SimColumnFamilies {
        SimColumnFamilies {
            fake,
            full: Arc::default(),
            drops_values: Arc::default(),
        }
    }

    fn reject_if_full(&self) -> Result<(), Error> {
        if !self.full.load(Ordering::Relaxed) {
            Ok(())
        } else {
            Err(Error::Full {
                path: "the simulated disk".to_owned(),
                free_bytes: 0,
            })
        }
    }
}

impl ColumnFamilies for SimColumnFamilies {
    fn ingest_from(&self, family: ColumnFamily, rows: RowSource<'_>) -> Result<u64, Error> {
        self.reject_if_full()?;
        if !self.drops_values.load(Ordering::Relaxed) {
            self.fake.ingest_from(family, rows)
        } else {
            let mut rows = collect_rows(rows)?
                .into_iter()
                .map(|(key, value)| (key, entry_without_key(value, LOST_KEY)));
            self.fake.ingest(family, &mut rows)
        }
    }

    fn put(&self, changes: &[RowChange]) -> Result<(), Error> {
        self.reject_if_full()?;
        self.fake.put(changes)
    }

    fn flush(&self) -> Result<(), Error> {
        self.fake.flush()
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.fake.get(family, key)
    }

    fn scan(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.fake.scan(family, from, to, readahead_bytes, visit)
    }

    fn last_at_or_before(
        &self,
        family: ColumnFamily,
        from: &[u8],
        at: &[u8],
    ) -> Result<Option<(Vec<u8>, Bytes)>, Error> {
        self.fake.last_at_or_before(family, from, at)
    }

    fn drop_range(&self, family: ColumnFamily, from: &[u8], to: &[u8]) -> Result<(), Error> {
        self.fake.drop_range(family, from, to)
    }

    fn disk_bytes(&self) -> Result<u64, Error> {
        self.fake.disk_bytes()
    }

    fn accepts_runs(&self, family: ColumnFamily) -> bool {
        self.fake.accepts_runs(family)
    }

    fn reset(&self, family: ColumnFamily) -> Result<(), Error> {
        self.reject_if_full()?;
        self.fake.reset(family)
    }
}

/// Returns an entry's batches without the records that have the given key.
fn entry_without_key(entry: Bytes, lost_key: &[u8]) -> Bytes {
    let mut out = BytesMut::new();
    for batch in split(entry) {
        let batch = batch.expect("ingested batches are valid");
        out.extend_from_slice(&batch_without_key(&batch, lost_key));
    }
    out.freeze()
}

fn batch_without_key(batch: &Batch, lost_key: &[u8]) -> Bytes {
    let header = batch.header();
    let mut settings = BatchSettings::from_header(header).expect("known codec");
    settings.max_timestamp_ms = Some(header.max_timestamp_ms);
    let mut builder = BatchBuilder::new(settings);
    for record in batch.records(1 << 20).expect("decode records") {
        let record = record.expect("decode record");
        if record.key.as_deref() != Some(lost_key) {
            builder.push_record(header.timestamp_ms(&record), record);
        }
    }
    builder.build().expect("the remaining records form a batch")
}
