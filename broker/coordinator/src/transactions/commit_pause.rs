//! Pauses the decisions to commit, so that a restore point finds each transaction either complete
//! in all of its partitions, or open in all of them. See `docs/design/restore-points.md`.
//!
//! **Invariant:** a commit waits for at most [`MAX_PAUSE`], whatever happens to the restore point.
//! A pause is therefore no guarantee. It counts only if no commit turns out to have been decided.

use super::{TransactionCoordinator, TransactionCoordinators};
use futures_util::future::join_all;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::RaftGroupId;
use millrace_transaction::Name;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

const MAX_PAUSE: Duration = Duration::from_secs(1);

/// How long the markers of a commit may take before it counts as stuck. Half of the pause remains
/// for the other steps of the restore point.
const MARKER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a coordinator may take to confirm that it is still the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause of all transaction coordinators on one broker.
#[derive(Default)]
pub(super) struct CommitGate {
    /// When the current pause ends by itself.
    paused_until: watch::Sender<Option<Instant>>,
    decided_commits: AtomicU64,
}

impl CommitGate {
    pub fn is_paused(&self) -> bool {
        let until = *self.paused_until.borrow();
        until.is_some_and(|until| Instant::now() < until)
            && !injected::is_active(InjectedBug::CommitsDuringBackup)
    }

    /// Counts a decision to commit. Call this under the lock of the state machine.
    pub fn count_commit(&self) {
        if !injected::is_active(InjectedBug::CommitsDuringBackup) {
            self.decided_commits.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Waits for the end of the current pause.
    pub async fn wait(&self) {
        let mut changes = self.paused_until.subscribe();
        let until = *changes.borrow_and_update();
        if let Some(until) = until {
            let _ = tokio::time::timeout_at(until, changes.changed()).await;
        }
    }
}

/// A transaction whose commit is decided, but that may lack its marker in some partitions.
#[derive(Clone)]
pub struct UnmarkedCommit {
    pub transactional_id: Name,
    /// The topics that the transaction has written to.
    pub topics: Vec<Name>,
    /// The position of the decision in the coordinator's log.
    position: i64,
    coordinator: Arc<TransactionCoordinator>,
}

impl UnmarkedCommit {
    fn is_same_as(&self, other: &UnmarkedCommit) -> bool {
        self.transactional_id == other.transactional_id && self.position == other.position
    }

    fn is_complete(&self) -> bool {
        self.coordinator.inspect(|transactions| {
            let mut unmarked = transactions.get(&self.transactional_id).into_iter();
            !unmarked.any(|current| current.prepared_commit_position() == Some(self.position))
        })
    }
}

/// A pause of the commits on this broker. Dropping it resumes them.
pub struct CommitPause {
    transactions: Arc<TransactionCoordinators>,
    until: Instant,
    /// The coordinators that were loaded when the pause began.
    coordinators: Vec<Arc<TransactionCoordinator>>,
    decided_before: u64,
    /// The earlier commits whose markers were not all written in time.
    pub unmarked: Vec<UnmarkedCommit>,
}

impl TransactionCoordinators {
    /// Gives the decided commits time to write their markers, and returns those that still lack
    /// some, for example because a partition is offline. It delays no commit.
    pub async fn find_stuck_commits(&self) -> Vec<UnmarkedCommit> {
        self.wait_for_markers(unmarked_commits(&self.ready())).await
    }

    /// Pauses the commits, and waits for the markers of the earlier ones, except for `stuck` ones.
    pub async fn pause_commits(self: &Arc<Self>, stuck: &[UnmarkedCommit]) -> CommitPause {
        let until = Instant::now() + MAX_PAUSE;
        self.commit_gate.paused_until.send_replace(Some(until));

        // A step that began before the pause may still decide a commit. Taking each coordinator's
        // lock waits for those steps, so that they count as earlier commits.
        let coordinators = self.ready();
        for coordinator in &coordinators {
            coordinator.inspect(|_| ());
        }
        let mut pause = CommitPause {
            transactions: self.clone(),
            until,
            decided_before: self.commit_gate.decided_commits.load(Ordering::SeqCst),
            unmarked: Vec::new(),
            coordinators,
        };
        if injected::is_active(InjectedBug::MarkersDuringBackup) {
            return pause;
        }

        let is_stuck = |commit: &UnmarkedCommit| stuck.iter().any(|other| other.is_same_as(commit));
        let (still_stuck, recent) = unmarked_commits(&pause.coordinators)
            .into_iter()
            .partition(is_stuck);
        pause.unmarked = self.wait_for_markers(recent).await;
        pause.unmarked.extend::<Vec<_>>(still_stuck);
        pause
    }

    /// Returns those of `commits` that are not complete after [`MARKER_TIMEOUT`].
    async fn wait_for_markers(&self, mut commits: Vec<UnmarkedCommit>) -> Vec<UnmarkedCommit> {
        let deadline = Instant::now() + MARKER_TIMEOUT;
        for commit in &commits {
            let id = &commit.transactional_id;
            while !commit.is_complete() && self.await_completion(id, deadline).await {}
        }
        commits.retain(|commit| !commit.is_complete());
        commits
    }
}

fn unmarked_commits(coordinators: &[Arc<TransactionCoordinator>]) -> Vec<UnmarkedCommit> {
    let mut commits = Vec::new();
    for coordinator in coordinators {
        coordinator.inspect(|transactions| {
            for (id, transaction) in transactions.unfinished() {
                if let Some(position) = transaction.prepared_commit_position() {
                    commits.push(UnmarkedCommit {
                        transactional_id: id.clone(),
                        topics: transaction.partitions.keys().cloned().collect(),
                        position,
                        coordinator: coordinator.clone(),
                    });
                }
            }
        });
    }
    commits
}

impl CommitPause {
    /// Resumes the commits. Returns the partitions of `__transaction_state` that this broker has led
    /// throughout the pause, or none if it has decided a commit meanwhile.
    pub async fn resume(mut self) -> Vec<RaftGroupId> {
        let gate = &self.transactions.commit_gate;
        let has_decided = gate.decided_commits.load(Ordering::SeqCst) != self.decided_before;
        let coordinators = std::mem::take(&mut self.coordinators);
        drop(self);
        if has_decided {
            return Vec::new();
        }

        let confirmations = coordinators.iter().map(async |coordinator| {
            let confirmed = tokio::time::timeout(CONFIRM_TIMEOUT, coordinator.confirm_leadership());
            let has_led = confirmed.await == Ok(Ok(()))
                && coordinator.handle.positions().term == coordinator.term
                && !coordinator.has_failed();
            has_led.then(|| coordinator.handle.group())
        });
        let confirmed = join_all(confirmations).await;
        confirmed.into_iter().flatten().collect()
    }
}

impl Drop for CommitPause {
    fn drop(&mut self) {
        // A later pause may have replaced this one.
        let paused_until = &self.transactions.commit_gate.paused_until;
        paused_until.send_if_modified(|until| until.take_if(|end| *end == self.until).is_some());
    }
}
