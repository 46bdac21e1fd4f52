//! Share sessions. A session holds the partitions that a member fetches from this broker, and owns
//! the member's record locks. It ends on request, or with the connection that opened it.
//!
//! A session does not exist for other principals, so they cannot acknowledge its records.

use super::{PartitionId, ShareService, resize};
use millrace_common::metrics::Limit;
use millrace_limits::{Holder, Pool, Reservation};
use millrace_wire::ErrorCode;
use millrace_wire::uuid;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The epoch that opens a session.
pub const INITIAL_EPOCH: i32 = 0;
/// The epoch that closes a session.
pub const FINAL_EPOCH: i32 = -1;

/// The memory of a session with its names and its task, and of each of its partitions.
const SESSION_BYTES: usize = 2048;
const PARTITION_BYTES: usize = 48;

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct SessionKey {
    principal: Arc<str>,
    pub group: Arc<str>,
    member: Arc<str>,
}

impl SessionKey {
    pub fn new(principal: Arc<str>, group: &str, member: &str) -> SessionKey {
        SessionKey {
            principal,
            group: group.into(),
            member: member.into(),
        }
    }
}

pub struct ShareSession {
    pub key: SessionKey,
    /// The unique name under which the state machines know this member.
    pub(super) lock_owner: Arc<str>,
    /// Canceled when the session is closed or replaced. It acquires no records after that.
    pub(super) ended: CancellationToken,
    state: Mutex<SessionState>,
}

struct SessionState {
    next_epoch: i32,
    partitions: BTreeSet<PartitionId>,
    /// The partition that came first in the last response. The next fetch begins after it.
    last_served: Option<PartitionId>,
    /// `None` once the session has ended, although a request may still refer to it.
    slot: Option<Reservation>,
    memory: Reservation,
}

impl ShareSession {
    /// Adds and removes partitions. Returns all of them, in the order in which to fetch them. A
    /// session that outgrows its principal's allowance is closed.
    pub fn update_partitions(
        &self,
        service: &ShareService,
        added: impl Iterator<Item = PartitionId>,
        forgotten: impl Iterator<Item = PartitionId>,
    ) -> Result<Vec<PartitionId>, ErrorCode> {
        let mut state = self.state.lock();
        state.partitions.extend(added);
        for partition in forgotten {
            state.partitions.remove(&partition);
        }

        let bytes = SESSION_BYTES + PARTITION_BYTES * state.partitions.len();
        if !resize(&mut state.memory, bytes) {
            drop(state);
            service.close_session(self);
            return Err(ErrorCode::ShareSessionLimitReached);
        }

        let mut partitions = Vec::from_iter(state.partitions.iter().copied());
        let served = partitions.partition_point(|id| Some(*id) <= state.last_served);
        partitions.rotate_left(served);
        Ok(partitions)
    }

    pub(super) fn note_served(&self, partition: PartitionId) {
        self.state.lock().last_served = Some(partition);
    }

    /// Ends the session, and returns its slot.
    fn end(&self) -> Option<Reservation> {
        self.ended.cancel();
        self.state.lock().slot.take()
    }
}

impl ShareService {
    /// Opens a session. It takes over the slot and the locks of the member's previous session.
    /// The session ends when `closing`, the token of the client's connection, is canceled.
    pub fn open_session(
        self: &Arc<Self>,
        holder: &Holder,
        closing: &CancellationToken,
        key: SessionKey,
    ) -> Result<Arc<ShareSession>, ErrorCode> {
        let reserve = |pool: &Pool, amount, limit| {
            pool.try_reserve(holder, amount).map_err(|exceeded| {
                self.parts.refusals.record(limit, holder, exceeded);
                ErrorCode::ShareSessionLimitReached
            })
        };
        let memory = reserve(&self.memory, SESSION_BYTES, Limit::ShareDelivery)?;

        let mut sessions = self.sessions.lock();
        let previous = sessions.get(&key);
        let slot = match previous.and_then(|previous| previous.end()) {
            Some(slot) => slot,
            None => reserve(&self.session_slots, 1, Limit::ShareSessions)?,
        };
        let lock_owner = match previous {
            Some(previous) => previous.lock_owner.clone(),
            None => Arc::from(uuid::random().to_string()),
        };

        let session = Arc::new(ShareSession {
            key: key.clone(),
            lock_owner,
            ended: CancellationToken::new(),
            state: Mutex::new(SessionState {
                next_epoch: 1,
                partitions: BTreeSet::new(),
                last_served: None,
                slot: Some(slot),
                memory,
            }),
        });
        sessions.insert(key, session.clone());
        self.close_on_disconnect(closing.clone(), session.clone());
        Ok(session)
    }

    fn close_on_disconnect(
        self: &Arc<Self>,
        closing: CancellationToken,
        session: Arc<ShareSession>,
    ) {
        let service = self.clone();
        self.tasks.spawn(async move {
            session.ended.run_until_cancelled(closing.cancelled()).await;

            // A broker that stops must not use up a delivery of the records that are locked.
            if !service.parts.stopping.is_cancelled() {
                service.close_session(&session);
            }
        });
    }

    /// Returns an existing session, after checking and advancing its epoch.
    pub fn continue_session(
        &self,
        key: &SessionKey,
        epoch: i32,
    ) -> Result<Arc<ShareSession>, ErrorCode> {
        if epoch == INITIAL_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let session = self.sessions.lock().get(key).cloned();
        let session = session.ok_or(ErrorCode::ShareSessionNotFound)?;

        if epoch != FINAL_EPOCH {
            let mut state = session.state.lock();
            if epoch != state.next_epoch {
                return Err(ErrorCode::InvalidShareSessionEpoch);
            }
            state.next_epoch = epoch.checked_add(1).unwrap_or(1);
        }
        Ok(session)
    }

    /// Removes a session and releases its records, unless it has already ended.
    pub(crate) fn close_session(&self, session: &ShareSession) {
        let mut sessions = self.sessions.lock();
        if session.end().is_none() {
            return;
        }
        sessions.remove(&session.key);
        drop(sessions);

        // The member may hold records of partitions that it no longer fetches.
        for delivery in self.deliveries.of_group(&session.key.group) {
            delivery.update(|state, now_ms| {
                state.machine.release_member(&session.lock_owner, now_ms);
            });
        }
    }
}
