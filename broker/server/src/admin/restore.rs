//! `POST /restore` on the control port, which serves `millrace restore`.

use super::Admin;
use super::control::audited;
use super::request_file::{Endpoint, Outcome};
use axum::extract::State;
use axum::http::StatusCode;
use millrace_api::Broker;
use millrace_remote::restore::RestoreRequest;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// Creating the topics takes a few requests to the store for each partition.
pub const ENDPOINT: Endpoint = Endpoint {
    name: "restore",
    timeout: Duration::from_secs(6 * 60 * 60),
};

#[derive(Debug, Serialize, Deserialize)]
pub enum RestoreCommand {
    /// The response is a [`millrace_remote::restore::RestoreReport`].
    Start(RestoreRequest),
    /// The response is the [`RestoreProgress`] of these topics.
    Progress(Vec<String>),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreProgress {
    pub remaining_partitions: usize,
    /// What is wrong with tiered storage on the brokers, if anything.
    pub problems: Vec<String>,
}

pub(super) async fn handle(State(admin): State<Arc<Admin>>, id: String) -> (StatusCode, String) {
    ENDPOINT.handle(&admin, id, execute).await
}

async fn execute(broker: Arc<Broker>, command: RestoreCommand) -> Outcome {
    let storage = broker.remote_storage.as_ref().ok_or(
        "this broker has no tiered storage; set remote.log.storage.system.enable=true and \
         millrace.remote.storage.url",
    )?;
    match command {
        RestoreCommand::Start(request) => {
            // The URL is left out, because it has not been checked for credentials yet.
            let logged = RestoreRequest {
                url: None,
                ..request.clone()
            };
            let change = format!("restore from the bucket: {logged:?}");
            let report = audited("/restore", change, storage.restore(request)).await?;
            Ok(serde_json::to_string(&report)?)
        }
        RestoreCommand::Progress(topics) => {
            let image = broker.metadata.image();
            let mut remaining_partitions = 0;
            for name in &topics {
                let topic = image
                    .topic(name)
                    .ok_or(format!("topic {name} was deleted"))?;
                remaining_partitions += topic.restore().map_or(0, |it| it.pending.len());
            }
            let impact = broker.replicas.cluster().impact();
            let report = impact.reports_since(tokio::time::Instant::now()).await;
            let problems = report
                .remote_storage_health(&image)
                .problems
                .into_iter()
                .map(|it| format!("broker {}: {}", it.broker, it.reason));
            Ok(serde_json::to_string(&RestoreProgress {
                remaining_partitions,
                problems: problems.collect(),
            })?)
        }
    }
}
