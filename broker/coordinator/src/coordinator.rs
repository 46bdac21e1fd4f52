//! The coordinator for one partition of an internal topic that this broker leads. It runs the state
//! machine, appends its records, and releases responses once those records are committed.

use super::log;
use super::machine::CoordinatorMachine;
use millrace_common::ports::{Ack, Term};
use millrace_group::Now;
use millrace_group::effects::{DeferredResponse, Ticket};
use millrace_partition::{Append, AppendOrigin, PartitionRejection};
use millrace_process::clock;
use millrace_raft::RaftError;
use millrace_replica::{self as replica, AppendError};
use millrace_wire::{BatchSettings, ErrorCode};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, oneshot, watch};

/// The result of an append, or `None` while it is in flight.
type AppendOutcome = Option<Result<(), ErrorCode>>;

/// Deadline value meaning that no timer is scheduled.
const NEVER: u64 = u64::MAX;

/// The clock and the earliest timer deadline, shared by all coordinators on a broker.
#[derive(Debug)]
pub struct SharedTimer {
    started_at: Instant,
    /// The earliest deadline of any coordinator, in milliseconds since `started_at`.
    due_ms: AtomicU64,
    /// Notified when the deadline moves earlier.
    pub rescheduled: Notify,
}

impl Default for SharedTimer {
    fn default() -> SharedTimer {
        SharedTimer {
            started_at: Instant::now(),
            due_ms: AtomicU64::new(NEVER),
            rescheduled: Notify::new(),
        }
    }
}

impl SharedTimer {
    pub fn now(&self) -> Now {
        Now {
            monotonic_ms: u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(NEVER),
            wall_ms: clock::now_ms(),
        }
    }

    /// Returns the earliest deadline, if any timer is scheduled.
    pub fn deadline(&self) -> Option<Instant> {
        match self.due_ms.load(Ordering::Acquire) {
            NEVER => None,
            ms => Some(self.started_at + Duration::from_millis(ms)),
        }
    }

    pub fn reset(&self) {
        self.due_ms.store(NEVER, Ordering::Release);
    }

    pub fn set(&self, due_ms: Option<u64>) {
        let due_ms = due_ms.unwrap_or(NEVER);
        if self.due_ms.fetch_min(due_ms, Ordering::AcqRel) > due_ms {
            self.rescheduled.notify_one();
        }
    }
}

pub struct Coordinator<M> {
    pub(crate) handle: replica::PartitionHandle,
    /// The raft term in which this broker was leader when it loaded the state machine.
    pub term: Term,
    timer: Arc<SharedTimer>,
    /// How long a request waits for its records to commit (`offsets.commit.timeout.ms`).
    pub(crate) commit_timeout: Duration,
    /// The number of voters required for an append, from `min.insync.replicas`. It changes only
    /// under the lock of `inner`, under which appends are submitted too.
    min_voters: AtomicUsize,
    /// Set when an append fails, which leaves the state machine ahead of the log. It cancels the
    /// appends that are still queued, so that the log has no gap.
    pub(crate) has_failed: Arc<AtomicBool>,
    inner: Mutex<Inner<M>>,
}

struct Inner<M> {
    state_machine: M,
    waiting: HashMap<Ticket, oneshot::Sender<(DeferredResponse, CommitBarrier)>>,
    next_ticket: u64,
    barrier: CommitBarrier,
    has_resigned: bool,
}

/// The last append that must commit before a response is sent, or `None` if there is none.
#[derive(Clone, Default)]
pub(crate) struct CommitBarrier(Option<watch::Receiver<AppendOutcome>>);

pub struct CoordinatorParts<M> {
    pub handle: replica::PartitionHandle,
    pub term: Term,
    pub state_machine: M,
    pub timer: Arc<SharedTimer>,
    pub commit_timeout: Duration,
    pub min_voters: usize,
}

impl<M: CoordinatorMachine> Coordinator<M> {
    pub fn new(parts: CoordinatorParts<M>) -> Coordinator<M> {
        Coordinator {
            handle: parts.handle,
            term: parts.term,
            timer: parts.timer,
            commit_timeout: parts.commit_timeout,
            min_voters: AtomicUsize::new(parts.min_voters),
            has_failed: Arc::default(),
            inner: Mutex::new(Inner {
                state_machine: parts.state_machine,
                waiting: HashMap::new(),
                next_ticket: 0,
                barrier: CommitBarrier::default(),
                has_resigned: false,
            }),
        }
    }

    /// Returns true if the state machine must be reloaded from the log.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    /// Sets the number of voters required for an append.
    ///
    /// A lower number also applies to the appends in flight. Otherwise an append that waits for a
    /// stopped follower would keep blocking the responses and transactions that depend on it.
    pub(crate) fn set_min_voters(&self, voters: usize) {
        if self.min_voters.load(Ordering::Acquire) == voters {
            return;
        }
        let _inner = self.inner.lock();
        if self.min_voters.swap(voters, Ordering::AcqRel) > voters {
            self.handle.lower_required_voters(voters);
        }
    }

    /// Returns the acknowledgement that an append must wait for.
    pub(crate) fn ack(&self) -> Ack {
        Ack::Committed {
            voters: self.min_voters.load(Ordering::Acquire),
        }
    }

    /// Runs a step and returns its result once all records up to that step are committed.
    pub async fn step<T>(
        &self,
        step: impl FnOnce(&mut M, Now, &mut M::Effects) -> T,
    ) -> Result<T, ErrorCode> {
        let (result, barrier) = self.submit(step);
        self.wait_committed(barrier).await?;
        Ok(result)
    }

    /// Runs a linearizable read of the state machine.
    ///
    /// Leadership is confirmed after the read. A broker that was paused may not know that another
    /// broker has taken over and committed newer records.
    pub async fn read<T>(&self, step: impl FnOnce(&mut M) -> T) -> Result<T, ErrorCode> {
        let result = self.step(|state_machine, _, _| step(state_machine)).await?;
        self.confirm_leadership().await?;
        Ok(result)
    }

    pub(crate) async fn confirm_leadership(&self) -> Result<(), ErrorCode> {
        match tokio::time::timeout(self.commit_timeout, self.handle.confirm_leadership()).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(ErrorCode::NotCoordinator),
            Err(_) => Err(ErrorCode::CoordinatorNotAvailable),
        }
    }

    /// Runs a step without waiting. Its result must not be acted on before the barrier is passed.
    pub(crate) fn submit<T>(
        &self,
        step: impl FnOnce(&mut M, Now, &mut M::Effects) -> T,
    ) -> (T, CommitBarrier) {
        self.run_step(|inner, now, effects| step(&mut inner.state_machine, now, effects))
    }

    /// Runs a step whose response may be produced by a later step (JoinGroup, SyncGroup), and waits
    /// for that response. Calls `on_deferred` if it has to wait for such a step.
    pub async fn step_deferred(
        &self,
        on_deferred: impl FnOnce(),
        step: impl FnOnce(&mut M, Now, &mut M::Effects, Ticket),
    ) -> Result<DeferredResponse, ErrorCode> {
        let (response, _) = self.run_step(|inner, now, effects| {
            let (sender, response) = oneshot::channel();
            // After `resign`, no step would ever complete this request, so drop the sender now.
            if inner.has_resigned {
                return response;
            }
            let ticket = Ticket(inner.next_ticket);
            inner.next_ticket += 1;
            inner.waiting.insert(ticket, sender);
            step(&mut inner.state_machine, now, effects, ticket);
            response
        });
        if response.is_empty() {
            on_deferred();
        }
        // A coordinator that resigns drops the senders of all waiting requests.
        let not_coordinator = ErrorCode::NotCoordinator;
        let (response, barrier) = response.await.map_err(|_| not_coordinator)?;
        self.wait_committed(barrier).await?;
        Ok(response)
    }

    /// Changes the state machine in a way that produces no records.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut M) -> T) -> T {
        change(&mut self.inner.lock().state_machine)
    }

    /// Fires expired timers and schedules the next deadline.
    pub fn tick(&self) {
        let ((), _) =
            self.run_step(|inner, now, effects| inner.state_machine.on_timer(now, effects));
    }

    /// Inspects the state machine, including uncommitted changes. Intended for metrics.
    pub fn inspect<T>(&self, inspect: impl FnOnce(&M) -> T) -> T {
        inspect(&self.inner.lock().state_machine)
    }

    /// Stops coordinating and fails all waiting requests with `NOT_COORDINATOR`.
    pub fn resign(&self) {
        self.has_failed.store(true, Ordering::Release);
        let mut inner = self.inner.lock();
        inner.has_resigned = true;
        inner.waiting.clear();
    }

    /// Runs a step and submits its records under one lock, so that log order matches step order.
    fn run_step<T>(
        &self,
        step: impl FnOnce(&mut Inner<M>, Now, &mut M::Effects) -> T,
    ) -> (T, CommitBarrier) {
        let mut inner = self.inner.lock();
        let now = self.timer.now();
        let mut effects = M::Effects::default();
        let result = step(&mut inner, now, &mut effects);
        self.append(&mut inner, &effects, now);
        let barrier = inner.barrier.clone();
        for (ticket, response) in M::responses(effects) {
            if let Some(waiting) = inner.waiting.remove(&ticket) {
                // The client may have disconnected.
                let _ = waiting.send((response, barrier.clone()));
            }
        }
        self.timer.set(inner.state_machine.next_timer_ms());
        (result, barrier)
    }

    fn append(&self, inner: &mut Inner<M>, effects: &M::Effects, now: Now) {
        // Another coordinator may have replaced this one in the same term, and these records would
        // overwrite its newer state.
        if self.has_failed() {
            return;
        }

        let appends = M::encode(effects)
            .map_err(log::Error::from)
            .and_then(|records| {
                log::encode_appends(&records, BatchSettings::default(), now.wall_ms)
            });
        let appends = match appends {
            Ok(appends) => appends,
            Err(error) => {
                tracing::error!(topic = M::TOPIC, %error, "failed to encode coordinator records");
                self.has_failed.store(true, Ordering::Release);
                let (_, failed) = watch::channel(Some(Err(ErrorCode::UnknownServerError)));
                inner.barrier = CommitBarrier(Some(failed));
                return;
            }
        };

        let ack = self.ack();
        for append in appends {
            let (outcome, barrier) = watch::channel(None);
            let has_failed = self.has_failed.clone();
            self.handle.submit_append(
                AppendOrigin::Coordinator { term: self.term },
                append,
                now.wall_ms,
                ack,
                |append: Append| append.canceled_by(self.has_failed.clone()),
                move |result| {
                    let result = result.map(drop).map_err(|error| {
                        has_failed.store(true, Ordering::Release);
                        log_append_error(&error);
                        to_error_code(&error)
                    });
                    outcome.send_replace(Some(result));
                },
            );
            inner.barrier = CommitBarrier(Some(barrier));
        }
    }

    /// Waits until all records that precede a response are committed.
    pub(crate) async fn wait_committed(&self, barrier: CommitBarrier) -> Result<(), ErrorCode> {
        if let Some(mut outcome) = barrier.0 {
            let done = outcome.wait_for(Option::is_some);
            match tokio::time::timeout(self.commit_timeout, done).await {
                Ok(Ok(outcome)) => (*outcome).unwrap_or(Ok(()))?,
                // The replica engine dropped the append's callback because it is shutting down.
                Ok(Err(_)) => return Err(ErrorCode::NotCoordinator),
                Err(_) => return Err(ErrorCode::CoordinatorNotAvailable),
            }
        }
        // An earlier append may have failed even though the last one succeeded.
        if self.has_failed() {
            Err(ErrorCode::NotCoordinator)
        } else {
            Ok(())
        }
    }
}

/// Logs a failed append. A leader change is routine, since clients rediscover their coordinator.
fn log_append_error(error: &AppendError) {
    if is_leader_change(error) {
        tracing::info!(%error, "records not appended because the coordinator is moving")
    } else {
        tracing::warn!(%error, "failed to append coordinator records")
    }
}

/// Returns true if the error means that another coordinator has replaced this one, or is about to.
fn is_leader_change(error: &AppendError) -> bool {
    matches!(
        error,
        AppendError::Failed(
            RaftError::NotLeader { .. }
                | RaftError::Transferring { .. }
                | RaftError::Stopped
                | RaftError::Rejected(
                    PartitionRejection::NotLeader { .. } | PartitionRejection::Canceled
                ),
        )
    )
}

/// Maps an append error to the error code that Kafka returns to a coordinator's clients.
pub(crate) fn to_error_code(error: &AppendError) -> ErrorCode {
    match error {
        error if is_leader_change(error) => ErrorCode::NotCoordinator,
        AppendError::Failed(RaftError::Faulty(_))
        | AppendError::DiskFull { .. }
        | AppendError::ReplicasFull { .. } => ErrorCode::NotCoordinator,
        AppendError::Failed(RaftError::Rejected(_)) | AppendError::TooLarge { .. } => {
            ErrorCode::UnknownServerError
        }
        AppendError::Failed(_) => ErrorCode::CoordinatorNotAvailable,
    }
}
