//! Writes transactional offsets and transaction markers to `__consumer_offsets`.
//!
//! The partition may reject either, for example because the producer was fenced. That is routine
//! and must not discard the state machine. So rejected offsets are rolled back, and a marker is
//! applied only after it is committed.

use crate::coordinator::to_error_code;
use crate::groups::GroupCoordinator;
use crate::log;
use crate::machine::CoordinatorMachine as _;
use bytes::Bytes;
use millrace_group::effects::Effects;
use millrace_group::state_machine::{CommitParams, GroupStateMachine};
use millrace_partition::{
    Append, AppendInfo, AppendOrigin, PartitionRejection, ProducerRejection, TransactionGuard,
};
use millrace_process::clock;
use millrace_raft::RaftError;
use millrace_replica::AppendError;
use millrace_transaction::{Marker, ProducerEpoch};
use millrace_wire::{BatchSettings, ErrorCode};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

type AppendResult = Result<AppendInfo, AppendError>;

impl GroupCoordinator {
    /// Commits offsets inside the producer's transaction, which must be verified for this partition.
    pub async fn commit_in_transaction(
        self: &Arc<Self>,
        group: &str,
        commit: CommitParams<'_>,
        producer: ProducerEpoch,
    ) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
        let (submitted, barrier) = self.submit(|groups, now, _| {
            let first = groups.pending().next_sequence();
            let mut effects = Effects::default();
            let results =
                groups.commit_in_transaction(now, &mut effects, group, commit, producer.id)?;
            let sequences = first..groups.pending().next_sequence();
            let roll_back = move |groups: &mut GroupStateMachine| {
                groups.end_transaction(producer.id, sequences, false);
            };

            let batches = match encode(&effects, producer, now.wall_ms) {
                Ok(batches) if batches.is_empty() => return Ok((results, None)),
                Ok(batches) => batches,
                Err(error) => {
                    tracing::error!(%error, "failed to encode transactional offsets");
                    roll_back(groups);
                    return Err(ErrorCode::UnknownServerError);
                }
            };

            let origin = AppendOrigin::Coordinator { term: self.term };
            let guard = TransactionGuard::Verified { is_v2: false };
            let appended =
                self.append_and_settle(origin, guard, None, batches, |groups, is_appended| {
                    if !is_appended {
                        roll_back(groups);
                    }
                });
            Ok((results, Some(appended)))
        });

        self.wait_committed(barrier).await?;
        let (results, appended) = submitted?;
        let Some(appended) = appended else {
            return Ok(results);
        };
        match tokio::time::timeout(self.commit_timeout, appended).await {
            Ok(Ok(Ok(_))) => Ok(results),
            Ok(Ok(Err(error))) => Err(commit_error(&error)),
            Ok(Err(_)) | Err(_) => Err(ErrorCode::CoordinatorNotAvailable),
        }
    }

    /// Appends a marker, and then commits or discards the producer's pending offsets.
    pub(crate) fn write_marker(
        self: &Arc<Self>,
        marker: Marker,
        (origin, guard): (AppendOrigin, TransactionGuard),
        slot: Option<OwnedSemaphorePermit>,
        batch: Bytes,
    ) -> oneshot::Receiver<AppendResult> {
        self.update(|groups| {
            // Offsets that follow the marker in the log belong to the next transaction.
            let sequences = 0..groups.pending().next_sequence();
            self.append_and_settle(origin, guard, slot, batch, move |groups, is_appended| {
                if is_appended {
                    groups.end_transaction(marker.producer.id, sequences, marker.is_commit);
                }
            })
        })
    }

    /// Submits an append, and calls `settle` once it is known whether the append took effect, even
    /// if the caller has stopped waiting. Call this under the state machine's lock.
    fn append_and_settle(
        self: &Arc<Self>,
        origin: AppendOrigin,
        guard: TransactionGuard,
        slot: Option<OwnedSemaphorePermit>,
        batches: Bytes,
        settle: impl FnOnce(&mut GroupStateMachine, bool) + Send + 'static,
    ) -> oneshot::Receiver<AppendResult> {
        let (sender, appended) = oneshot::channel();
        // Another coordinator may have replaced this one in the same term, and would not see the
        // append. This state machine is discarded, so there is nothing to settle.
        if self.has_failed() {
            let _ = sender.send(Err(RaftError::Stopped.into()));
            return appended;
        }

        let ack = self.ack();
        let complete = |append: Append| {
            append
                .with_guard(guard)
                .holding_while_queued(slot)
                .canceled_by(self.has_failed.clone())
        };
        self.handle
            .submit_append(origin, batches, clock::now_ms(), ack, complete, |result| {
                let _ = sender.send(result);
            });

        let this = self.clone();
        let (sender, settled) = oneshot::channel();
        tokio::spawn(async move {
            let stopped = Err(RaftError::Stopped.into());
            let mut result = appended.await.unwrap_or_else(|_| stopped.clone());
            match &result {
                Ok(_) => this.update(|groups| settle(groups, true)),
                Err(
                    AppendError::Failed(RaftError::Rejected(_) | RaftError::Overloaded)
                    | AppendError::DiskFull { .. }
                    | AppendError::ReplicasFull { .. }
                    | AppendError::TooLarge { .. },
                ) => this.update(|groups| settle(groups, false)),
                // Only the log can tell the outcome.
                Err(AppendError::Failed(_)) => this.resign(),
            }
            // A coordinator that replaces this one may have been loaded without the append.
            if result.is_ok() && this.has_failed() {
                result = stopped;
            }
            let _ = sender.send(result);
        });
        settled
    }
}

/// Encodes the records as one append, so that they are accepted or rejected together.
fn encode(effects: &Effects, producer: ProducerEpoch, now_ms: i64) -> Result<Bytes, log::Error> {
    let settings = BatchSettings {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        is_transactional: true,
        ..BatchSettings::default()
    };
    let records = GroupStateMachine::encode(effects)?;
    Ok(log::encode_appends(&records, settings, now_ms)?
        .concat()
        .into())
}

fn commit_error(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::Failed(RaftError::Rejected(PartitionRejection::Producer(
            ProducerRejection::InvalidProducerEpoch { .. },
        ))) => ErrorCode::InvalidProducerEpoch,
        // The retry is verified again, which tells whether the transaction has ended.
        AppendError::Failed(RaftError::Rejected(PartitionRejection::TransactionNotVerified {
            ..
        })) => ErrorCode::CoordinatorNotAvailable,
        AppendError::TooLarge { .. } => ErrorCode::InvalidCommitOffsetSize,
        error => to_error_code(error),
    }
}
