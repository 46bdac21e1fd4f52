//! Reads the metadata from a broker's first log directory. It is read-only, and works while the
//! broker is running.

use millrace_common::ports::{EntryId, Index, StateMachine as _, Term};
use millrace_metadata::backup::{Backup, BackupHeader};
use millrace_metadata::{GROUP, MetadataStateMachine};
use millrace_rocksdb::directory::{ReadOnlyLogDir, SegmentFile};
use millrace_storage::log::Record;
use millrace_storage::rows::GroupRow;
use millrace_wire::meta_properties::MetaProperties;
use raft::eraftpb::{Entry, EntryType};
use std::collections::BTreeMap;
use std::path::Path;

/// A running broker may seal its metadata log between two reads, so a failed read is retried.
const MAX_ATTEMPTS: usize = 5;

pub fn take(directory: &Path, at_s: u64) -> Result<Backup, String> {
    let display_path = directory.display();
    let meta = MetaProperties::read(directory)
        .map_err(|error| error.to_string())?
        .ok_or_else(|| {
            format!("{display_path} is not a broker log directory: it has no meta.properties")
        })?;
    let mut attempts = 0;
    let (state_machine, last) = loop {
        attempts += 1;
        match read(directory) {
            Ok(read) => break read,
            Err(error) if attempts == MAX_ATTEMPTS => {
                return Err(format!("{display_path}: {error}"));
            }
            Err(_) => {}
        }
    };
    let mut state_machine = state_machine;
    let snapshot = state_machine
        .snapshot()
        .map_err(|fault| fault.to_string())?;
    Ok(Backup {
        header: BackupHeader::new(meta.cluster_id, meta.node_id, last, at_s),
        snapshot,
    })
}

/// Replays the metadata log. Returns the resulting state, and the term and index of the last entry.
fn read(path: &Path) -> Result<(MetadataStateMachine, EntryId), String> {
    let directory = ReadOnlyLogDir::open(path).map_err(|error| error.to_string())?;
    let row = directory
        .groups
        .get(&GROUP)
        .filter(|row| row.truncated_index > 0)
        .ok_or(
            "no metadata found; the first entry of log.dirs must be the directory that holds the \
             metadata",
        )?;
    let mut state_machine = if row.state_machine.is_empty() {
        MetadataStateMachine::new()
    } else {
        MetadataStateMachine::from_snapshot_row(&row.state_machine)
            .map_err(|fault| fault.to_string())?
    };

    let mut last = EntryId {
        term: row.truncated_term,
        index: row.truncated_index,
    };
    let entries = entries(&directory, row)?;
    for (index, entry) in entries {
        let next = last.index.next();
        if index != next {
            return Err(format!(
                "metadata log entry {next} is missing; try again, and if the error persists, stop \
                 the broker first"
            ));
        }
        last = EntryId {
            term: Term(entry.term),
            index,
        };
        if index > row.applied.index() && entry.get_entry_type() == EntryType::EntryNormal {
            state_machine
                .apply(&entry)
                .map_err(|fault| fault.to_string())?;
        }
    }

    if last.index >= row.applied.index() {
        Ok((state_machine, last))
    } else {
        Err(format!(
            "the metadata log ends before entry {}",
            row.applied.index()
        ))
    }
}

/// Collects the metadata log's entries. As in raft, a repeated index replaces that entry and all
/// later ones.
fn entries(directory: &ReadOnlyLogDir, row: &GroupRow) -> Result<BTreeMap<Index, Entry>, String> {
    let mut entries: BTreeMap<Index, Entry> = BTreeMap::new();
    for path in directory
        .replayed_segments()
        .map_err(|error| error.to_string())?
    {
        // Spare segments hold no records.
        let Ok(file) = SegmentFile::open(&path) else {
            continue;
        };
        let findings = file.visit(&mut |located, record| {
            if let Record::Entry { group, entry } = record
                && group == GROUP
                && located.position >= row.entries_from
                && entry.index > row.truncated_index
            {
                entries.split_off(&Index(entry.index));
                entries.insert(Index(entry.index), entry);
            }
        });
        let findings = findings.map_err(|error| error.to_string())?;
        if let Some(corruption) = findings.corruptions.first() {
            let path = path.display();
            let position = corruption.position;
            return Err(format!(
                "{path} is corrupt at position {position}: {}",
                corruption.reason
            ));
        }
    }
    Ok(entries)
}
