//! Converts the image to and from the snapshot of the metadata raft group. Derived state, such as
//! the usage totals, is not stored: loading rebuilds it with the code that applies changes.

use super::{Broker, MetadataImage, Topic};
use crate::acls::AclsChanged;
use crate::change::{ConfigsChanged, MetadataSnapshot};
use crate::{MetadataFault, ScramChanged, TokensChanged, quotas};
use millrace_common::ports::{Index, PeerId};
use std::sync::Arc;

impl MetadataImage {
    pub(crate) fn to_snapshot(&self) -> MetadataSnapshot {
        let configs = self
            .configs
            .iter()
            .map(|(resource, configs)| ConfigsChanged {
                resource: Some(resource.record()),
                set: configs.clone(),
                removed: Vec::new(),
            });
        MetadataSnapshot {
            format: MetadataSnapshot::FORMAT,
            brokers: self
                .brokers
                .values()
                .map(|broker| broker.record())
                .collect(),
            topics: self.topics.stored().map(|topic| topic.record()).collect(),
            configs: configs.collect(),
            next_producer_id: self.next_producer_id,
            next_group: self.next_group,
            version: self.version.0,
            quotas: quotas::records(&self.quotas),
            acls: self.acls.records(),
            scram: Some(self.scram.to_record()).filter(|record| *record != ScramChanged::default()),
            tokens: self.tokens.iter().cloned().collect(),
            promotions: self.promotions.records(),
            owners: self.owners.records(),
            features: self
                .features
                .iter()
                .map(|(feature, level)| (feature.clone(), i32::from(*level)))
                .collect(),
            fenced_replicas: self.fenced_replicas.iter().map(|peer| peer.0).collect(),
            excluded_from_voting: self.excluded_from_voting.iter().copied().collect(),
            replaced_replicas: self.replaced_replicas.clone(),
            demoted_brokers: self.demoted_brokers.iter().copied().collect(),
            broker_states: self.broker_states.values().cloned().collect(),
            last_rewind: self.was_rewound().then_some(self.last_rewind.into()),
            remote: (!self.remote.directory.is_empty()).then(|| (*self.remote).clone()),
        }
    }

    pub(crate) fn from_snapshot(
        snapshot: &MetadataSnapshot,
    ) -> Result<MetadataImage, MetadataFault> {
        let mut image = MetadataImage::default();
        // Check the levels first, because they explain why the rest may be unreadable.
        image.change_features(&snapshot.features)?;
        if snapshot.format != MetadataSnapshot::FORMAT {
            return Err(MetadataFault(format!(
                "the metadata snapshot has format {}, but this release only reads format {}",
                snapshot.format,
                MetadataSnapshot::FORMAT
            )));
        }

        for record in &snapshot.brokers {
            image
                .brokers
                .insert(record.id, Arc::new(Broker::from_record(record)?));
        }
        let version = Index(snapshot.version);
        for record in &snapshot.topics {
            image.insert(version, Topic::from_record(record)?);
        }
        for record in &snapshot.configs {
            image.change_configs(version, record)?;
        }

        image.next_producer_id = snapshot.next_producer_id;
        image.next_group = image.next_group.max(snapshot.next_group);
        image.version = version;
        image.last_rewind = snapshot.last_rewind.unwrap_or_default().into();
        image.remote = Arc::new(snapshot.remote.clone().unwrap_or_default());
        image.topics.restart_journal(version);

        image.change_broker_states(&snapshot.broker_states)?;
        image.change_quotas(&snapshot.quotas)?;
        image.change_acls(&AclsChanged {
            added: snapshot.acls.clone(),
            removed: Vec::new(),
        })?;
        if let Some(record) = &snapshot.scram {
            image.change_scram(record);
        }
        image.change_tokens(&TokensChanged {
            upserted: snapshot.tokens.clone(),
            removed: Vec::new(),
        });
        for record in &snapshot.promotions {
            image.promotions.apply(record)?;
        }
        let fenced_replicas = snapshot.fenced_replicas.iter().copied().map(PeerId);
        image.fenced_replicas.extend(fenced_replicas);
        image
            .excluded_from_voting
            .extend(&snapshot.excluded_from_voting);
        image.demoted_brokers.extend(&snapshot.demoted_brokers);
        image.replaced_replicas = snapshot.replaced_replicas.clone();
        image.restore_owners(&snapshot.owners)?;
        Ok(image)
    }
}
