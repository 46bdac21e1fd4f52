//! The metadata row with which an erasure pass continues after a restart.
//!
//! A pass that started over would also have to empty the segments that were written since its
//! first start. Their indexed runs cannot expire in the time that is left, so it would copy them all.

use crate::keys;
use crate::log_dir::LogDir;
use crate::rows::{self, RowError};
use bytes::{BufMut as _, BytesMut};

/// A pass that has continued the log in a new file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredPass {
    /// The pass empties and deletes the segments below this one.
    pub first_new_segment: u64,
    /// The removals from this time on are left to the next pass.
    pub uncovered_since_ms: i64,
}

impl StoredPass {
    /// Starting over is always safe, so a row that is bad or does not fit the log counts as none.
    pub fn load(log_dir: &LogDir) -> Option<StoredPass> {
        let row = log_dir.rows.get(keys::ERASURE_PASS_KEY).ok()??;
        let pass = StoredPass::decode(&row).ok()?;
        let active_segment = log_dir.log.lock().active_segment();
        (pass.first_new_segment <= active_segment).then_some(pass)
    }

    pub fn encode(self) -> Vec<u8> {
        let mut row = BytesMut::new();
        row.put_u8(rows::VERSION);
        row.put_u64(self.first_new_segment);
        row.put_i64(self.uncovered_since_ms);
        rows::append_checksum(row)
    }

    fn decode(row: &[u8]) -> Result<StoredPass, RowError> {
        let mut fields = rows::verify_row(row)?;
        Ok(StoredPass {
            first_new_segment: rows::get_u64(&mut fields)?,
            uncovered_since_ms: rows::get_u64(&mut fields)?.cast_signed(),
        })
    }
}
