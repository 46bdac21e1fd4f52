//! Salvage: preserves the records that a corrupt group has in the shared log, which may be their
//! only copy, so that the log can recycle its segments.
//!
//! The readable record batches of its raft log are concatenated in `group-<id>.salvaged` next to
//! the segments, which is the format of a Kafka log segment. Each indexed run gets such a file too,
//! `group-<id>.<offset>.salvaged`. The runs may be large, so each keeps its segments until the log
//! needs them, and is salvaged only then. The files are removed together with the group.

use crate::disk::Disk;
use crate::error::Error;
use crate::indexed;
use crate::log::{self, LogReader, RecordLocation};
use crate::rows::SealedRun;
use millrace_common::entry::EntryHeader;
use millrace_common::ports::{Index, RaftGroupId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

/// Returns the name of the file for a run, or else for the raft log, without its extension.
fn file_stem(id: RaftGroupId, run: Option<&SealedRun>) -> String {
    match run {
        Some(run) => format!("group-{}.{:020}", id.0, run.base_offset.0),
        None => format!("group-{}", id.0),
    }
}

fn first_segment(run: &SealedRun) -> Option<u64> {
    run.index_location().map(|index| index.first_segment)
}

/// The salvage files of one log directory.
pub(crate) struct SalvageFiles {
    disk: Arc<dyn Disk>,
    reader: LogReader,
    /// The indexed runs of corrupt groups that have no file yet. Locked while one is written.
    pending_runs: Mutex<BTreeMap<RaftGroupId, Vec<SealedRun>>>,
}

impl SalvageFiles {
    pub(super) fn new(disk: Arc<dyn Disk>, reader: LogReader) -> Self {
        SalvageFiles {
            disk,
            reader,
            pending_runs: Mutex::default(),
        }
    }

    fn exists(&self, id: RaftGroupId, run: Option<&SealedRun>) -> bool {
        self.disk
            .open(&format!("{}.salvaged", file_stem(id, run)))
            .is_ok()
    }

    /// Keeps the segments of a corrupt group's indexed runs, until each run has been salvaged.
    pub(crate) fn keep_runs(&self, id: RaftGroupId, mut runs: Vec<SealedRun>) {
        runs.retain(|run| run.index_location().is_some() && !self.exists(id, Some(run)));
        self.pending_runs.lock().insert(id, runs);
    }

    /// Returns the oldest segment with a run that has not been salvaged.
    pub(crate) fn oldest_needed_segment(&self) -> Option<u64> {
        self.pending_runs
            .lock()
            .values()
            .flatten()
            .filter_map(first_segment)
            .min()
    }

    /// Salvages one run that starts at or before `segment`. Returns its size, if there is one.
    pub(crate) fn write_next_run(&self, segment: u64) -> Result<Option<u64>, Error> {
        for (id, runs) in &mut *self.pending_runs.lock() {
            if let Some(at) = runs
                .iter()
                .position(|run| first_segment(run) <= Some(segment))
            {
                let entries = indexed::locate_for_salvage(&self.reader, *id, &runs[at]);
                self.write_file(*id, Some(&runs[at]), &entries)?;
                return Ok(Some(runs.remove(at).bytes));
            }
        }
        Ok(None)
    }

    /// Salvages the entries of a group that was found corrupt at startup, unless an earlier
    /// salvage, which had at least as many entries, has done so.
    pub(crate) fn write_once(&self, id: RaftGroupId, entries: &[(Index, RecordLocation)]) {
        if !self.exists(id, None)
            && let Err(error) = self.write(id, entries)
        {
            tracing::error!(group = %id, %error, "cannot salvage the records of a corrupt replica");
        }
    }

    pub(crate) fn write(
        &self,
        id: RaftGroupId,
        entries: &[(Index, RecordLocation)],
    ) -> Result<(), Error> {
        if entries.is_empty() {
            return Ok(());
        }
        self.write_file(id, None, entries)
    }

    fn write_file(
        &self,
        id: RaftGroupId,
        run: Option<&SealedRun>,
        entries: &[(Index, RecordLocation)],
    ) -> Result<(), Error> {
        let stem = file_stem(id, run);
        let name = format!("{stem}.salvaged");
        let partial = format!("{stem}.salvaging");
        let io = |error| Error::from(log::Error::io("write", &partial, &error));

        self.remove_file(&partial)?;
        let max_bytes = entries.iter().map(|(_, at)| u64::from(at.len)).sum();
        let file = self.disk.create(&partial, max_bytes).map_err(io)?;

        let mut bytes = 0;
        let mut unreadable = 0;
        for (index, location) in entries {
            match self.reader.read(*location, id, *index) {
                Ok(entry) => {
                    let header = EntryHeader::decode(&entry.context).ok().flatten();
                    if header.is_some_and(|header| header.has_records()) {
                        file.write_at(&entry.data, bytes).map_err(io)?;
                        bytes += entry.data.len() as u64;
                    }
                }
                Err(log::Error::Corrupt { .. } | log::Error::SegmentReleased { .. }) => {
                    unreadable += 1
                }
                Err(error) => return Err(error.into()),
            }
        }

        file.sync().and_then(|()| file.set_len(bytes)).map_err(io)?;
        self.disk.rename(&partial, &name).map_err(io)?;
        tracing::warn!(
            group = %id,
            file = name,
            bytes,
            unreadable,
            "salvaged the unsealed records of a corrupt replica"
        );
        Ok(())
    }

    /// Counts the salvage files, including partial ones. Returns `None` if listing fails.
    pub(crate) fn count(&self) -> Option<u64> {
        let mut names = self.disk.list().ok()?;
        names.retain(|name| name.ends_with(".salvaged") || name.ends_with(".salvaging"));
        Some(names.len() as u64)
    }

    pub(crate) fn remove(&self, id: RaftGroupId) -> Result<(), Error> {
        self.pending_runs.lock().remove(&id);
        let names = self
            .disk
            .list()
            .map_err(|error| log::Error::io("list", "the salvage files", &error))?;
        let prefix = format!("{}.", file_stem(id, None));
        let mut own = names.iter().filter(|name| name.starts_with(&prefix));
        own.try_for_each(|name| self.remove_file(name))
    }

    fn remove_file(&self, name: &str) -> Result<(), Error> {
        match self.disk.remove(name) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(log::Error::io("remove", name, &error).into())
            }
            _ => Ok(()),
        }
    }
}
