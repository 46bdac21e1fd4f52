//! Transactional batches, which are appended only after the coordinator has confirmed that their
//! transaction includes the partition.
//!
//! This verification takes one round trip to the coordinator, for a transaction's first batch in
//! each partition. It runs in a separate task, so the connection keeps reading requests. Each task
//! waits for the connection's previous task, which keeps a producer's batches in order.

use super::rejection::ProduceRejection;
use super::{AppendParams, AppendState, append};
use crate::{Broker, RequestContext};
use bytes::Bytes;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::Ack;
use millrace_coordinator::TransactionalWrite;
use millrace_partition::TransactionGuard;
use millrace_serving::topics::LocalReplica;
use millrace_transaction::{Name, ProducerEpoch, Protocol};
use millrace_wire::batch::BatchHeader;
use millrace_wire::messages::{ProduceRequest, StrBytes};
use millrace_wire::{Batch, ErrorCode};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::oneshot::{self, error::TryRecvError};

const FIRST_VERSION_WITH_ABORTABLE: i16 = 11;
const FIRST_V2_VERSION: i16 = 12;

/// Completes when a connection's latest deferred batches have been submitted.
#[derive(Clone, Debug, Default)]
pub struct DeferredAppends(Arc<Mutex<Option<oneshot::Receiver<()>>>>);

impl DeferredAppends {
    fn are_submitted(&self) -> bool {
        let mut latest = self.0.lock();
        latest.take_if(|latest| latest.try_recv() != Err(TryRecvError::Empty));
        latest.is_none()
    }
}

pub(super) struct TransactionalBatch {
    pub leader_replica: LocalReplica,
    pub index: i32,
    pub batch: Bytes,
    pub ack: Ack,
    pub params: AppendParams,
}

/// The transactional batches of one request.
pub(super) struct TransactionalAppends {
    transactional_id: Option<Name>,
    version: i16,
    producer: Option<ProducerEpoch>,
    batches: Vec<(TransactionalBatch, oneshot::Sender<AppendState>)>,
}

/// Returns true if the first batch of any partition has the transactional flag.
pub(super) fn has_transactional_batch(request: &ProduceRequest) -> bool {
    request
        .topic_data
        .iter()
        .flat_map(|topic| &topic.partition_data)
        .filter_map(|it| BatchHeader::decode(it.records.as_deref()?).ok())
        .any(|header| header.attributes.is_transactional())
}

/// Returns the batch's producer if the batch is transactional.
pub(super) fn producer_of(batch: &Batch) -> Option<ProducerEpoch> {
    let header = batch.header();
    // The partition rejects a transactional batch without a producer ID.
    (header.attributes.is_transactional() && header.has_producer_id()).then_some(ProducerEpoch {
        id: header.producer_id,
        epoch: header.producer_epoch,
    })
}

impl TransactionalAppends {
    pub fn new(transactional_id: Option<&StrBytes>, version: i16) -> TransactionalAppends {
        TransactionalAppends {
            transactional_id: transactional_id.map(|id| id.as_str().into()),
            version,
            producer: None,
            batches: Vec::new(),
        }
    }

    pub fn add(&mut self, producer: ProducerEpoch, mut batch: TransactionalBatch) -> AppendState {
        if self.transactional_id.is_none() {
            return rejected(ErrorCode::TransactionalIdAuthorizationFailed.into());
        }
        // A producer must not commit records that a leader change could still drop.
        match batch.ack {
            Ack::Proposed => return rejected(ErrorCode::InvalidRequiredAcks.into()),
            Ack::Persisted => batch.ack = Ack::Committed { voters: 1 },
            Ack::Committed { .. } => {}
        }
        if *self.producer.get_or_insert(producer) != producer {
            let reason =
                "The transactional batches of a request must have one producer ID and epoch.";
            return rejected(with_reason(ErrorCode::InvalidProducerIdMapping, reason));
        }
        let (sender, state) = oneshot::channel();
        self.batches.push((batch, sender));
        AppendState::Deferred(state)
    }

    /// Appends the batches now if they are all verified and next in order, and otherwise later.
    pub async fn submit(self, ctx: &RequestContext) {
        let (Some(transactional_id), Some(producer)) = (self.transactional_id, self.producer)
        else {
            return;
        };
        let batches = self.batches;
        let version = self.version;
        let protocol = Protocol::of(version, FIRST_V2_VERSION);
        let skips = protocol == Protocol::V1
            && injected::is_active(InjectedBug::SkipTransactionVerification);
        let guard = if skips {
            TransactionGuard::None
        } else {
            TransactionGuard::Verified {
                is_v2: protocol == Protocol::V2,
            }
        };

        let deferred = &ctx.caller.deferred_appends;
        let is_verified = batches.iter().all(|(it, _)| {
            it.leader_replica
                .handle
                .view()
                .verifications()
                .is_verified(producer.id, producer.epoch)
        });
        if skips || (is_verified && deferred.are_submitted()) {
            for (batch, state) in batches {
                let _ = state.send(batch.append(&ctx.broker, guard).await);
            }
            return;
        }

        // Verify in a task, which first waits for the connection's previous deferred appends.
        let (done, next) = oneshot::channel();
        let previous = deferred.0.lock().replace(next);
        let broker = ctx.broker.clone();
        let write = TransactionalWrite {
            transactional_id,
            producer,
            protocol,
        };
        let owner = ctx.state_owner();
        tokio::spawn(async move {
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            // If the connection has closed, its memory reservation no longer covers the batches.
            if batches.iter().all(|(_, state)| state.is_closed()) {
                return;
            }

            let leaders: Vec<_> = batches
                .iter()
                .map(|(it, _)| {
                    let replica = &it.leader_replica;
                    (&*replica.topic.topic, it.index, &replica.handle)
                })
                .collect();
            let results = broker.transactions.verify(&owner, &write, &leaders).await;
            for ((batch, state), result) in batches.into_iter().zip(results) {
                let _ = state.send(match result {
                    Ok(()) => batch.append(&broker, guard).await,
                    Err(error) => batch.reject(error, version),
                });
            }
            drop(done);
        });
    }
}

impl TransactionalBatch {
    async fn append(self, broker: &Broker, guard: TransactionGuard) -> AppendState {
        append(
            broker,
            self.leader_replica,
            self.batch,
            self.ack,
            self.params,
            guard,
        )
        .await
    }

    fn reject(self, error: ErrorCode, version: i16) -> AppendState {
        rejected(match error {
            // Every producer retries this error without looking up its coordinator again.
            ErrorCode::CoordinatorNotAvailable => {
                self.leader_replica
                    .handle
                    .view()
                    .record_retriable_rejection_of(Some(&self.params.holder));
                let reason =
                    "The transaction coordinator could not confirm the transaction in time.";
                with_reason(ErrorCode::NotEnoughReplicas, reason)
            }
            ErrorCode::TransactionAbortable if version < FIRST_VERSION_WITH_ABORTABLE => {
                let reason = "The batch is transactional, but this partition is not part of an open transaction.";
                with_reason(ErrorCode::InvalidTxnState, reason)
            }
            error => error.into(),
        })
    }
}

fn with_reason(code: ErrorCode, reason: &str) -> ProduceRejection {
    ProduceRejection::without_log_start(code, reason).with_message()
}

fn rejected(rejected: ProduceRejection) -> AppendState {
    AppendState::Rejected {
        rejected,
        log_start: None,
    }
}
