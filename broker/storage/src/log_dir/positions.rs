//! The positions by which brokers recognize an old copy of a log directory.
//!
//! A broker tells its peers how far each of its shared logs is synced, and they store that with
//! their own next block. A directory that was copied earlier then ends below a position that a peer
//! remembers. See `docs/design/stale-disks.md`.
//!
//! A copy that keeps running soon passes the remembered position with other blocks. A position
//! therefore names the *opening* of the directory in which it was written, and each directory knows
//! where its earlier openings ended.

use super::LogDir;
use crate::column_families::ColumnFamilies;
use crate::error::Error;
use crate::keys;
use crate::log::Position;
use crate::rows::{self, RowError, get_position, get_u32, get_u64, put_position};
use bytes::{BufMut as _, Bytes, BytesMut};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};

/// A position from an opening older than this many is accepted without a check.
const MAX_OPENINGS: usize = 512;

/// Beyond this number of one broker's logs, the one that was seen first is forgotten.
const MAX_LOGS_PER_BROKER: usize = 64;

/// A position up to which one shared log was durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncedPosition {
    /// The random ID of the log, which its copies share.
    pub log_id: u64,
    pub opening_id: u64,
    pub position: Position,
}

impl SyncedPosition {
    pub fn encode_all(positions: &[SyncedPosition]) -> Bytes {
        let mut out = BytesMut::new();
        positions.iter().for_each(|synced| synced.encode(&mut out));
        out.freeze()
    }

    pub fn decode_all(mut bytes: &[u8]) -> Result<Vec<SyncedPosition>, RowError> {
        let mut positions = Vec::new();
        while !bytes.is_empty() {
            positions.push(SyncedPosition::decode(&mut bytes)?);
        }
        Ok(positions)
    }

    fn encode(&self, out: &mut BytesMut) {
        out.put_u64(self.log_id);
        out.put_u64(self.opening_id);
        put_position(out, self.position);
    }

    fn decode(bytes: &mut &[u8]) -> Result<SyncedPosition, RowError> {
        Ok(SyncedPosition {
            log_id: get_u64(bytes)?,
            opening_id: get_u64(bytes)?,
            position: get_position(bytes)?,
        })
    }
}

/// The openings of one log directory.
pub(super) struct Openings {
    log_id: u64,
    current_id: u64,
    /// The ID and the end of each earlier opening, oldest first.
    earlier: Vec<(u64, Position)>,
    /// The end of the newest opening that was dropped from `earlier`.
    forgotten_to: Position,
    /// Whether the current opening is durable. Until then, peers must not learn of it.
    is_stored: bool,
}

impl Openings {
    /// Adds the opening `id` to the stored ones. The previous one ended at `previous_end`.
    pub(super) fn load(
        column_families: &dyn ColumnFamilies,
        id: u64,
        previous_end: Position,
    ) -> Result<Openings, Error> {
        // With a corrupt row, the log gets a new ID, of which no peer remembers anything.
        let row = column_families.get(keys::OPENINGS_KEY)?;
        let Some(mut openings) = row.and_then(|row| Openings::decode(&row).ok()) else {
            return Ok(Openings {
                log_id: id,
                current_id: id,
                earlier: Vec::new(),
                forgotten_to: Position::default(),
                is_stored: false,
            });
        };

        openings.earlier.push((openings.current_id, previous_end));
        openings.current_id = id;
        if openings.earlier.len() > MAX_OPENINGS {
            (_, openings.forgotten_to) = openings.earlier.remove(0);
        }
        Ok(openings)
    }

    fn lacks(&self, synced: &SyncedPosition) -> bool {
        if synced.log_id != self.log_id || synced.opening_id == self.current_id {
            return false;
        }
        let opening = self.earlier.iter().find(|(id, _)| *id == synced.opening_id);
        synced.position > opening.map_or(self.forgotten_to, |(_, end)| *end)
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = BytesMut::new();
        out.put_u8(rows::VERSION);
        out.put_u64(self.log_id);
        out.put_u64(self.current_id);
        put_position(&mut out, self.forgotten_to);
        for (id, end) in &self.earlier {
            out.put_u64(*id);
            put_position(&mut out, *end);
        }
        rows::append_checksum(out)
    }

    fn decode(row: &[u8]) -> Result<Openings, RowError> {
        let row = &mut rows::verify_row(row)?;
        let mut openings = Openings {
            log_id: get_u64(row)?,
            current_id: get_u64(row)?,
            forgotten_to: get_position(row)?,
            earlier: Vec::new(),
            is_stored: false,
        };
        while !row.is_empty() {
            openings.earlier.push((get_u64(row)?, get_position(row)?));
        }
        Ok(openings)
    }
}

/// The latest positions of the other brokers' logs. Changes go into the shared log, and a row takes
/// over all positions before the segments with those changes are released.
#[derive(Default)]
pub(super) struct PeerPositions {
    state: Mutex<PeerState>,
}

#[derive(Default)]
struct PeerState {
    by_broker: BTreeMap<i32, Vec<SyncedPosition>>,
    /// The brokers whose latest positions are not in the log yet.
    changed: BTreeSet<i32>,
    /// The oldest segment with positions that the row may lack.
    oldest_segment: Option<u64>,
}

impl PeerState {
    /// Returns true if the position is news.
    fn merge(&mut self, broker: i32, synced: SyncedPosition) -> bool {
        let logs = self.by_broker.entry(broker).or_default();
        match logs.iter_mut().find(|known| known.log_id == synced.log_id) {
            Some(known) if known.position >= synced.position => return false,
            Some(known) => *known = synced,
            None => logs.push(synced),
        }
        if logs.len() > MAX_LOGS_PER_BROKER {
            logs.remove(0);
        }
        true
    }

    fn encode<'a>(&self, brokers: impl IntoIterator<Item = &'a i32>, out: &mut BytesMut) {
        for broker in brokers {
            for synced in &self.by_broker[broker] {
                out.put_i32(*broker);
                synced.encode(out);
            }
        }
    }

    fn merge_encoded(&mut self, mut bytes: &[u8]) -> Result<(), RowError> {
        while !bytes.is_empty() {
            let broker = get_u32(&mut bytes)?.cast_signed();
            self.merge(broker, SyncedPosition::decode(&mut bytes)?);
        }
        Ok(())
    }
}

impl PeerPositions {
    /// Reads the row. A corrupt one is ignored, because the peers send their positions again.
    pub(super) fn load(column_families: &dyn ColumnFamilies) -> Result<PeerPositions, Error> {
        let positions = PeerPositions::default();
        if let Some(row) = column_families.get(keys::PEER_POSITIONS_KEY)? {
            let mut state = positions.state.lock();
            let _ = rows::verify_row(&row).and_then(|body| state.merge_encoded(body));
        }
        Ok(positions)
    }

    pub(super) fn replay(&self, data: &[u8], segment: u64) {
        let mut state = self.state.lock();
        let _ = state.merge_encoded(data);
        state.oldest_segment.get_or_insert(segment);
    }

    /// Returns the data of a log record with the changes since the last call, if there are any. The
    /// record is appended to `segment` or to a later one.
    pub(super) fn take_changes(&self, segment: u64) -> Option<Bytes> {
        let mut state = self.state.lock();
        if state.changed.is_empty() {
            return None;
        }

        let mut data = BytesMut::new();
        state.encode(&state.changed, &mut data);
        state.changed.clear();
        state.oldest_segment.get_or_insert(segment);
        Some(data.freeze())
    }

    /// Makes the next record repeat all positions, because an earlier write of them has failed.
    pub(super) fn repeat_all(&self) {
        let mut state = self.state.lock();
        state.changed = state.by_broker.keys().copied().collect();
    }

    /// Returns the row that must be stored before the segments below `segment` are released.
    fn take_row(&self, segment: u64) -> Option<Vec<u8>> {
        let mut state = self.state.lock();
        state.oldest_segment.take_if(|oldest| *oldest < segment)?;

        let mut out = BytesMut::new();
        out.put_u8(rows::VERSION);
        state.encode(state.by_broker.keys(), &mut out);
        Some(rows::append_checksum(out))
    }
}

impl LogDir {
    /// Returns how far the log is durable, or `None` if nothing was synced since it was opened.
    pub fn synced_position(&self) -> Option<SyncedPosition> {
        let openings = &self.openings;
        let position = self.log.last_synced_block_end()?;
        openings.is_stored.then_some(SyncedPosition {
            log_id: openings.log_id,
            opening_id: openings.current_id,
            position,
        })
    }

    /// Returns true if `synced` is a position of this log, and this directory is an older copy.
    pub fn is_older_than(&self, synced: &SyncedPosition) -> bool {
        self.openings.lacks(synced)
    }

    /// Remembers the positions of another broker's logs, and stores them with the next block.
    pub fn remember_positions(&self, broker: i32, positions: &[SyncedPosition]) {
        let mut state = self.log.peer_positions.state.lock();
        for synced in positions {
            if state.merge(broker, *synced) {
                state.changed.insert(broker);
            }
        }
    }

    pub fn remembered_positions(&self, broker: i32) -> Vec<SyncedPosition> {
        let state = self.log.peer_positions.state.lock();
        state.by_broker.get(&broker).cloned().unwrap_or_default()
    }

    /// Gives the log a new ID at its next opening, so that the positions which other brokers
    /// remember no longer apply to it. Only a recovery tool may do this.
    pub fn reset_position(&self) -> Result<(), Error> {
        let removal = (keys::OPENINGS_KEY.to_vec(), None);
        self.rows.lock()?.commit(&[removal])
    }

    /// A full disk must still open, and then reports no positions until it is opened again.
    pub(super) fn store_opening(&mut self) {
        let stored = self.store_row(keys::OPENINGS_KEY, self.openings.encode());
        self.openings.is_stored = stored.is_ok();
    }

    /// Stores the peers' positions that are in the segments below `segment`. A failure must not
    /// keep a full disk from releasing those.
    pub(super) fn store_peer_positions(&self, segment: u64) {
        let positions = &self.log.peer_positions;
        if let Some(row) = positions.take_row(segment)
            && self.store_row(keys::PEER_POSITIONS_KEY, row).is_err()
        {
            positions.repeat_all();
        }
    }

    fn store_row(&self, key: &[u8], row: Vec<u8>) -> Result<(), Error> {
        self.rows.lock()?.commit(&[(key.to_vec(), Some(row))])
    }
}
