//! The loop that copies records to Kafka.
//!
//! Each round fetches from all of Millrace's brokers at once, and then writes what it got. Memory
//! is therefore bounded by one round, whatever the lag and the number of partitions.
//!
//! - This module keeps the state of the partitions that this process owns.
//! - `resume` finds the position in a partition, at the start and after each failed write.
//! - `transfer` fetches and writes.
//!
//! Two copiers would both write a partition's markers. They therefore divide the partitions as the
//! members of a consumer group on Millrace, which commits no offsets. A copier never leaves that
//! group, so that its last requests have a session timeout to finish before a successor starts.

mod resume;
mod transfer;

use super::cursor::Cursor;
use super::survey::{Origin, Route, Survey};
use super::{BackCopier, Position, RETRY_BACKOFF, client_without_retries};
use crate::Error;
use millrace_client::consumer::{ConsumerConfig, GroupConfig, GroupConsumer, TopicSubscription};
use millrace_client::{Client, ClientConfig, TopicPartition, TopicSelection};
use millrace_process::clock::now_ms;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

/// The copiers' group has this name, followed by Kafka's cluster ID.
const GROUP_PREFIX: &str = "millrace-copy-back-";

const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// How long a round waits for the group. Its requests continue in the background.
const GROUP_WAIT: Duration = Duration::from_millis(50);

/// The pause after a round that left no backlog.
const IDLE_BACKOFF: Duration = Duration::from_millis(200);

/// A partition that this process owns.
struct OwnedPartition {
    origin: Origin,
    phase: Phase,
    paused_until: Instant,
    /// The last time that a fetch returned records. Partitions are fetched in this order.
    served_at: Instant,
    /// The last [`Cursor::caught_up_ms`], which outlasts a failed write.
    caught_up_ms: i64,
    /// The log start up to which missed records were logged.
    reported_start: i64,
}

enum Phase {
    /// Kafka's log must be examined before the next write.
    Unverified,
    Copying(Cursor),
    Stopped(String),
}

impl OwnedPartition {
    fn new(origin: Origin) -> OwnedPartition {
        let now = Instant::now();
        OwnedPartition {
            origin,
            phase: Phase::Unverified,
            paused_until: now,
            served_at: now,
            caught_up_ms: i64::MIN,
            reported_start: 0,
        }
    }

    fn cursor(&self) -> Option<Cursor> {
        match self.phase {
            Phase::Copying(cursor) => Some(cursor),
            Phase::Unverified | Phase::Stopped(_) => None,
        }
    }

    fn advance(&mut self, mut cursor: Cursor) {
        // A producer may have given a record a timestamp in the future.
        self.caught_up_ms = self.caught_up_ms.max(cursor.caught_up_ms.min(now_ms()));
        cursor.caught_up_ms = self.caught_up_ms;
        self.phase = Phase::Copying(cursor);
    }

    fn pause(&mut self) {
        self.paused_until = Instant::now() + RETRY_BACKOFF;
    }

    /// Forgets the position. The pause lets a write with an unknown outcome finish.
    fn reset(&mut self) {
        self.phase = Phase::Unverified;
        self.pause();
    }

    fn stop(&mut self, tp: &TopicPartition, reason: String) {
        warn!("stopped copying {tp} back: {reason}");
        self.phase = Phase::Stopped(reason);
    }
}

/// The state of the loop. Its clients try each request once, so that a failure delays only its own
/// partition.
pub(super) struct RecordCopier<'a> {
    copier: &'a BackCopier,
    kafka: Client,
    millrace: Client,
    group: GroupConsumer,
    partitions: BTreeMap<TopicPartition, OwnedPartition>,
}

impl<'a> RecordCopier<'a> {
    pub fn new(copier: &'a BackCopier, kafka_id: &str) -> RecordCopier<'a> {
        let client = Client::new(ClientConfig {
            metadata_max_age: copier.config.sync_interval,
            ..copier.millrace.clone()
        });
        let config = GroupConfig {
            session_timeout: SESSION_TIMEOUT,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            auto_commit: None,
            ..GroupConfig::new(format!("{GROUP_PREFIX}{kafka_id}"))
        };
        let selection = copier.config.topics.clone();
        let topics = TopicSubscription::Matching(Box::new(move |name| selection.matches(name)));

        RecordCopier {
            copier,
            kafka: client_without_retries(&copier.kafka),
            millrace: client_without_retries(&copier.millrace),
            group: GroupConsumer::new(client, ConsumerConfig::default(), config, topics),
            partitions: BTreeMap::new(),
        }
    }

    pub async fn run(mut self, surveys: watch::Receiver<Arc<Survey>>) -> ! {
        let mut next_check_at = Instant::now();
        loop {
            if !self.is_member().await {
                sleep(IDLE_BACKOFF).await;
                continue;
            }
            let survey = Arc::clone(&surveys.borrow());
            self.update_partitions(&survey);

            // Idle partitions are checked too, for a foreign record or a marker that was lost.
            if Instant::now() >= next_check_at {
                self.refresh_leaders().await;
                let all = Vec::from_iter(self.partitions.keys().cloned());
                self.confirm_ends(all).await;
                next_check_at = Instant::now() + self.copier.config.sync_interval;
            }

            let has_resumed = self.resume().await;
            let is_behind = self.transfer().await;
            self.publish_positions();
            if !has_resumed && !is_behind {
                sleep(IDLE_BACKOFF).await;
            }
        }
    }

    async fn is_member(&mut self) -> bool {
        match Box::pin(self.group.poll_membership(GROUP_WAIT)).await {
            Ok(is_member) => is_member,
            Err(error) => {
                self.copier.monitor.report("records", &Error::Target(error));
                sleep(RETRY_BACKOFF).await;
                false
            }
        }
    }

    /// Keeps the partitions that the group has assigned to this process and that can be copied.
    fn update_partitions(&mut self, survey: &Survey) {
        let mut previous = std::mem::take(&mut self.partitions);
        for tp in self.group.assignment() {
            let known = previous.remove(tp);
            let partition = match (survey.get(tp), known) {
                (Some(&Route::Copy(origin)), Some(known))
                    if known.origin.topic_id == origin.topic_id
                        && known.origin.promoted_at == origin.promoted_at =>
                {
                    OwnedPartition { origin, ..known }
                }
                (Some(&Route::Copy(origin)), _) => OwnedPartition::new(origin),
                (Some(Route::Unknown(_)), Some(known)) => known,
                _ => continue,
            };
            self.partitions.insert(tp.clone(), partition);
        }
    }

    async fn refresh_leaders(&mut self) {
        let (kafka, millrace) = tokio::join!(
            self.kafka.refresh(TopicSelection::All, false),
            self.millrace.refresh(TopicSelection::All, false)
        );
        if let Err(error) = kafka
            .map_err(Error::Source)
            .and(millrace.map_err(Error::Target))
        {
            self.copier.monitor.report("records", &error);
        }
    }

    fn publish_positions(&self) {
        let positions = self.partitions.iter().filter_map(|(tp, partition)| {
            let position = match &partition.phase {
                Phase::Unverified => return None,
                Phase::Copying(cursor) => Position::CopiedUpTo(cursor.offset),
                Phase::Stopped(reason) => Position::Stopped(reason.clone()),
            };
            Some((tp.clone(), position))
        });
        *self.copier.positions.lock() = positions.collect();
    }
}
