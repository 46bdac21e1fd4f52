//! Looks up the partitions of a fetch, and estimates the size of their records before any is read.

use super::PartitionKey;
use super::replica_selector::RackSelector;
use super::session::FetchTarget;
use crate::Broker;
use millrace_cluster::reconcile::HostedTopics;
use millrace_common::ids::Offset;
use millrace_limits::{Holder, MEDIUM_CLASS_BYTES};
use millrace_metadata::BrokerId;
use millrace_partition::{FetchIsolation, Positions, WaitError};
use millrace_remote::RemoteRead;
use millrace_serving::topics::{self, LocalReplica, batch_bytes_at};
use millrace_wire::ErrorCode;
use std::time::Duration;

/// Backoff after a wait ends because the replica is being removed. Lookups may still find it for a
/// short time.
const REMOVAL_BACKOFF: Duration = Duration::from_millis(10);

/// The request parameters that apply to all partitions.
#[derive(Clone, Copy, Debug)]
pub struct FetchLimits {
    pub max_bytes: u64,
    /// The offset up to which the client may read.
    pub mark: FetchIsolation,
    pub by_id: bool,
    /// Whether followers may serve the fetch.
    pub allow_follower: bool,
}

/// The state needed to look up the partitions of a fetch.
pub struct LookupEnv<'a> {
    pub broker: &'a Broker,
    pub hosting: &'a HostedTopics,
    /// The listener that the client connected to.
    pub listener: &'a str,
    pub selector: Option<&'a RackSelector>,
    /// The principal that is charged for downloads from the bucket.
    pub holder: &'a Holder,
}

impl LookupEnv<'_> {
    fn find(&self, target: &FetchTarget, limits: &FetchLimits) -> Result<LocalReplica, ErrorCode> {
        let key = &target.key;
        let topic = topics::find(self.hosting, &key.name, &key.id, limits.by_id)?;
        let epoch = target.partition.current_leader_epoch;
        if limits.allow_follower {
            let cluster = self.broker.replicas.cluster();
            topics::readable_replica(cluster, topic, key.partition, epoch)
        } else {
            topics::leader_replica(topic, key.partition, epoch)
        }
    }

    /// Returns the preferred read replica, if it is on another broker.
    fn preferred_replica(&self, replica: &LocalReplica, index: i32) -> Option<BrokerId> {
        let selector = self
            .selector
            .filter(|_| replica.positions.is_serving_leader())?;
        let index = usize::try_from(index).ok()?;
        let partition = replica.topic.topic.partitions.get(index)?;
        selector.preferred_replica(self.broker, self.listener, partition)
    }
}

/// A requested partition and its state at the time of the lookup.
pub struct PartitionLookup {
    pub(super) key: PartitionKey,
    pub(super) offset: Offset,
    pub(super) max_bytes: u64,
    pub(super) state: LookupState,
}

pub(super) enum LookupState {
    Failed(ErrorCode),
    /// The client's log diverges from this replica's at `end` (KIP-595).
    Diverges {
        replica: Box<LocalReplica>,
        epoch: i32,
        end: Offset,
    },
    Readable(Box<LocalReplica>),
    /// The offset is only in the bucket.
    Remote(Box<LocalReplica>, Box<RemoteRead>),
    /// The client should read from a follower in its rack.
    Redirected {
        replica: Box<LocalReplica>,
        preferred_replica: BrokerId,
    },
}

impl LookupState {
    fn resolve(
        env: &LookupEnv<'_>,
        replica: LocalReplica,
        target: &FetchTarget,
        offset: Offset,
    ) -> LookupState {
        match diverging(&replica, target.partition.last_fetched_epoch, offset) {
            Err(error) => return LookupState::Failed(error),
            Ok(Some((epoch, end))) => {
                return LookupState::Diverges {
                    replica: Box::new(replica),
                    epoch,
                    end,
                };
            }
            Ok(None) => {}
        }

        // Uncommitted offsets are in range, and the fetch waits for them. A follower also accepts
        // offsets beyond its log end, because the leader may have them.
        let is_beyond = replica.positions.is_serving_leader()
            && offset > replica.positions.log_end
            && !defers_fetch_beyond_end(&replica);
        if offset < replica.positions.log_start || is_beyond {
            return LookupState::Failed(ErrorCode::OffsetOutOfRange);
        }

        match env.preferred_replica(&replica, target.key.partition) {
            Some(preferred_replica) => LookupState::Redirected {
                replica: Box::new(replica),
                preferred_replica,
            },
            None if replica.positions.is_remote(offset) => {
                match env.broker.replica_access.remote_reader() {
                    Ok(reader) => {
                        let read = reader.read(&replica.handle, offset, env.holder);
                        LookupState::Remote(Box::new(replica), Box::new(read))
                    }
                    Err(error) => LookupState::Failed(error.code),
                }
            }
            None => {
                replica.handle.view().note_reader();
                LookupState::Readable(Box::new(replica))
            }
        }
    }
}

impl PartitionLookup {
    pub fn look_up(
        env: &LookupEnv<'_>,
        target: &FetchTarget,
        access: Result<(), ErrorCode>,
        limits: &FetchLimits,
    ) -> PartitionLookup {
        let requested = &target.partition;
        let offset = Offset(requested.fetch_offset);
        let state = match access.and_then(|()| env.find(target, limits)) {
            Err(error) => LookupState::Failed(error),
            Ok(replica) => LookupState::resolve(env, replica, target, offset),
        };
        PartitionLookup {
            key: target.key.clone(),
            offset,
            max_bytes: u64::try_from(requested.partition_max_bytes).unwrap_or(0),
            state,
        }
    }

    /// Returns whether the partition has a result that more records would not change. As in Kafka,
    /// an unknown or denied partition does not end the wait, because clients keep fetching it.
    pub fn must_respond(&self) -> bool {
        match &self.state {
            LookupState::Failed(
                ErrorCode::UnknownTopicId
                | ErrorCode::UnknownTopicOrPartition
                | ErrorCode::TopicAuthorizationFailed,
            ) => false,
            LookupState::Failed(_)
            | LookupState::Diverges { .. }
            | LookupState::Redirected { .. } => true,
            // A block is not held during a wait for `min_bytes`, because others need its memory.
            LookupState::Remote(..) => !self.is_downloading(),
            LookupState::Readable(_) => false,
        }
    }

    pub fn is_downloading(&self) -> bool {
        match &self.state {
            LookupState::Remote(_, read) => matches!(**read, RemoteRead::Pending(_)),
            _ => false,
        }
    }

    /// Returns a future that completes when the download that this partition needs has ended.
    pub fn wait_for_download(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        match &self.state {
            LookupState::Remote(_, read) => Some(read.clone().wait()),
            _ => None,
        }
    }

    /// Like [`Self::wait_for_download`], but only if an earlier download of the block expired
    /// before a client fetched it.
    pub fn wait_for_missed_block(
        &self,
        broker: &Broker,
    ) -> Option<impl Future<Output = ()> + Send + use<>> {
        let LookupState::Remote(replica, read) = &self.state else {
            return None;
        };
        let reader = broker.replica_access.remote_reader().ok()?;
        let is_missed = self.is_downloading() && reader.was_missed(&replica.handle, self.offset);
        is_missed.then(|| read.clone().wait())
    }

    /// Returns the size of the downloaded records that fit in `max_bytes`, or of the first batch.
    fn downloaded_bytes(&self, max_bytes: u64) -> Option<u64> {
        match &self.state {
            LookupState::Remote(_, read) => match &**read {
                RemoteRead::Ready(cached) => {
                    Some(cached.block.read(self.offset, max_bytes).0.len() as u64)
                }
                RemoteRead::Pending(_) | RemoteRead::Failed(_) => None,
            },
            _ => None,
        }
    }

    /// Returns whether every batch of the topic fits in a small response. The first batch is always
    /// sent, whatever its size.
    pub(super) fn has_small_batches(&self) -> bool {
        match &self.state {
            LookupState::Readable(replica) | LookupState::Remote(replica, _) => {
                replica.topic.config.max_message_bytes as usize <= MEDIUM_CLASS_BYTES
            }
            _ => true,
        }
    }

    pub fn is_readable(&self) -> bool {
        matches!(
            self.state,
            LookupState::Readable(_) | LookupState::Remote(..)
        )
    }

    pub(super) fn has_records(&self, limits: &FetchLimits) -> bool {
        matches!(&self.state, LookupState::Readable(replica) if replica.positions.at(limits.mark) > self.offset)
    }

    /// Estimates the readable bytes. An exact figure would require the read itself.
    fn readable_bytes(&self, limits: &FetchLimits) -> u64 {
        match &self.state {
            LookupState::Readable(replica) if self.has_records(limits) => {
                let limit = replica.positions.at(limits.mark);
                let max = self.max_bytes.max(1);
                replica
                    .handle
                    .bytes_between(self.offset, limit, max)
                    .clamp(1, max)
            }
            _ => self
                .downloaded_bytes(self.max_bytes)
                .map_or(0, |bytes| bytes.min(self.max_bytes.max(1))),
        }
    }

    /// Estimates the size of the next batch, if there is one.
    pub(super) fn next_batch_bytes(&self, limits: &FetchLimits) -> Option<u64> {
        match &self.state {
            LookupState::Readable(replica) if self.has_records(limits) => {
                Some(batch_bytes_at(replica, self.offset))
            }
            _ => self.downloaded_bytes(0),
        }
    }

    pub fn wait_past(
        &self,
        limits: &FetchLimits,
    ) -> Option<impl Future<Output = Result<Positions, WaitError>> + Send + use<>> {
        match &self.state {
            LookupState::Readable(replica) => {
                let handle = replica.handle.clone();
                let mark = limits.mark;
                let seen = replica.positions.at(mark).max(self.offset);
                Some(async move {
                    match handle.wait_past(mark, seen).await {
                        Ok(positions) => Ok(positions),
                        // An immediate retry could still find the replica and spin, starving the
                        // task that removes it.
                        Err(ended) => {
                            tokio::time::sleep(REMOVAL_BACKOFF).await;
                            Err(ended)
                        }
                    }
                })
            }
            _ => None,
        }
    }
}

/// Returns whether the replica is a mirror, whose consumers may have read further in its source.
fn defers_fetch_beyond_end(replica: &LocalReplica) -> bool {
    let mirror = replica.handle.view().mirror();
    mirror.is_some_and(|mirror| mirror.state.defers_fetch_beyond_end(replica.epoch()))
}

/// Returns the epoch and offset at which the client's log diverges from this one, if it sent its
/// last fetched epoch.
fn diverging(
    replica: &LocalReplica,
    last_fetched_epoch: i32,
    offset: Offset,
) -> Result<Option<(i32, Offset)>, ErrorCode> {
    if last_fetched_epoch < 0 {
        return Ok(None);
    }
    match replica.handle.view().end_offset_for(last_fetched_epoch) {
        Some((epoch, end)) if epoch < last_fetched_epoch || end < offset => Ok(Some((epoch, end))),
        Some(_) => Ok(None),
        // The epoch is not in this log, so the client must reset its position.
        None => Err(ErrorCode::OffsetOutOfRange),
    }
}

/// Estimates the readable bytes of all partitions. Stops counting once they exceed `enough`.
pub fn readable_bytes(partitions: &[PartitionLookup], limits: &FetchLimits, enough: u64) -> u64 {
    let mut bytes = 0;
    for partition in partitions {
        bytes += partition.readable_bytes(limits);
        if bytes > enough {
            break;
        }
    }
    bytes
}

/// Like [`readable_bytes`], and lowers the limit of each counted partition to its estimate, so that
/// the response stays within its reservation even if more records arrive before the read.
pub(super) fn limit_to_estimates(partitions: &mut [PartitionLookup], limits: &FetchLimits) -> u64 {
    let mut bytes = 0;
    for partition in partitions {
        let estimate = partition.readable_bytes(limits);
        partition.max_bytes = partition.max_bytes.min(estimate);
        bytes += estimate;
        if bytes > limits.max_bytes {
            break;
        }
    }
    bytes
}
