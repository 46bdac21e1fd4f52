//! Tests of the shared log, and their common helpers.

#![allow(clippy::unwrap_used)]

mod corruption;
mod crash;
mod damaged_end;
mod limits;
mod round_trip;

use super::*;
use crate::disk::{Disk, FakeDisk, UnsyncedWrites};
use bytes::Bytes;
use raft::eraftpb::EntryType;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;

/// Segments are small so that tests roll often. The salt seed is fixed, because correctness must
/// not depend on its randomness.
const SEGMENT_BYTES: u64 = 16 * 1024;
const SALT_SEED: u64 = 0;

type Replayed = Vec<(RecordLocation, Record)>;

fn options() -> LogOptions {
    LogOptions {
        segment_bytes: SEGMENT_BYTES,
        spare_segments: 2,
        max_retained_bytes: 0,
    }
}

fn open_with(disk: Arc<dyn Disk>, options: LogOptions) -> Result<(SharedLog, Replayed), Error> {
    let mut replayed = Vec::new();
    let log = SharedLog::open(
        disk,
        options,
        SALT_SEED,
        Position::default(),
        &mut |location, record| {
            replayed.push((location, record));
            Ok::<(), !>(())
        },
    )?;
    Ok((log, replayed))
}

fn open(disk: &FakeDisk) -> Result<(SharedLog, Replayed), Error> {
    open_with(Arc::new(disk.clone()), options())
}

fn records(replayed: &Replayed) -> Vec<Record> {
    replayed.iter().map(|(_, record)| record.clone()).collect()
}

/// Returns a hard state, as a small record to put between entries.
fn vote(group: RaftGroupId) -> Record {
    let state = HardState {
        term: 3,
        vote: 1,
        commit: 2,
        ..HardState::default()
    };
    Record::HardState { group, state }
}

/// Returns an entry that is identified by its index.
fn entry(index: u64, data_len: usize) -> Record {
    let entry = Entry {
        index,
        term: 7,
        context: Bytes::from_static(b"context"),
        data: Bytes::from(vec![index as u8; data_len]),
        ..Entry::default()
    };
    let group = RaftGroupId(1);
    Record::Entry { group, entry }
}

/// Returns a random record that is identified by `serial`.
fn random_record(rng: &mut SmallRng, serial: u64) -> Record {
    let group = RaftGroupId(rng.random_range(1..5));
    match rng.random_range(0..10) {
        0..3 => {
            let state = HardState {
                term: rng.random(),
                vote: rng.random(),
                commit: serial,
                ..HardState::default()
            };
            Record::HardState { group, state }
        }
        _ => {
            let entry = Entry {
                entry_type: match rng.random_range(0..5) {
                    0 => EntryType::EntryConfChange,
                    1 => EntryType::EntryConfChangeV2,
                    _ => EntryType::EntryNormal,
                },
                index: serial,
                term: rng.random(),
                context: random_bytes(rng, 40),
                data: random_bytes(rng, 3000),
                ..Entry::default()
            };
            Record::Entry { group, entry }
        }
    }
}

fn random_bytes(rng: &mut SmallRng, max_len: usize) -> Bytes {
    let mut bytes = vec![0; rng.random_range(0..max_len)];
    rng.fill(&mut bytes[..]);
    Bytes::from(bytes)
}

/// Returns the names of all files except the end marker.
fn names(disk: &FakeDisk) -> Vec<String> {
    let mut names = disk.list().unwrap();
    names.retain(|name| name != end_marker::FILE);
    names
}
