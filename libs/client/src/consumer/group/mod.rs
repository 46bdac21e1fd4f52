//! A consumer group member, using Kafka's classic protocol with the `range` assignor.
//!
//! - `join`: JoinGroup, assignment on the group leader, SyncGroup and fetching committed offsets.
//!   It runs as a separate task, so that a poll can return before the join completes.
//! - `heartbeat`: the task that sends heartbeats between rebalances, and signals a rebalance to the
//!   next poll through [`HeartbeatState`].
//! - `transactions`: the member's identity and offsets, for a transactional producer to commit.
//!
//! **Invariant:** auto-commit covers only records that were returned before the current poll or
//! skipped with [`GroupConsumer::seek`]. If auto-commit is enabled, positions are also committed
//! before partitions are revoked and on close.

mod config;
mod heartbeat;
mod join;
mod range;
#[cfg(test)]
mod tests;
mod transactions;

pub use config::GroupConfig;
pub use range::FirstMember;
pub use transactions::GroupMetadata;

use super::lookup::{FoundTopics, PendingLookup, TopicLookup};
use super::{
    Consumer, ConsumerConfig, ConsumerRecord, OffsetReset, StartPosition, TopicSubscription,
};
use crate::admin::CommittedOffset;
use crate::admin::group_offsets::{Committer, commit_offsets};
use crate::coordinator::CoordinatorConnection;
use crate::{Client, Error, TopicPartition};
use join::{JoinOutcome, JoinTask, partition_counts};
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::{debug, warn};

/// The longest that a poll blocks without checking the heartbeat state.
const HEARTBEAT_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a commit looks for the group's new coordinator. It allows for an election.
const COORDINATOR_MOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// Identifies this member in one generation of its group.
#[derive(Clone, Debug)]
pub(super) struct Membership {
    generation: i32,
    member_id: String,
    instance_id: Option<String>,
}

/// State shared between the heartbeat task and the consumer.
#[derive(Debug)]
pub(super) struct HeartbeatState {
    inner: Mutex<HeartbeatStateInner>,
}

#[derive(Debug)]
struct HeartbeatStateInner {
    polled_at: Instant,
    must_rejoin: bool,
    /// The coordinator has removed this member, so its partitions may already be reassigned.
    is_lost: bool,
    failure: Option<Error>,
}

impl HeartbeatState {
    fn new() -> HeartbeatState {
        HeartbeatState {
            inner: Mutex::new(HeartbeatStateInner {
                polled_at: Instant::now(),
                must_rejoin: false,
                is_lost: false,
                failure: None,
            }),
        }
    }

    fn polled_at(&self) -> Instant {
        self.inner.lock().polled_at
    }

    fn request_rejoin(&self) {
        self.inner.lock().must_rejoin = true;
    }

    fn mark_lost(&self) {
        let mut inner = self.inner.lock();
        inner.must_rejoin = true;
        inner.is_lost = true;
    }

    fn fail(&self, error: Error) {
        self.inner.lock().failure = Some(error);
    }
}

/// A consumer that shares the subscribed partitions with the other members of its group, and
/// resumes from the group's committed offsets. It joins and rejoins during [`GroupConsumer::poll`],
/// which must be called at least once in every `max.poll.interval.ms`.
#[derive(Debug)]
pub struct GroupConsumer {
    client: Client,
    consumer: Consumer,
    config: GroupConfig,
    reset: OffsetReset,
    subscription: Arc<TopicSubscription>,
    allow_auto_create: bool,
    exclude_internal: bool,
    coordinator: Arc<CoordinatorConnection>,
    heartbeat_state: Arc<HeartbeatState>,
    /// `Some` while this consumer is a member of the group.
    membership: Option<Membership>,
    /// The member ID from the previous generation, reused when rejoining.
    member_id: String,
    topics: BTreeSet<String>,
    assigned_partition_counts: Option<BTreeMap<String, i32>>,
    topics_checked_at: Option<Instant>,
    /// Its result also says whether the counts differ from `assigned_partition_counts`.
    topic_lookup: PendingLookup<(FoundTopics, bool)>,
    /// The join task, if one is running. A `JoinSet` aborts its tasks when dropped.
    joining: JoinSet<Result<JoinOutcome, Error>>,
    /// The heartbeat task, if one is running.
    heartbeats: JoinSet<()>,
    committed_at: Instant,
    joined_at: Option<Instant>,
    /// The last committed offsets, used to skip redundant commits.
    committed: BTreeMap<TopicPartition, i64>,
    /// Whether partitions with uncommitted offsets were revoked since the last join.
    has_dropped_offsets: bool,
    join_reason: &'static str,
}

impl GroupConsumer {
    pub fn new(
        client: Client,
        consumer: ConsumerConfig,
        config: GroupConfig,
        subscription: TopicSubscription,
    ) -> GroupConsumer {
        let coordinator = CoordinatorConnection::for_member(
            client.clone(),
            config.group.clone(),
            config.max_poll_interval,
        );
        GroupConsumer {
            reset: consumer.reset,
            allow_auto_create: consumer.allow_auto_create,
            exclude_internal: consumer.exclude_internal,
            consumer: Consumer::new(client.clone(), consumer),
            client,
            config,
            subscription: Arc::new(subscription),
            coordinator: Arc::new(coordinator),
            heartbeat_state: Arc::new(HeartbeatState::new()),
            membership: None,
            member_id: String::new(),
            topics: BTreeSet::new(),
            assigned_partition_counts: None,
            topics_checked_at: None,
            topic_lookup: PendingLookup::new(),
            joining: JoinSet::new(),
            heartbeats: JoinSet::new(),
            committed_at: Instant::now(),
            joined_at: None,
            committed: BTreeMap::new(),
            has_dropped_offsets: false,
            join_reason: "need to join the group",
        }
    }

    /// Applies `auto.offset.reset` only to partitions without a committed offset. An offset that is
    /// out of range then fails the poll.
    pub fn fail_if_out_of_range(&mut self) {
        self.consumer.config.reset = OffsetReset::None;
    }

    /// Returns whether this consumer is currently a group member, with or without partitions.
    pub fn is_member(&self) -> bool {
        self.membership.is_some()
    }

    /// Returns when this consumer last joined the group.
    pub fn joined_at(&self) -> Option<std::time::Instant> {
        self.joined_at.map(Instant::into_std)
    }

    /// Returns the partitions currently assigned to this member.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.consumer.positions().map(|(tp, _)| tp)
    }

    /// Sets the position of an assigned partition.
    pub fn seek(&mut self, partition: &TopicPartition, offset: i64) {
        self.consumer.seek(partition, offset);
    }

    /// Stops consuming a partition until the next rebalance, without committing its offset.
    pub fn unassign(&mut self, partition: &TopicPartition) {
        self.consumer.unassign(partition);
    }

    /// Consumes a partition again after [`GroupConsumer::unassign`]. The partition must belong to
    /// this member in the current generation.
    pub fn resume(&mut self, partition: &TopicPartition, offset: i64) {
        self.consumer.resume(partition, offset);
    }

    /// See [`Consumer::take_failed_partition`].
    pub fn take_failed_partition(&mut self) -> Option<TopicPartition> {
        self.consumer.take_failed_partition()
    }

    /// See [`Consumer::unread`].
    pub fn unread(&mut self, records: Vec<ConsumerRecord>) {
        self.consumer.unread(records);
    }

    /// See [`Consumer::release_buffer`].
    pub fn release_buffer(&mut self) {
        self.consumer.release_buffer();
    }

    /// Returns records from the assigned partitions, joining or rejoining the group as needed.
    ///
    /// Returns no records if `wait` elapses first. The wait for records is also capped at half a
    /// second, so that this member does not hold up a rebalance. Records returned by earlier polls
    /// count as processed and may be committed.
    pub async fn poll(&mut self, wait: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let deadline = Instant::now() + wait;
        if !self.poll_membership(wait).await? {
            return Ok(Vec::new());
        }
        if self.consumer.positions().next().is_none() {
            // No partitions are assigned. The next heartbeat may announce a rebalance.
            sleep_until(deadline.min(Instant::now() + HEARTBEAT_CHECK_INTERVAL)).await;
            return Ok(Vec::new());
        }
        let remaining = deadline.saturating_duration_since(Instant::now());
        self.consumer
            .poll(remaining.min(HEARTBEAT_CHECK_INTERVAL))
            .await
    }

    /// Joins or rejoins the group as [`GroupConsumer::poll`] does, but fetches nothing. Returns
    /// whether this member owns its [assignment](GroupConsumer::assignment), or `false` if `wait`
    /// elapses first.
    pub async fn poll_membership(&mut self, wait: Duration) -> Result<bool, Error> {
        let deadline = Instant::now() + wait;
        let failure = {
            let mut inner = self.heartbeat_state.inner.lock();
            inner.polled_at = Instant::now();
            inner.failure.clone()
        };
        if let Some(error) = failure {
            self.revoke_partitions();
            return Err(error);
        }

        match self.check_topics(deadline).await {
            Ok(()) => {}
            Err(error) if error.is_retriable() => {
                warn!("{error}; retrying");
                let pause = self.client.config().retry_backoff_max;
                sleep_until(deadline.min(Instant::now() + pause)).await;
            }
            Err(error) => return Err(error),
        }

        self.commit_if_due().await?;
        if self.heartbeat_state.inner.lock().must_rejoin {
            self.leave_generation().await;
        }
        Ok(self.membership.is_some() || self.join(deadline).await?)
    }

    /// Commits the offsets of all records that `poll` has returned.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.commit_offsets(&self.uncommitted_offsets()).await
    }

    fn uncommitted_offsets(&self) -> BTreeMap<TopicPartition, CommittedOffset> {
        let mut offsets = self.offsets_to_commit();
        offsets.retain(|tp, offset| self.committed.get(tp) != Some(&offset.offset));
        offsets
    }

    /// Commits the given offsets as a member of the current generation. Without offsets, does
    /// nothing.
    ///
    /// If the coordinator has moved or is unreachable, the commit is retried for ten seconds. The
    /// membership survives a move, so the caller need not notice it.
    pub async fn commit_offsets(
        &mut self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), Error> {
        self.send_commit(offsets, COORDINATOR_MOVE_TIMEOUT).await
    }

    /// Like [`GroupConsumer::commit_offsets`], but does not wait for a new coordinator. It suits a
    /// periodic commit, which must not stall the polls while the coordinator is down.
    pub async fn try_commit_offsets(
        &mut self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), Error> {
        self.send_commit(offsets, Duration::ZERO).await
    }

    /// Sends OffsetCommit, and repeats it during `retry_time` while the coordinator is unavailable.
    ///
    /// A failed connection is always retried once, within the same request timeout: a heartbeat may
    /// have just opened it with a token that has since been replaced.
    async fn send_commit(
        &mut self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
        retry_time: Duration,
    ) -> Result<(), Error> {
        if offsets.is_empty() {
            return Ok(());
        }
        let Some(membership) = self.membership.clone() else {
            return Err(Error::from_code(ErrorCode::UnknownMemberId, None));
        };

        let committer = Committer {
            generation: membership.generation,
            member_id: membership.member_id,
            instance_id: membership.instance_id,
        };
        let coordinator = &self.coordinator;
        let send = || async {
            let connection = coordinator.connection().await?;
            commit_offsets(&connection, coordinator.key(), &committer, offsets).await
        };
        let retry_until = Instant::now() + retry_time;
        let mut is_first = true;
        let attempt = || {
            let may_retry = std::mem::take(&mut is_first);
            async move {
                match send().await {
                    Err(error @ (Error::Connect { .. } | Error::Disconnected { .. }))
                        if may_retry =>
                    {
                        Err(error)
                    }
                    Err(error) if error.is_retriable() && Instant::now() < retry_until => {
                        Err(error)
                    }
                    result => Ok(result),
                }
            }
        };

        let limit = self.client.config().request_timeout;
        let result = coordinator.retry("OffsetCommit", limit, attempt).await;
        let results = match result.flatten() {
            Ok(results) => results,
            Err(error) => {
                coordinator.handle_error(&error).await;
                return Err(error);
            }
        };

        for (tp, result) in results {
            if let Err(error) = result {
                match error.code() {
                    Some(ErrorCode::RebalanceInProgress) => self.heartbeat_state.request_rejoin(),
                    Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration) => {
                        self.heartbeat_state.mark_lost();
                    }
                    Some(ErrorCode::FencedInstanceId) => self.heartbeat_state.fail(error.clone()),
                    _ => {}
                }
                return Err(error);
            }
            if let Some(committed) = offsets.get(&tp) {
                self.committed.insert(tp, committed.offset);
            }
        }
        Ok(())
    }

    /// Commits if auto-commit is enabled, and leaves the group. Takes at most one request timeout.
    ///
    /// Fails only if auto-commit is enabled and offsets remain uncommitted. If leaving fails, the
    /// coordinator removes this member when its session expires.
    pub async fn close(mut self) -> Result<(), Error> {
        let after = self.client.config().request_timeout;
        let deadline = Instant::now() + after;
        let timed_out = |operation: &str| {
            let operation = operation.to_owned();
            Err(Error::TimedOut { operation, after })
        };
        let committed = timeout_at(deadline, self.commit_on_close()).await;
        self.heartbeats.shutdown().await;
        // A join that has completed since the last poll needs a LeaveGroup too.
        if let Some(Ok(Ok(joined))) = self.joining.try_join_next() {
            self.membership = Some(joined.membership);
        }
        // A member that is still joining has no membership. Its JoinGroup may block the connection
        // for a long time, so it sends no LeaveGroup.
        self.joining.shutdown().await;
        if let Some(membership) = self.membership.take() {
            let leaving = heartbeat::leave(&self.coordinator, &membership, "consumer closed");
            let left = timeout_at(deadline, leaving).await;
            if let Err(error) = left.unwrap_or_else(|_| timed_out("LeaveGroup")) {
                warn!(
                    group = self.coordinator.key(),
                    "cannot leave the group: {error}"
                );
            }
        }
        committed.unwrap_or_else(|_| timed_out("OffsetCommit"))
    }

    /// Auto-commits, retrying while the coordinator is unavailable. The caller sets the timeout.
    async fn commit_on_close(&mut self) -> Result<(), Error> {
        if self.config.auto_commit.is_none() {
            return Ok(());
        }
        if self.heartbeat_state.inner.lock().is_lost {
            self.revoke_partitions();
        }
        if self.has_dropped_offsets {
            return Err(Error::Invalid(
                "this consumer has lost its partitions, so its last records will be read again"
                    .to_owned(),
            ));
        }
        for attempt in 0.. {
            match self.commit().await {
                Err(error)
                    if error.is_retriable()
                        && error.code() != Some(ErrorCode::RebalanceInProgress) =>
                {
                    sleep(self.client.config().backoff(attempt)).await;
                }
                result => return result,
            }
        }
        Ok(())
    }

    async fn commit_if_due(&mut self) -> Result<(), Error> {
        let Some(interval) = self.config.auto_commit else {
            return Ok(());
        };
        if self.membership.is_none() || self.committed_at.elapsed() < interval {
            return Ok(());
        }
        self.committed_at = Instant::now();
        self.auto_commit().await;
        Ok(())
    }

    /// Commits and only logs a failure. The offsets are then committed later or the records are
    /// consumed again, which preserves at-least-once delivery.
    async fn auto_commit(&mut self) {
        let offsets = self.uncommitted_offsets();
        if let Err(error) = self.try_commit_offsets(&offsets).await {
            warn!(
                group = self.coordinator.key(),
                "cannot commit offsets: {error}"
            );
        }
    }

    /// Revokes all partitions before rejoining, as the eager rebalance protocol requires.
    async fn leave_generation(&mut self) {
        let is_lost = self.heartbeat_state.inner.lock().is_lost;
        if self.config.auto_commit.is_some() && !is_lost {
            self.auto_commit().await;
        }
        self.heartbeats.abort_all();
        if let Some(membership) = self.membership.take() {
            self.member_id = if is_lost {
                String::new()
            } else {
                membership.member_id
            };
            self.join_reason = if is_lost {
                "the member was removed from the group"
            } else {
                "the coordinator started a rebalance"
            };
        }
        self.revoke_partitions();
    }

    fn revoke_partitions(&mut self) {
        self.has_dropped_offsets |= !self.uncommitted_offsets().is_empty();
        self.consumer.assign([]);
        self.committed.clear();
    }

    /// Starts or continues joining the group. Returns whether the member may fetch records.
    async fn join(&mut self, deadline: Instant) -> Result<bool, Error> {
        if self.topics.is_empty() && self.topics_checked_at.is_none() {
            return Ok(false);
        }
        if self.joining.is_empty() {
            self.heartbeats.shutdown().await;
            let joining = JoinTask {
                client: self.client.clone(),
                coordinator: Arc::clone(&self.coordinator),
                config: self.config.clone(),
                topics: self.topics.clone(),
                member_id: std::mem::take(&mut self.member_id),
                reason: self.join_reason,
            };
            self.joining.spawn(joining.run());
        }
        let joined = match timeout_at(deadline, self.joining.join_next()).await {
            Err(_) | Ok(None) => return Ok(false),
            Ok(Some(Ok(joined))) => joined?,
            Ok(Some(Err(error))) => {
                return Err(Error::Invalid(format!(
                    "the task joining the group failed: {error}"
                )));
            }
        };
        self.handle_joined(joined)?;
        // The membership may have ended between the join and this poll.
        let state = self.heartbeat_state.inner.lock();
        Ok(!state.is_lost && state.failure.is_none())
    }

    fn handle_joined(&mut self, joined: JoinOutcome) -> Result<(), Error> {
        debug!(
            group = self.coordinator.key(),
            generation = joined.membership.generation,
            partitions = joined.assignment.len(),
            "joined the group"
        );
        self.assign_at_committed(joined.assignment)?;
        self.has_dropped_offsets = false;
        self.assigned_partition_counts = joined.counts;
        // A pending lookup compares the counts of the previous generation.
        self.topic_lookup.cancel();
        self.committed_at = Instant::now();
        self.heartbeat_state = joined.heartbeat_state;
        self.heartbeat_state.inner.lock().polled_at = Instant::now();
        if joined.topics != self.topics {
            // The topics that match the subscription have changed during the join.
            self.heartbeat_state.request_rejoin();
        }
        self.heartbeats = joined.heartbeats;
        self.membership = Some(joined.membership);
        self.joined_at = Some(Instant::now());
        Ok(())
    }

    /// Consumes each partition from its committed offset, or else according to `auto.offset.reset`.
    fn assign_at_committed(
        &mut self,
        assignment: BTreeMap<TopicPartition, Option<CommittedOffset>>,
    ) -> Result<(), Error> {
        let mut starts = Vec::new();
        self.committed.clear();
        for (tp, committed) in assignment {
            let start = match (committed, self.reset) {
                (Some(committed), _) => {
                    self.committed.insert(tp.clone(), committed.offset);
                    StartPosition::Offset(committed.offset)
                }
                (None, OffsetReset::Earliest) => StartPosition::Earliest,
                (None, OffsetReset::Latest) => StartPosition::Latest,
                (None, OffsetReset::None) => {
                    return Err(Error::Invalid(format!(
                        "the group has no committed offset for {tp}, and auto.offset.reset=none"
                    )));
                }
            };
            starts.push((tp, start));
        }
        self.consumer.assign(starts);
        Ok(())
    }

    /// Refreshes the set of subscribed topics and, on the group leader, the partition counts of all
    /// members' topics. Triggers a rejoin if either has changed.
    async fn check_topics(&mut self, deadline: Instant) -> Result<(), Error> {
        let max_age = self.client.config().metadata_max_age;
        if self
            .topics_checked_at
            .is_some_and(|at| at.elapsed() < max_age)
        {
            return Ok(());
        }

        let start = || {
            let client = self.client.clone();
            let lookup = TopicLookup {
                client: client.clone(),
                subscription: Arc::clone(&self.subscription),
                assigned: BTreeSet::new(),
                allow_auto_create: self.allow_auto_create,
                exclude_internal: self.exclude_internal,
            };
            let assigned_counts = self.assigned_partition_counts.clone();
            async move {
                let found = lookup.run().await?;
                let Some(assigned_counts) = assigned_counts else {
                    return Ok((found, false));
                };
                let group_topics = assigned_counts.keys().chain(&found.subscribed);
                let group_topics = Vec::from_iter(group_topics.map(String::as_str));
                let counts = partition_counts(&client, &group_topics).await?;
                Ok((found, counts != assigned_counts))
            }
        };

        let Some(result) = self.topic_lookup.wait(deadline, start).await else {
            return Ok(());
        };
        let (found, have_counts_changed) = result?;
        if self.membership.is_some() && (have_counts_changed || found.subscribed != self.topics) {
            self.heartbeat_state.request_rejoin();
        }
        self.topics = found.subscribed;

        // If a topic is still being created, check again soon.
        let soon = self.client.config().retry_backoff_max;
        self.topics_checked_at = if found.missing.is_empty() {
            Some(found.found_at)
        } else {
            (Instant::now() + soon).checked_sub(max_age)
        };
        Ok(())
    }
}
