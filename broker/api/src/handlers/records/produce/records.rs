//! Validation of produced records.
//!
//! As in Kafka, every record is validated before it is appended, so that consumers and log
//! compaction can read whatever is stored. Batches are recompressed if the topic requires a
//! different codec.
//!
//! Small batches are validated inline. Larger ones run in the work pool, several in each turn, with
//! a shared bound on decoder memory. All batches of a request share one budget.

use super::rejection::ProduceRejection;
use bytes::{Bytes, BytesMut};
use millrace_config::{CompressionType, TimestampType, TopicConfig};
use millrace_limits::{Holder, MemoryBudget, WorkBudget};
use millrace_wire::batch::{
    self, BatchMut, ProducedRecordsError, RecordRules, RecordsError, RecordsSummary,
    TimestampType as Stamped,
};
use millrace_wire::compression::{self, Codec, decoder_memory_bytes};
use millrace_wire::{Batch, Compression, ErrorCode};
use std::time::{Duration, Instant};

/// Maximum decompressed size of a batch. It exceeds what producers batch in practice, and matches
/// what the broker can read back.
pub const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;

/// Uncompressed batches up to this size are validated inline. That takes 0.1 ms with the smallest
/// possible records.
const MAX_INLINE_BYTES: usize = 128 << 10;
/// Compressed batches up to this size are validated inline if they decompress to at most
/// [`MAX_INLINE_DECOMPRESSED_BYTES`].
const MAX_INLINE_COMPRESSED_BYTES: usize = 16 << 10;
const MAX_INLINE_DECOMPRESSED_BYTES: usize = 64 << 10;
/// Inline validation also requires a decoder that needs at most this much memory.
const MAX_INLINE_DECODER_BYTES: usize = 512 << 10;

/// The most memory that is reserved for the output of an encoder other than zstd.
const MAX_ENCODER_BYTES: usize = 16 << 20;

/// A request may decompress to this many bytes, plus [`BUDGET_PER_BYTE`] for each of its own.
const BASE_BUDGET: usize = 2 * MAX_DECOMPRESSED_BYTES;
const BUDGET_PER_BYTE: usize = 64;

/// After a request's small batches have taken this long, the rest move to the work pool.
const MAX_INLINE_TIME: Duration = Duration::from_millis(2);

/// A turn in the work pool ends once its batches have this many bytes, compressed and decompressed
/// together. Starting the next turn takes two thread switches.
const MAX_TURN_BYTES: usize = 2 << 20;

/// Validates the batches of one request.
pub struct BatchValidator<'a> {
    memory: &'a MemoryBudget,
    budget: WorkBudget,
    inline_time: Duration,
    /// The unused part of [`MAX_TURN_BYTES`]. It is zero before the first turn.
    turn_bytes_left: usize,
}

/// A topic's requirements for produced batches.
#[derive(Clone, Debug)]
pub struct BatchPolicy {
    rules: RecordRules,
    /// `None` keeps the producer's codec.
    codec: Option<Codec>,
    keeps_timestamps: bool,
    max_message_bytes: usize,
}

impl BatchPolicy {
    /// A timestamp may be as late as either the cluster time or the system's clock allows. When a host
    /// resumes from suspension, the cluster time follows only a moment later, and producers do not
    /// retry the error.
    pub fn for_topic(config: &TopicConfig, now_ms: i64, system_ms: i64) -> BatchPolicy {
        let keeps_timestamps = config.message_timestamp_type == TimestampType::CreateTime;
        let earliest = now_ms.saturating_sub(config.message_timestamp_before_max_ms);
        let latest = now_ms
            .max(system_ms)
            .saturating_add(config.message_timestamp_after_max_ms);
        BatchPolicy {
            rules: RecordRules {
                needs_keys: config.cleanup_policy.compacts,
                timestamps: keeps_timestamps.then_some(earliest..=latest),
                limit_bytes: MAX_DECOMPRESSED_BYTES,
            },
            codec: codec(config.compression_type),
            keeps_timestamps,
            max_message_bytes: config.max_message_bytes as usize,
        }
    }

    /// Returns the codec to recompress the batch with, if it differs from the batch's own.
    fn target_codec(&self, batch: &Batch) -> Option<Codec> {
        let found = batch.header().attributes.compression().ok()?;
        self.codec.filter(|codec| codec.compression != found)
    }
}

fn codec(policy: CompressionType) -> Option<Codec> {
    let with_level = |compression, level| Codec { compression, level };
    Some(match policy {
        CompressionType::Producer => return None,
        CompressionType::Uncompressed => Compression::None.into(),
        CompressionType::Gzip(level) => with_level(Compression::Gzip, level.map(i32::from)),
        CompressionType::Snappy => Compression::Snappy.into(),
        CompressionType::Lz4(level) => with_level(Compression::Lz4, Some(i32::from(level))),
        CompressionType::Zstd(level) => with_level(Compression::Zstd, Some(level)),
    })
}

impl BatchValidator<'_> {
    pub fn new(memory: &MemoryBudget, request_bytes: usize) -> BatchValidator<'_> {
        BatchValidator {
            memory,
            budget: WorkBudget::new(BASE_BUDGET + BUDGET_PER_BYTE * request_bytes),
            inline_time: Duration::ZERO,
            turn_bytes_left: 0,
        }
    }

    /// Validates a batch and returns the bytes to append. Before any expensive step, this awaits
    /// `offload`, which must start a turn in the work pool, unless the current turn has room.
    pub async fn validate(
        &mut self,
        batch: Batch,
        policy: BatchPolicy,
        holder: &Holder,
        offload: impl Future<Output = ()>,
    ) -> Result<Bytes, ProduceRejection> {
        let bytes = batch.header().size_bytes;
        if bytes > policy.max_message_bytes {
            let limit = policy.max_message_bytes;
            let reason = format!("the batch has {bytes} bytes, max.message.bytes is {limit}");
            return Err(ProduceRejection::without_log_start(
                ErrorCode::MessageTooLarge,
                reason,
            ));
        }
        if self.budget.remaining() == 0 {
            // The error is retriable, and a retry no longer contains the earlier batches.
            let reason = "the request's batches decompress to too many bytes; send fewer at a time";
            return Err(ProduceRejection::without_log_start(
                ErrorCode::RequestTimedOut,
                reason.to_owned(),
            )
            .with_message());
        }

        let mut offload = Some(offload);
        if let Some(offload) = offload.take_if(|_| self.inline_time > MAX_INLINE_TIME) {
            self.start_turn(offload).await;
        }

        let started = Instant::now();
        let validated = validate_inline(&batch, &policy);
        self.inline_time += started.elapsed();
        if let Some(validated) = validated {
            self.spend(&validated, MAX_INLINE_DECOMPRESSED_BYTES);
            return fix_header(batch, validated, &policy);
        }

        let _reservation = self
            .memory
            .reserve(holder, memory_bytes(&batch, &policy))
            .await;
        if let Some(offload) = offload.take_if(|_| self.turn_bytes_left == 0) {
            self.start_turn(offload).await;
        }

        let validated = batch.validate_produced_records(&policy.rules);
        self.spend(&validated, MAX_DECOMPRESSED_BYTES);
        let turn_bytes = match (&validated, policy.target_codec(&batch)) {
            (Ok(summary), None) => bytes + summary.bytes,
            // The sizes do not tell the cost of an invalid batch, or of recompression.
            _ => MAX_TURN_BYTES,
        };
        self.turn_bytes_left = self.turn_bytes_left.saturating_sub(turn_bytes);

        match (&validated, policy.target_codec(&batch)) {
            (Ok(produced), Some(codec)) => {
                batch.verify_crc().map_err(ProduceRejection::corrupt)?;
                let bytes = batch.recompressed(codec, *produced, policy.max_message_bytes)?;
                let batch = Batch::decode(bytes).map_err(ProduceRejection::corrupt)?;
                fix_header(batch, validated, &policy)
            }
            _ => fix_header(batch, validated, &policy),
        }
    }

    async fn start_turn(&mut self, offload: impl Future<Output = ()>) {
        offload.await;
        self.inline_time = Duration::ZERO;
        self.turn_bytes_left = MAX_TURN_BYTES;
    }

    /// Charges a batch's decompressed size, or `max_bytes` if it is invalid. The work has been done,
    /// so an exhausted budget affects only the following batches.
    fn spend(&self, validated: &Result<RecordsSummary, ProducedRecordsError>, max_bytes: usize) {
        let _ = self.budget.spend(
            validated
                .as_ref()
                .map_or(max_bytes, |summary| summary.bytes),
        );
    }
}

/// Validates the records inline if that is cheap. Returns `None` otherwise.
fn validate_inline(
    batch: &Batch,
    policy: &BatchPolicy,
) -> Option<Result<RecordsSummary, ProducedRecordsError>> {
    let codec = batch.header().attributes.compression();
    if policy.target_codec(batch).is_some() {
        return None;
    }
    let payload = batch.payload();
    match codec {
        // An unknown codec is rejected without reading the records.
        Err(_) => Some(batch.validate_produced_records(&policy.rules)),
        Ok(Compression::None) => (payload.len() <= MAX_INLINE_BYTES)
            .then(|| batch.validate_produced_records(&policy.rules)),
        Ok(codec) => {
            // The output limit already bounds the memory of these two decoders: zstd decompresses
            // straight into the output, and lz4's block buffer barely exceeds that limit.
            let has_small_decoder = matches!(codec, Compression::Zstd | Compression::Lz4)
                || decoder_memory_bytes(codec, &payload) <= MAX_INLINE_DECODER_BYTES;
            if payload.len() > MAX_INLINE_COMPRESSED_BYTES || !has_small_decoder {
                return None;
            }
            match compression::decompress(codec, &payload, MAX_INLINE_DECOMPRESSED_BYTES) {
                Ok(section) => Some(batch.validate_decompressed_records(&section, &policy.rules)),
                Err(compression::Error::TooLarge { .. }) => None,
                Err(error) => Some(Err(RecordsError::Compression(error).into())),
            }
        }
    }
}

/// Estimates the memory needed to validate the batch and, if necessary, recompress it.
fn memory_bytes(batch: &Batch, policy: &BatchPolicy) -> usize {
    let Ok(found) = batch.header().attributes.compression() else {
        return 0;
    };
    let payload = batch.payload();
    let decoder = decoder_memory_bytes(found, &payload);
    let encoder = match policy.target_codec(batch) {
        None => 0,
        // The decompressed size is not known yet, and zstd's tables grow with it.
        Some(codec) => match (codec.compression, found) {
            (Compression::Zstd, Compression::None) => payload.len().saturating_mul(8),
            (Compression::Zstd, _) => payload.len().saturating_mul(64),
            _ => policy.max_message_bytes.min(MAX_ENCODER_BYTES),
        },
    };
    decoder.saturating_add(encoder)
}

/// Corrects the batch header if necessary: the max timestamp must match the records, and the
/// timestamp type must be CreateTime.
fn fix_header(
    batch: Batch,
    validated: Result<RecordsSummary, ProducedRecordsError>,
    policy: &BatchPolicy,
) -> Result<Bytes, ProduceRejection> {
    let produced = match validated {
        Ok(produced) => produced,
        // Check the CRC first: a batch corrupted in transit must get a retriable error, however the
        // corruption shows up.
        Err(rejection) => {
            batch.verify_crc().map_err(ProduceRejection::corrupt)?;
            return Err(rejection.into());
        }
    };
    let header = batch.header();
    let is_correct = header.attributes.timestamp_type() == Stamped::Create
        && header.max_timestamp_ms == produced.max_timestamp_ms;
    if !policy.keeps_timestamps || is_correct {
        return Ok(batch.into_bytes());
    }
    batch.verify_crc().map_err(ProduceRejection::corrupt)?;
    set_create_time(batch.into_bytes(), produced.max_timestamp_ms)
        .map_err(ProduceRejection::corrupt)
}

fn set_create_time(bytes: Bytes, max_timestamp_ms: i64) -> Result<Bytes, batch::Error> {
    let mut bytes = bytes
        .try_into_mut()
        .unwrap_or_else(|shared| BytesMut::from(&shared[..]));
    let (mut batch, _) = BatchMut::split_first(&mut bytes)?;
    batch.set_create_time(max_timestamp_ms);
    Ok(bytes.freeze())
}

#[cfg(test)]
#[path = "records_tests.rs"]
mod tests;
