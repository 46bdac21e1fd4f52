//! The topics of an image, and the indexes over them.
//!
//! A [kept](crate::deleted) topic has no name in them. It is found by its ID or its raft groups, and
//! listed only by `stored` and `kept`.
//!
//! All maps are persistent: a clone shares them, and a change copies only one path in each. The cost
//! of applying a change therefore does not depend on the number of topics or partitions.

use super::deleted::Deletion;
use super::image::{Partition, Topic};
use super::usage::ImageUsage;
use millrace_common::ports::{Index, RaftGroupId};
use millrace_config::topic_name::collision_key;
use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// How many topic changes are remembered. A reader that falls further behind compares all topics.
const MAX_JOURNAL_ENTRIES: usize = 4096;

#[derive(Clone, Debug, Default)]
pub struct Topics {
    by_name: RedBlackTreeMapSync<String, Arc<Topic>>,
    by_id: HashTrieMapSync<Uuid, Arc<Topic>>,
    kept: RedBlackTreeMapSync<Uuid, Arc<Topic>>,
    /// Maps the first group ID of each range of consecutive IDs to its topic and partition index.
    /// Partitions that are created together have consecutive group IDs.
    by_group: RedBlackTreeMapSync<RaftGroupId, (Uuid, usize)>,
    /// The topics whose names contain `.` or `_`.
    by_collision_key: HashTrieMapSync<String, Uuid>,
    reassigning: RedBlackTreeSetSync<RaftGroupId>,
    /// The log index and the topic of each recent change.
    journal: RedBlackTreeSetSync<(Index, Uuid)>,
    /// The journal has all changes after this log index.
    journal_start: Index,
}

impl Topics {
    pub fn get(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    pub fn contains_key(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    pub fn len(&self) -> usize {
        self.by_name.size()
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns the live topics in the order of their names.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.values()
    }

    /// Returns all topics that have replicas: the live ones, and then the kept ones.
    pub fn stored(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.values().chain(self.kept.values())
    }

    pub fn kept(&self) -> impl Iterator<Item = (&Arc<Topic>, &Deletion)> {
        self.kept
            .values()
            .filter_map(|topic| Some((topic, topic.deletion.as_deref()?)))
    }

    pub fn kept_count(&self) -> usize {
        self.kept.size()
    }

    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.by_name.keys()
    }

    pub(super) fn by_id(&self, id: &Uuid) -> Option<&Arc<Topic>> {
        self.by_id.get(id)
    }

    /// Returns the topic and the partition index of a raft group.
    pub fn locate(&self, group: RaftGroupId) -> Option<(&Arc<Topic>, usize)> {
        let (first, (id, at)) = self.by_group.range(..=group).next_back()?;
        let index = at.checked_add(usize::try_from(group.0 - first.0).ok()?)?;
        let topic = self.by_id(id)?;
        (topic.partitions.get(index)?.group == group).then_some((topic, index))
    }

    /// Returns an existing topic whose name differs from `name` only in `.` versus `_`. Their
    /// metrics would be indistinguishable.
    pub fn colliding(&self, name: &str) -> Option<&str> {
        let other = self.by_id(self.by_collision_key.get(&collision_key(name))?)?;
        Some(other.name.as_str()).filter(|other| *other != name)
    }

    /// Returns the partitions that are being reassigned.
    pub fn reassigning(&self) -> impl Iterator<Item = &Partition> {
        self.reassigning
            .iter()
            .filter_map(|group| self.locate(*group))
            .map(|(topic, index)| &topic.partitions[index])
    }

    /// Returns the IDs of the topics that were created, changed or deleted after log index
    /// `version`, or `None` if that is too long ago.
    pub fn changed_since(&self, version: Index) -> Option<BTreeSet<Uuid>> {
        let changes = self
            .journal
            .range((version.saturating_add(1), Uuid::nil())..);
        (version >= self.journal_start).then(|| changes.map(|(_, id)| *id).collect())
    }

    /// Adds a topic or replaces it with a later state. `index` is the log index of the change.
    pub(super) fn insert(&mut self, index: Index, topic: Topic, usage: &mut ImageUsage) {
        // A soft deletion or an undeletion moves the topic to other indexes and totals.
        let is_kept = topic.is_kept();
        if self
            .by_id(&topic.id)
            .is_some_and(|before| before.is_kept() != is_kept)
        {
            self.remove(index, &topic.id, usage);
        }

        let before = self.by_id(&topic.id).cloned();
        let none = Default::default();
        let known = before.as_ref().map_or(&none, |before| &before.partitions);
        for at in topic.partitions.changed_since(known) {
            let partition = &topic.partitions[at];
            match known.get(at) {
                Some(before) => self.remove_partition(before, is_kept, usage),
                None if is_first_of_range(&topic, at) => {
                    self.by_group.insert_mut(partition.group, (topic.id, at));
                }
                None => {}
            }
            usage.add_partition(partition, is_kept);
            if partition.is_reassigning() {
                self.reassigning.insert_mut(partition.group);
            }
        }
        usage.resize_topic(before.as_deref(), Some(&topic));
        self.record_change(index, topic.id);

        let topic = Arc::new(topic);
        self.by_id.insert_mut(topic.id, topic.clone());
        if is_kept {
            self.kept.insert_mut(topic.id, topic);
            return;
        }
        if before.is_none() && topic.name.contains(['.', '_']) {
            self.by_collision_key
                .insert_mut(collision_key(&topic.name), topic.id);
        }
        self.by_name.insert_mut(topic.name.clone(), topic);
    }

    pub(super) fn remove(
        &mut self,
        index: Index,
        id: &Uuid,
        usage: &mut ImageUsage,
    ) -> Option<Arc<Topic>> {
        let topic = self.by_id(id)?.clone();
        for (at, partition) in topic.partitions.iter().enumerate() {
            self.remove_partition(partition, topic.is_kept(), usage);
            if is_first_of_range(&topic, at) {
                self.by_group.remove_mut(&partition.group);
            }
        }
        usage.resize_topic(Some(&topic), None);
        self.by_id.remove_mut(id);
        if topic.is_kept() {
            self.kept.remove_mut(id);
        } else {
            self.by_collision_key
                .remove_mut(&collision_key(&topic.name));
            self.by_name.remove_mut(&topic.name);
        }
        self.record_change(index, *id);
        Some(topic)
    }

    /// Declares the changes up to `version` unknown, as they are after loading a snapshot.
    pub(super) fn restart_journal(&mut self, version: Index) {
        self.journal = Default::default();
        self.journal_start = version;
    }

    fn remove_partition(&mut self, partition: &Partition, is_kept: bool, usage: &mut ImageUsage) {
        usage.remove_partition(partition, is_kept);
        if partition.is_reassigning() {
            self.reassigning.remove_mut(&partition.group);
        }
    }

    fn record_change(&mut self, index: Index, id: Uuid) {
        self.journal.insert_mut((index, id));
        if self.journal.size() > MAX_JOURNAL_ENTRIES
            && let Some(oldest) = self.journal.first().copied()
        {
            self.journal.remove_mut(&oldest);
            self.journal_start = oldest.0;
        }
    }
}

fn is_first_of_range(topic: &Topic, at: usize) -> bool {
    at == 0 || topic.partitions[at - 1].group.0 + 1 != topic.partitions[at].group.0
}
