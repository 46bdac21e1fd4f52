//! The topic catalog: the subset of cluster metadata that the group coordinator needs.

use super::Name;
use millrace_metadata::{self as metadata, MetadataImage};
use std::collections::{BTreeMap, BTreeSet, HashMap};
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
    by_name: BTreeMap<Name, Arc<TopicInfo>>,
    by_id: HashMap<Uuid, Arc<TopicInfo>>,
}

impl FromIterator<TopicInfo> for TopicCatalog {
    fn from_iter<T: IntoIterator<Item = TopicInfo>>(topics: T) -> TopicCatalog {
        let mut catalog = TopicCatalog::default();
        for topic in topics {
            let topic = Arc::new(topic);
            catalog.by_id.insert(topic.id, topic.clone());
            catalog.by_name.insert(topic.name.clone(), topic);
        }
        catalog
    }
}

impl TopicCatalog {
    /// Builds the catalog from a metadata image.
    pub fn from_image(image: &MetadataImage) -> TopicCatalog {
        let racks: HashMap<_, Name> = image
            .brokers
            .iter()
            .filter_map(|(id, broker)| Some((*id, Name::from(broker.rack.as_deref()?))))
            .collect();
        let racks_of = |partition: &metadata::Partition| {
            let replicas = partition.replicas.iter();
            replicas.filter_map(|id| racks.get(id).cloned()).collect()
        };
        let topics = image.topics.values().map(|topic| TopicInfo {
            id: topic.id,
            name: Name::from(&*topic.name),
            racks: topic.partitions.iter().map(racks_of).collect(),
        });
        TopicCatalog {
            version: image.version,
            ..TopicCatalog::from_iter(topics)
        }
    }

    /// Returns true if the two images are known to produce the same catalog. A change of the ACLs
    /// counts as a difference, so that regex subscriptions are resolved again.
    pub fn is_same(left: &MetadataImage, right: &MetadataImage) -> bool {
        let topics = left.topics.values().zip(right.topics.values());
        left.version == right.version
            || left.topics.len() == right.topics.len()
                && topics
                    .into_iter()
                    .all(|(left, right)| Arc::ptr_eq(left, right))
                && left.brokers == right.brokers
                && left.acls.is_same(&right.acls)
    }

    pub fn topic_by_name(&self, name: &str) -> Option<&Arc<TopicInfo>> {
        self.by_name.get(name)
    }

    pub fn topic_by_id(&self, id: &Uuid) -> Option<&Arc<TopicInfo>> {
        self.by_id.get(id)
    }

    /// Returns all topics, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicInfo>> {
        self.by_name.values()
    }
}
