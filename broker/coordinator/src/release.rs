//! Counts or releases the state that one principal holds in this broker's coordinators.

use crate::{GroupCoordinators, TransactionCoordinators};
use millrace_transaction::TransactionStateMachine;
use millrace_wire::ErrorCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a release waits for the markers of the principal's transactions, and how often it checks.
const MARKER_TIMEOUT: Duration = Duration::from_secs(15);
const MARKER_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseMode {
    Describe,
    Release { delete_offsets: bool },
}

/// The state that a principal holds, or that was released. After an error it covers the part that
/// was done.
#[derive(Debug, Default)]
pub struct PrincipalReport {
    pub transactional_ids: usize,
    pub open_transactions: usize,
    pub members: usize,
    pub offsets: usize,
    pub kept_offsets: usize,
    /// The partitions of the internal topics that are done. Coordinators can move between brokers,
    /// so the caller must check that the reports of all brokers cover every partition.
    pub group_partitions: Vec<i32>,
    pub transaction_partitions: Vec<i32>,
}

impl GroupCoordinators {
    pub async fn release(
        &self,
        owner: &str,
        mode: ReleaseMode,
        report: &mut PrincipalReport,
    ) -> Result<(), ErrorCode> {
        let coordinators = self
            .slots
            .by_partition(&|| self.new_state_machine())
            .await?;
        for (partition, coordinator) in coordinators {
            let counts = coordinator
                .step(|groups, now, effects| match mode {
                    ReleaseMode::Describe => groups.count_owned(owner),
                    ReleaseMode::Release { delete_offsets } => {
                        groups.release(now, effects, owner, delete_offsets)
                    }
                })
                .await?;
            report.members += counts.members;
            report.offsets += counts.offsets;
            report.kept_offsets += counts.kept_offsets;
            coordinator.confirm_leadership().await?;
            report.group_partitions.push(partition);
        }
        self.budgets.invalidate();
        Ok(())
    }
}

impl TransactionCoordinators {
    /// Fails with `CONCURRENT_TRANSACTIONS` if some markers cannot be written in time.
    pub async fn release(
        self: &Arc<Self>,
        owner: &str,
        mode: ReleaseMode,
        report: &mut PrincipalReport,
    ) -> Result<(), ErrorCode> {
        let mut remaining = self
            .slots
            .by_partition(&TransactionStateMachine::default)
            .await?;

        let deadline = Instant::now() + MARKER_TIMEOUT;
        loop {
            for (partition, coordinator) in remaining.clone() {
                let ((counts, is_done), barrier, _) =
                    self.submit(&coordinator, |transactions, step| match mode {
                        ReleaseMode::Describe => (count_owned(transactions, owner), true),
                        ReleaseMode::Release { .. } => {
                            let is_done = transactions.release(step, owner);
                            let aborted = step.prepared.len();
                            ((step.records.len() - aborted, aborted), is_done)
                        }
                    });
                coordinator.wait_committed(barrier).await?;
                report.transactional_ids += counts.0;
                report.open_transactions += counts.1;
                if is_done {
                    coordinator.confirm_leadership().await?;
                    report.transaction_partitions.push(partition);
                    remaining.remove(&partition);
                }
            }
            self.budgets.invalidate();

            if remaining.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(ErrorCode::ConcurrentTransactions);
            }
            tokio::time::sleep(MARKER_POLL_INTERVAL).await;
        }
    }
}

/// Returns the numbers of the owner's transactional IDs and of its unfinished transactions.
fn count_owned(transactions: &TransactionStateMachine, owner: &str) -> (usize, usize) {
    let states = || {
        transactions
            .owned_by(owner)
            .map(|(_, transaction)| transaction.state)
    };
    (
        states().count(),
        states().filter(|state| state.is_unfinished()).count(),
    )
}
