//! Describes changes for the audit log, without secrets.
//!
//! A committed change is described from its record, which says what really changed. A command is
//! described if it fails.

use crate::CLUSTER_NAME;
use millrace_metadata::acls::{Acl, ResourceType};
use millrace_metadata::change::ChangeKind;
use millrace_metadata::{
    BrokerState, ConfigResource, DelegationToken, MetadataCommand, MetadataImage, QuotaEntity,
    ScramChanged, TokenCommand,
};
use millrace_sasl::scram::ScramMechanism;
use millrace_wire::uuid::Uuid;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The subject of one audit line: a resource and a description of its change.
#[derive(Clone, Debug)]
pub struct AuditedChange {
    pub(crate) kind: ResourceType,
    pub(crate) name: String,
    pub(crate) description: String,
}

impl AuditedChange {
    pub fn new(kind: ResourceType, name: &str, description: impl Into<String>) -> AuditedChange {
        AuditedChange {
            kind,
            name: name.to_owned(),
            description: description.into(),
        }
    }

    pub fn cluster(description: impl Into<String>) -> AuditedChange {
        AuditedChange::new(ResourceType::Cluster, CLUSTER_NAME, description)
    }

    fn acl(verb: &str, acl: &Acl) -> AuditedChange {
        AuditedChange::new(acl.resource_type, &acl.name, format!("{verb} ACL: {acl}"))
    }

    pub fn of_command(command: &MetadataCommand, image: &MetadataImage) -> Vec<AuditedChange> {
        let mut list = ChangeList::new(image);
        list.command(command);
        list.changes
    }

    pub(crate) fn of_record(record: &ChangeKind, image: &MetadataImage) -> Vec<AuditedChange> {
        let mut list = ChangeList::new(image);
        list.record(record);
        list.changes
    }
}

/// Collects the lines for one command or record. Each setting and each ACL gets its own line, so
/// that a long one cannot hide the next from a log collector that truncates lines.
struct ChangeList<'a> {
    /// The metadata before the change.
    image: &'a MetadataImage,
    changes: Vec<AuditedChange>,
}

impl ChangeList<'_> {
    fn new(image: &MetadataImage) -> ChangeList<'_> {
        ChangeList {
            image,
            changes: Vec::new(),
        }
    }

    fn command(&mut self, command: &MetadataCommand) {
        use MetadataCommand::*;
        match command {
            CreateTopic(new) => self.creation(&new.name, new.partitions as usize, &new.configs),
            DeleteTopic(id) => self.topic(id, "delete"),
            SoftDeleteTopic(deletion) => self.topic(&deletion.id, "delete"),
            PurgeTopic { id, .. } => self.topic(id, "purge"),
            UndeleteTopic { id, name, .. } => self.topic(id, format!("undelete as {name}")),
            AddPartitions { id, total, .. } => {
                self.topic(id, format!("grow to {total} partitions"))
            }
            Reassign {
                id,
                partition,
                replicas,
            } => self.topic(
                id,
                match replicas {
                    Some(brokers) => {
                        format!("reassign partition {partition} to brokers {brokers:?}")
                    }
                    None => format!("cancel the reassignment of partition {partition}"),
                },
            ),
            SetTopicPin { id, is_pinned } => self.topic(id, format!("set pinned={is_pinned}")),
            // The change of each partition's mirror has its own line.
            SetPromotion { .. } | DiscardPartition { .. } => {}
            ChangeConfigs { resource, changes } => self.configs(resource, requested(changes)),
            ChangeQuotas(alterations) => {
                for alteration in alterations {
                    self.quotas(&alteration.entity, requested(&alteration.changes));
                }
            }
            CreateAcls(acls) => {
                let created = acls.iter().map(|acl| AuditedChange::acl("create", acl));
                self.changes.extend(created);
            }
            DeleteAcls(filters) => self.cluster(format!("delete the ACLs that match {filters:?}")),
            ChangeScram(changed) => self.credentials(changed),
            ChangeTokens(TokenCommand::Create(token)) => self.token_creation(token),
            ChangeTokens(TokenCommand::SetExpiry { id, expiry_ms, .. }) => {
                self.token_expiry(id, *expiry_ms);
            }
            ChangeTokens(TokenCommand::Revoke(id)) => self.token(id, "revoke"),
            UpdateFeatures { updates, .. } => {
                for update in updates {
                    self.feature(&update.feature, update.level.into());
                }
            }
            SetBrokerStates { brokers, state } => {
                self.cluster(format!("set brokers {brokers:?} to {state:?}"));
            }
            SetDemotions {
                brokers,
                is_demoted,
            } => {
                let action = if *is_demoted { "demote" } else { "promote" };
                self.cluster(format!("{action} brokers {brokers:?}"));
            }
            UnregisterBroker(id) => self.cluster(format!("unregister broker {id}")),
            other => self.cluster(format!("{other:?}")),
        }
    }

    /// A part that cannot be decoded is skipped, because applying it stops the broker.
    fn record(&mut self, record: &ChangeKind) {
        use ChangeKind::*;
        let uuid = |bytes| Uuid::from_slice(bytes).unwrap_or_default();
        match record {
            TopicCreated(topic) => {
                self.creation(&topic.name, topic.partitions.len(), &topic.configs)
            }
            TopicDeleted(topic) if topic.is_purge => self.topic(&uuid(&topic.id), "purge"),
            TopicDeleted(topic) => self.topic(&uuid(&topic.id), "delete"),
            TopicUndeleted(topic) => {
                if let Some(replaced) = &topic.replaced {
                    self.topic(&uuid(&replaced.id), "delete");
                }
                self.topic(&uuid(&topic.id), format!("undelete as {}", topic.name));
            }
            PartitionsAdded(added) => {
                let id = uuid(&added.id);
                let topic = self.image.topic_by_id(&id);
                let total =
                    topic.map_or(0, |topic| topic.partitions.len()) + added.partitions.len();
                self.topic(&id, format!("grow to {total} partitions"));
            }
            PartitionReassigned(moved) => {
                let mut target = moved.assignment.clone().unwrap_or_default();
                target.replicas.retain(|id| !target.removing.contains(id));
                self.command(&MetadataCommand::Reassign {
                    id: uuid(&moved.id),
                    partition: moved.partition,
                    replicas: Some(target.replicas),
                });
            }
            TopicPinChanged(pin) => {
                self.topic(&uuid(&pin.id), format!("set pinned={}", pin.is_pinned))
            }
            PromotionChanged(_) => {}
            ConfigsChanged(configs) => {
                if let Ok(resource) = ConfigResource::from_record(configs.resource.as_ref()) {
                    self.configs(&resource, recorded(&configs.set, &configs.removed));
                }
            }
            QuotasChanged(changed) => {
                for quotas in &changed.entities {
                    if let Ok(entity) = QuotaEntity::from_record(quotas) {
                        self.quotas(&entity, recorded(&quotas.set, &quotas.removed));
                    }
                }
            }
            AclsChanged(changed) => {
                for (verb, records) in [("create", &changed.added), ("delete", &changed.removed)] {
                    for acl in records.iter().flat_map(|record| record.to_acl()) {
                        self.changes.push(AuditedChange::acl(verb, &acl));
                    }
                }
            }
            ScramChanged(changed) => {
                self.credentials(changed);
                self.record(&TokensChanged(self.image.tokens_revoked_by(changed)));
            }
            TokensChanged(changed) => {
                for token in &changed.upserted {
                    if self.image.tokens.get(&token.id).is_some() {
                        self.token_expiry(&token.id, token.expiry_ms);
                    } else {
                        self.token_creation(token);
                    }
                }
                for id in &changed.removed {
                    self.token(id, "revoke");
                }
            }
            FeaturesChanged(changed) => {
                for (feature, level) in &changed.levels {
                    self.feature(feature, *level);
                }
            }
            BrokerStatesChanged(changed) => {
                for broker in &changed.brokers {
                    self.command(&MetadataCommand::SetBrokerStates {
                        brokers: [broker.id].into(),
                        state: BrokerState::from_code(broker.state).unwrap_or_default(),
                    });
                }
            }
            DemotionsChanged(changed) => self.command(&MetadataCommand::SetDemotions {
                brokers: changed.brokers.iter().copied().collect(),
                is_demoted: changed.is_demoted,
            }),
            BrokerUnregistered(broker) => self.cluster(format!("unregister broker {}", broker.id)),
            BrokerRegistered(broker) => {
                self.cluster(format!("move broker {} to {:?}", broker.id, broker.peer));
            }
            other => self.cluster(format!("{other:?}")),
        }
    }

    fn push(&mut self, kind: ResourceType, name: &str, description: impl Into<String>) {
        self.changes
            .push(AuditedChange::new(kind, name, description));
    }

    fn cluster(&mut self, description: String) {
        self.changes.push(AuditedChange::cluster(description));
    }

    fn topic(&mut self, id: &Uuid, description: impl Into<String>) {
        let name = match self.image.stored_topic(id) {
            Some(topic) => topic.name.clone(),
            None => millrace_wire::uuid::to_text(*id),
        };
        self.push(ResourceType::Topic, &name, description);
    }

    fn creation(&mut self, name: &str, partitions: usize, configs: &BTreeMap<String, String>) {
        let creation = format!("create with {partitions} partitions");
        for description in [creation].into_iter().chain(recorded(configs, &[])) {
            self.push(ResourceType::Topic, name, description);
        }
    }

    /// The values are safe to log: no setting that holds a secret can be changed at runtime.
    fn configs(&mut self, resource: &ConfigResource, settings: impl Iterator<Item = String>) {
        for setting in settings {
            match resource {
                ConfigResource::Topic(id) => self.topic(id, setting),
                ConfigResource::Group(group) => self.push(ResourceType::Group, group, setting),
                other => self.cluster(format!("{other:?}: {setting}")),
            }
        }
    }

    fn quotas(&mut self, entity: &QuotaEntity, settings: impl Iterator<Item = String>) {
        let settings = Vec::from_iter(settings).join(", ");
        self.cluster(format!("{settings} for {entity:?}"));
    }

    fn feature(&mut self, name: &str, level: i32) {
        self.cluster(format!("set feature {name} to level {level}"));
    }

    fn token_creation(&mut self, token: &DelegationToken) {
        let description = format!(
            "create a token of User:{} with expiry_ms={} renewers={:?}",
            token.owner, token.expiry_ms, token.renewers
        );
        self.push(ResourceType::DelegationToken, &token.id, description);
    }

    fn token_expiry(&mut self, id: &str, expiry_ms: i64) {
        self.token(id, &format!("set expiry_ms={expiry_ms} for"));
    }

    fn token(&mut self, id: &str, action: &str) {
        let description = match self.image.tokens.get(id) {
            Some(token) => format!("{action} a token of User:{}", token.owner),
            None => format!("{action} an unknown token"),
        };
        self.push(ResourceType::DelegationToken, id, description);
    }

    fn credentials(&mut self, changed: &ScramChanged) {
        for (verb, records) in [("set", &changed.upserted), ("delete", &changed.deleted)] {
            for record in records {
                let mechanism = ScramMechanism::from_code(record.mechanism as i8)
                    .map_or("SCRAM", |mechanism| mechanism.name());
                let description = format!("{verb} the {mechanism} credential");
                self.push(ResourceType::User, &record.user, description);
            }
        }
    }
}

fn requested<V: Display>(changes: &BTreeMap<String, Option<V>>) -> impl Iterator<Item = String> {
    changes.iter().map(|(name, value)| match value {
        Some(value) => format!("set {name}={value}"),
        None => format!("unset {name}"),
    })
}

fn recorded<V: Display>(
    set: &BTreeMap<String, V>,
    removed: &[String],
) -> impl Iterator<Item = String> {
    let set = set
        .iter()
        .map(|(name, value)| format!("set {name}={value}"));
    set.chain(removed.iter().map(|name| format!("unset {name}")))
}
