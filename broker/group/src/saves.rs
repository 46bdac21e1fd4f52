//! Offsets that a group no longer has, kept so that a mistake can be undone. See
//! docs/design/undo.md.
//!
//! A *save* holds some of one group's offsets, by topic ID. It is either the state before a reset or
//! a deletion, which a user can go back to, or the group's offsets in a deleted topic, which come
//! back with that topic. Each partition of a save is one record in `__consumer_offsets`.

use crate::Name;
use crate::offsets::CommittedOffset;
use millrace_common::ports::Term;
use millrace_limits::Holdings;
use millrace_wire::group_records::{GroupRecord, SavedOffsetKey, SavedOffsetValue};
use millrace_wire::messages::StrBytes;
use std::collections::{BTreeMap, HashMap};
use uuid::Uuid;

/// The offset that is saved for a partition in which the group had none.
pub const NO_OFFSET: i64 = -1;

/// The `SaveId` in the records of a [`SaveKey::DeletedTopic`].
const DELETED_TOPIC_ID: i64 = -1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SaveKey {
    /// The ID follows the clock, and rises with each save of the group.
    Undo(i64),
    DeletedTopic(Uuid),
}

/// The discriminants are stored, and sent to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaveCause {
    Reset = 0,
    OffsetsDeleted = 1,
    GroupDeleted = 2,
    TopicDeleted = 3,
    TopicUndeleted = 4,
}

/// The description of a save, which each of its records repeats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaveHeader {
    pub cause: SaveCause,
    /// The principal that caused the save. For a deleted topic, it is the owner of the offsets.
    pub principal: Name,
    pub saved_ms: i64,
    pub is_share_group: bool,
    /// For a deleted topic, the metadata version that preceded its deletion.
    pub deletion_version: u64,
}

#[derive(Clone, Debug)]
pub struct Save {
    pub header: SaveHeader,
    /// The offsets by topic ID and partition.
    pub offsets: BTreeMap<(Uuid, i32), CommittedOffset>,
    /// When the save last grew. It is not stored.
    pub(crate) extended_ms: i64,
}

#[derive(Debug, Default)]
pub struct SaveStore {
    groups: HashMap<Name, BTreeMap<SaveKey, Save>>,
    /// The estimated memory of the saves, by their principals.
    usage: Holdings,
}

impl SaveCause {
    fn from_code(code: i8) -> SaveCause {
        match code {
            1 => SaveCause::OffsetsDeleted,
            2 => SaveCause::GroupDeleted,
            3 => SaveCause::TopicDeleted,
            4 => SaveCause::TopicUndeleted,
            _ => SaveCause::Reset,
        }
    }
}

impl Save {
    fn bytes_of(&self, group: &str, offset: &CommittedOffset) -> usize {
        offset.bytes(group, "") + self.header.principal.len()
    }

    pub fn bytes(&self, group: &str) -> usize {
        let offsets = self.offsets.values();
        offsets.map(|offset| self.bytes_of(group, offset)).sum()
    }
}

impl SaveStore {
    pub fn usage(&self) -> &Holdings {
        &self.usage
    }

    /// Returns all saves, each with its group.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Name, SaveKey, &Save)> {
        self.groups
            .iter()
            .flat_map(|(group, saves)| saves.iter().map(move |(key, save)| (group, *key, save)))
    }

    /// Returns the saves that a user can go back to, with their IDs, newest first.
    pub fn undoable(&self, group: &str) -> impl Iterator<Item = (i64, &Save)> {
        let saves = self.groups.get(group).into_iter().flatten();
        saves.rev().filter_map(|(key, save)| match key {
            SaveKey::Undo(id) => Some((*id, save)),
            SaveKey::DeletedTopic(_) => None,
        })
    }

    /// Returns the deleted topics in which the group has offsets.
    pub fn deleted_topics(&self, group: &str) -> impl Iterator<Item = Uuid> {
        let saves = self.groups.get(group).into_iter().flatten();
        saves.filter_map(|(key, _)| match key {
            SaveKey::DeletedTopic(topic) => Some(*topic),
            SaveKey::Undo(_) => None,
        })
    }

    pub(crate) fn get(&self, group: &str, key: SaveKey) -> Option<&Save> {
        self.groups.get(group)?.get(&key)
    }

    /// Stores one offset, and returns its record. `header` applies only if the save is new, apart
    /// from the version of a later deletion.
    pub(crate) fn add(
        &mut self,
        group: &str,
        key: SaveKey,
        header: &SaveHeader,
        partition: i32,
        offset: CommittedOffset,
    ) -> GroupRecord {
        let saves = self.groups.entry(group.into()).or_default();
        let save = saves.entry(key).or_insert_with(|| Save {
            header: header.clone(),
            offsets: BTreeMap::new(),
            extended_ms: header.saved_ms,
        });
        save.header.deletion_version = save.header.deletion_version.max(header.deletion_version);
        save.extended_ms = header.saved_ms;

        let record = GroupRecord::SavedOffset(
            record_key(group, key, offset.topic_id, partition),
            Some(record_value(&save.header, &offset)),
        );
        self.usage
            .add(&save.header.principal, save.bytes_of(group, &offset));
        if let Some(replaced) = save.offsets.insert((offset.topic_id, partition), offset) {
            self.usage
                .subtract(&save.header.principal, save.bytes_of(group, &replaced));
        }
        record
    }

    /// Removes a save, and adds its tombstones to `records`.
    pub(crate) fn remove(
        &mut self,
        group: &str,
        key: SaveKey,
        records: &mut Vec<GroupRecord>,
    ) -> Option<Save> {
        let saves = self.groups.get_mut(group)?;
        let save = saves.remove(&key)?;
        if saves.is_empty() {
            self.groups.remove(group);
        }

        self.usage
            .subtract(&save.header.principal, save.bytes(group));
        records.extend(save.offsets.keys().map(|(topic, partition)| {
            GroupRecord::SavedOffset(record_key(group, key, *topic, *partition), None)
        }));
        Some(save)
    }

    pub(crate) fn replay(&mut self, record: &SavedOffsetKey, value: Option<&SavedOffsetValue>) {
        let key = match record.save_id {
            DELETED_TOPIC_ID => SaveKey::DeletedTopic(record.topic_id),
            id => SaveKey::Undo(id),
        };
        match value {
            Some(value) => {
                let (header, offset) = from_record(record.topic_id, value);
                self.add(&record.group, key, &header, record.partition, offset);
            }
            None => self.remove_offset(&record.group, key, (record.topic_id, record.partition)),
        }
    }

    fn remove_offset(&mut self, group: &str, key: SaveKey, partition: (Uuid, i32)) {
        let save = self
            .groups
            .get_mut(group)
            .and_then(|saves| saves.get_mut(&key));
        let Some(save) = save else {
            return;
        };

        if let Some(removed) = save.offsets.remove(&partition) {
            self.usage
                .subtract(&save.header.principal, save.bytes_of(group, &removed));
        }
        if save.offsets.is_empty() {
            self.remove(group, key, &mut Vec::new());
        }
    }
}

fn record_key(group: &str, key: SaveKey, topic: Uuid, partition: i32) -> SavedOffsetKey {
    let save_id = match key {
        SaveKey::Undo(id) => id,
        SaveKey::DeletedTopic(_) => DELETED_TOPIC_ID,
    };
    SavedOffsetKey::default()
        .with_group(StrBytes::from_string(group.to_owned()))
        .with_save_id(save_id)
        .with_topic_id(topic)
        .with_partition(partition)
}

fn record_value(header: &SaveHeader, offset: &CommittedOffset) -> SavedOffsetValue {
    SavedOffsetValue::default()
        .with_cause(header.cause as i8)
        .with_principal(StrBytes::from_string(header.principal.to_string()))
        .with_saved_timestamp(header.saved_ms)
        .with_is_share_group(header.is_share_group)
        .with_deletion_version(header.deletion_version.cast_signed())
        .with_offset(offset.offset)
        .with_leader_epoch(offset.leader_epoch)
        .with_metadata(offset.metadata.clone())
        .with_commit_timestamp(offset.commit_ms)
        .with_expire_timestamp(offset.expire_ms.unwrap_or(-1))
        .with_election_term(offset.election_term.0.cast_signed())
        .with_owner(StrBytes::from_string(offset.owner.to_string()))
}

fn from_record(topic_id: Uuid, value: &SavedOffsetValue) -> (SaveHeader, CommittedOffset) {
    let header = SaveHeader {
        cause: SaveCause::from_code(value.cause),
        principal: Name::from(&*value.principal),
        saved_ms: value.saved_timestamp,
        is_share_group: value.is_share_group,
        deletion_version: value.deletion_version.cast_unsigned(),
    };
    let offset = CommittedOffset {
        offset: value.offset,
        leader_epoch: value.leader_epoch,
        // A slice would keep the whole buffer of the read in memory.
        metadata: StrBytes::from_string(value.metadata.as_str().to_owned()),
        commit_ms: value.commit_timestamp,
        expire_ms: Some(value.expire_timestamp).filter(|ms| *ms != -1),
        topic_id,
        owner: Name::from(&*value.owner),
        election_term: Term(value.election_term.cast_unsigned()),
        connection: None,
    };
    (header, offset)
}
