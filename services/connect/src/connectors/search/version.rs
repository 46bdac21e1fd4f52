//! The external versions of documents, which say from which record a document came.
//!
//! The server accepts a write only if its version exceeds the document's, and otherwise reports the
//! document's version. That number is the only evidence about a conflict. From high to low bits,
//! the version of a document whose ID is a key has:
//!
//! - The number of *takeovers*, which lets a record replace a document whose position is higher.
//! - The record's *position*: its offset plus a base, which is pseudorandom for each topic ID and
//!   grows with the partition's number. The positions of two partitions are thus far apart.
//! - Spare bits, because the server adds one to the version when another client edits the document.

use millrace_client::uuid::Uuid;

const SPARE_BITS: u32 = 3;
const POSITION_BITS: u32 = 52;
const BASE_BITS: u32 = 50;
/// The bases of consecutive partitions are 2^38 offsets apart.
const PARTITION_SHIFT: u32 = 38;
/// Keeps a version below the server's limit of about 9.2e18.
const MAX_TAKEOVERS: u64 = 254;
const TIMESTAMP_BITS: u32 = 42;
const TOPIC_BITS: u32 = 17;

/// The version of a document whose ID is a record's key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Version(pub u64);

impl Version {
    /// Returns the version with which a record is first sent.
    pub fn of(topic: Uuid, partition: i32, offset: i64) -> Version {
        Version(low_bits(base(topic, partition) + offset as u64, POSITION_BITS) << SPARE_BITS)
    }

    /// Returns the offset that the version stands for, supposing that it is from this partition.
    /// The result is evidence only if the partition has such an offset.
    pub fn offset_in(self, topic: Uuid, partition: i32) -> Option<i64> {
        let position = low_bits(self.0 >> SPARE_BITS, POSITION_BITS);
        position
            .checked_sub(base(topic, partition))
            .map(|offset| offset as i64)
    }

    /// Returns the lowest version with the same position that exceeds `current`, if there is one.
    pub fn above(self, current: Version) -> Option<Version> {
        let shift = POSITION_BITS + SPARE_BITS;
        let with = |takeovers| Version(takeovers << shift | low_bits(self.0, shift));
        (current.0 >> shift..=MAX_TAKEOVERS)
            .map(with)
            .find(|version| version.0 > current.0)
    }
}

/// Returns the version of a document whose ID is `topic+partition+offset`. Only one record may ever
/// write it. The version falls with the timestamp, so that the record at the same offset of a
/// recreated topic causes a conflict instead of replacing the document.
pub fn of_only_record(topic: Uuid, timestamp_ms: i64) -> u64 {
    let max = (1 << TIMESTAMP_BITS) - 1;
    let time = (max + 1 - timestamp_ms.clamp(0, max)) as u64;
    (time << TOPIC_BITS | low_bits(hash(topic), TOPIC_BITS)) << SPARE_BITS
}

/// Returns whether two versions differ only by the edits of other clients.
pub fn is_same_record(own: u64, current: u64) -> bool {
    own >> SPARE_BITS == current >> SPARE_BITS
}

fn base(topic: Uuid, partition: i32) -> u64 {
    low_bits(hash(topic), BASE_BITS) + low_bits((partition as u64) << PARTITION_SHIFT, BASE_BITS)
}

/// Topic IDs are random, so folding one is enough. Stored versions depend on this function.
fn hash(topic: Uuid) -> u64 {
    let (high, low) = topic.as_u64_pair();
    high ^ low
}

fn low_bits(number: u64, count: u32) -> u64 {
    number & ((1 << count) - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn takeover_exceeds_the_document_and_keeps_the_offset(
            topic: u128, partition in 0..100_000, offset in 0..1i64 << 50, current in 0..1u64 << 62,
        ) {
            let topic = Uuid::from_u128(topic);
            let version = Version::of(topic, partition, offset)
                .above(Version(current))
                .expect("takeovers are left");
            prop_assert!(current < version.0 && version.0 < 9_200_000_000_000_000_000);
            prop_assert_eq!(version.offset_in(topic, partition), Some(offset));
        }

        #[test]
        fn later_record_has_a_lower_version(old: u128, new: u128, time in 0..1i64 << 41) {
            let old = of_only_record(Uuid::from_u128(old), time);
            let new = of_only_record(Uuid::from_u128(new), time + 1);
            prop_assert!(new < old && !is_same_record(new, old));
        }
    }

    #[test]
    fn takeovers_are_limited() {
        let version = Version::of(Uuid::from_u128(1), 0, 0);
        let takeovers = std::iter::successors(Some(version), |current| version.above(*current));
        assert_eq!(takeovers.count() as u64, MAX_TAKEOVERS + 1);
    }
}
