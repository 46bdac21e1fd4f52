//! The encoding of producer states in snapshots and checkpoints.
//!
//! A snapshot lists all producers. A checkpoint may instead refer to a *base*, which lists the
//! producers without an open transaction as of an earlier offset. The checkpoint then lists only
//! the open transactions and the producers that have written since that offset.
//!
//! Each number of a producer is a varint, and most are relative to a similar one before them.

use super::ProducerStates;
use crate::codec::{DecodeError, Reader, encoded_count};
use crate::producer::{MAX_RECENT_BATCHES, Producer, RecentBatch};
use bytes::{BufMut, Bytes, BytesMut};
use crc32c::crc32c;
use millrace_common::ids::Offset;
use millrace_common::varint;

const VERSION: u8 = 3;
const MIN_PRODUCER_BYTES: usize = 7;

/// The stored end of the base, if there is none.
const NO_BASE: i64 = -1;
/// The stored first offset of the transaction, if none is open.
const NO_TRANSACTION: i64 = -1;

/// The values of the previous producer in a list, to which those of the next one are relative.
#[derive(Clone, Copy, Default)]
struct Previous {
    producer_id: i64,
    last_offset: i64,
    timestamp_ms: i64,
}

impl ProducerStates {
    /// Encodes all producers, or only those that the base which ends at `base_end` lacks.
    pub(crate) fn encode(&self, base_end: Option<Offset>, out: &mut BytesMut) {
        out.put_u8(VERSION);
        out.put_i64(base_end.map_or(NO_BASE, |end| end.0));
        out.put_i64(self.forgotten_below.0);

        let from = base_end.unwrap_or_default();
        let listed = self.closed.iter_from(&from).chain(self.open.iter());
        self.encode_list(&Vec::from_iter(listed.map(|(_, id)| *id)), out);
    }

    /// Encodes a base, followed by its checksum. `end` is the high watermark.
    pub(crate) fn encode_base(&self, end: Offset) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i64(end.0);
        let listed = Vec::from_iter(self.closed.iter().map(|(_, id)| *id));
        self.encode_list(&listed, &mut out);
        out.put_u32(crc32c(&out));
        out.freeze()
    }

    fn encode_list(&self, producer_ids: &[i64], out: &mut BytesMut) {
        out.put_u32(encoded_count(producer_ids.len()));
        let mut previous = Previous::default();
        for producer_id in producer_ids {
            let producer = self.get(*producer_id).expect("an indexed producer exists");
            encode_producer(*producer_id, producer, &mut previous, out);
        }
    }

    /// Also returns the end of the base that must be added with [`ProducerStates::add_base`].
    pub(crate) fn decode(
        reader: &mut Reader<'_>,
    ) -> Result<(ProducerStates, Option<Offset>), DecodeError> {
        reader.version("producers", VERSION)?;
        let base_end = reader.i64("end of the base")?;
        let mut producers = ProducerStates {
            forgotten_below: Offset(reader.i64("end of the forgotten producers")?),
            ..ProducerStates::default()
        };

        let mut previous = Previous::default();
        for _ in 0..reader.count("number of producers", MIN_PRODUCER_BYTES)? {
            let (producer_id, producer) = decode_producer(reader, &mut previous)?;
            producers.insert_decoded(reader, producer_id, producer)?;
        }
        Ok((producers, (base_end != NO_BASE).then_some(Offset(base_end))))
    }

    /// Adds the producers of a base that have neither written again nor been forgotten since.
    pub(crate) fn add_base(&mut self, base: &[u8], end: Offset) -> Result<(), DecodeError> {
        let (content, stored) = base.split_last_chunk().ok_or(DecodeError::MissingBase)?;
        let stored = u32::from_be_bytes(*stored);
        let computed = crc32c(content);
        if stored != computed {
            return Err(DecodeError::Checksum { stored, computed });
        }

        let reader = &mut Reader::new(content);
        if reader.i64("end of the base")? != end.0 {
            return Err(DecodeError::MissingBase);
        }
        let mut previous = Previous::default();
        for _ in 0..reader.count("number of producers", MIN_PRODUCER_BYTES)? {
            let (producer_id, producer) = decode_producer(reader, &mut previous)?;
            if producer.last_offset >= self.forgotten_below && self.get(producer_id).is_none() {
                self.insert_decoded(reader, producer_id, producer)?;
            }
        }
        reader.expect_end()
    }

    fn insert_decoded(
        &mut self,
        reader: &Reader<'_>,
        producer_id: i64,
        producer: Producer,
    ) -> Result<(), DecodeError> {
        let (index, offset) = match producer.transaction_start {
            Some(start) => (&self.open, start),
            None => (&self.closed, producer.last_offset),
        };
        if self.by_id.contains_key(&producer_id) {
            return Err(reader.invalid("producer id", producer_id, "must be listed only once"));
        }
        if offset < Offset(0) || index.contains_key(&offset) {
            let reason = "must not be negative or shared with another producer";
            return Err(reader.invalid("offset of a producer", offset.0, reason));
        }

        self.insert(producer_id, producer);
        Ok(())
    }
}

fn encode_producer(id: i64, producer: &Producer, previous: &mut Previous, out: &mut BytesMut) {
    let mut put = |value: i64, relative_to: i64| {
        varint::put(out, varint::zigzag(value.wrapping_sub(relative_to)));
    };
    let own = Previous {
        producer_id: id,
        last_offset: producer.last_offset.0,
        timestamp_ms: producer.last_timestamp_ms,
    };
    let transaction_start = producer.transaction_start;

    put(own.producer_id, previous.producer_id);
    put(own.last_offset, previous.last_offset);
    put(own.timestamp_ms, previous.timestamp_ms);
    put(producer.epoch.into(), 0);
    put(producer.coordinator_epoch.into(), 0);
    put(producer.last_marker_ms, 0);
    put(transaction_start.map_or(NO_TRANSACTION, |start| start.0), 0);

    put(producer.recent.len() as i64, 0);
    let mut sequence = 0;
    for batch in &producer.recent {
        put(batch.first_sequence.into(), sequence);
        put(batch.last_offset_delta.into(), 0);
        put(batch.base_offset.0, own.last_offset);
        put(batch.timestamp_ms, own.timestamp_ms);
        sequence = batch.first_sequence.into();
    }
    *previous = own;
}

fn decode_producer(
    reader: &mut Reader<'_>,
    previous: &mut Previous,
) -> Result<(i64, Producer), DecodeError> {
    let own = Previous {
        producer_id: reader.relative("producer id", previous.producer_id)?,
        last_offset: reader.relative("last offset of a producer", previous.last_offset)?,
        timestamp_ms: reader.relative("last timestamp of a producer", previous.timestamp_ms)?,
    };
    let producer = Producer {
        last_offset: Offset(own.last_offset),
        last_timestamp_ms: own.timestamp_ms,
        epoch: reader.relative("producer epoch", 0)?,
        coordinator_epoch: reader.relative("coordinator epoch", 0)?,
        last_marker_ms: reader.relative("timestamp of the last marker", 0)?,
        transaction_start: match reader.relative("first offset of a transaction", 0)? {
            NO_TRANSACTION => None,
            start => Some(Offset(start)),
        },
        recent: decode_recent(reader, own)?,
    };

    *previous = own;
    Ok((own.producer_id, producer))
}

fn decode_recent(
    reader: &mut Reader<'_>,
    own: Previous,
) -> Result<Box<[RecentBatch]>, DecodeError> {
    let field = "number of recent batches";
    let count: u8 = reader.relative(field, 0)?;
    if usize::from(count) > MAX_RECENT_BATCHES {
        return Err(reader.invalid(field, count.into(), "must be at most 5"));
    }

    let mut recent = Vec::with_capacity(count.into());
    let mut sequence = 0;
    for _ in 0..count {
        let batch = RecentBatch {
            first_sequence: reader.relative("first sequence", sequence)?,
            last_offset_delta: reader.relative("last offset delta", 0)?,
            base_offset: Offset(reader.relative("base offset of a batch", own.last_offset)?),
            timestamp_ms: reader.relative("timestamp of a batch", own.timestamp_ms)?,
        };
        let last_offset = batch
            .base_offset
            .0
            .saturating_add(batch.last_offset_delta.into());
        if batch.last_offset_delta < 0 || last_offset > own.last_offset {
            let reason = "must be between its base offset and its producer's last offset";
            return Err(reader.invalid("last offset of a batch", last_offset, reason));
        }

        sequence = batch.first_sequence.into();
        recent.push(batch);
    }
    Ok(recent.into())
}
