//! Loads a coordinator for each partition of an internal topic that this broker leads, and unloads
//! it when the leadership ends.

use super::coordinator::{Coordinator, CoordinatorParts, SharedTimer};
use super::log;
use super::machine::CoordinatorMachine;
use millrace_cluster::reconcile::{HostedTopic, Replicas};
use millrace_common::ids::Offset;
use millrace_common::ports::Term;
use millrace_group::placement::partition_of;
use millrace_partition::FetchIsolation;
use millrace_replica as replica;
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// How long a request waits for its coordinator to load before failing with
/// `COORDINATOR_LOAD_IN_PROGRESS`.
const LOAD_WAIT_TIMEOUT: Duration = Duration::from_millis(500);

/// Minimum time between two loads of the same partition after a failure.
const RELOAD_BACKOFF: Duration = Duration::from_secs(1);

/// Creates the empty state machine into which a partition is loaded.
type NewMachine<'a, M> = &'a (dyn Fn() -> M + Sync);

pub(crate) struct CoordinatorSlots<M> {
    replicas: Replicas,
    commit_timeout: Duration,
    pub timer: Arc<SharedTimer>,
    slots: Mutex<BTreeMap<i32, CoordinatorSlot<M>>>,
}

/// One partition's coordinator, which may still be loading.
struct CoordinatorSlot<M> {
    /// The topic ID. The topic can be deleted and recreated, which restarts its terms.
    topic: Uuid,
    term: Term,
    started_at: Instant,
    state: watch::Receiver<LoadState<M>>,
    /// Canceled when the slot is unloaded, whether or not loading has finished.
    unloaded: CancellationToken,
}

enum LoadState<M> {
    Loading,
    Ready(Arc<Coordinator<M>>),
    Failed,
}

impl<M: CoordinatorMachine> CoordinatorSlot<M> {
    /// Returns true if the slot must be reloaded, given the current topic ID and term.
    fn is_stale(&self, topic: Uuid, term: Term) -> bool {
        match &*self.state.borrow() {
            _ if self.topic != topic || self.term != term => true,
            LoadState::Loading => false,
            // A full disk rejects every append, so reload at most once per second.
            LoadState::Ready(coordinator) => coordinator.has_failed() && self.backoff_elapsed(),
            LoadState::Failed => self.backoff_elapsed(),
        }
    }

    fn backoff_elapsed(&self) -> bool {
        self.started_at.elapsed() >= RELOAD_BACKOFF
    }

    /// Cancels loading and fails all waiting requests, so that clients rediscover their
    /// coordinator.
    fn unload(&self) {
        self.unloaded.cancel();
        if let LoadState::Ready(coordinator) = &*self.state.borrow() {
            coordinator.resign();
        }
    }
}

impl<M: CoordinatorMachine> CoordinatorSlots<M> {
    pub fn new(replicas: Replicas, commit_timeout: Duration) -> CoordinatorSlots<M> {
        CoordinatorSlots {
            replicas,
            commit_timeout,
            timer: Arc::default(),
            slots: Mutex::default(),
        }
    }

    /// Returns the partition that stores a group or transactional ID.
    pub fn partition_for(&self, key: &str) -> Result<i32, ErrorCode> {
        let topic = self.topic().ok_or(ErrorCode::NotCoordinator)?;
        Ok(partition_of(key, topic.partitions.len()))
    }

    pub fn unload_all(&self) {
        for slot in std::mem::take(&mut *self.slots.lock()).values() {
            slot.unload();
        }
    }

    /// Returns the coordinators of all partitions that this broker leads.
    pub async fn all(&self, new: NewMachine<'_, M>) -> Result<Vec<Arc<Coordinator<M>>>, ErrorCode> {
        Ok(self.by_partition(new).await?.into_values().collect())
    }

    /// Like [`Self::all`], by the index of each coordinator's partition.
    pub async fn by_partition(
        &self,
        new: NewMachine<'_, M>,
    ) -> Result<BTreeMap<i32, Arc<Coordinator<M>>>, ErrorCode> {
        let Some(topic) = self.topic() else {
            return Ok(BTreeMap::new());
        };
        let mut all = BTreeMap::new();
        for partition in partitions(&topic) {
            match self.get(partition, new).await {
                Ok(coordinator) => {
                    all.insert(partition, coordinator);
                }
                Err(ErrorCode::NotCoordinator) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }

    pub fn topic(&self) -> Option<Arc<HostedTopic>> {
        self.replicas.hosted().topic(M::TOPIC).cloned()
    }

    /// Returns a partition's coordinator, and waits briefly if it is loading.
    pub async fn get(
        &self,
        partition: i32,
        new: NewMachine<'_, M>,
    ) -> Result<Arc<Coordinator<M>>, ErrorCode> {
        let topic = self.topic().ok_or(ErrorCode::NotCoordinator)?;
        let mut state = self
            .ensure_loading(&topic, partition, new)
            .ok_or(ErrorCode::NotCoordinator)?;
        let loaded = state.wait_for(|state| !matches!(state, LoadState::Loading));
        match tokio::time::timeout(LOAD_WAIT_TIMEOUT, loaded).await {
            Ok(Ok(state)) => match &*state {
                LoadState::Ready(coordinator) if !coordinator.has_failed() => {
                    Ok(coordinator.clone())
                }
                LoadState::Ready(_) | LoadState::Loading | LoadState::Failed => {
                    Err(ErrorCode::CoordinatorNotAvailable)
                }
            },
            Ok(Err(_)) => Err(ErrorCode::CoordinatorNotAvailable),
            Err(_) => Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }

    /// Starts loading a partition's coordinator unless it is already loaded or loading, and passes
    /// the current `min.insync.replicas` to a loaded one.
    ///
    /// Returns `None` if this broker does not lead the partition.
    fn ensure_loading(
        &self,
        topic: &Arc<HostedTopic>,
        partition: i32,
        new: NewMachine<'_, M>,
    ) -> Option<watch::Receiver<LoadState<M>>> {
        // The records of a restore are appended without a coordinator, which loads them afterward.
        let is_restoring = topic.topic.is_restoring(partition);
        let handle = topic.partition(partition).filter(|_| !is_restoring);
        let led = handle.and_then(|handle| {
            let positions = handle.positions();
            let is_led = positions.is_serving_leader() && !handle.is_offline();
            is_led.then_some((handle, positions))
        });

        let mut slots = self.slots.lock();
        let Some((handle, positions)) = led else {
            if let Some(slot) = slots.remove(&partition) {
                slot.unload();
            }
            return None;
        };

        if let Some(slot) = slots.get(&partition)
            && !slot.is_stale(topic.topic.id, positions.term)
        {
            // The topic is read again under the lock, so that an older value never replaces a
            // newer one.
            if let LoadState::Ready(coordinator) = &*slot.state.borrow()
                && let Some(latest) = self.topic()
            {
                coordinator.set_min_voters(latest.required_voters(partition));
            }
            return Some(slot.state.clone());
        }

        let (sender, state) = watch::channel(LoadState::Loading);
        let slot = CoordinatorSlot {
            topic: topic.topic.id,
            term: positions.term,
            started_at: Instant::now(),
            state: state.clone(),
            unloaded: CancellationToken::new(),
        };
        let unloaded = slot.unloaded.clone();
        if let Some(previous) = slots.insert(partition, slot) {
            previous.unload();
        }

        let loader = CoordinatorLoader {
            partition,
            handle: handle.clone(),
            term: positions.term,
            state_machine: new(),
            timer: self.timer.clone(),
            commit_timeout: self.commit_timeout,
            min_voters: topic.required_voters(partition),
        };
        tokio::spawn(async move {
            let loaded = unloaded
                .run_until_cancelled(loader.load())
                .await
                .flatten()
                .map(Arc::new);
            sender.send_replace(loaded.clone().map_or(LoadState::Failed, LoadState::Ready));
            if let Some(coordinator) = loaded {
                // Register the coordinator's next deadline with the shared timer.
                coordinator.tick();
                // If the slot was unloaded during loading, `unload` did not see this coordinator.
                if unloaded.is_cancelled() {
                    coordinator.resign();
                }
            }
        });
        Some(state)
    }

    /// Returns the coordinators that are loaded and have not failed.
    pub fn ready(&self) -> Vec<Arc<Coordinator<M>>> {
        let slots = self.slots.lock();
        slots
            .values()
            .filter_map(|slot| match &*slot.state.borrow() {
                LoadState::Ready(coordinator) if !coordinator.has_failed() => {
                    Some(coordinator.clone())
                }
                _ => None,
            })
            .collect()
    }

    /// Loads the partitions that this broker now leads and unloads those it no longer leads.
    pub fn refresh_leadership(&self, new: NewMachine<'_, M>) {
        let Some(topic) = self.topic() else {
            // The topic does not exist or was deleted.
            return self.unload_all();
        };
        // The topic may have been recreated with fewer partitions since the previous call.
        let removed = self.slots.lock().split_off(&partitions(&topic).end);
        for slot in removed.values() {
            slot.unload();
        }
        for partition in partitions(&topic) {
            self.ensure_loading(&topic, partition, new);
        }
    }
}

fn partitions(topic: &HostedTopic) -> std::ops::Range<i32> {
    0..i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

/// Loads one partition's coordinator from the log.
struct CoordinatorLoader<M> {
    partition: i32,
    handle: replica::PartitionHandle,
    term: Term,
    state_machine: M,
    timer: Arc<SharedTimer>,
    commit_timeout: Duration,
    min_voters: usize,
}

impl<M: CoordinatorMachine> CoordinatorLoader<M> {
    async fn load(self) -> Option<Coordinator<M>> {
        let started_at = Instant::now();
        // The raft worker may be proposing an append of the previous coordinator at this moment.
        let log_end = self.handle.positions_after_queued().await.ok()?.log_end;
        // A new leader has every acknowledged record, but may not yet know that they are committed.
        // Wait for the high watermark to reach the log end offset.
        while self.handle.positions().high_watermark < log_end {
            let last = Offset(log_end.0 - 1);
            let moved = self
                .handle
                .view()
                .wait_past(FetchIsolation::HighWatermark, last);
            if let Err(error) = moved.await {
                tracing::warn!(
                    topic = M::TOPIC,
                    partition = self.partition,
                    %error,
                    "failed to load a coordinator: the high watermark did not reach the log end"
                );
                return None;
            }
        }

        let mut state_machine = self.state_machine;
        let handle = self.handle.clone();
        let work = tokio::task::spawn_blocking(move || {
            log::load(&mut state_machine, &handle, log_end).map(|records| (state_machine, records))
        });
        let (mut state_machine, records) = match work.await {
            Ok(Ok(loaded)) => loaded,
            Ok(Err(error)) => {
                tracing::error!(
                    topic = M::TOPIC,
                    partition = self.partition,
                    %error,
                    "failed to load a coordinator"
                );
                return None;
            }
            Err(error) => {
                tracing::error!(
                    topic = M::TOPIC,
                    partition = self.partition,
                    %error,
                    "panic while loading a coordinator"
                );
                return None;
            }
        };
        if records > 0 {
            tracing::info!(
                topic = M::TOPIC,
                partition = self.partition,
                records,
                after = ?started_at.elapsed(),
                "loaded a coordinator"
            );
        }

        // A replica that was away while the leader compacted its log can lack a commit marker.
        // Abort markers are never removed, so a transaction that the partition has closed committed.
        let mut unmarked = state_machine.open_producers();
        if !unmarked.is_empty() {
            for (id, producer) in self.handle.producers().await.ok()? {
                if producer.transaction_start().is_some() || producer.last_offset() >= log_end {
                    unmarked.remove(&id);
                }
            }
        }
        for producer_id in unmarked {
            state_machine.replay_marker(producer_id, true);
        }

        state_machine.on_loaded(self.timer.now());
        Some(Coordinator::new(CoordinatorParts {
            handle: self.handle,
            term: self.term,
            state_machine,
            timer: self.timer,
            commit_timeout: self.commit_timeout,
            min_voters: self.min_voters,
        }))
    }
}

#[cfg(test)]
mod tests;
