//! A simulated broker. Its disk and column families survive restarts. Its log directory, raft
//! worker and the queues between them exist only while it is running.

use crate::plan::{InjectedBug, Plan};
use crate::state_machine::{Observations, ObservedStateMachine, State};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::{
    GroupWrite, Index, LogStore, PeerId, RaftGroupId, StateMachine as _, Transport,
};
use millrace_metadata as metadata;
use millrace_partition::{Partition, PartitionView, Positions, TopicConfig};
use millrace_raft::{GroupConfig, RaftRole, RaftSettings, Worker};
use millrace_storage::Error;
use millrace_storage::aborted;
use millrace_storage::column_families;
use millrace_storage::column_families::fake::FakeColumnFamilies;
use millrace_storage::disk::{FakeDisk, UnsyncedWrites};
use millrace_storage::group_log::GroupLog;
use millrace_storage::log;
use millrace_storage::log_dir::LogDir;
use millrace_storage::read::{self, ReadRange};
use millrace_storage::seal::Checkpoint;
use raft::eraftpb::Message;
use rand::RngExt;
use rand::rngs::SmallRng;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

pub struct WriteBatch {
    pub token: u64,
    pub writes: Vec<(RaftGroupId, GroupWrite)>,
}

type WriteQueue = Rc<RefCell<VecDeque<WriteBatch>>>;
type OutgoingMessages = Rc<RefCell<Vec<(RaftGroupId, Message)>>>;
/// The replicas on brokers that this broker considers alive.
type VisiblePeers = Rc<RefCell<BTreeSet<(RaftGroupId, PeerId)>>>;

/// The log as seen by the raft worker. Batches wait in the queue until they are written to disk.
pub struct SimLog {
    queue: WriteQueue,
    forgets_votes: bool,
}

impl LogStore for SimLog {
    type Log = GroupLog;

    fn submit(&mut self, token: u64, mut writes: Vec<(RaftGroupId, GroupWrite)>) {
        if self.forgets_votes {
            for state in writes
                .iter_mut()
                .filter_map(|(_, write)| write.hard_state.as_mut())
            {
                state.vote = 0;
            }
        }
        self.queue
            .borrow_mut()
            .push_back(WriteBatch { token, writes });
    }
}

pub struct Outbox(OutgoingMessages, VisiblePeers);

impl Transport for Outbox {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        let messages = messages.into_iter().map(|message| (group, message));
        self.0.borrow_mut().extend(messages);
    }

    fn is_up(&self, group: RaftGroupId, peer: PeerId) -> bool {
        self.1.borrow().contains(&(group, peer))
    }
}

pub struct RunningBroker {
    pub log_dir: Arc<LogDir>,
    pub worker: Worker<SimLog, ObservedStateMachine, Outbox>,
    pub queue: WriteQueue,
    /// Batches that have been appended but not yet synced.
    pub written: Vec<WriteBatch>,
    pub outgoing: OutgoingMessages,
    pub visible_peers: VisiblePeers,
    pub tap: Observations,
    /// Each replica's positions at the previous check.
    pub positions: BTreeMap<RaftGroupId, Positions>,
    /// Set when any replica goes offline.
    has_faults: Rc<Cell<bool>>,
}

pub struct Broker {
    pub disk: FakeDisk,
    pub column_families: FakeColumnFamilies,
    /// The number of times the broker has been started. Identifies its current process.
    pub incarnation: u64,
    /// The peer ID of each group's replica on this broker.
    pub local_replicas: BTreeMap<RaftGroupId, PeerId>,
    pub running: Option<RunningBroker>,
    /// The operation counts of the disk and the column families after which every operation fails.
    pub fail_after_ops: Option<(u64, u64)>,
    /// Whether its log or sealed data has been corrupted.
    pub is_corrupted: bool,
    /// The segments of its log in which a bit has been flipped.
    pub corrupt_segments: Vec<u64>,
    /// Whether syncs of its log fail.
    pub fails_syncs: bool,
    /// Whether its disk is full or nearly full.
    pub is_full: bool,
    /// The step until which the process is paused. The process is unaware of the pause.
    pub paused_until: usize,
    /// The step until which its disk stalls, neither completing nor failing writes.
    pub stalled_until: usize,
    /// How far its clock is ahead of the clients' clock.
    pub skew_ms: i64,
}

/// The reason a broker failed to start.
pub enum OpenError {
    LogDir(Error),
    Group(String),
}

impl Broker {
    pub fn new() -> Broker {
        Broker {
            disk: FakeDisk::new(),
            column_families: FakeColumnFamilies::new(),
            incarnation: 0,
            local_replicas: BTreeMap::new(),
            running: None,
            fail_after_ops: None,
            is_corrupted: false,
            corrupt_segments: Vec::new(),
            fails_syncs: false,
            is_full: false,
            paused_until: 0,
            stalled_until: 0,
            skew_ms: 0,
        }
    }

    /// Replaces the volume with an empty one.
    pub fn lose_volume(&mut self) {
        let incarnation = self.incarnation;
        *self = Broker::new();
        self.incarnation = incarnation;
    }

    /// Simulates a power loss or a process kill. Whether unsynced data survives is random.
    pub fn crash(&mut self, rng: &mut SmallRng) {
        self.running = None;
        let mode = rng.random_range(0..5);
        let mut pick = |below: usize| rng.random_range(0..below);
        self.disk = match mode {
            0 => self.disk.kill(),
            1 => self.disk.crash(UnsyncedWrites::Lost),
            2 => self.disk.crash(UnsyncedWrites::Kept),
            _ => self.disk.crash(UnsyncedWrites::Torn(&mut pick)),
        };
        // Clear the injected failures, which the disk retains after a process kill.
        self.disk.fail_after_ops(u64::MAX);
        self.disk.fail_syncs(false);
        self.column_families = self.column_families.crash(&mut pick);
        self.fail_after_ops = None;
        self.fails_syncs = false;
    }

    pub fn open(
        &mut self,
        plan: &Plan,
        configs: &BTreeMap<RaftGroupId, TopicConfig>,
        seed: u64,
    ) -> Result<(), OpenError> {
        self.incarnation += 1;
        let log_dir = LogDir::open(
            Arc::new(self.disk.clone()),
            Arc::new(self.column_families.clone()),
            plan.log_dir.clone(),
            self.incarnation,
        )
        .map_err(OpenError::LogDir)?;
        if let Some((group, error)) = log_dir.groups.corrupt().first_key_value() {
            return Err(OpenError::Group(format!(
                "group {group} is corrupt: {error}"
            )));
        }

        let queue = WriteQueue::default();
        let outgoing = OutgoingMessages::default();
        let visible_peers = VisiblePeers::default();
        let log = SimLog {
            queue: queue.clone(),
            forgets_votes: plan.has_bug(InjectedBug::ForgottenVote),
        };
        let settings = RaftSettings {
            max_batches_in_flight: plan.batches_in_flight,
            max_small_batches_in_flight: plan.small_batches_in_flight,
            quiesce_after_ticks: plan.quiet_ticks,
            wake_ups_per_tick: plan.wake_ups_per_tick,
            wake_up_interval_ticks: 40,
            max_groups_per_tick: plan.worker_limit,
            max_elections: plan.worker_limit,
            max_append_bytes: plan.append_bytes,
            max_apply_bytes: plan.append_bytes.max(2000),
            ..RaftSettings::default()
        };
        let has_faults = Rc::new(Cell::new(false));
        let fault_flag = has_faults.clone();
        let running = RunningBroker {
            log_dir: Arc::new(log_dir),
            worker: Worker::new(
                settings,
                log,
                Outbox(outgoing.clone(), visible_peers.clone()),
            )
            .on_fault(move |_, _| fault_flag.set(true)),
            queue,
            written: Vec::new(),
            outgoing,
            visible_peers,
            tap: Observations::default(),
            positions: BTreeMap::new(),
            has_faults,
        };
        self.running = Some(running);

        let stored_groups: BTreeSet<RaftGroupId> =
            self.running().log_dir.groups.ids().into_iter().collect();

        // These groups were partly created or deleted when the broker crashed, so no other
        // component knows about them.
        for group in stored_groups
            .iter()
            .filter(|group| !self.local_replicas.contains_key(group))
        {
            let deleted = self.running().log_dir.delete(*group);
            deleted.map_err(OpenError::LogDir)?;
        }

        for (group, peer) in self.local_replicas.clone() {
            if !stored_groups.contains(&group) {
                return Err(OpenError::Group(format!("group {group} is missing")));
            }
            self.add(group, peer, &configs[&group], seed)?;
        }
        Ok(())
    }

    /// Adds a replica that exists in the log directory to the raft worker.
    pub fn add(
        &mut self,
        group: RaftGroupId,
        peer: PeerId,
        config: &TopicConfig,
        seed: u64,
    ) -> Result<(), OpenError> {
        let running = self.running.as_mut().expect("the broker is running");
        let (start, base) = running
            .log_dir
            .start_state_and_base(group)
            .map_err(OpenError::LogDir)?;
        let max_entry_bytes = running.log_dir.log.max_entry_bytes();
        let fail = |error: String| OpenError::Group(format!("group {group}: {error}"));

        let row = &start.state_machine;
        let config = config.clone();
        let state = match (group, row.is_empty()) {
            (metadata::GROUP, true) => State::Metadata(metadata::MetadataStateMachine::new()),
            (metadata::GROUP, false) => metadata::MetadataStateMachine::from_snapshot_row(row)
                .map(State::Metadata)
                .map_err(|error| fail(error.to_string()))?,
            (_, true) => State::Partition(Partition::new(config, max_entry_bytes)),
            (_, false) => Partition::from_checkpoint(config, max_entry_bytes, row, &base)
                .map(State::Partition)
                .map_err(|error| fail(error.to_string()))?,
        };

        let machine = ObservedStateMachine {
            state,
            group,
            peer,
            observations: running.tap.clone(),
        };
        let config = GroupConfig {
            group,
            peer,
            applied: start.applied,
            membership_index: start.applied,
            seed,
        };
        running
            .worker
            .add(&config, start.log, machine)
            .map_err(|error| fail(error.to_string()))
    }

    pub fn running(&self) -> &RunningBroker {
        self.running.as_ref().expect("the broker is running")
    }

    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }
}

impl RunningBroker {
    /// Writes up to `max_batches` queued batches to disk, oldest first, without syncing. If the
    /// disk is full, they stay queued, as in the real log thread.
    pub fn write(&mut self, max_batches: usize) -> Result<Vec<u64>, Error> {
        let count = max_batches.min(self.queue.borrow().len());
        let batches: Vec<WriteBatch> = self.queue.borrow_mut().drain(..count).collect();
        let writes: Vec<_> = batches
            .iter()
            .flat_map(|batch| batch.writes.clone())
            .collect();
        let tokens = batches.iter().map(|batch| batch.token).collect();
        let appended = self.log_dir.append(&writes);
        self.log_dir.space.refresh();
        if appended.is_ok() {
            self.written.extend(batches);
            return Ok(tokens);
        }
        let mut queue = self.queue.borrow_mut();
        for batch in batches.into_iter().rev() {
            queue.push_front(batch);
        }
        match appended {
            Err(
                Error::Log(log::Error::Full { .. })
                | Error::ColumnFamilies(column_families::Error::Full { .. }),
            ) => Ok(Vec::new()),
            appended => appended.map(|()| tokens),
        }
    }

    /// Fails all pending batches, as the log thread does after a log failure. None of them can
    /// become durable.
    pub fn fail_all(&mut self, error: &Error) {
        let queued: Vec<WriteBatch> = self.queue.borrow_mut().drain(..).collect();
        for batch in std::mem::take(&mut self.written).into_iter().chain(queued) {
            self.worker.persisted(batch.token, Err(error.clone()));
        }
    }

    /// Syncs all written batches and notifies the raft worker.
    pub fn sync(&mut self, already_acknowledged: bool, ignore_failure: bool) -> Result<(), Error> {
        let synced = self.log_dir.log.sync();
        if !ignore_failure {
            synced?;
        }
        for batch in std::mem::take(&mut self.written) {
            self.log_dir.cache_entries(&batch.writes);
            if !already_acknowledged {
                self.worker.persisted(batch.token, Ok::<(), Error>(()));
            }
        }
        Ok(())
    }

    pub fn view(&self, group: RaftGroupId) -> Option<PartitionView> {
        Some(self.worker.machine(group)?.partition()?.view())
    }

    pub fn positions(&self, group: RaftGroupId) -> Option<Positions> {
        let machine = self.worker.machine(group)?;
        Some(machine.partition()?.view().positions())
    }

    /// Returns the first fault of any replica.
    pub fn fault(&self) -> Option<String> {
        if let Some(fault) = self.worker.fault() {
            return Some(fault.to_string());
        }
        if !self.has_faults.get() {
            return None;
        }
        self.worker
            .groups()
            .find_map(|group| match self.worker.status(group)?.role {
                RaftRole::Offline(fault) => Some(format!("group {group}: {fault}")),
                _ => None,
            })
    }

    /// Returns the applied index and the complete state as of that index.
    pub fn snapshot(&mut self, group: RaftGroupId) -> Option<(Index, bytes::Bytes)> {
        let applied = self.worker.status(group)?.applied;
        Some((applied, self.worker.machine_mut(group)?.snapshot().ok()?))
    }

    pub fn checkpoint(
        &mut self,
        group: RaftGroupId,
        overstate_applied: bool,
    ) -> Option<Checkpoint> {
        let status = self.worker.status(group)?;
        let base_end = self.log_dir.groups.base_end(group);
        let (machine, base) = self.worker.machine_mut(group)?.checkpoint(base_end)?;
        let partition = self.worker.machine(group)?.partition();
        let extra = u64::from(overstate_applied && status.last_index > status.applied);
        Some(Checkpoint {
            group,
            applied: status.applied + extra,
            conf_state: status.membership.into(),
            state_machine: machine,
            base,
            aborted: partition.map_or(Vec::new(), |it| it.recent_aborted().to_vec()),
        })
    }

    /// Returns the aborted transactions with records in `from..to`, from memory and from disk.
    pub fn aborted_in(
        &self,
        group: RaftGroupId,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<AbortedTransaction>, Error> {
        let recent = self.view(group).map(|view| view.aborted_in(from, to));
        aborted::in_range(&self.log_dir, group, from, to, recent.unwrap_or_default())
    }

    /// Drops the aborted transactions below `offset` from the state machine.
    pub fn release_aborted(&mut self, group: RaftGroupId, offset: Offset) {
        if let Some(State::Partition(partition)) =
            self.worker.machine_mut(group).map(|it| &mut it.state)
        {
            partition.release_aborted(offset);
        }
    }

    pub fn read(
        &self,
        group: RaftGroupId,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> Result<Bytes, Error> {
        let range = ReadRange {
            from,
            upto,
            max_bytes,
        };
        read::records(&self.log_dir, group, range)
    }
}
