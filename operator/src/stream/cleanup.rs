//! Removes what a deleted KafkaStream leaves behind, once its pods are gone.

use super::objects::{self, CLEANUP};
use super::ownership::{has_run, owns_transactional_ids, shares_storage};
use super::reconcile::{Deployed, StreamReconciler};
use crate::api::KafkaStream;
use crate::clients::ClusterEndpoint;
use crate::cluster::Error;
use crate::dependent::{self, Dependent as _, Outcome, teardown};
use crate::events::EventInfo;
use crate::object_key::ObjectKey;
use crate::workload::{Workload, WorkloadPod};
use jiff::{SignedDuration, Timestamp};
use kube::{Resource as _, ResourceExt as _};
use millrace_client::Client;
use millrace_client::admin::TransactionFilter;

/// Unreachable storage delays a deletion by at most this long.
const CLEANUP_TIMEOUT: SignedDuration = SignedDuration::from_mins(3);

impl StreamReconciler {
    /// Returns what the deletion is waiting for.
    pub(super) async fn clean_up(
        &self,
        stream: &KafkaStream,
        workload: &Workload,
        deployed: Deployed<'_>,
        pods: &[WorkloadPod],
    ) -> Result<Option<Outcome>, Error> {
        let Some((run, settings)) = deployed else {
            return Ok(None);
        };

        // A terminating namespace accepts no cleanup pod, so the checkpoint stays. A restored job
        // must be able to commit that checkpoint's transactions.
        if teardown::is_terminating(self.context.client(), &workload.key.namespace).await? {
            tracing::info!(stream = %workload.key, "kept the state of a deleted namespace's job");
            return Ok(None);
        }

        let mut remaining = self.with_same_job_name(stream).await?;
        remaining.retain(|other| {
            other.metadata.deletion_timestamp.is_none() && self.may_inherit(other, stream)
        });
        let own = || pods.iter().filter(|pod| pod.component == CLEANUP);
        // A cleanup that has begun must finish, because no job can resume from partial state.
        let successor = remaining
            .iter()
            .find(|other| own().next().is_none() && shares_storage(stream, other));
        // A job that resumes from a checkpoint commits that checkpoint's transactions.
        let keeps_transactions = remaining.iter().any(|other| {
            other.cluster_key() == stream.cluster_key() && (successor.is_some() || has_run(other))
        });

        // The transactions also stay open if the cluster is deleted, because a job that is restored
        // together with its cluster commits them.
        let context = &self.context;
        let key = stream.cluster_key();
        let cluster =
            teardown::surviving_cluster(context.client(), &context.clusters, &key).await?;
        if cluster.is_some()
            && !keeps_transactions
            && let Err(outcome) = self.abort_transactions(stream).await
        {
            return Ok(Some(outcome));
        }

        if let Some(successor) = successor {
            let directory = settings.state_directory();
            let successor = ObjectKey::of(successor);
            let note = format!("kept {directory} for KafkaStream {successor}");
            tracing::info!(stream = %workload.key, "{note}");
            let event = EventInfo {
                is_warning: false,
                reason: "StateKept".to_owned(),
                note,
            };
            let events = &context.runtime.reporter.events;
            events.publish(&stream.object_ref(&()), &event).await;
            return Ok(None);
        }

        if own().any(|pod| pod.has_succeeded) {
            return Ok(None);
        }

        // Delete the job's state in a cleanup pod.
        let mut manifests = vec![objects::service_account(workload, settings)];
        manifests.extend(objects::of_task(workload, settings, CLEANUP));
        let deleted_at = stream.metadata.deletion_timestamp.as_ref().map(|at| at.0);
        let started_at = deleted_at.unwrap_or_default().max(run.since.0);
        let problem = match self
            .context
            .sync(workload, &objects::KINDS, &manifests)
            .await
        {
            Ok(()) if Timestamp::now().duration_since(started_at) < CLEANUP_TIMEOUT => {
                return Ok(Some(Outcome::waiting(
                    "Deleting",
                    "deleting the job's state",
                )));
            }
            Ok(()) => own()
                .find_map(|pod| pod.problem.clone())
                .unwrap_or_else(|| "timed out".to_owned()),
            Err(error @ Error::Api(_)) => return Err(error),
            Err(error) => error.to_string(),
        };

        // A failed cleanup does not block the deletion of the resource.
        let note = format!("cannot delete {}: {problem}", settings.state_directory());
        tracing::info!(stream = %workload.key, "{note}");
        self.warn(stream, "StateNotDeleted", &note).await;
        Ok(None)
    }

    /// Returns whether `other` may prevent the cleanup of `deleted`. The grant must come from the
    /// deleted stream's cluster, because any namespace can name a cluster of its own. If that
    /// cluster is missing or unreadable, its grants are unknown and the state is kept.
    fn may_inherit(&self, other: &KafkaStream, deleted: &KafkaStream) -> bool {
        let grant = self.check_grant_to(&other.namespace().unwrap_or_default(), deleted);
        other.namespace() == deleted.namespace()
            // On one cluster, only `deleted` owns the job, so another run is forged. A run on
            // another cluster cannot be checked, and protects the state but no transaction.
            || (other.cluster_key() != deleted.cluster_key()
                && has_run(other)
                && shares_storage(other, deleted))
            || !matches!(grant, Err(Outcome::Rejected { .. }))
    }

    /// The operator does this itself, because the job's user may be gone.
    async fn abort_transactions(&self, stream: &KafkaStream) -> Result<(), Outcome> {
        let key = stream.cluster_key();
        let cluster = dependent::find_cluster(&self.context.clusters, &key);
        let cluster = dependent::parsed(cluster.as_deref(), &key)?;
        if !owns_transactional_ids(stream, cluster) {
            return Ok(());
        }
        let endpoint =
            ClusterEndpoint::of(cluster).ok_or_else(|| Outcome::cluster_not_ready(&key))?;
        let prefix = format!("{}.sql.", stream.job_name());
        let aborted = self
            .context
            .runtime
            .clients
            .call(&endpoint, |client| abort(client, prefix));
        aborted.await.map_err(|error| {
            Outcome::waiting(
                "Deleting",
                format!("cannot abort the job's transactions: {error}"),
            )
        })
    }
}

async fn abort(client: Client, prefix: String) -> Result<(), millrace_client::Error> {
    let open = TransactionFilter {
        states: vec!["Ongoing".to_owned()],
        id_pattern: Some(format!("{}.*", regex::escape(&prefix))),
        ..TransactionFilter::default()
    };
    for listed in client.list_transactions(&open).await? {
        if listed.transactional_id.starts_with(&prefix) {
            client.fence_producer(&listed.transactional_id).await?;
            tracing::info!(
                transactional_id = listed.transactional_id,
                "aborted a deleted job's transaction"
            );
        }
    }
    Ok(())
}
