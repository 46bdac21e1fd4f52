//! Streams one object to the bucket, within the broker's limits on memory and bandwidth.

use crate::bucket::{MAX_SINK_BYTES, ObjectSink, object_key};
use crate::{RemoteStorage, StoreError, stats};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::Term;
use millrace_limits::{Holder, Reservation};
use millrace_process::clock::now_ms;
use millrace_tiered::writer::BLOCK_BYTES;
use millrace_tiered::{EpochRecord, Footer, Manifest, ObjectWriter};
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) const UPLOAD_HOLDER: &str = "tiered storage";

/// A replica never leads again in the same term after a restart, so this need not be durable.
static NEXT_ATTEMPT: AtomicU64 = AtomicU64::new(0);

pub(crate) fn next_attempt() -> u64 {
    NEXT_ATTEMPT.fetch_add(1, Ordering::Relaxed)
}

pub(crate) struct Upload<'a> {
    storage: &'a RemoteStorage,
    pub writer: ObjectWriter,
    sink: ObjectSink,
    _memory: Reservation,
}

impl RemoteStorage {
    /// Waits for the memory to upload an object of at most about `bytes`. The uploads of different
    /// holders take turns.
    pub(crate) async fn reserve_for_upload(&self, holder: &str, bytes: u64) -> Reservation {
        let buffered = usize::try_from(bytes).map_or(MAX_SINK_BYTES, |it| it.min(MAX_SINK_BYTES));
        let holder = Holder::administrator(holder);
        let bytes = buffered + BLOCK_BYTES as usize;
        self.upload_memory.reserve(&holder, bytes).await
    }

    pub(crate) fn begin_upload(
        &self,
        directory: &str,
        writer: ObjectWriter,
        memory: Reservation,
    ) -> Upload<'_> {
        Upload {
            storage: self,
            sink: self.bucket.create(&object_key(directory, writer.name())),
            writer,
            _memory: memory,
        }
    }

    /// Begins the backup of a compacted partition. It is an object with a manifest of its own,
    /// whose records are numbered from 0. A restore offers the last backup before `recovery_term`
    /// as a diverged log.
    pub(crate) async fn begin_backup(
        &self,
        directory: &str,
        sequence: u64,
        term: Term,
        recovery_term: Option<Term>,
    ) -> Upload<'_> {
        let memory = self.reserve_for_upload(UPLOAD_HOLDER, u64::MAX).await;
        let mut manifest = Manifest::default();
        if let Some(recovery_term) = recovery_term {
            manifest.note_recovery(recovery_term);
        }
        manifest.next_sequence = sequence;
        let attempt = (term, next_attempt());
        let writer = ObjectWriter::new(&manifest, Offset(0), None, attempt, now_ms());
        self.begin_upload(directory, writer.for_backup(), memory)
    }
}

impl Upload<'_> {
    /// Adds a block, unless `records` is empty. See [`ObjectWriter::push`].
    pub async fn push(
        &mut self,
        records: Bytes,
        aborted: &[AbortedTransaction],
    ) -> Result<(), StoreError> {
        if records.is_empty() {
            return Ok(());
        }
        self.writer.push(&records, aborted);
        self.storage.upload_rate.wait(records.len() as u64).await;
        self.sink.write(records).await
    }

    /// Completes the object. It is durable when this returns.
    pub async fn finish(mut self, epochs: Vec<EpochRecord>) -> Result<Footer, StoreError> {
        let footer = self.writer.finish(epochs);
        // An object that no reader accepts must not be committed, or its records would be lost.
        let bytes = footer.to_bytes();
        if let Err(error) = Footer::from_bytes(footer.entry().object, &bytes) {
            return Err(StoreError::corrupt(self.sink.url.clone(), error));
        }
        self.sink.write(bytes).await?;
        self.sink.finish().await?;
        let counters = &self.storage.stats;
        stats::add(&counters.uploaded_objects, 1);
        stats::add(&counters.uploaded_bytes, footer.entry().footer_position);
        Ok(footer)
    }
}
