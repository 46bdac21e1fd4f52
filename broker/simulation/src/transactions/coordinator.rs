//! Runs the real transaction state machine on the leaders of the state group.

use super::leader::MarkerWrite;
use super::{Continuation, Message, Request, RequestId, STATE_GROUP, Workload};
use crate::oracle::CheckResult;
use crate::plan::InjectedBug;
use millrace_common::ports::RaftGroupId;
use millrace_partition::{AppendOrigin, Positions, TransactionGuard};
use millrace_transaction::{
    Marker, Name, Partitions, Protocol, Rejection, Step, TransactionStateMachine,
};
use millrace_wire::transaction_records::{
    TransactionLogKey, TransactionLogValue, TransactionRecord,
};
use millrace_wire::{BatchBuilder, BatchSettings};
use rand::RngExt;

const TIMEOUT_MS: i32 = 1500;
const TOPIC: &str = "output";

pub struct Coordinator {
    number: u64,
    incarnation: u64,
    positions: Positions,
    transactions: TransactionStateMachine,
    /// The prepared transactions, each with the partitions that still lack its marker.
    completing: Vec<(Name, Marker, Vec<RaftGroupId>)>,
}

impl Workload<'_> {
    fn leader_positions(&self, broker: usize, group: RaftGroupId) -> Option<Positions> {
        let positions = self.world.brokers[broker]
            .running
            .as_ref()?
            .positions(group)?;
        positions.is_serving_leader().then_some(positions)
    }

    /// Loads and unloads coordinators, aborts timed-out transactions and sends markers.
    pub fn run_coordinators(&mut self) -> CheckResult {
        for broker in 0..self.world.brokers.len() {
            if !self.has_coordinator(broker) {
                self.coordinators.remove(&broker);
                self.load(broker)?;
                continue;
            }
            if self.round.is_multiple_of(20) {
                self.step(broker, |transactions, step| {
                    transactions.abort_timed_out(step);
                    None
                })?;
            }
            self.send_markers(broker)?;
        }
        Ok(())
    }

    fn has_coordinator(&self, broker: usize) -> bool {
        let term = self.leader_positions(broker, STATE_GROUP).map(|it| it.term);
        self.coordinators.get(&broker).is_some_and(|it| {
            term == Some(it.positions.term)
                && it.incarnation == self.world.brokers[broker].incarnation
        })
    }

    fn load(&mut self, broker: usize) -> CheckResult {
        let positions = self.leader_positions(broker, STATE_GROUP);
        let Some(positions) = positions.filter(|it| it.high_watermark == it.log_end) else {
            return Ok(());
        };

        let mut transactions = TransactionStateMachine::default();
        for client in 0..self.clients.len() {
            let value = TransactionLogValue::default()
                .with_producer_id(client as i64)
                .with_producer_epoch(self.first_epoch);
            let key = TransactionLogKey::default().with_transactional_id(client.to_string().into());
            transactions.replay(
                -1,
                &TransactionRecord {
                    key,
                    value: Some(value),
                },
            );
        }

        let records = self.world.oracle.model(STATE_GROUP).history.records();
        for (offset, record) in records.take_while(|(offset, _)| *offset < positions.log_end.0) {
            let decoded =
                TransactionRecord::decode(record.key.clone().unwrap(), record.value.clone());
            if let Some(record) = decoded.unwrap() {
                transactions.replay(offset, &record);
            }
        }

        let coordinator = Coordinator {
            number: self.new_id(),
            incarnation: self.world.brokers[broker].incarnation,
            positions,
            transactions,
            completing: Vec::new(),
        };
        self.coordinators.insert(broker, coordinator);
        self.step(broker, |transactions, step| {
            transactions.resume(step);
            None
        })
    }

    /// Runs a step, whose message is sent once its records are committed.
    fn step(
        &mut self,
        broker: usize,
        run: impl FnOnce(&mut TransactionStateMachine, &mut Step) -> Option<Message>,
    ) -> CheckResult {
        if !self.has_coordinator(broker) {
            return Ok(());
        }
        let mut step = Step {
            now_ms: self.world.clock_ms(broker),
            new_producer_id: Some(self.new_id() as i64),
            ..Step::default()
        };
        let coordinator = self.coordinators.get_mut(&broker).unwrap();
        let message = run(&mut coordinator.transactions, &mut step);
        let mut batch = BatchBuilder::new(BatchSettings::default());
        for (key, value) in step.records.iter().map(|record| record.encode().unwrap()) {
            batch.push(step.now_ms, Some(&key), value.as_deref());
        }
        if step.records.is_empty() {
            // A record of an unknown type stands in for the confirmation of leadership.
            batch.push(step.now_ms, Some(b"??"), Some(b""));
        }
        let origin = AppendOrigin::Coordinator {
            term: coordinator.positions.term,
        };
        let continuation = Continuation::Step(coordinator.number, message, step.prepared);
        let batch = batch.build().unwrap();
        self.append(
            (broker, STATE_GROUP),
            batch,
            (origin, TransactionGuard::None),
            continuation,
        )
    }

    pub fn on_step_appended(
        &mut self,
        number: u64,
        is_committed: bool,
        message: Option<Message>,
        prepared: Vec<(Name, Marker, Partitions)>,
    ) {
        self.coordinators
            .retain(|_, it| it.number != number || is_committed);
        let Some(coordinator) = self
            .coordinators
            .values_mut()
            .find(|it| it.number == number)
        else {
            return;
        };
        for (id, marker, partitions) in prepared {
            let groups = partitions
                .values()
                .flatten()
                .map(|index| RaftGroupId(*index as u64));
            coordinator.completing.push((id, marker, groups.collect()));
        }
        if let Some(message) = message {
            self.send(message);
        }
    }

    pub fn coordinate(&mut self, request_id: RequestId, request: Request) -> CheckResult {
        let Some(broker) = self.world.pick_broker(STATE_GROUP) else {
            return Ok(());
        };
        let id = request_id.0.to_string();
        let protocol = self.clients[request_id.0].protocol;
        let skips_bump = self.world.plan.has_bug(InjectedBug::SkipEpochBump);
        let partitions =
            |group: RaftGroupId| Partitions::from([(TOPIC.into(), [group.0 as i32].into())]);

        self.step(broker, |transactions, step| {
            let result = match request {
                Request::Init(expected) => {
                    transactions.init_producer(step, &id, TIMEOUT_MS, expected)
                }
                Request::Add(producer, group) => transactions
                    .add_partitions(step, &id, producer, &partitions(group))
                    .map(|()| producer),
                Request::End(producer, is_commit) => {
                    let protocol = if skips_bump { Protocol::V1 } else { protocol };
                    transactions.end(step, &id, producer, is_commit, protocol)
                }
                Request::Verify(key, produce) => {
                    let producer = produce.producer;
                    let partitions = partitions(produce.group);
                    let is_verified = match protocol {
                        Protocol::V1 => transactions
                            .verify(&id, producer, &partitions)
                            .map(|it| it.is_empty()),
                        Protocol::V2 => transactions
                            .add_partitions(step, &id, producer, &partitions)
                            .map(|()| true),
                    };
                    match is_verified {
                        Ok(true) => {
                            return Some(Message::Verified(key, produce, transactions.log_end()));
                        }
                        Ok(false) => return Some(Message::ToClient(request_id, None)),
                        Err(rejection) => Err(rejection),
                    }
                }
            };
            // The client retries a request that gets no response.
            let is_retriable = result.is_err_and(|it: Rejection| it.code().is_retriable());
            (!is_retriable).then_some(Message::ToClient(request_id, result.ok()))
        })
    }

    fn send_markers(&mut self, broker: usize) -> CheckResult {
        let Some(coordinator) = self.coordinators.get(&broker) else {
            return Ok(());
        };
        let coordinator_epoch = coordinator.positions.leader_epoch();
        let completing = coordinator.completing.clone();
        let coordinator = self.coordinators.get_mut(&broker).unwrap();
        coordinator
            .completing
            .retain(|(.., remaining)| !remaining.is_empty());
        for (id, marker, remaining) in completing {
            if remaining.is_empty() {
                self.step(broker, |transactions, step| {
                    transactions.complete(step, &id, &marker);
                    None
                })?;
            }
            for group in remaining {
                let leader = self.world.pick_broker(group);
                if let Some(positions) = leader.and_then(|it| self.leader_positions(it, group))
                    && self.world.rng.random_bool(0.6)
                {
                    let leader_epoch = positions.leader_epoch();
                    self.send(Message::Marker(MarkerWrite {
                        marker,
                        group,
                        coordinator_epoch,
                        leader_epoch,
                    }));
                }
            }
        }
        Ok(())
    }

    pub fn on_marker_written(&mut self, write: &MarkerWrite) {
        let coordinators = self.coordinators.values_mut();
        for coordinator in
            coordinators.filter(|it| it.positions.leader_epoch() == write.coordinator_epoch)
        {
            for (_, marker, remaining) in &mut coordinator.completing {
                remaining.retain(|group| (*marker, *group) != (write.marker, write.group));
            }
        }
    }
}
