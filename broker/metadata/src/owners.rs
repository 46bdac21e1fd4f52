//! Tracks how much of the metadata each tenant holds.
//!
//! An *object* is the partitions of a topic, the configs of a resource, the quotas of an entity or
//! a delegation token. Its *owner* is the last tenant that made it larger, and is charged for all
//! of it. A tenant can therefore never add to another tenant's usage. An object that only
//! administrators have changed has no owner. Ownership grants no rights.
//!
//! Snapshots store only the owners. The totals are derived, and use persistent maps like the rest
//! of the image, so a clone does not copy them.

use crate::change::{ChangeKind, ConfigsChanged, MetadataChange};
use crate::deleted::TopicUndeleted;
use crate::image::decode_uuid;
use crate::{
    BrokerId, ConfigResource, EntityQuotas, MetadataFault, MetadataImage, QuotaEntity, usage,
};
use millrace_common::ports::Index;
use rpds::RedBlackTreeMapSync;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum OwnedObject {
    Partitions(Uuid),
    Configs(ConfigResource),
    Quotas(QuotaEntity),
    Token(String),
}

/// The objects of one tenant in a snapshot. The nested records only identify them.
#[derive(Clone, PartialEq, prost::Message)]
pub struct OwnerRecord {
    #[prost(bytes = "vec", repeated, tag = "1")]
    topics: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "2")]
    configs: Vec<ConfigsChanged>,
    #[prost(message, repeated, tag = "3")]
    quotas: Vec<EntityQuotas>,
    #[prost(string, repeated, tag = "4")]
    tokens: Vec<String>,
}

/// The estimated memory of some objects, and their number of replicas on each broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedUsage {
    pub bytes: usize,
    replicas: BTreeMap<BrokerId, usize>,
}

impl OwnedUsage {
    pub fn replicas(&self, broker: BrokerId) -> usize {
        self.replicas.get(&broker).copied().unwrap_or(0)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owners {
    by_object: RedBlackTreeMapSync<OwnedObject, Arc<str>>,
    totals: RedBlackTreeMapSync<Arc<str>, OwnedUsage>,
}

impl Owners {
    /// Returns each tenant that owns anything, with its total.
    pub fn totals(&self) -> impl Iterator<Item = (&Arc<str>, &OwnedUsage)> {
        self.totals.iter()
    }

    pub fn total(&self, principal: &str) -> OwnedUsage {
        self.totals.get(principal).cloned().unwrap_or_default()
    }

    /// Returns the IDs of the groups whose configs a tenant owns.
    pub fn configured_groups<'a>(&'a self, principal: &'a str) -> impl Iterator<Item = &'a str> {
        self.by_object
            .iter()
            .filter_map(move |(object, owner)| match object {
                OwnedObject::Configs(ConfigResource::Group(id)) if **owner == *principal => {
                    Some(&**id)
                }
                _ => None,
            })
    }

    fn charge(&mut self, object: OwnedObject, owner: &str, usage: &OwnedUsage) {
        if usage.bytes > 0 {
            let known = self.totals.get_key_value(owner);
            let owner = known.map_or_else(|| owner.into(), |(name, _)| name.clone());
            self.update_total(&owner, usage, usize::saturating_add);
            self.by_object.insert_mut(object, owner);
        }
    }

    /// Removes an object, and returns its owner.
    fn release(&mut self, object: &OwnedObject, usage: &OwnedUsage) -> Option<Arc<str>> {
        let owner = self.by_object.get(object)?.clone();
        self.by_object.remove_mut(object);
        self.update_total(&owner, usage, usize::saturating_sub);
        Some(owner)
    }

    fn update_total(
        &mut self,
        owner: &Arc<str>,
        usage: &OwnedUsage,
        combine: fn(usize, usize) -> usize,
    ) {
        let mut total = self.total(owner);
        total.bytes = combine(total.bytes, usage.bytes);
        for (broker, count) in &usage.replicas {
            let held = total.replicas.entry(*broker).or_default();
            *held = combine(*held, *count);
        }
        total.replicas.retain(|_, count| *count > 0);
        if total == OwnedUsage::default() {
            self.totals.remove_mut(owner);
        } else {
            self.totals.insert_mut(owner.clone(), total);
        }
    }

    pub(crate) fn records(&self) -> BTreeMap<String, OwnerRecord> {
        let mut records: BTreeMap<String, OwnerRecord> = BTreeMap::new();
        for (object, owner) in &self.by_object {
            let record = records.entry(owner.to_string()).or_default();
            match object {
                OwnedObject::Partitions(id) => record.topics.push(id.as_bytes().to_vec()),
                OwnedObject::Configs(resource) => record.configs.push(ConfigsChanged {
                    resource: Some(resource.record()),
                    ..Default::default()
                }),
                OwnedObject::Quotas(entity) => record.quotas.push(entity.record()),
                OwnedObject::Token(id) => record.tokens.push(id.clone()),
            }
        }
        records
    }
}

impl OwnedObject {
    fn partitions(id: &[u8]) -> Result<OwnedObject, MetadataFault> {
        decode_uuid(id).map(OwnedObject::Partitions)
    }

    fn configs(record: &ConfigsChanged) -> Result<OwnedObject, MetadataFault> {
        ConfigResource::from_record(record.resource.as_ref()).map(OwnedObject::Configs)
    }

    fn quotas(record: &EntityQuotas) -> Result<OwnedObject, MetadataFault> {
        QuotaEntity::from_record(record).map(OwnedObject::Quotas)
    }

    /// Returns the objects whose usage a change can alter.
    fn affected_by(
        change: &ChangeKind,
        image: &MetadataImage,
    ) -> Result<BTreeSet<OwnedObject>, MetadataFault> {
        let topic = |id| {
            let configs = OwnedObject::Configs(ConfigResource::Topic(id));
            [OwnedObject::Partitions(id), configs].into()
        };
        Ok(match change {
            ChangeKind::TopicCreated(record) => topic(decode_uuid(&record.id)?),
            // A kept topic has no owner, because it gives way to every tenant.
            ChangeKind::TopicDeleted(record)
            | ChangeKind::TopicUndeleted(TopicUndeleted {
                replaced: Some(record),
                ..
            }) => topic(decode_uuid(&record.id)?),
            ChangeKind::PartitionsAdded(record) => [OwnedObject::partitions(&record.id)?].into(),
            ChangeKind::PartitionReassigned(record) => {
                [OwnedObject::partitions(&record.id)?].into()
            }
            ChangeKind::UncleanLeaderElected(record) => {
                [OwnedObject::partitions(&record.id)?].into()
            }
            ChangeKind::ConfigsChanged(record) => [OwnedObject::configs(record)?].into(),
            ChangeKind::QuotasChanged(record) => {
                return record.entities.iter().map(OwnedObject::quotas).collect();
            }
            ChangeKind::TokensChanged(record) => {
                record.ids().cloned().map(OwnedObject::Token).collect()
            }
            ChangeKind::ScramChanged(record) => {
                let revoked = image.tokens_revoked_by(record).removed;
                revoked.into_iter().map(OwnedObject::Token).collect()
            }
            ChangeKind::BrokerUnregistered(record) => {
                [OwnedObject::Configs(ConfigResource::Broker(record.id))].into()
            }
            _ => BTreeSet::new(),
        })
    }
}

impl MetadataImage {
    /// Applies a committed or proposed change, and updates the owners of the objects it affects.
    pub(crate) fn apply(
        &mut self,
        index: Index,
        change: &MetadataChange,
    ) -> Result<(), MetadataFault> {
        let kind = change.kind.as_ref().ok_or_else(|| {
            MetadataFault(format!(
                "metadata entry {index} has a type that this release does not support"
            ))
        })?;
        if let Some(evicted) = &change.evicted {
            self.remove_kept_topics(index, evicted)?;
        }

        // A move keeps the topic's bytes and thus its owner, so the other partitions cancel out.
        let moved = match kind {
            ChangeKind::PartitionReassigned(record) => Some(record.partition as usize),
            _ => None,
        };
        let tenant = change.tenant();
        let affected: Vec<_> = OwnedObject::affected_by(kind, self)?
            .into_iter()
            .filter(|object| tenant.is_some() || self.owners.by_object.contains_key(object))
            .map(|object| (self.usage_of(&object, moved), object))
            .collect();
        self.apply_record(index, kind, tenant)?;
        for (before, object) in affected {
            let after = self.usage_of(&object, moved);
            let previous = self.owners.release(&object, &before);
            let new_owner = tenant.filter(|_| after.bytes > before.bytes);
            if let Some(owner) = new_owner.or(previous.as_deref()) {
                self.owners.charge(object, owner, &after);
            }
        }
        Ok(())
    }

    pub(crate) fn restore_owners(
        &mut self,
        records: &BTreeMap<String, OwnerRecord>,
    ) -> Result<(), MetadataFault> {
        for (owner, record) in records {
            let topics = record.topics.iter().map(|id| OwnedObject::partitions(id));
            let configs = record.configs.iter().map(OwnedObject::configs);
            let quotas = record.quotas.iter().map(OwnedObject::quotas);
            let tokens = record
                .tokens
                .iter()
                .map(|id| Ok(OwnedObject::Token(id.clone())));
            for object in topics.chain(configs).chain(quotas).chain(tokens) {
                let object = object?;
                let usage = self.usage_of(&object, None);
                self.owners.charge(object, owner, &usage);
            }
        }
        Ok(())
    }

    /// Returns the usage of an object. With `partition`, only that partition's replicas count.
    fn usage_of(&self, object: &OwnedObject, partition: Option<usize>) -> OwnedUsage {
        let mut replicas = BTreeMap::new();
        let bytes = match object {
            OwnedObject::Partitions(id) => self.topic_by_id(id).map(|topic| {
                let count = topic.partitions.len();
                let indexes = partition.map_or(0..count, |index| index..index + 1);
                let partitions = indexes.filter_map(|index| topic.partitions.get(index));
                for broker in partitions.flat_map(|partition| &partition.replicas) {
                    *replicas.entry(*broker).or_default() += 1;
                }
                usage::topic_bytes(&topic.name, count, &BTreeMap::new())
            }),
            OwnedObject::Configs(resource) => self
                .configs(resource)
                .map(|configs| usage::resource_bytes(resource, configs)),
            OwnedObject::Quotas(entity) => {
                let values = self.quotas.get(entity);
                values.map(|values| usage::quota_bytes(entity, values))
            }
            OwnedObject::Token(id) => self.tokens.get(id).map(usage::token_bytes),
        };
        let bytes = bytes.unwrap_or(0);
        OwnedUsage { bytes, replicas }
    }
}
