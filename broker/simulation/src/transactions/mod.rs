//! A transactional workload: a V1 and a V2 client each copy the numbers 0, 1, 2, ... to the output
//! partitions, and store their position in the same transactions.
//!
//! It runs the real coordinator state machine on a raft group and the real verification on the
//! partition leaders, under all the faults of the simulation. Requests and markers are also lost,
//! delayed and repeated. The exception is a V1 EndTxn, which cannot survive that (KAFKA-17754).

mod client;
mod coordinator;
mod leader;

use crate::clients::Response;
use crate::oracle::{CheckResult, violation};
use crate::plan::Event;
use crate::state_machine::{Command, into_partition_result};
use crate::world::World;
use bytes::Bytes;
use client::Copier;
use coordinator::Coordinator;
use leader::{MarkerWrite, Produce};
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::verification::PendingVerification;
use millrace_partition::{Append, AppendOrigin, TopicConfig, TransactionGuard};
use millrace_raft::Reply;
use millrace_transaction::{Marker, Name, Partitions, ProducerEpoch, Protocol};
use parking_lot::Mutex;
use rand::RngExt;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The group that holds `__transaction_state`. The following groups hold the output.
const STATE_GROUP: RaftGroupId = RaftGroupId(1);
/// The group that also holds the clients' positions.
const POSITIONS_GROUP: RaftGroupId = RaftGroupId(2);

const ROUNDS: usize = 400;
const EVENTS_PER_ROUND: usize = 2;
const MAX_HEALING_ROUNDS: usize = 2000;

/// Identifies a client and one of its requests. Retries have the same ID.
type RequestId = (usize, u64);

#[derive(Clone)]
enum Request {
    Init(Option<ProducerEpoch>),
    Add(ProducerEpoch, RaftGroupId),
    End(ProducerEpoch, bool),
    /// A leader's verification of a batch, by its key in `Workload::verifications`.
    Verify(u64, Produce),
}

#[derive(Clone)]
enum Message {
    ToCoordinator(RequestId, Request),
    Produce(Produce),
    /// The coordinator's log position, for the verification with this key.
    Verified(u64, Produce, i64),
    Marker(MarkerWrite),
    MarkerWritten(MarkerWrite),
    /// A final response: the producer's epoch, or `None` for an error.
    ToClient(RequestId, Option<ProducerEpoch>),
}

/// What happens when an append has completed.
enum Continuation {
    /// A step of the coordinator with this number.
    Step(u64, Option<Message>, Vec<(Name, Marker, Partitions)>),
    Produce(Produce),
    Marker(MarkerWrite),
}

struct Workload<'a> {
    world: &'a mut World,
    clients: Vec<Copier>,
    /// The coordinator on each broker that believes it leads the state group.
    coordinators: BTreeMap<usize, Coordinator>,
    verifications: BTreeMap<u64, (usize, PendingVerification)>,
    /// The messages in flight, each with the round in which it arrives.
    messages: Vec<(usize, Message)>,
    appended: Arc<Mutex<Vec<(Continuation, Response)>>>,
    /// The epoch at which the producers start.
    first_epoch: i16,
    round: usize,
    next_id: u64,
}

pub fn run(world: &mut World) -> CheckResult {
    world.clients.producers.clear();
    let mut workload = Workload {
        first_epoch: [0, ProducerEpoch::LAST - world.rng.random_range(0..6)]
            [world.rng.random_range(0..2)],
        world,
        clients: vec![Copier::new(Protocol::V1), Copier::new(Protocol::V2)],
        coordinators: BTreeMap::new(),
        verifications: BTreeMap::new(),
        messages: Vec::new(),
        appended: Arc::default(),
        round: 0,
        next_id: 1000,
    };
    for _ in 0..ROUNDS {
        workload.inject_events()?;
        workload.advance()?;
    }
    workload.world.heal()?;
    for _ in 0..MAX_HEALING_ROUNDS {
        workload.world.step += 1;
        workload.world.round()?;
        workload.advance()?;
        if workload.is_finished() {
            return workload.check_output();
        }
    }
    violation("a transaction or a client still hangs after healing")
}

impl Workload<'_> {
    /// Runs random events, and then lets the healthy brokers replicate.
    fn inject_events(&mut self) -> CheckResult {
        let world = &mut *self.world;
        for _ in 0..EVENTS_PER_ROUND {
            world.step += 1;
            match world.plan.random_event(&mut world.rng) {
                Event::Produce | Event::DeleteRecords => world.apply_event(Event::Read)?,
                event => world.apply_event(event)?,
            }
        }
        if world.rng.random_bool(0.05) {
            world.apply_event(Event::Restart)?;
            world.apply_event(Event::Heal)?;
        }
        world.apply_event(Event::Tick)?;
        for _ in 0..3 {
            for broker in 0..world.brokers.len() {
                let is_stalled = world.step < world.brokers[broker].stalled_until;
                if world.brokers[broker].is_up() && !world.is_paused(broker) && !is_stalled {
                    world.flush(broker)?;
                }
            }
            for _ in 0..world.network.len() {
                world.deliver_one()?;
            }
        }
        Ok(())
    }

    fn advance(&mut self) -> CheckResult {
        self.round += 1;
        let appended = std::mem::take(&mut *self.appended.lock());
        for (continuation, response) in appended {
            match continuation {
                Continuation::Step(number, message, prepared) => {
                    self.on_step_appended(number, response.is_ok(), message, prepared);
                }
                Continuation::Produce(produce) => self.on_batch_appended(&produce, &response),
                Continuation::Marker(write) => self.on_marker_appended(&write, &response),
            }
        }
        self.run_coordinators()?;
        for client in 0..self.clients.len() {
            self.run_client(client)?;
        }
        while let Some(at) = self.messages.iter().position(|(due, _)| *due <= self.round) {
            let (_, message) = self.messages.remove(at);
            self.deliver(message)?;
        }
        Ok(())
    }

    fn deliver(&mut self, message: Message) -> CheckResult {
        match message {
            Message::ToCoordinator(id, request) => return self.coordinate(id, request),
            Message::Produce(produce) => return self.produce(produce),
            Message::Verified(key, produce, position) => {
                return self.on_verified(key, produce, position);
            }
            Message::Marker(write) => return self.write_marker(write),
            Message::MarkerWritten(write) => self.on_marker_written(&write),
            Message::ToClient(id, response) => self.on_response(id, response),
        }
        Ok(())
    }

    fn send(&mut self, message: Message) {
        let is_faulty = !self.world.is_healed;
        let rng = &mut self.world.rng;
        if is_faulty && rng.random_bool(0.25) {
            self.messages
                .push((self.round + rng.random_range(1..30), message.clone()));
        }
        if !is_faulty || rng.random_bool(0.9) {
            self.messages.push((self.round, message));
        }
    }

    fn new_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn append(
        &mut self,
        (broker, group): (usize, RaftGroupId),
        batch: Bytes,
        (origin, guard): (AppendOrigin, TransactionGuard),
        continuation: Continuation,
    ) -> CheckResult {
        let append = Append::new(batch, self.world.now_ms(), origin, &TopicConfig::default());
        let command = millrace_partition::Command::Append(append.unwrap().with_guard(guard));
        let appended = self.appended.clone();
        let reply = Reply::new(move |response| {
            let response = into_partition_result(response);
            appended.lock().push((continuation, response));
        });
        let worker = &mut self.world.running(broker).worker;
        worker.command(
            group,
            Command::Partition(command),
            Ack::Committed { voters: 1 },
            reply,
        );
        self.world.drive_worker(broker)
    }

    fn output_groups(&self) -> impl Iterator<Item = RaftGroupId> + use<> {
        (POSITIONS_GROUP.0..=self.world.plan.groups.min(3)).map(RaftGroupId)
    }

    fn is_finished(&self) -> bool {
        let is_open = |group| {
            self.world
                .oracle
                .model(group)
                .history
                .has_open_transaction(|_| true)
        };
        self.clients.iter().all(Copier::is_finished)
            && self.messages.is_empty()
            && !self.output_groups().any(is_open)
    }
}
