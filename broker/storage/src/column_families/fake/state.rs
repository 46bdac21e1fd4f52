//! The state of the fake column families: what is visible, what is durable, and what a crash can
//! lose.

use super::super::{ColumnFamily, Error, RowChange};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Included;

type Table = BTreeMap<Vec<u8>, Bytes>;

#[derive(Default)]
pub(super) struct State {
    pub(super) boot_id: u64,
    /// The visible rows of each column family. Ingested data is durable, except for the drops
    /// listed in `dropped`.
    pub(super) tables: BTreeMap<ColumnFamily, Table>,
    /// The metadata rows as of the last flush, and the changes since then, oldest first.
    pub(super) flushed: Table,
    pub(super) unflushed: Vec<Change>,
    /// The drops from packed column families since the last flush, oldest first.
    pub(super) dropped: Vec<DroppedRange>,
    pub(super) corrupt: BTreeSet<(ColumnFamily, Vec<u8>)>,
    /// Packed column families that should get no new runs, until a crash or a reset.
    pub(super) quarantined: BTreeSet<ColumnFamily>,
    pub(super) ops: u64,
    pub(super) fail_after_ops: Option<u64>,
    pub(super) capacity: Option<u64>,
    pub(super) fails_flush: bool,
    pub(super) after_ingest: Option<Box<dyn FnOnce() + Send>>,
    pub(super) before_flush: Option<Box<dyn FnOnce() + Send>>,
}

pub(super) enum Change {
    Put(Vec<RowChange>),
    Drop { from: Vec<u8>, to: Vec<u8> },
}

pub(super) struct DroppedRange {
    pub(super) family: ColumnFamily,
    pub(super) from: Vec<u8>,
    pub(super) to: Vec<u8>,
    pub(super) rows: Table,
}

impl State {
    pub(super) fn table(&self, family: ColumnFamily) -> Option<&Table> {
        self.tables.get(&family)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.tables
            .values()
            .flatten()
            .map(|(k, v)| size(k, v))
            .sum()
    }

    /// Fails if an ingest would overlap existing rows. Files in record column families must be
    /// disjoint, so there no row may exist anywhere in the ingested range.
    pub(super) fn check_no_overlap(
        &self,
        family: ColumnFamily,
        rows: &[(Vec<u8>, Bytes)],
    ) -> Result<(), Error> {
        let (Some(table), Some(first), Some(last)) =
            (self.table(family), rows.first(), rows.last())
        else {
            return Ok(());
        };
        let present = match family {
            ColumnFamily::Records(_) => {
                let range = (Included(&*first.0), Included(&*last.0));
                table.range::<[u8], _>(range).next().is_some()
            }
            _ => rows.iter().any(|(key, _)| table.contains_key(key)),
        };
        if present {
            Err(io_error(format!(
                "{family:?} has rows in the ingested range"
            )))
        } else {
            Ok(())
        }
    }

    pub(super) fn check_capacity(&self, more: u64) -> Result<(), Error> {
        let full = self
            .capacity
            .is_some_and(|all| self.bytes().saturating_add(more) > all);
        if full {
            Err(io_error("no space left"))
        } else {
            Ok(())
        }
    }

    pub(super) fn check_not_corrupt(&self, family: ColumnFamily, key: &[u8]) -> Result<(), Error> {
        if self.corrupt.contains(&(family, key.to_vec())) {
            Err(Error::Corrupt {
                path: "(in-memory fake)".into(),
                reason: format!("checksum mismatch in {family:?} at row {key:02x?}"),
            })
        } else {
            Ok(())
        }
    }

    /// Undoes the unflushed drops of `family`, except for a prefix whose length `pick` chooses.
    pub(super) fn undo_unflushed_drops(
        &mut self,
        family: ColumnFamily,
        pick: &mut dyn FnMut(usize) -> usize,
    ) {
        let drops = self.dropped.iter().filter(|d| d.family == family);
        let kept = pick(drops.clone().count() + 1);
        let table = self.tables.entry(family).or_default();
        for dropped in drops.skip(kept) {
            for (key, value) in &dropped.rows {
                table.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
    }
}

impl Change {
    pub(super) fn apply(&self, rows: &mut Table) {
        match self {
            Change::Drop { from, to } => drop(remove_range(rows, from, to)),
            Change::Put(changes) => {
                for (key, value) in changes {
                    match value {
                        Some(value) => rows.insert(key.clone(), Bytes::copy_from_slice(value)),
                        None => rows.remove(key),
                    };
                }
            }
        }
    }
}

/// Removes and returns the rows with `from <= key < to`.
pub(super) fn remove_range(table: &mut Table, from: &[u8], to: &[u8]) -> Table {
    let mut taken = table.split_off(from);
    let mut after = taken.split_off(to);
    table.append(&mut after);
    taken
}

pub(super) fn size(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len()) as u64
}

pub(super) fn io_error(reason: impl Into<String>) -> Error {
    Error::Io {
        path: "(in-memory fake)".into(),
        reason: reason.into(),
    }
}
