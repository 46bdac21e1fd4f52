//! One broker: a disk and column families that outlive it, and while it runs a shard, a worker and what lies between them.

use crate::cluster::Process;
use crate::families::SimFamilies;
use crate::machine::{Machine, State, Tap};
use crate::plan::{Plan, Planted};
use bytes::Bytes;
use millrace_metadata as metadata;
use millrace_partition::{Partition, PartitionView, Positions, TopicConfig};
use millrace_common::ports::{GroupId, LogStore, PeerId, StateMachine as _, Transport, Write};
use millrace_raft::{GroupConfig, Role, Settings, Worker};
use millrace_storage::Error;
use millrace_storage::disk::{TwinDisk, Unsynced};
use millrace_storage::families;
use millrace_storage::families::twin::TwinFamilies;
use millrace_storage::group_log::GroupLog;
use millrace_common::ids::Offset;
use millrace_storage::log;
use millrace_storage::read::Range;
use millrace_storage::seal::Checkpoint;
use millrace_storage::shard::Shard;
use raft::eraftpb::Message;
use rand::Rng;
use rand::rngs::SmallRng;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

pub struct Batch {
    pub token: u64,
    pub writes: Vec<(GroupId, Write)>,
}

type Queue = Rc<RefCell<VecDeque<Batch>>>;
type Out = Rc<RefCell<Vec<(GroupId, Message)>>>;
/// The replicas on brokers that this one sees.
type Sight = Rc<RefCell<BTreeSet<(GroupId, PeerId)>>>;

/// The log as a worker sees it: batches wait here until the disk takes them.
pub struct SimLog {
    queue: Queue,
    forgets_votes: bool,
}

impl LogStore for SimLog {
    type Log = GroupLog;

    fn submit(&mut self, token: u64, mut writes: Vec<(GroupId, Write)>) {
        if self.forgets_votes {
            for state in writes
                .iter_mut()
                .filter_map(|(_, write)| write.hard_state.as_mut())
            {
                state.vote = 0;
            }
        }
        self.queue.borrow_mut().push_back(Batch { token, writes });
    }
}

pub struct Outbox(Out, Sight);

impl Transport for Outbox {
    fn send(&mut self, group: GroupId, messages: Vec<Message>) {
        let messages = messages.into_iter().map(|message| (group, message));
        self.0.borrow_mut().extend(messages);
    }

    fn is_up(&self, group: GroupId, peer: PeerId) -> bool {
        self.1.borrow().contains(&(group, peer))
    }
}

pub struct Running {
    pub shard: Arc<Shard>,
    pub worker: Worker<SimLog, Machine, Outbox>,
    pub queue: Queue,
    /// Appended, not synced.
    pub written: Vec<Batch>,
    pub out: Out,
    pub sight: Sight,
    pub tap: Tap,
    /// Where its replicas were when they were last looked at.
    pub positions: BTreeMap<GroupId, Positions>,
    /// Some replica has gone offline.
    has_faults: Rc<Cell<bool>>,
    /// Of a whole cluster.
    pub process: Process,
}

pub struct Broker {
    pub disk: TwinDisk,
    pub families: SimFamilies,
    /// How often it was opened: which of its processes runs.
    pub openings: u64,
    /// Which replica of each group lives here; in a whole cluster, and runs.
    pub local: BTreeMap<GroupId, PeerId>,
    /// What was made here and not deleted, running or not, in a whole cluster.
    pub promised: BTreeMap<GroupId, PeerId>,
    /// What its replica of the metadata is called there. Its volume knows it.
    pub metadata_replica: PeerId,
    pub running: Option<Running>,
    /// The operations of disk and families behind which everything fails.
    pub armed: Option<(u64, u64)>,
    /// Bits were turned in its log, or in what it has sealed.
    pub is_flipped: bool,
    /// Syncs of its log fail.
    pub fails_syncs: bool,
    /// Its disk is full, or nearly.
    pub is_full: bool,
    /// Up to which step it is stopped, and knows nothing of it.
    pub paused_until: usize,
    /// Up to which step its disk takes nothing, and says nothing either.
    pub hangs_until: usize,
    /// How far its clock is ahead of that of its clients.
    pub skew_ms: i64,
    /// The step in which it ends, since it was asked to.
    pub ends_at: Option<usize>,
}

/// Why a broker does not start.
pub enum OpenFailure {
    Shard(Error),
    Group(String),
}

impl Broker {
    pub fn new(metadata_replica: PeerId) -> Broker {
        Broker {
            disk: TwinDisk::new(),
            families: SimFamilies::new(TwinFamilies::new()),
            openings: 0,
            local: BTreeMap::new(),
            promised: BTreeMap::new(),
            metadata_replica,
            running: None,
            armed: None,
            is_flipped: false,
            fails_syncs: false,
            is_full: false,
            paused_until: 0,
            hangs_until: 0,
            skew_ms: 0,
            ends_at: None,
        }
    }

    /// An empty volume in place of the old one, formatted for that replica of the metadata.
    pub fn lose_volume(&mut self, metadata_replica: PeerId) {
        let openings = self.openings;
        *self = Broker::new(metadata_replica);
        self.openings = openings;
    }

    /// The power goes, or only the process. What was not synced survives by chance.
    pub fn crash(&mut self, rng: &mut SmallRng) {
        self.running = None;
        self.ends_at = None;
        let mode = rng.random_range(0..5);
        let mut pick = |below: usize| rng.random_range(0..below);
        self.disk = match mode {
            0 => self.disk.kill(),
            1 => self.disk.crash(Unsynced::Lost),
            2 => self.disk.crash(Unsynced::Kept),
            _ => self.disk.crash(Unsynced::Torn(&mut pick)),
        };
        // A killed disk keeps the failures that were set.
        self.disk.fail_after_ops(u64::MAX);
        self.disk.fail_syncs(false);
        self.families.twin = self.families.twin.crash(&mut pick);
        self.armed = None;
        self.fails_syncs = false;
    }

    pub fn open(
        &mut self,
        plan: &Plan,
        configs: &BTreeMap<GroupId, TopicConfig>,
        seed: u64,
    ) -> Result<(), OpenFailure> {
        self.openings += 1;
        let shard = Shard::open(
            Arc::new(self.disk.clone()),
            Arc::new(self.families.clone()),
            plan.shard.clone(),
            self.openings,
        )
        .map_err(OpenFailure::Shard)?;
        if let Some((group, error)) = shard.damaged().first_key_value() {
            return Err(OpenFailure::Group(format!(
                "group {group} is damaged: {error}"
            )));
        }
        let queue = Queue::default();
        let out = Out::default();
        let sight = Sight::default();
        let log = SimLog {
            queue: queue.clone(),
            forgets_votes: plan.is(Planted::ForgottenVote),
        };
        let settings = Settings {
            max_batches_in_flight: plan.batches_in_flight,
            max_small_batches_in_flight: plan.small_batches_in_flight,
            quiet_ticks: plan.quiet_ticks,
            max_append_bytes: plan.append_bytes,
            max_apply_bytes: plan.append_bytes.max(2000),
            ..Settings::default()
        };
        let has_faults = Rc::new(Cell::new(false));
        let hears = has_faults.clone();
        let running = Running {
            shard: Arc::new(shard),
            worker: Worker::new(settings, log, Outbox(out.clone(), sight.clone()))
                .on_fault(move |_, _| hears.set(true)),
            queue,
            written: Vec::new(),
            out,
            sight,
            tap: Tap::default(),
            positions: BTreeMap::new(),
            has_faults,
            process: Process::default(),
        };
        self.running = Some(running);
        let here: BTreeSet<GroupId> = self.running().shard.group_ids().into_iter().collect();
        if plan.is_whole {
            return self.wake(&here, seed);
        }
        // Made or deleted in part when the broker died: nobody was told of them.
        for group in here.iter().filter(|group| !self.local.contains_key(group)) {
            let deleted = self.running().shard.delete(*group);
            deleted.map_err(OpenFailure::Shard)?;
        }
        for (group, peer) in self.local.clone() {
            if !here.contains(&group) {
                return Err(OpenFailure::Group(format!("group {group} is gone")));
            }
            self.add(group, peer, &configs[&group], seed)?;
        }
        Ok(())
    }

    /// In a whole cluster only the metadata's replica begins by itself: whose the others are it tells.
    fn wake(&mut self, here: &BTreeSet<GroupId>, seed: u64) -> Result<(), OpenFailure> {
        if let Some(group) = self.promised.keys().find(|group| !here.contains(group)) {
            return Err(OpenFailure::Group(format!("group {group} is gone")));
        }
        self.local.clear();
        if here.contains(&metadata::GROUP) {
            let replica = self.metadata_replica;
            self.local.insert(metadata::GROUP, replica);
            self.add(metadata::GROUP, replica, &TopicConfig::default(), seed)?;
        }
        Ok(())
    }

    /// The worker takes a replica that is in the shard.
    pub fn add(
        &mut self,
        group: GroupId,
        peer: PeerId,
        config: &TopicConfig,
        seed: u64,
    ) -> Result<(), OpenFailure> {
        let running = self.running.as_mut().expect("the broker runs");
        let start = running.shard.start(group).map_err(OpenFailure::Shard)?;
        let max_entry_bytes = running.shard.max_entry_bytes();
        let fail = |error: String| OpenFailure::Group(format!("group {group}: {error}"));
        let (row, config) = (&start.machine, config.clone());
        let state = match (group, row.is_empty()) {
            (metadata::GROUP, true) => State::Metadata(metadata::Machine::new()),
            (metadata::GROUP, false) => metadata::Machine::from_snapshot_row(row)
                .map(State::Metadata)
                .map_err(|error| fail(error.to_string()))?,
            (_, true) => State::Partition(Partition::new(config, max_entry_bytes)),
            (_, false) => Partition::from_snapshot_row(config, max_entry_bytes, row)
                .map(State::Partition)
                .map_err(|error| fail(error.to_string()))?,
        };
        let machine = Machine {
            state,
            group,
            peer,
            tap: running.tap.clone(),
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

    pub fn running(&self) -> &Running {
        self.running.as_ref().expect("the broker runs")
    }

    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }
}

impl Running {
    /// The disk takes some batches, oldest first; they are not synced. If it has no room for them they wait, as they do in the
    /// log thread.
    pub fn write(&mut self, at_most: usize) -> Result<Vec<u64>, Error> {
        let count = at_most.min(self.queue.borrow().len());
        let batches: Vec<Batch> = self.queue.borrow_mut().drain(..count).collect();
        let writes: Vec<_> = batches
            .iter()
            .flat_map(|batch| batch.writes.clone())
            .collect();
        let tokens = batches.iter().map(|batch| batch.token).collect();
        let appended = self.shard.append(&writes);
        self.shard.refresh_room();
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
                Error::Log(log::Error::Full { .. }) | Error::Families(families::Error::Full { .. }),
            ) => Ok(Vec::new()),
            appended => appended.map(|()| tokens),
        }
    }

    /// What the log thread does when the log has failed: nobody's batch will ever be durable.
    pub fn fail_all(&mut self, error: &Error) {
        let queued: Vec<Batch> = self.queue.borrow_mut().drain(..).collect();
        for batch in std::mem::take(&mut self.written).into_iter().chain(queued) {
            self.worker.persisted(batch.token, Err(error.clone()));
        }
    }

    /// All that was written is durable, and the worker hears of it.
    pub fn sync(&mut self, is_known_already: bool, believes: bool) -> Result<(), Error> {
        let synced = self.shard.sync();
        if !believes {
            synced?;
        }
        for batch in std::mem::take(&mut self.written) {
            self.shard.remember(&batch.writes);
            if !is_known_already {
                self.worker.persisted(batch.token, Ok::<(), Error>(()));
            }
        }
        Ok(())
    }

    pub fn view(&self, group: GroupId) -> Option<PartitionView> {
        Some(self.worker.machine(group)?.partition()?.view())
    }

    pub fn positions(&self, group: GroupId) -> Option<Positions> {
        let machine = self.worker.machine(group)?;
        Some(machine.partition()?.view().positions())
    }

    /// The first fault of any replica.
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
                Role::Offline(fault) => Some(format!("group {group}: {fault}")),
                _ => None,
            })
    }

    pub fn checkpoint(&mut self, group: GroupId, claims_too_much: bool) -> Option<Checkpoint> {
        let status = self.worker.status(group)?;
        let machine = self.worker.machine_mut(group)?.snapshot().ok()?;
        let more = u64::from(claims_too_much && status.last_index > status.applied);
        Some(Checkpoint {
            group,
            applied: status.applied + more,
            conf_state: status.membership,
            machine,
        })
    }

    pub fn read(
        &self,
        group: GroupId,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> Result<Bytes, Error> {
        let range = Range {
            from,
            upto,
            max_bytes,
        };
        self.shard.read(group, range)
    }
}
