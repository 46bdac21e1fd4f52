//! Replica labels: a row next to each group that says which replica of which partition it is.
//!
//! A label identifies a replica even if the cluster metadata has forgotten it. Storage only keeps
//! the label, moves it and deletes it together with its group.

use super::opening::READAHEAD_BYTES;
use crate::column_families::{ColumnFamilies, ColumnFamily};
use crate::error::Error;
use crate::keys;
use crate::rows::{self, RowError};
use bytes::{BufMut, BytesMut};
use millrace_common::ports::{GroupId, PeerId};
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
    pub assigned_at: Option<u64>,
    /// The ID of the bootstrap or restore that started that metadata log, or 0 if none is recorded.
    pub history_id: u64,
    /// The metadata log index of the last rewind before that assignment, or 0.
    pub rewind_index: u64,
    /// The raft groups of the topic's partitions, as the first ID and the length of each range.
    pub group_ranges: Vec<(u64, u32)>,
}

impl ReplicaLabel {
    /// A bit that is set in `peer` if the replica has lost entries or votes. It then matches no
    /// assigned peer, and can run again only under a new peer ID.
    pub const RETIRED_PEER: PeerId = 1 << 63;

    /// Returns the history ID and the rewind index. Copies with different origins were assigned by
    /// different metadata logs, so neither is evidence against the other.
    pub fn origin(&self) -> (u64, u64) {
        (self.history_id, self.rewind_index)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = BytesMut::new();
        out.put_u8(rows::VERSION);
        rows::put_bytes(&mut out, self.topic_id.as_bytes());
        rows::put_bytes(&mut out, self.topic.as_bytes());
        out.put_u32(self.partition);
        out.put_u64(self.peer);
        out.put_u64(self.assigned_at.unwrap_or(u64::MAX));
        out.put_u64(self.history_id);
        out.put_u64(self.rewind_index);
        for (first, length) in &self.group_ranges {
            out.put_u64(*first);
            out.put_u32(*length);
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
            peer: rows::get_u64(row)?,
            assigned_at: Some(rows::get_u64(row)?).filter(|index| *index != u64::MAX),
            history_id: rows::get_u64(row)?,
            rewind_index: rows::get_u64(row)?,
            group_ranges: Vec::new(),
        };
        while !row.is_empty() {
            let range = (rows::get_u64(row)?, rows::get_u32(row)?);
            label.group_ranges.push(range);
        }
        Ok(label)
    }
}

pub(super) fn read_labels(
    column_families: &dyn ColumnFamilies,
) -> Result<BTreeMap<GroupId, Arc<ReplicaLabel>>, Error> {
    let mut labels = BTreeMap::new();
    let (from, to) = keys::labels();
    column_families.scan(
        ColumnFamily::Rows,
        &from,
        &to,
        READAHEAD_BYTES,
        &mut |key, value| {
            if let Some(group) = keys::parse_group(key) {
                match ReplicaLabel::decode(value) {
                    Ok(label) => {
                        labels.insert(group, Arc::new(label));
                    }
                    Err(error) => tracing::warn!(%group, %error, "ignoring the label of a replica"),
                }
            }
            true
        },
    )?;
    Ok(labels)
}
