//! Writes the administrative changes of requests to the audit log.

use super::RequestContext;
use super::api_error::ApiError;
use millrace_metadata::acls::{Acl, ResourceType};
use millrace_metadata::{
    ConfigResource, MetadataCommand, MetadataImage, MetadataOutput, ScramRecord,
};
use millrace_sasl::scram::ScramMechanism;
use millrace_security::CLUSTER_NAME;
use millrace_wire::ErrorCode;
use millrace_wire::messages::Uuid;
use tokio::time::Instant;

/// A resource and a description of its change.
type AuditEntry = (ResourceType, String, String);

impl RequestContext {
    pub(super) fn audit(
        &self,
        kind: ResourceType,
        name: &str,
        change: &str,
        error: Option<ErrorCode>,
    ) {
        let principal = self.caller.access.principal();
        self.caller
            .audit
            .change(principal, self.api, (kind, name), change, error);
    }

    pub(super) fn audit_cluster(&self, change: &str, error: Option<ErrorCode>) {
        self.audit(ResourceType::Cluster, CLUSTER_NAME, change, error);
    }

    /// Changes the metadata on behalf of the caller, and audits the change.
    pub(super) async fn change_metadata(
        &self,
        command: MetadataCommand,
        deadline: Instant,
    ) -> Result<MetadataOutput, ApiError> {
        let mut entries = describe(&command, &self.broker.metadata.image());
        let result = self.broker.change_metadata(command, deadline).await;
        if let Ok(MetadataOutput::DeletedAcls(matches)) = &result {
            entries = matches
                .iter()
                .flatten()
                .map(|acl| acl_entry("delete", acl))
                .collect();
        }
        let error = result.as_ref().err().map(|error| error.code);
        for (kind, name, change) in entries {
            self.audit(kind, &name, &change, error);
        }
        result
    }
}

fn describe(command: &MetadataCommand, image: &MetadataImage) -> Vec<AuditEntry> {
    let cluster = |change| (ResourceType::Cluster, CLUSTER_NAME.to_owned(), change);
    let topic = |id: &Uuid, change| {
        (
            ResourceType::Topic,
            image.topic_name(id).unwrap_or_default().to_owned(),
            change,
        )
    };
    let entry = match command {
        MetadataCommand::CreateTopic(new) => {
            let change = format!(
                "create with {} partitions and configs {:?}",
                new.partitions, new.configs
            );
            (ResourceType::Topic, new.name.clone(), change)
        }
        MetadataCommand::DeleteTopic(id) => topic(id, "delete".to_owned()),
        MetadataCommand::AddPartitions { id, total, .. } => {
            topic(id, format!("grow to {total} partitions"))
        }
        MetadataCommand::Reassign {
            id,
            partition,
            replicas,
        } => topic(
            id,
            match replicas {
                Some(replicas) => format!("reassign partition {partition} to brokers {replicas:?}"),
                None => format!("cancel the reassignment of partition {partition}"),
            },
        ),
        // No setting that holds a secret can be changed at runtime.
        MetadataCommand::ChangeConfigs { resource, changes } => {
            let changes = changes.iter().map(|(name, value)| match value {
                Some(value) => format!("set {name}={value}"),
                None => format!("unset {name}"),
            });
            let changes = changes.collect::<Vec<_>>().join(", ");
            match resource {
                ConfigResource::Topic(id) => topic(id, changes),
                ConfigResource::Group(group) => (ResourceType::Group, group.clone(), changes),
                other => cluster(format!("{other:?}: {changes}")),
            }
        }
        MetadataCommand::ChangeQuotas(alterations) => {
            let entries = alterations.iter();
            return entries
                .map(|it| cluster(format!("set quotas {:?} for {:?}", it.changes, it.entity)))
                .collect();
        }
        MetadataCommand::CreateAcls(acls) => {
            return acls.iter().map(|acl| acl_entry("create", acl)).collect();
        }
        MetadataCommand::DeleteAcls(filters) => {
            cluster(format!("delete the ACLs that match {filters:?}"))
        }
        MetadataCommand::ChangeScram(changed) => {
            let upserted = changed
                .upserted
                .iter()
                .map(|record| scram_entry("set", record));
            return upserted
                .chain(
                    changed
                        .deleted
                        .iter()
                        .map(|record| scram_entry("delete", record)),
                )
                .collect();
        }
        MetadataCommand::UpdateFeatures { updates, .. } => {
            let entries = updates.iter();
            return entries
                .map(|it| cluster(format!("set feature {} to level {}", it.feature, it.level)))
                .collect();
        }
        MetadataCommand::SetBrokerStates { brokers, state } => {
            cluster(format!("set brokers {brokers:?} to {state:?}"))
        }
        MetadataCommand::SetTopicPin { id, is_pinned } => {
            topic(id, format!("set pinned={is_pinned}"))
        }
        MetadataCommand::UnregisterBroker(id) => cluster(format!("unregister broker {id}")),
        MetadataCommand::RegisterBroker(broker) => {
            cluster(format!("move broker {} to {:?}", broker.id, broker.peer))
        }
        other => cluster(format!("{other:?}")),
    };
    vec![entry]
}

fn acl_entry(verb: &str, acl: &Acl) -> AuditEntry {
    (
        acl.resource_type,
        acl.name.clone(),
        format!("{verb} ACL: {acl}"),
    )
}

fn scram_entry(verb: &str, record: &ScramRecord) -> AuditEntry {
    let mechanism =
        ScramMechanism::from_code(record.mechanism as i8).map_or("SCRAM", |it| it.name());
    (
        ResourceType::User,
        record.user.clone(),
        format!("{verb} the {mechanism} credential"),
    )
}
