//! An operator writes only while it holds the lease.

use crate::harness::{CLUSTER, Fault, Harness, SERVER_ERROR, STATEFUL_SET};
use crate::topic::{TOPIC, partitions};
use axum::http::{Method, StatusCode};
use millrace_operator::lease::LEASE_DURATION;
use parking_lot::Mutex;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const LEASE: &str = "leases/millrace-operator";
/// Just within the timeout of a request for the lease.
const SLOW_RESPONSE: Duration = Duration::from_millis(1900);

/// Fails all renewals, and waits until the lease has expired. Other writes get `write_fault`.
async fn expire_lease(harness: &mut Harness, write_fault: Option<Fault>) {
    harness.allow_warning("the lease was not renewed in time");
    harness.allow_warning("this operator does not hold the lease");
    harness.api.inject(move |request| {
        if request.is_for_lease() {
            Some(SERVER_ERROR)
        } else {
            write_fault.filter(|_| request.is_controller_write())
        }
    });
    harness.run_for_secs(LEASE_DURATION.as_secs()).await;
}

#[tokio::test(start_paused = true)]
async fn standby_waits_for_the_lease_and_releases_it_at_shutdown() {
    let mut harness = Harness::without_broker();
    let spec = json!({ "holderIdentity": "other", "leaseDurationSeconds": 30 });
    harness.create(LEASE, spec);
    harness.create(CLUSTER, json!({}));
    harness.assert_no_writes_for_secs(30).await;
    harness.wait_for_object(STATEFUL_SET).await;
    harness.stop_operator().await.expect("a clean shutdown");
    assert!(harness.get(LEASE)["spec"]["holderIdentity"].is_null());
}

#[tokio::test(start_paused = true)]
async fn operator_exits_when_another_takes_the_lease() {
    let mut harness = Harness::without_broker();
    harness.allow_warning("lost the lease to another operator");
    harness.wait_for_object(LEASE).await;
    harness.patch_spec(LEASE, json!({ "holderIdentity": "other" }));
    harness.run_for_secs(2).await;
    assert!(harness.stop_operator().await.is_err());
    assert_eq!(harness.get(LEASE)["spec"]["holderIdentity"], "other");
}

/// Its caches and its paused Kafka operations date from before the other operator's writes.
#[tokio::test(start_paused = true)]
async fn operator_exits_when_another_has_held_and_released_the_lease() {
    let mut harness = Harness::without_broker();
    harness.allow_warning("lost the lease to another operator");
    harness.wait_for_object(LEASE).await;
    expire_lease(&mut harness, None).await;
    harness.patch_spec(LEASE, json!({ "holderIdentity": null }));
    harness.api.clear_faults();
    harness.run_for_secs(2).await;
    assert!(harness.stop_operator().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn renewal_that_times_out_is_repeated_before_the_lease_expires() {
    let harness = Harness::without_broker();
    harness.wait_for_object(LEASE).await;
    let renewals = Arc::new(Mutex::new(Vec::new()));
    let recorded = renewals.clone();
    harness.api.inject(move |request| {
        let mut times = request.is_for_lease().then(|| recorded.lock())?;
        times.push(Instant::now());
        (times.len() == 2).then_some(Fault::Hang)
    });
    harness.run_for_secs(10).await;
    let times = renewals.lock();
    assert!(times[2] - times[0] < LEASE_DURATION, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn slow_renewals_keep_the_lease() {
    let harness = Harness::without_broker();
    harness.wait_for_object(LEASE).await;
    let renewals = Arc::new(Mutex::new(Vec::new()));
    let recorded = renewals.clone();
    harness.api.inject(move |request| {
        let mut times = request.is_for_lease().then(|| recorded.lock())?;
        times.push(Instant::now());
        Some(Fault::Delay(SLOW_RESPONSE))
    });
    harness.run_for_secs(10).await;
    let times = renewals.lock();
    let until_next_response = times[1] - times[0] + SLOW_RESPONSE;
    assert!(until_next_response < LEASE_DURATION, "{times:?}");
}

/// A slow read may return a renewal that was written long after the read was sent.
#[tokio::test(start_paused = true)]
async fn standby_counts_the_lease_from_the_response_to_its_read() {
    let harness = Harness::without_broker();
    let spec = json!({ "holderIdentity": "other", "leaseDurationSeconds": 5 });
    harness.create(LEASE, spec);
    let requests = Arc::new(Mutex::new(Vec::new()));
    let recorded = requests.clone();
    harness.api.inject(move |request| {
        let mut requests = request.is_for_lease().then(|| recorded.lock())?;
        requests.push((request.method.clone(), Instant::now()));
        // The first read only checks the operator's access.
        (requests.len() == 2).then_some(Fault::Delay(SLOW_RESPONSE))
    });
    harness.run_for_secs(10).await;
    let requests = requests.lock();
    let observed_at = requests[1].1 + SLOW_RESPONSE;
    let takeover = requests.iter().find(|(method, _)| method == Method::PUT);
    let (_, taken_at) = takeover.expect("a takeover");
    assert!(*taken_at - observed_at >= LEASE_DURATION, "{requests:?}");
}

#[tokio::test(start_paused = true)]
async fn lease_is_released_after_a_renewal_whose_response_was_lost() {
    let mut harness = Harness::without_broker();
    harness.wait_for_object(LEASE).await;
    harness.patch_spec(LEASE, json!({ "renewTime": "2026-01-01T00:00:00.000000Z" }));
    harness.stop_operator().await.expect("a clean shutdown");
    assert!(harness.get(LEASE)["spec"]["holderIdentity"].is_null());
}

#[tokio::test(start_paused = true)]
async fn expired_lease_suspends_writes_to_kubernetes_and_kafka() {
    let mut harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    harness.create_dependent(TOPIC, json!({ "partitions": 1 }));
    harness.wait_for_reason(TOPIC, "Ready").await;
    expire_lease(&mut harness, None).await;
    harness.patch_spec(TOPIC, json!({ "partitions": 2 }));
    harness.delete("services/events-bootstrap");
    harness.assert_no_writes_for_secs(10).await;
    assert_eq!(partitions(&harness).await, Some(1));

    harness.api.clear_faults();
    harness.wait_for_object("services/events-bootstrap").await;
    harness.wait_for_reason(TOPIC, "Ready").await;
    assert_eq!(partitions(&harness).await, Some(2));
}

#[tokio::test(start_paused = true)]
async fn throttled_write_is_not_retried_after_the_lease_has_expired() {
    let mut harness = Harness::without_broker();
    harness.wait_for_object(LEASE).await;
    harness.create_dependent(TOPIC, json!({}));
    let throttled = Fault::Reject(StatusCode::TOO_MANY_REQUESTS);
    expire_lease(&mut harness, Some(throttled)).await;
    assert!(harness.api.take_writes().len() > 1, "no retries");
    harness.assert_no_writes_for_secs(10).await;
}

#[tokio::test(start_paused = true)]
async fn expired_lease_is_not_reported_as_a_rejection_by_the_brokers() {
    let mut harness = Harness::without_broker();
    harness.create_ready_cluster(json!({})).await;
    harness.run_for_secs(1).await;
    let status = harness.get(CLUSTER)["status"].take();
    expire_lease(&mut harness, None).await;
    harness.run_for_secs(3).await;
    harness.api.clear_faults();
    harness.run_for_secs(10).await;
    assert_eq!(harness.get(CLUSTER)["status"], status);
}
