//! The scrub reads every sealed run of a log directory and verifies its checksums, so that
//! [damage](crate::damage) is found while other replicas still have the records. A follower's files
//! would otherwise be read for the first time when it becomes the leader.
//!
//! A *pass* visits the groups in the order of their IDs, and each group's runs by offset. Its
//! position therefore stays meaningful while runs are rewritten or removed. This module does one
//! small step at a time, and the caller sets the pace.

use crate::error::Error;
use crate::keys::{self, RunId, RunNumber};
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::{self, Placement, RowError, SealedRun};
use crate::{damage, indexed};
use bytes::{BufMut as _, BytesMut};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::time::Duration;

/// The size of one step's read. A sync of the shared log may have to wait for it.
const STEP_BYTES: usize = 1 << 20;

/// A step costs at least this much, because reading a tiny run takes as long as reading this much.
const MIN_STEP_BYTES: u64 = 64 << 10;

/// The most damaged runs that are remembered across a restart. The next pass finds any others.
const MAX_STORED_DAMAGED_RUNS: usize = 4096;

/// The next records that a pass verifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ScrubCursor {
    group: RaftGroupId,
    offset: Offset,
}

/// The part of the scrub's state that survives a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct StoredProgress {
    /// `None` between two passes.
    cursor: Option<ScrubCursor>,
    /// The cost of the steps of the current pass so far.
    done_bytes: u64,
    /// When the last complete pass ended. Until one has, it is when the first pass began.
    completed_at_ms: Option<i64>,
}

/// The progress of one log directory's scrub.
#[derive(Default)]
pub struct ScrubProgress(Mutex<StoredProgress>);

/// The state of a directory's scrub, for metrics and health checks.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ScrubStatus {
    /// The part of the current pass that is done, from 0 to 1. It is 1 between two passes.
    pub progress_ratio: f64,
    /// When the last complete pass ended, or else when the first one began.
    pub completed_at_ms: Option<i64>,
}

impl ScrubStatus {
    /// Returns the time since [`ScrubStatus::completed_at_ms`], or `None` before the first pass.
    pub fn age(&self, now_ms: i64) -> Option<Duration> {
        let age_ms = now_ms.saturating_sub(self.completed_at_ms?).max(0);
        Some(Duration::from_millis(age_ms.cast_unsigned()))
    }
}

impl ScrubProgress {
    /// Loads the stored progress, and marks the runs that were known to be damaged. Starting over
    /// is always safe, so a bad row counts as none.
    pub(crate) fn load(log_dir: &LogDir) -> ScrubProgress {
        let row = log_dir.rows.get(keys::SCRUB_KEY).ok().flatten();
        let (progress, damaged) = row.and_then(|row| decode(&row).ok()).unwrap_or_default();
        for id in damaged {
            let reason = format!("{id} was found damaged before the restart");
            log_dir.runs.damaged.insert(id, &reason);
        }
        ScrubProgress(Mutex::new(progress))
    }

    pub fn is_in_pass(&self) -> bool {
        self.0.lock().cursor.is_some()
    }

    /// Starts a pass, unless one is in progress.
    pub fn begin_pass(&self, now_ms: i64) {
        let mut progress = self.0.lock();
        progress.completed_at_ms.get_or_insert(now_ms);
        if progress.cursor.is_none() {
            progress.done_bytes = 0;
            progress.cursor = Some(ScrubCursor {
                group: RaftGroupId(0),
                offset: Offset(0),
            });
        }
    }
}

/// Returns the approximate cost of a whole pass, in the unit that [`step`] returns.
pub fn pass_bytes(log_dir: &LogDir) -> u64 {
    let counts = log_dir.runs.files.file_counts();
    let file_bytes = log_dir.runs.disk_bytes().unwrap_or(0);
    let indexed_bytes = log_dir.log.indexed_segment_bytes();
    file_bytes + indexed_bytes + (counts.open + counts.closed) as u64 * MIN_STEP_BYTES
}

pub fn status(log_dir: &LogDir) -> ScrubStatus {
    let progress = *log_dir.scrub.0.lock();
    let progress_ratio = match progress.cursor {
        // Records arrive and expire during a pass, so only its end shows that it is complete.
        Some(_) => (progress.done_bytes as f64 / pass_bytes(log_dir).max(1) as f64).min(0.99),
        None if progress.completed_at_ms.is_some() => 1.0,
        None => 0.0,
    };
    ScrubStatus {
        progress_ratio,
        completed_at_ms: progress.completed_at_ms,
    }
}

/// Verifies the next part of the current pass, and returns its cost in bytes. Damage is recorded,
/// and is no error.
pub fn step(log_dir: &LogDir, now_ms: i64) -> Result<u64, Error> {
    let Some(cursor) = log_dir.scrub.0.lock().cursor else {
        return Ok(0);
    };
    let Some(group) = log_dir.groups.first_from(cursor.group, 1).pop() else {
        let mut progress = log_dir.scrub.0.lock();
        progress.cursor = None;
        progress.completed_at_ms = Some(now_ms);
        return Ok(0);
    };

    let from = if group.id() == cursor.group {
        cursor.offset
    } else {
        Offset(0)
    };
    let (next, bytes) = step_in_group(log_dir, &group, from)?;

    let mut progress = log_dir.scrub.0.lock();
    progress.cursor = Some(next);
    progress.done_bytes += bytes;
    Ok(bytes)
}

/// Verifies a group's records from `from` on. Returns the next position, and the step's cost.
fn step_in_group(
    log_dir: &LogDir,
    group: &GroupStorage,
    from: Offset,
) -> Result<(ScrubCursor, u64), Error> {
    let id = group.id();
    let Some(run) = group.runs().from(from).first().cloned() else {
        let group = RaftGroupId(id.0 + 1);
        let offset = Offset(0);
        return Ok((ScrubCursor { group, offset }, 0));
    };

    let verified = verify(log_dir, id, &run, from);
    let (offset, bytes) = match group.if_still_listed(&run, verified) {
        Ok(Some(verified)) => (verified.end, verified.bytes),
        // The run or its group has just been replaced, so the next step looks again.
        Ok(None) | Err(Error::UnknownGroup(_)) => (from, 0),
        // The repair reads the rest of the run. A quarantined group may have lost its segments.
        Err(error) if error.is_bad_data() || group.is_quarantined() => (run.next_offset, 0),
        Err(error) => return Err(error),
    };
    log_dir.counters.scrubbed(bytes);
    Ok((ScrubCursor { group: id, offset }, bytes.max(MIN_STEP_BYTES)))
}

/// The records that one step has verified.
struct VerifiedPart {
    end: Offset,
    bytes: u64,
}

fn verify(
    log_dir: &LogDir,
    group: RaftGroupId,
    run: &SealedRun,
    from: Offset,
) -> Result<VerifiedPart, Error> {
    let store = &log_dir.runs;
    let mut part = VerifiedPart {
        end: run.next_offset,
        bytes: 0,
    };
    let Some(file) = run.file() else {
        indexed::scan(store, group, run, from, STEP_BYTES, &mut |base, batches| {
            let has_room = part.bytes < STEP_BYTES as u64;
            if has_room {
                part.bytes += batches.len() as u64;
            } else {
                part.end = base;
            }
            has_room
        })?;
        return Ok(part);
    };

    let id = run.id(group);
    let classify_whole = |error| store.classify(id, run.base_offset..run.next_offset, error);
    let reader = store.open(id).map_err(classify_whole)?.bypass_page_cache();
    let blocks = reader
        .verify_blocks(file, from, STEP_BYTES)
        .map_err(|error| store.classify(id, error.offsets, error.cause.into()))?;
    if let Some(blocks) = blocks {
        part.end = blocks.next_offset;
        part.bytes = blocks.bytes;
    }

    // Bad bytes at the end cost no record, but RocksDB could not open the file again.
    if part.end == run.next_offset && matches!(run.placement, Placement::Closed(_)) {
        let verified = reader.verify_end(file.len);
        verified.map_err(|error| classify_whole(error.into()))?;
    }
    Ok(part)
}

/// Durably stores the progress and the damaged runs, unless the row has them already.
pub fn store(log_dir: &LogDir) -> Result<(), Error> {
    let damaged = damage::current(log_dir);
    let damaged = damaged
        .iter()
        .take(MAX_STORED_DAMAGED_RUNS)
        .map(|run| run.id);
    let row = encode(*log_dir.scrub.0.lock(), damaged);

    if log_dir.rows.get(keys::SCRUB_KEY)?.as_deref() == Some(&row[..]) {
        return Ok(());
    }
    let change = (keys::SCRUB_KEY.to_vec(), Some(row));
    log_dir.rows.lock()?.commit(&[change])
}

fn encode(progress: StoredProgress, damaged: impl Iterator<Item = RunId>) -> Vec<u8> {
    let mut out = BytesMut::new();
    out.put_u8(rows::VERSION);
    out.put_u64(progress.cursor.map_or(0, |cursor| cursor.group.0));
    out.put_i64(progress.cursor.map_or(-1, |cursor| cursor.offset.0));
    out.put_u64(progress.done_bytes);
    out.put_i64(progress.completed_at_ms.unwrap_or(-1));
    for id in damaged {
        out.put_u64(id.group.0);
        out.put_u64(id.number.0);
    }
    rows::append_checksum(out)
}

fn decode(row: &[u8]) -> Result<(StoredProgress, Vec<RunId>), RowError> {
    let row = &mut rows::verify_row(row)?;
    let group = RaftGroupId(rows::get_u64(row)?);
    let offset = Offset(rows::get_u64(row)?.cast_signed());
    let done_bytes = rows::get_u64(row)?;
    let completed_at_ms = rows::get_u64(row)?.cast_signed();
    let progress = StoredProgress {
        cursor: (offset >= Offset(0)).then_some(ScrubCursor { group, offset }),
        done_bytes,
        completed_at_ms: (completed_at_ms >= 0).then_some(completed_at_ms),
    };

    let mut damaged = Vec::new();
    while !row.is_empty() {
        damaged.push(RunId {
            group: RaftGroupId(rows::get_u64(row)?),
            number: RunNumber(rows::get_u64(row)?),
        });
    }
    Ok((progress, damaged))
}
