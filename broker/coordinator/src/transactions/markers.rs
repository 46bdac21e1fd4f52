//! Finishes prepared transactions: writes a marker to each of their partitions, in parallel and
//! with one request for each broker, and then records the completion.
//!
//! **Invariant:** a prepared transaction's markers are retried until they are all written or the
//! coordinator is unloaded. Its successor then starts over.

use super::rpc::Request;
use super::{TransactionCoordinator, TransactionCoordinators};
use crate::OFFSETS_TOPIC;
use crate::coordinator::CommitBarrier;
use crate::peers::{RPC_TIMEOUT, holder_of, leader_of};
use futures_util::future::join_all;
use millrace_common::ports::Ack;
use millrace_limits::Holder;
use millrace_metadata::BrokerId;
use millrace_partition::epochs::leader_epoch_of;
use millrace_partition::{AppendOrigin, PartitionRejection, ProducerRejection, TransactionGuard};
use millrace_process::clock;
use millrace_raft::RaftError;
use millrace_replica::AppendError;
use millrace_transaction::{Marker, Name, Partitions};
use millrace_wire::ErrorCode;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};
use tokio::time::Instant;

const MIN_RETRY_BACKOFF: Duration = Duration::from_millis(5);
const MAX_RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// How often a warning is logged for a transaction whose markers cannot be written.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct MarkerRequest {
    marker: Marker,
    coordinator_epoch: i32,
    /// The topic, index and expected leader epoch of each partition.
    partitions: Vec<(Name, i32, i32)>,
}

impl TransactionCoordinators {
    /// Waits for the ID's prepared transaction to complete. Returns false after `deadline`.
    pub(super) async fn await_completion(&self, id: &str, deadline: Instant) -> bool {
        let completing = self.completing.lock().get(id).cloned();
        match completing {
            Some(mut done) => drop(tokio::time::timeout_at(deadline, done.changed()).await),
            // The markers are done already, or a new coordinator has not started on them yet.
            None => tokio::time::sleep(Duration::from_millis(1)).await,
        }
        Instant::now() < deadline
    }

    /// Starts the task that finishes a transaction once its decision is committed.
    pub(super) fn spawn_completion(
        self: &Arc<Self>,
        coordinator: Arc<TransactionCoordinator>,
        barrier: CommitBarrier,
        (id, marker, partitions): (Name, Marker, Partitions),
    ) {
        let (done, waiters) = watch::channel(());
        self.completing.lock().insert(id.clone(), waiters.clone());
        let this = self.clone();
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            while coordinator.wait_committed(barrier.clone()).await.is_err() {
                if coordinator.has_failed() {
                    break;
                }
                tokio::time::sleep(MAX_RETRY_BACKOFF).await;
            }
            if this
                .write_all_markers(&coordinator, &id, marker, partitions)
                .await
            {
                this.submit(&coordinator, |transactions, step| {
                    transactions.complete(step, &id, &marker)
                });
            }
            let mut completing = this.completing.lock();
            if completing
                .get(&id)
                .is_some_and(|it| it.same_channel(&waiters))
            {
                completing.remove(&id);
            }
            drop(done);
        }));
    }

    /// Returns true once every partition has the marker, or false if the coordinator has failed.
    async fn write_all_markers(
        &self,
        coordinator: &TransactionCoordinator,
        id: &str,
        marker: Marker,
        mut remaining: Partitions,
    ) -> bool {
        let coordinator_epoch = leader_epoch_of(coordinator.term).unwrap_or(0);
        let mut backoff = MIN_RETRY_BACKOFF;
        let mut warned_at = Instant::now();
        let owner = coordinator.inspect(|transactions| Some(transactions.get(id)?.owner.clone()));
        let holder = holder_of(&owner.unwrap_or_default());

        while !coordinator.has_failed() {
            self.remove_deleted(&mut remaining).await;
            let requests = self
                .by_leader(&remaining)
                .into_iter()
                .map(|(broker, partitions)| {
                    self.send_markers(
                        &holder,
                        broker,
                        MarkerRequest {
                            marker,
                            coordinator_epoch,
                            partitions,
                        },
                    )
                });
            for (topic, index) in join_all(requests).await.into_iter().flatten() {
                remaining.entry(topic).or_default().remove(&index);
            }
            remaining.retain(|_, indexes| !indexes.is_empty());
            if remaining.is_empty() {
                return true;
            }

            if warned_at.elapsed() >= WARNING_INTERVAL {
                warned_at = Instant::now();
                tracing::warn!(
                    transactional_id = id,
                    example = ?remaining.first_key_value(),
                    "cannot write transaction markers to all partitions; will keep retrying"
                );
            }
            tokio::time::sleep(backoff).await;
            backoff = MAX_RETRY_BACKOFF.min(2 * backoff);
        }
        false
    }

    /// Removes the partitions that no longer exist, not even as strays.
    async fn remove_deleted(&self, partitions: &mut Partitions) {
        let count = |topic: &str| {
            self.metadata
                .image()
                .topic(topic)
                .map_or(0, |it| it.partitions.len())
        };
        let exists =
            |topic: &str, index: &i32| usize::try_from(*index).is_ok_and(|it| it < count(topic));
        if partitions
            .iter()
            .all(|(topic, all)| all.last().is_none_or(|it| exists(topic, it)))
        {
            return;
        }
        // The survey precedes the barrier, so a stray that is being adopted is seen by one of them.
        let strays = self.survey_strays().await;
        let is_kept =
            |topic: &str, index: &i32| exists(topic, index) || strays.may_have(topic, *index);
        if partitions
            .iter()
            .all(|(topic, all)| all.iter().all(|it| is_kept(topic, it)))
        {
            return;
        }
        // A partition may also be too new for this broker's metadata, so catch up first.
        // Stale metadata from a deposed controller would leave the transaction open forever.
        let barrier = self.metadata.linearizable_read_barrier();
        if let Ok(Ok(_)) = tokio::time::timeout(RPC_TIMEOUT, barrier).await {
            for (topic, indexes) in partitions {
                indexes.retain(|index| is_kept(topic, index));
            }
        }
    }

    /// Groups the partitions by leader, leaving out those that have none.
    fn by_leader(&self, partitions: &Partitions) -> BTreeMap<BrokerId, Vec<(Name, i32, i32)>> {
        let hosted = self.replicas.hosted();
        let mut by_leader: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, indexes) in partitions {
            for index in indexes {
                if let Some((broker, epoch)) = hosted
                    .topic(name)
                    .and_then(|it| leader_of(&self.replicas, it, *index))
                {
                    by_leader
                        .entry(broker)
                        .or_default()
                        .push((name.clone(), *index, epoch));
                }
            }
        }
        by_leader
    }

    /// Returns the partitions that no longer need the marker.
    async fn send_markers(
        &self,
        holder: &Holder,
        broker: BrokerId,
        request: MarkerRequest,
    ) -> Vec<(Name, i32)> {
        // Thousands of one principal's transactions can time out together. The wait is limited,
        // because the partitions may get another leader meanwhile.
        let pool = self.budgets.markers.to(broker);
        let Ok(_reservation) = tokio::time::timeout(RPC_TIMEOUT, pool.reserve(holder, 1)).await
        else {
            return Vec::new();
        };
        if broker == self.replicas.cluster().me() {
            self.handle_markers(&request).await
        } else {
            self.call(broker, Request::WriteMarkers(request))
                .await
                .unwrap_or_default()
        }
    }

    pub(super) async fn handle_markers(&self, request: &MarkerRequest) -> Vec<(Name, i32)> {
        // Each request waits for one slot at a time, so a small transaction overtakes large ones.
        let turn = tokio::sync::Mutex::new(());
        let next_slot = async || {
            let _turn = turn.lock().await;
            self.marker_slots().acquire_owned().await.ok()
        };
        let writes = request
            .partitions
            .iter()
            .map(async |(topic, index, leader_epoch)| {
                let marker = request.marker;
                if self.awaits_check(topic, *index, marker.producer.id) {
                    return None;
                }

                let guard = TransactionGuard::Marker {
                    leader_epoch: *leader_epoch,
                    prepared_at: marker.prepared_at?,
                };
                let epoch = request.coordinator_epoch;
                let write = self.write_marker(topic, *index, marker, epoch, guard, next_slot());
                // Leave time for the response, so that one slow partition does not fail the others.
                match tokio::time::timeout(RPC_TIMEOUT * 3 / 4, write).await {
                    // A higher epoch or a later transaction means that this one has ended already.
                    Ok(Ok(()) | Err(ErrorCode::InvalidProducerEpoch)) => {
                        Some((topic.clone(), *index))
                    }
                    Ok(Err(_)) | Err(_) => None,
                }
            });
        join_all(writes).await.into_iter().flatten().collect()
    }

    /// Appends a marker to a partition that this broker leads, and waits until it is committed.
    /// `slot` is awaited just before the marker enters the raft worker's queue.
    pub async fn write_marker(
        &self,
        topic: &str,
        index: i32,
        marker: Marker,
        coordinator_epoch: i32,
        guard: TransactionGuard,
        slot: impl Future<Output = Option<OwnedSemaphorePermit>>,
    ) -> Result<(), ErrorCode> {
        let hosted = self.replicas.hosted();
        let hosted = hosted
            .topic(topic)
            .filter(|hosted| hosted.has_partition(index))
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let handle = hosted
            .partition(index)
            .filter(|it| it.positions().is_serving_leader())
            .ok_or(ErrorCode::NotLeaderOrFollower)?;

        let now_ms = clock::now_ms();
        let batch = marker.batch(coordinator_epoch, now_ms);
        let origin = AppendOrigin::TransactionMarkers {
            transaction_version: marker.protocol as u8,
        };

        let appended = if topic == OFFSETS_TOPIC {
            let coordinator = self
                .groups
                .coordinator_at(index)
                .await
                .map_err(|_| ErrorCode::NotLeaderOrFollower)?;
            coordinator.write_marker(marker, (origin, guard), slot.await, batch)
        } else {
            let slot = slot.await;
            let voters = hosted.required_voters(index);
            let (sender, appended) = oneshot::channel();
            handle.submit_append(
                origin,
                batch,
                now_ms,
                Ack::Committed { voters },
                |append| append.with_guard(guard).holding_while_queued(slot),
                |result| {
                    let _ = sender.send(result);
                },
            );
            appended
        };
        let appended = appended.await.map_err(|_| ErrorCode::NotLeaderOrFollower)?;
        let result = appended.map(drop).map_err(|error| marker_error(&error));

        // The coordinator takes this error as final, but a deposed leader cannot see a transaction
        // that its successor has opened.
        if result == Err(ErrorCode::InvalidProducerEpoch) {
            let confirmed = tokio::time::timeout(RPC_TIMEOUT, handle.confirm_leadership()).await;
            if !matches!(confirmed, Ok(Ok(()))) {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
        }
        result
    }
}

fn marker_error(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::Failed(RaftError::Rejected(rejection)) => match rejection {
            PartitionRejection::Producer(ProducerRejection::TransactionCoordinatorFenced {
                ..
            }) => ErrorCode::TransactionCoordinatorFenced,
            PartitionRejection::Producer(_) | PartitionRejection::StaleMarker { .. } => {
                ErrorCode::InvalidProducerEpoch
            }
            PartitionRejection::InvalidRecord { .. } => ErrorCode::InvalidRecord,
            _ => ErrorCode::NotLeaderOrFollower,
        },
        AppendError::DiskFull { .. }
        | AppendError::ReplicasFull { .. }
        | AppendError::Failed(RaftError::Faulty(_)) => ErrorCode::KafkaStorageError,
        AppendError::Failed(_) | AppendError::TooLarge { .. } => ErrorCode::NotLeaderOrFollower,
    }
}
