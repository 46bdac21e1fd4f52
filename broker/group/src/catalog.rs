//! The topic catalog: the subset of cluster metadata that the group coordinator needs.

use super::Name;
use crate::losses::Losses;
use millrace_metadata::{self as metadata, MetadataImage};
use rpds::{HashTrieMapSync, RedBlackTreeMapSync};
use siphasher::sip::SipHasher13;
use std::collections::BTreeSet;
use std::hash::Hasher;
use std::sync::Arc;
use uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicInfo {
    pub id: Uuid,
    pub name: Name,
    /// For each partition, the racks that hold a replica of it.
    pub racks: Vec<BTreeSet<Name>>,
}

impl TopicInfo {
    /// Returns the range of partition indexes.
    pub fn partitions(&self) -> std::ops::Range<i32> {
        0..i32::try_from(self.racks.len()).unwrap_or(i32::MAX)
    }
}

#[derive(Clone, Debug, Default)]
pub struct TopicCatalog {
    /// The version of the metadata image this catalog was built from. Used to detect changes.
    pub version: u64,
    by_name: RedBlackTreeMapSync<Name, Arc<TopicInfo>>,
    by_id: HashTrieMapSync<Uuid, Arc<TopicInfo>>,
    /// The deleted topics that are kept, with the metadata version that preceded each deletion.
    kept: HashTrieMapSync<Uuid, u64>,
    /// Changes whenever a topic has lost its name, or a kept topic has come back or is gone.
    pub(crate) names_version: u64,
    pub(crate) losses: Losses,
}

impl FromIterator<TopicInfo> for TopicCatalog {
    fn from_iter<T: IntoIterator<Item = TopicInfo>>(topics: T) -> TopicCatalog {
        let mut catalog = TopicCatalog::default();
        topics.into_iter().for_each(|topic| catalog.insert(topic));
        catalog
    }
}

impl TopicCatalog {
    /// Builds the catalog from a metadata image.
    pub fn from_image(image: &MetadataImage) -> TopicCatalog {
        let mut losses = Losses::default();
        image.topics.values().for_each(|topic| losses.insert(topic));
        TopicCatalog {
            version: image.version.0,
            kept: image
                .topics
                .kept()
                .map(|(topic, deletion)| (topic.id, deletion.version))
                .collect(),
            names_version: image.version.0,
            losses,
            ..image
                .topics
                .values()
                .map(|topic| topic_info(image, topic))
                .collect()
        }
    }

    /// Given that this is the catalog of `before`, returns that of `image` if it may differ. A
    /// change of the ACLs counts as a difference, so that regex subscriptions are resolved again.
    pub fn updated(&self, before: &MetadataImage, image: &MetadataImage) -> Option<TopicCatalog> {
        let racks = |image: &MetadataImage| {
            Vec::from_iter(
                image
                    .brokers
                    .values()
                    .filter_map(|it| Some((it.id, it.rack.clone()?))),
            )
        };
        let has_same_racks = before.brokers == image.brokers || racks(before) == racks(image);
        let Some(mut changed) = image
            .topics
            .changed_since(before.version)
            .filter(|_| has_same_racks)
        else {
            return Some(TopicCatalog::from_image(image));
        };

        let is_renamed = |id: &Uuid| {
            let old = before.stored_topic(id).map(|topic| identity(topic));
            let new = image.stored_topic(id).map(|topic| identity(topic));
            old != new && (old.is_some() || image.topic_by_id(id).is_none())
        };
        let has_renames = changed.iter().any(is_renamed);
        changed.retain(
            |id| match before.topic_by_id(id).zip(image.topic_by_id(id)) {
                _ if is_renamed(id) => true,
                Some((old, new)) => new.partitions.changed_since(&old.partitions).any(|index| {
                    let new = &new.partitions[index];
                    old.partitions.get(index).is_none_or(|old| {
                        racks_of(image, old) != racks_of(image, new)
                            || old.unclean_elections != new.unclean_elections
                    })
                }),
                None => image.topic_by_id(id).is_some(),
            },
        );
        if changed.is_empty() && before.acls.is_same(&image.acls) {
            return None;
        }

        let mut catalog = TopicCatalog {
            version: image.version.0,
            ..self.clone()
        };
        for old in changed.iter().filter_map(|id| self.by_id.get(id)) {
            catalog.by_id.remove_mut(&old.id);
            catalog.by_name.remove_mut(&old.name);
            catalog.losses.remove(&old.name);
        }
        for id in &changed {
            catalog.kept.remove_mut(id);
        }
        for topic in changed.iter().filter_map(|id| image.stored_topic(id)) {
            if let Some(deletion) = &topic.deletion {
                catalog.kept.insert_mut(topic.id, deletion.version);
            } else {
                catalog.insert(topic_info(image, topic));
                catalog.losses.insert(topic);
            }
        }
        if has_renames {
            catalog.names_version = catalog.version;
        }
        Some(catalog)
    }

    /// Returns the catalog at `version`, in which the kept topics were deleted at these versions.
    #[cfg(test)]
    pub(crate) fn with_kept(self, version: u64, kept: &[(Uuid, u64)]) -> TopicCatalog {
        TopicCatalog {
            version,
            names_version: version,
            kept: kept.iter().copied().collect(),
            ..self
        }
    }

    fn insert(&mut self, topic: TopicInfo) {
        let topic = Arc::new(topic);
        self.by_id.insert_mut(topic.id, topic.clone());
        self.by_name.insert_mut(topic.name.clone(), topic);
    }

    pub fn topic_by_name(&self, name: &str) -> Option<&Arc<TopicInfo>> {
        self.by_name.get(name)
    }

    pub fn topic_by_id(&self, id: &Uuid) -> Option<&Arc<TopicInfo>> {
        self.by_id.get(id)
    }

    /// Returns the metadata version that preceded a topic's deletion, if the topic is kept.
    pub fn deletion_version(&self, id: &Uuid) -> Option<u64> {
        self.kept.get(id).copied()
    }

    /// Returns whether offsets under this name and ID must move, because their topic is deleted but
    /// kept, or has come back under another name.
    pub(crate) fn has_moved(&self, name: &str, id: &Uuid) -> bool {
        match self.topic_by_id(id) {
            Some(topic) => *topic.name != *name,
            None => self.kept.contains_key(id),
        }
    }

    /// Hashes the metadata that affects the assignment: the ID, name, partitions and racks of every
    /// named topic.
    pub(crate) fn metadata_hash<'a>(&self, names: impl Iterator<Item = &'a str>) -> i64 {
        // The hash must be stable across processes, because it is compared with the value in the
        // log.
        let mut hash = SipHasher13::new();
        for name in names {
            let Some(topic) = self.topic_by_name(name) else {
                continue;
            };
            hash.write(topic.id.as_bytes());
            hash.write(name.as_bytes());
            for racks in &topic.racks {
                hash.write_u8(0xff);
                for rack in racks {
                    hash.write(rack.as_bytes());
                    hash.write_u8(0xfe);
                }
            }
        }
        hash.finish().cast_signed()
    }

    /// Returns all topics, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicInfo>> {
        self.by_name.values()
    }
}

/// Returns a topic's name, and the version of its deletion if it is kept.
fn identity(topic: &metadata::Topic) -> (&str, Option<u64>) {
    let deletion_version = topic.deletion.as_ref().map(|deletion| deletion.version);
    (&topic.name, deletion_version)
}

fn topic_info(image: &MetadataImage, topic: &metadata::Topic) -> TopicInfo {
    TopicInfo {
        id: topic.id,
        name: Name::from(&*topic.name),
        racks: topic
            .partitions
            .iter()
            .map(|partition| racks_of(image, partition))
            .collect(),
    }
}

fn racks_of(image: &MetadataImage, partition: &metadata::Partition) -> BTreeSet<Name> {
    partition
        .replicas
        .iter()
        .filter_map(|id| image.brokers.get(id)?.rack.as_deref())
        .map(Name::from)
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use metadata::{Broker, MetadataCommand, MetadataStateMachine, NewTopic, Placement};
    use millrace_common::ports::{PreparedCommand, StateMachine as _, Term};

    fn apply(machine: &mut MetadataStateMachine, command: MetadataCommand) {
        machine.become_leader(Term(1), []);
        let PreparedCommand::Entry { data, .. } = machine.prepare(Term(1), command).unwrap() else {
            panic!("the command changes nothing");
        };
        let mut entry = raft::eraftpb::Entry::default();
        (entry.index, entry.data) = (machine.image().version.next().0, data);
        machine.apply(&entry).unwrap();
    }

    #[test]
    fn updated_catalog_equals_a_rebuilt_one() {
        let register = |id, rack: &str| {
            let rack = Some(rack.to_owned());
            MetadataCommand::RegisterBroker(Broker {
                id,
                rack,
                ..Broker::default()
            })
        };
        let create = |id| {
            MetadataCommand::CreateTopic(NewTopic {
                name: "t".to_owned(),
                id,
                partitions: 1,
                placement: Placement::Manual(vec![vec![0]]),
                configs: Default::default(),
            })
        };
        let [first, second, id] = [1, 2, 3].map(Uuid::from_u128);
        let mark_created = MetadataCommand::MarkCreated {
            broker: 0,
            topics: [(id, [(0, millrace_common::ports::PeerId(1))].into())].into(),
        };
        let move_to = |broker| MetadataCommand::Reassign {
            id,
            partition: 0,
            replicas: Some(vec![broker]),
        };
        let add_partition = MetadataCommand::AddPartitions {
            id,
            total: 2,
            placement: Placement::automatic(1, 0),
        };
        let delete = MetadataCommand::DeleteTopic;
        // Each step lists its commands, and whether they change the catalog.
        let steps = [
            (
                vec![register(0, "a"), register(1, "a"), register(2, "b")],
                true,
            ),
            (vec![create(first)], true),
            (vec![delete(first)], true),
            (vec![create(second)], true),
            (vec![delete(second), create(id)], true),
            (vec![mark_created], false),
            (vec![move_to(1)], false),
            (vec![move_to(2)], true),
            (vec![add_partition], true),
            (vec![register(2, "c")], true),
        ];
        let mut machine = MetadataStateMachine::new();
        let mut catalog = TopicCatalog::default();
        for (step, (commands, is_change)) in steps.into_iter().enumerate() {
            let before = machine.image();
            for command in commands {
                apply(&mut machine, command);
            }
            let updated = catalog.updated(&before, &machine.image());
            assert_eq!(updated.is_some(), is_change, "step {step}");
            catalog = updated.unwrap_or(catalog);
            let rebuilt = TopicCatalog::from_image(&machine.image());
            assert_eq!(catalog.by_name, rebuilt.by_name, "step {step}");
            assert_eq!(catalog.by_id, rebuilt.by_id, "step {step}");
        }
    }
}
