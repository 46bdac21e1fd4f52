//! Salvage: preserves the unsealed records of a corrupt group, which may be their only copy, so
//! that the shared log can recycle its segments.
//!
//! The readable record batches are concatenated in `group-<id>.salvaged` next to the segments,
//! which is the format of a Kafka log segment. The file is removed together with the group.

use crate::disk::Disk;
use crate::error::Error;
use crate::log::{self, LogReader, RecordLocation};
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ports::GroupId;
use std::io::ErrorKind;
use std::sync::Arc;

fn file_name(id: GroupId) -> String {
    format!("group-{}.salvaged", id.0)
}

fn partial_file_name(id: GroupId) -> String {
    format!("group-{}.salvaging", id.0)
}

/// The salvage files of one log directory.
pub(crate) struct SalvageFiles {
    disk: Arc<dyn Disk>,
    reader: LogReader,
}

impl SalvageFiles {
    pub(super) fn new(disk: Arc<dyn Disk>, reader: LogReader) -> Self {
        SalvageFiles { disk, reader }
    }

    /// Salvages the entries of a group that was found corrupt at startup, unless an earlier
    /// salvage, which had at least as many entries, has done so.
    pub(crate) fn write_once(&self, id: GroupId, entries: &[(u64, RecordLocation)]) {
        if self.disk.open(&file_name(id)).is_err()
            && let Err(error) = self.write(id, entries)
        {
            tracing::error!(group = %id, %error, "cannot salvage the records of a corrupt replica");
        }
    }

    pub(crate) fn write(
        &self,
        id: GroupId,
        entries: &[(u64, RecordLocation)],
    ) -> Result<(), Error> {
        if entries.is_empty() {
            return Ok(());
        }
        let (name, partial) = (file_name(id), partial_file_name(id));
        let io = |error| Error::from(log::Error::io("write", &partial, &error));
        self.remove_file(&partial)?;
        let max_bytes = entries.iter().map(|(_, at)| u64::from(at.len)).sum();
        let file = self.disk.create(&partial, max_bytes).map_err(io)?;
        let (mut bytes, mut unreadable) = (0, 0);
        for (index, location) in entries {
            match self.reader.read(*location, id, *index) {
                Ok(entry) => {
                    let header = EntryHeader::decode(&entry.context).ok().flatten();
                    if header.is_some_and(|header| header.kind == EntryKind::Batches) {
                        file.write_at(&entry.data, bytes).map_err(io)?;
                        bytes += entry.data.len() as u64;
                    }
                }
                Err(log::Error::Corrupt { .. }) => unreadable += 1,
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

    pub(crate) fn remove(&self, id: GroupId) -> Result<(), Error> {
        self.remove_file(&partial_file_name(id))?;
        self.remove_file(&file_name(id))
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
