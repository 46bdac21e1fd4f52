//! The backup file format: two human-readable lines (see `head -2`), followed by the metadata
//! snapshot. The snapshot has the same compatibility rules across releases as the metadata itself.
//!
//! ```text
//! millrace-metadata 3
//! {"cluster_id":"...","broker":1,"index":40,"term":3,"taken_at_s":1700000000,"bytes":1234,"crc32c":567}
//! <bytes>
//! ```

use crate::{BrokerId, MetadataImage, MetadataStateMachine, machine};
use bytes::Bytes;
use millrace_common::ports::{EntryId, Index, Term};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

const MAGIC: &str = "millrace-metadata 3";

const MAX_HEADER_BYTES: usize = 4096;

/// A backup of 500,000 partitions takes a few hundred MiB.
pub const MAX_FILE_BYTES: u64 = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    pub header: BackupHeader,
    /// The serialized metadata state machine.
    pub snapshot: Bytes,
}

/// The JSON line that describes a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHeader {
    pub cluster_id: String,
    /// The broker that the backup was taken from.
    pub broker: BrokerId,
    /// The index of the last metadata log entry that the backup includes.
    pub index: Index,
    pub term: Term,
    /// Seconds since the Unix epoch.
    pub taken_at_s: u64,
    bytes: u64,
    crc32c: u32,
}

impl BackupHeader {
    pub fn new(
        cluster_id: String,
        broker: BrokerId,
        EntryId { term, index }: EntryId,
        at_s: u64,
    ) -> BackupHeader {
        BackupHeader {
            cluster_id,
            broker,
            index,
            term,
            taken_at_s: at_s,
            bytes: 0,
            crc32c: 0,
        }
    }
}

impl Backup {
    pub fn of(image: &MetadataImage, header: BackupHeader) -> Backup {
        let snapshot = machine::encode(image);
        Backup { header, snapshot }
    }

    pub fn encode(&self) -> Result<Vec<u8>, String> {
        let header = BackupHeader {
            bytes: self.snapshot.len() as u64,
            crc32c: crc32c::crc32c(&self.snapshot),
            ..self.header.clone()
        };
        let header_line = serde_json::to_string(&header).map_err(|error| error.to_string())?;
        let mut out = format!("{MAGIC}\n{header_line}\n").into_bytes();
        out.extend_from_slice(&self.snapshot);
        Ok(out)
    }

    pub fn decode(bytes: &[u8]) -> Result<Backup, String> {
        let (magic, rest) = split_line(bytes).ok_or("not a metadata backup")?;
        if magic != MAGIC {
            return Err(if magic.starts_with("millrace-metadata ") {
                format!("the backup has format \"{magic}\", but this release reads \"{MAGIC}\"")
            } else {
                "not a metadata backup".to_owned()
            });
        }
        let (header_line, body) = split_line(rest).ok_or("the backup's header line is missing")?;
        let header: BackupHeader = serde_json::from_str(header_line)
            .map_err(|error| format!("the backup's header line is invalid: {error}"))?;
        if header.bytes != body.len() as u64 {
            return Err(format!(
                "the backup is truncated or has trailing data: expected {} bytes after the header, \
                 found {}",
                header.bytes,
                body.len()
            ));
        }
        if header.crc32c != crc32c::crc32c(body) {
            return Err("the backup is corrupt: checksum mismatch".to_owned());
        }
        Ok(Backup {
            header,
            snapshot: Bytes::copy_from_slice(body),
        })
    }

    pub fn state_machine(&self) -> Result<MetadataStateMachine, String> {
        MetadataStateMachine::from_snapshot_row(&self.snapshot).map_err(|fault| fault.to_string())
    }

    pub fn read(path: &Path) -> Result<Backup, String> {
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let mut bytes = Vec::new();
        let file = File::open(path).map_err(|error| failed(&error))?;
        let read = file.take(MAX_FILE_BYTES).read_to_end(&mut bytes);
        read.map_err(|error| failed(&error))?;
        Backup::decode(&bytes).map_err(|error| failed(&error))
    }
}

/// Writes a file atomically and durably.
pub fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), String> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    let temporary = path.with_file_name(name);
    let save = || {
        // A backup contains the SCRAM credentials, so only its owner may read it.
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        let parent = path.parent().filter(|parent| !parent.is_empty());
        File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
    };
    save().map_err(|error: std::io::Error| format!("{}: {error}", path.display()))
}

fn split_line(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let end = bytes
        .iter()
        .take(MAX_HEADER_BYTES)
        .position(|b| *b == b'\n')?;
    Some((std::str::from_utf8(&bytes[..end]).ok()?, &bytes[end + 1..]))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn backup(cluster_id: String, body: Vec<u8>) -> Backup {
        let mut header = BackupHeader::new(
            cluster_id,
            3,
            EntryId {
                term: Term(4),
                index: Index(50),
            },
            1_700_000_000,
        );
        header.bytes = body.len() as u64;
        header.crc32c = crc32c::crc32c(&body);
        Backup {
            header,
            snapshot: body.into(),
        }
    }

    proptest! {
        #[test]
        fn backup_round_trips(cluster_id in "[a-zA-Z0-9_-]{0,40}", body: Vec<u8>) {
            let backup = backup(cluster_id, body);
            prop_assert_eq!(Backup::decode(&backup.encode().unwrap()), Ok(backup));
        }

        #[test]
        fn bit_flip_or_truncation_is_rejected(body in prop::collection::vec(any::<u8>(), 1..200), at: prop::sample::Index, bit in 0..8) {
            let backup = backup("c".to_owned(), body.clone());
            let mut bytes = backup.encode().unwrap();
            let end = bytes.len() - 1 - at.index(body.len());
            bytes[end] ^= 1_u8 << bit;
            prop_assert!(Backup::decode(&bytes).unwrap_err().contains("checksum"));
            bytes.truncate(end);
            prop_assert!(Backup::decode(&bytes).unwrap_err().contains("truncated"));
        }

        #[test]
        fn arbitrary_bytes_are_rejected_without_panic(bytes: Vec<u8>) {
            prop_assert!(Backup::decode(&bytes).is_err());
            let known = [MAGIC.as_bytes(), b"\n", &bytes].concat();
            prop_assert!(Backup::decode(&known).is_err());
        }
    }

    #[test]
    fn unknown_format_is_reported() {
        for other in [b"millrace-metadata 2\n{}\n", b"millrace-metadata 4\n{}\n"] {
            let error = Backup::decode(other).unwrap_err();
            assert!(error.contains("this release reads"), "{error}");
        }
        let foreign = Backup::decode(b"PK\x03\x04\n").unwrap_err();
        assert_eq!(foreign, "not a metadata backup");
    }
}
