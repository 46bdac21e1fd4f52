//! Export of committed records for another replica, from sealed runs and from the log.
//!
//! The unit is the raft entry, not the record batch, so an import always ends on an entry boundary.
//! If half of an entry were in a run, the entry could not be sealed correctly when it later arrived
//! through the log.

use super::error::Error;
use super::group_log::{EntryData, EntryRef};
use super::import::ImportBatch;
use super::log;
use super::log_dir::{GroupStorage, LogDir};
use super::rows::SealedRun;
use super::runs::RunStore;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::BatchHeader;

/// Bounds the retries when entries are sealed, or their run is replaced, between lookup and read.
const MAX_ATTEMPTS: usize = 16;

/// Readahead for scanning a run.
const READAHEAD_BYTES: usize = 256 << 10;

/// The offset range and size limit of an export.
#[derive(Clone, Copy)]
struct ExportRequest {
    from: Offset,
    upto: Offset,
    max_bytes: u64,
    /// Return the first entry even if it exceeds `max_bytes`.
    min_one_entry: bool,
}

/// Returns entries below `upto`, starting with the one that contains `from`: at least one if
/// there is any, and more while they fit in `max_bytes`. Returns `None` if the log start offset
/// has advanced past `from`. The result ends before a bad block, unless `from` is in that block.
///
/// The caller guarantees that `from < upto` and that everything below `upto` is committed. It
/// also fills in [`ImportBatch::aborted`], part of which is in the state machine.
pub fn entries(
    log_dir: &LogDir,
    id: RaftGroupId,
    from: Offset,
    upto: Offset,
    max_bytes: u64,
) -> Result<Option<ImportBatch>, Error> {
    let group = log_dir.groups.get(id)?;
    let mut request = ExportRequest {
        from,
        upto,
        max_bytes,
        min_one_entry: true,
    };
    let Some(mut found) = export_chunk(log_dir, &group, request)? else {
        return Ok(None);
    };

    // Runs can be small, so continue with the following ones.
    while found.next_offset < upto {
        let bytes = found.entries.iter().map(|(_, data)| data.len() as u64);
        request = ExportRequest {
            from: found.next_offset,
            max_bytes: max_bytes.saturating_sub(bytes.sum()),
            min_one_entry: found.entries.is_empty(),
            ..request
        };
        match export_chunk(log_dir, &group, request) {
            Ok(Some(more)) if more.next_offset > found.next_offset => {
                found.next_offset = more.next_offset;
                found.entries.extend(more.entries);
            }
            Ok(_) | Err(Error::Damaged(_)) => break,
            Err(error) => return Err(error),
        }
    }

    // The log start offset can fall inside an entry. That entry is exported whole.
    if let Some((base, _)) = found.entries.first() {
        found.base_offset = found.base_offset.min(*base);
    }
    Ok(Some(found))
}

/// Exports from a single run or from the log.
fn export_chunk(
    log_dir: &LogDir,
    group: &GroupStorage,
    request: ExportRequest,
) -> Result<Option<ImportBatch>, Error> {
    let ExportRequest { from, upto, .. } = request;
    for _ in 0..MAX_ATTEMPTS {
        let Ok(run) = group.run_from(from) else {
            return Ok(None);
        };
        let found = match run {
            Some(run) if run.base_offset > from => return Ok(None),
            Some(run) => export_run(&log_dir.runs, group, &run, request)?,
            None => match group.log.pieces(from, upto, request.max_bytes) {
                Some(entries) => export_tail(group, entries.entries, request)?,
                // The entries were sealed or deleted after the runs were searched.
                None => None,
            },
        };
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}

/// Exports from one run. Returns `None` if the run no longer exists.
fn export_run(
    runs: &RunStore,
    group: &GroupStorage,
    run: &SealedRun,
    request: ExportRequest,
) -> Result<Option<ImportBatch>, Error> {
    let ExportRequest { from, upto, .. } = request;
    let id = group.id();
    let mut found = empty_batch(from);
    found.next_offset = run.next_offset.min(upto);
    let mut bytes = 0;
    let scanned = runs.scan_from(id, run, from, READAHEAD_BYTES, &mut |base, value| {
        if base < from && end_offset_of(value).is_some_and(|end| end <= from) {
            return true;
        }
        bytes += value.len() as u64;
        let is_full =
            bytes > request.max_bytes && !(request.min_one_entry && found.entries.is_empty());
        if base >= upto || is_full {
            // An entry that starts before `from` and does not fit must not move the end
            // below `from`.
            found.next_offset = base.min(upto).max(from);
            return false;
        }
        found.entries.push((base, Bytes::copy_from_slice(value)));
        true
    });

    match group.if_still_listed(run, scanned) {
        Err(Error::Damaged(damage)) if damage.offsets.start > from => {
            found.next_offset = damage.offsets.start.min(upto);
            Ok(Some(found))
        }
        listed => Ok(listed?.map(|()| found)),
    }
}

fn export_tail(
    group: &GroupStorage,
    entries: Vec<(Offset, EntryRef)>,
    request: ExportRequest,
) -> Result<Option<ImportBatch>, Error> {
    let mut found = empty_batch(request.from);
    let mut bytes = 0;
    let mut bases = entries.iter().map(|(base, _)| *base);
    let read = group.log.read_all(&entries, &mut |data| {
        let data = match data {
            EntryData::InMemory(data) => data.clone(),
            EntryData::Read(data) => Bytes::copy_from_slice(data),
        };
        bytes += data.len() as u64;
        let is_full =
            bytes > request.max_bytes && !(request.min_one_entry && found.entries.is_empty());
        match (bases.next(), end_offset_of(&data)) {
            (Some(base), Some(end)) if end <= request.upto && !is_full => {
                found.next_offset = end;
                found.entries.push((base, data));
                true
            }
            _ => false,
        }
    });
    match read {
        // The segment was sealed and recycled after the lookup. The entries read so far are still
        // valid.
        Ok(()) | Err(log::Error::SegmentReleased { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    Ok((!found.entries.is_empty()).then_some(found))
}

fn empty_batch(at: Offset) -> ImportBatch {
    ImportBatch {
        base_offset: at,
        next_offset: at,
        entries: Vec::new(),
        aborted: Vec::new(),
    }
}

/// Returns the offset after an entry's last batch.
pub(crate) fn end_offset_of(mut data: &[u8]) -> Option<Offset> {
    let mut end = None;
    while !data.is_empty() {
        let header = BatchHeader::decode(data).ok()?;
        end = Some(Offset(header.next_offset()));
        data = &data[header.size_bytes..];
    }
    end
}
