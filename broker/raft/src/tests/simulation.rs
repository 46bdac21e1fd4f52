//! Seeded simulation of one raft group. Messages are dropped, delayed, duplicated and reordered,
//! brokers crash and lose unsynced writes, logs are truncated, and the membership changes.
//!
//! After every step it checks that each term has at most one leader and that all replicas apply the
//! same history. At the end it checks that every acknowledged command is present on every voter.

use std::collections::BTreeMap;

use raft::eraftpb::{ConfChangeType, MessageType};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::ledger::{Ledger, Rejected};
use super::network::{Cluster, GROUP, ResponseSlot, append};
use crate::RaftRole;
use millrace_common::ports::{Ack, Index, PeerId, Term};

const SEEDS: u64 = 200;
const STEPS: usize = 1000;
const BROKERS: u64 = 4;

struct Simulation {
    seed: u64,
    rng: SmallRng,
    cluster: Cluster,
    leaders: BTreeMap<Term, PeerId>,
    history: BTreeMap<Index, String>,
    submitted: Vec<(String, usize, ResponseSlot<String, Rejected>)>,
    /// Pending leadership confirmations: the broker, the highest commit index of any replica at the
    /// time of the request, and the response.
    confirmations: Vec<(PeerId, Index, ResponseSlot<(), Rejected>)>,
    confirmed: usize,
    /// A digest of the run, used to check that a seed is deterministic.
    trace: u64,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        Simulation {
            seed,
            rng: SmallRng::seed_from_u64(seed),
            cluster: Cluster::new(&[1, 2, 3], &[4]),
            leaders: BTreeMap::new(),
            history: BTreeMap::new(),
            submitted: Vec::new(),
            confirmations: Vec::new(),
            confirmed: 0,
            trace: 0,
        }
    }

    fn broker(&mut self) -> PeerId {
        PeerId(self.rng.random_range(1..=BROKERS))
    }

    fn step(&mut self) {
        let broker = self.broker();
        match self.rng.random_range(0..1000) {
            0..300 => self.deliver(),
            300..320 => self.drop_message(),
            320..330 => self.duplicate(),
            330..600 => self.sync(broker),
            600..780 => self.cluster.worker(broker).tick(),
            780..915 => self.submit_command(),
            915..930 => self.confirm_leadership(),
            930..950 => self.truncate(broker),
            950..965 => self.change(),
            965..975 => self.transfer(broker),
            975..980 => {
                self.cluster.partitioned.clear();
                if self.rng.random_bool(0.5) {
                    self.cluster.partitioned.insert(broker);
                }
            }
            980..988 => self.cluster.crash(broker),
            _ => self.burst(),
        }
        if self.rng.random_bool(0.7) {
            let broker = self.broker();
            self.cluster.worker(broker).run_ready();
        }
    }

    fn take(&mut self) -> Option<raft::eraftpb::Message> {
        let wire = self.cluster.wire.sent.clone();
        let mut wire = wire.borrow_mut();
        if wire.is_empty() {
            return None;
        }
        // Usually take the oldest message, because no leader is elected if everything is reordered.
        let at = if self.rng.random_bool(0.8) {
            0
        } else {
            self.rng.random_range(0..wire.len())
        };
        Some(wire.remove(at).1)
    }

    fn deliver(&mut self) {
        if let Some(message) = self.take() {
            let digest = message.index ^ message.term << 20 ^ message.to << 40 ^ message.from << 44;
            self.trace = self.trace.rotate_left(5) ^ digest;
            self.cluster.deliver(message);
        }
    }

    fn burst(&mut self) {
        for _ in 0..30 {
            self.deliver();
            for broker in 1..=BROKERS {
                self.sync(PeerId(broker));
                self.cluster.worker(PeerId(broker)).run_ready();
            }
            self.check();
        }
    }

    fn drop_message(&mut self) {
        if let Some(message) = self.take() {
            let partitioned = self.cluster.partitioned.clone();
            self.cluster.partitioned.insert(PeerId(message.to));
            self.cluster.deliver(message);
            self.cluster.partitioned = partitioned;
        }
    }

    fn duplicate(&mut self) {
        if let Some(message) = self.take() {
            if message.get_msg_type() != MessageType::MsgSnapshot {
                let copy = (GROUP, message.clone());
                self.cluster.wire.sent.borrow_mut().push(copy);
            }
            self.cluster.deliver(message);
        }
    }

    fn sync(&mut self, broker: PeerId) {
        let node = self.cluster.node(broker);
        if let Some(token) = node.disk.sync_one() {
            node.worker.persisted(token, Ok::<(), String>(()));
        }
    }

    fn submit_command(&mut self) {
        let leaders = self.cluster.leaders();
        if leaders.is_empty() {
            return;
        }
        let leader = leaders[self.rng.random_range(0..leaders.len())];
        let text = format!("c{}", self.submitted.len());
        let voters = self.rng.random_range(1..=3);
        let response = append(
            self.cluster.worker(leader),
            GROUP,
            &text,
            Ack::Committed { voters },
        );
        self.submitted.push((text, voters, response));
    }

    fn confirm_leadership(&mut self) {
        let leaders = self.cluster.leaders();
        if leaders.is_empty() {
            return;
        }
        let broker = leaders[self.rng.random_range(0..leaders.len())];
        let committed = (1..=BROKERS)
            .map(|broker| self.cluster.status(PeerId(broker)).commit)
            .max()
            .unwrap_or(Index::ZERO);
        let response = self.cluster.confirm_leadership(broker);
        self.confirmations.push((broker, committed, response));
    }

    /// Checks that a confirmed leader knows every entry that was committed before the request.
    fn check_confirmations(&mut self) {
        let seed = self.seed;
        let confirmations = std::mem::take(&mut self.confirmations);
        for (broker, committed, response) in confirmations {
            match response.get() {
                None => self.confirmations.push((broker, committed, response)),
                Some(Err(_)) => {}
                Some(Ok(())) => {
                    let known_commit = self.cluster.status(broker).commit;
                    assert!(
                        known_commit >= committed,
                        "seed {seed}: broker {broker} confirmed its leadership, but its commit \
                         index {known_commit} is below {committed}"
                    );
                    self.confirmed += 1;
                }
            }
        }
    }

    fn truncate(&mut self, broker: PeerId) {
        let status = self.cluster.status(broker);
        let ledger = self.cluster.ledger(broker);
        // Take the state as of a recent applied index.
        let index = status.applied - self.rng.random_range(0..3).min(status.applied.0);
        let applied = ledger.applied.iter().filter(|(at, _)| *at <= index);
        let state = Ledger {
            applied: applied.cloned().collect(),
            ..Ledger::default()
        }
        .state();
        self.cluster
            .node(broker)
            .disk
            .truncate(GROUP, index, &state);
    }

    fn change(&mut self) {
        let kinds = [
            ConfChangeType::AddNode,
            ConfChangeType::AddLearnerNode,
            ConfChangeType::RemoveNode,
        ];
        let mut changes: BTreeMap<PeerId, ConfChangeType> = BTreeMap::new();
        for _ in 0..self.rng.random_range(1..=3) {
            let broker = self.broker();
            // Favor adding voters, or the group soon becomes too small to be interesting.
            let kind = kinds[[0, 0, 0, 1, 2][self.rng.random_range(0..5)]];
            changes.insert(broker, kind);
        }
        let changes: Vec<_> = changes.into_iter().map(|(at, kind)| (kind, at)).collect();
        if let Some(leader) = self.cluster.leaders().first() {
            self.cluster.change(*leader, &changes);
        }
    }

    fn transfer(&mut self, to: PeerId) {
        if let Some(leader) = self.cluster.leaders().first().copied() {
            self.cluster.worker(leader).transfer_leader(GROUP, to);
        }
    }

    fn check(&mut self) {
        self.check_confirmations();
        let seed = self.seed;
        for broker in 1..=BROKERS {
            let status = self.cluster.status(PeerId(broker));
            assert!(
                !matches!(status.role, RaftRole::Offline(_)),
                "seed {seed}: broker {broker}: {:?}",
                status.role
            );
            if status.role == RaftRole::Leader {
                let leader = *self.leaders.entry(status.term).or_insert(PeerId(broker));
                assert_eq!(
                    leader, broker,
                    "seed {seed}: two leaders in term {}",
                    status.term
                );
                assert_eq!(
                    self.cluster.ledger(PeerId(broker)).leader_term,
                    Some(status.term)
                );
            }
            let durable = self.cluster.nodes[&PeerId(broker)].disk.durable(GROUP);
            assert!(
                status.persisted <= durable.last(),
                "seed {seed}: {status:?}"
            );
            for (index, command) in &self.cluster.ledger(PeerId(broker)).applied {
                let known = self
                    .history
                    .entry(*index)
                    .or_insert_with(|| command.clone());
                assert_eq!(
                    known, command,
                    "seed {seed}: broker {broker} at index {index}"
                );
            }
        }
    }

    fn finish(&mut self) {
        let seed = self.seed;
        self.cluster.partitioned.clear();
        self.cluster.tick(100);
        let leaders = self.cluster.leaders();
        assert_eq!(leaders.len(), 1, "seed {seed}: no leader in the end");
        let response = self.cluster.append(leaders[0], "last", 1);
        self.cluster.tick(10);
        assert_eq!(response.get(), Some(Ok("last".to_owned())), "seed {seed}");
        self.check();
        assert!(
            self.confirmations.is_empty(),
            "seed {seed}: a leadership confirmation never completed"
        );
        let leader = self.cluster.ledger(leaders[0]);
        let mut acknowledged = 0;
        let voters = self.cluster.status(leaders[0]).membership.voters;
        for (text, required_voters, response) in &self.submitted {
            let copies = leader.applied.iter().filter(|(_, at)| at == text).count();
            assert!(copies <= 1, "seed {seed}: {text} was applied twice");
            match response.get() {
                Some(Ok(_)) => {
                    acknowledged += 1;
                    assert_eq!(
                        copies, 1,
                        "seed {seed}: {text} was acknowledged and is lost"
                    );
                }
                Some(Err(_)) => {}
                // The command required more voters than remain.
                None => assert!(
                    *required_voters > voters.len(),
                    "seed {seed}: {text} never completed"
                ),
            }
        }
        self.trace ^= acknowledged;
        for voter in voters {
            let ledger = self.cluster.ledger(voter);
            assert_eq!(
                ledger.applied, leader.applied,
                "seed {seed}: broker {voter}"
            );
        }
    }
}

fn run(seed: u64) -> (u64, usize, usize) {
    let mut simulation = Simulation::new(seed);
    for _ in 0..STEPS {
        simulation.step();
        simulation.check();
    }
    simulation.finish();
    let Simulation {
        trace,
        history,
        confirmed,
        ..
    } = simulation;
    (trace, history.len(), confirmed)
}

#[test]
fn replicas_agree_on_one_history_under_faults() {
    let mut entries = 0;
    let mut confirmed = 0;
    // Seed 1163 demotes the leader of two voters while the other voter is partitioned.
    for seed in (0..SEEDS).chain([1163]) {
        let (_, committed, confirmations) = run(seed);
        entries += committed;
        confirmed += confirmations;
    }
    println!("{entries} commands committed in {SEEDS} runs");
    // Guard against runs that pass only because nothing was committed.
    assert!(entries as u64 > SEEDS * 10);
    assert!(confirmed as u64 > SEEDS, "{confirmed} leaders confirmed");
}

#[test]
fn simulation_is_deterministic() {
    assert_eq!(run(3), run(3));
}
