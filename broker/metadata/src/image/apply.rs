//! Applies changes to the image. Every replica runs this code on the same log, so it must be
//! deterministic. The active controller has already validated each change in `crate::decide`.

use super::{Broker, ConfigResource, MetadataImage, Partition, Topic, decode_uuid};
use crate::acls::AclsChanged;
use crate::change::{
    ChangeKind, ConfigsChanged, PartitionElected, PartitionReassigned, ReplicasCreated,
};
use crate::tokens::TokensChanged;
use crate::{BrokerId, EntityQuotas, MetadataFault, ScramChanged, features, quotas, usage};
use millrace_common::ports::Index;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The number of earlier metadata replicas that are remembered for each broker.
const MAX_REPLACED_REPLICAS: usize = 4;

impl MetadataImage {
    /// Fails if this release does not support a level. The broker then stops here, before it
    /// reaches any record of that level.
    pub(super) fn change_features(
        &mut self,
        levels: &BTreeMap<String, i32>,
    ) -> Result<(), MetadataFault> {
        features::check_release(levels).map_err(MetadataFault)?;
        for (feature, level) in levels {
            let level = i16::try_from(*level).map_err(|_| {
                MetadataFault(format!(
                    "level {level} of feature {feature} is out of range"
                ))
            })?;
            self.features.insert(feature.clone(), level);
        }
        Ok(())
    }

    /// Applies one record like [`MetadataImage::apply`], but leaves `owners` unchanged.
    pub(crate) fn apply_record(
        &mut self,
        index: Index,
        kind: &ChangeKind,
        tenant: Option<&str>,
    ) -> Result<(), MetadataFault> {
        match kind {
            ChangeKind::BrokerRegistered(record) => {
                let broker = Arc::new(Broker::from_record(record)?);
                let before = self.brokers.insert(record.id, broker);
                if let Some(before) = before
                    && before.metadata_replica != record.metadata_replica
                {
                    self.note_replaced(&before);
                }
            }
            ChangeKind::DemotionsChanged(record) if record.is_demoted => {
                self.demoted_brokers.extend(&record.brokers);
            }
            ChangeKind::DemotionsChanged(record) => {
                self.demoted_brokers
                    .retain(|id| !record.brokers.contains(id));
            }
            ChangeKind::VotingExclusionChanged(record) => {
                if record.is_excluded {
                    self.excluded_from_voting.insert(record.broker);
                } else {
                    self.excluded_from_voting.remove(&record.broker);
                }
            }
            ChangeKind::TopicCreated(record) => {
                if let Some(remote) = &record.remote {
                    self.forget_remote_deletion(&remote.directory);
                }
                self.insert(index, Topic::from_record(record)?);
            }
            ChangeKind::TopicDeleted(record) => self.delete_topic(index, record, tenant)?,
            ChangeKind::TopicUndeleted(record) => self.undelete_topic(index, record)?,
            ChangeKind::KeptTopicsMeasured(record) => self.measure_kept_topics(index, record)?,
            ChangeKind::KeptTopicsRemoved(record) => self.remove_kept_topics(index, record)?,
            ChangeKind::PartitionsAdded(record) => {
                let added = record
                    .partitions
                    .iter()
                    .map(Partition::from_record)
                    .collect::<Result<Vec<_>, _>>()?;
                self.change_topic(index, &decode_uuid(&record.id)?, |topic| {
                    topic.partitions.extend(added);
                    topic.is_pinned |= record.is_manual;
                })
            }
            ChangeKind::TopicPinChanged(record) => {
                self.change_topic(index, &decode_uuid(&record.id)?, |topic| {
                    topic.is_pinned = record.is_pinned
                });
            }
            ChangeKind::PromotionChanged(record) => self.promotions.apply(record)?,
            ChangeKind::ConfigsChanged(record) => self.change_configs(index, record)?,
            ChangeKind::ProducerIdsAllocated(record) => self.next_producer_id = record.next,
            ChangeKind::ReplicasCreated(record) => self.mark_created(index, record)?,
            ChangeKind::ReplicasReplaced(record) => self.replace(index, record)?,
            ChangeKind::PartitionReassigned(record) => self.reassign(index, record)?,
            ChangeKind::UncleanLeaderElected(record) => self.elect(index, record)?,
            ChangeKind::BrokerStatesChanged(record) => {
                self.change_broker_states(&record.brokers)?
            }
            ChangeKind::QuotasChanged(record) => self.change_quotas(&record.entities)?,
            ChangeKind::AclsChanged(record) => self.change_acls(record)?,
            ChangeKind::RemoteChanged(record) => self.change_remote(index, record)?,
            ChangeKind::ScramChanged(record) => self.change_scram(record),
            ChangeKind::TokensChanged(record) => self.change_tokens(record),
            ChangeKind::FeaturesChanged(record) => self.change_features(&record.levels)?,
            ChangeKind::BrokerUnregistered(record) => {
                if let Some(removed) = self.brokers.remove(&record.id) {
                    self.replaced_replicas.remove(&record.id);
                    if record.is_decommissioned {
                        self.fenced_replicas.insert(removed.metadata_replica);
                        self.remove_configs(&ConfigResource::Broker(record.id));
                    }
                }
                self.broker_states.remove(&record.id);
                self.excluded_from_voting.remove(&record.id);
                self.demoted_brokers.remove(&record.id);
            }
        }

        self.version = index;
        Ok(())
    }

    fn note_replaced(&mut self, before: &Broker) {
        let replaced = &mut self
            .replaced_replicas
            .entry(before.id)
            .or_default()
            .replicas;
        replaced.push(before.metadata_replica.0);
        if replaced.len() > MAX_REPLACED_REPLICAS {
            replaced.remove(0);
        }
    }

    #[cfg(any(test, feature = "test-util"))]
    pub fn with(topic: Topic) -> MetadataImage {
        let mut image = MetadataImage::default();
        image.insert(Index::ZERO, topic);
        image
    }

    /// Modifies every partition without a log entry. Only offline recovery may do this.
    pub fn amend_partitions(&mut self, mut change: impl FnMut(&mut Partition)) {
        for id in Vec::from_iter(self.topics.stored().map(|topic| topic.id)) {
            if let Some(topic) = self.topics.remove(self.version, &id, &mut self.usage) {
                let mut topic = Arc::unwrap_or_clone(topic);
                (0..topic.partitions.len()).for_each(|at| change(&mut topic.partitions[at]));
                self.insert(self.version, topic);
            }
        }
    }

    pub(super) fn insert(&mut self, index: Index, topic: Topic) {
        // Group IDs increase with the partition index.
        if let Some(last) = topic.partitions.get(topic.partitions.len().wrapping_sub(1)) {
            self.next_group = self.next_group.max(last.group.0 + 1);
        }
        self.topics.insert(index, topic, &mut self.usage);
    }

    /// Does nothing if the topic has been removed in the meantime.
    pub(crate) fn change_topic(
        &mut self,
        index: Index,
        id: &Uuid,
        change: impl FnOnce(&mut Topic),
    ) {
        if let Some(mut topic) = self.stored_topic(id).map(|topic| Topic::clone(topic)) {
            change(&mut topic);
            self.insert(index, topic);
        }
    }

    fn mark_created(
        &mut self,
        index: Index,
        record: &ReplicasCreated,
    ) -> Result<(), MetadataFault> {
        self.each_replica(index, record, |partition, broker| {
            if !partition.created.contains(&broker) {
                partition.created.push(broker);
            }
        })
    }

    fn replace(&mut self, index: Index, record: &ReplicasCreated) -> Result<(), MetadataFault> {
        self.each_replica(index, record, |partition, broker| {
            let at = partition.replicas.iter().position(|id| *id == broker);
            if let Some(at) = at.filter(|_| partition.created.contains(&broker)) {
                partition.is_original = false;
                partition.last_peer += 1;
                partition.peers[at] = partition.last_peer;
                partition.created.retain(|id| *id != broker);
            }
        })
    }

    fn reassign(
        &mut self,
        index: Index,
        record: &PartitionReassigned,
    ) -> Result<(), MetadataFault> {
        let assignment = record.assignment.as_ref();
        let next = assignment.map(Partition::from_record).transpose()?;
        self.change_topic(index, &decode_uuid(&record.id)?, |topic| {
            let partition = topic.partitions.get_mut(record.partition as usize);
            if let (Some(partition), Some(mut next)) = (partition, next) {
                next.created.clone_from(&partition.created);
                next.created.retain(|broker| next.replicas.contains(broker));
                *partition = next;
            }
            topic.is_pinned |= record.is_manual;
        });
        Ok(())
    }

    fn elect(&mut self, index: Index, record: &PartitionElected) -> Result<(), MetadataFault> {
        let assignment = record.assignment.as_ref();
        let next = assignment.map(Partition::from_record).transpose()?;
        self.change_topic(index, &decode_uuid(&record.id)?, |topic| {
            let partition = topic.partitions.get_mut(record.partition as usize);
            if let (Some(partition), Some(next)) = (partition, next) {
                *partition = next;
            }
            if let Some(source) = &record.bucket {
                topic.restore_partition(record.partition, source);
            }
        });
        Ok(())
    }

    fn each_replica(
        &mut self,
        index: Index,
        record: &ReplicasCreated,
        change: impl Fn(&mut Partition, BrokerId),
    ) -> Result<(), MetadataFault> {
        for of in &record.topics {
            self.change_topic(index, &decode_uuid(&of.id)?, |topic| {
                for at in &of.partitions {
                    if let Some(partition) = topic.partitions.get_mut(*at as usize) {
                        change(partition, record.broker);
                    }
                }
            });
        }
        Ok(())
    }

    pub(super) fn change_configs(
        &mut self,
        index: Index,
        record: &ConfigsChanged,
    ) -> Result<(), MetadataFault> {
        let resource = ConfigResource::from_record(record.resource.as_ref())?;
        if let ConfigResource::Topic(id) = &resource {
            self.change_topic(index, id, |topic| record.apply_to(&mut topic.configs));
            return Ok(());
        }
        let mut configs = self.configs(&resource).cloned().unwrap_or_default();
        self.remove_configs(&resource);
        record.apply_to(&mut configs);
        if !configs.is_empty() {
            self.usage
                .resize(0, usage::resource_bytes(&resource, &configs));
            self.configs.insert_mut(resource, configs);
        }
        Ok(())
    }

    fn remove_configs(&mut self, resource: &ConfigResource) {
        if let Some(configs) = self.configs.get(resource) {
            self.usage
                .resize(usage::resource_bytes(resource, configs), 0);
            self.configs.remove_mut(resource);
        }
    }

    pub(super) fn change_quotas(&mut self, changed: &[EntityQuotas]) -> Result<(), MetadataFault> {
        let (before, after) = quotas::bytes_before_and_after(&self.quotas, changed);
        self.usage.resize(before, after);
        quotas::apply(&mut self.quotas, changed)
    }

    pub(super) fn change_acls(&mut self, change: &AclsChanged) -> Result<(), MetadataFault> {
        let (before, after) = change.bytes_before_and_after();
        self.usage.resize(before, after);
        self.acls.apply(change)
    }

    /// Returns the removal of the tokens that the users which `change` deletes own or have
    /// requested. It is not part of the record, which a user with many tokens could make too large.
    pub fn tokens_revoked_by(&self, change: &ScramChanged) -> TokensChanged {
        let mut revocation = TokensChanged::default();
        let users = self.scram.users_deleted_by(change);
        if users.is_empty() {
            return revocation;
        }

        let tokens = self.tokens.iter();
        revocation.removed = tokens
            .filter(|token| users.contains(&*token.owner) || users.contains(&*token.requester))
            .map(|token| token.id.clone())
            .collect();
        revocation
    }

    pub(super) fn change_scram(&mut self, change: &ScramChanged) {
        self.change_tokens(&self.tokens_revoked_by(change));

        let (before, after) = self.scram.bytes_before_and_after(change);
        self.usage.resize(before, after);
        self.scram.apply(change);
    }

    pub(super) fn change_tokens(&mut self, change: &TokensChanged) {
        let (before, after) = self.tokens.bytes_before_and_after(change);
        self.usage.resize(before, after);
        self.tokens.apply(change);
    }
}
