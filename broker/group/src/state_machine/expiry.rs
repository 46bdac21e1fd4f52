//! Expiry of committed offsets and removal of empty groups.

use super::{Group, GroupStateMachine};
use crate::classic::ClassicGroupState;
use crate::effects::Effects;
use crate::offsets::CommittedOffset;
use crate::{Name, Now};
use std::collections::HashMap;
use uuid::Uuid;

/// The time from which the retention period of a group's offsets is measured.
enum ExpiryRule {
    Never,
    /// All offsets age from this time, when the group became empty.
    Since(i64),
    /// Each offset ages from its commit time, but offsets of subscribed topics never expire.
    SinceCommitIfUnsubscribed,
    /// Each offset ages from its commit time.
    SinceCommit,
}

impl GroupStateMachine {
    /// Deletes the offsets of deleted topics. Offsets of a new topic with the same name are kept.
    pub fn delete_topic_offsets(&mut self, effects: &mut Effects, topics: &[(Name, Uuid)]) {
        let ids: HashMap<&str, &Uuid> = topics.iter().map(|(name, id)| (&**name, id)).collect();
        let is_deleted = |topic: &str, committed: &CommittedOffset| {
            ids.get(topic).is_some_and(|id| committed.belongs_to(id))
        };
        for id in self.groups.keys().cloned().collect::<Vec<_>>() {
            // A tombstone would also delete a committed offset for a new topic of the same name.
            let mut obsolete = self.pending.partitions_where(&id, is_deleted);
            obsolete.retain(|(topic, partition)| {
                let committed = self.offsets.get(&id, topic, *partition);
                committed.is_none_or(|committed| is_deleted(topic, committed))
            });
            self.delete_pending(effects, &id, obsolete);
            // The same holds for a pending offset.
            let pending = self.pending.partitions(&id);
            self.offsets
                .remove_if(&id, &mut effects.records, |topic, partition, committed| {
                    is_deleted(topic, committed) && !pending.contains(&(topic.into(), partition))
                });
        }
    }

    /// Deletes expired offsets, and empty groups that have no offsets left.
    pub fn expire(&mut self, now: Now, effects: &mut Effects) {
        let ids: Vec<Name> = self.groups.keys().cloned().collect();
        for id in ids {
            self.expire_group(&id, now, effects);
        }
        self.expire_saves(now, effects);
    }

    fn expire_group(&mut self, id: &Name, now: Now, effects: &mut Effects) {
        let Some(group) = self.groups.get(id) else {
            return;
        };
        // A share group never expires.
        if self.pending.has_group(id) || group.as_share().is_some() {
            return;
        }

        let rule = expiry_rule(group);
        let topics = group.subscribed_topics();
        let is_empty = group.is_empty();
        let retention_ms = self.settings.offsets_retention_ms;
        let is_expired = |since_ms: i64| now.wall_ms.saturating_sub(since_ms) >= retention_ms;
        let no_offsets_left =
            self.offsets
                .remove_if(id, &mut effects.records, |topic, _, committed| {
                    let since_ms = match rule {
                        ExpiryRule::Never => return false,
                        ExpiryRule::Since(ms) if ms >= 0 => ms,
                        ExpiryRule::Since(_) | ExpiryRule::SinceCommit => committed.commit_ms,
                        ExpiryRule::SinceCommitIfUnsubscribed => {
                            if topics.as_ref().is_some_and(|topics| topics.contains(topic)) {
                                return false;
                            }
                            committed.commit_ms
                        }
                    };
                    match committed.expire_ms {
                        Some(ms) => now.wall_ms >= ms,
                        None => is_expired(since_ms),
                    }
                });

        // Keep an empty group while one of its topics can be undeleted. A group that is created
        // again would measure retention from each commit, so the restored offsets could expire.
        let awaits_topics = self.saves.deleted_topics(id).next().is_some();
        if no_offsets_left && is_empty && !awaits_topics {
            effects.records.extend(group.tombstones(id));
            self.groups.remove(id);
        }
    }
}

fn expiry_rule(group: &Group) -> ExpiryRule {
    let Group::Classic(group) = group else {
        return ExpiryRule::SinceCommitIfUnsubscribed;
    };
    match group.state() {
        _ if group.protocol_type().is_none() => ExpiryRule::SinceCommit,
        ClassicGroupState::Empty => ExpiryRule::Since(group.state_changed_ms()),
        ClassicGroupState::Stable if group.subscribed_topics().is_some() => {
            ExpiryRule::SinceCommitIfUnsubscribed
        }
        _ => ExpiryRule::Never,
    }
}
