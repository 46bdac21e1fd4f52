//! The format of a restore point, and the rule for how long points are kept. See
//! `docs/design/restore-points.md`.
//!
//! A *restore point* is one object that says where each partition ended at one moment, and which
//! objects hold its records up to there. Its integers are big-endian:
//!
//! ```text
//! point (protobuf) | CRC-32C (4) | "MRP" | version (1)
//! ```

use crate::{Chain, FormatError, ObjectName};
use bytes::{BufMut as _, Bytes};
use crc32c::crc32c;
use millrace_common::ids::Offset;
use millrace_wire::uuid::Uuid;
use prost::Message as _;
use serde::{Deserialize, Serialize};
use std::fmt;

const MAGIC: &[u8; 3] = b"MRP";
const VERSION: u8 = 1;

const INCOMPLETE_SUFFIX: &str = "-incomplete";

/// Limits offsets and sequence numbers that are read from the bucket, so that sums cannot overflow.
const MAX_COUNTER: i64 = 1 << 61;

/// The most points that are kept. A window that would hold more is thinned out.
pub const MAX_POINTS: usize = 5_000;

/// The name of a restore point's object. Its text form sorts by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PointName {
    /// The controller's clock just after the point's offsets were taken, in Unix time.
    pub time_ms: i64,
    /// False if the point has gaps, so that transactions or groups may be inconsistent in it.
    pub is_complete: bool,
}

impl PointName {
    /// Parses the text form. Returns `None` for any other text, which Millrace did not write.
    pub fn parse(text: &str) -> Option<PointName> {
        let time = text.strip_suffix(INCOMPLETE_SUFFIX);
        let name = PointName {
            time_ms: time.unwrap_or(text).parse().ok()?,
            is_complete: time.is_none(),
        };
        (name.to_string() == text && (0..MAX_COUNTER).contains(&name.time_ms)).then_some(name)
    }
}

impl fmt::Display for PointName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.is_complete {
            ""
        } else {
            INCOMPLETE_SUFFIX
        };
        write!(f, "{:013}{suffix}", self.time_ms)
    }
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RestorePoint {
    /// See [`PointName::time_ms`].
    #[prost(int64, tag = "1")]
    pub time_ms: i64,
    /// A backup of the cluster's metadata at that time, and its version.
    #[prost(bytes = "bytes", tag = "2")]
    pub metadata: Bytes,
    #[prost(uint64, tag = "3")]
    pub metadata_version: u64,
    /// The value that `millrace.remote.storage.backup.topics` had.
    #[prost(string, repeated, tag = "4")]
    pub topic_patterns: Vec<String>,
    /// The topics that are backed up, in the order of their IDs.
    #[prost(message, repeated, tag = "5")]
    pub topics: Vec<TopicBackup>,
    /// The reasons for which transactions may be partial, apart from the gaps of partitions.
    #[prost(string, repeated, tag = "6")]
    pub transaction_gaps: Vec<String>,
    /// The latest recovery or unclean election of a partition that is backed up.
    #[prost(message, optional, tag = "7")]
    pub recovery: Option<NoticedRecovery>,
}

/// A recovery may lose records that the point before it has.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct NoticedRecovery {
    /// The times of the last point before the recovery, and of the first point after it.
    #[prost(int64, tag = "1")]
    pub point_before_ms: i64,
    #[prost(int64, tag = "2")]
    pub noticed_ms: i64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TopicBackup {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    /// The topic's directory, relative to the bucket's URL.
    #[prost(string, tag = "2")]
    pub directory: String,
    #[prost(message, repeated, tag = "3")]
    pub partitions: Vec<PartitionBackup>,
}

/// One partition in a restore point. Its records from `log_start` to `end` are in its tiered
/// objects, as far as those reach, and then in its chain.
///
/// The default value is a partition of which the bucket has nothing.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct PartitionBackup {
    #[prost(int64, tag = "1")]
    pub log_start: i64,
    #[prost(int64, tag = "2")]
    pub end: i64,
    /// The raft term of the leader that took these offsets.
    #[prost(uint64, tag = "3")]
    pub term: u64,
    /// The first term after the partition's latest recovery, or 0. Two backups describe the same
    /// log only if they agree in this term.
    #[prost(uint64, tag = "4")]
    pub recovery_term: u64,
    /// The newest tiered object, if the point needs any.
    #[prost(message, optional, tag = "5")]
    pub tiered: Option<TieredPrefix>,
    /// Neither this point nor a later one needs the tiered objects below this sequence number.
    #[prost(uint64, tag = "6")]
    pub first_tiered_sequence: u64,
    #[prost(message, required, tag = "7")]
    pub chain: Chain,
    /// The size of the objects that the point needs.
    #[prost(uint64, tag = "8")]
    pub bytes: u64,
    /// Whether the partition ends with its tiered objects, because its uploads are paused or
    /// delayed on purpose, or because it is itself a copy that is still being restored.
    #[prost(bool, tag = "9")]
    pub lacks_local_records: bool,
    #[prost(message, optional, tag = "10")]
    pub gap: Option<PartitionGap>,
}

/// The tiered objects with which a partition's backup begins. Every transaction with records in
/// them had ended before the point.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct TieredPrefix {
    #[prost(message, required, tag = "1")]
    pub newest: ObjectName,
    #[prost(int64, tag = "2")]
    pub end: i64,
}

/// The way in which a partition's backup differs from the partition at the time of the point.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct PartitionGap {
    #[prost(string, tag = "1")]
    pub reason: String,
    /// The time of the point in which the partition's end was taken, if it was in any.
    #[prost(int64, optional, tag = "2")]
    pub end_taken_ms: Option<i64>,
}

impl RestorePoint {
    pub fn name(&self) -> PointName {
        let mut partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        PointName {
            time_ms: self.time_ms,
            is_complete: self.transaction_gaps.is_empty()
                && partitions.all(|partition| partition.gap.is_none()),
        }
    }

    pub fn topic(&self, id: Uuid) -> Option<&TopicBackup> {
        let position = self
            .topics
            .binary_search_by(|topic| topic.id[..].cmp(id.as_bytes()));
        Some(&self.topics[position.ok()?])
    }

    pub fn partition(&self, topic_id: Uuid, index: u32) -> Option<&PartitionBackup> {
        self.topic(topic_id)?.partitions.get(index as usize)
    }

    /// Returns the backup that stands in for a partition which a later point cannot include.
    pub fn carry_forward(&self, topic_id: Uuid, index: u32, reason: String) -> PartitionBackup {
        let Some(backup) = self.partition(topic_id, index) else {
            return PartitionBackup::missing(reason);
        };
        let end_taken_ms = match &backup.gap {
            Some(gap) => gap.end_taken_ms,
            None => Some(self.time_ms),
        };
        PartitionBackup {
            gap: Some(PartitionGap {
                reason,
                end_taken_ms,
            }),
            ..backup.clone()
        }
    }

    /// Sets [`Self::recovery`]. Recoveries within `merge_ms` of each other count as one.
    pub fn note_recoveries_since(&mut self, previous: &RestorePoint, merge_ms: i64) {
        let has_recovered = self.topics.iter().any(|topic| {
            let id = Uuid::from_slice(&topic.id).unwrap_or_default();
            let earlier = previous
                .topic(id)
                .into_iter()
                .flat_map(|topic| &topic.partitions);
            let mut pairs = earlier.zip(&topic.partitions);
            pairs.any(|(old, new)| new.may_have_lost_records_of(old))
        });

        self.recovery = previous.recovery;
        if has_recovered {
            let is_recent =
                |last: &NoticedRecovery| self.time_ms.saturating_sub(last.noticed_ms) < merge_ms;
            let recent = previous.recovery.filter(is_recent);
            self.recovery = Some(NoticedRecovery {
                point_before_ms: recent.map_or(previous.time_ms, |last| last.point_before_ms),
                noticed_ms: self.time_ms,
            });
        }
    }

    pub fn to_bytes(&self) -> Bytes {
        let mut bytes = self.encode_to_vec();
        bytes.put_u32(crc32c(&bytes));
        bytes.put_slice(MAGIC);
        bytes.put_u8(VERSION);
        bytes.into()
    }

    pub fn from_bytes(bytes: Bytes) -> Result<RestorePoint, FormatError> {
        let (body, trailer) = bytes
            .split_last_chunk::<8>()
            .ok_or(FormatError::NoTrailer)?;
        let (checksum, format) = trailer.split_at(4);
        match format {
            [magic @ .., _] if magic != MAGIC => return Err(FormatError::NoTrailer),
            [.., version] if *version != VERSION => return Err(FormatError::Version(*version)),
            _ if checksum != crc32c(body).to_be_bytes() => return Err(FormatError::Checksum),
            _ => {}
        }

        let point = RestorePoint::decode(bytes.slice_ref(body))?;
        let mut partitions = point.topics.iter().flat_map(|topic| &topic.partitions);
        let is_valid = (0..MAX_COUNTER).contains(&point.time_ms)
            && point.topics.is_sorted_by(|left, right| left.id < right.id)
            && partitions.all(PartitionBackup::is_valid);
        is_valid.ok_or(FormatError::Inconsistent("partitions"))?;
        Ok(point)
    }
}

impl PartitionBackup {
    /// Returns the backup of a partition that no point has included yet.
    pub fn missing(reason: String) -> PartitionBackup {
        PartitionBackup {
            gap: Some(PartitionGap {
                reason,
                end_taken_ms: None,
            }),
            ..PartitionBackup::default()
        }
    }

    /// Returns the first offset that must come from the chain.
    pub fn chain_start(&self) -> Offset {
        let tiered_end = self.tiered.map_or(0, |tiered| tiered.end);
        Offset(self.log_start.max(tiered_end))
    }

    /// A log also gets shorter without a recovery if the brokers return to old volume snapshots.
    fn may_have_lost_records_of(&self, earlier: &PartitionBackup) -> bool {
        let is_shorter = self.end < earlier.end && !self.lacks_local_records;
        is_shorter || earlier.end > 0 && self.recovery_term != earlier.recovery_term
    }

    fn is_valid(&self) -> bool {
        let offsets = [0, self.log_start, self.chain_start().0, self.end];
        let sequences = [self.chain.first_sequence, self.chain.next_sequence];
        offsets.is_sorted()
            && sequences.is_sorted()
            && self.end < MAX_COUNTER
            && self.bytes < MAX_COUNTER.unsigned_abs()
            && self.chain.next_sequence < MAX_COUNTER.unsigned_abs()
    }
}

/// Returns the directory of a partition's chain.
pub fn chain_directory(topic_directory: &str, partition: u32) -> String {
    format!("{topic_directory}/backup/{partition}")
}

/// Returns the points that need not be kept, given all points in the order of their times.
///
/// A restore must be possible to any time from `keep_from_ms` on, so the newest point at or before
/// that time stays. The newest point of all is therefore never returned.
pub fn ended_points(points: &[PointName], keep_from_ms: i64) -> Vec<PointName> {
    let expired = points.partition_point(|point| point.time_ms <= keep_from_ms);
    let (ended, kept) = points.split_at(expired.saturating_sub(1));
    let mut ended = ended.to_vec();

    // Thin out where the points are densest. The oldest and the newest have no two neighbors.
    let mut kept = kept.to_vec();
    while kept.len() > MAX_POINTS {
        let distance = |index: &usize| kept[index + 1].time_ms - kept[index - 1].time_ms;
        let densest = (1..kept.len() - 1).min_by_key(distance);
        ended.extend(densest.map(|index| kept.remove(index)));
    }
    ended
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(times: impl IntoIterator<Item = i64>) -> Vec<PointName> {
        let point = |time_ms| PointName {
            time_ms,
            is_complete: true,
        };
        times.into_iter().map(point).collect()
    }

    #[test]
    fn point_ends_when_a_newer_one_has_left_the_window() {
        let all = points([10, 20, 30]);
        assert_eq!(ended_points(&all, 19), []);
        assert_eq!(ended_points(&all, 20), points([10]));
        assert_eq!(ended_points(&all, i64::MAX), points([10, 20]));
        assert_eq!(ended_points(&[], i64::MAX), []);
    }

    #[test]
    fn crowded_window_is_thinned_out_and_keeps_its_length() {
        let all = points(0..MAX_POINTS as i64 + 3);
        assert_eq!(ended_points(&all, -1), points([1, 3, 5]));
    }

    #[test]
    fn partition_that_stays_offline_keeps_the_time_of_its_last_end() {
        let id = Uuid::from_u128(7);
        let mut point = RestorePoint {
            time_ms: 10,
            topics: vec![TopicBackup {
                id: id.as_bytes().to_vec(),
                directory: String::new(),
                partitions: vec![PartitionBackup::default()],
            }],
            ..RestorePoint::default()
        };
        assert!(point.name().is_complete);

        for time_ms in [20, 30] {
            point.topics[0].partitions[0] = point.carry_forward(id, 0, "no leader".to_owned());
            point.time_ms = time_ms;
        }
        let gap = point.partition(id, 0).and_then(|backup| backup.gap.clone());
        assert_eq!(gap.and_then(|gap| gap.end_taken_ms), Some(10));
        assert_eq!(point.name().to_string(), "0000000000030-incomplete");
        assert_eq!(
            PointName::parse(&point.name().to_string()),
            Some(point.name())
        );
    }

    #[test]
    fn every_changed_byte_is_detected() {
        let point = RestorePoint {
            time_ms: 10,
            metadata: Bytes::from_static(b"metadata"),
            ..RestorePoint::default()
        };
        let bytes = point.to_bytes();
        assert_eq!(RestorePoint::from_bytes(bytes.clone()), Ok(point));

        for position in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[position] ^= 1;
            assert!(RestorePoint::from_bytes(damaged.into()).is_err());
        }
    }
}
