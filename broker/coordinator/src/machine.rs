//! The interface between the runtime and the state machines that it runs.

use crate::{OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use bytes::Bytes;
use millrace_group::Now;
use millrace_group::effects::{DeferredResponse, Effects, Ticket};
use millrace_group::state_machine::GroupStateMachine;
use millrace_transaction::{Step, TransactionStateMachine};
use millrace_wire::Error;
use millrace_wire::group_records::GroupRecord;
use millrace_wire::transaction_records::TransactionRecord;
use std::collections::BTreeSet;

/// The key and value of a record. A tombstone has no value.
pub type EncodedRecord = (Bytes, Option<Bytes>);

pub trait CoordinatorMachine: Send + 'static {
    /// The outputs of one step.
    type Effects: Default;

    /// The internal topic that stores the records.
    const TOPIC: &'static str;

    fn encode(effects: &Self::Effects) -> Result<Vec<EncodedRecord>, Error>;

    /// Returns the responses for requests that earlier steps left waiting.
    fn responses(_effects: Self::Effects) -> Vec<(Ticket, DeferredResponse)> {
        Vec::new()
    }

    /// Applies a stored record. `producer_id` is set if the record is part of a transaction.
    fn replay_record(
        &mut self,
        offset: i64,
        producer_id: Option<i64>,
        record: EncodedRecord,
    ) -> Result<(), Error>;

    fn replay_marker(&mut self, _producer_id: i64, _is_commit: bool) {}

    /// Returns the producers that have replayed records but no marker yet.
    fn open_producers(&self) -> BTreeSet<i64> {
        BTreeSet::new()
    }

    /// Called once, after the last record was replayed.
    fn on_loaded(&mut self, _now: Now) {}

    /// Fires expired timers.
    fn on_timer(&mut self, _now: Now, _effects: &mut Self::Effects) {}

    fn next_timer_ms(&self) -> Option<u64> {
        None
    }
}

impl CoordinatorMachine for GroupStateMachine {
    type Effects = Effects;

    const TOPIC: &'static str = OFFSETS_TOPIC;

    fn encode(effects: &Effects) -> Result<Vec<EncodedRecord>, Error> {
        effects.records.iter().map(GroupRecord::encode).collect()
    }

    fn responses(effects: Effects) -> Vec<(Ticket, DeferredResponse)> {
        effects.responses
    }

    fn replay_record(
        &mut self,
        _offset: i64,
        producer_id: Option<i64>,
        (key, value): EncodedRecord,
    ) -> Result<(), Error> {
        match (GroupRecord::decode(key, value)?, producer_id) {
            (Some(record), Some(producer_id)) => self.replay_in_transaction(producer_id, &record),
            (Some(record), None) => self.replay(&record),
            (None, _) => {}
        }
        Ok(())
    }

    fn replay_marker(&mut self, producer_id: i64, is_commit: bool) {
        self.end_transaction(producer_id, 0..u64::MAX, is_commit);
    }

    fn open_producers(&self) -> BTreeSet<i64> {
        self.pending().producer_ids()
    }

    fn on_loaded(&mut self, now: Now) {
        // No request is waiting yet, and starting session timers writes no records.
        let mut effects = Effects::default();
        self.resume(now, &mut effects);
        debug_assert!(effects.is_empty());
    }

    fn on_timer(&mut self, now: Now, effects: &mut Effects) {
        self.tick(now, effects);
    }

    fn next_timer_ms(&self) -> Option<u64> {
        self.next_ms()
    }
}

impl CoordinatorMachine for TransactionStateMachine {
    type Effects = Step;

    const TOPIC: &'static str = TRANSACTION_STATE_TOPIC;

    fn encode(step: &Step) -> Result<Vec<EncodedRecord>, Error> {
        step.records.iter().map(TransactionRecord::encode).collect()
    }

    fn replay_record(
        &mut self,
        offset: i64,
        _producer_id: Option<i64>,
        (key, value): EncodedRecord,
    ) -> Result<(), Error> {
        if let Some(record) = TransactionRecord::decode(key, value)? {
            self.replay(offset, &record);
        }
        Ok(())
    }
}
