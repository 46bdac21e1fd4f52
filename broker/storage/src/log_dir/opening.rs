//! Loading a log directory: checks the format version, and reads the metadata rows.

use super::GroupStorage;
use crate::column_families::ColumnFamilies;
use crate::error::Error;
use crate::keys::{self, RunNumber};
use crate::log::SharedLog;
use crate::rows::{GroupRow, SealedRun, decode_replay_start};
use millrace_common::ports::RaftGroupId;
use std::collections::BTreeMap;

/// The format version of the log directory as a whole.
const FORMAT_VERSION: u8 = 9;

/// The rows are read once and then kept decoded. Reading ahead keeps them out of the block cache.
pub(super) const READAHEAD_BYTES: usize = 256 << 10;

pub(super) fn check_format(column_families: &dyn ColumnFamilies) -> Result<(), Error> {
    match column_families.get(keys::FORMAT_VERSION_KEY)? {
        Some(version) if version[..] == [FORMAT_VERSION] => Ok(()),
        Some(version) => Err(Error::Version {
            found: version.first().copied().unwrap_or(0),
            supported: FORMAT_VERSION,
        }),
        None => {
            column_families.put(&[(
                keys::FORMAT_VERSION_KEY.to_vec(),
                Some(vec![FORMAT_VERSION]),
            )])?;
            Ok(column_families.flush()?)
        }
    }
}

pub(super) fn read_rows(
    column_families: &dyn ColumnFamilies,
    corrupt: &mut BTreeMap<RaftGroupId, Error>,
) -> Result<BTreeMap<RaftGroupId, GroupRow>, Error> {
    let mut rows = BTreeMap::new();
    let (from, to) = keys::groups();
    column_families.scan(&from, &to, READAHEAD_BYTES, &mut |key, value| {
        let Some(id) = keys::parse_group(key) else {
            return true;
        };
        match GroupRow::decode(value) {
            Ok(row) => {
                rows.insert(id, row);
            }
            Err(error) => {
                corrupt.insert(
                    id,
                    Error::Row {
                        key: key.to_vec(),
                        error,
                    },
                );
            }
        }
        true
    })?;
    Ok(rows)
}

pub(super) fn read_replay_start(column_families: &dyn ColumnFamilies) -> Result<u64, Error> {
    let row = column_families.get(keys::REPLAY_START_KEY)?;
    Ok(row.map_or(0, |row| decode_replay_start(&row)))
}

/// Fails if an indexed run of `group` needs a segment that is missing, or if its index was
/// discarded with a corrupt end of the log.
pub(super) fn check_indexed_runs(group: &GroupStorage, log: &SharedLog) -> Result<(), String> {
    let oldest = log.oldest_segment();
    if let Some(needed) = group
        .oldest_indexed_segment()
        .filter(|needed| *needed < oldest)
    {
        return Err(format!(
            "it has records in segment {needed}, but the shared log starts at {oldest}"
        ));
    }
    let reader = log.reader();
    let sealed = group.sealed.lock();
    let is_lost = |run: &&SealedRun| {
        run.index_location()
            .is_some_and(|index| !reader.contains(index.record))
    };
    let lost = sealed.runs.indexed().find(is_lost);
    match lost {
        Some(run) => Err(format!(
            "the index of its run at offset {} is beyond the valid end of its segment",
            run.base_offset
        )),
        None => Ok(()),
    }
}

/// Reads the sealed runs of each group, oldest first, including those of corrupt groups. Also
/// returns the highest run number in any row.
pub(super) fn read_runs(
    column_families: &dyn ColumnFamilies,
    rows: &BTreeMap<RaftGroupId, GroupRow>,
    corrupt: &mut BTreeMap<RaftGroupId, Error>,
) -> Result<(BTreeMap<RaftGroupId, Vec<SealedRun>>, RunNumber), Error> {
    let mut last_number = RunNumber::default();
    let mut runs: BTreeMap<RaftGroupId, Vec<SealedRun>> = BTreeMap::new();
    let (from, to) = keys::runs();
    column_families.scan(&from, &to, READAHEAD_BYTES, &mut |key, value| {
        let Some(keys::RunId { group: id, number }) = keys::parse_run(key) else {
            return true;
        };
        last_number = last_number.max(number);
        if !rows.contains_key(&id) && !corrupt.contains_key(&id) {
            return true;
        }

        match SealedRun::decode(value) {
            Ok(run) => runs.entry(id).or_default().push(run),
            Err(error) => {
                corrupt.insert(
                    id,
                    Error::Row {
                        key: key.to_vec(),
                        error,
                    },
                );
            }
        }
        true
    })?;

    for (id, runs) in &mut runs {
        runs.sort_by_key(|run| run.base_offset);
        if let Some(pair) = runs
            .windows(2)
            .find(|pair| pair[0].next_offset > pair[1].base_offset)
        {
            let reason = format!(
                "runs overlap: the run at offset {} ends at {}, but the next one starts at {}",
                pair[0].base_offset, pair[0].next_offset, pair[1].base_offset
            );
            corrupt.insert(*id, Error::Group { group: *id, reason });
        }
    }
    Ok((runs, last_number))
}
