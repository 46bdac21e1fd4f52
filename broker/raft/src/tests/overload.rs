//! Simulates three brokers with many groups, whose workers handle messages at a limited rate and
//! drop those that do not fit into their queues. A cluster may be slow then, but must recover.

use std::collections::VecDeque;

use raft::eraftpb::Message;

use super::memory::FakeLogStore;
use super::network::{FakeTransport, TestWorker, append, open, sync_all};
use crate::runtime::BACKLOG_TICK_FACTOR;
use crate::{Priority, RaftRole, RaftSettings, Worker};
use millrace_common::ports::{Ack, PeerId, RaftGroupId, Term};

const PEERS: [PeerId; 3] = [PeerId(1), PeerId(2), PeerId(3)];
const GROUPS: u64 = 1_500;

/// The queue and the worker's limits are about a sixteenth of a real broker's.
const QUEUE_CAPACITY: usize = 1_024;
const WORKER_LIMIT: usize = 32;

/// A worker handles `rate` messages in each of these rounds.
const ROUNDS_PER_TICK: usize = 5;
/// At this rate, a worker can handle the heartbeats of about 200 groups.
const NORMAL_RATE: usize = 40;

const DEADLINE_TICKS: usize = 1_500;

struct Broker {
    disk: FakeLogStore,
    transport: FakeTransport,
    /// `None` while the broker is down.
    worker: Option<TestWorker>,
    queue: VecDeque<(RaftGroupId, Message)>,
    rate: usize,
    skipped_ticks: u32,
}

struct Simulation {
    brokers: [Broker; 3],
    settings: RaftSettings,
    sent_messages: usize,
}

fn groups() -> impl Iterator<Item = RaftGroupId> {
    (0..GROUPS).map(RaftGroupId)
}

impl Simulation {
    /// Returns a cluster in which every group has a leader and is quiesced.
    fn new() -> Self {
        let new_broker = |_| {
            let disk = FakeLogStore::default();
            groups().for_each(|group| disk.bootstrap(group, &[1, 2, 3], &[]));
            Broker {
                disk,
                transport: FakeTransport::default(),
                worker: None,
                queue: VecDeque::new(),
                rate: NORMAL_RATE,
                skipped_ticks: 0,
            }
        };
        let mut simulation = Simulation {
            brokers: PEERS.map(new_broker),
            settings: RaftSettings {
                max_groups_per_tick: WORKER_LIMIT,
                max_elections: WORKER_LIMIT,
                // `settle` waits until all groups are quiesced at once.
                wake_ups_per_tick: 0,
                ..RaftSettings::default()
            },
            sent_messages: 0,
        };
        PEERS.into_iter().for_each(|peer| simulation.start(peer));
        simulation.settle();
        simulation
    }

    fn broker(&mut self, peer: PeerId) -> &mut Broker {
        &mut self.brokers[peer.0 as usize - 1]
    }

    fn workers(&mut self) -> impl Iterator<Item = &mut TestWorker> {
        self.brokers
            .iter_mut()
            .flat_map(|broker| &mut broker.worker)
    }

    fn start(&mut self, peer: PeerId) {
        let settings = self.settings.clone();
        let broker = self.broker(peer);
        let mut worker = Worker::new(settings, broker.disk.clone(), broker.transport.clone());
        groups().for_each(|group| open(&mut worker, &broker.disk, group, peer));
        broker.worker = Some(worker);
        for broker in &self.brokers {
            broker.transport.up.borrow_mut().insert(peer);
        }
        self.workers().for_each(Worker::liveness_changed);
    }

    /// Kills a broker. Both survivors then campaign in the same groups, in the same order.
    fn kill(&mut self, peer: PeerId) {
        let broker = self.broker(peer);
        broker.worker = None;
        broker.queue.clear();
        broker.disk.crash();
        for broker in &self.brokers {
            broker.transport.up.borrow_mut().remove(&peer);
        }
        for worker in self.workers() {
            worker.liveness_changed();
            for group in groups() {
                if worker.status(group).unwrap().leader == peer {
                    worker.leader_lost(group, peer);
                    worker.campaign(group);
                }
            }
        }
    }

    fn tick(&mut self) {
        for broker in &mut self.brokers {
            let has_backlog = broker.queue.len() > QUEUE_CAPACITY / 4;
            broker.skipped_ticks += 1;
            if let Some(worker) = &mut broker.worker
                && (!has_backlog || broker.skipped_ticks >= BACKLOG_TICK_FACTOR)
            {
                broker.skipped_ticks = 0;
                worker.tick();
            }
        }
        for _ in 0..ROUNDS_PER_TICK {
            PEERS.into_iter().for_each(|peer| self.run_worker(peer));
        }
    }

    fn run_worker(&mut self, peer: PeerId) {
        let broker = self.broker(peer);
        let Some(worker) = &mut broker.worker else {
            return;
        };
        for (group, message) in broker.queue.drain(..broker.rate.min(broker.queue.len())) {
            worker.message(group, message);
        }
        sync_all(worker, &broker.disk);
        for (group, message) in broker.transport.sent.take() {
            self.sent_messages += 1;
            let to = self.broker(PeerId(message.to));
            if to.worker.is_some() && to.queue.len() < QUEUE_CAPACITY {
                to.queue.push_back((group, message));
            }
        }
    }

    /// Returns the leader of a group and its term.
    fn leader(&mut self, group: RaftGroupId) -> Option<(PeerId, Term)> {
        self.workers()
            .filter_map(|worker| worker.status(group))
            .filter(|status| status.role == RaftRole::Leader)
            .map(|status| (status.peer, status.term))
            .max_by_key(|(_, term)| *term)
    }

    fn leaders(&mut self) -> Vec<Option<(PeerId, Term)>> {
        groups().map(|group| self.leader(group)).collect()
    }

    /// Runs until every running replica is quiesced, which requires a leader in every group.
    fn settle(&mut self) {
        for _ in 0..DEADLINE_TICKS {
            self.tick();
            if self
                .workers()
                .all(|worker| worker.quiesced() == GROUPS as usize)
            {
                return;
            }
        }
        let led = self.leaders().iter().flatten().count();
        let stats = Vec::from_iter(self.workers().map(|worker| worker.stats()));
        panic!("the cluster did not settle: {led} of {GROUPS} groups have a leader; {stats:?}");
    }

    /// Writes to every group at once, and checks that no leader changes before all have committed.
    fn write_everywhere(&mut self, meanwhile: impl FnOnce(&mut Self)) {
        let leaders = self.leaders();
        let write = |(group, leader): (RaftGroupId, &Option<(PeerId, Term)>)| {
            let worker = self.broker(leader.unwrap().0).worker.as_mut().unwrap();
            append(worker, group, "a", Ack::Committed { voters: 2 })
        };
        let responses = Vec::from_iter(groups().zip(&leaders).map(write));
        meanwhile(self);
        self.settle();
        let failed = responses
            .iter()
            .filter(|response| !matches!(response.get(), Some(Ok(_))));
        assert_eq!(failed.count(), 0, "writes that were not acknowledged");
        assert!(self.leaders() == leaders, "a leader has changed");
    }
}

#[test]
fn overloaded_cluster_recovers_from_the_loss_of_one_broker_and_of_all() {
    let mut simulation = Simulation::new();
    let before = simulation.leaders();
    simulation.kill(PeerId(1));
    simulation.settle();
    let after = simulation.leaders();
    let mut survivors = before
        .iter()
        .zip(&after)
        .filter(|(before, _)| before.unwrap().0 != 1);
    assert!(
        survivors.all(|(before, after)| before == after),
        "a live leader was replaced"
    );
    simulation.write_everywhere(|_| ());

    simulation.start(PeerId(1));
    simulation.settle();
    assert!(
        simulation.leaders() == after,
        "the returning broker deposed a leader"
    );

    PEERS.into_iter().for_each(|peer| simulation.kill(peer));
    PEERS.into_iter().for_each(|peer| simulation.start(peer));
    simulation.settle();
    simulation.write_everywhere(|_| ());
    assert!(
        simulation
            .workers()
            .all(|worker| worker.stats().step_downs == 0)
    );
}

#[test]
fn starved_workers_cause_no_elections() {
    let mut simulation = Simulation::new();
    simulation.write_everywhere(|simulation| {
        simulation.broker(PeerId(2)).rate = 1;
        simulation.broker(PeerId(3)).rate = 1;
        (0..200).for_each(|_| simulation.tick());
        simulation.broker(PeerId(2)).rate = NORMAL_RATE;
        simulation.broker(PeerId(3)).rate = NORMAL_RATE;
    });
}

#[test]
fn late_requests_to_campaign_do_not_disturb_elected_leaders() {
    let mut simulation = Simulation::new();
    for worker in simulation.workers() {
        groups().for_each(|group| worker.campaign(group));
        assert_eq!(worker.quiesced(), GROUPS as usize);
    }
}

#[test]
fn failed_transfer_times_out_while_many_groups_are_awake() {
    let mut simulation = Simulation::new();
    let group = RaftGroupId(0);
    let timeout = simulation.settings.election_ticks;
    let (leader, _) = simulation.leader(group).unwrap();
    let worker = simulation.broker(leader).worker.as_mut().unwrap();
    worker.wake(groups());
    worker.transfer_leader(group, PeerId(leader.0 % 3 + 1));
    (0..timeout).for_each(|_| worker.tick());
    let response = append(worker, group, "a", Ack::Committed { voters: 2 });
    assert_eq!(response.get(), None, "the command waits for its commit");
}

#[test]
fn waiting_transfers_wake_no_group_and_can_be_cancelled() {
    let mut simulation = Simulation::new();
    let before = simulation.leaders();
    let worker = simulation.broker(PeerId(1)).worker.as_mut().unwrap();
    groups().for_each(|group| worker.transfer_leader(group, PeerId(2)));
    assert!(worker.stats().waiting_elections > 0);
    assert_eq!(worker.stats().awake_groups, WORKER_LIMIT);
    worker.cancel_waiting_transfers();
    simulation.settle();
    let after = simulation.leaders();
    let moved = before.iter().zip(&after).filter(|(old, new)| old != new);
    assert_eq!(moved.count(), WORKER_LIMIT);
}

#[test]
fn losing_a_broker_that_leads_nothing_sends_no_messages() {
    let mut simulation = Simulation::new();
    simulation.kill(PeerId(3));
    simulation.settle();
    simulation.start(PeerId(3));
    simulation.settle();
    (0..10).for_each(|_| simulation.tick());
    simulation.sent_messages = 0;
    simulation.kill(PeerId(3));
    (0..100).for_each(|_| simulation.tick());
    assert_eq!(simulation.sent_messages, 0);
}

#[test]
fn coordinators_and_requested_groups_get_their_leaders_first() {
    let mut simulation = Simulation::new();
    let led_by_first = groups()
        .zip(simulation.leaders())
        .filter(|(_, leader)| leader.unwrap().0 == 1);
    let lost = Vec::from_iter(led_by_first.map(|(group, _)| group));
    let [.., ordinary, requested, coordinator] = lost[..] else {
        panic!("broker 1 leads only {} groups", lost.len());
    };
    simulation.kill(PeerId(1));
    for worker in simulation.workers() {
        worker.prioritize(coordinator, Priority::Coordinator);
        worker.prioritize(requested, Priority::Requested);
    }
    (0..3).for_each(|_| simulation.tick());
    let has_leader =
        [coordinator, requested, ordinary].map(|group| simulation.leader(group).is_some());
    assert_eq!(has_leader, [true, true, false]);
}
