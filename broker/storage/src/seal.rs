//! The way from the log into the families.
//!
//! Order, each arrow safe to crash on: committed, persisted run -> file synced and ingested -> run row, truncation, commit
//! index and state written as one change and flushed -> `first_index` moves in memory -> segment recycled.
//!
//! What a crash leaves between the first two arrows is a file that no row speaks of; it is swept before that partition is
//! sealed again. The commit index becomes durable together with the truncation, so raft never starts with a commit below
//! `first_index - 1`.

use millrace_common::entry::SnapshotHeader;
use super::error::Error;
use super::families::{Family, RowChange};
use super::group_log::{CutPoint, Found, Piece, Sealable};
use millrace_common::ids::Offset;
use super::keys;
use super::log::Position;
use super::rows::{GroupRow, Run};
use super::shard::{Group, LOCK, Shard, finish_deletion};
use millrace_common::ports::GroupId;
use bytes::Bytes;
use raft::eraftpb::ConfState;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Runs of about so many bytes share a change of rows, and the small ones a file; what one call holds in memory.
const PACK_BYTES: u64 = 32 << 20;

/// Of a large run so much is read at a time: it is still in the processor's cache when it is written.
const STEP_BYTES: u64 = 256 << 10;

/// The state of a group's machine at one moment, taken by the worker that owns it.
#[derive(Clone, Debug)]
pub struct Checkpoint {
    pub group: GroupId,
    pub applied: u64,
    /// The membership as of `applied`.
    pub conf_state: ConfState,
    /// The machine's snapshot; begins with a [`SnapshotHeader`].
    pub machine: Bytes,
}

impl Checkpoint {
    pub fn log_start(&self) -> Offset {
        SnapshotHeader::decode(&self.machine).map_or(Offset(0), |header| header.log_start)
    }
}

/// How much of the log a round of sealing looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    All,
    /// Where all groups are busy it makes room in half the time, and followers that are a little behind still find their entries.
    OlderHalf,
}

/// What one call of [`Shard::seal`] did.
#[derive(Clone, Debug, Default)]
pub struct SealReport {
    pub groups: u64,
    /// Those of them that have fewer entries in the log now. What lies below a log start goes without a run.
    pub shortened: u64,
    pub runs: u64,
    pub bytes: u64,
    /// Groups that could not be cut just now: their newest entries are on their way to the log.
    pub busy: u64,
    /// Groups whose records could not be moved, and why; they stay in the log.
    pub damaged: Vec<(GroupId, Error)>,
}

/// One group's change of its rows.
pub(super) struct RowUpdate<'a> {
    pub group: Arc<Group>,
    pub checkpoint: &'a Checkpoint,
    /// The log is cut behind this entry; the group's truncated index where it stays.
    pub through_index: u64,
    pub added: Vec<Run>,
    pub removed: Vec<Run>,
}

impl Shard {
    /// The groups that keep the oldest segment of the log from being recycled.
    pub fn oldest_groups(&self) -> Vec<GroupId> {
        let oldest = self.log.lock().expect(LOCK).oldest_segment();
        let holds =
            |group: &Arc<Group>| group.oldest_needed().is_some_and(|at| at.segment <= oldest);
        self.all_groups()
            .iter()
            .filter(|group| holds(group))
            .map(|group| group.log.id())
            .collect()
    }

    pub fn over_budget(&self) -> bool {
        self.log_bytes() > self.options.log_budget_bytes
    }

    /// What a round moves at most of so many groups.
    pub fn most_sealed(&self, groups: usize, reach: Reach) -> u64 {
        let reached = match reach {
            Reach::All => self.log_bytes(),
            Reach::OlderHalf => self.log_bytes() / 2,
        };
        reached.min(self.options.run_bytes * groups as u64)
    }

    /// The last segment whose entries are moved.
    fn last_reached(&self, reach: Reach) -> u64 {
        match reach {
            Reach::All => u64::MAX,
            Reach::OlderHalf => {
                let log = self.log.lock().expect(LOCK);
                let (oldest, active) = (log.oldest_segment(), log.active_segment());
                oldest + (active - oldest).saturating_sub(1) / 2
            }
        }
    }

    /// Moves what is committed, up to one run of each group, out of the log.
    ///
    /// A group whose records cannot be moved because they are damaged is named in the report, and holds up no other.
    pub fn seal(&self, checkpoints: &[Checkpoint]) -> Result<SealReport, Error> {
        self.seal_paced(checkpoints, Reach::All, &mut |_| ())
    }

    /// The same as far as it reaches; `pace` is told of each so many bytes before they are written, and may take its time.
    pub fn seal_paced(
        &self,
        checkpoints: &[Checkpoint],
        reach: Reach,
        pace: &mut dyn FnMut(u64),
    ) -> Result<SealReport, Error> {
        let _placing = self.placing.read().expect(LOCK);
        let last_segment = self.last_reached(reach);
        let mut report = SealReport::default();
        let mut pack = Pack::default();
        let mut cuts = Vec::new();
        for checkpoint in checkpoints {
            let Ok(group) = self.group(checkpoint.group) else {
                continue;
            };
            self.sweep(&group)?;
            let found = group.log.sealable(
                checkpoint.applied,
                checkpoint.log_start(),
                self.options.run_bytes,
                last_segment,
            );
            let mut update = RowUpdate::of(group.clone(), checkpoint);
            let Some(mut found) = found else {
                // Nothing to move, but its hard state may be what holds the segment.
                cuts.push(update);
                continue;
            };
            let mut sealed = group.sealed.lock().expect(LOCK);
            // What was imported is in a run already.
            let sealed_to = sealed.sealed_to();
            found.pieces.pieces.retain(|(base, _)| *base >= sealed_to);
            update.through_index = found.through_index;
            if found.pieces.pieces.is_empty() {
                cuts.push(update);
                continue;
            }
            let bytes = found.bytes;
            let place = self.place(checkpoint.group, bytes, &sealed.avoided);
            sealed.swept = false;
            drop(sealed);
            let moved = match place {
                Ok(Some(packed)) => pack.read(&group, &found, packed),
                Ok(None) => self.write_run(&group, &found, pace)?,
                Err(error) => Err(error),
            };
            let run = match moved {
                Ok(run) => run,
                Err(error) if error.is_damage() => {
                    report.damaged.push((checkpoint.group, error));
                    continue;
                }
                Err(error) => return Err(error),
            };
            report.bytes += bytes;
            update.added.push(run);
            pack.updates.push(update);
            pack.bytes += bytes;
            if pack.bytes >= PACK_BYTES {
                self.write_pack(std::mem::take(&mut pack), &mut report, pace)?;
            }
        }
        self.write_pack(pack, &mut report, pace)?;
        self.write_rows(cuts, &mut report)?;
        self.counters.sealed(report.runs, report.bytes);
        Ok(report)
    }

    /// Recycles the oldest segment that no group needs any more; false when there was none. Nothing is written to the log meanwhile, and a disk that is
    /// busy takes its time.
    pub fn release_next(&self) -> Result<bool, Error> {
        // Under the log's lock every written entry is known with its place, so none is overlooked.
        let mut log = self.log.lock().expect(LOCK);
        // In the order in which a copy becomes a group: it is in one of the two all the time.
        let mut groups = self.arriving_groups();
        groups.extend(self.all_groups());
        let needed = groups
            .iter()
            .filter_map(|group| group.oldest_needed())
            .map(|at| at.segment)
            .min();
        let active = log.active_segment();
        let released = log.release_next(needed.unwrap_or(active).min(active))?;
        drop(log);
        Ok(released.is_some())
    }

    /// A file of its own, read from the log as it is written. The outer error is the family's; the inner one the log's, and leaves a file that no row speaks of.
    fn write_run(
        &self,
        group: &Group,
        found: &Sealable,
        pace: &mut dyn FnMut(u64),
    ) -> Result<Result<Run, Error>, Error> {
        let (mut bytes, mut unread) = (0, None);
        let rows = steps(&found.pieces.pieces)
            .map_while(|step| {
                read_rows(group, step)
                    .map_err(|error| unread = Some(error))
                    .ok()
            })
            .flatten()
            .inspect(|(_, data)| bytes += data.len() as u64);
        let family = keys::record_family(group.log.id());
        let written = self.families.ingest(family, &mut paced(rows, pace))?;
        self.counters.ingested(written);
        Ok(unread.map_or(Ok(run_of(found, bytes, None)), Err))
    }

    fn write_pack(
        &self,
        pack: Pack,
        report: &mut SealReport,
        pace: &mut dyn FnMut(u64),
    ) -> Result<(), Error> {
        for (family, mut rows) in pack.rows {
            rows.sort_by(|a, b| a.0.cmp(&b.0));
            let bytes = self.families.ingest(family, &mut paced(rows, pace))?;
            self.counters.ingested(bytes);
        }
        self.write_rows(pack.updates, report)
    }

    /// The one durable step: all rows of these groups at once. Then memory follows.
    pub(super) fn write_rows(
        &self,
        updates: Vec<RowUpdate<'_>>,
        report: &mut SealReport,
    ) -> Result<(), Error> {
        if updates.is_empty() {
            return Ok(());
        }
        let mut changes = Vec::with_capacity(updates.len() * 2);
        let mut ready = Vec::with_capacity(updates.len());
        let mut busy = Vec::new();
        {
            let log = self.log.lock().expect(LOCK);
            let (position, synced) = (log.position(), log.synced_position());
            for update in updates {
                match update.group.log.cut_point(update.through_index, synced) {
                    Some(cut) => ready.push((update.row(&cut, position), cut, update)),
                    None => busy.push(update),
                }
            }
        }
        report.busy += busy.len() as u64;
        let mut rows = self.lock_rows()?;
        let (ready, stale): (Vec<_>, Vec<_>) = ready
            .into_iter()
            .partition(|(row, _, update)| update.collect(row, &mut changes));
        self.decide(&mut rows, &changes)?;
        for (row, cut, update) in ready {
            report.groups += 1;
            report.runs += update.added.len() as u64;
            let group = update.group.clone();
            // First to where its records are now, then from where they were: who reads finds them all the time.
            update.adopt(row);
            report.shortened += u64::from(group.log.cut_through(cut.through, &cut.hard_state));
        }
        for update in stale.into_iter().map(|(_, _, update)| update).chain(busy) {
            // Deleted meanwhile: what was just ingested must not outlive it. Where it came back, that is swept before it is sealed.
            let id = update.group.log.id();
            let is_deleted = update.group.sealed.lock().expect(LOCK).deleted;
            if is_deleted && !self.has_copy(id) {
                finish_deletion(&*self.families, id)?;
            } else if is_deleted && let Ok(anew) = self.group(id) {
                anew.sealed.lock().expect(LOCK).swept = false;
            }
        }
        Ok(())
    }
}

type Row = (Vec<u8>, Bytes);

fn paced(
    rows: impl IntoIterator<Item = Row>,
    pace: &mut dyn FnMut(u64),
) -> impl Iterator<Item = Row> {
    rows.into_iter()
        .inspect(move |(_, data)| pace(data.len() as u64))
}

/// Runs that wait for their rows, and the records of the small ones on their way into a shared file.
#[derive(Default)]
struct Pack<'a> {
    rows: BTreeMap<Family, Vec<(Vec<u8>, Bytes)>>,
    updates: Vec<RowUpdate<'a>>,
    bytes: u64,
}

impl Pack<'_> {
    fn read(&mut self, group: &Group, found: &Sealable, packed: u8) -> Result<Run, Error> {
        let rows = read_rows(group, &found.pieces.pieces)?;
        let bytes = rows.iter().map(|(_, data)| data.len() as u64).sum();
        let run = run_of(found, bytes, Some(packed));
        let family = keys::family(group.log.id(), &run);
        self.rows.entry(family).or_default().extend(rows);
        Ok(run)
    }
}

impl<'a> RowUpdate<'a> {
    /// A change that so far only brings the group's state up to date.
    pub fn of(group: Arc<Group>, checkpoint: &'a Checkpoint) -> RowUpdate<'a> {
        RowUpdate {
            group,
            checkpoint,
            through_index: 0,
            added: Vec::new(),
            removed: Vec::new(),
        }
    }

    fn row(&self, cut: &CutPoint, position: Position) -> GroupRow {
        let mut hard_state = cut.hard_state.clone();
        // The row stands for the hard states in the log below it: a replica that forgot what was committed could forget who else votes by now.
        hard_state.commit = hard_state.commit.max(self.checkpoint.applied);
        GroupRow {
            hard_state,
            hard_state_from: position,
            truncated_index: cut.through,
            truncated_term: cut.term,
            next_offset: cut.next_offset,
            entries_from: cut.kept_at.unwrap_or(position),
            conf_state: self.checkpoint.conf_state.clone(),
            applied: self.checkpoint.applied,
            machine: self.checkpoint.machine.clone(),
            // The rest is as it was: filled in under the lock of the group's rows.
            generation: 0,
            cleaned_to: Offset(0),
        }
    }

    /// False when the group was deleted, another directory takes it over, or it has moved past this state: a snapshot was installed, or is staged and will be.
    fn collect(&self, row: &GroupRow, changes: &mut Vec<RowChange>) -> bool {
        let sealed = self.group.sealed.lock().expect(LOCK);
        if sealed.deleted
            || sealed.held
            || row.truncated_index > row.applied
            // Taken of a replica that was deleted since, and made anew.
            || row.applied > self.group.log.last_index()
            || sealed.row.applied > row.applied
            || sealed.row.truncated_index > row.truncated_index
        {
            return false;
        }
        let id = self.group.log.id();
        let row = GroupRow {
            generation: sealed.row.generation,
            cleaned_to: sealed.row.cleaned_to,
            ..row.clone()
        };
        changes.push((keys::group(id), Some(row.encode())));
        changes.extend(self.removed.iter().map(|run| (keys::run(id, run), None)));
        changes.extend(
            self.added
                .iter()
                .map(|run| (keys::run(id, run), Some(run.encode()))),
        );
        true
    }

    /// Memory follows the rows.
    fn adopt(self, row: GroupRow) {
        let mut sealed = self.group.sealed.lock().expect(LOCK);
        sealed.row = GroupRow {
            generation: sealed.row.generation,
            cleaned_to: sealed.row.cleaned_to,
            ..row
        };
        // What another one ingested and could not adopt is still to be swept.
        sealed.swept |= !self.added.is_empty();
        sealed.runs.retain(|run| !self.removed.contains(run));
        sealed.runs.extend(self.added);
        sealed.runs.sort_by_key(|run| run.base);
    }
}

/// In parts of [`STEP_BYTES`], or of one entry more.
fn steps(pieces: &[(Offset, Piece)]) -> impl Iterator<Item = &[(Offset, Piece)]> {
    let mut bytes = 0;
    pieces.split_inclusive(move |(_, piece)| {
        bytes += piece.len();
        let is_enough = bytes >= STEP_BYTES;
        bytes %= STEP_BYTES;
        is_enough
    })
}

fn read_rows(group: &Group, pieces: &[(Offset, Piece)]) -> Result<Vec<Row>, Error> {
    let mut rows = Vec::with_capacity(pieces.len());
    group.log.read_all(pieces, &mut |found| {
        let data = match found {
            Found::InMemory(data) => data.clone(),
            // It was read together with other groups' entries, which must not be kept along with it.
            Found::Read(data) => Bytes::copy_from_slice(data),
        };
        rows.push((keys::record(group.log.id(), 0, pieces[rows.len()].0), data));
        true
    })?;
    Ok(rows)
}

fn run_of(found: &Sealable, bytes: u64, packed: Option<u8>) -> Run {
    let pieces = &found.pieces;
    Run {
        generation: 0,
        base: pieces.pieces.first().map_or(pieces.next, |(base, _)| *base),
        next: pieces.next,
        bytes,
        max_timestamp_ms: pieces.max_timestamp_ms,
        packed,
    }
}
