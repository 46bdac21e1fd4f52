//! The end marker: a file that holds the position up to which the log is known to be durable.
//! Recovery treats invalid or missing data before that position as corruption. The marker is
//! outside the segments, so that damage to the end of the log cannot also remove the evidence.
//!
//! ```text
//! magic 7 | version 1 | segment 8 | offset 4 | crc 4        little-endian, within one sector
//! ```
//!
//! The marker is overwritten after each sync of the log, but no append waits for the marker to be
//! synced. It is exact after a clean shutdown or a process crash, and lags after a power failure.
//!
//! **Invariant:** a position is written only after the log is durable up to it. Any version of the
//! marker that a crash can leave is therefore true, and a torn write always lies beyond it.

use super::{Error, Position, segment};
use crate::disk::{Disk, DiskFile};
use bytes::{Buf as _, BufMut as _};
use crc32c::crc32c;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tracing::warn;

pub(super) const FILE: &str = "synced-end";
pub(super) const LEN: usize = 24;

const MAGIC_AND_VERSION: [u8; 8] = *b"mrlgend\x01";
const CRC_OFFSET: usize = LEN - 4;

/// The open marker file. It can be synced without holding the log's lock.
pub struct EndMarker {
    file: Arc<dyn DiskFile>,
    is_dirty: AtomicBool,
}

impl EndMarker {
    /// Opens or creates the marker. Returns `None` if there is no space to create it, because the
    /// log must open on a full disk.
    pub(super) fn open(disk: &dyn Disk) -> Result<Option<EndMarker>, Error> {
        let file = match open_existing(disk)? {
            Some((file, len)) if len == LEN as u64 => Ok(file),
            Some(_) => {
                segment::remove(disk, FILE)?;
                disk.create(FILE, LEN as u64)
            }
            None => disk.create(FILE, LEN as u64),
        };
        match file {
            Ok(file) => Ok(Some(EndMarker {
                file,
                is_dirty: AtomicBool::new(false),
            })),
            Err(error) => match error.kind() {
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                    warn!(%error, "cannot create the log's end marker until the next start");
                    Ok(None)
                }
                _ => Err(Error::io("create", FILE, &error)),
            },
        }
    }

    /// Overwrites the marker without syncing it.
    pub(super) fn write(&self, synced: Position) -> Result<(), Error> {
        let mut bytes = [0; LEN];
        let mut out = &mut bytes[..];
        out.put_slice(&MAGIC_AND_VERSION);
        out.put_u64_le(synced.segment);
        out.put_u32_le(synced.offset);
        let crc = crc32c(&bytes[..CRC_OFFSET]);
        bytes[CRC_OFFSET..].copy_from_slice(&crc.to_le_bytes());
        self.file
            .write_at(&bytes, 0)
            .map_err(|error| Error::io("write", FILE, &error))?;
        self.is_dirty.store(true, Ordering::Release);
        Ok(())
    }

    /// Makes the marker durable, if it has changed.
    pub fn sync(&self) -> Result<(), Error> {
        if !self.is_dirty.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        self.file
            .sync()
            .map_err(|error| Error::io("sync", FILE, &error))
    }
}

/// Returns the marker's position. An invalid marker is ignored, because it says nothing about the
/// records, and a crash during its creation leaves one.
pub(super) fn read(disk: &dyn Disk) -> Result<Option<Position>, Error> {
    let Some((file, len)) = open_existing(disk)? else {
        return Ok(None);
    };
    let mut bytes = [0; LEN];
    if len >= LEN as u64 {
        file.read_at(&mut bytes, 0)
            .map_err(|error| Error::io("read", FILE, &error))?;
    }
    let position = decode(&bytes);
    if position.is_none() {
        warn!(
            file = FILE,
            "the log's end marker is invalid, so damage to the last blocks may go undetected"
        );
    }
    Ok(position)
}

pub(super) fn decode(bytes: &[u8; LEN]) -> Option<Position> {
    let mut rest = bytes.strip_prefix(&MAGIC_AND_VERSION[..])?;
    let position = Position {
        segment: rest.get_u64_le(),
        offset: rest.get_u32_le(),
    };
    (rest.get_u32_le() == crc32c(&bytes[..CRC_OFFSET])).then_some(position)
}

/// Returns the file and its length, if it exists.
fn open_existing(disk: &dyn Disk) -> Result<Option<(Arc<dyn DiskFile>, u64)>, Error> {
    match disk
        .open(FILE)
        .and_then(|file| file.len().map(|len| (file, len)))
    {
        Ok(opened) => Ok(Some(opened)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("open", FILE, &error)),
    }
}
