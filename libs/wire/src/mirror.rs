//! The values that a copier and the brokers exchange in DescribeMirrors, AlterMirrors and
//! MirrorAppend. See docs/design/mirroring.md.

use crate::{BatchBuilder, BatchSettings};
use bytes::Bytes;

/// The topic setting that keeps producers out of partitions that do not follow a source yet.
pub const MIRROR_SETTING: &str = "millrace.mirror";

/// The topic setting that lists the settings which a mirror does not take from its source.
pub const LOCAL_SETTINGS: &str = "millrace.mirror.local.settings";

/// The group setting which records that a group has left the source and runs on this cluster.
pub const MOVED_SETTING: &str = "millrace.mirror.moved";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum MirrorMode {
    /// The partition has never been a mirror.
    Ordinary = 0,
    /// The topic has [`MIRROR_SETTING`], and the partition has no source yet.
    Pending = 1,
    Following = 2,
    /// The copier found that the partition cannot follow its source any further.
    Stopped = 3,
    Promoted = 4,
}

impl MirrorMode {
    pub fn from_code(code: i8) -> Option<MirrorMode> {
        use MirrorMode::{Following, Ordinary, Pending, Promoted, Stopped};
        [Ordinary, Pending, Following, Stopped, Promoted]
            .into_iter()
            .find(|mode| *mode as i8 == code)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum MirrorAction {
    /// Makes a mirror of a partition that never had a record and was never promoted.
    Follow = 0,
    /// Makes a mirror of a writable partition that ends at the expected offset.
    Reverse = 1,
    /// Ends the copying, and stores the reason. The partition stays read-only.
    Stop = 2,
    /// Makes a mirror writable.
    Promote = 3,
    /// Records that the mirror lacks no tombstone or marker below the expected offset.
    Verified = 4,
    /// Replaces a partition that ends at the expected offset with an empty, pending one.
    Discard = 5,
}

impl MirrorAction {
    pub fn from_code(code: i8) -> Option<MirrorAction> {
        use MirrorAction::{Discard, Follow, Promote, Reverse, Stop, Verified};
        [Follow, Reverse, Stop, Promote, Verified, Discard]
            .into_iter()
            .find(|action| *action as i8 == code)
    }
}

/// Returns a batch without records that occupies `offset`, which must be below `i64::MAX`. A log
/// always ends with a batch, so this is how a mirror advances over offsets that have no records.
pub fn empty_batch(offset: i64) -> Bytes {
    let builder = BatchBuilder::new(BatchSettings {
        base_offset: offset,
        last_offset_delta: Some(0),
        ..BatchSettings::default()
    });
    builder.build().expect("the offset is below the maximum")
}
