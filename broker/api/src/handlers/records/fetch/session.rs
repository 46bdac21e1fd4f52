//! Incremental fetch sessions (KIP-227).
//!
//! A session caches a client's partitions and the positions last sent for each, so that requests
//! and responses only carry changes.

use super::PartitionKey;
use super::read::PartitionResult;
use crate::text;
use millrace_wire::messages::fetch_request::{FetchPartition, ForgottenTopic};
use millrace_wire::messages::{FetchRequest, TopicName};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Instant;

/// A partition to fetch, with its offset and limits.
#[derive(Clone, Debug)]
pub struct FetchTarget {
    pub key: PartitionKey,
    pub partition: FetchPartition,
}

#[derive(Debug)]
pub struct Session {
    /// The principal that created the session.
    pub owner: Arc<str>,
    /// The epoch that the next request must carry.
    pub epoch: i32,
    pub by_id: bool,
    pub last_used: Instant,
    next_position: u64,
    /// The partitions in read order. A partition that returns records moves to the end.
    cached: BTreeMap<u64, CachedPartition>,
    positions: HashMap<PartitionKey, u64>,
}

#[derive(Debug)]
struct CachedPartition {
    target: FetchTarget,
    last_sent: Option<SentPositions>,
}

/// The positions last sent to the client for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SentPositions {
    high_watermark: i64,
    log_start: i64,
}

impl Session {
    pub fn new(owner: Arc<str>, epoch: i32, targets: &[FetchTarget]) -> Session {
        let mut session = Session {
            owner,
            epoch,
            by_id: targets.iter().any(|target| !target.key.id.is_nil()),
            last_used: Instant::now(),
            next_position: 0,
            cached: BTreeMap::new(),
            positions: HashMap::new(),
        };
        for target in targets {
            session.put(target.clone());
        }
        session
    }

    /// Returns the partitions in read order.
    pub fn targets(&self) -> impl ExactSizeIterator<Item = &FetchTarget> {
        self.cached.values().map(|cached| &cached.target)
    }

    /// Applies an incremental request.
    pub fn update(&mut self, changed: Vec<FetchTarget>, forgotten: &[ForgottenTopic]) {
        for target in changed {
            self.put(target);
        }
        for topic in forgotten {
            for partition in &topic.partitions {
                let key = PartitionKey {
                    name: topic.topic.clone(),
                    id: topic.topic_id,
                    partition: *partition,
                };
                if let Some(position) = self.positions.remove(&key) {
                    self.cached.remove(&position);
                }
            }
        }
        // The session is charged by its partitions, so it must not keep the table of a larger past.
        self.positions.shrink_to(2 * self.positions.len());
    }

    fn put(&mut self, target: FetchTarget) {
        match self.positions.get(&target.key) {
            Some(position) => {
                if let Some(cached) = self.cached.get_mut(position) {
                    cached.target = target;
                }
            }
            None => {
                self.positions
                    .insert(target.key.clone(), self.next_position);
                let cached = CachedPartition {
                    target,
                    last_sent: None,
                };
                self.cached.insert(self.next_position, cached);
                self.next_position += 1;
            }
        }
    }

    /// Returns whether an incremental response must include this partition, and records its
    /// positions as sent.
    pub fn record_response(&mut self, part: &PartitionResult) -> bool {
        let Some(position) = self.positions.get_mut(&part.key) else {
            return true;
        };
        let Some(cached) = self.cached.get_mut(position) else {
            return true;
        };
        let data = &part.data;
        let current = SentPositions {
            high_watermark: data.high_watermark,
            log_start: data.log_start_offset,
        };
        let has_records = part.record_bytes() > 0;
        let is_failed = data.error_code != 0;
        let is_new = cached.last_sent != Some(current);
        // After an error, the positions are sent again.
        cached.last_sent = (!is_failed).then_some(current);
        if has_records && let Some(cached) = self.cached.remove(position) {
            *position = self.next_position;
            self.next_position += 1;
            self.cached.insert(*position, cached);
        }
        let is_redirected = data.diverging_epoch.epoch >= 0 || data.preferred_read_replica.0 >= 0;
        has_records || is_failed || is_new || is_redirected
    }
}

/// Returns the requested partitions. As in Kafka, a repeated partition keeps its first position and
/// its last parameters.
pub fn request_targets(request: &FetchRequest) -> Vec<FetchTarget> {
    let topics = request.topics.iter().flat_map(|topic| {
        // Copy the name, or the session would keep the whole request frame alive.
        let name = TopicName(text(&**topic.topic));
        topic.partitions.iter().map(move |partition| {
            let mut partition = partition.clone();
            partition.unknown_tagged_fields.clear();
            FetchTarget {
                key: PartitionKey {
                    name: name.clone(),
                    id: topic.topic_id,
                    partition: partition.partition,
                },
                partition,
            }
        })
    });
    let mut targets: Vec<FetchTarget> = Vec::new();
    let mut positions = HashMap::new();
    for target in topics {
        let position = *positions.entry(target.key.clone()).or_insert(targets.len());
        match targets.get_mut(position) {
            Some(earlier) => *earlier = target,
            None => targets.push(target),
        }
    }
    targets
}

/// Returns whether the request identifies topics by ID, or `None` if it has no topics.
pub fn uses_topic_ids(request: &FetchRequest) -> Option<bool> {
    let topics = request.topics.iter().map(|topic| topic.topic_id);
    let forgotten = request
        .forgotten_topics_data
        .iter()
        .map(|topic| topic.topic_id);
    topics.chain(forgotten).next().map(|id| !id.is_nil())
}

/// Wraps around to 1, because 0 starts a new session.
pub fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}
