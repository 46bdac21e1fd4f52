//! Reads the metadata out of a broker's first directory, whether a broker runs on it or not, and changes nothing there.

use super::file::{About, Backup};
use millrace_metadata::{GROUP, Machine};
use millrace_common::ports::StateMachine as _;
use millrace_rocksdb::directory::{Directory, SegmentFile};
use millrace_storage::log::Record;
use millrace_storage::rows::GroupRow;
use millrace_wire::meta_properties::MetaProperties;
use raft::eraftpb::{Entry, EntryType};
use std::collections::BTreeMap;
use std::path::Path;

/// A broker that runs may seal its metadata between two looks.
const TRIES: usize = 5;

pub fn take(directory: &Path, at_s: u64) -> Result<Backup, String> {
    let shown = directory.display();
    let meta = MetaProperties::read(directory)
        .map_err(|error| error.to_string())?
        .ok_or_else(|| format!("{shown} has no meta.properties: it is no directory of a broker"))?;
    let mut tries = 0;
    let (machine, last) = loop {
        tries += 1;
        match read(directory) {
            Ok(read) => break read,
            Err(error) if tries == TRIES => return Err(format!("{shown}: {error}")),
            Err(_) => {}
        }
    };
    let mut machine = machine;
    let snapshot = machine.snapshot().map_err(|fault| fault.to_string())?;
    Ok(Backup {
        about: About::new(meta.cluster_id, meta.node_id, last, at_s),
        snapshot,
    })
}

/// The state after all that the log holds, and the last entry's term and index.
fn read(path: &Path) -> Result<(Machine, (u64, u64)), String> {
    let directory = Directory::open(path).map_err(|error| error.to_string())?;
    let row = directory
        .groups
        .get(&GROUP)
        .filter(|row| row.truncated_index > 0)
        .ok_or(
            "there is no metadata here: log.dirs must name the directory of the metadata first",
        )?;
    let mut machine = match row.machine.is_empty() {
        true => Machine::new(),
        false => Machine::from_snapshot_row(&row.machine).map_err(|fault| fault.to_string())?,
    };
    let mut last = (row.truncated_term, row.truncated_index);
    let entries = entries(&directory, row)?;
    for (next, (index, entry)) in (row.truncated_index + 1..).zip(entries) {
        if index != next {
            return Err(format!(
                "entry {next} of the metadata is missing: run it again, and if it says so again, when no broker runs"
            ));
        }
        last = (entry.term, index);
        if index > row.applied && entry.get_entry_type() == EntryType::EntryNormal {
            machine.apply(&entry).map_err(|fault| fault.to_string())?;
        }
    }
    match last.1 >= row.applied {
        true => Ok((machine, last)),
        false => Err(format!(
            "the metadata's log ends before entry {}",
            row.applied
        )),
    }
}

/// As raft reads them: an index that comes again replaces what was there, and all behind it.
fn entries(directory: &Directory, row: &GroupRow) -> Result<BTreeMap<u64, Entry>, String> {
    let mut entries: BTreeMap<u64, Entry> = BTreeMap::new();
    for path in directory.segments().map_err(|error| error.to_string())? {
        // Spare ones hold nothing.
        let Ok(file) = SegmentFile::open(&path) else {
            continue;
        };
        let findings = file.visit(&mut |located, record| {
            if let Record::Entry { group, entry } = record
                && group == GROUP
                && located.position >= row.entries_from
                && entry.index > row.truncated_index
            {
                entries.split_off(&entry.index);
                entries.insert(entry.index, entry);
            }
        });
        let findings = findings.map_err(|error| error.to_string())?;
        if let Some(damage) = findings.damage.first() {
            let (path, at) = (path.display(), damage.position);
            return Err(format!("{path} is damaged at {at}: {}", damage.reason));
        }
    }
    Ok(entries)
}
