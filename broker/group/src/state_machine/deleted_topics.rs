//! Makes committed offsets follow their topics through a deletion and an undeletion.
//!
//! Offsets are stored by topic name, which a new topic may take at once. The offsets in a deleted
//! topic that is kept therefore move to a save, and from there to the name under which the topic
//! comes back. Each move follows from the catalog as it is now, so a coordinator that has missed a
//! deletion, or that lags behind its predecessor, still arrives at the right state.

use super::undo::PartitionOffsets;
use super::{Group, GroupStateMachine, OffsetChange};
use crate::effects::Effects;
use crate::offsets::{CommittedOffset, tombstone};
use crate::saves::{SaveCause, SaveHeader, SaveKey};
use crate::{Name, Now};
use std::collections::BTreeMap;
use uuid::Uuid;

/// A committed offset, with the key under which it is stored.
struct StoredOffset {
    group: Name,
    topic: Name,
    partition: i32,
    committed: CommittedOffset,
}

impl GroupStateMachine {
    /// Moves the offsets whose topics have lost their names or have come back. It must run between a
    /// change of the catalog and the next commit, and is cheap if there is nothing to do.
    pub fn follow_topics(&mut self, now: Now, effects: &mut Effects) {
        let version = self.catalog.names_version;
        if self.followed_version == Some(version) {
            return;
        }
        self.followed_version = Some(version);

        // All offsets leave their names first, because another topic's may be about to take them.
        let mut returning: BTreeMap<Name, PartitionOffsets> = BTreeMap::new();
        let mut removal = Vec::new();
        for stored in self.moved_offsets() {
            // A tombstone would also delete a pending offset, which moves after its marker.
            if !self
                .pending
                .contains(&stored.group, &stored.topic, stored.partition)
            {
                self.offsets
                    .remove(&stored.group, &stored.topic, stored.partition);
                removal.push(tombstone(&stored.group, &stored.topic, stored.partition));
            }
            match self.catalog.deletion_version(&stored.committed.topic_id) {
                Some(version) => self.set_aside(now, effects, stored, version),
                None => {
                    let offsets = returning.entry(stored.group).or_default();
                    offsets.push((stored.partition, stored.committed));
                }
            }
        }
        effects.records.append(&mut removal);

        // A save's tombstones come last, so that a step which is cut short loses no offset.
        for (group, topic) in self.ended_deletions() {
            let save = self
                .saves
                .remove(&group, SaveKey::DeletedTopic(topic), &mut removal);
            let saved = save.into_iter().flat_map(|save| save.offsets);
            let offsets = returning.entry(group).or_default();
            offsets.extend(saved.map(|((_, partition), committed)| (partition, committed)));
        }
        for (group, offsets) in returning {
            self.bring_back_and_save(now, effects, &group, offsets);
        }
        effects.records.append(&mut removal);
    }

    /// Makes the next [`Self::follow_topics`] look at an offset that arrives for a topic which has
    /// lost its name.
    pub(super) fn note_offset(&mut self, topic: &str, id: &Uuid) {
        if self.catalog.has_moved(topic, id) {
            self.followed_version = None;
        }
    }

    /// Removes a group's offsets in deleted topics, so that they do not bring the group back.
    pub(super) fn forget_deleted_topics(&mut self, effects: &mut Effects, group: &str) {
        for topic in Vec::from_iter(self.saves.deleted_topics(group)) {
            self.saves
                .remove(group, SaveKey::DeletedTopic(topic), &mut effects.records);
        }
    }

    fn moved_offsets(&self) -> Vec<StoredOffset> {
        let mut moved = Vec::new();
        for (group, topics) in self.offsets.groups() {
            for (topic, partitions) in topics {
                // Most names stand for one live topic, which needs only one lookup.
                let current_id = self.catalog.topic_by_name(topic).map(|current| current.id);
                let others = partitions.iter().filter(|(_, committed)| {
                    Some(committed.topic_id) != current_id
                        && self.catalog.has_moved(topic, &committed.topic_id)
                });
                moved.extend(others.map(|(partition, committed)| StoredOffset {
                    group: group.clone(),
                    topic: topic.clone(),
                    partition: *partition,
                    committed: committed.clone(),
                }));
            }
        }
        moved
    }

    /// Returns the groups and topics of the saves whose topics have come back or are gone. A catalog
    /// from before the deletion says nothing about that.
    fn ended_deletions(&self) -> Vec<(Name, Uuid)> {
        let mut ended = Vec::new();
        for (group, key, save) in self.saves.iter() {
            if let SaveKey::DeletedTopic(topic) = key
                && self.catalog.version > save.header.deletion_version
                && self.catalog.deletion_version(&topic).is_none()
            {
                ended.push((group.clone(), topic));
            }
        }
        ended
    }

    fn set_aside(
        &mut self,
        now: Now,
        effects: &mut Effects,
        stored: StoredOffset,
        deletion_version: u64,
    ) {
        let StoredOffset {
            group,
            partition,
            committed,
            ..
        } = stored;
        let key = SaveKey::DeletedTopic(committed.topic_id);
        let saved = self
            .saves
            .get(&group, key)
            .and_then(|save| save.offsets.get(&(committed.topic_id, partition)));
        if saved.is_some_and(|saved| saved.commit_ms > committed.commit_ms) {
            return;
        }

        let header = SaveHeader {
            cause: SaveCause::TopicDeleted,
            principal: committed.owner.clone(),
            saved_ms: now.wall_ms,
            is_share_group: false,
            deletion_version,
        };
        let record = self.saves.add(&group, key, &header, partition, committed);
        effects.records.push(record);
    }

    /// Restores a group's offsets for undeleted topics, and saves a copy for `group undo` if the
    /// group has members. A running consumer could otherwise overwrite them for good, with its
    /// position in a newer topic that had the same name.
    fn bring_back_and_save(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        offsets: PartitionOffsets,
    ) {
        let mut restored = Vec::new();
        for (partition, committed) in offsets {
            if self.bring_back(effects, group, partition, committed.clone()) {
                restored.push((partition, committed));
            }
        }

        if self.has_members(group)
            && let Some((_, first)) = restored.first()
        {
            let change = OffsetChange::new(SaveCause::TopicUndeleted, &first.owner);
            self.save(now, effects, group, change, restored);
        }
    }

    /// Commits an offset under its topic's present name, unless the group has it or a later one.
    /// Returns whether it did.
    fn bring_back(
        &mut self,
        effects: &mut Effects,
        group: &str,
        partition: i32,
        committed: CommittedOffset,
    ) -> bool {
        let Some(topic) = self.catalog.topic_by_id(&committed.topic_id) else {
            return false;
        };
        let topic = topic.name.clone();
        let is_outdated = self
            .offsets
            .get(group, &topic, partition)
            .is_some_and(|current| {
                current.topic_id == committed.topic_id && current.commit_ms >= committed.commit_ms
            });
        if is_outdated || matches!(self.groups.get(group), Some(Group::Share(_))) {
            return false;
        }

        let creator = self.creator_or(group, &committed.owner);
        self.ensure_group(group, &creator);
        effects
            .records
            .push(committed.record(group, &creator, &topic, partition));
        self.pending.supersede(group, &topic, partition);
        self.offsets.set(group, &topic, partition, committed);
        true
    }
}
