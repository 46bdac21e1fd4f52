//! `/restart-impact?brokers=1,2`: reports what would happen if the given brokers restarted
//! together. It changes nothing.

use super::{Admin, Readiness, probes};
use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use millrace_api::Broker;
use millrace_cluster::impact::{PartitionAssignment, RestartImpact};
use millrace_cluster::reconcile::HostedTopics;
use millrace_metadata::BrokerId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Maximum wait for this broker to catch up with the active controller's metadata.
const METADATA_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

pub async fn handle(State(admin): State<Arc<Admin>>, RawQuery(query): RawQuery) -> Response {
    let requested = match parse_brokers(&query.unwrap_or_default()) {
        Ok(requested) => requested,
        Err(reason) => return (StatusCode::BAD_REQUEST, reason).into_response(),
    };
    let (Readiness::Serving, Some(broker)) = (admin.readiness(), admin.broker()) else {
        return probes::readyz(State(admin)).await.into_response();
    };
    let Ok(permit) = admin.impact_checks.clone().acquire_owned().await else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    // The check visits every partition, which would delay probes on this thread.
    let check = admin.runtime.spawn(async move {
        let _permit = permit;
        impact(broker, requested).await
    });
    let impact = check.await.ok().flatten();
    match impact.and_then(|impact| serde_json::to_string(&impact).ok()) {
        Some(json) => ([(header::CONTENT_TYPE, "application/json")], json + "\n").into_response(),
        None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// Parses the broker IDs from the query, removing duplicates and keeping their order.
fn parse_brokers(query: &str) -> Result<Vec<BrokerId>, String> {
    let mut values = query
        .split('&')
        .filter_map(|pair| pair.strip_prefix("brokers="));
    let listed = values.next().unwrap_or_default();
    // Many HTTP clients percent-encode commas.
    let listed = listed.replace("%2C", ",").replace("%2c", ",");
    let mut ids = Vec::new();
    for id in listed.split(',') {
        match id.parse() {
            Ok(id) if ids.contains(&id) => {}
            Ok(id) => ids.push(id),
            Err(_) => {
                return Err(format!(
                    "{id:?} is not a broker ID; use /restart-impact?brokers=1,2\n"
                ));
            }
        }
    }
    Ok(ids)
}

/// Computes the impact. Returns `None` if the computation was canceled.
async fn impact(broker: Arc<Broker>, requested: Vec<BrokerId>) -> Option<RestartImpact> {
    let restarting: BTreeSet<BrokerId> = requested.iter().copied().collect();
    let situation = broker
        .replicas
        .cluster()
        .impact()
        .collect_reports(&restarting)
        .await;
    let members = || broker.metadata.image().brokers.keys().copied().collect();
    let Some(version) = situation.version() else {
        let reason = "no active controller, or it is unreachable";
        return Some(situation.unknown(&requested, &members(), reason));
    };
    let hosting = broker.replicas.as_of(version);
    let Ok(hosting) = tokio::time::timeout(METADATA_CATCH_UP_TIMEOUT, hosting).await else {
        let reason = "this broker's metadata is out of date; query another broker";
        return Some(situation.unknown(&requested, &members(), reason));
    };
    let members = members();
    // Use a blocking thread, since there may be many partitions.
    let work = tokio::task::spawn_blocking(move || {
        situation.impact(
            &requested,
            &members,
            &affected_partitions(&hosting, &restarting),
        )
    });
    work.await.ok()
}

fn affected_partitions<'a>(
    hosting: &'a HostedTopics,
    restarting: &BTreeSet<BrokerId>,
) -> Vec<PartitionAssignment<'a>> {
    let mut affected = Vec::new();
    for topic in hosting.topics.values() {
        for (index, partition) in (0..).zip(&topic.topic.partitions) {
            if partition.replicas.iter().any(|id| restarting.contains(id)) {
                affected.push(PartitionAssignment {
                    topic: &topic.topic.name,
                    partition: index,
                    group: partition.group,
                    brokers: &partition.replicas,
                    replicas: partition.target_members().count(),
                    min_in_sync: topic.config.min_insync_replicas as usize,
                });
            }
        }
    }
    // Sort so that a truncated list always names the same partitions.
    affected.sort_unstable_by_key(|entry| (entry.topic, entry.partition));
    affected
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_ids_are_parsed_from_query() {
        assert_eq!(parse_brokers("brokers=2"), Ok(vec![2]));
        assert_eq!(parse_brokers("pretty&brokers=2,1,2"), Ok(vec![2, 1]));
        assert_eq!(parse_brokers("brokers=10%2C11%2c12"), Ok(vec![10, 11, 12]));
        for invalid in [
            "",
            "brokers",
            "brokers=",
            "brokers=1,",
            "brokers=one",
            "broker=1",
        ] {
            let reason = parse_brokers(invalid).expect_err(invalid);
            assert!(
                reason.ends_with("use /restart-impact?brokers=1,2\n"),
                "{reason}"
            );
        }
    }
}
