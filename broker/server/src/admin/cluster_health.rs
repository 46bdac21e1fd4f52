//! `/cluster-health`: lists the partitions that are offline, rebuilding or under-replicated.
//! With `?hosts=1,4;2;3` or `?zones=1,4;2;3`, it also reports the effect of losing one such group.

use super::Admin;
use super::cluster_check::{self, METADATA_CATCH_UP_TIMEOUT, STALE_METADATA};
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use millrace_api::Broker;
use millrace_cluster::impact::{ClusterHealth, ClusterReport, ReplicaPlacement};
use millrace_cluster::reconcile::HostedTopics;
use millrace_metadata::BrokerId;
use std::num::ParseIntError;
use std::sync::Arc;

/// Groups of nodes that fail together.
type Domains = Vec<Vec<BrokerId>>;

pub async fn handle(State(admin): State<Arc<Admin>>, RawQuery(query): RawQuery) -> Response {
    let query = query.unwrap_or_default();
    let parsed = ["hosts=", "zones="].map(|prefix| parse_domains(&query, prefix));
    let [Ok(hosts), Ok(zones)] = parsed else {
        let reason = "hosts and zones must list broker IDs; use /cluster-health?zones=1,4;2;3\n";
        return (StatusCode::BAD_REQUEST, reason).into_response();
    };
    cluster_check::respond(admin, |broker, report| health(broker, report, hosts, zones)).await
}

fn parse_domains(query: &str, prefix: &str) -> Result<Option<Domains>, ParseIntError> {
    let Some(listed) = query.split('&').find_map(|pair| pair.strip_prefix(prefix)) else {
        return Ok(None);
    };
    // Many HTTP clients percent-encode the separators.
    let listed = listed
        .to_uppercase()
        .replace("%2C", ",")
        .replace("%3B", ";");
    let domains = listed
        .split(';')
        .map(|domain| domain.split(',').map(str::parse).collect());
    domains.collect::<Result<Domains, _>>().map(Some)
}

async fn health(
    broker: Arc<Broker>,
    report: Arc<ClusterReport>,
    hosts: Option<Domains>,
    zones: Option<Domains>,
) -> Result<ClusterHealth, &'static str> {
    let mut images = broker.metadata.watch();
    let current = images.wait_for(|image| image.version >= report.version());
    let image = match tokio::time::timeout(METADATA_CATCH_UP_TIMEOUT, current).await {
        Ok(Ok(image)) => image.clone(),
        _ => return Err(STALE_METADATA),
    };

    let me = broker.id();
    let topics = broker.replicas.hosted();
    cluster_check::compute(move || {
        let loss = |domains: Domains| report.domain_loss(&domains, placements(&topics));
        ClusterHealth {
            host_loss: hosts.and_then(loss),
            zone_loss: zones.and_then(loss),
            ..report.health(me, &image)
        }
    })
    .await
}

/// Lists all partitions. The new replicas of a reassignment count only once it is complete.
fn placements(hosted: &HostedTopics) -> impl Iterator<Item = ReplicaPlacement<'_>> {
    hosted.topics.values().flat_map(|topic| {
        let partitions = (0..).zip(&topic.topic.partitions);
        partitions.map(|(index, partition)| ReplicaPlacement {
            topic: &topic.topic.name,
            partition: index,
            brokers: partition.original_replicas(),
            min_in_sync: topic.config.min_insync_replicas as usize,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domains_are_parsed_from_query() {
        let parse = |query| parse_domains(query, "zones=");
        let expected = Ok(Some(vec![vec![1, 4], vec![2]]));
        assert_eq!(parse("hosts=1;2;4&zones=1,4;2"), expected);
        assert_eq!(parse("zones=1%2c4%3B2"), expected);
        assert_eq!(parse(""), Ok(None));
        assert!(parse("zones=1;;2").is_err());
    }
}
