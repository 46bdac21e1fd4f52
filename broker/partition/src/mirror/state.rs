//! The replicated state of a mirror, and its encoding in raft entries and snapshots.

use super::MirrorRejection;
use crate::codec::{DecodeError, Reader, encoded_count};
use bytes::{BufMut as _, Bytes, BytesMut};
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ids::Offset;
use millrace_wire::uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorPhase {
    Following,
    Stopped {
        reason: String,
    },
    /// The source's records end at `at`, where the abort markers of the promotion begin.
    Promoted {
        at: Offset,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorState {
    pub phase: MirrorPhase,
    /// Nil if the source has no topic IDs.
    pub source_id: Uuid,
    /// The leader epoch that the last batch has in the source, or -1.
    pub source_epoch: i32,
    /// The lowest leader epoch in which the partition may be led. Lower ones may be the source's.
    pub first_epoch: i32,
    /// The source's log start when the mirror began. Earlier offsets do not count as lost, and
    /// their deletion is not copied.
    pub first_offset: Offset,
    /// The number of offsets that the source deleted before they were copied, or that a forced
    /// promotion is known to have left behind.
    pub lost_offsets: i64,
    /// A leader's clock when the mirror had all of the source's records, began to follow, or was
    /// promoted.
    pub caught_up_ms: i64,
    /// The source's last known high watermark, or `None` before a copier has reported one.
    pub source_end: Option<Offset>,
    /// The mirror may lack tombstones or markers below this offset, until a copier has compared it
    /// with the source.
    pub unverified_end: Option<Offset>,
}

impl MirrorState {
    pub(super) fn following(source_id: Uuid, first_offset: Offset, now_ms: i64) -> MirrorState {
        MirrorState {
            phase: MirrorPhase::Following,
            source_id,
            source_epoch: -1,
            first_epoch: 0,
            first_offset,
            lost_offsets: 0,
            caught_up_ms: now_ms,
            source_end: None,
            unverified_end: None,
        }
    }

    /// Returns the state after a promotion. A pending partition has no state before it.
    pub(super) fn promoted(current: Option<&MirrorState>, at: Offset) -> MirrorState {
        let without_source = || MirrorState::following(Uuid::nil(), at, -1);
        let mut state = current.cloned().unwrap_or_else(without_source);
        state.phase = MirrorPhase::Promoted { at };
        if let Some(source_end) = state.source_end {
            state.lost_offsets += (source_end - at.max(state.first_offset)).max(0);
        }
        state
    }

    pub(super) fn is_stopped(&self) -> bool {
        matches!(self.phase, MirrorPhase::Stopped { .. })
    }

    pub fn is_promoted(&self) -> bool {
        matches!(self.phase, MirrorPhase::Promoted { .. })
    }

    pub(crate) fn check_follows(&self, source_id: Uuid) -> Result<(), MirrorRejection> {
        match self.phase {
            MirrorPhase::Following if self.source_id == source_id => Ok(()),
            MirrorPhase::Following => Err(MirrorRejection::OtherSource {
                topic_id: self.source_id,
            }),
            MirrorPhase::Stopped { .. } => Err(MirrorRejection::Stopped),
            MirrorPhase::Promoted { at } => Err(MirrorRejection::Promoted(at)),
        }
    }

    /// Updates a partition's mirror state for an entry with batches.
    pub(crate) fn apply(mirror: &mut Option<Box<MirrorState>>, header: &EntryHeader) {
        if let EntryKind::Promote {
            first_epoch,
            time_ms,
        } = header.kind
        {
            let mut promoted = MirrorState::promoted(mirror.as_deref(), header.base_offset);
            promoted.first_epoch = first_epoch;
            promoted.caught_up_ms = time_ms;
            *mirror = Some(Box::new(promoted));
        } else if let EntryKind::Mirrored(progress) = header.kind
            && let Some(state) = mirror
        {
            let needed_from = header.base_offset.max(state.first_offset);
            state.lost_offsets += (progress.log_start - needed_from).max(0);
            state.source_epoch = progress.source_epoch;
            state.caught_up_ms = progress.caught_up_ms;
            state.source_end = Some(progress.source_end);
            if progress.needs_verification {
                state.unverified_end = Some(header.next_offset());
            }
        }
    }

    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match &self.phase {
            MirrorPhase::Following => out.put_u8(0),
            MirrorPhase::Stopped { reason } => {
                out.put_u8(1);
                out.put_u32(encoded_count(reason.len()));
                out.put_slice(reason.as_bytes());
            }
            MirrorPhase::Promoted { at } => {
                out.put_u8(2);
                out.put_i64(at.0);
            }
        }

        out.put_u128(self.source_id.as_u128());
        out.put_i32(self.source_epoch);
        out.put_i32(self.first_epoch);
        out.put_i64(self.first_offset.0);
        out.put_i64(self.lost_offsets);
        out.put_i64(self.caught_up_ms);
        for offset in [self.source_end, self.unverified_end] {
            out.put_i64(offset.map_or(-1, |offset| offset.0));
        }
        out.freeze()
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<MirrorState, DecodeError> {
        let phase = match reader.u8("mirror phase")? {
            0 => MirrorPhase::Following,
            1 => MirrorPhase::Stopped {
                reason: String::from_utf8_lossy(reader.bytes("stop reason")?).into_owned(),
            },
            2 => MirrorPhase::Promoted {
                at: Offset(reader.i64("offset of the promotion")?),
            },
            other => return Err(reader.invalid("mirror phase", other.into(), "must be 0, 1 or 2")),
        };

        let optional = |offset: i64| (offset >= 0).then_some(Offset(offset));
        Ok(MirrorState {
            phase,
            source_id: Uuid::from_u128(reader.u128("source topic id")?),
            source_epoch: reader.i32("source leader epoch")?,
            first_epoch: reader.i32("first leader epoch")?,
            first_offset: Offset(reader.i64("first mirrored offset")?),
            lost_offsets: reader.i64("number of lost offsets")?,
            caught_up_ms: reader.i64("time of catching up")?,
            source_end: optional(reader.i64("end offset of the source")?),
            unverified_end: optional(reader.i64("end of the unverified offsets")?),
        })
    }
}
