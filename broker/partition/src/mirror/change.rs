//! The changes of a mirror's phase. Repeating a change succeeds and has no further effect.

use super::{MirrorPhase, MirrorRejection, MirrorState, check_end};
use crate::config::TopicConfig;
use millrace_common::ids::Offset;
use millrace_wire::uuid::Uuid;

/// Longer stop reasons are cut, because every checkpoint includes the reason.
const MAX_REASON_BYTES: usize = 256;

/// The stop reason of a partition whose log is about to be replaced.
const DISCARDED: &str = "its records are being discarded; repeat `millracectl mirror recopy`";

/// A [`millrace_wire::mirror::MirrorAction`] with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorChange {
    Follow {
        source_id: Uuid,
        source_start: Offset,
    },
    Reverse {
        source_id: Uuid,
        source_start: Offset,
        expected_end: Offset,
    },
    Stop {
        source_id: Uuid,
        reason: String,
    },
    /// A copier has compared the offsets below `end` with the source, and found none missing.
    Verified {
        source_id: Uuid,
        end: Offset,
    },
    /// A promotion without an expected end is forced.
    Promote {
        expected_end: Option<Offset>,
    },
    /// Freezes the log for good, so that the metadata can replace it with an empty one.
    Discard {
        expected_end: Offset,
    },
}

impl MirrorChange {
    /// Returns the partition's state after this change, or `None` if the change was already made.
    pub fn next_state(
        &self,
        current: Option<&MirrorState>,
        config: &TopicConfig,
        log_end: Offset,
        now_ms: i64,
    ) -> Result<Option<MirrorState>, MirrorRejection> {
        let discarded = || MirrorPhase::Stopped {
            reason: DISCARDED.to_owned(),
        };
        let is_discarded = current.is_some_and(|state| state.phase == discarded());
        if is_discarded && !matches!(self, MirrorChange::Discard { .. }) {
            return Err(MirrorRejection::Discarded);
        }

        let next = match *self {
            MirrorChange::Follow {
                source_id,
                source_start,
            } => match current {
                Some(state) if state.is_stopped() && state.source_id == source_id => MirrorState {
                    phase: MirrorPhase::Following,
                    ..state.clone()
                },
                Some(state) => return state.check_follows(source_id).map(|()| None),
                None if log_end > Offset(0) => return Err(MirrorRejection::NotEmpty),
                None => MirrorState::following(source_id, source_start, now_ms),
            },

            MirrorChange::Reverse {
                source_id,
                source_start,
                expected_end,
            } => {
                if let Some(state) = current.filter(|state| !state.is_promoted()) {
                    return state.check_follows(source_id).map(|()| None);
                }
                check_end(expected_end, log_end)?;
                MirrorState::following(source_id, source_start.min(log_end), now_ms)
            }

            MirrorChange::Stop {
                source_id,
                ref reason,
            } => {
                let state = current.ok_or(MirrorRejection::NotMirror)?;
                if state.is_stopped() {
                    return Ok(None);
                }
                state.check_follows(source_id)?;

                let reason = reason[..reason.floor_char_boundary(MAX_REASON_BYTES)].to_owned();
                MirrorState {
                    phase: MirrorPhase::Stopped { reason },
                    ..state.clone()
                }
            }

            MirrorChange::Verified { source_id, end } => {
                let state = current.ok_or(MirrorRejection::NotMirror)?;
                state.check_follows(source_id)?;
                if state
                    .unverified_end
                    .is_none_or(|unverified| unverified > end)
                {
                    return Ok(None);
                }
                MirrorState {
                    unverified_end: None,
                    ..state.clone()
                }
            }

            MirrorChange::Promote { expected_end } => {
                if current.is_some_and(MirrorState::is_promoted) {
                    return Ok(None);
                }
                if current.is_none() && !config.is_mirror {
                    return Err(MirrorRejection::NotMirror);
                }
                check_end(expected_end.unwrap_or(log_end), log_end)?;
                MirrorState::promoted(current, log_end)
            }

            MirrorChange::Discard { expected_end } => {
                // The setting keeps producers out of the empty partition.
                if !config.is_mirror {
                    return Err(MirrorRejection::NotMirror);
                }
                check_end(expected_end, log_end)?;
                MirrorState {
                    phase: discarded(),
                    ..MirrorState::following(Uuid::nil(), log_end, now_ms)
                }
            }
        };
        Ok(Some(next))
    }
}
