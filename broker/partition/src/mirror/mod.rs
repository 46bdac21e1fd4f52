//! A *mirror* is a read-only partition that has the batches of a partition in another cluster, its
//! *source*, at the same offsets. A client called the *copier* sends them. See
//! docs/design/mirroring.md.
//!
//! `state.rs` has the replicated state, `change.rs` the rules for changing its phase, and
//! `append.rs` the validation of the source's batches. `epochs.rs` keeps the leader epochs above
//! the source's.
//!
//! **Invariants:** only the copier adds records to a mirror. Only an explicit reversal makes a
//! mirror of a partition that has records or was promoted. A promotion leaves no open transaction
//! and no producer state.

mod append;
mod change;
mod epochs;
mod state;

pub use append::{MirrorAppend, SourceLog};
pub use change::MirrorChange;
pub use state::{MirrorPhase, MirrorState};

use millrace_common::ids::Offset;
use millrace_wire::uuid::{self, Uuid};

#[derive(Clone, Debug)]
pub enum MirrorCommand {
    Append(MirrorAppend),
    Change { change: MirrorChange, now_ms: i64 },
}

/// The committed state of a current or former mirror, and the leader's knowledge of its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorStatus {
    pub state: MirrorState,
    /// The high watermark. It is read together with `state`, because a copier compares the end and
    /// the source epoch with the source's log to detect a truncation.
    pub end: Offset,
    /// `None` until a copier has reached this leader.
    pub report: Option<SourceReport>,
}

/// The copier's latest report. It is not replicated, so that an idle mirror writes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceReport {
    pub source_end: Offset,
    pub received_ms: i64,
    /// Like [`MirrorState::caught_up_ms`], but always current.
    pub caught_up_ms: i64,
}

impl MirrorStatus {
    /// Returns the source's last known high watermark.
    pub fn source_end(&self) -> Option<Offset> {
        let reported = self.report.map(|report| report.source_end);
        reported.or(self.state.source_end)
    }

    /// Returns when the mirror last had all of the source's records, or else began to follow.
    pub fn caught_up_ms(&self) -> i64 {
        self.report
            .map_or(self.state.caught_up_ms, |report| report.caught_up_ms)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MirrorRejection {
    #[error("the partition is a read-only mirror; `millracectl mirror promote` makes it writable")]
    ReadOnly,
    #[error("the partition is not a mirror")]
    NotMirror,
    #[error("the partition has records of its own, so it cannot become a mirror")]
    NotEmpty,
    #[error("the mirror was promoted at offset {0}")]
    Promoted(Offset),
    #[error(
        "the mirror has stopped; promote it, or copy it again with `millracectl mirror recopy`"
    )]
    Stopped,
    #[error("the partition's records are being discarded; repeat `millracectl mirror recopy`")]
    Discarded,
    #[error("the partition mirrors another topic, whose ID is {}", uuid::to_text(*.topic_id))]
    OtherSource { topic_id: Uuid },
    #[error("the log ends at offset {found}, but the request expects {expected}")]
    UnexpectedEnd { expected: Offset, found: Offset },
    #[error("the partition cannot become a mirror while a transaction is open")]
    OpenTransaction,
    #[error("a mirror cannot have more than {limit} open transactions")]
    TooManyTransactions { limit: usize },
}

pub(crate) fn check_end(expected: Offset, found: Offset) -> Result<(), MirrorRejection> {
    if expected == found {
        Ok(())
    } else {
        Err(MirrorRejection::UnexpectedEnd { expected, found })
    }
}
