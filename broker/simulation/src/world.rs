//! The simulated cluster, its clients and the event loop. Events run one at a time, and a single
//! seed determines all of them.

use crate::broker::{Broker, OpenError, RunningBroker};
use crate::clients::{Clients, Producer, TransactionState};
use crate::metadata::AdminClients;
use crate::mirror::MirrorSource;
use crate::network::Network;
use crate::oracle::{CheckResult, Oracle, violation};
use crate::plan::{Event, Plan, Scenario};
use crate::share::ShareQueue;
use crate::state_machine::Observation;
use crate::tiered::FakeDirectory;
use crate::trace::Trace;
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use millrace_metadata as metadata;
use millrace_partition::TopicConfig;
use millrace_partition::config::CleanupPolicy;
use millrace_storage::seal::Checkpoint;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};

const START_MS: i64 = 1_000_000;

/// Simulated duration of one step.
const STEP_MS: i64 = 10;

pub struct World {
    pub plan: Plan,
    pub seed: u64,
    pub rng: SmallRng,
    pub brokers: Vec<Broker>,
    pub network: Network,
    pub oracle: Oracle,
    pub clients: Clients,
    pub admin_clients: AdminClients,
    pub configs: BTreeMap<RaftGroupId, TopicConfig>,
    /// The brokers to which each group is assigned.
    pub desired: BTreeMap<RaftGroupId, BTreeSet<usize>>,
    /// The group and broker of every replica incarnation, past or present.
    pub peer_locations: BTreeMap<PeerId, (RaftGroupId, usize)>,
    next_peer: PeerId,
    /// The highest index applied by replicas that have since crashed or been deleted.
    pub applied: BTreeMap<RaftGroupId, Index>,
    /// Checkpoints that were taken earlier and have not been sealed yet.
    pub stale_checkpoints: BTreeMap<usize, Vec<Checkpoint>>,
    /// The objects of each tiered partition.
    pub bucket: BTreeMap<RaftGroupId, FakeDirectory>,
    /// The partitions that the share group consumes.
    pub share_queues: BTreeMap<RaftGroupId, ShareQueue>,
    /// The partition in another cluster that the mirror copies.
    pub mirror_source: Option<MirrorSource>,
    /// Whether fault injection has stopped.
    pub is_healed: bool,
    pub step: usize,
    pub trace: Trace,
}

impl World {
    pub fn new(seed: u64, scenario: Scenario, trace: Trace) -> CheckResult<World> {
        let mut rng = SmallRng::seed_from_u64(seed);
        let plan = Plan::generate(&mut rng, scenario);

        let groups: Vec<RaftGroupId> = (1..=plan.groups).map(RaftGroupId).collect();
        let mut configs = BTreeMap::from([(metadata::GROUP, TopicConfig::default())]);
        let mut compacted = BTreeMap::new();
        let mut bucket = BTreeMap::new();
        for group in &groups {
            let mut config = TopicConfig::default();
            if scenario.has_tiered_storage && bucket.len() < 2 {
                bucket.insert(*group, FakeDirectory::default());
            } else if rng.random_bool(0.4) {
                config.cleanup_policy = CleanupPolicy::CompactAndDelete;
                config.delete_retention_ms = [0, 2000, 8000][rng.random_range(0..3)];
                config.min_cleanable_dirty_ratio = [0.0, 0.5][rng.random_range(0..2)];
                compacted.insert(*group, config.delete_retention_ms);
            }
            configs.insert(*group, config);
        }

        let mut world = World {
            seed,
            rng,
            brokers: (0..plan.brokers).map(|_| Broker::new()).collect(),
            network: Network::default(),
            oracle: Oracle::new(configs.keys().copied(), compacted),
            clients: Clients::default(),
            admin_clients: AdminClients::default(),
            configs,
            desired: BTreeMap::new(),
            peer_locations: BTreeMap::new(),
            next_peer: PeerId(1),
            applied: BTreeMap::new(),
            stale_checkpoints: BTreeMap::new(),
            bucket,
            share_queues: BTreeMap::new(),
            mirror_source: None,
            is_healed: false,
            step: 0,
            trace,
            plan,
        };
        world.trace.record(format!("{:?}", world.plan));
        if scenario.has_mirror {
            world.set_up_mirror();
        }

        for broker in 0..world.plan.brokers {
            world.open(broker)?;
        }
        world.create_group(metadata::GROUP)?;

        for group in groups {
            world.create_group(group)?;
            let producers = world.rng.random_range(1..=2);
            for _ in 0..producers {
                let id = 100 + world.clients.producers.len() as i64;
                let transactions = world.rng.random_bool(0.4).then(|| TransactionState {
                    version: world.rng.random_range(1..=2),
                    is_open: false,
                    pending_marker: None,
                });
                let producer = Producer::new(id, group, transactions);
                world.clients.producers.push(producer);
            }
        }

        Ok(world)
    }

    fn create_group(&mut self, group: RaftGroupId) -> CheckResult {
        let mut brokers: BTreeSet<usize> = (0..self.plan.brokers).collect();
        while brokers.len() > self.plan.replicas {
            brokers.remove(&self.rng.random_range(0..self.plan.brokers));
        }
        let peers: Vec<PeerId> = brokers
            .iter()
            .map(|broker| self.new_peer_id(group, *broker))
            .collect();
        for (broker, peer) in brokers.iter().zip(&peers) {
            self.create_replica(*broker, group, *peer, peers.clone())?;
        }
        self.desired.insert(group, brokers);
        Ok(())
    }

    /// Allocates the peer ID for a new replica incarnation.
    pub fn new_peer_id(&mut self, group: RaftGroupId, broker: usize) -> PeerId {
        let peer = self.next_peer;
        self.next_peer += 1;
        self.peer_locations.insert(peer, (group, broker));
        peer
    }

    /// Durably creates a replica on a broker and starts it.
    pub fn create_replica(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        peer: PeerId,
        voters: Vec<PeerId>,
    ) -> CheckResult {
        let created = self.brokers[broker]
            .running()
            .log_dir
            .create(&[(group, voters)]);
        if let Err(error) = created {
            return self.handle_error(broker, &format!("create group {group}"), &error);
        }
        self.brokers[broker].local_replicas.insert(group, peer);
        let seed = self.seed ^ peer.0;
        let config = self.configs[&group].clone();
        match self.brokers[broker].add(group, peer, &config, seed) {
            Ok(()) => self.drive_worker(broker),
            Err(OpenError::LogDir(error)) => self.handle_error(broker, "add a group", &error),
            Err(OpenError::Group(error)) => violation(format!("broker {broker}: {error}")),
        }
    }

    pub fn trace_event(&self, message: impl Into<String>) {
        self.trace
            .record(format!("{}: {}", self.step, message.into()));
    }

    /// Returns the simulated time without clock skew.
    pub fn now_ms(&self) -> i64 {
        START_MS + STEP_MS * self.step as i64
    }

    /// Returns the time on a broker's clock, including its skew.
    pub fn clock_ms(&self, broker: usize) -> i64 {
        self.now_ms() + self.brokers[broker].skew_ms
    }

    pub fn is_paused(&self, broker: usize) -> bool {
        self.step < self.brokers[broker].paused_until && self.brokers[broker].is_up()
    }

    fn is_disk_stalled(&self, broker: usize) -> bool {
        self.step < self.brokers[broker].stalled_until
    }

    pub fn run(&mut self) -> CheckResult {
        while self.step < self.plan.steps {
            self.step += 1;
            let event = self.plan.random_event(&mut self.rng);
            self.apply_event(event)?;
        }
        Ok(())
    }

    pub fn random_broker(&mut self, up: bool) -> Option<usize> {
        let brokers: Vec<usize> = (0..self.brokers.len())
            .filter(|broker| self.brokers[*broker].is_up() == up)
            .collect();
        (!brokers.is_empty()).then(|| brokers[self.rng.random_range(0..brokers.len())])
    }

    /// Picks a random group, which may be the metadata group.
    fn random_group(&mut self) -> RaftGroupId {
        RaftGroupId(self.rng.random_range(0..=self.plan.groups))
    }

    pub fn random_partition_group(&mut self) -> RaftGroupId {
        RaftGroupId(self.rng.random_range(1..=self.plan.groups))
    }

    pub fn apply_event(&mut self, event: Event) -> CheckResult {
        let Some(broker) = self.random_broker(event != Event::Restart) else {
            return match event {
                Event::Restart => Ok(()),
                // All brokers are down, so only a restart is possible.
                _ => self.apply_event(Event::Restart),
            };
        };
        // A paused broker handles no events until it resumes.
        if self.is_paused(broker) && event != Event::Deliver {
            return Ok(());
        }

        match event {
            Event::Tick => {
                self.running(broker).worker.tick();
                self.drive_worker(broker)
            }
            Event::Deliver => self.deliver_one(),
            Event::Write | Event::Sync if self.is_disk_stalled(broker) => Ok(()),
            Event::Write => {
                let batches = self.rng.random_range(1..=3);
                self.write(broker, batches)
            }
            Event::Sync => self.sync(broker),
            Event::Produce => self.produce(),
            Event::Read => self.read(broker),
            Event::DeleteRecords => self.delete_records(),
            Event::Seal => self.seal(broker),
            Event::Compact => self.compact(broker),
            Event::Crash => {
                self.trace_event(format!("broker {broker} crashes"));
                self.crash(broker)
            }
            Event::ScheduleFailure => {
                self.schedule_failure(broker);
                Ok(())
            }
            Event::Restart => {
                if self.rng.random_bool(0.2) {
                    self.schedule_failure(broker);
                }
                self.open(broker)
            }
            Event::PartitionNetwork => {
                self.partition_network(broker);
                Ok(())
            }
            Event::Heal => {
                self.network.blocked.clear();
                Ok(())
            }
            Event::RefreshLiveness => self.refresh_liveness(broker),
            Event::Pause => {
                let steps = self.rng.random_range(1..300);
                self.trace_event(format!("broker {broker} is paused for {steps} steps"));
                self.brokers[broker].paused_until = self.step + steps;
                Ok(())
            }
            Event::StallDisk => {
                let steps = self.rng.random_range(1..300);
                self.trace_event(format!("disk of broker {broker} stalls for {steps} steps"));
                self.brokers[broker].stalled_until = self.step + steps;
                Ok(())
            }
            Event::ClockJump => {
                self.brokers[broker].skew_ms = self.rng.random_range(-100_000..100_000);
                Ok(())
            }
            Event::AdminRequest => self.run_admin_client(true),
            Event::TransferLeadership => {
                let group = self.random_group();
                self.transfer_leadership(group)
            }
            Event::Reconcile => {
                let group = self.random_group();
                self.reconcile(group)
            }
            Event::Reassign => {
                let group = self.random_group();
                self.relocate(group);
                Ok(())
            }
            Event::LoseVolume | Event::FlipBit => {
                if !self.can_lose_volume(broker)? {
                    return Ok(());
                }
                if event == Event::FlipBit {
                    self.corrupt(broker);
                    return Ok(());
                }
                self.trace_event(format!("broker {broker} loses its volume"));
                self.replace_volume(broker)
            }
            Event::FailSyncs => {
                self.trace_event(format!("broker {broker}: syncs fail from now on"));
                self.brokers[broker].fails_syncs = true;
                self.brokers[broker].disk.fail_syncs(true);
                Ok(())
            }
            Event::FillDisk => {
                self.fill_disk(broker);
                Ok(())
            }
            Event::FreeDisk => {
                self.free_disk(broker);
                Ok(())
            }
            Event::TieredStorage => self.run_tiered_storage(broker),
            Event::ShareGroup => self.run_share_group(broker),
            Event::Mirror => self.run_copier(),
            Event::Check => self.check_contents(broker),
        }
    }

    pub fn running(&mut self, broker: usize) -> &mut RunningBroker {
        self.brokers[broker]
            .running
            .as_mut()
            .expect("the broker is up")
    }

    /// Runs the broker's raft worker until it is idle, then checks its output and sends its
    /// messages.
    pub fn drive_worker(&mut self, broker: usize) -> CheckResult {
        let Some(running) = self.brokers[broker].running.as_mut() else {
            return Ok(());
        };
        let mut iterations = 0;
        while running.worker.run_ready() {
            iterations += 1;
            if iterations > 1000 {
                return violation(format!("raft worker of broker {broker} never becomes idle"));
            }
        }
        let sent = std::mem::take(&mut *running.outgoing.borrow_mut());
        let observed: Vec<Observation> = std::mem::take(&mut *running.tap.borrow_mut());
        for observed in observed {
            self.oracle.observe(observed)?;
        }
        for (group, message) in sent {
            self.oracle.on_message_sent(group, &message)?;
            self.send(broker, group, message)?;
        }
        self.check_positions(broker)?;
        let fault = self.brokers[broker]
            .running
            .as_ref()
            .and_then(|running| running.fault());
        if let Some(fault) = fault {
            self.fault(broker, &fault)?;
        }
        self.process_responses()
    }

    fn check_positions(&mut self, broker: usize) -> CheckResult {
        let Broker {
            running,
            local_replicas: local,
            ..
        } = &mut self.brokers[broker];
        let Some(running) = running.as_mut() else {
            return Ok(());
        };

        for group in local.keys() {
            let Some(now) = running.positions(*group) else {
                continue;
            };
            let before = running.positions.insert(*group, now);
            if before == Some(now) {
                continue;
            }
            if !(now.log_start <= now.last_stable
                && now.last_stable <= now.high_watermark
                && now.high_watermark <= now.log_end)
            {
                return violation(format!("broker {broker}, group {group}: {now:?}"));
            }

            let model = self.oracle.model(*group);
            let committed = model.next_offset;
            let stable = model
                .history
                .last_stable(now.high_watermark.0, now.log_start.0);
            if now.high_watermark.0 <= committed && now.last_stable.0 != stable {
                return violation(format!(
                    "broker {broker}, group {group}: expected last stable offset {stable}, got \
                     {now:?}"
                ));
            }

            let before = before.map(|before| before.high_watermark);
            if before.is_some_and(|before| before > now.high_watermark)
                || now.high_watermark.0 > committed
            {
                return violation(format!(
                    "broker {broker}, group {group}: high watermark regressed or is past the \
                     committed offset: was {before:?}, committed {committed}, now {now:?}"
                ));
            }
        }
        Ok(())
    }
}
