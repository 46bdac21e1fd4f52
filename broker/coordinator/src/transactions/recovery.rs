//! Ends the transactions that a recovery has left open in the partitions which this broker leads.
//!
//! The check is due if the partition or `__transaction_state` has had an unclean election, or if
//! the metadata was rewound. The leader lists its open transactions, asks all coordinators for
//! their producers, and writes the markers that [`TransactionSummary::outcome`] calls for. It
//! stores nothing, so each new leader repeats the check.
//!
//! **Invariant:** until an open transaction has been checked, its producer gets no verification and
//! no coordinator's marker in that partition. It could otherwise take the outcome of a later one.

use super::rpc::Request;
use super::{
    POLL_INTERVAL, TRANSACTION_STATE_TOPIC, TransactionCoordinator, TransactionCoordinators,
};
use crate::peers::{RPC_TIMEOUT, leader_of};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use millrace_cluster::reconcile::{HostedTopic, HostedTopics};
use millrace_common::ports::{Index, RaftGroupId, Term};
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use millrace_partition::{OpenTransaction, TransactionGuard};
use millrace_process::clock;
use millrace_replica::PartitionHandle;
use millrace_transaction::{
    Marker, Outcome, ProducerEpoch, Protocol, Step, TransactionStateMachine, TransactionSummary,
    UnmarkedTransaction,
};
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A producer that was verified before its coordinator's election may still open a transaction
/// afterward. The check is therefore repeated at this interval, for as long as a transaction may
/// last.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
const RECHECK_PERIOD_MS: i64 = 15 * 60 * 1_000;

const MAX_CONCURRENT_MARKERS: usize = 64;

/// The latest check of each partition that this broker leads.
pub(super) type Checks = Mutex<HashMap<RaftGroupId, Check>>;

pub(super) struct Check {
    cause: CheckCause,
    listed_at: Instant,
    unresolved: Vec<OpenTransaction>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct CheckCause {
    /// The leader's term.
    term: Term,
    /// The metadata version of the latest recovery that affects the partition.
    version: Index,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct FindProducersRequest {
    producer_ids: BTreeSet<i64>,
    /// A coordinator answers only once it has acted on the elections up to this version.
    metadata_version: Index,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct FoundProducers {
    /// The partitions of `__transaction_state` that were searched.
    searched: BTreeSet<i32>,
    summaries: Vec<TransactionSummary>,
}

/// A local replica that has to be checked whenever it leads.
struct WatchedPartition {
    topic: Arc<HostedTopic>,
    index: i32,
    handle: PartitionHandle,
}

/// Returns the version of the latest recovery that may have lost a coordinator's decisions, or 0.
fn coordinators_recovered_at(image: &MetadataImage) -> Index {
    let topic = image.topic(TRANSACTION_STATE_TOPIC);
    let partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
    partitions
        .map(elected_at)
        .fold(image.last_rewind.index, Index::max)
}

fn elected_at(partition: &Partition) -> Index {
    partition
        .last_loss()
        .map_or(Index::ZERO, |loss| loss.version)
}

fn has_recent_coordinator_loss(image: &MetadataImage) -> bool {
    let topic = image.topic(TRANSACTION_STATE_TOPIC);
    let partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
    let mut losses = partitions.filter_map(Partition::last_loss);
    losses.any(|loss| clock::now_ms() - loss.at_ms < RECHECK_PERIOD_MS)
}

/// Returns the reason why a leader must check its open transactions, if there is one.
fn check_cause(
    image: &MetadataImage,
    handle: &PartitionHandle,
    coordinators: Index,
) -> Option<CheckCause> {
    let version = elected_at(image.partition_of(handle.group())?).max(coordinators);
    let term = handle.positions().term;
    (version > 0).then_some(CheckCause { term, version })
}

/// Lets a coordinator act on the elections in `image`. Returns the IDs that it aborts.
pub fn observe_metadata(
    transactions: &mut TransactionStateMachine,
    step: &mut Step,
    image: &MetadataImage,
    own_group: RaftGroupId,
) -> Vec<millrace_transaction::Name> {
    if transactions.metadata_version() >= image.version.0 {
        return Vec::new();
    }

    let log_elected_at = image
        .partition_of(own_group)
        .map_or(Index::ZERO, elected_at);
    let has_loss_after = |topic: &str, index: i32, version| {
        let partition = image
            .topic(topic)
            .and_then(|topic| topic.partitions.get(index as usize));
        partition.is_some_and(|partition| partition.has_loss_after(Index(version)))
    };
    transactions.observe_metadata(step, image.version.0, log_elected_at.0, has_loss_after)
}

impl TransactionCoordinators {
    /// Returns true if the producer may have an open transaction in this local partition that has
    /// not been checked yet.
    pub(super) fn awaits_check(&self, handle: &PartitionHandle, producer_id: i64) -> bool {
        let image = self.metadata.image();
        let Some(cause) = check_cause(&image, handle, coordinators_recovered_at(&image)) else {
            return false;
        };

        let checks = self.checks.lock();
        match checks
            .get(&handle.group())
            .filter(|check| check.cause == cause)
        {
            Some(check) => check
                .unresolved
                .iter()
                .any(|open| open.producer_id == producer_id),
            None => may_have_open_transactions(handle),
        }
    }

    pub(super) async fn run_checks(self: Arc<Self>) {
        let mut hosted = Arc::default();
        let mut watched = Vec::new();
        loop {
            let image = self.metadata.image();
            let current = self.replicas.hosted();
            if !Arc::ptr_eq(&hosted, &current) {
                watched = watched_partitions(&image, &current);
                hosted = current;
            }

            let unresolved = self.list_open_transactions(&image, &watched).await;
            if !unresolved.is_empty() {
                self.resolve_all(&image, unresolved).await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts the checks that are due, and returns all transactions that are not resolved yet.
    async fn list_open_transactions<'a>(
        &self,
        image: &MetadataImage,
        watched: &'a [WatchedPartition],
    ) -> Vec<(&'a WatchedPartition, OpenTransaction)> {
        let coordinators = coordinators_recovered_at(image);
        let repeats = has_recent_coordinator_loss(image);
        let mut led = BTreeSet::new();
        let mut unresolved = Vec::new();
        for partition in watched {
            let handle = &partition.handle;
            let cause = check_cause(image, handle, coordinators);
            let Some(cause) = cause.filter(|_| handle.positions().is_serving_leader()) else {
                continue;
            };
            led.insert(handle.group());

            let is_current = self
                .checks
                .lock()
                .get(&handle.group())
                .is_some_and(|check| {
                    check.cause == cause
                        && !(repeats && check.listed_at.elapsed() >= RECHECK_INTERVAL)
                });
            if !is_current && let Some(open) = open_transactions(handle).await {
                let check = Check {
                    cause,
                    listed_at: Instant::now(),
                    unresolved: open,
                };
                self.checks.lock().insert(handle.group(), check);
            }

            if let Some(check) = self
                .checks
                .lock()
                .get(&handle.group())
                .filter(|check| check.cause == cause)
            {
                unresolved.extend(check.unresolved.iter().map(|open| (partition, *open)));
            }
        }

        self.checks.lock().retain(|group, _| led.contains(group));
        unresolved
    }

    async fn resolve_all(
        self: &Arc<Self>,
        image: &MetadataImage,
        unresolved: Vec<(&WatchedPartition, OpenTransaction)>,
    ) {
        // Without the topic, its strays may still be adopted, or a producer will create it.
        let Some(state_topic) = self
            .replicas
            .hosted()
            .topic(TRANSACTION_STATE_TOPIC)
            .cloned()
        else {
            return;
        };
        let request = FindProducersRequest {
            producer_ids: unresolved
                .iter()
                .map(|(_, open)| open.producer_id)
                .collect(),
            metadata_version: image.version,
        };
        let found = self.find_producers(&state_topic, request).await;
        let has_searched_all = found.searched.len() == state_topic.partitions.len();
        let summaries = HashMap::<i64, _>::from_iter(
            found
                .summaries
                .iter()
                .map(|summary| (summary.producer.id, summary)),
        );

        let mut resolutions = Vec::new();
        for (partition, open) in unresolved {
            let summary = summaries.get(&open.producer_id).copied();
            if summary.is_some() || has_searched_all {
                resolutions.push(self.resolve(image, partition, open, summary));
            }
        }
        let resolved =
            futures_util::stream::iter(resolutions).buffer_unordered(MAX_CONCURRENT_MARKERS);
        resolved.collect::<()>().await;
    }

    /// Writes the marker of one open transaction, unless its coordinator will.
    async fn resolve(
        &self,
        image: &MetadataImage,
        partition: &WatchedPartition,
        open: OpenTransaction,
        summary: Option<&TransactionSummary>,
    ) {
        let group = partition.handle.group();
        let assignment = image.partition_of(group);
        let loss = assignment.and_then(Partition::last_loss);
        let inherited_from =
            loss.filter(|loss| loss.end_offset.is_some_and(|end| open.first_offset < end));
        let topic = &partition.topic.topic;
        let listed_name = summary.and_then(|summary| summary.name_of(&topic.id));
        let unmarked = UnmarkedTransaction {
            topic: listed_name.unwrap_or(&topic.name),
            partition: partition.index,
            epoch: open.epoch,
            last_marker_ms: open.last_marker_ms,
            elected_at: inherited_from.map(|loss| loss.version.0),
            may_be_renamed: assignment.is_some_and(Partition::has_adopted_stray),
        };

        let outcome = summary.map_or(Outcome::AbortWithoutProof, |summary| {
            summary.outcome(&unmarked)
        });
        if outcome == Outcome::Undecided {
            return;
        }

        if outcome != Outcome::Pending {
            let written = self.end_open_transaction(partition, open, outcome);
            match timeout(RPC_TIMEOUT, written).await {
                Ok(Ok(())) => tracing::warn!(
                    topic = unmarked.topic,
                    partition = unmarked.partition,
                    transactional_id = summary.map(|summary| &*summary.id),
                    producer_id = open.producer_id,
                    first_offset = open.first_offset,
                    ?outcome,
                    "ended a transaction that a recovery had left open; it may be partial"
                ),
                // It has ended in the meantime.
                Ok(Err(ErrorCode::InvalidProducerEpoch)) => {}
                Ok(Err(_)) | Err(_) => return,
            }
        }

        if let Some(check) = self.checks.lock().get_mut(&group) {
            check.unresolved.retain(|other| *other != open);
        }
    }

    async fn end_open_transaction(
        &self,
        partition: &WatchedPartition,
        open: OpenTransaction,
        outcome: Outcome,
    ) -> Result<(), ErrorCode> {
        // The marker changes no epoch. The previous marker's timestamp keeps it from passing for a
        // later decision of the coordinator.
        let marker = Marker {
            producer: ProducerEpoch {
                id: open.producer_id,
                epoch: open.epoch,
            },
            is_commit: outcome == Outcome::Commit,
            protocol: Protocol::V1,
            prepared_at: None,
            decided_ms: Some(open.last_marker_ms).filter(|ms| *ms >= 0),
        };
        let guard = TransactionGuard::OpenTransaction {
            first_offset: open.first_offset,
        };
        let coordinator_epoch = open.coordinator_epoch.max(0);
        self.write_marker(
            &partition.topic,
            partition.index,
            marker,
            coordinator_epoch,
            guard,
            async { None },
        )
        .await
    }

    /// Asks the leaders of all partitions of `__transaction_state`.
    async fn find_producers(
        self: &Arc<Self>,
        state_topic: &HostedTopic,
        request: FindProducersRequest,
    ) -> FoundProducers {
        let brokers: BTreeSet<BrokerId> = (0..)
            .take(state_topic.partitions.len())
            .filter_map(|index| Some(leader_of(&self.replicas, state_topic, index)?.0))
            .collect();
        let mut requests = Vec::new();
        for broker in brokers {
            requests.push(self.find_producers_on(broker, request.clone()));
        }

        let mut all = FoundProducers::default();
        for found in join_all(requests).await.into_iter().flatten() {
            all.searched.extend(found.searched);
            all.summaries.extend(found.summaries);
        }
        all
    }

    async fn find_producers_on(
        self: &Arc<Self>,
        broker: BrokerId,
        request: FindProducersRequest,
    ) -> Option<FoundProducers> {
        if broker == self.replicas.cluster().me() {
            return Some(self.handle_find_producers(&request).await);
        }
        self.call(broker, Request::FindProducers(request)).await
    }

    pub(super) async fn handle_find_producers(
        self: &Arc<Self>,
        request: &FindProducersRequest,
    ) -> FoundProducers {
        let mut found = FoundProducers::default();
        if self.metadata.image().version < request.metadata_version {
            return found;
        }

        let coordinators = self
            .slots
            .by_partition(&TransactionStateMachine::default)
            .await;
        let mut searches = Vec::new();
        for (index, coordinator) in coordinators.unwrap_or_default() {
            searches.push(async move {
                let search = timeout(RPC_TIMEOUT / 2, self.search(&coordinator, request));
                Some((index, search.await.ok()?.ok()?))
            });
        }
        for (index, summaries) in join_all(searches).await.into_iter().flatten() {
            found.searched.insert(index);
            found.summaries.extend(summaries);
        }
        found
    }

    async fn search(
        self: &Arc<Self>,
        coordinator: &Arc<TransactionCoordinator>,
        request: &FindProducersRequest,
    ) -> Result<Vec<TransactionSummary>, ErrorCode> {
        let (summaries, barrier, _) = self.submit(coordinator, |transactions, _| {
            transactions
                .summaries(|transaction| request.producer_ids.contains(&transaction.producer.id))
        });
        coordinator.wait_committed(barrier).await?;
        coordinator.confirm_leadership().await?;
        Ok(summaries)
    }
}

fn watched_partitions(image: &MetadataImage, hosted: &HostedTopics) -> Vec<WatchedPartition> {
    let coordinators = coordinators_recovered_at(image);
    let mut watched = Vec::new();
    for topic in hosted.stored() {
        for (index, handle) in (0..).zip(&topic.partitions) {
            if let Some(handle) = handle
                && check_cause(image, handle, coordinators).is_some()
            {
                watched.push(WatchedPartition {
                    topic: topic.clone(),
                    index,
                    handle: handle.clone(),
                });
            }
        }
    }
    watched
}

/// A new leader knows its open transactions only once it serves.
fn may_have_open_transactions(handle: &PartitionHandle) -> bool {
    let positions = handle.positions();
    !positions.is_serving_leader() || positions.last_stable < positions.high_watermark
}

async fn open_transactions(handle: &PartitionHandle) -> Option<Vec<OpenTransaction>> {
    if !may_have_open_transactions(handle) {
        return Some(Vec::new());
    }
    timeout(RPC_TIMEOUT, handle.open_transactions())
        .await
        .ok()?
        .ok()
}
