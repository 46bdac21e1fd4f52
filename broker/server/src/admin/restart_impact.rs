//! `/restart-impact?brokers=1,2`: what happens if these restart at the same time. It only looks.

use super::{Admin, Readiness, probes};
use millrace_api::Broker;
use millrace_cluster::impact::{Concerned, Impact};
use millrace_metadata::BrokerId;
use millrace_cluster::reconcile::Hosting;
use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long this broker may take to learn what who leads the metadata knows.
const PATIENCE: Duration = Duration::from_secs(2);

pub async fn answer(State(admin): State<Arc<Admin>>, RawQuery(query): RawQuery) -> Response {
    let asked = match brokers(&query.unwrap_or_default()) {
        Ok(asked) => asked,
        Err(why) => return (StatusCode::BAD_REQUEST, why).into_response(),
    };
    let (Readiness::Serving, Some(broker)) = (admin.readiness(), admin.broker()) else {
        return probes::readyz(State(admin)).await.into_response();
    };
    let Ok(_turn) = admin.questions.acquire().await else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    let impact = impact(broker, asked).await;
    match impact.and_then(|impact| serde_json::to_string(&impact).ok()) {
        Some(json) => ([(header::CONTENT_TYPE, "application/json")], json + "\n").into_response(),
        None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// The ids, each once, in the order in which they are asked for.
fn brokers(query: &str) -> Result<Vec<BrokerId>, String> {
    let mut values = query
        .split('&')
        .filter_map(|pair| pair.strip_prefix("brokers="));
    let listed = values.next().unwrap_or_default();
    // As many clients write a comma.
    let listed = listed.replace("%2C", ",").replace("%2c", ",");
    let mut ids = Vec::new();
    for id in listed.split(',') {
        match id.parse() {
            Ok(id) if ids.contains(&id) => {}
            Ok(id) => ids.push(id),
            Err(_) => {
                return Err(format!(
                    "{id:?} is no broker's id: ask for /restart-impact?brokers=1,2\n"
                ));
            }
        }
    }
    Ok(ids)
}

/// `None` when the answer could not be worked out.
async fn impact(broker: Arc<Broker>, asked: Vec<BrokerId>) -> Option<Impact> {
    let of: BTreeSet<BrokerId> = asked.iter().copied().collect();
    let situation = broker.replicas.cluster().situation(&of).await;
    let members = || broker.metadata.image().brokers.keys().copied().collect();
    let Some(version) = situation.version() else {
        let why = "nobody leads the metadata, or who does does not answer";
        return Some(situation.unknown(&asked, &members(), why));
    };
    let hosting = broker.replicas.as_of(version);
    let Ok(hosting) = tokio::time::timeout(PATIENCE, hosting).await else {
        let why = "the metadata of the broker that was asked is behind: ask another one";
        return Some(situation.unknown(&asked, &members(), why));
    };
    let members = members();
    // On a thread that may take its time: there may be many partitions.
    let work = tokio::task::spawn_blocking(move || {
        situation.impact(&asked, &members, &concerned(&hosting, &of))
    });
    work.await.ok()
}

fn concerned<'a>(hosting: &'a Hosting, of: &BTreeSet<BrokerId>) -> Vec<Concerned<'a>> {
    let mut concerned = Vec::new();
    for topic in hosting.topics.values() {
        for (index, partition) in (0..).zip(&topic.topic.partitions) {
            if partition.replicas.iter().any(|id| of.contains(id)) {
                concerned.push(Concerned {
                    topic: &topic.topic.name,
                    partition: index,
                    group: partition.group,
                    brokers: &partition.replicas,
                    replicas: partition.wanted().count(),
                    min_in_sync: topic.config.min_insync_replicas as usize,
                });
            }
        }
    }
    // Of many the same are named each time.
    concerned.sort_unstable_by_key(|one| (one.topic, one.partition));
    concerned
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_are_asked_for_by_their_ids() {
        assert_eq!(brokers("brokers=2"), Ok(vec![2]));
        assert_eq!(brokers("pretty&brokers=2,1,2"), Ok(vec![2, 1]));
        assert_eq!(brokers("brokers=10%2C11%2c12"), Ok(vec![10, 11, 12]));
        for wrong in [
            "",
            "brokers",
            "brokers=",
            "brokers=1,",
            "brokers=one",
            "broker=1",
        ] {
            let why = brokers(wrong).expect_err(wrong);
            assert!(
                why.ends_with("ask for /restart-impact?brokers=1,2\n"),
                "{why}"
            );
        }
    }
}
