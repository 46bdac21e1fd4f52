//! Removes what a deleted KafkaStream leaves behind, once its pods are gone.

use super::objects::{self, CLEANUP};
use super::reconcile::{Deployed, StreamReconciler};
use crate::api::KafkaStream;
use crate::clients::ClusterEndpoint;
use crate::cluster::Error;
use crate::dependent::{self, Dependent as _, Outcome};
use crate::workload::{Workload, WorkloadPod};
use jiff::{SignedDuration, Timestamp};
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
        if let Err(outcome) = self.abort_transactions(stream).await {
            return Ok(Some(outcome));
        }
        let own = || pods.iter().filter(|pod| pod.component == CLEANUP);
        if own().any(|pod| pod.has_succeeded) {
            return Ok(None);
        }
        let mut manifests = vec![objects::service_account(workload, settings)];
        manifests.extend(objects::of_task(workload, settings, CLEANUP));
        let deleted_at = stream.metadata.deletion_timestamp.as_ref().map(|at| at.0);
        let deadline = deleted_at.unwrap_or_default().max(run.since.0) + CLEANUP_TIMEOUT;
        let problem = match self
            .context
            .sync(workload, &objects::KINDS, &manifests)
            .await
        {
            Ok(()) if Timestamp::now() < deadline => {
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
        let note = format!("cannot delete {}: {problem}", settings.state_directory());
        tracing::info!(stream = %workload.key, "{note}");
        self.warn(stream, "StateNotDeleted", &note).await;
        Ok(None)
    }

    /// The operator does this itself, because the job's user or its whole namespace may be gone.
    async fn abort_transactions(&self, stream: &KafkaStream) -> Result<(), Outcome> {
        let key = stream.cluster_key();
        let cluster = dependent::find_cluster(&self.context.clusters, &key);
        if !dependent::is_live(cluster.as_deref()) {
            return Ok(());
        }
        let cluster = dependent::parsed(cluster.as_deref(), &key)?;
        if self.check_grant(stream).is_err() {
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
