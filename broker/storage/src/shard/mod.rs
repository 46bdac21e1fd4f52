//! One directory: a shared log, column families above it, and the groups that live in both.
//!
//! A shard fails as a whole when its log or its families cannot be written; what is wrong with one group takes only that one
//! offline. Everything here is synchronous: [`super::writer`] gives it threads, the simulation drives it step by step.
//!
//! Read on: `opening.rs` and `group.rs` for what a directory holds, `append.rs` for the way into the log, `room.rs` for full
//! disks, `rewrite.rs` for what tools change offline; [`super::seal`] for the way from log to family, [`super::read`], [`super::retention`].

mod append;
mod group;
mod opening;
mod rewrite;
mod room;

pub use group::{Group, Start};
pub use rewrite::Rewrite;

pub(super) use opening::finish_deletion;

use super::cache::TailCache;
use super::disk::Disk;
use super::error::Error;
use super::families::{Families, Family, RowChange};
use super::group_log::GroupLog;
use super::keys;
use super::log::{LogOptions, LogReader, SharedLog};
use super::moving::Arrival;
use super::stats::{Counters, Stats};
use millrace_common::ports::{GroupId, PeerId};
use group::first_row;
use opening::{check_format, finish_deletions, read_rows, read_runs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock};

/// More than the headers of segment, block, record and entry together.
const ENTRY_OVERHEAD_BYTES: usize = 8 << 10;

#[derive(Clone, Debug)]
pub struct ShardOptions {
    pub log: LogOptions,
    /// The shared log is sealed and recycled down to this size in the background.
    pub log_budget_bytes: u64,
    /// At this size the log thread waits for the sealer.
    pub log_limit_bytes: u64,
    /// Newest persisted entries kept in memory.
    pub cache_bytes: usize,
    /// A run is cut at this size.
    pub run_bytes: u64,
    /// Runs smaller than this share a file with others, in the packed families.
    pub packed_below_bytes: u64,
    /// New records are refused while less than this is free on the disk; what raft itself needs still goes in.
    pub min_free_bytes: u64,
}

impl Default for ShardOptions {
    fn default() -> Self {
        ShardOptions {
            log: LogOptions::default(),
            log_budget_bytes: 1 << 30,
            log_limit_bytes: 3 << 29,
            cache_bytes: 32 << 20,
            run_bytes: 32 << 20,
            packed_below_bytes: 1 << 20,
            min_free_bytes: 512 << 20,
        }
    }
}

impl ShardOptions {
    /// The log keeps the files that it needs for them.
    pub fn bound_log(&mut self, budget_bytes: u64, limit_bytes: u64) {
        self.log_budget_bytes = budget_bytes;
        self.log_limit_bytes = limit_bytes;
        // With the segment that takes it beyond its limit, and the next: a file that is removed keeps the disk from syncing.
        self.log.kept_bytes = limit_bytes + 2 * self.log.segment_bytes;
    }
}

pub struct Shard {
    pub(super) options: ShardOptions,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) families: Arc<dyn Families>,
    pub(super) log: Mutex<SharedLog>,
    pub(super) reader: Arc<OnceLock<LogReader>>,
    pub(super) cache: TailCache,
    pub(super) groups: RwLock<BTreeMap<GroupId, Arc<Group>>>,
    /// Locked by `lock_rows` while group rows change on disk and in memory. Taken after the log's lock, before a group's.
    /// It holds the rows as they were before a change that could not be made durable, until they are put back.
    rows: Mutex<Vec<RowChange>>,
    /// Shared while a run is on its way into a family and its row, alone while a family begins anew. Taken before all others.
    pub(super) placing: RwLock<()>,
    /// Copies of other directories' groups. Taken after the log's lock and that of the rows.
    pub(super) arrivals: Mutex<BTreeMap<GroupId, Arrival>>,
    /// Groups whose rows or entries make no sense, and why.
    damaged: Mutex<BTreeMap<GroupId, Error>>,
    room: AtomicBool,
    pub(super) counters: Counters,
}

impl Shard {
    /// Opens a directory, or makes one. `salt_seed` must differ between openings.
    pub fn open(
        disk: Arc<dyn Disk>,
        families: Arc<dyn Families>,
        options: ShardOptions,
        salt_seed: u64,
    ) -> Result<Shard, Error> {
        check_format(&*families)?;
        finish_deletions(&*families)?;
        let mut damaged = BTreeMap::new();
        let rows = read_rows(&*families, &mut damaged)?;
        let mut runs = read_runs(&*families, &rows, &mut damaged)?;
        let reader = Arc::new(OnceLock::new());
        let mut groups: BTreeMap<GroupId, Arc<Group>> = BTreeMap::new();
        for (id, row) in rows {
            let log = GroupLog::from_row(id, &row, reader.clone());
            let runs = runs.remove(&id).unwrap_or_default();
            groups.insert(id, Arc::new(Group::new(log, row, runs)));
        }
        let log = SharedLog::open(
            disk.clone(),
            options.log.clone(),
            salt_seed,
            &mut |located, record| {
                if let Some(group) = groups.get(&record.group())
                    && let Err(reason) = group.replay(located, record)
                {
                    damaged.entry(group.log.id()).or_insert(Error::Group {
                        group: group.log.id(),
                        reason,
                    });
                }
                Ok::<(), Error>(())
            },
        )?;
        let _ = reader.set(log.reader());
        for (id, group) in &groups {
            let applied = group.sealed.lock().expect(LOCK).row.applied;
            if let Err(reason) = group.log.check_replayed(applied) {
                damaged
                    .entry(*id)
                    .or_insert(Error::Group { group: *id, reason });
            }
        }
        groups.retain(|id, _| !damaged.contains_key(id));
        for (group, error) in &damaged {
            tracing::error!(%group, %error, "replica is damaged and stays offline");
        }
        let shard = Shard {
            cache: TailCache::new(options.cache_bytes),
            options,
            disk,
            families,
            log: Mutex::new(log),
            reader,
            groups: RwLock::new(groups),
            rows: Mutex::default(),
            placing: RwLock::new(()),
            arrivals: Mutex::default(),
            damaged: Mutex::new(damaged),
            room: AtomicBool::new(true),
            counters: Counters::default(),
        };
        shard.refresh_room();
        Ok(shard)
    }

    /// The groups found at start that must stay offline, and why.
    pub fn damaged(&self) -> BTreeMap<GroupId, Error> {
        self.damaged.lock().expect(LOCK).clone()
    }

    pub(super) fn is_damaged(&self, id: GroupId) -> bool {
        self.damaged.lock().expect(LOCK).contains_key(&id)
    }

    pub fn group_ids(&self) -> Vec<GroupId> {
        self.groups.read().expect(LOCK).keys().copied().collect()
    }

    pub fn group(&self, id: GroupId) -> Result<Arc<Group>, Error> {
        self.groups
            .read()
            .expect(LOCK)
            .get(&id)
            .cloned()
            .ok_or(Error::UnknownGroup(id))
    }

    pub(super) fn all_groups(&self) -> Vec<Arc<Group>> {
        self.groups.read().expect(LOCK).values().cloned().collect()
    }

    pub fn start(&self, id: GroupId) -> Result<Start, Error> {
        let group = self.group(id)?;
        let sealed = group.sealed.lock().expect(LOCK);
        Ok(Start {
            log: group.log.clone(),
            applied: sealed.row.applied,
            machine: sealed.row.machine.clone(),
        })
    }

    /// Makes groups, durable on return: with `voters` from the first moment on, or with none (a replica that waits for its
    /// leader's snapshot).
    pub fn create(&self, new: &[(GroupId, Vec<PeerId>)]) -> Result<(), Error> {
        let position = self.log.lock().expect(LOCK).position();
        let mut changes: Vec<RowChange> = Vec::with_capacity(new.len());
        let mut made = Vec::with_capacity(new.len());
        for (id, voters) in new {
            if self.groups.read().expect(LOCK).contains_key(id) || self.is_damaged(*id) {
                return Err(Error::GroupExists(*id));
            }
            let row = first_row(voters, position);
            // What an earlier copy has left would be taken for its own, and the next opening would finish an unfinished deletion.
            changes.extend(self.run_removals(*id)?);
            changes.push((keys::deleting(*id), None));
            changes.push((keys::group(*id), Some(row.encode())));
            let log = GroupLog::from_row(*id, &row, self.reader.clone());
            made.push((*id, Arc::new(Group::new(log, row, Vec::new()))));
        }
        let mut rows = self.lock_rows()?;
        self.decide(&mut rows, &changes)?;
        self.groups.write().expect(LOCK).extend(made);
        Ok(())
    }

    /// To be held while rows change, or while what they name is looked at.
    pub(super) fn lock_rows(&self) -> Result<MutexGuard<'_, Vec<RowChange>>, Error> {
        let mut undecided = self.rows.lock().expect(LOCK);
        self.take_back(&mut undecided)?;
        Ok(undecided)
    }

    /// One durable step. Of one that could not be made durable nothing stays: what memory does not know is swept, and its rows would become durable with
    /// others' and name what is gone.
    pub(super) fn decide(
        &self,
        undecided: &mut Vec<RowChange>,
        changes: &[RowChange],
    ) -> Result<(), Error> {
        let before = changes.iter().filter_map(|(key, _)| {
            // One that cannot be read cannot be put back.
            let value = self.families.get(Family::Rows, key).ok()?;
            Some((key.clone(), value.map(Vec::from)))
        });
        let before: Vec<RowChange> = before.collect();
        self.families.put(changes)?;
        self.families.flush().map_err(|error| {
            *undecided = before;
            // Or by whoever changes rows next.
            let _ = self.take_back(undecided);
            error.into()
        })
    }

    fn take_back(&self, undecided: &mut Vec<RowChange>) -> Result<(), Error> {
        if !undecided.is_empty() {
            self.families.put(undecided)?;
            undecided.clear();
        }
        Ok(())
    }

    /// Deletes a group and gives its space back: the family's files at once, the log's when it is recycled. A crash in the
    /// middle is finished by the next `open`. One that was found damaged can be deleted, too.
    pub fn delete(&self, id: GroupId) -> Result<(), Error> {
        if self.is_damaged(id) {
            self.discard(id)?;
            self.damaged.lock().expect(LOCK).remove(&id);
            return Ok(());
        }
        if self.group(id).is_err() && self.is_half_deleted(id)? {
            return finish_deletion(&*self.families, id);
        }
        self.delete_all(&BTreeSet::from([id]))
    }

    /// Deletes groups that are here, with one durable step for all of them.
    pub fn delete_all(&self, ids: &BTreeSet<GroupId>) -> Result<(), Error> {
        let groups: Vec<Arc<Group>> = ids
            .iter()
            .map(|id| self.group(*id))
            .collect::<Result<_, _>>()?;
        let mut rows = self.lock_rows()?;
        let mut sealed: Vec<_> = groups
            .iter()
            .map(|group| group.sealed.lock().expect(LOCK))
            .collect();
        let mut changes = Vec::new();
        for (id, sealed) in ids.iter().zip(&sealed) {
            changes.push((keys::group(*id), None));
            changes.push((keys::deleting(*id), Some(Vec::new())));
            changes.push((keys::leaving(*id), None));
            let runs = sealed.runs.iter();
            changes.extend(runs.map(|run| (keys::run(*id, run), None)));
        }
        self.decide(&mut rows, &changes)?;
        sealed.iter_mut().for_each(|sealed| sealed.deleted = true);
        // Before their records go: a reader that found them gone would take them for damaged.
        self.groups
            .write()
            .expect(LOCK)
            .retain(|id, _| !ids.contains(id));
        drop((rows, sealed));
        // Those behind one that fails are half deleted, as it is, and found so by who tries again.
        for id in ids {
            // Sealing comes in between, and a snapshot that has the log wait for its rows.
            let _rows = self.lock_rows()?;
            if !self.has_copy(*id) {
                finish_deletion(&*self.families, *id)?;
            }
        }
        Ok(())
    }

    /// Whether there is something to delete of a group.
    pub fn has_some_of(&self, id: GroupId) -> bool {
        self.group(id).is_ok() || self.is_half_deleted(id).unwrap_or(true)
    }

    /// Its rows are gone, and something failed before its records were.
    fn is_half_deleted(&self, id: GroupId) -> Result<bool, Error> {
        let mark = self.families.get(Family::Rows, &keys::deleting(id))?;
        Ok(mark.is_some() && !self.has_copy(id))
    }

    /// Whether a group is here, or a copy of it on its way. Who still holds a deleted one of the same name must leave these alone.
    pub(super) fn has_copy(&self, id: GroupId) -> bool {
        // In the order in which a copy becomes the group: it is in one of the two all the time.
        let is_arriving = self.arrivals.lock().expect(LOCK).contains_key(&id);
        is_arriving || self.groups.read().expect(LOCK).contains_key(&id)
    }

    /// What was done since the shard was opened.
    pub fn stats(&self) -> Stats {
        self.counters.read()
    }

    /// To the log, since the shard was opened.
    pub fn written_bytes(&self) -> u64 {
        self.counters.log_bytes()
    }

    /// Asked in the middle of sealing, too, while the log may wait for the families: its lock is not taken.
    pub fn log_bytes(&self) -> u64 {
        self.reader.get().map_or(0, LogReader::bytes_in_use)
    }

    /// The same without what the newest segment can still take.
    pub fn filled_log_bytes(&self) -> u64 {
        let log = self.log.lock().expect(LOCK);
        let with_newest = log.bytes_in_use() + u64::from(log.position().offset);
        with_newest.saturating_sub(self.options.log.segment_bytes)
    }

    /// The data of one entry at most: it must fit a segment of the log, with its headers.
    pub fn max_entry_bytes(&self) -> usize {
        (self.options.log.segment_bytes as usize).saturating_sub(ENTRY_OVERHEAD_BYTES)
    }

    pub fn options(&self) -> &ShardOptions {
        &self.options
    }

    /// Bytes of all families' files.
    pub fn family_bytes(&self) -> Result<u64, Error> {
        Ok(self.families.disk_bytes()?)
    }
}

pub(super) const LOCK: &str = "no holder of this lock panics";
