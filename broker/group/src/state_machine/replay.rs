//! Rebuilds the state machine from its log.

use super::{Group, GroupStateMachine};
use crate::classic::ClassicGroup;
use crate::consumer::ConsumerGroup;
use crate::effects::Effects;
use crate::share::ShareGroup;
use crate::{Name, Now};
use millrace_wire::group_records::GroupRecord;
use millrace_wire::owner_tag;

impl GroupStateMachine {
    /// Applies the next record of the log.
    pub fn replay(&mut self, record: &GroupRecord) {
        if let Some(group) = ConsumerGroup::group_id_of(record) {
            return self.replay_consumer(&Name::from(group), record);
        }
        if let Some((id, has_value)) = ShareGroup::identify(record) {
            return self.replay_share(&id, has_value, record);
        }

        match record {
            GroupRecord::OffsetCommit(key, value) => {
                self.offsets.replay(key, value.as_ref());
                let group = &*key.group;
                let topic = &*key.topic;
                let partition = key.partition;
                if let Some(value) = value {
                    self.pending.supersede(group, topic, partition);
                    if !self.groups.contains_key(group) {
                        let creator = owner_tag::read_creator(&value.unknown_tagged_fields);
                        self.ensure_group(group, &creator);
                    }
                } else {
                    self.pending.remove(group, topic, partition);
                }
            }
            GroupRecord::SavedOffset(key, value) => self.saves.replay(key, value.as_ref()),
            GroupRecord::GroupMetadata(key, value) => {
                let id = Name::from(&*key.group);
                match value {
                    Some(value) => {
                        let group = ClassicGroup::from_record(id.clone(), value);
                        self.groups.insert(id, Group::Classic(group));
                    }
                    // This tombstone only deletes a classic group. An upgraded group must stay.
                    None => {
                        if let Some(Group::Classic(_)) = self.groups.get(&id) {
                            self.groups.remove(&id);
                        }
                    }
                }
            }
            // This also skips key versions older than Kafka 0.8.2.
            _ => self.replay_streams(record),
        }
    }

    /// Creates an empty group for offsets that have no group record, as when a group never had
    /// members.
    pub(super) fn ensure_group(&mut self, group: &str, owner: &Name) {
        if !self.groups.contains_key(group) {
            let id = Name::from(group);
            // With no state timestamp, each offset expires by its own commit time.
            let mut group = ClassicGroup::new(id.clone(), owner.clone(), -1);
            group.has_had_commit = true;
            self.groups.insert(id, Group::Classic(group));
        }
    }

    fn replay_consumer(&mut self, id: &Name, record: &GroupRecord) {
        let exists = matches!(self.groups.get(id), Some(Group::Consumer(_)));
        if !exists {
            if ConsumerGroup::is_tombstone(record) {
                return;
            }
            let group = ConsumerGroup::new(id.clone(), Name::default());
            self.groups.insert(id.clone(), Group::Consumer(group));
        }
        if let Some(Group::Consumer(group)) = self.groups.get_mut(id)
            && !group.replay(record)
        {
            self.groups.remove(id);
        }
    }

    /// Starts the timers of all groups. Call this after replaying the last record.
    pub fn resume(&mut self, now: Now, effects: &mut Effects) {
        self.groups.rebalances.start(now.wall_ms);

        // An older version may have deleted a group's records and kept its offsets.
        let with_offsets = Vec::from_iter(self.offsets.groups().map(|(id, _)| id.clone()));
        for id in with_offsets {
            self.ensure_group(&id, &Name::default());
        }

        for id in Vec::from_iter(self.groups.keys().cloned()) {
            match self.group_with_context(now, effects, &id) {
                Some((Group::Classic(group), mut ctx)) => group.resume(&mut ctx),
                Some((Group::Consumer(group), mut ctx)) => group.resume(&mut ctx),
                Some((Group::Share(group), mut ctx)) => group.resume(&mut ctx),
                Some((Group::Streams(group), mut ctx)) => group.resume_after_replay(&mut ctx),
                None => {}
            }
        }
    }
}
