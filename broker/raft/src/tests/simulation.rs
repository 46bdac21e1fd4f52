//! Seeded: messages are lost, delayed, doubled and reordered, brokers crash and lose what they had not synced, logs are
//! truncated, the membership changes. Checked after each step: one leader a term, one history. Checked at the end: what was
//! acknowledged is there, on every voter.

use std::collections::BTreeMap;

use raft::eraftpb::{ConfChangeType, MessageType};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::ledger::{Ledger, Refused};
use super::network::{Answer, Cluster, GROUP, append};
use crate::Role;
use millrace_common::ports::Ack;

const SEEDS: u64 = 200;
const STEPS: usize = 1000;
const BROKERS: u64 = 4;

struct Simulation {
    seed: u64,
    rng: SmallRng,
    cluster: Cluster,
    leaders: BTreeMap<u64, u64>,
    history: BTreeMap<u64, String>,
    asked: Vec<(String, usize, Answer<String, Refused>)>,
    /// Brokers that were asked whether they still lead, and what was committed before by anybody.
    questions: Vec<(u64, u64, Answer<(), Refused>)>,
    confirmed: usize,
    /// A trace of what was done, so that two runs of a seed can be compared.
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
            asked: Vec::new(),
            questions: Vec::new(),
            confirmed: 0,
            trace: 0,
        }
    }

    fn broker(&mut self) -> u64 {
        self.rng.random_range(1..=BROKERS)
    }

    fn step(&mut self) {
        let broker = self.broker();
        match self.rng.random_range(0..1000) {
            0..300 => self.deliver(),
            300..320 => self.lose(),
            320..330 => self.double(),
            330..600 => self.sync(broker),
            600..780 => self.cluster.worker(broker).tick(),
            780..915 => self.ask(),
            915..930 => self.question(),
            930..950 => self.truncate(broker),
            950..965 => self.change(),
            965..975 => self.transfer(broker),
            975..980 => {
                self.cluster.cut_off.clear();
                if self.rng.random_bool(0.5) {
                    self.cluster.cut_off.insert(broker);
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
        let wire = self.cluster.wire.0.clone();
        let mut wire = wire.borrow_mut();
        if wire.is_empty() {
            return None;
        }
        // Mostly the oldest: a network that reorders everything elects nobody.
        let at = match self.rng.random_bool(0.8) {
            true => 0,
            false => self.rng.random_range(0..wire.len()),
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
                self.sync(broker);
                self.cluster.worker(broker).run_ready();
            }
            self.check();
        }
    }

    fn lose(&mut self) {
        if let Some(message) = self.take() {
            let cut_off = self.cluster.cut_off.clone();
            self.cluster.cut_off.insert(message.to);
            self.cluster.deliver(message);
            self.cluster.cut_off = cut_off;
        }
    }

    fn double(&mut self) {
        if let Some(message) = self.take() {
            if message.get_msg_type() != MessageType::MsgSnapshot {
                let copy = (GROUP, message.clone());
                self.cluster.wire.0.borrow_mut().push(copy);
            }
            self.cluster.deliver(message);
        }
    }

    fn sync(&mut self, broker: u64) {
        let node = self.cluster.node(broker);
        if let Some(token) = node.disk.sync_one() {
            node.worker.persisted(token, Ok::<(), String>(()));
        }
    }

    fn ask(&mut self) {
        let leaders = self.cluster.leaders();
        if leaders.is_empty() {
            return;
        }
        let leader = leaders[self.rng.random_range(0..leaders.len())];
        let text = format!("c{}", self.asked.len());
        let voters = self.rng.random_range(1..=3);
        let answer = append(
            self.cluster.worker(leader),
            GROUP,
            &text,
            Ack::Committed { voters },
        );
        self.asked.push((text, voters, answer));
    }

    fn question(&mut self) {
        let leaders = self.cluster.leaders();
        if leaders.is_empty() {
            return;
        }
        let broker = leaders[self.rng.random_range(0..leaders.len())];
        let commits = (1..=BROKERS).map(|broker| self.cluster.status(broker).commit);
        let committed = commits.max().unwrap_or(0);
        let answer = self.cluster.confirm_lead(broker);
        self.questions.push((broker, committed, answer));
    }

    /// Who says that it led when it was asked knows all that was committed before.
    fn check_answers(&mut self) {
        let seed = self.seed;
        let questions = std::mem::take(&mut self.questions);
        for (broker, committed, answer) in questions {
            match answer.get() {
                None => self.questions.push((broker, committed, answer)),
                Some(Err(_)) => {}
                Some(Ok(())) => {
                    let knows = self.cluster.status(broker).commit;
                    assert!(
                        knows >= committed,
                        "seed {seed}: broker {broker} led, it says, but knows of {knows} of {committed}"
                    );
                    self.confirmed += 1;
                }
            }
        }
    }

    fn truncate(&mut self, broker: u64) {
        let status = self.cluster.status(broker);
        let ledger = self.cluster.ledger(broker);
        // The state as of some applied index.
        let index = status.applied - self.rng.random_range(0..3).min(status.applied);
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
        let mut changes: BTreeMap<u64, ConfChangeType> = BTreeMap::new();
        for _ in 0..self.rng.random_range(1..=3) {
            let broker = self.broker();
            // Mostly towards more voters, or there are soon too few to learn anything from.
            let kind = kinds[[0, 0, 0, 1, 2][self.rng.random_range(0..5)]];
            changes.insert(broker, kind);
        }
        let changes: Vec<_> = changes.into_iter().map(|(at, kind)| (kind, at)).collect();
        if let Some(leader) = self.cluster.leaders().first() {
            self.cluster.change(*leader, &changes);
        }
    }

    fn transfer(&mut self, to: u64) {
        if let Some(leader) = self.cluster.leaders().first().copied() {
            self.cluster.worker(leader).transfer_leader(GROUP, to);
        }
    }

    fn check(&mut self) {
        self.check_answers();
        let seed = self.seed;
        for broker in 1..=BROKERS {
            let status = self.cluster.status(broker);
            assert!(
                !matches!(status.role, Role::Offline(_)),
                "seed {seed}: broker {broker}: {:?}",
                status.role
            );
            if status.role == Role::Leader {
                let leader = *self.leaders.entry(status.term).or_insert(broker);
                assert_eq!(
                    leader, broker,
                    "seed {seed}: two leaders in term {}",
                    status.term
                );
                assert_eq!(self.cluster.ledger(broker).leads, Some(status.term));
            }
            let durable = self.cluster.nodes[&broker].disk.durable(GROUP);
            assert!(
                status.persisted <= durable.last(),
                "seed {seed}: {status:?}"
            );
            for (index, command) in &self.cluster.ledger(broker).applied {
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
        self.cluster.cut_off.clear();
        self.cluster.tick(100);
        let leaders = self.cluster.leaders();
        assert_eq!(leaders.len(), 1, "seed {seed}: no leader in the end");
        let answer = self.cluster.append(leaders[0], "last", 1);
        self.cluster.tick(10);
        assert_eq!(answer.get(), Some(Ok("last".to_owned())), "seed {seed}");
        self.check();
        assert!(self.questions.is_empty(), "seed {seed}: nobody answered");
        let leader = self.cluster.ledger(leaders[0]);
        let mut acknowledged = 0;
        let voters = self.cluster.status(leaders[0]).membership.voters;
        for (text, wanted, answer) in &self.asked {
            let copies = leader.applied.iter().filter(|(_, at)| at == text).count();
            assert!(copies <= 1, "seed {seed}: {text} is there twice");
            match answer.get() {
                Some(Ok(_)) => {
                    acknowledged += 1;
                    assert_eq!(
                        copies, 1,
                        "seed {seed}: {text} was acknowledged and is lost"
                    );
                }
                Some(Err(_)) => {}
                // It asked for more voters than there are left.
                None => assert!(
                    *wanted > voters.len(),
                    "seed {seed}: {text} was never answered"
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
fn whatever_happens_there_is_one_history() {
    let (mut entries, mut confirmed) = (0, 0);
    // 1163: of two voters the leader is demoted while the other is cut off.
    for seed in (0..SEEDS).chain([1163]) {
        let (_, committed, answers) = run(seed);
        entries += committed;
        confirmed += answers;
    }
    println!("{entries} commands committed in {SEEDS} runs");
    // Runs in which nothing gets through prove nothing.
    assert!(entries as u64 > SEEDS * 10);
    assert!(confirmed as u64 > SEEDS, "{confirmed} leaders confirmed");
}

#[test]
fn a_seed_repeats_its_run() {
    assert_eq!(run(3), run(3));
}
