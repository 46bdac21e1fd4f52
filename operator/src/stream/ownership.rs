//! Handles KafkaStreams that name the same job, as two do while a resource is being renamed.
//!
//! **Invariants:** only one of them runs the job, and the job's state is deleted only with the last
//! one. The resources are read from the API server, because a watch could be behind.

use super::reconcile::StreamReconciler;
use crate::api::stream::Checkpoints;
use crate::api::{KafkaCluster, KafkaStream, grant};
use crate::cluster::Error;
use crate::dependent::ledger::Recorded;
use crate::dependent::owner::TAKEN;
use crate::dependent::{self, Dependent as _, Outcome};
use crate::object_key::ObjectKey;
use crate::scope::merged_list;
use crate::workload::Workload;
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use kube::core::DeserializeGuard;

impl Recorded for KafkaStream {
    const IS_BOUND_TO_OBJECT: bool = true;

    fn owned_ids(&self) -> Vec<String> {
        Vec::from_iter(has_run(self).then(|| self.job_name()))
    }

    fn is_granted(&self, cluster: &KafkaCluster) -> bool {
        let namespace = self.namespace().unwrap_or_default();
        grant::access(&cluster.spec.topic_grants(), &namespace, &self.job_name()).is_ok()
    }
}

impl StreamReconciler {
    /// Records the job of the run in the status, before any pod starts. A tenant may have written
    /// that run, so it must pass the same checks as a new job. Returns the obstacle if it does not.
    pub(super) async fn confirm_run(
        &self,
        stream: &KafkaStream,
        workload: &Workload,
    ) -> Result<Option<Outcome>, Error> {
        let key = stream.cluster_key();
        let name = stream.job_name();
        let cluster = dependent::find_cluster(&self.context.clusters, &key);
        let Ok(cluster) = dependent::parsed(cluster.as_deref(), &key) else {
            return Ok(None);
        };
        let owners = self.ledger.read_for(Some(cluster), stream).await?;
        if !has_run(stream) {
            return Ok(None);
        }
        if !owners.confirms(stream, &name) {
            if let Err(denial) = self.check_grant(stream) {
                return Ok(Some(denial));
            }
            if let Some(conflict) = self.find_owner(stream).await? {
                return Ok(Some(conflict));
            }
            if let Some(Err(orphan)) = self.find_orphaned_run(stream, workload).await? {
                return Ok(Some(orphan));
            }
        }
        Ok(self.ledger.record(cluster, stream, &name).await?)
    }

    /// Removes the ledger entry of a resource that has lost its finalizer. It names the resource's
    /// UID, so no later resource could use it.
    pub(super) async fn release_ownership(&self, stream: &KafkaStream) {
        let cluster = dependent::find_cluster(&self.context.clusters, &stream.cluster_key());
        let Some(Ok(cluster)) = cluster.as_ref().map(|cluster| &cluster.0) else {
            return;
        };
        if let Err(error) = self
            .ledger
            .release(cluster, stream, &stream.job_name())
            .await
        {
            tracing::debug!(%error, "cannot store the removal of a ledger entry");
        }
    }

    /// Returns the other KafkaStreams with the same job name, of any cluster.
    pub(super) async fn with_same_job_name(
        &self,
        stream: &KafkaStream,
    ) -> Result<Vec<KafkaStream>, Error> {
        let apis: Vec<Api<DeserializeGuard<KafkaStream>>> = self.context.runtime.scope.apis();
        Ok(merged_list(&apis, &ListParams::default())
            .await?
            .into_iter()
            .filter_map(|other| other.0.ok())
            .filter(|other| other.uid() != stream.uid() && other.job_name() == stream.job_name())
            .collect())
    }

    /// Returns the outcome to report if the job belongs to another resource. It belongs to the
    /// resource that has run it, or else to the oldest one that may use its name.
    pub(super) async fn find_conflict(
        &self,
        stream: &KafkaStream,
    ) -> Result<Option<Outcome>, Error> {
        if has_run(stream) {
            return Ok(None);
        }
        self.find_owner(stream).await
    }

    async fn find_owner(&self, stream: &KafkaStream) -> Result<Option<Outcome>, Error> {
        let others = self.with_same_job_name(stream).await?;
        let cluster = dependent::find_cluster(&self.context.clusters, &stream.cluster_key());
        let cluster = cluster.as_ref().and_then(|cluster| cluster.0.as_ref().ok());
        let owners = self.ledger.read_for(cluster, stream).await?;
        let order = |stream: &KafkaStream| (stream.creation_timestamp(), stream.uid());
        let owner = others.iter().find(|other| {
            // A resource of another namespace and cluster must not be able to block the job.
            let is_same_job = other.cluster_key() == stream.cluster_key()
                || (other.namespace() == stream.namespace() && shares_storage(other, stream));
            let is_first = order(other) < order(stream) && self.check_grant(other).is_ok();
            let is_trusted = other.namespace() == stream.namespace()
                || owners.confirms(*other, &other.job_name());
            is_same_job && ((has_run(other) && is_trusted) || is_first)
        });
        Ok(owner.map(|owner| {
            let name = stream.job_name();
            let key = ObjectKey::of(owner);
            if let Some(difference) = handover_obstacle(owner, stream) {
                let message = format!(
                    "the job {name} belongs to KafkaStream {key}, which has {difference}, so the \
                     job's state may be lost when that resource is deleted; make the two match \
                     first, or set another spec.jobName"
                );
                return Outcome::rejected(TAKEN, message);
            }
            if owner.metadata.deletion_timestamp.is_some() {
                let message = format!("waiting for KafkaStream {key} to stop the job {name}");
                return Outcome::waiting("TakingOver", message);
            }
            let message = format!(
                "the job {name} belongs to KafkaStream {key}; delete that resource to hand the job \
                 over, or set another spec.jobName"
            );
            Outcome::rejected(TAKEN, message)
        }))
    }
}

/// Returns the difference that can keep `successor` from using the state of `owner`. It names no
/// values, because the owner may belong to another tenant.
fn handover_obstacle(owner: &KafkaStream, successor: &KafkaStream) -> Option<&'static str> {
    let (old, new) = (&owner.spec.checkpoints, &successor.spec.checkpoints);
    let endpoint = |storage: &Checkpoints| storage.s3.as_ref().map(|s3| s3.endpoint.clone());
    if owner.cluster_key() != successor.cluster_key() {
        Some("another spec.clusterRef")
    } else if location(old) != location(new) {
        Some("another location in spec.checkpoints")
    } else if !shares_storage(owner, successor) {
        Some("its volume claim in another namespace")
    } else if endpoint(old) != endpoint(new) {
        Some("another spec.checkpoints.s3.endpoint")
    } else {
        None
    }
}

/// Returns whether the job's transactional IDs belong to the stream's namespace. An entry in
/// `allowedNamespaces` admits any job name, including that of a job outside Kubernetes, but gives
/// no right to transactional IDs. It therefore covers only names that start with the namespace.
pub fn owns_transactional_ids(stream: &KafkaStream, cluster: &KafkaCluster) -> bool {
    let namespace = stream.namespace().unwrap_or_default();
    let name = stream.job_name();
    stream.is_local()
        || grant::access(&cluster.spec.grants, &namespace, &name).is_ok()
        || (stream.is_granted(cluster) && name.starts_with(&format!("{namespace}.")))
}

pub fn has_run(stream: &KafkaStream) -> bool {
    stream.run().is_some()
}

/// Returns whether two resources name the same volume claim or S3 path.
pub fn shares_storage(first: &KafkaStream, second: &KafkaStream) -> bool {
    location(&first.spec.checkpoints) == location(&second.spec.checkpoints)
        && (first.spec.checkpoints.s3.is_some() || first.namespace() == second.namespace())
}

/// Returns the S3 path or the claim's name. It omits the endpoint, because one server can have
/// several URLs.
pub fn location(checkpoints: &Checkpoints) -> &str {
    match &checkpoints.s3 {
        Some(s3) => s3.path.trim_end_matches('/'),
        None => checkpoints.claim_name.as_deref().unwrap_or_default(),
    }
}
