//! The bytes of a backup: two lines that people can read (`head -2`), and behind them the metadata's snapshot, which later releases read by the rules of
//! the metadata itself.
//!
//! ```text
//! millrace-metadata 1
//! {"cluster_id":"...","broker":1,"index":40,"term":3,"taken_at_s":1700000000,"bytes":1234,"crc32c":567}
//! <bytes>
//! ```

use bytes::Bytes;
use millrace_metadata::{BrokerId, Machine};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::Path;

const MAGIC: &str = "millrace-metadata 1";

const MAX_HEADER_BYTES: usize = 4096;

/// Of 500,000 partitions it has some hundred MiB.
const MAX_FILE_BYTES: u64 = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    pub about: About,
    /// The metadata's snapshot.
    pub snapshot: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    pub cluster_id: String,
    /// Who had it.
    pub broker: BrokerId,
    /// The last entry of the metadata's log that is in it.
    pub index: u64,
    pub term: u64,
    /// Seconds since 1970.
    pub taken_at_s: u64,
    bytes: u64,
    crc32c: u32,
}

impl About {
    pub fn new(
        cluster_id: String,
        broker: BrokerId,
        (term, index): (u64, u64),
        at_s: u64,
    ) -> About {
        About {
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
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        let about = About {
            bytes: self.snapshot.len() as u64,
            crc32c: crc32c::crc32c(&self.snapshot),
            ..self.about.clone()
        };
        let header = serde_json::to_string(&about).map_err(|error| error.to_string())?;
        let mut out = format!("{MAGIC}\n{header}\n").into_bytes();
        out.extend_from_slice(&self.snapshot);
        Ok(out)
    }

    pub fn decode(bytes: &[u8]) -> Result<Backup, String> {
        let (magic, rest) = line(bytes).ok_or("it is no backup of metadata")?;
        if magic != MAGIC {
            return Err(match magic.starts_with("millrace-metadata ") {
                true => format!("its format is \"{magic}\", this release reads \"{MAGIC}\""),
                false => "it is no backup of metadata".to_owned(),
            });
        }
        let (header, body) = line(rest).ok_or("its second line is missing")?;
        let about: About =
            serde_json::from_str(header).map_err(|error| format!("its second line: {error}"))?;
        if about.bytes != body.len() as u64 {
            return Err(format!(
                "it is cut or has grown: it should hold {} bytes behind its second line, and holds {}",
                about.bytes,
                body.len()
            ));
        }
        if about.crc32c != crc32c::crc32c(body) {
            return Err("it is damaged: its checksum does not match".to_owned());
        }
        Ok(Backup {
            about,
            snapshot: Bytes::copy_from_slice(body),
        })
    }

    pub fn machine(&self) -> Result<Machine, String> {
        Machine::from_snapshot_row(&self.snapshot).map_err(|fault| fault.to_string())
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

/// Whole or not at all.
pub fn write_whole(path: &Path, bytes: &[u8]) -> Result<(), String> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    let temporary = path.with_file_name(name);
    let save = || {
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        let parent = path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty());
        File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
    };
    save().map_err(|error: std::io::Error| format!("{}: {error}", path.display()))
}

fn line(bytes: &[u8]) -> Option<(&str, &[u8])> {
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
        let mut about = About::new(cluster_id, 3, (4, 50), 1_700_000_000);
        about.bytes = body.len() as u64;
        about.crc32c = crc32c::crc32c(&body);
        Backup {
            about,
            snapshot: body.into(),
        }
    }

    proptest! {
        #[test]
        fn it_is_read_as_it_was_written(cluster_id in "[a-zA-Z0-9_-]{0,40}", body: Vec<u8>) {
            let backup = backup(cluster_id, body);
            prop_assert_eq!(Backup::decode(&backup.encode().unwrap()), Ok(backup));
        }

        #[test]
        fn a_flipped_bit_or_a_cut_is_refused(body in prop::collection::vec(any::<u8>(), 1..200), at: prop::sample::Index, bit in 0..8) {
            let backup = backup("c".to_owned(), body.clone());
            let mut bytes = backup.encode().unwrap();
            let end = bytes.len() - 1 - at.index(body.len());
            bytes[end] ^= 1_u8 << bit;
            prop_assert!(Backup::decode(&bytes).unwrap_err().contains("checksum"));
            bytes.truncate(end);
            prop_assert!(Backup::decode(&bytes).unwrap_err().contains("cut"));
        }

        #[test]
        fn arbitrary_bytes_are_refused_without_a_panic(bytes: Vec<u8>) {
            prop_assert!(Backup::decode(&bytes).is_err());
            let known = [MAGIC.as_bytes(), b"\n", &bytes].concat();
            prop_assert!(Backup::decode(&known).is_err());
        }
    }

    #[test]
    fn another_format_is_named() {
        let later = Backup::decode(b"millrace-metadata 2\n{}\n").unwrap_err();
        assert!(later.contains("this release reads"), "{later}");
        let foreign = Backup::decode(b"PK\x03\x04\n").unwrap_err();
        assert_eq!(foreign, "it is no backup of metadata");
    }
}
