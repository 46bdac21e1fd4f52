//! Replica labels: a row next to each group that says which replica of which partition it is.
//!
//! A label identifies a replica even if the cluster metadata has forgotten it. Storage only keeps
//! the label, moves it and deletes it together with its group.

use super::opening::READAHEAD_BYTES;
use crate::column_families::ColumnFamilies;
use crate::error::Error;
use crate::keys;
use crate::rows::{self, RowError};
use bytes::{BufMut, BytesMut};
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use millrace_wire::uuid::Uuid;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The identity of a replica. The default stands for a replica whose identity is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaLabel {
    pub topic_id: Uuid,
    pub topic: String,
    pub partition: u32,
    pub peer: PeerId,
    /// A metadata log index at which `peer` was assigned to this broker. `None` marks a stray.
    pub assigned_at: Option<Index>,
    /// The ID of the bootstrap or restore that started that metadata log, or 0 if none is recorded.
    pub history_id: u64,
    /// The metadata log index of the last rewind before that assignment, or 0.
    pub rewind_index: Index,
    /// The raft groups of the topic's partitions.
    pub group_ranges: Vec<GroupRange>,
}

/// Identifies the metadata log that assigned a replica. Copies with different origins were assigned
/// by different logs, so neither is evidence against the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaOrigin {
    pub history_id: u64,
    pub rewind_index: Index,
}

/// Raft groups with consecutive IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupRange {
    pub first: RaftGroupId,
    pub length: u32,
}

impl GroupRange {
    /// Returns the ID after the last one in the range.
    pub fn end(&self) -> RaftGroupId {
        RaftGroupId(self.first.0 + u64::from(self.length))
    }
}

impl ReplicaLabel {
    /// A bit that is set in `peer` if the replica has lost entries or votes. It then matches no
    /// assigned peer, and can run again only under a new peer ID.
    const RETIRED_BIT: u64 = 1 << 63;

    /// Marks the replica as one that can run again only under a new peer ID.
    pub fn retire_peer(&mut self) {
        self.peer.0 |= Self::RETIRED_BIT;
    }

    /// Returns the peer ID under which the replica last ran, even if that ID is retired.
    pub fn last_peer(&self) -> PeerId {
        PeerId(self.peer.0 & !Self::RETIRED_BIT)
    }

    pub fn origin(&self) -> ReplicaOrigin {
        ReplicaOrigin {
            history_id: self.history_id,
            rewind_index: self.rewind_index,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = BytesMut::new();
        out.put_u8(rows::VERSION);
        rows::put_bytes(&mut out, self.topic_id.as_bytes());
        rows::put_bytes(&mut out, self.topic.as_bytes());
        out.put_u32(self.partition);
        out.put_u64(self.peer.0);
        out.put_u64(self.assigned_at.unwrap_or(Index::MAX).0);
        out.put_u64(self.history_id);
        out.put_u64(self.rewind_index.0);
        for range in &self.group_ranges {
            out.put_u64(range.first.0);
            out.put_u32(range.length);
        }
        rows::append_checksum(out)
    }

    fn decode(row: &[u8]) -> Result<ReplicaLabel, RowError> {
        let mut row = rows::verify_row(row)?;
        let row = &mut row;
        let mut label = ReplicaLabel {
            topic_id: Uuid::from_slice(rows::get_bytes(row)?).map_err(|_| RowError::Malformed)?,
            topic: String::from_utf8_lossy(rows::get_bytes(row)?).into_owned(),
            partition: rows::get_u32(row)?,
            peer: PeerId(rows::get_u64(row)?),
            assigned_at: Some(rows::get_u64(row)?)
                .filter(|index| *index != u64::MAX)
                .map(Index),
            history_id: rows::get_u64(row)?,
            rewind_index: Index(rows::get_u64(row)?),
            group_ranges: Vec::new(),
        };
        while !row.is_empty() {
            let range = GroupRange {
                first: RaftGroupId(rows::get_u64(row)?),
                length: rows::get_u32(row)?,
            };
            label.group_ranges.push(range);
        }
        Ok(label)
    }
}

pub(super) fn read_labels(
    column_families: &dyn ColumnFamilies,
) -> Result<BTreeMap<RaftGroupId, Arc<ReplicaLabel>>, Error> {
    let mut labels = BTreeMap::new();
    let (from, to) = keys::labels();
    column_families.scan(&from, &to, READAHEAD_BYTES, &mut |key, value| {
        if let Some(group) = keys::parse_group(key) {
            match ReplicaLabel::decode(value) {
                Ok(label) => {
                    labels.insert(group, Arc::new(label));
                }
                Err(error) => tracing::warn!(%group, %error, "ignoring the label of a replica"),
            }
        }
        true
    })?;
    Ok(labels)
}
