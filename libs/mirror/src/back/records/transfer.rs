//! One round of the copy: a fetch from each of Millrace's brokers, and the writes to Kafka.
//!
//! The writes go in steps. In each step, every partition with a backlog gets one batch or one run
//! of markers, after Kafka has confirmed where its log ends.

use super::{OwnedPartition, RecordCopier};
use crate::Error;
use crate::back::MARKER_PRODUCER_ID;
use crate::back::cursor::{Backlog, Cursor, Write};
use crate::back::survey::Cluster;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use millrace_client::batches::{CommittedRecords, FetchLimits, FetchPosition};
use millrace_client::{Client, Error as ClientError, TopicPartition};
use millrace_process::clock::now_ms;
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tracing::warn;

/// The size of all fetch responses of a round, and the memory of their decoded records.
const MAX_FETCH_BYTES: usize = 16 << 20;
const MAX_DECODED_BYTES: usize = 32 << 20;

const MAX_PARTITION_BYTES: i32 = 1 << 20;

/// The markers of one step, for all partitions together.
const MAX_STEP_MARKERS: i64 = 16_384;

/// No step begins after this time, so that many small transactions in one partition do not hold up
/// the others. The rest of a backlog is fetched again.
const MAX_WRITE_TIME: Duration = Duration::from_secs(1);

type Backlogs = BTreeMap<TopicPartition, Backlog>;

impl RecordCopier<'_> {
    /// Copies one round. Returns whether Millrace has further records already.
    pub(super) async fn transfer(&mut self) -> bool {
        let (mut backlogs, has_more) = self.fetch().await;

        let deadline = Instant::now() + MAX_WRITE_TIME;
        while !backlogs.is_empty() && Instant::now() < deadline {
            self.confirm_ends(backlogs.keys().cloned().collect()).await;
            self.drop_finished(&mut backlogs);
            self.write(&mut backlogs).await;
            self.drop_finished(&mut backlogs);
        }
        has_more || !backlogs.is_empty()
    }

    fn drop_finished(&self, backlogs: &mut Backlogs) {
        backlogs.retain(|tp, backlog| {
            let cursor = self.partitions[tp].cursor();
            cursor.is_some_and(|cursor| cursor.offset < backlog.end)
        });
    }

    /// Returns the backlogs, and whether any of them ends before Millrace's log does.
    async fn fetch(&mut self) -> (Backlogs, bool) {
        let now = Instant::now();
        let started_ms = now_ms();
        let mut due = Vec::from_iter(self.partitions.iter_mut());
        due.retain(|(_, partition)| partition.paused_until <= now);

        // The partitions that have waited longest come first, because a response has limited room.
        due.sort_by_key(|(_, partition)| partition.served_at);
        let mut backlogs = Backlogs::new();
        let mut positions = Vec::new();
        for (tp, partition) in due {
            let Some(cursor) = partition.cursor() else {
                continue;
            };
            if cursor.offset < partition.origin.log_start {
                backlogs.insert(tp.clone(), partition.skip_deleted(tp, cursor));
                continue;
            }
            positions.push(FetchPosition {
                partition: tp.clone(),
                offset: cursor.offset,
                last_epoch: None,
            });
        }

        let mut has_more = !backlogs.is_empty();
        let mut lacked_room = false;
        let mut results = fetch_from_leaders(&self.millrace, positions).await;
        for (tp, partition) in &mut self.partitions {
            let (Some(result), Some(cursor)) = (results.remove(tp), partition.cursor()) else {
                continue;
            };
            match result {
                // The next survey will find that the topic was recreated.
                Ok(fetched) if fetched.batches.topic_id != partition.origin.topic_id => {}
                Ok(fetched) if fetched.next_offset > cursor.offset => {
                    has_more |= fetched.next_offset < fetched.last_stable_offset;
                    partition.served_at = now;
                    backlogs.insert(tp.clone(), Backlog::new(fetched, started_ms));
                }
                Ok(fetched) if fetched.last_stable_offset == cursor.offset => {
                    partition.advance(Cursor {
                        caught_up_ms: started_ms,
                        ..cursor
                    });
                }
                Ok(_) => lacked_room = true,
                // Either the log start has moved, or Millrace has less than Kafka.
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    partition.reset();
                }
                Err(error) => {
                    self.copier.monitor.report(tp, &Error::Target(error));
                    partition.pause();
                }
            }
        }

        if !self.copier.config.accepts_missed_tombstones {
            self.stop_at_missed_tombstones(&backlogs);
        }
        self.drop_finished(&mut backlogs);
        has_more |= lacked_room && !backlogs.is_empty();
        (backlogs, has_more)
    }

    fn stop_at_missed_tombstones(&mut self, backlogs: &Backlogs) {
        let now_ms = now_ms();
        for (tp, partition) in &mut self.partitions {
            if let Some(backlog) = backlogs.get(tp)
                && let Some(cursor) = partition.cursor()
                && let Some(retention) = partition.origin.tombstone_retention
                && backlog.may_lack_tombstones(&cursor, now_ms - retention.as_millis() as i64)
            {
                let reason = format!(
                    "Kafka is behind by more than delete.retention.ms, and compaction may have \
                     removed tombstones from offset {} on; see --accept-missed-tombstones",
                    cursor.offset
                );
                partition.stop(tp, reason);
            }
        }
    }

    /// Resets each of the partitions unless Kafka's log ends at its cursor.
    pub(super) async fn confirm_ends(&mut self, mut partitions: Vec<TopicPartition>) {
        partitions.retain(|tp| self.partitions[tp].cursor().is_some());
        for (tp, result) in Cluster::kafka(&self.kafka).ends(&partitions).await {
            let Some(partition) = self.partitions.get_mut(&tp) else {
                continue;
            };
            if let Err(error) = &result {
                self.copier.monitor.report(&tp, error);
            }
            if result.ok() != partition.cursor().map(|cursor| cursor.offset) {
                partition.reset();
            }
        }
    }

    /// Takes one step. A partition whose write fails is reset, because the outcome may be unknown.
    async fn write(&mut self, backlogs: &mut Backlogs) {
        let max_markers = MAX_STEP_MARKERS / backlogs.len().max(1) as i64;
        let mut batches = Vec::new();
        let mut markers = Vec::new();
        let mut next_cursors = Vec::new();
        for (tp, backlog) in backlogs {
            let Some(partition) = self.partitions.get_mut(tp) else {
                continue;
            };
            let Some(cursor) = partition.cursor() else {
                continue;
            };
            match backlog.take_write(cursor, partition.origin.batch_bytes, max_markers) {
                Ok((Write::Markers(count), next)) => {
                    markers.push((tp.clone(), count));
                    next_cursors.push((tp, cursor.offset, next, 0));
                }
                Ok((Write::Batch(bytes), next)) => {
                    next_cursors.push((tp, cursor.offset, next, bytes.len() as u64));
                    batches.push((tp.clone(), bytes));
                }
                Err(error) => partition.stop(tp, format!("cannot encode a batch: {error}")),
            }
        }

        let (produced, marked) = tokio::join!(
            self.kafka.produce_batches_once(batches).boxed(),
            self.kafka
                .write_abort_markers_once(MARKER_PRODUCER_ID, markers)
                .boxed()
        );

        // Kafka does not return the offsets of markers. The next step confirms them.
        for (tp, offset, next, bytes) in next_cursors {
            let Some(partition) = self.partitions.get_mut(tp) else {
                continue;
            };
            let (base_offset, records) = match produced.get(tp) {
                Some(result) => (result.clone(), next.offset.abs_diff(offset)),
                None => (marked[tp].clone().map(|()| offset), 0),
            };
            match base_offset {
                Ok(base_offset) if base_offset == offset => {
                    self.copier.monitor.count_copied(bytes, records);
                    partition.advance(next);
                }
                Ok(_) => partition.reset(),
                Err(error) => {
                    self.copier.monitor.report(tp, &Error::Source(error));
                    partition.reset();
                }
            }
        }
    }
}

impl OwnedPartition {
    /// Returns the backlog up to Millrace's log start, and logs the loss once.
    fn skip_deleted(&mut self, tp: &TopicPartition, cursor: Cursor) -> Backlog {
        let start = self.origin.log_start;
        if start > self.reported_start {
            self.reported_start = start;
            warn!(
                "Millrace has deleted offsets {} to {} of {tp} before they were copied back; Kafka \
                 gets no records there",
                cursor.offset,
                start - 1
            );
        }
        Backlog::deleted_below(start)
    }
}

/// Sends one fetch to each cached leader. The leaders share the limits on memory.
async fn fetch_from_leaders(
    millrace: &Client,
    positions: Vec<FetchPosition>,
) -> BTreeMap<TopicPartition, Result<CommittedRecords, ClientError>> {
    let metadata = millrace.metadata();
    let mut results = BTreeMap::new();
    let mut by_leader: BTreeMap<i32, Vec<FetchPosition>> = BTreeMap::new();
    for position in positions {
        let tp = &position.partition;
        match metadata.leader(&tp.topic, tp.partition) {
            Some(leader) => by_leader.entry(leader).or_default().push(position),
            None => {
                let error = ClientError::from_code(ErrorCode::LeaderNotAvailable, None);
                results.insert(position.partition, Err(error));
            }
        }
    }

    // An idle broker must not delay the others, so no fetch waits for records.
    let leaders = by_leader.len().max(1);
    let limits = FetchLimits {
        max_wait: Duration::ZERO,
        max_bytes: (MAX_FETCH_BYTES / leaders) as i32,
        partition_max_bytes: MAX_PARTITION_BYTES,
    };
    let mut fetches = Vec::new();
    for (&leader, positions) in &by_leader {
        let max_decoded_bytes = MAX_DECODED_BYTES / leaders;
        let fetch = millrace.fetch_committed(leader, positions, limits, max_decoded_bytes);
        fetches.push(fetch.boxed());
    }

    let responses = join_all(fetches).await;
    for (positions, response) in by_leader.into_values().zip(responses) {
        match response {
            Ok(fetched) => results.extend(fetched),
            Err(error) => {
                let failed = |position: FetchPosition| (position.partition, Err(error.clone()));
                results.extend(positions.into_iter().map(failed));
            }
        }
    }
    results
}
