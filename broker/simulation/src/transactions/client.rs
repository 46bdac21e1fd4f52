//! The clients, and the checks on their output.

use super::leader::Produce;
use super::{Message, POSITIONS_GROUP, Request, RequestId, Workload};
use crate::oracle::{CheckResult, violation};
use millrace_common::ports::RaftGroupId;
use millrace_transaction::{ProducerEpoch, Protocol};
use millrace_wire::{BatchBuilder, BatchSettings};
use rand::RngExt;
use rand::seq::IteratorRandom as _;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The number of rounds after which a request is repeated.
const RETRY_ROUNDS: usize = 5;

#[derive(Clone, Copy)]
enum Operation {
    Init,
    Add(RaftGroupId),
    /// Writes a copied number or, with the key "position", the next number to copy.
    Write(RaftGroupId, &'static str, u64),
    End(bool),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// No commit was requested.
    Aborted,
    Unknown,
    Committed,
}

pub struct Copier {
    pub protocol: Protocol,
    producer: Option<ProducerEpoch>,
    producer_ids: BTreeSet<i64>,
    sequences: BTreeMap<RaftGroupId, i32>,
    /// The first operation is in flight.
    operations: VecDeque<Operation>,
    request: u64,
    retry_at: usize,
    /// The outcome and number of records of each transaction.
    transactions: Vec<(Outcome, usize)>,
    has_committed_since_healing: bool,
}

impl Copier {
    pub fn new(protocol: Protocol) -> Copier {
        Copier {
            protocol,
            producer: None,
            producer_ids: BTreeSet::new(),
            sequences: BTreeMap::new(),
            operations: [Operation::Init].into(),
            request: 0,
            retry_at: 0,
            transactions: Vec::new(),
            has_committed_since_healing: false,
        }
    }

    pub fn is_finished(&self) -> bool {
        self.has_committed_since_healing
    }

    /// Abandons the request in flight, and continues with these operations.
    fn switch_to(&mut self, operations: &[Operation]) {
        self.operations = operations.iter().copied().collect();
        (self.request, self.retry_at) = (self.request + 1, 0);
    }
}

impl Workload<'_> {
    pub fn run_client(&mut self, index: usize) -> CheckResult {
        if self.clients[index].operations.is_empty() {
            self.begin_transaction(index);
        }
        let is_faulty = !self.world.is_healed;
        let rng = &mut self.world.rng;
        let client = &mut self.clients[index];
        let Some(operation) = client
            .operations
            .front()
            .copied()
            .filter(|_| client.retry_at <= self.round)
        else {
            return Ok(());
        };
        client.retry_at = self.round + RETRY_ROUNDS;
        let request_id = (index, client.request);
        let message = client.message_for(request_id, operation);
        let is_v1 = client.protocol == Protocol::V1;
        if is_faulty && rng.random_bool(0.02) {
            // The application restarts.
            client.producer = None;
            client.switch_to(&[Operation::Init]);
        } else if is_faulty && matches!(operation, Operation::Write(..)) && rng.random_bool(0.08) {
            // The write times out. A V1 producer then needs a new epoch for its sequence numbers.
            let recovery = [Operation::End(false), Operation::Init];
            client.switch_to(&recovery[..1 + usize::from(is_v1)]);
            self.messages
                .push((self.round + rng.random_range(1..20), message));
            return Ok(());
        }
        if is_v1 && matches!(operation, Operation::End(_)) {
            return self.deliver(message);
        }
        self.send(message);
        Ok(())
    }

    fn begin_transaction(&mut self, index: usize) {
        let client = &self.clients[index];
        // Like OffsetFetch with `require_stable`, wait until the position is no longer pending.
        let history = &self.world.oracle.model(POSITIONS_GROUP).history;
        if client.is_finished()
            || history.has_open_transaction(|id| client.producer_ids.contains(&id))
        {
            return;
        }
        let position = self.position(index);
        let end = position + self.world.rng.random_range(1..=2);
        let mut writes = Vec::new();
        for number in position..end {
            writes.push((
                self.output_groups().choose(&mut self.world.rng).unwrap(),
                "copy",
                number,
            ));
        }
        writes.push((POSITIONS_GROUP, "position", end));
        let client = &mut self.clients[index];
        client.transactions.push((Outcome::Aborted, writes.len()));
        let mut added = BTreeSet::new();
        for (group, key, number) in writes {
            if client.protocol == Protocol::V1 && added.insert(group) {
                client.operations.push_back(Operation::Add(group));
            }
            client
                .operations
                .push_back(Operation::Write(group, key, number));
        }
        client
            .operations
            .push_back(Operation::End(self.world.rng.random_bool(0.7)));
    }

    pub fn on_response(&mut self, (index, request): RequestId, response: Option<ProducerEpoch>) {
        let client = &mut self.clients[index];
        if request != client.request {
            return;
        }
        let Some(producer) = response else {
            // Try to recover with the current epoch once, and then start as a new producer.
            if let Some(Operation::Init) = client.operations.front() {
                client.producer = None;
            }
            return client.switch_to(&[Operation::Init]);
        };
        (client.request, client.retry_at) = (request + 1, 0);
        match client.operations.pop_front() {
            Some(Operation::Write(group, ..)) => *client.sequences.entry(group).or_default() += 1,
            Some(Operation::End(true)) => {
                client.transactions.last_mut().unwrap().0 = Outcome::Committed;
                client.has_committed_since_healing = self.world.is_healed;
            }
            _ => {}
        }
        if client.producer.replace(producer) != Some(producer) {
            client.sequences.clear();
            client.producer_ids.insert(producer.id);
        }
    }

    /// Returns the transaction and number of each record of a client that consumers see.
    fn visible(&self, index: usize, key: &str) -> Vec<(usize, u64)> {
        let key = format!("{key} {index}");
        let mut visible = Vec::new();
        for group in self.output_groups() {
            let history = &self.world.oracle.model(group).history;
            for (offset, record) in history.records() {
                if record.key.as_deref() == Some(key.as_bytes())
                    && history.is_visible_to_read_committed(offset)
                {
                    let value = std::str::from_utf8(record.value.as_ref().unwrap()).unwrap();
                    let (transaction, number) = value.split_once(' ').unwrap();
                    visible.push((transaction.parse().unwrap(), number.parse().unwrap()));
                }
            }
        }
        visible
    }

    fn position(&self, index: usize) -> u64 {
        self.visible(index, "position")
            .last()
            .map_or(0, |(_, position)| *position)
    }

    pub fn check_output(&self) -> CheckResult {
        for (index, client) in self.clients.iter().enumerate() {
            let copies = self.visible(index, "copy");
            let positions = self.visible(index, "position");
            for (at, (outcome, records)) in client.transactions.iter().enumerate() {
                let visible = copies
                    .iter()
                    .chain(&positions)
                    .filter(|(of, _)| *of == at)
                    .count();
                let is_allowed = (visible == 0 && *outcome != Outcome::Committed)
                    || (visible == *records && *outcome != Outcome::Aborted);
                if !is_allowed {
                    return violation(format!(
                        "{:?} transaction {at} is {outcome:?}, but {visible} of its {records} records are visible",
                        client.protocol
                    ));
                }
            }
            let mut numbers: Vec<u64> = copies.iter().map(|(_, number)| *number).collect();
            numbers.sort_unstable();
            let position = self.position(index);
            if !numbers.iter().copied().eq(0..position) {
                return violation(format!(
                    "client {index} is at position {position}, but copied {numbers:?}"
                ));
            }
        }
        Ok(())
    }
}

impl Copier {
    fn message_for(&mut self, request_id: RequestId, operation: Operation) -> Message {
        let request = match (operation, self.producer) {
            (Operation::Init, expected) | (_, expected @ None) => Request::Init(expected),
            (Operation::Add(group), Some(producer)) => Request::Add(producer, group),
            (Operation::End(is_commit), Some(producer)) => {
                if is_commit {
                    self.transactions.last_mut().unwrap().0 = Outcome::Unknown;
                }
                Request::End(producer, is_commit)
            }
            (Operation::Write(group, key, number), Some(producer)) => {
                let mut batch = BatchBuilder::new(BatchSettings {
                    producer_id: producer.id,
                    producer_epoch: producer.epoch,
                    base_sequence: self.sequences.get(&group).copied().unwrap_or(0),
                    is_transactional: true,
                    ..BatchSettings::default()
                });
                let key = format!("{key} {}", request_id.0);
                let value = format!("{} {number}", self.transactions.len() - 1);
                batch.push(0, Some(key.as_bytes()), Some(value.as_bytes()));
                let batch = batch.build().unwrap();
                return Message::Produce(Produce {
                    request_id,
                    producer,
                    group,
                    batch,
                });
            }
        };
        Message::ToCoordinator(request_id, request)
    }
}
