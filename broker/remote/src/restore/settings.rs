//! Restores the metadata other than topics: ACLs, SCRAM users, quotas and dynamic configs. Whatever
//! this cluster already has is kept, so that its administrators keep their access.

use super::{RestoreReport, RestoreRequest};
use crate::RemoteStorage;
use crate::error::TaskError;
use millrace_metadata::acls::AclFilter;
use millrace_metadata::{
    ConfigResource, MetadataCommand, MetadataImage, QuotaAlteration, ScramChanged,
    first_producer_id_after,
};
use millrace_process::clock::now_ms;
use millrace_raft::RaftError;
use std::collections::BTreeMap;

/// This many ACLs, users or quotas stay well below the size limit of a command.
const ITEMS_PER_COMMAND: usize = 200;

impl RemoteStorage {
    /// Takes the ACLs and the users from `newest`, and the quotas and configs from `source`.
    pub(super) async fn restore_settings(
        &self,
        newest: &MetadataImage,
        source: &MetadataImage,
        request: &RestoreRequest,
        report: &mut RestoreReport,
    ) -> Result<(), TaskError> {
        let (required, optional) = commands(newest, source, &self.metadata.image(), report);
        if request.is_dry_run {
            return Ok(());
        }
        // Without an ACL that denies access, the wrong caller could read a restored topic.
        for command in required {
            self.metadata.submit(command).await?;
        }
        for command in optional {
            match self.metadata.submit(command).await {
                Ok(_) => {}
                Err(RaftError::Rejected(rejection)) => {
                    report.gaps.push(format!("quotas or configs: {rejection}"));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

/// Returns the commands that must succeed, and those whose rejection is only reported.
fn commands(
    newest: &MetadataImage,
    source: &MetadataImage,
    own: &MetadataImage,
    report: &mut RestoreReport,
) -> (Vec<MetadataCommand>, Vec<MetadataCommand>) {
    // The old cluster's producers may still be running, with IDs that are newer than the backup.
    let next_producer_id =
        first_producer_id_after(newest.next_producer_id, now_ms().unsigned_abs());
    let mut required = vec![MetadataCommand::SkipProducerIds(next_producer_id)];

    let acls = Vec::from_iter(newest.acls.matching(&AclFilter::default()));
    let chunks = acls.chunks(ITEMS_PER_COMMAND);
    required.extend(chunks.map(|acls| MetadataCommand::CreateAcls(acls.to_vec())));

    // A user with a new password must not also get the old one for another mechanism.
    let own_users = Vec::from_iter(own.scram.iter().map(|credential| &credential.user));
    let credentials = newest
        .scram
        .iter()
        .filter(|it| own_users.binary_search(&&it.user).is_err());
    let credentials = Vec::from_iter(credentials.cloned());
    let by_user = Vec::from_iter(credentials.chunk_by(|a, b| a.user == b.user));
    required.extend(by_user.chunks(ITEMS_PER_COMMAND).map(|users| {
        MetadataCommand::ChangeScram(ScramChanged {
            upserted: users.concat(),
            decoy_secret: newest.scram.decoy_secret().to_vec(),
            ..ScramChanged::default()
        })
    }));

    let quotas = source
        .quotas
        .iter()
        .filter(|(entity, _)| !own.quotas.contains_key(entity));
    let quotas = Vec::from_iter(quotas.map(|(entity, values)| QuotaAlteration {
        entity: entity.clone(),
        changes: as_changes(values),
    }));
    let chunks = quotas.chunks(ITEMS_PER_COMMAND);
    let mut optional = Vec::from_iter(chunks.map(|it| MetadataCommand::ChangeQuotas(it.to_vec())));

    let groups = source
        .group_configs()
        .map(|(name, _)| ConfigResource::Group(name.to_owned()));
    let metrics = source
        .client_metrics()
        .map(|(name, _)| ConfigResource::ClientMetrics(name.to_owned()));
    let mut resources = 0;
    for resource in groups.chain(metrics).chain([ConfigResource::AllBrokers]) {
        let mut changes = source
            .configs(&resource)
            .map(as_changes)
            .unwrap_or_default();
        let existing = own.configs(&resource);
        changes.retain(|name, _| !existing.is_some_and(|configs| configs.contains_key(name)));
        if !changes.is_empty() {
            resources += 1;
            optional.push(MetadataCommand::ChangeConfigs { resource, changes });
        }
    }
    report.restored.push(format!(
        "{} ACLs, {} SCRAM users, {} quotas, and {resources} sets of dynamic configs",
        acls.len(),
        by_user.len(),
        quotas.len()
    ));
    (required, optional)
}

fn as_changes<V: Clone>(values: &BTreeMap<String, V>) -> BTreeMap<String, Option<V>> {
    values
        .iter()
        .map(|(name, value)| (name.clone(), Some(value.clone())))
        .collect()
}
