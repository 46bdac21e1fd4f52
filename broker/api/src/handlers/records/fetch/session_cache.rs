//! The cache of a broker's fetch sessions.
//!
//! A session belongs to the principal that created it, and does not exist for others. It counts
//! against that principal's allowances of the slots and of the memory. Beyond them, fetches work
//! without a session. A client whose session was evicted gets an error and starts a new one.

use super::read::PartitionResult;
use super::session::{FetchTarget, Session, next_epoch, request_targets, uses_topic_ids};
use millrace_common::memory_plan::MemoryHolder;
use millrace_limits::{AllowanceRule, Holder, Ledger};
use millrace_wire::ErrorCode;
use millrace_wire::messages::FetchRequest;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The epoch that starts a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch that closes a session, or fetches without one.
const FINAL_EPOCH: i32 = -1;

/// A session idle for this long can be evicted by any new session (Kafka's value).
const IDLE_EVICTION_TIMEOUT: Duration = Duration::from_secs(120);

/// A full cache is searched for idle sessions at most this often. Each of its clients without a
/// session asks for one with every fetch.
const IDLE_SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The memory that a session needs for its maps, and for each partition.
const SESSION_BYTES: usize = 2048;
const CACHED_PARTITION_BYTES: usize = 384;

/// No topic has a longer name. Sessions do not store such names.
const MAX_TOPIC_NAME_BYTES: usize = 249;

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
    inner: Mutex<SessionCache>,
}

#[derive(Debug)]
struct SessionCache {
    sessions: HashMap<i32, Session>,
    /// The sessions from the smallest to the largest, in total and for each owner.
    by_size: BTreeSet<SizedSession>,
    by_owner: BTreeSet<(Arc<str>, SizedSession)>,
    slots: Ledger,
    memory: Ledger,
    searched_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct SizedSession {
    bytes: usize,
    id: i32,
}

impl FetchSessions {
    pub fn new(slots: usize, memory_bytes: usize, rule: AllowanceRule) -> FetchSessions {
        FetchSessions {
            inner: Mutex::new(SessionCache {
                sessions: HashMap::new(),
                by_size: BTreeSet::new(),
                by_owner: BTreeSet::new(),
                searched_at: None,
                slots: Ledger::new(slots, rule),
                memory: Ledger::new(memory_bytes, rule),
            }),
        }
    }

    pub fn used_bytes(&self) -> usize {
        self.inner.lock().memory.holdings().total()
    }

    pub fn count(&self) -> usize {
        self.inner.lock().sessions.len()
    }

    pub fn pools(&self) -> [(&'static str, Ledger); 2] {
        let inner = self.inner.lock();
        [
            (MemoryHolder::FetchSessions.label(), inner.memory.clone()),
            ("fetch_session_slots", inner.slots.clone()),
        ]
    }

    /// Removes all sessions of a principal.
    pub fn release(&self, principal: &str) {
        self.inner
            .lock()
            .remove_if(|session| *session.owner == *principal);
    }

    /// Resolves the partitions to fetch: those in a full request, or those in the session after
    /// applying an incremental request.
    pub fn begin(
        &self,
        request: &FetchRequest,
        holder: &Holder,
    ) -> Result<FetchContext, ErrorCode> {
        let id = request.session_id;
        let epoch = request.session_epoch;
        let forgotten = &request.forgotten_topics_data;
        let is_cacheable = request
            .topics
            .iter()
            .map(|topic| &topic.topic)
            .chain(forgotten.iter().map(|topic| &topic.topic))
            .all(|name| name.len() <= MAX_TOPIC_NAME_BYTES);
        let targets = request_targets(request);

        let inner = &mut *self.inner.lock();
        let session = inner
            .sessions
            .get_mut(&id)
            .filter(|session| session.owner == *holder.name());
        if epoch == FINAL_EPOCH || epoch == INITIAL_EPOCH {
            if session.is_some() {
                inner.remove(id);
            }
            let session_id = match epoch {
                INITIAL_EPOCH if is_cacheable => inner.create(&targets, holder),
                _ => 0,
            };
            return Ok(FetchContext {
                session_id,
                is_incremental: false,
                targets,
            });
        }

        // The fetch is incremental, so it must continue an existing session.
        let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if session.epoch != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if uses_topic_ids(request).is_some_and(|by_id| by_id != session.by_id) {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }

        let old_bytes = session_bytes(session);
        // Every fetch needs this lock, and an update hashes the topic name of each partition. An
        // update that is larger than any session of this holder is therefore not applied.
        let forgotten_count: usize = forgotten.iter().map(|topic| topic.partitions.len()).sum();
        let update_bytes = bytes_for(targets.len().max(forgotten_count));
        let growth_bytes = update_bytes.saturating_sub(old_bytes);
        if !is_cacheable || inner.memory.check(holder, growth_bytes).is_err() {
            inner.remove(id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }

        session.update(targets, forgotten);
        session.epoch = next_epoch(epoch);
        session.last_used = Instant::now();
        let new_bytes = session_bytes(session);
        let targets = Vec::from_iter(session.targets().cloned());

        let fits = inner
            .memory
            .check(holder, new_bytes.saturating_sub(old_bytes));
        if new_bytes != old_bytes {
            inner.discharge(
                holder.name(),
                SizedSession {
                    bytes: old_bytes,
                    id,
                },
            );
            inner.charge(
                holder.name(),
                SizedSession {
                    bytes: new_bytes,
                    id,
                },
            );
        }
        if fits.is_err() {
            inner.remove(id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }

        // An empty session is closed.
        if targets.is_empty() {
            inner.remove(id);
        }
        Ok(FetchContext {
            session_id: if targets.is_empty() { 0 } else { id },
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
}

impl SessionCache {
    /// Creates a session and returns its ID, or 0 if it does not fit.
    fn create(&mut self, targets: &[FetchTarget], holder: &Holder) -> i32 {
        if targets.is_empty() || !self.make_room(holder, bytes_for(targets.len())) {
            return 0;
        }
        let id = loop {
            let id = (uuid::Uuid::new_v4().as_u128() as i32) & i32::MAX;
            if id != 0 && !self.sessions.contains_key(&id) {
                break id;
            }
        };
        let session = Session::new(holder.name().clone(), next_epoch(INITIAL_EPOCH), targets);
        let bytes = session_bytes(&session);
        self.charge(holder.name(), SizedSession { bytes, id });
        self.sessions.insert(id, session);
        id
    }

    /// Returns whether a session of this size fits. If necessary, this evicts the idle sessions, and
    /// then a smaller one. Only an administrator can evict another principal's active session.
    fn make_room(&mut self, holder: &Holder, bytes: usize) -> bool {
        let is_full =
            self.memory.check(holder, bytes).is_err() || self.slots.check(holder, 1).is_err();
        let now = Instant::now();
        if is_full
            && self
                .searched_at
                .is_none_or(|at| now >= at + IDLE_SEARCH_INTERVAL)
        {
            self.searched_at = Some(now);
            self.remove_if(|session| now > session.last_used + IDLE_EVICTION_TIMEOUT);
        }

        if self.memory.check(holder, bytes).is_err() {
            return false;
        }
        if self.slots.check(holder, 1).is_ok() {
            return true;
        }
        let Some(smaller) = self
            .smallest_for(holder)
            .filter(|smallest| smallest.bytes < bytes)
        else {
            return false;
        };
        self.remove(smaller.id);
        true
    }

    /// Returns the smallest session that `holder` may evict.
    fn smallest_for(&self, holder: &Holder) -> Option<SizedSession> {
        if holder.is_administrator() {
            return self.by_size.first().copied();
        }
        let from = (holder.name().clone(), SizedSession::default());
        let (owner, smallest) = self.by_owner.range(from..).next()?;
        (owner == holder.name()).then_some(*smallest)
    }

    fn charge(&mut self, owner: &Arc<str>, session: SizedSession) {
        self.slots.add(owner, 1);
        self.memory.add(owner, session.bytes);
        self.by_size.insert(session);
        self.by_owner.insert((owner.clone(), session));
    }

    fn discharge(&mut self, owner: &Arc<str>, session: SizedSession) {
        self.slots.subtract(owner, 1);
        self.memory.subtract(owner, session.bytes);
        self.by_size.remove(&session);
        self.by_owner.remove(&(owner.clone(), session));
    }

    fn remove_if(&mut self, matches: impl Fn(&Session) -> bool) {
        let matching = self.sessions.iter().filter(|(_, session)| matches(session));
        for id in Vec::from_iter(matching.map(|(id, _)| *id)) {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: i32) {
        if let Some(session) = self.sessions.remove(&id) {
            let bytes = session_bytes(&session);
            self.discharge(&session.owner, SizedSession { bytes, id });
        }
    }
}

fn session_bytes(session: &Session) -> usize {
    bytes_for(session.targets().len())
}

fn bytes_for(partitions: usize) -> usize {
    SESSION_BYTES + partitions * CACHED_PARTITION_BYTES
}

#[cfg(test)]
#[path = "session_tests.rs"]
mod tests;
