//! The commands that a partition accepts, their results, and their errors.

use super::batch_effect::BatchEffect;
use super::mirror::{MirrorAppend, MirrorChange, MirrorCommand, MirrorRejection};
use super::producer::ProducerRejection;
use super::producers::active::ActiveProducers;
use super::restored::RestoredLog;
use super::verification::TransactionGuard;
use millrace_common::ids::Offset;
use millrace_common::ports::Term;
use millrace_limits::Holder;
use millrace_share::{ShareChange, ShareCommand, ShareRejection};
use millrace_tiered::Manifest;
use millrace_wire::buffer::PooledBuffer;
use millrace_wire::features::MillraceVersion;
use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Clone, Debug)]
pub enum Command {
    Append(Append),
    /// Advances the log start for retention.
    SetLogStart(SetLogStart),
    /// Advances the log start for a client, which also has the records erased sooner.
    DeleteRecords(SetLogStart),
    Tiered(TieredCommand),
    Share(ShareCommand),
    Mirror(MirrorCommand),
}

impl Command {
    /// Returns the `millrace.version` that must be finalized before this command is proposed. See
    /// [`MillraceVersion`] for when a command needs a new level.
    pub fn required_level(&self) -> i16 {
        match self {
            Command::Append(append) => match append.origin {
                AppendOrigin::Client
                | AppendOrigin::Coordinator { .. }
                | AppendOrigin::TransactionMarkers { .. } => MillraceVersion::Base.level(),
            },
            Command::Share(share) => match share.change {
                ShareChange::Initialize { .. }
                | ShareChange::Update { .. }
                | ShareChange::Delete => MillraceVersion::Base.level(),
            },
            Command::Mirror(MirrorCommand::Change { change, .. }) => match change {
                MirrorChange::Follow { .. }
                | MirrorChange::Reverse { .. }
                | MirrorChange::Stop { .. }
                | MirrorChange::Verified { .. }
                | MirrorChange::Discard { .. }
                | MirrorChange::Promote { .. } => MillraceVersion::Base.level(),
            },
            Command::SetLogStart(_)
            | Command::DeleteRecords(_)
            | Command::Mirror(MirrorCommand::Append(_))
            | Command::Tiered(
                TieredCommand::SetLocalStart(_)
                | TieredCommand::SetManifest(_)
                | TieredCommand::Restore(_)
                | TieredCommand::AppendRestored(_)
                | TieredCommand::EndRestore { .. },
            ) => MillraceVersion::Base.level(),
        }
    }
}

#[derive(Clone, Debug)]
pub enum TieredCommand {
    /// Lets the replicas drop their records below this offset, as far as they are in the bucket.
    SetLocalStart(Offset),
    /// Commits an object that has been uploaded. A manifest without objects ends tiered storage,
    /// and moves the log start to the local start.
    SetManifest(Box<Manifest>),
    /// Makes an empty partition continue a log in the bucket. It has no effect on any other.
    Restore(Box<RestoredLog>),
    /// Appends batches from a restore point at their original offsets, as a mirror does.
    AppendRestored(Box<MirrorAppend>),
    /// Aborts the transactions that were open at the restore point, if the log ends as expected.
    EndRestore { expected_end: Offset, now_ms: i64 },
}

/// Appends batches to the log atomically. [`Append::new`] validates them on the caller's thread, so
/// that the raft worker, which serves many partitions, does not have to.
#[derive(Clone, Debug)]
pub struct Append {
    /// One or more valid v2 record batches. Offsets are assigned in place.
    pub(super) batches: PooledBuffer,
    /// The effect of each batch on producer state, with offsets counted from 0.
    pub(super) effects: Vec<BatchEffect>,
    pub(super) records: i64,
    pub(super) max_timestamp_ms: i64,
    /// Whether any of the batches has no timestamp.
    pub(super) lacks_timestamp: bool,
    /// The leader's clock, read once per command.
    pub(super) now_ms: i64,
    pub(super) origin: AppendOrigin,
    pub(super) guard: TransactionGuard,
    /// The principal to which the batches' producers are charged, if any.
    pub(super) holder: Option<Holder>,
    /// The pool that they are charged to.
    pub(super) active_producers: Option<Arc<ActiveProducers>>,
    /// A permit that is dropped when the raft worker has taken the append from its queue.
    pub(super) _queue_slot: Option<Arc<dyn Any + Send + Sync>>,
    /// A flag with which the sender withdraws the append while it waits in that queue.
    pub(super) canceled: Option<Arc<AtomicBool>>,
}

impl Append {
    pub fn with_guard(self, guard: TransactionGuard) -> Append {
        Append { guard, ..self }
    }

    pub fn charged_to(self, holder: Holder, pool: Arc<ActiveProducers>) -> Append {
        Append {
            holder: Some(holder),
            active_producers: Some(pool),
            ..self
        }
    }

    /// Keeps `slot` for as long as the append waits in the raft worker's queue.
    pub fn holding_while_queued(self, slot: Option<impl Any + Send + Sync>) -> Append {
        let _queue_slot = slot.map(|slot| Arc::new(slot) as _);
        Append {
            _queue_slot,
            ..self
        }
    }

    /// Rejects the append if `flag` is set by the time the raft worker takes it from its queue.
    pub fn canceled_by(self, flag: Arc<AtomicBool>) -> Append {
        let canceled = Some(flag);
        Append { canceled, ..self }
    }

    pub(super) fn is_canceled(&self) -> bool {
        let flag = self.canceled.as_ref();
        flag.is_some_and(|flag| flag.load(Ordering::Acquire))
    }

    pub fn holder(&self) -> Option<&Holder> {
        self.holder.as_ref()
    }
}

/// The source of an append, which determines the checks that apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A Produce request. Its records are already validated; the batches and their headers are
    /// checked here.
    Client,
    /// This broker's group or transaction coordinator, which writes without sequence numbers. It
    /// has loaded everything written before `term` and has not seen writes from later terms.
    Coordinator { term: Term },
    /// Control batches with which the transaction coordinator ends transactions.
    TransactionMarkers { transaction_version: u8 },
}

/// Removes the records below `offset` (DeleteRecords, retention).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetLogStart {
    /// The new log start offset. `None` means the high watermark (Kafka's -1).
    pub offset: Option<Offset>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    Appended(AppendInfo),
    /// The log start offset after the command has taken effect.
    LogStart(Offset),
    Tiered,
    Share,
    /// The end of the log after a mirror command.
    Mirror(Offset),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendInfo {
    pub base_offset: Offset,
    pub last_offset: Offset,
    /// `None` unless the topic uses `LogAppendTime`.
    pub log_append_time_ms: Option<i64>,
    pub log_start: Offset,
}

/// The reason a command was rejected, suitable for returning to a client. `position` is a byte
/// offset into the request's batches.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartitionRejection {
    #[error("this replica is not the leader in term {term}")]
    NotLeader { term: Term },
    #[error("the sender canceled the append before it was proposed")]
    Canceled,
    #[error("term {term} cannot be represented as a leader epoch")]
    TermTooLarge { term: Term },
    /// The batch is not in format v2, or its CRC does not match.
    #[error("batch at byte {position} is corrupt: {error}")]
    CorruptBatch {
        position: usize,
        error: millrace_wire::batch::Error,
    },
    /// The batch is well-formed, but its records are not.
    #[error("batch at byte {position} has corrupt records: {reason}")]
    CorruptRecords { position: usize, reason: String },
    #[error("batch at byte {position} is invalid: {reason}")]
    InvalidRecord { position: usize, reason: String },
    #[error("batch at byte {position} has {bytes} bytes, but max.message.bytes is {limit}")]
    MessageTooLarge {
        position: usize,
        bytes: usize,
        limit: u32,
    },
    #[error("batch at byte {position} has unsupported compression type {found}")]
    UnsupportedCompression { position: usize, found: u8 },
    #[error(transparent)]
    Producer(#[from] ProducerRejection),
    #[error(
        "an earlier batch of producer {producer_id} was just rejected and must be retried first"
    )]
    AwaitingEarlierBatch { producer_id: i64 },
    #[error("too many producers have written in the last few minutes; reuse producers")]
    TooManyProducers,
    #[error(
        "the transaction of producer {producer_id} must be verified with its coordinator again"
    )]
    TransactionNotVerified { producer_id: i64 },
    #[error("the marker belongs to an earlier transaction of producer {producer_id}")]
    StaleMarker { producer_id: i64 },
    #[error("offset {found} is outside the log range {log_start}..={high_watermark}")]
    OffsetOutOfRange {
        found: Offset,
        log_start: Offset,
        high_watermark: Offset,
    },
    #[error("records cannot be deleted: cleanup.policy does not contain delete")]
    DeletionNotAllowed,
    #[error("the manifest does not follow the partition's current one")]
    StaleManifest,
    #[error(transparent)]
    Share(#[from] ShareRejection),
    #[error(transparent)]
    Mirror(#[from] MirrorRejection),
    #[error(
        "this operation needs millrace.version level {required}, but the cluster is at level \
         {finalized}"
    )]
    FeatureNotFinalized { required: i16, finalized: i16 },
    #[error("the partition has no offsets left for {records} records after {log_end}")]
    OffsetsExhausted { records: u64, log_end: Offset },
}
