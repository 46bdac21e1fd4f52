//! The state with which an empty partition continues a log that is in the bucket.

use super::codec::{DecodeError, Reader};
use super::epochs::LeaderEpochs;
use bytes::{BufMut as _, Bytes, BytesMut};
use millrace_common::ids::Offset;
use millrace_tiered::{Footer, Manifest};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredLog {
    pub(super) manifest: Manifest,
    pub(super) epochs: LeaderEpochs,
    pub(super) log_start: Offset,
}

impl RestoredLog {
    /// Describes the log that ends with the object of `footer`, and whose objects are now in
    /// `directory`. It starts at `log_start` if that is later than the footer says.
    pub fn new(footer: &Footer, directory: String, log_start: Offset) -> RestoredLog {
        let manifest = Manifest {
            directory,
            ..footer.manifest()
        };
        let mut epochs = LeaderEpochs::default();
        for epoch in &footer.epochs {
            epochs.assign(epoch.epoch.max(0), Offset(epoch.start_offset.max(0)));
        }
        let log_start = log_start
            .max(Offset(manifest.log_start))
            .min(manifest.end_offset());
        epochs.truncate_from_start(log_start);
        RestoredLog {
            manifest,
            epochs,
            log_start,
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        encode_tiered(self.log_start, &self.manifest, &mut out);
        self.epochs.encode(&mut out);
        out.freeze()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<RestoredLog, DecodeError> {
        let mut reader = Reader::new(bytes);
        let (log_start, manifest) = decode_tiered(&mut reader)?;
        let epochs = LeaderEpochs::decode(&mut reader)?;
        reader.expect_end()?;
        Ok(RestoredLog {
            manifest,
            epochs,
            log_start,
        })
    }
}

/// Encodes what a partition with tiered storage has in addition to its local state.
pub(super) fn encode_tiered(log_start: Offset, manifest: &Manifest, out: &mut BytesMut) {
    let manifest = manifest.to_bytes();
    out.put_i64(log_start.0);
    out.put_u32(manifest.len() as u32);
    out.put_slice(&manifest);
}

pub(super) fn decode_tiered(reader: &mut Reader<'_>) -> Result<(Offset, Manifest), DecodeError> {
    let log_start = Offset(reader.i64("log start")?);
    let manifest = Manifest::from_bytes(reader.bytes("manifest")?)?;
    Ok((log_start, manifest))
}
