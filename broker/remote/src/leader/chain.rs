//! Maintains a partition's [`Chain`], the objects that back up its local records.
//!
//! The chain usually grows by one object for each restore point (`point.rs`). Between two points,
//! the leader uploads any backlog that fills whole objects, and rebuilds a chain that has become
//! much larger than its partition. The old chain serves the points until the new one has caught up.

use super::Pass;
use crate::error::TaskError;
use crate::points::catalog::KeptPoints;
use crate::{blocking, stats};
use futures_util::TryStreamExt as _;
use millrace_common::ids::Offset;
use millrace_common::ports::PeerId;
use millrace_limits::Reservation;
use millrace_process::clock::now_ms;
use millrace_replica::{BackupHold, PurgeMark};
use millrace_tiered::chain::BatchFingerprint;
use millrace_tiered::point::chain_directory;
use millrace_tiered::schedule::MAX_OBJECT_BYTES;
use millrace_tiered::writer::BLOCK_BYTES;
use millrace_tiered::{Chain, Manifest, ObjectName, ObjectWriter, search};
use std::ops::Range;

/// The holders of the memory for uploads. The pool serves them in turn, so a partition that a
/// removal is waiting for overtakes the rest of a point, which in turn overtakes the backlogs.
const BACKLOG_HOLDER: &str = "backup backlog";
const POINT_HOLDER: &str = "restore point";
const AWAITED_HOLDER: &str = "awaited backup";

/// How long compaction keeps the tombstones that a new chain has yet to reach, after each object.
const PURGE_HOLD_MS: i64 = 60_000;

/// A chain, and what its leader knows about the compaction of the records in it.
#[derive(Clone, Copy)]
pub(super) struct OpenChain {
    pub chain: Chain,
    /// The rounds of compaction that this replica had begun before the chain, if it began here.
    rounds_at_begin: Option<u64>,
    /// This replica's purges when the chain was last known to have missed none.
    checked_purges: Option<PurgeMark>,
    /// The records in the chain may have been compacted with those below this offset.
    pub compaction_reach: Offset,
}

impl OpenChain {
    fn adopt(chain: Chain) -> OpenChain {
        OpenChain {
            chain,
            rounds_at_begin: None,
            checked_purges: None,
            compaction_reach: Offset(0),
        }
    }

    pub fn end(&self) -> Offset {
        Offset(self.chain.end)
    }

    /// Returns true if the partition still has every tombstone and transaction marker that the chain
    /// has yet to read. Without one of them, a restore would bring back deleted or aborted records.
    fn has_missed_no_purge(&self, purges: PurgeMark) -> bool {
        purges.purged_to <= self.end() || self.checked_purges == Some(purges)
    }
}

/// The chains of one partition during one term.
#[derive(Default)]
pub(super) struct ChainState {
    pub current: Option<OpenChain>,
    replacement: Option<OpenChain>,
    /// The objects below this sequence number have been deleted.
    swept_to: u64,
    /// Whether the directory of a partition that is no longer backed up has been emptied.
    is_emptied: bool,
}

impl Pass {
    /// Returns the partition's chain. A new leader continues that of the newest point.
    pub(super) async fn current_chain(&self, kept: &KeptPoints) -> Result<OpenChain, TaskError> {
        // Once a point has lacked the partition, a sweep may delete the chains from before it.
        let newest = kept.newest_backup(self.topic.topic.id, self.index);
        let newest_ms = kept.newest.as_ref().map_or(0, |point| point.time_ms);
        let previous = newest.map(|backup| backup.chain).unwrap_or(Chain {
            first_sequence: newest_ms.unsigned_abs(),
            next_sequence: newest_ms.unsigned_abs(),
            ..Chain::default()
        });

        // An older chain would lower the first sequence number, and lose its objects to a sweep.
        let own = self.state.lock().chains.current;
        if let Some(own) = own.filter(|own| own.chain.first_sequence >= previous.first_sequence) {
            return Ok(own);
        }

        let is_same_log =
            newest.is_some_and(|backup| backup.recovery_term == self.recovery_term().0);
        let chain = if is_same_log && self.has_last_batch_of(&previous).await? {
            OpenChain::adopt(previous)
        } else {
            self.begin_chain(&previous, Offset(0))
        };
        self.store_chain(chain);
        Ok(chain)
    }

    /// Returns true if this replica has the batch with which the chain ends. After a return to old
    /// snapshots of all volumes, nothing else shows that other records have taken its offsets.
    async fn has_last_batch_of(&self, chain: &Chain) -> Result<bool, TaskError> {
        let positions = self.positions()?;
        let from = Offset(chain.last_batch.base_offset).max(positions.local_start);
        let end = Offset(chain.end);
        if chain.head.is_none() || from >= end || end > positions.high_watermark {
            return Ok(false);
        }

        let _permit = self.storage.leaders.measurements.acquire().await;
        let handle = self.handle.clone();
        let batch = blocking(move || handle.read_below(from, end, 1)).await??;
        Ok(BatchFingerprint::of_last(&batch) == Some(chain.last_batch))
    }

    pub(super) fn store_chain(&self, chain: OpenChain) {
        let chains = &mut self.state.lock().chains;
        chains.current = Some(chain);
        chains.is_emptied = false;
    }

    fn begin_chain(&self, previous: &Chain, start: Offset) -> OpenChain {
        OpenChain {
            rounds_at_begin: Some(self.handle.compaction_progress().rounds),
            ..OpenChain::adopt(previous.successor(start.0, now_ms()))
        }
    }

    pub(super) async fn chain_directory(&self) -> Result<String, TaskError> {
        Ok(chain_directory(&self.topic_directory().await?, self.index))
    }

    /// Returns the replica's purges. While the chain is `behind` them, any further purge would make
    /// it start over, so this postpones them, as the transfer of a snapshot does.
    async fn check_purges(&self, behind: Option<Offset>) -> Result<PurgeMark, TaskError> {
        let handle = self.handle.clone();
        let checked = blocking(move || {
            let purged_to = handle.purge_mark()?.purged_to;
            match behind.filter(|from| *from < purged_to) {
                Some(from) => handle.hold_purges(PeerId::NONE, from, PURGE_HOLD_MS)?,
                None => handle.hold_purges(PeerId::NONE, purged_to, 0)?,
            }
            handle.purge_mark()
        });
        checked.await?.map_err(TaskError::other)
    }

    /// Makes the chain begin at `start`, or as close to it as the records allow. Returns its
    /// manifest if it is to be extended to `upto`.
    async fn prepare_chain(
        &self,
        open: &mut OpenChain,
        start: Offset,
        upto: Offset,
    ) -> Result<Option<Manifest>, TaskError> {
        let first_available = start.max(self.positions()?.local_start);
        let must_grow = open.end() < upto;
        let purges = self.check_purges(None).await?;
        let is_usable = open.chain.head.is_some()
            && open.chain.start <= first_available.0
            && open.end() > start
            && (!must_grow || open.end() >= first_available && open.has_missed_no_purge(purges));

        if let Some(head) = open.chain.head.filter(|_| is_usable) {
            if !must_grow && open.chain.start >= start.0 {
                return Ok(None);
            }

            let _permit = self.storage.leaders.store_tasks.acquire().await;
            let directory = self.chain_directory().await?;
            let bucket = &self.storage.bucket;
            match bucket
                .footer_at(&directory, head.object, head.position)
                .await
            {
                Ok(footer) => {
                    let manifest = footer.manifest();
                    let start = start.max(Offset(open.chain.start));
                    let footers = self.storage.footers.of(&directory);
                    let first_live = search::first_live(&footers, &manifest, start).await;
                    open.chain.trim(start.0, &manifest, first_live);
                    if first_live.is_some() {
                        return Ok(must_grow.then_some(manifest));
                    }
                }
                Err(error) if error.is_damage() => {
                    self.storage.report("starting a new backup", &error.into());
                }
                Err(error) => return Err(error.into()),
            }
        }

        *open = self.begin_chain(&open.chain, first_available);
        open.checked_purges = Some(purges);
        Ok((open.end() < upto).then(|| open.chain.first_manifest(now_ms())))
    }

    /// Makes the chain begin at `start`, and adds at most one object with the records below `upto`.
    /// `hold` is present if a restore point is waiting for that.
    pub(super) async fn extend_chain(
        &self,
        open: &mut OpenChain,
        start: Offset,
        upto: Offset,
        hold: Option<&BackupHold>,
    ) -> Result<(), TaskError> {
        let storage = &*self.storage;
        let is_unchanged = open.chain.start == start.0 && open.end() >= upto;
        if is_unchanged {
            return Ok(());
        }

        // The estimate assumes that the records of a sealed run have the same size.
        let backlog_bytes = self.measure(open.end().max(start)..upto).await?;
        let max_bytes = MAX_OBJECT_BYTES.min(2 * backlog_bytes + BLOCK_BYTES);
        let memory = self.reserve_for_chain(max_bytes, hold).await;
        if !self.can_upload() {
            let problem = storage.access.lock().failure();
            return Err(problem.map_or(TaskError::Interrupted, TaskError::Other));
        }
        let Some(manifest) = self.prepare_chain(open, start, upto).await? else {
            return Ok(());
        };

        let directory = self.chain_directory().await?;
        let start = Offset(open.chain.start);
        let first_live =
            search::first_live(&storage.footers.of(&directory), &manifest, start).await;
        let attempt = (self.term, crate::upload::next_attempt());
        let writer = ObjectWriter::new(&manifest, start, first_live, attempt, now_ms());
        let mut upload = storage.begin_upload(&directory, writer, memory);

        let mut from = open.end();
        let mut last_batch = None;
        self.check_purges(Some(from)).await?;
        while from < upto && !upload.writer.is_full(max_bytes) {
            self.positions()?;
            let handle = self.handle.clone();
            let records = blocking(move || handle.read_below(from, upto, BLOCK_BYTES)).await??;
            if records.is_empty() {
                // Compaction has removed the remaining records.
                from = upto;
            } else {
                // A restore learns the outcome of each transaction from its marker.
                last_batch = BatchFingerprint::of_last(&records);
                upload.push(records, &[]).await?;
                from = upload.writer.next_offset();
            }
        }

        // The reads count only if this replica has led throughout, and lost no tombstone meanwhile.
        self.positions()?;
        let purges = self.check_purges((from < upto).then_some(from)).await?;
        if !open.has_missed_no_purge(purges) {
            return Err(TaskError::Interrupted);
        }
        let compaction_reach = self.handle.compaction_progress().reach;
        if let Some(last_batch) = last_batch {
            open.chain.push(&upload.finish(Vec::new()).await?);
            open.chain.last_batch = last_batch;
        }
        open.chain.end = from.0;
        open.checked_purges = Some(purges);
        open.compaction_reach = compaction_reach;
        Ok(())
    }

    async fn measure(&self, offsets: Range<Offset>) -> Result<u64, TaskError> {
        if offsets.is_empty() {
            return Ok(0);
        }
        let _permit = self.storage.leaders.measurements.acquire().await;
        let handle = self.handle.clone();
        Ok(blocking(move || handle.estimate_bytes(offsets)).await??)
    }

    async fn reserve_for_chain(&self, bytes: u64, hold: Option<&BackupHold>) -> Reservation {
        let storage = &*self.storage;
        let Some(hold) = hold else {
            return storage.reserve_for_upload(BACKLOG_HOLDER, bytes).await;
        };
        let holder = if bytes < MAX_OBJECT_BYTES {
            POINT_HOLDER
        } else {
            BACKLOG_HOLDER
        };
        tokio::select! {
            biased;
            () = hold.awaited() => storage.reserve_for_upload(AWAITED_HOLDER, bytes).await,
            memory = storage.reserve_for_upload(holder, bytes) => memory,
        }
    }

    /// Uploads full objects and builds a replacement, until a restore point needs the partition.
    pub(super) async fn advance_chain(&self, kept: &KeptPoints) -> Result<(), TaskError> {
        let participant = &self.storage.points.participant;
        while self.can_upload() && !participant.is_waiting_for(self.handle.group(), self.term) {
            let positions = self.positions()?;
            let start = positions.upload_start();
            let mut open = self.current_chain(kept).await?;

            // The first estimate may be much too high, but costs nothing.
            let from = open.end().max(start);
            let upto = positions.high_watermark;
            let has_backlog = self.handle.approximate_bytes_from(from) >= MAX_OBJECT_BYTES
                && self.measure(from..upto).await? >= MAX_OBJECT_BYTES;
            if has_backlog {
                self.extend_chain(&mut open, start, upto, None).await?;
                self.store_chain(open);
            } else if !self.advance_replacement(open, start).await? {
                break;
            }
        }
        Ok(())
    }

    /// Adds an object to the replacement of `current`. Returns false if there is none.
    async fn advance_replacement(
        &self,
        current: OpenChain,
        start: Offset,
    ) -> Result<bool, TaskError> {
        let Some(mut replacement) = self.state.lock().chains.replacement else {
            return Ok(false);
        };
        self.extend_chain(&mut replacement, start, current.end(), None)
            .await?;

        let is_newer = replacement.chain.first_sequence >= current.chain.first_sequence;
        let has_caught_up = replacement.end() >= current.end();
        self.state.lock().chains.replacement = (is_newer && !has_caught_up).then_some(replacement);
        if is_newer && has_caught_up {
            self.store_chain(replacement);
        }
        Ok(true)
    }

    /// Begins a replacement if the chain has many small objects, or many records that compaction
    /// has removed, or any such records that the user wants erased.
    pub(super) fn plan_replacement(&self, open: &OpenChain) {
        let chain = &open.chain;
        let rounds = self.handle.compaction_progress().rounds;
        let is_compacted = self.handle.config().cleanup_policy.is_compact()
            && open.rounds_at_begin != Some(rounds);
        let partition_bytes = if is_compacted {
            self.handle.approximate_bytes_from(Offset(chain.start))
        } else {
            chain.bytes
        };

        let erase_deadline_ms = self.storage.current_config().explicit_erase_step_ms();
        let is_erasure_due = is_compacted
            && erase_deadline_ms.is_some_and(|step_ms| now_ms() - chain.begun_ms >= step_ms);
        if chain.head.is_some() && (chain.outweighs(partition_bytes) || is_erasure_due) {
            let replacement = self.begin_chain(chain, Offset(chain.start));
            self.state
                .lock()
                .chains
                .replacement
                .get_or_insert(replacement);
        }
    }

    /// Deletes the objects that are older than those of the oldest restore point.
    pub(super) async fn sweep_chain(&self, kept: &KeptPoints) -> Result<(), TaskError> {
        let id = self.topic.topic.id;
        let (Some(oldest), Some(topic_directory)) = (&kept.oldest, self.recorded_topic_directory())
        else {
            return Ok(());
        };

        // A topic that is no longer backed up can be in a later point only with a later chain.
        let is_dropped = !self.is_backed_up()
            && !self.topic.topic.is_kept()
            && kept.newest_backup(id, self.index).is_none();
        let needed_from = match oldest.partition(id, self.index) {
            Some(backup) => backup.chain.first_sequence,
            None if is_dropped && !self.state.lock().chains.is_emptied => {
                oldest.time_ms.unsigned_abs()
            }
            None => 0,
        };
        if needed_from <= self.state.lock().chains.swept_to || !self.can_upload() {
            return Ok(());
        }

        let _permit = self.storage.leaders.store_tasks.acquire().await;
        let bucket = &self.storage.bucket;
        let directory = chain_directory(&topic_directory, self.index);
        let is_wanted = |name: &ObjectName| {
            let is_expired = name.sequence < needed_from;
            std::future::ready(Ok(is_expired || is_dropped || bucket.is_file_system()))
        };
        let listed = bucket.list_objects(&directory).try_take_while(is_wanted);
        let listed: Vec<ObjectName> = listed.try_collect().await?;

        let (expired, needed): (Vec<_>, Vec<_>) = listed
            .into_iter()
            .partition(|name| name.sequence < needed_from);
        let count = bucket.delete(&directory, expired).await?;
        stats::add(&self.storage.stats.deleted_objects, count);

        let chains = &mut self.state.lock().chains;
        chains.swept_to = needed_from;
        chains.is_emptied = is_dropped && needed.is_empty();
        Ok(())
    }
}
