//! Dumps a shared log segment, a table file or a log directory, partition by partition.

use super::names::PartitionNames;
use super::print::Printer;
use millrace_common::ports::{Index, RaftGroupId, Term};
use millrace_metadata::GROUP;
use millrace_rocksdb::directory::{OpenError, ReadOnlyLogDir, SegmentFile};
use millrace_storage::column_families;
use millrace_storage::log::inspect::TornTail;
use millrace_storage::log::{self, Position, Record, RecordLocation};
use millrace_storage::rows::GroupRow;
use millrace_wire::meta_properties::MetaProperties;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    #[error("{0}")]
    Output(#[from] io::Error),
    #[error("{0}")]
    Input(io::Error),
    /// The path is not a recognized file or directory, for the given reason.
    #[error("{0}")]
    Unknown(String),
    #[error(transparent)]
    Log(#[from] log::Error),
    #[error(transparent)]
    ColumnFamilies(#[from] column_families::Error),
    #[error(transparent)]
    Storage(#[from] millrace_storage::Error),
}

pub fn dump<W: Write>(path: &Path, printer: &mut Printer<'_, W>) -> Result<(), DumpError> {
    let path = &path.canonicalize().map_err(DumpError::Input)?;
    // The dump continues, because the records of a damaged directory may still be readable.
    if let Some(Err(error)) = directory_of(path).map(|directory| MetaProperties::read(&directory)) {
        printer.report_error(&error.to_string());
    }
    if path.is_dir() {
        return if ReadOnlyLogDir::is_log_dir(path) {
            dump_directory(path, printer)
        } else {
            Err(DumpError::Unknown(
                "a log directory must contain the subdirectories log and families".to_owned(),
            ))
        };
    }
    if path.extension().is_some_and(|extension| extension == "sst") {
        return dump_table(path, printer);
    }
    dump_segment(path, printer)
}

/// Returns the log directory that is or contains `path`.
fn directory_of(path: &Path) -> Option<PathBuf> {
    path.ancestors()
        .find(|path| ReadOnlyLogDir::is_log_dir(path))
        .map(Path::to_owned)
}

/// The locations of each raft group's records in a segment.
type RecordLocations = BTreeMap<RaftGroupId, Vec<RecordLocation>>;

fn dump_segment<W: Write>(path: &Path, printer: &mut Printer<'_, W>) -> Result<(), DumpError> {
    let file = SegmentFile::open(path).map_err(|error| match error {
        OpenError::Log(error) => DumpError::Log(error),
        other => DumpError::Unknown(other.to_string()),
    })?;
    let mut names = PartitionNames::default();
    // A file copied out of its log directory is dumped without partition names.
    if let Some(parent) = directory_of(path) {
        match ReadOnlyLogDir::open(&parent) {
            Ok(directory) => load_names(&directory, &mut names),
            Err(error) => printer.report_error(&format!(
                "cannot load partition names, showing raft group IDs instead: {error}"
            )),
        }
    }
    let mut locations = RecordLocations::new();
    let findings = file.visit(&mut |located, record| {
        names.load_record(&record);
        if let Some(group) = record.group() {
            locations.entry(group).or_default().push(located);
        }
    })?;
    let mut groups: Vec<RaftGroupId> = locations.keys().copied().collect();
    groups.sort_by(|a, b| names.sort_key(*a).cmp(&names.sort_key(*b)));
    for group in groups {
        if !printer.is_selected(&names, group) {
            continue;
        }
        printer.section(path.display().to_string(), &names, group);
        for located in &locations[&group] {
            if printer.limit_reached() {
                break;
            }
            log_record(&file, *located, printer)?;
        }
    }
    report_findings(&file, &findings, printer)
}

fn log_record<W: Write>(
    file: &SegmentFile,
    located: RecordLocation,
    printer: &mut Printer<'_, W>,
) -> Result<(), DumpError> {
    let record = file.record(located)?;
    let position = u64::from(located.position.offset);
    Ok(printer.log_record(&record, position, u64::from(located.len))?)
}

/// Reports the corruption and torn tail found in a segment.
fn report_findings<W: Write>(
    file: &SegmentFile,
    findings: &millrace_rocksdb::directory::SegmentFindings,
    printer: &mut Printer<'_, W>,
) -> Result<(), DumpError> {
    let display_path = file.path.display();
    for corruption in &findings.corruptions {
        let position = corruption.position;
        let reason = &corruption.reason;
        printer.report_error(&format!(
            "{display_path} is corrupt at position {position}: {reason}"
        ));
    }
    if let Some(TornTail { position, bytes }) = findings.torn_tail {
        // The line starts like Kafka's. A torn tail is not an error, because its records were never
        // acknowledged.
        let name = file.path.file_name().unwrap_or_default().display();
        writeln!(
            printer.out,
            "Found {bytes} invalid bytes at the end of {name}: a torn write from position \
             {position} on, which the broker truncates at its next start"
        )?;
    }
    Ok(())
}

/// Loads partition names from the metadata in `directory`.
fn load_names(directory: &ReadOnlyLogDir, names: &mut PartitionNames) {
    names.load_snapshot(directory);
    let Some(row) = directory.groups.get(&GROUP) else {
        return;
    };
    for path in directory.replayed_segments().unwrap_or_default() {
        if let Ok(file) = SegmentFile::open(&path)
            && file.number() >= row.entries_from.segment
        {
            names.load_segment(&file);
        }
    }
}

fn dump_table<W: Write>(path: &Path, printer: &mut Printer<'_, W>) -> Result<(), DumpError> {
    let parent = directory_of(path).ok_or_else(|| {
        let reason = "a table file can only be read as part of its database; pass its path inside \
             the log directory";
        DumpError::Unknown(reason.to_owned())
    })?;
    let directory = ReadOnlyLogDir::open(&parent)?;
    let Some((group, run)) = directory.run_of_file(path) else {
        let reason = "the table file belongs to no run: it holds only metadata rows, or it was never \
             added or has been removed";
        return Err(DumpError::Unknown(reason.to_owned()));
    };

    let mut names = PartitionNames::default();
    load_names(&directory, &mut names);
    if !printer.is_selected(&names, group) {
        return Ok(());
    }

    printer.section(path.display().to_string(), &names, group);
    let mut position = 0;
    let mut result = Ok(());
    directory.scan_run(group, run, &mut |_, _, batches| {
        result = printer.batches(&batches, position);
        position += batches.len() as u64;
        result.is_ok() && !printer.limit_reached()
    })?;
    Ok(result?)
}

/// Dumps a log directory by partition and offset: sealed runs first, then the entries still in the
/// shared log.
fn dump_directory<W: Write>(path: &Path, printer: &mut Printer<'_, W>) -> Result<(), DumpError> {
    let directory = ReadOnlyLogDir::open(path)?;
    for row in &directory.corrupt_rows {
        printer.report_error(&format!("{}: {row}", path.join("families").display()));
    }

    // Scan the replayed log once, to find the entries of each group. Older segments can have holes,
    // and their records are read through the indexed runs.
    let mut names = PartitionNames::default();
    names.load_snapshot(&directory);
    let mut files = BTreeMap::new();
    let mut tails: BTreeMap<RaftGroupId, LogTail> = BTreeMap::new();
    for path in directory.replayed_segments().map_err(DumpError::Input)? {
        let file = match SegmentFile::open(&path) {
            Ok(file) => file,
            Err(error) => {
                printer.report_error(&format!("{}: {error}", path.display()));
                continue;
            }
        };
        let findings = file.visit(&mut |located, record| {
            names.load_record(&record);
            add_to_tail(&directory.groups, &mut tails, located, &record);
        });
        match findings {
            Ok(findings) => report_findings(&file, &findings, printer)?,
            Err(error) => printer.report_error(&error.to_string()),
        }
        files.insert(file.number(), file);
    }

    let mut groups: Vec<RaftGroupId> = directory.groups.keys().copied().collect();
    groups.sort_by(|a, b| names.sort_key(*a).cmp(&names.sort_key(*b)));
    for group in groups {
        if !printer.is_selected(&names, group) {
            continue;
        }
        dump_sealed_runs(path, &directory, group, &names, printer)?;

        let tail = tails.remove(&group).unwrap_or_default();
        check_gap(&directory.groups[&group], group, &tail, &names, printer);
        let mut current = None;
        for (_, located) in tail {
            if printer.limit_reached() {
                break;
            }
            let segment = located.position.segment;
            let Some(file) = files.get(&segment) else {
                continue;
            };
            if current.replace(segment) != Some(segment) {
                printer.section(file.path.display().to_string(), &names, group);
            }
            log_record(file, located, printer)?;
        }
    }
    Ok(())
}

/// The index, term and location of each unsealed entry of a group.
type LogTail = Vec<((Index, Term), RecordLocation)>;

/// Adds an entry to its group's log tail. As in raft, a repeated index replaces that entry and all
/// later ones, unless it has the same term and is therefore a relocated copy.
fn add_to_tail(
    rows: &BTreeMap<RaftGroupId, GroupRow>,
    tails: &mut BTreeMap<RaftGroupId, LogTail>,
    located: RecordLocation,
    record: &Record,
) {
    let Record::Entry { group, entry } = record else {
        return;
    };
    let Some(row) = rows.get(group) else {
        return;
    };
    let before = |position: Position| located.position < position;
    if before(row.entries_from) || entry.index <= row.truncated_index {
        return;
    }
    let tail = tails.entry(*group).or_default();
    let id = (Index(entry.index), Term(entry.term));
    if tail.binary_search_by_key(&id, |(id, _)| *id).is_ok() {
        return;
    }
    while tail
        .last()
        .is_some_and(|((index, _), _)| *index >= entry.index)
    {
        tail.pop();
    }
    tail.push((id, located));
}

fn dump_sealed_runs<W: Write>(
    path: &Path,
    directory: &ReadOnlyLogDir,
    group: RaftGroupId,
    names: &PartitionNames,
    printer: &mut Printer<'_, W>,
) -> Result<(), DumpError> {
    for run in directory.runs.get(&group).into_iter().flatten() {
        if printer.limit_reached() {
            return Ok(());
        }
        let (base, last) = (run.base_offset, run.next_offset.0 - 1);
        let holder = path.join(run.index_location().map_or("families", |_| "log"));
        let source = format!("{} (sealed offsets {base} to {last})", holder.display());
        printer.section(source, names, group);
        let mut position = 0;
        let mut result = Ok(());
        let scanned = directory.scan_run(group, run, &mut |_, _, batches| {
            result = printer.batches(&batches, position);
            position += batches.len() as u64;
            result.is_ok() && !printer.limit_reached()
        });
        result?;
        if let Err(error) = scanned {
            printer.report_error(&error.to_string());
        }
    }
    Ok(())
}

fn check_gap<W: Write>(
    row: &GroupRow,
    group: RaftGroupId,
    tail: &LogTail,
    names: &PartitionNames,
    printer: &mut Printer<'_, W>,
) {
    let mut expected = row.truncated_index + 1;
    for ((index, _), _) in tail {
        if *index != expected {
            let name = names.get(group).unwrap_or_else(|| format!("group {group}"));
            let missing = *index - 1;
            printer.report_error(&format!(
                "{name}: entries {expected} to {missing} are missing from the log; it is corrupt, \
                 or a running broker changed it during the dump (if so, try again)"
            ));
        }
        expected = index.next();
    }
}
