//! Incremental fetch sessions (KIP-227).
//!
//! A session caches a client's partitions and the positions last sent for each, so that requests
//! and responses only carry changes. A client whose session was evicted gets an error and starts a
//! new one. A session belongs to the principal that created it, and does not exist for others.

use super::PartitionKey;
use super::read::PartitionResult;
use crate::text;
use millrace_security::Principal;
use millrace_wire::ErrorCode;
use millrace_wire::messages::fetch_request::FetchPartition;
use millrace_wire::messages::{FetchRequest, TopicName};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

/// The epoch that starts a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch that closes a session, or fetches without one.
const FINAL_EPOCH: i32 = -1;

/// A session idle for this long can be evicted by any new session (Kafka's value).
const IDLE_EVICTION_TIMEOUT: Duration = Duration::from_secs(120);

/// The memory that a session needs for each partition.
const CACHED_PARTITION_BYTES: usize = 384;

/// No topic has a longer name. Sessions do not store such names.
const MAX_TOPIC_NAME_BYTES: usize = 249;

/// A partition to fetch, with its offset and limits.
#[derive(Clone, Debug)]
pub struct FetchTarget {
    pub key: PartitionKey,
    pub partition: FetchPartition,
}

/// A fetch in progress, resolved against its session.
#[derive(Debug)]
pub struct FetchContext {
    /// 0 for a sessionless fetch.
    session_id: i32,
    /// The response includes only partitions that changed.
    is_incremental: bool,
    targets: Vec<FetchTarget>,
}

impl FetchContext {
    pub fn targets(&self) -> &[FetchTarget] {
        &self.targets
    }

    pub fn allocated_bytes(&self) -> usize {
        size_of_val(self.targets())
    }
}

/// This broker's fetch session cache.
#[derive(Debug)]
pub struct FetchSessions {
    slots: usize,
    /// The maximum number of partitions in all sessions. Beyond it, fetches are sessionless.
    max_partitions: usize,
    inner: Mutex<SessionCache>,
}

#[derive(Debug, Default)]
struct SessionCache {
    sessions: HashMap<i32, Session>,
    partitions: usize,
}

#[derive(Debug)]
struct Session {
    owner: Principal,
    /// The epoch that the next request must carry.
    epoch: i32,
    by_id: bool,
    last_used: Instant,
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

impl FetchSessions {
    pub fn new(slots: usize, memory_bytes: usize) -> FetchSessions {
        FetchSessions {
            slots,
            max_partitions: memory_bytes / CACHED_PARTITION_BYTES,
            inner: Mutex::default(),
        }
    }

    pub fn used_bytes(&self) -> usize {
        self.inner.lock().partitions * CACHED_PARTITION_BYTES
    }

    pub fn count(&self) -> usize {
        self.inner.lock().sessions.len()
    }

    /// Resolves the partitions to fetch: those in a full request, or those in the session after
    /// applying an incremental request.
    pub fn begin(
        &self,
        request: &FetchRequest,
        principal: &Principal,
    ) -> Result<FetchContext, ErrorCode> {
        let (id, epoch) = (request.session_id, request.session_epoch);
        let is_cacheable = request
            .topics
            .iter()
            .all(|topic| topic.topic.len() <= MAX_TOPIC_NAME_BYTES);
        let mut inner = self.inner.lock();
        if epoch == FINAL_EPOCH || epoch == INITIAL_EPOCH {
            if inner
                .sessions
                .get(&id)
                .is_some_and(|session| session.owner == *principal)
            {
                inner.remove(id);
            }
            let targets = request_targets(request);
            let session_id = match epoch {
                INITIAL_EPOCH if is_cacheable => self.create(&mut inner, &targets, principal),
                _ => 0,
            };
            return Ok(FetchContext {
                session_id,
                is_incremental: false,
                targets,
            });
        }
        let by_id = uses_topic_ids(request);
        let before = inner.partitions;
        let session = inner
            .sessions
            .get_mut(&id)
            .filter(|session| session.owner == *principal)
            .ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if session.epoch != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if by_id.is_some_and(|by_id| by_id != session.by_id) {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        let old_len = session.cached.len();
        session.apply_request(request);
        session.epoch = next_epoch(epoch);
        session.last_used = Instant::now();
        let new_len = session.cached.len();
        let targets = session
            .cached
            .values()
            .map(|cached| cached.target.clone())
            .collect();
        inner.partitions = before - old_len + new_len;
        if inner.partitions > self.max_partitions || !is_cacheable {
            inner.remove(id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        // An empty session is closed.
        let session_id = match new_len {
            0 => {
                inner.remove(id);
                0
            }
            _ => id,
        };
        Ok(FetchContext {
            session_id,
            is_incremental: true,
            targets,
        })
    }

    /// Returns the response's session ID and the partitions to include in it.
    pub fn end(
        &self,
        context: FetchContext,
        parts: Vec<PartitionResult>,
    ) -> (i32, Vec<PartitionResult>) {
        let mut inner = self.inner.lock();
        let Some(session) = inner.sessions.get_mut(&context.session_id) else {
            return (context.session_id, parts);
        };
        let included = parts
            .into_iter()
            .filter(|part| session.record_response(part) || !context.is_incremental)
            .collect();
        (context.session_id, included)
    }

    /// Returns the session ID for an empty, throttled response. A session that this fetch created
    /// is discarded. An existing session continues, with nothing recorded as sent.
    pub fn end_throttled(&self, context: FetchContext) -> i32 {
        if !context.is_incremental {
            self.inner.lock().remove(context.session_id);
            return 0;
        }
        context.session_id
    }

    /// Creates a session and returns its ID, or 0 if the cache is full.
    fn create(&self, inner: &mut SessionCache, targets: &[FetchTarget], owner: &Principal) -> i32 {
        if targets.is_empty() || !self.evict_for(inner, targets.len()) {
            return 0;
        }
        let id = loop {
            let id = (uuid::Uuid::new_v4().as_u128() as i32) & i32::MAX;
            if id != 0 && !inner.sessions.contains_key(&id) {
                break id;
            }
        };
        let mut session = Session {
            owner: owner.clone(),
            epoch: next_epoch(INITIAL_EPOCH),
            by_id: targets.iter().any(|target| !target.key.id.is_nil()),
            last_used: Instant::now(),
            next_position: 0,
            cached: BTreeMap::new(),
            positions: HashMap::new(),
        };
        for target in targets {
            session.put(target.clone());
        }
        inner.partitions += session.cached.len();
        inner.sessions.insert(id, session);
        id
    }

    /// Returns whether a session of this size fits, evicting an idle or smaller session if
    /// necessary.
    fn evict_for(&self, inner: &mut SessionCache, partitions: usize) -> bool {
        if inner.partitions + partitions > self.max_partitions {
            inner.remove_idle();
        }
        if inner.partitions + partitions > self.max_partitions {
            return false;
        }
        if inner.sessions.len() < self.slots {
            return true;
        }
        let idle = inner
            .sessions
            .iter()
            .min_by_key(|(_, session)| session.last_used);
        let idle = idle.filter(|(_, session)| session.last_used.elapsed() > IDLE_EVICTION_TIMEOUT);
        let smaller = || {
            let smallest = inner
                .sessions
                .iter()
                .min_by_key(|(_, session)| session.cached.len());
            smallest.filter(|(_, session)| session.cached.len() < partitions)
        };
        let Some(id) = idle.or_else(smaller).map(|(id, _)| *id) else {
            return false;
        };
        inner.remove(id);
        true
    }
}

impl SessionCache {
    fn remove_idle(&mut self) {
        self.sessions
            .retain(|_, session| session.last_used.elapsed() <= IDLE_EVICTION_TIMEOUT);
        self.partitions = self
            .sessions
            .values()
            .map(|session| session.cached.len())
            .sum();
    }

    fn remove(&mut self, id: i32) {
        if let Some(session) = self.sessions.remove(&id) {
            self.partitions -= session.cached.len();
        }
    }
}

impl Session {
    fn apply_request(&mut self, request: &FetchRequest) {
        for target in request_targets(request) {
            self.put(target);
        }
        for topic in &request.forgotten_topics_data {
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
    fn record_response(&mut self, part: &PartitionResult) -> bool {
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
fn request_targets(request: &FetchRequest) -> Vec<FetchTarget> {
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
fn uses_topic_ids(request: &FetchRequest) -> Option<bool> {
    let topics = request.topics.iter().map(|topic| topic.topic_id);
    let forgotten = request
        .forgotten_topics_data
        .iter()
        .map(|topic| topic.topic_id);
    topics.chain(forgotten).next().map(|id| !id.is_nil())
}

/// Wraps around to 1, because 0 starts a new session.
fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

#[cfg(test)]
#[path = "session_tests.rs"]
mod tests;
