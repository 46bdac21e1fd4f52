//! Volumes with `storage.maxSize` grow when a broker reports that its disk fills.

use crate::harness::{CLUSTER, Fault, Harness, STATEFUL_SET};
use axum::http::StatusCode;
use serde_json::json;

const CLAIMS: &str = "persistentvolumeclaims";

/// The real broker reports this machine's disk, which has less than an exabyte free.
async fn with_full_disk() -> Harness {
    let harness = Harness::with_broker();
    let config = json!({ "millrace.min.free.bytes": "999999999999999999" });
    let spec = json!({ "config": config, "storage": { "size": "500Mi" } });
    harness.create_ready_cluster(spec).await;
    harness
}

/// Checks the requests of all claims and of their template.
fn assert_requests(harness: &Harness, size: &str) {
    let template = harness.get(STATEFUL_SET)["spec"]["volumeClaimTemplates"][0].take();
    let claims = harness
        .list(CLAIMS)
        .into_iter()
        .map(|path| harness.get(&path));
    for claim in claims.chain([template]) {
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], size);
    }
}

async fn finish_expansion(harness: &Harness, size: &str) {
    for path in harness.list(CLAIMS) {
        harness.patch(
            &path,
            json!({ "status": { "capacity": { "storage": size } } }),
        );
    }
    harness.run_for_secs(5).await;
}

#[tokio::test(start_paused = true)]
async fn volumes_grow_one_step_at_a_time_up_to_the_limit() {
    let mut harness = with_full_disk().await;
    assert_requests(&harness, "500Mi");
    harness.patch_spec(CLUSTER, json!({ "storage": { "maxSize": "1500Mi" } }));
    harness.run_for_secs(5).await;
    assert_requests(&harness, "1Gi");

    harness.restart_operator().await;
    harness.assert_no_writes_for_secs(35).await;

    finish_expansion(&harness, "1Gi").await;
    finish_expansion(&harness, "1500Mi").await;
    assert_requests(&harness, "1500Mi");
    let message = harness.wait_for_reason(CLUSTER, "Ready").await;
    assert!(message.contains("has reached storage.maxSize"), "{message}");
    assert_eq!(harness.list("pods").len(), 3);
}

#[tokio::test(start_paused = true)]
async fn growth_that_the_class_does_not_allow_is_reported() {
    let harness = with_full_disk().await;
    harness.api.inject(|request| {
        (request.key.resource == CLAIMS).then_some(Fault::Reject(StatusCode::FORBIDDEN))
    });
    harness.patch_spec(CLUSTER, json!({ "storage": { "maxSize": "1Ti" } }));
    let message = harness.wait_for_reason(CLUSTER, "Rejected").await;
    assert!(message.contains("storage.maxSize"), "{message}");
    assert_requests(&harness, "500Mi");

    harness.patch_spec(CLUSTER, json!({ "storage": { "maxSize": null } }));
    harness.wait_for_reason(CLUSTER, "Ready").await;
}
