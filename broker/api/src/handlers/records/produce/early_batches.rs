//! Keeps a producer's batches in order while their partition is being created.
//!
//! A client can learn of a new partition before its leader does. The leader then rejects the first
//! batch, but would accept the second, because an unknown producer may start at any sequence
//! (KIP-360). There is no replica yet that could remember the rejection, so the connection does,
//! and passes it to the replica with the producer's next batch.

use millrace_limits::Holder;
use millrace_partition::view::{PartitionView, RETRY_WINDOW};
use millrace_wire::BatchHeader;
use millrace_wire::messages::Uuid;
use millrace_wire::messages::produce_request::PartitionProduceData;
use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::time::Instant;

/// The maximum number of rejected batches that one connection remembers.
const MAX_EARLY_BATCHES: usize = 1_000;

/// A connection's idempotent batches that were rejected for lack of a local replica.
#[derive(Default)]
pub struct EarlyBatches {
    /// The first rejected sequence, by a hash of the partition and the producer.
    sequences: HashMap<u64, i32>,
    last_rejection: Option<Instant>,
}

impl EarlyBatches {
    /// Must be called for each batch before it is appended or rejected. The topic's name and ID
    /// are those in the request.
    pub(super) fn track(
        &mut self,
        name: &str,
        topic_id: Uuid,
        data: &PartitionProduceData,
        replica: Option<&PartitionView>,
        holder: &Holder,
    ) {
        if self
            .last_rejection
            .is_some_and(|at| at.elapsed() >= RETRY_WINDOW)
        {
            *self = EarlyBatches::default();
        }
        if replica.is_some() && self.sequences.is_empty() {
            return;
        }
        let header = match data.records.as_deref().map(BatchHeader::decode) {
            Some(Ok(header)) if header.producer_id >= 0 && header.base_sequence >= 0 => header,
            _ => return,
        };

        // Legal names are shorter than this. A longer one would be slow to hash for every batch.
        let name = &name[..name.floor_char_boundary(256)];
        let producer = (header.producer_id, header.producer_epoch);
        let key = self
            .sequences
            .hasher()
            .hash_one((name, topic_id, data.index, producer));

        if let Some(replica) = replica {
            if let Some(rejected) = self.sequences.remove(&key)
                && rejected != header.base_sequence
            {
                replica.record_rejected_batch(producer, rejected, holder);
            }
        } else if self.sequences.len() < MAX_EARLY_BATCHES {
            self.sequences.entry(key).or_insert(header.base_sequence);
            self.last_rejection = Some(Instant::now());
        }
    }
}
