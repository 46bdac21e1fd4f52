//! The task that copies the partitions which one broker of the source leads.

use super::cursor::Cursor;
use super::{Assignment, FetcherContext, RETRY_BACKOFF};
use crate::{Error, cluster};
use millrace_client::admin::{MirrorAppend, OffsetSpec};
use millrace_client::batches::{FetchLimits, FetchedBatches};
use millrace_client::consumer::Isolation;
use millrace_client::{Client, ClientConfig, Error as ClientError, TopicPartition, TopicSelection};
use millrace_wire::mirror::{MirrorMode, empty_batch};
use millrace_wire::{ErrorCode, batch};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::sleep;

const MAX_FETCH_WAIT: Duration = Duration::from_millis(500);

/// The batches of one partition in one response become a single raft entry on the target.
const MAX_PARTITION_BYTES: i32 = 1 << 20;

/// The pause after a round without an append, in case the source responded without waiting.
const IDLE_BACKOFF: Duration = Duration::from_millis(10);

/// The result of each partition, in the order of the request.
type FetchResults = Vec<(TopicPartition, Result<FetchedBatches, ClientError>)>;

/// The cursors of one source broker's partitions, and their own connections to the target.
pub(super) struct Fetcher {
    broker: i32,
    context: Arc<FetcherContext>,
    target: Client,
    cursors: BTreeMap<TopicPartition, Cursor>,
    next_load_at: Instant,
}

impl Fetcher {
    pub fn new(broker: i32, context: Arc<FetcherContext>, target: ClientConfig) -> Fetcher {
        Fetcher {
            broker,
            context,
            target: Client::new(target),
            cursors: BTreeMap::new(),
            next_load_at: Instant::now(),
        }
    }

    pub async fn run(mut self, assignments: watch::Receiver<Arc<Assignment>>) {
        let mut appends = Vec::new();
        loop {
            let assignment = Arc::clone(&assignments.borrow());
            self.load_cursors(&assignment).await;

            // A failed append removes its cursor, which also discards the batches fetched after it.
            let (fetched, appended) = tokio::join!(self.fetch(), self.append(appends));
            for (tp, result) in appended {
                self.complete_append(&tp, result).await;
            }

            appends = self.prepare_appends(fetched, &assignment).await;
            if appends.is_empty() {
                sleep(IDLE_BACKOFF).await;
            }
        }
    }

    /// Asks the target where to continue in each assigned partition that has no cursor.
    async fn load_cursors(&mut self, assignment: &Assignment) {
        self.cursors.retain(|tp, _| assignment.contains_key(tp));
        if self.cursors.len() == assignment.len() || Instant::now() < self.next_load_at {
            return;
        }

        let missing = Vec::from_iter(
            assignment
                .keys()
                .filter(|tp| !self.cursors.contains_key(*tp))
                .cloned(),
        );
        let topics = Vec::from_iter(BTreeSet::from_iter(missing.iter().map(|tp| &*tp.topic)));
        if let Err(error) = self
            .target
            .refresh(TopicSelection::Named(&topics), false)
            .await
        {
            self.context
                .monitor
                .report("records", &Error::Target(error));
        }

        let described = self.target.describe_mirrors_once(missing).await;
        let now = Instant::now();
        for (tp, result) in described {
            match result {
                Ok(mirror) if mirror.mode == MirrorMode::Following => {
                    self.cursors
                        .insert(tp.clone(), Cursor::new(tp, mirror, now));
                }
                Ok(_) => {}
                Err(error) => {
                    self.target.prepare_retry(&error);
                    self.context.monitor.report(&tp, &Error::Target(error));
                }
            }
        }
        self.next_load_at = now + RETRY_BACKOFF;
    }

    async fn fetch(&self) -> FetchResults {
        // The partitions that have waited longest come first, because a response has limited room.
        let now = Instant::now();
        let mut cursors = Vec::from_iter(
            self.cursors
                .values()
                .filter(|cursor| cursor.paused_until <= now),
        );
        cursors.sort_by_key(|cursor| cursor.served_at);
        let positions = Vec::from_iter(cursors.into_iter().map(Cursor::position));
        if positions.is_empty() {
            return Vec::new();
        }

        let limits = FetchLimits {
            max_wait: MAX_FETCH_WAIT,
            max_bytes: self.context.throttle.max_fetch_bytes(),
            partition_max_bytes: MAX_PARTITION_BYTES,
        };
        let response = self
            .context
            .source
            .fetch_batches(self.broker, &positions, limits)
            .await;
        let partitions = positions.into_iter().map(|position| position.partition);
        match response {
            Ok(mut results) => partitions
                .filter_map(|tp| results.remove_entry(&tp))
                .collect(),
            Err(error) => partitions.map(|tp| (tp, Err(error.clone()))).collect(),
        }
    }

    async fn append(
        &self,
        appends: Vec<MirrorAppend>,
    ) -> BTreeMap<TopicPartition, Result<i64, ClientError>> {
        let total_bytes = appends.iter().map(|append| append.batches.len()).sum();
        if let Some(delay) = self.context.throttle.reserve(total_bytes, Instant::now()) {
            sleep(delay).await;
        }

        let sizes = Vec::from_iter(appends.iter().map(AppendSize::of));
        let results = self.target.append_to_mirrors_once(appends).await;
        for size in sizes {
            if results.get(&size.partition).is_some_and(Result::is_ok) {
                self.context.monitor.count_copied(size.bytes, size.records);
            }
        }
        results
    }

    async fn complete_append(&mut self, tp: &TopicPartition, result: Result<i64, ClientError>) {
        let expected_end = self.cursors.get(tp).map(|cursor| cursor.mirror.end_offset);
        match result {
            Ok(end) if Some(end) == expected_end => return,
            Ok(_) => {}
            Err(error) => match error.code() {
                // Another copier has appended, or the partition was stopped or promoted.
                Some(ErrorCode::OffsetOutOfRange | ErrorCode::PolicyViolation) => {}
                Some(
                    ErrorCode::CorruptMessage
                    | ErrorCode::InvalidRecord
                    | ErrorCode::MessageTooLarge,
                ) => {
                    let reason = format!("the target rejected a batch: {error}");
                    self.stop(tp, &reason).await;
                }
                _ => self.context.monitor.report(tp, &Error::Target(error)),
            },
        }
        self.cursors.remove(tp);
    }

    async fn prepare_appends(
        &mut self,
        results: FetchResults,
        assignment: &Assignment,
    ) -> Vec<MirrorAppend> {
        let now = Instant::now();
        let mut appends = Vec::new();
        let mut rejected = Vec::new();
        let mut is_response_empty = true;
        for (tp, result) in results {
            is_response_empty &= result.iter().all(|fetched| fetched.bytes.is_empty());
            let Some(cursor) = self.cursors.get_mut(&tp) else {
                continue;
            };
            let mut fetched = match result {
                // A replica that still replays its log can report a divergence by mistake. It
                // counts once the broker has answered ListOffsets, which only a leader does.
                Ok(fetched) if fetched.diverges_at.is_none() || cursor.rejected_since.is_some() => {
                    fetched
                }
                failed => {
                    cursor.paused_until = now + RETRY_BACKOFF;
                    cursor.note_outage();
                    self.context.stale_leaders.notify_one();
                    match failed {
                        Err(error) if error.code() != Some(ErrorCode::OffsetOutOfRange) => {
                            cursor.rejected_since = None;
                            self.context.source.prepare_retry(&error);
                            self.context.monitor.report(&tp, &Error::Source(error));
                        }
                        _ => rejected.push(tp),
                    }
                    continue;
                }
            };

            // The topic loop stops the mirror of a recreated topic.
            if cursor.mirror.has_other_source_than(fetched.topic_id) {
                self.cursors.remove(&tp);
                continue;
            }

            // An empty batch takes the mirror to the end of a log that ends in a gap. Millrace
            // keeps its last batch, so its empty responses only mean that it is short of memory.
            let retention = assignment.get(&tp).copied().unwrap_or_default();
            if retention.tombstones.is_some()
                && cursor.is_at_final_gap(&fetched, is_response_empty, now)
                && matches!(self.context.source.is_millrace().await, Ok(false))
            {
                fetched.bytes = empty_batch(fetched.high_watermark - 1);
            }

            match cursor.advance(&fetched, retention, now) {
                Ok(append) => appends.extend(append),
                Err(reason) => self.stop(&tp, &reason.to_string()).await,
            }
        }

        if let Err(error) = self.skip_to_log_starts(rejected).await {
            self.context.monitor.report("records", &error);
        }
        appends
    }

    async fn skip_to_log_starts(
        &mut self,
        mut partitions: Vec<TopicPartition>,
    ) -> Result<(), Error> {
        // The answer of another broker would not confirm that this one is the leader.
        let metadata = self.context.source.metadata();
        partitions.retain(|tp| metadata.leader(&tp.topic, tp.partition) == Some(self.broker));
        let starts = cluster::source_offsets(
            &self.context.source,
            &partitions,
            OffsetSpec::Earliest,
            Isolation::ReadUncommitted,
        )
        .await?;

        let now = Instant::now();
        for (tp, start) in starts {
            let Some(cursor) = self.cursors.get_mut(&tp) else {
                continue;
            };
            match cursor.skip_to(start?, now) {
                Ok(true) => cursor.paused_until = now,
                Ok(false) => {}
                Err(reason) => self.stop(&tp, &reason.to_string()).await,
            }
        }
        Ok(())
    }

    /// If the request fails, the next cursor of the partition finds the same reason again.
    async fn stop(&mut self, tp: &TopicPartition, reason: &str) {
        let Some(cursor) = self.cursors.remove(tp) else {
            return;
        };
        if let Err(error) =
            super::stop(&self.target, tp, cursor.mirror.source_topic_id, reason).await
        {
            self.context.monitor.report(tp, &error);
        }
    }
}

/// The amount that an append adds to the copier's counters if it succeeds.
struct AppendSize {
    partition: TopicPartition,
    bytes: u64,
    records: u64,
}

impl AppendSize {
    fn of(append: &MirrorAppend) -> AppendSize {
        AppendSize {
            partition: append.partition.clone(),
            bytes: append.batches.len() as u64,
            records: batch::headers(&append.batches)
                .map(|header| u64::from(header.record_count))
                .sum(),
        }
    }
}
