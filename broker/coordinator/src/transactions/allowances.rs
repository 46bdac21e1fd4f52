//! Each principal's allowance of the memory for transactions, and of the requests between brokers.

use super::{COMPLETION_WAIT_TIMEOUT, TransactionCoordinators};
use crate::peers::RequestPools;
use crate::state_budget::{StateBudget, with_unavailable};
use millrace_common::memory_plan::{MemoryHolder, MemoryPlan};
use millrace_common::metrics::{Limit, Refusals};
use millrace_limits::{AllowanceRule, Holder, Holdings, Ledger, Pool, Reservation};
use millrace_transaction::{Partitions, Rejection, Usage};
use millrace_wire::ErrorCode;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Semaphore;

/// The requests of one kind that may be in flight to one broker. Verifications and markers together
/// stay below the limit of 1,024 for all requests, so that they cannot block metadata changes.
const MAX_REQUESTS_PER_BROKER: usize = 384;

/// The markers that may wait in the raft workers' queues, which all partitions share.
const MAX_QUEUED_MARKERS: usize = 2 << 10;

/// The size of the records that added partitions have caused and that are not committed yet.
const RECORD_POOL_BYTES: usize = 16 << 20;

/// A record up to this size counts as overhead of its request, and never waits.
const UNRESERVED_RECORD_BYTES: usize = 16 << 10;

pub(crate) struct TransactionBudgets {
    /// New IDs may use only part of the memory, so that existing producers keep working.
    ids: StateBudget,
    /// The partitions of transactions use what the IDs leave of this budget.
    partitions: StateBudget,
    records: Pool,
    /// A verification can wait for markers, so the two must not share a pool.
    pub(super) verifications: RequestPools,
    pub(super) markers: RequestPools,
    queued_markers: Arc<Semaphore>,
}

impl TransactionBudgets {
    pub fn new(
        memory: MemoryPlan,
        rule: AllowanceRule,
        refusals: &Arc<Refusals>,
    ) -> TransactionBudgets {
        let bytes = memory.share(MemoryHolder::Transactions);
        let requests = || RequestPools::new(MAX_REQUESTS_PER_BROKER, rule);
        TransactionBudgets {
            ids: StateBudget::new(Limit::TransactionalIds, bytes / 4 * 3, rule, refusals),
            partitions: StateBudget::new(Limit::TransactionPartitions, bytes, rule, refusals),
            records: Pool::new(RECORD_POOL_BYTES, rule),
            verifications: requests(),
            markers: requests(),
            queued_markers: Arc::new(Semaphore::new(MAX_QUEUED_MARKERS)),
        }
    }

    pub fn invalidate(&self) {
        self.ids.invalidate();
        self.partitions.invalidate();
    }

    /// Reserves memory for a transaction's next record, whose size `measure` returns. The client
    /// retries if that takes too long.
    pub(super) async fn reserve_record(
        &self,
        holder: &Holder,
        measure: impl Fn() -> usize,
    ) -> Result<Option<Reservation>, Rejection> {
        let bytes = measure();
        if bytes <= UNRESERVED_RECORD_BYTES {
            return Ok(None);
        }
        let reserved = self.records.reserve(holder, bytes);
        match tokio::time::timeout(COMPLETION_WAIT_TIMEOUT, reserved).await {
            // Other requests may have added partitions during the wait.
            Ok(reservation) if measure() <= 2 * bytes => Ok(Some(reservation)),
            _ => Err(Rejection::Completing),
        }
    }
}

impl TransactionCoordinators {
    /// Returns the estimated memory of all transactional IDs on this broker.
    pub fn bytes(&self) -> usize {
        let usage = self.usage();
        usage.ids.total() + usage.partitions.total()
    }

    /// Returns the label and the ledger of each pool, for metrics.
    pub fn pools(&self) -> [(&'static str, Ledger); 5] {
        let budgets = &self.budgets;
        let usage = self.usage();
        [
            budgets.ids.report(usage.ids),
            budgets.partitions.report(usage.partitions),
            ("transaction_records", budgets.records.ledger()),
            ("transaction_verifications", budgets.verifications.fullest()),
            ("transaction_markers", budgets.markers.fullest()),
        ]
    }

    /// Returns the pool for the uncommitted records of large transactions.
    pub fn record_pool(&self) -> &Pool {
        &self.budgets.records
    }

    /// Returns the slots for markers in the queues of this broker's raft workers.
    pub fn marker_slots(&self) -> Arc<Semaphore> {
        self.budgets.queued_markers.clone()
    }

    /// Checks that the holder owns the transactional ID, or has room for it.
    pub async fn admit_id(&self, holder: &Holder, id: &str) -> Result<(), ErrorCode> {
        let coordinator = self.coordinator_for(id).await?;
        let bytes = coordinator.inspect(|transactions| transactions.id_growth(holder, id));
        self.admit_id_bytes(holder, bytes)
    }

    fn admit_id_bytes(&self, holder: &Holder, bytes: usize) -> Result<(), ErrorCode> {
        let TransactionBudgets {
            ids, partitions, ..
        } = &self.budgets;
        let is_admitted = ids.admit(holder, bytes, Instant::now(), || {
            let usage = self.usage();
            let reserved = partitions.limit_bytes() - ids.limit_bytes();
            with_unavailable(usage.ids, usage.partitions.total().saturating_sub(reserved))
        });
        is_admitted.ok_or(ErrorCode::PolicyViolation)
    }

    pub(super) async fn admit_partitions(
        &self,
        holder: &Holder,
        id: &str,
        partitions: &Partitions,
    ) -> Result<(), Rejection> {
        let (id_bytes, bytes) = self.coordinator_for(id).await?.inspect(|transactions| {
            // Adding partitions can take an ID over, but never creates one.
            let id_bytes = transactions
                .get(id)
                .map_or(0, |_| transactions.id_growth(holder, id));
            (
                id_bytes,
                transactions.partition_growth(holder, id, partitions),
            )
        });
        self.admit_id_bytes(holder, id_bytes)?;
        let is_admitted = self
            .budgets
            .partitions
            .admit(holder, bytes, Instant::now(), || self.partition_usage());
        // Markers release this memory again, so the client may retry.
        is_admitted.ok_or(Rejection::Completing)
    }

    fn partition_usage(&self) -> Holdings {
        let usage = self.usage();
        // A failover can bring more IDs than their budget allows.
        let id_bytes = usage.ids.total().min(self.budgets.ids.limit_bytes());
        with_unavailable(usage.partitions, id_bytes)
    }

    fn usage(&self) -> Usage {
        let mut sum = Usage::default();
        for coordinator in self.ready() {
            coordinator.inspect(|transactions| {
                sum.ids.extend(transactions.usage().ids.iter());
                sum.partitions
                    .extend(transactions.usage().partitions.iter());
            });
        }
        sum
    }
}
