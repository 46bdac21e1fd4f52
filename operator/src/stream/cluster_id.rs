//! Keeps a job away from a Kafka cluster that has replaced its own under the same name.
//!
//! The pods check the cluster's ID only when they start. A running job would reconnect to the new
//! brokers, and overwrite its checkpoint with their offsets.

use super::reconcile::StreamReconciler;
use crate::api::conditions::whole_seconds;
use crate::api::stream::{Phase, Stage};
use crate::api::{KafkaStream, KafkaStreamStatus};
use crate::dependent::{self, Dependent as _, Outcome};
use jiff::Timestamp;

impl StreamReconciler {
    /// Records the cluster's ID in a run that has none. If the cluster reports another ID, ends the
    /// run without a savepoint and returns the outcome to report.
    pub(super) async fn bind_to_cluster(
        &self,
        stream: &KafkaStream,
        status: &mut KafkaStreamStatus,
    ) -> Option<Outcome> {
        let run = status.run.as_mut()?;
        if !matches!(run.stage, Stage::Active | Stage::Stopping) {
            return None;
        }
        let reported = self.reported_cluster_id(stream)?;
        let recorded = run.kafka_cluster_id.get_or_insert_with(|| reported.clone());
        let outcome = compare_ids(stream, recorded, &reported).err()?;
        run.stage = Stage::Stopped;
        run.since = whole_seconds(Timestamp::now());
        status.phase = Phase::Stopping;
        let note = "the job stopped without a savepoint, because its Kafka cluster was replaced";
        self.warn(stream, "NoSavepoint", note).await;
        Some(outcome)
    }

    /// Checks that the cluster reports the ID on which the job can resume.
    pub(super) fn check_cluster_id(&self, stream: &KafkaStream) -> Result<(), Outcome> {
        let run = stream.run().filter(|run| run.is_resumable());
        let Some(recorded) = run.and_then(|run| run.kafka_cluster_id.as_deref()) else {
            return Ok(());
        };
        match self.reported_cluster_id(stream) {
            Some(reported) => compare_ids(stream, recorded, &reported),
            None => Err(Outcome::cluster_not_ready(&stream.cluster_key())),
        }
    }

    fn reported_cluster_id(&self, stream: &KafkaStream) -> Option<String> {
        let key = stream.cluster_key();
        let cluster = dependent::find_cluster(&self.context.clusters, &key);
        let cluster = dependent::parsed(cluster.as_deref(), &key).ok()?;
        cluster.cluster_id().map(str::to_owned)
    }
}

fn compare_ids(stream: &KafkaStream, recorded: &str, reported: &str) -> Result<(), Outcome> {
    if recorded == reported {
        return Ok(());
    }
    let message = format!(
        "the job's state belongs to the Kafka cluster with the ID {recorded}, but KafkaCluster {} \
         has the ID {reported}; restore the original cluster, or delete and recreate this \
         KafkaStream to start over",
        stream.cluster_key()
    );
    Err(Outcome::rejected("ClusterReplaced", message))
}
