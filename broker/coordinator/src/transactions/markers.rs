//! Finishes prepared transactions: writes a marker to each of their partitions, in parallel and
//! with one request for each broker, and then records the completion.
//!
//! **Invariant:** a prepared transaction's markers are retried until they are all written or the
//! coordinator is unloaded. Its successor then starts over.

use super::marker_targets::{self, MarkerTargets, TargetTopic};
use super::rpc::Request;
use super::{TransactionCoordinator, TransactionCoordinators};
use crate::OFFSETS_TOPIC;
use crate::coordinator::CommitBarrier;
use crate::peers::{RPC_TIMEOUT, holder_of, leader_of};
use futures_util::future::join_all;
use millrace_cluster::reconcile::{HostedTopic, HostedTopics};
use millrace_common::ports::Ack;
use millrace_limits::Holder;
use millrace_metadata::deleted::{KeptTopics, RemovalCause};
use millrace_metadata::{BrokerId, MetadataCommand};
use millrace_partition::epochs::leader_epoch_of;
use millrace_partition::{AppendOrigin, PartitionRejection, ProducerRejection, TransactionGuard};
use millrace_process::clock;
use millrace_raft::RaftError;
use millrace_replica::AppendError;
use millrace_transaction::{Marker, Name, Partitions};
use millrace_wire::ErrorCode;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};
use tokio::time::Instant;
use uuid::Uuid;

const MIN_RETRY_BACKOFF: Duration = Duration::from_millis(5);
const MAX_RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// How often a warning is logged for a transaction whose markers cannot be written.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// How long a transaction waits for a deleted topic that is kept. Without the marker, the topic could
/// not come back with the right records, so it is then removed.
const KEPT_TOPIC_TIMEOUT: Duration = Duration::from_secs(60);

/// A partition's topic ID and index.
type PartitionId = (Uuid, i32);

/// Partitions, each with its expected leader epoch.
type LedPartitions = Vec<(PartitionId, i32)>;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct MarkerRequest {
    marker: Marker,
    coordinator_epoch: i32,
    partitions: LedPartitions,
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
        partitions: Partitions,
    ) -> bool {
        let coordinator_epoch = leader_epoch_of(coordinator.term).unwrap_or(0);
        let stored = coordinator.inspect(|transactions| {
            let transaction = transactions.get(id)?;
            Some((transaction.owner.clone(), transaction.topic_ids.clone()))
        });
        let (owner, topic_ids) = stored.unwrap_or_default();
        let holder = holder_of(&owner);
        let mut remaining =
            marker_targets::targets(partitions, &topic_ids, &self.replicas.hosted());

        let started_at = Instant::now();
        let mut warned_at = started_at;
        let mut backoff = MIN_RETRY_BACKOFF;
        while !coordinator.has_failed() {
            self.remove_deleted(&mut remaining).await;
            let hosted = self.replicas.hosted();
            let requests =
                self.by_leader(&hosted, &remaining)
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
            let written = BTreeSet::from_iter(join_all(requests).await.into_iter().flatten());

            remaining.retain(|target, indexes| {
                if let Some(topic) = target.in_hosted(&hosted) {
                    indexes.retain(|index| !written.contains(&(topic.topic.id, *index)));
                }
                !indexes.is_empty()
            });
            if remaining.is_empty() {
                return true;
            }

            if warned_at.elapsed() >= WARNING_INTERVAL {
                warned_at = Instant::now();
                let example = remaining.first_key_value();
                tracing::warn!(
                    transactional_id = id,
                    example = ?example.map(|(target, indexes)| (&target.name, indexes)),
                    "cannot write transaction markers to all partitions; will keep retrying"
                );
            }
            if started_at.elapsed() >= KEPT_TOPIC_TIMEOUT {
                self.remove_kept_topics(&remaining).await;
            }
            tokio::time::sleep(backoff).await;
            backoff = MAX_RETRY_BACKOFF.min(2 * backoff);
        }
        false
    }

    /// If only deleted topics still lack the marker, asks the controller to remove them for good,
    /// so that the transaction can end.
    async fn remove_kept_topics(&self, remaining: &MarkerTargets) {
        let image = self.metadata.image();
        let kept = remaining.keys().map(|target| {
            let topic = target.in_image(&image)?;
            Some((topic.id, topic.deletion.as_ref()?.version))
        });
        if let Some(topics) = kept.collect::<Option<KeptTopics>>() {
            let cause = RemovalCause::Transaction;
            let removal = self
                .metadata
                .submit(MetadataCommand::RemoveKeptTopics { topics, cause });
            // The next round tries again.
            let _ = tokio::time::timeout(RPC_TIMEOUT, removal).await;
        }
    }

    /// Removes the partitions that no longer exist, not even as strays.
    async fn remove_deleted(&self, targets: &mut MarkerTargets) {
        let exists = |target: &TargetTopic, index: &i32| {
            let image = self.metadata.image();
            let count = target
                .in_image(&image)
                .map_or(0, |topic| topic.partitions.len());
            usize::try_from(*index).is_ok_and(|index| index < count)
        };
        if targets
            .iter()
            .all(|(target, all)| all.last().is_none_or(|index| exists(target, index)))
        {
            return;
        }
        // The survey precedes the barrier, so a stray that is being adopted is seen by one of them.
        let strays = self.survey_strays().await;
        let may_exist = |target: &TargetTopic, index: &i32| {
            exists(target, index) || strays.may_have(&target.name, *index)
        };
        if targets
            .iter()
            .all(|(target, all)| all.iter().all(|index| may_exist(target, index)))
        {
            return;
        }
        // A partition may also be too new for this broker's metadata, so catch up first.
        // Stale metadata from a deposed controller would leave the transaction open forever.
        let barrier = self.metadata.linearizable_read_barrier();
        if let Ok(Ok(_)) = tokio::time::timeout(RPC_TIMEOUT, barrier).await {
            for (target, indexes) in targets {
                indexes.retain(|index| may_exist(target, index));
            }
        }
    }

    /// Groups the partitions by leader, leaving out those that have none.
    fn by_leader(
        &self,
        hosted: &HostedTopics,
        targets: &MarkerTargets,
    ) -> BTreeMap<BrokerId, LedPartitions> {
        // After an undeletion, a name and an ID can stand for the same topic.
        let mut listed = BTreeSet::new();
        let mut by_leader: BTreeMap<BrokerId, LedPartitions> = BTreeMap::new();
        for (target, indexes) in targets {
            let Some(topic) = target.in_hosted(hosted) else {
                continue;
            };
            for index in indexes {
                let partition = (topic.topic.id, *index);
                if let Some((broker, epoch)) = leader_of(&self.replicas, topic, *index)
                    && listed.insert(partition)
                {
                    by_leader
                        .entry(broker)
                        .or_default()
                        .push((partition, epoch));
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
    ) -> Vec<PartitionId> {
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

    pub(super) async fn handle_markers(&self, request: &MarkerRequest) -> Vec<PartitionId> {
        // Each request waits for one slot at a time, so a small transaction overtakes large ones.
        let turn = tokio::sync::Mutex::new(());
        let next_slot = async || {
            let _turn = turn.lock().await;
            self.marker_slots().acquire_owned().await.ok()
        };
        let hosted = self.replicas.hosted();
        let writes = request
            .partitions
            .iter()
            .map(async |((id, index), leader_epoch)| {
                let marker = request.marker;
                let topic = hosted.stored_topic(id)?;
                if self.awaits_check(topic.partition(*index)?, marker.producer.id) {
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
                    Ok(Ok(()) | Err(ErrorCode::InvalidProducerEpoch)) => Some((*id, *index)),
                    Ok(Err(_)) | Err(_) => None,
                }
            });
        join_all(writes).await.into_iter().flatten().collect()
    }

    /// Appends a marker to a partition that this broker leads, and waits until it is committed.
    /// `slot` is awaited just before the marker enters the raft worker's queue.
    pub async fn write_marker(
        &self,
        hosted: &HostedTopic,
        index: i32,
        marker: Marker,
        coordinator_epoch: i32,
        guard: TransactionGuard,
        slot: impl Future<Output = Option<OwnedSemaphorePermit>>,
    ) -> Result<(), ErrorCode> {
        // Only an empty partition can continue a log in the bucket, so the marker must wait for that.
        let handle = hosted
            .partition(index)
            .filter(|it| it.positions().is_serving_leader() && !hosted.topic.is_restoring(index))
            .ok_or(ErrorCode::NotLeaderOrFollower)?;

        let now_ms = clock::now_ms();
        let batch = marker.batch(coordinator_epoch, now_ms);
        let origin = AppendOrigin::TransactionMarkers {
            transaction_version: marker.protocol as u8,
        };

        let appended = if hosted.topic.name == OFFSETS_TOPIC {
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
