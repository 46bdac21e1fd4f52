//! The transaction coordinators on this broker: one for each `__transaction_state` partition that
//! it leads.
//!
//! `markers.rs` finishes prepared transactions, `verify.rs` is the partition leader's side of a
//! transactional write, and `rpc.rs` carries both between brokers. `strays.rs` finds the partitions
//! that a rewind of the metadata has forgotten, and `recovery.rs` ends the transactions that a
//! recovery has left open. `allowances.rs` limits each principal, and `commit_pause.rs` delays
//! commits for a restore point.

mod allowances;
mod commit_pause;
mod marker_targets;
mod markers;
mod recovery;
mod rpc;
mod strays;
mod verify;

pub use commit_pause::{CommitPause, UnmarkedCommit};
pub use recovery::observe_metadata;
pub use verify::TransactionalWrite;

use crate::coordinator::{CommitBarrier, Coordinator};
use crate::slots::CoordinatorSlots;
use crate::{GroupCoordinators, replication};
use millrace_cluster::reconcile::Replicas;
use millrace_common::memory_plan::MemoryPlan;
use millrace_config::BrokerConfig;
use millrace_limits::{AllowanceRule, Holder};
use millrace_metadata::MetadataHandle;
use millrace_transaction::{
    Name, Partitions, ProducerEpoch, Rejection, Step, TopicIds, Transaction,
    TransactionStateMachine,
};
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The internal topic that stores the state of each transactional ID.
pub const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";

/// How long a request waits for its record to commit.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a request waits for the previous transaction's markers. That is faster than making the
/// client back off.
const COMPLETION_WAIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How often leadership is checked. A new coordinator finishes the prepared transactions then.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

type TransactionCoordinator = Coordinator<TransactionStateMachine>;

pub struct TransactionCoordinators {
    replicas: Replicas,
    metadata: MetadataHandle,
    groups: Arc<GroupCoordinators>,
    pub(crate) slots: CoordinatorSlots<TransactionStateMachine>,
    pub(crate) budgets: allowances::TransactionBudgets,
    /// The IDs whose markers are being written. Each channel closes when that is done.
    completing: Mutex<HashMap<Name, watch::Receiver<()>>>,
    commit_gate: commit_pause::CommitGate,
    strays: strays::StrayCache,
    checks: recovery::Checks,
    stop: CancellationToken,
}

impl TransactionCoordinators {
    /// Starts the background tasks, which run until `stop` is canceled.
    pub fn start(
        replicas: Replicas,
        metadata: MetadataHandle,
        groups: Arc<GroupCoordinators>,
        config: Arc<BrokerConfig>,
        memory: MemoryPlan,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Arc<TransactionCoordinators> {
        let replicated = replication::maintain_replication_factor(
            TRANSACTION_STATE_TOPIC,
            metadata.clone(),
            replicas.clone(),
            usize::try_from(config.transaction_state_log_replication_factor).unwrap_or(1),
        );
        tasks.spawn(stop.clone().run_until_cancelled_owned(replicated));

        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let budgets = allowances::TransactionBudgets::new(memory, rule, &groups.refusals);
        let this = Arc::new(TransactionCoordinators {
            slots: CoordinatorSlots::new(replicas.clone(), COMMIT_TIMEOUT),
            replicas,
            metadata,
            groups,
            budgets,
            completing: Mutex::default(),
            commit_gate: commit_pause::CommitGate::default(),
            strays: strays::StrayCache::default(),
            checks: Mutex::default(),
            stop,
        });
        this.serve_other_brokers();
        tasks.spawn(this.clone().run(config));
        let checks = this.clone().run_checks();
        tasks.spawn(this.stop.clone().run_until_cancelled_owned(checks));
        this
    }

    /// Returns the coordinators of all partitions that this broker leads.
    pub async fn all(&self) -> Result<Vec<Arc<TransactionCoordinator>>, ErrorCode> {
        self.slots.all(&TransactionStateMachine::default).await
    }

    /// Returns the coordinators that are loaded and have not failed.
    pub fn ready(&self) -> Vec<Arc<TransactionCoordinator>> {
        self.slots.ready()
    }

    async fn coordinator_for(&self, id: &str) -> Result<Arc<TransactionCoordinator>, ErrorCode> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        let partition = self.slots.partition_for(id)?;
        self.slots
            .get(partition, &TransactionStateMachine::default)
            .await
    }

    /// Runs a step on the coordinator of `id`, and returns its result once that is certain. While
    /// the previous transaction is completing, the step is repeated for a short time.
    pub async fn request<T>(
        self: &Arc<Self>,
        id: &str,
        step: impl Fn(&mut TransactionStateMachine, &mut Step) -> Result<T, Rejection>,
    ) -> Result<T, Rejection> {
        let deadline = Instant::now() + COMPLETION_WAIT_TIMEOUT;
        // A commit waits for only one pause, even if the next one follows at once.
        let mut has_paused = false;
        loop {
            let coordinator = self.coordinator_for(id).await?;
            let (result, barrier, has_records) =
                self.submit(&coordinator, |transactions, current| {
                    current.are_commits_paused = !has_paused && self.commit_gate.is_paused();
                    step(transactions, current)
                });
            match result {
                Err(Rejection::CommitsPaused) => {
                    self.commit_gate.wait().await;
                    has_paused = true;
                    continue;
                }
                Err(Rejection::Completing) if self.await_completion(id, deadline).await => continue,
                Err(Rejection::Completing | Rejection::NeedsProducerId) => return result,
                Ok(_) | Err(Rejection::Error(_)) => {}
            }
            coordinator.wait_committed(barrier).await?;
            // A deposed coordinator could wrongly fence a producer or verify an ended transaction.
            if !has_records {
                coordinator.confirm_leadership().await?;
            }
            return result;
        }
    }

    /// Reads the state of `id`, without waiting for a prepared transaction to complete.
    pub async fn inspect<T>(
        self: &Arc<Self>,
        id: &str,
        read: impl Fn(Option<&Transaction>) -> T,
    ) -> Result<T, ErrorCode> {
        self.request(id, |transactions, _| Ok(read(transactions.get(id))))
            .await
            .map_err(Rejection::code)
    }

    /// Adds partitions to the producer's transaction, and returns the coordinator's log position.
    pub async fn add_partitions(
        self: &Arc<Self>,
        holder: &Holder,
        id: &str,
        producer: ProducerEpoch,
        partitions: &Partitions,
        topic_ids: &TopicIds,
    ) -> Result<i64, Rejection> {
        let coordinator = self.coordinator_for(id).await?;
        let measure =
            || coordinator.inspect(|transactions| transactions.rewritten_bytes(id, partitions));
        let _record = self.budgets.reserve_record(holder, measure).await?;
        self.admit_partitions(holder, id, partitions).await?;
        self.request(id, |transactions, step| {
            step.new_owner = Some(holder.name().clone());
            step.topic_ids.clone_from(topic_ids);
            transactions.add_partitions(step, id, producer, partitions)?;
            Ok(transactions.log_end())
        })
        .await
    }

    /// Runs a step and starts writing the markers of the transactions that it prepares. Also
    /// returns whether the step has records.
    pub(crate) fn submit<T>(
        self: &Arc<Self>,
        coordinator: &Arc<TransactionCoordinator>,
        run: impl FnOnce(&mut TransactionStateMachine, &mut Step) -> T,
    ) -> (T, CommitBarrier, bool) {
        let ((result, prepared, has_records), barrier) =
            coordinator.submit(|transactions, now, step| {
                step.now_ms = now.wall_ms;
                let image = self.metadata.image();
                for id in observe_metadata(transactions, step, &image, coordinator.handle.group()) {
                    tracing::warn!(
                        transactional_id = &*id,
                        "aborting a transaction that may have lost records in an unclean election"
                    );
                }

                let result = run(transactions, step);
                if step.prepared.iter().any(|(_, marker, _)| marker.is_commit) {
                    self.commit_gate.count_commit();
                }
                (
                    result,
                    std::mem::take(&mut step.prepared),
                    !step.records.is_empty(),
                )
            });
        for prepared in prepared {
            self.spawn_completion(coordinator.clone(), barrier.clone(), prepared);
        }
        (result, barrier, has_records)
    }

    async fn run(self: Arc<Self>, config: Arc<BrokerConfig>) {
        let every =
            |ms: i32| tokio::time::interval(Duration::from_millis(ms.unsigned_abs().max(1).into()));
        let mut poll = tokio::time::interval(POLL_INTERVAL);
        let mut timeouts =
            every(config.transaction_abort_timed_out_transaction_cleanup_interval_ms);
        let mut expiry = every(config.transaction_remove_expired_transaction_cleanup_interval_ms);
        let mut resumed: Vec<Weak<TransactionCoordinator>> = Vec::new();
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return self.slots.unload_all(),
                _ = poll.tick() => resumed = self.resume_new_coordinators(&resumed),
                _ = timeouts.tick() => self.for_each(|transactions, step| {
                    if !millrace_process::clock::is_trusted() {
                        return;
                    }
                    for id in transactions.abort_timed_out(step) {
                        tracing::info!(transactional_id = &*id, "aborting a transaction that timed out");
                    }
                }),
                _ = expiry.tick() => self.for_each(|transactions, step| {
                    if millrace_process::clock::is_trusted() {
                        transactions.expire(step, config.transactional_id_expiration_ms.into());
                    }
                }),
            }
        }
    }

    /// Finishes the transactions that newly loaded coordinators found prepared. Returns all loaded
    /// coordinators, which is the argument for the next call.
    fn resume_new_coordinators(
        self: &Arc<Self>,
        resumed: &[Weak<TransactionCoordinator>],
    ) -> Vec<Weak<TransactionCoordinator>> {
        self.slots
            .refresh_leadership(&TransactionStateMachine::default);
        let ready = self.ready();
        let version = self.metadata.image().version;
        for coordinator in &ready {
            if !resumed
                .iter()
                .any(|it| it.as_ptr() == Arc::as_ptr(coordinator))
            {
                self.submit(coordinator, |transactions, step| transactions.resume(step));
            } else if coordinator.inspect(TransactionStateMachine::metadata_version) < version.0 {
                // Every step begins by acting on new elections.
                self.submit(coordinator, |_, _| ());
            }
        }
        ready.iter().map(Arc::downgrade).collect()
    }

    fn for_each(self: &Arc<Self>, run: impl Fn(&mut TransactionStateMachine, &mut Step)) {
        for coordinator in self.ready() {
            self.submit(&coordinator, &run);
        }
    }
}
