//! The route `/api/health`, and helpers with which other handlers skip unreachable brokers.
//!
//! [`crate::outage`] checks the health before a page's handler runs. The helpers here apply the
//! result, so that no handler waits for an unreachable broker.

use crate::auth::Caller;
use crate::error::Result;
use crate::http::Routes;
use axum::Json;
use futures_util::{StreamExt as _, stream};
use millrace_client::TopicSelection;
use millrace_client::health::{BrokerStatus, Health, QuorumState};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

const CONCURRENT_BROKERS: usize = 64;

pub fn add_routes(routes: &mut Routes) {
    routes.get("/health", describe, "Check which brokers respond");
}

/// The cluster's health as the gateway sees it.
#[derive(Serialize, JsonSchema)]
pub struct ClusterHealth {
    /// One sentence for each part of an outage. It is empty if there is no outage.
    problems: Vec<String>,
    /// One sentence for each symptom of a broker that is up but sick, such as a slow disk.
    symptoms: Vec<String>,
    /// The state is unknown if no broker responds, or if the caller may not describe the cluster.
    #[schemars(extend("enum" = ["available", "lost", "unknown"]))]
    quorum: &'static str,
    unreachable_brokers: Vec<i32>,
    /// The broker that describes the cluster during an outage. Null if no broker is up.
    source_broker: Option<i32>,
    /// The time since a broker last responded. Null if none has responded since the login.
    age_ms: Option<i64>,
}

impl From<&Health> for ClusterHealth {
    fn from(health: &Health) -> ClusterHealth {
        let brokers = health.brokers.keys().copied();
        ClusterHealth {
            problems: health.problems(),
            symptoms: health
                .symptoms()
                .into_iter()
                .map(|(_, sentence)| sentence)
                .collect(),
            quorum: match health.quorum {
                QuorumState::Led(_) => "available",
                QuorumState::Lost => "lost",
                QuorumState::Unknown => "unknown",
            },
            unreachable_brokers: brokers.filter(|id| health.is_unreachable(*id)).collect(),
            source_broker: health.source().map(|broker| broker.id),
            age_ms: health
                .responded_at
                .map(|at| at.elapsed().as_millis() as i64),
        }
    }
}

async fn describe(caller: Caller) -> Result<Json<ClusterHealth>> {
    Ok(Json(ClusterHealth::from(&*caller.session.health().await)))
}

/// Returns the health to report after waiting for brokers, as an outage may have begun meanwhile.
/// A known outage is not checked again, because a broker that hangs would make the page overdue.
pub async fn health_after_wait(caller: &Caller) -> Arc<Health> {
    match caller.session.monitor.latest() {
        Some(health) if !health.problems().is_empty() => health,
        _ => caller.session.health().await,
    }
}

/// Sends a request to each broker that is up, and returns the results by broker.
pub async fn ask_brokers<F: Future>(
    caller: &Caller,
    health: &Health,
    request: impl Fn(i32) -> F,
) -> Result<Vec<(i32, F::Output)>> {
    let metadata = caller.kafka().refresh(TopicSelection::None, false).await?;
    let mut requests = Vec::new();
    for &id in metadata.brokers.keys() {
        if health
            .brokers
            .get(&id)
            .is_none_or(|(_, status)| *status == BrokerStatus::Up)
        {
            let response = request(id);
            requests.push(async move { (id, response.await) });
        }
    }
    Ok(stream::iter(requests)
        .buffered(CONCURRENT_BROKERS)
        .collect()
        .await)
}
