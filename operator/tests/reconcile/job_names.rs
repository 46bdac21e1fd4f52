//! A tenant cannot harm another job by choosing its `jobName`, or by forging `status.run`.

use crate::harness::{CLUSTER, Harness};
use crate::topic::with_ready_topic;
use crate::workloads::{STREAM, complete_job, stream_spec, with_cluster};
use millrace_client::admin::TransactionFilter;
use millrace_client::wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use millrace_client::wire::messages::{AddPartitionsToTxnRequest, StrBytes};
use serde_json::{Value, json};

pub const TENANT_STREAM: &str = "shop:kafkastreams/totals";
const JOB_MANAGER: &str = "deployments/totals-stream-jobmanager";

fn spec_of(job_name: &str) -> Value {
    let mut spec = stream_spec();
    spec["jobName"] = json!(job_name);
    spec["checkpoints"] = json!({ "s3": { "path": "s3://state" } });
    spec
}

pub async fn start_tenant_job(harness: &Harness, job_name: &str) {
    harness.create_dependent(TENANT_STREAM, spec_of(job_name));
    harness.wait_for_reason(TENANT_STREAM, "Validating").await;
    let job = format!("shop:{}", harness.list("jobs")[0]);
    harness.patch(&job, json!({ "status": { "succeeded": 1 } }));
    harness
        .wait_for_object(&format!("shop:{JOB_MANAGER}"))
        .await;
}

async fn begin_transaction(harness: &Harness, id: String) {
    let begun = harness.kafka(async move |client| {
        let producer = client.fence_producer(&id).await?;
        let mut topic = AddPartitionsToTxnTopic::default();
        topic.name = StrBytes::from_static_str("orders").into();
        topic.partitions = vec![0];
        let mut request = AddPartitionsToTxnRequest::default();
        request.v3_and_below_transactional_id = StrBytes::from_string(id).into();
        request.v3_and_below_producer_id = producer.producer_id.into();
        request.v3_and_below_producer_epoch = producer.epoch;
        request.v3_and_below_topics = vec![topic];
        client.any_broker().await?.send_version(3, &request).await
    });
    begun.await;
}

/// Deletes a tenant's job while a transaction of `open_job` is open. Returns whether it is aborted.
async fn deletion_aborts(access: Value, deleted_job: &str, open_job: &str) -> bool {
    let harness = with_ready_topic("Retain").await;
    harness.patch_spec(CLUSTER, access);
    start_tenant_job(&harness, deleted_job).await;
    is_aborted_by_deletion(&harness, open_job).await
}

async fn is_aborted_by_deletion(harness: &Harness, open_job: &str) -> bool {
    begin_transaction(harness, format!("{open_job}.sql.orders-0-1")).await;
    harness.delete(TENANT_STREAM);
    let is_cleaning_up = || harness.list("jobs").concat().contains("cleanup");
    harness.wait_until("the cleanup", is_cleaning_up).await;
    let all = TransactionFilter::default();
    let listed = harness.kafka(async move |client| client.list_transactions(&all).await);
    listed.await[0].state != "Ongoing"
}

#[tokio::test(start_paused = true)]
async fn right_to_create_topics_aborts_only_the_namespaces_own_jobs() {
    let access = || json!({ "allowedNamespaces": ["shop"] });
    assert!(deletion_aborts(access(), "shop.a-b", "shop.a-b").await);
    assert!(!deletion_aborts(access(), "bank.sums", "bank.sums").await);
}

#[tokio::test(start_paused = true)]
async fn deletion_spares_a_job_whose_name_extends_its_own() {
    let access = || json!({ "grants": [{ "namespace": "shop", "prefixes": ["sums"] }] });
    assert!(deletion_aborts(access(), "sums", "sums").await);
    assert!(!deletion_aborts(access(), "sums", "sums.sqlite").await);
}

#[tokio::test(start_paused = true)]
async fn forged_run_does_not_keep_a_deleted_jobs_transactions_open() {
    const FORGED: &str = "bank:kafkastreams/totals";
    let harness = with_ready_topic("Retain").await;
    harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": ["shop"] }));
    start_tenant_job(&harness, "shop.sums").await;
    harness.create_dependent(FORGED, spec_of("shop.sums"));
    harness.patch(
        FORGED,
        json!({ "status": harness.get(TENANT_STREAM)["status"] }),
    );
    harness.wait_for_reason(FORGED, "NotAllowed").await;
    assert!(is_aborted_by_deletion(&harness, "shop.sums").await);
}

#[tokio::test(start_paused = true)]
async fn forged_run_neither_starts_nor_blocks_a_job() {
    let harness = with_cluster().await;
    harness.create_dependent(STREAM, stream_spec());
    complete_job(&harness, "validate").await;
    harness.wait_for_object(JOB_MANAGER).await;
    harness.create_dependent(TENANT_STREAM, spec_of("kafka.sums"));
    harness.patch(
        TENANT_STREAM,
        json!({ "status": harness.get(STREAM)["status"] }),
    );
    harness.create_dependent("kafkastreams/sums", stream_spec());
    harness
        .wait_for_reason("kafkastreams/sums", "Validating")
        .await;
    harness.wait_for_reason(TENANT_STREAM, "NotAllowed").await;
    assert_eq!(harness.owned_by(TENANT_STREAM), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn job_that_has_lost_its_grant_keeps_its_name() {
    let harness = with_cluster().await;
    harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": ["shop"] }));
    start_tenant_job(&harness, "sums").await;
    harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": [] }));
    harness.create_dependent(STREAM, spec_of("sums"));
    harness.wait_for_reason(STREAM, "Taken").await;
}

#[tokio::test(start_paused = true)]
async fn forged_run_gets_no_privileged_pods() {
    let harness = with_cluster().await;
    harness.create_dependent(STREAM, stream_spec());
    complete_job(&harness, "validate").await;
    harness.wait_for_object(JOB_MANAGER).await;
    let stored = harness.get(STREAM)["status"]["run"]["settings"].take();
    let mut forged: Value = serde_json::from_str(stored.as_str().expect("text")).expect("JSON");
    forged["template"] = json!({ "podOverrides": { "spec": { "hostPID": true } } });
    harness.patch_spec(STREAM, json!({ "sql": "SELECT 2" }));
    harness.patch(
        STREAM,
        json!({ "status": { "run": { "settings": forged.to_string() } } }),
    );
    harness.run_for_secs(5).await;
    let pod = &harness.get(JOB_MANAGER)["spec"]["template"]["spec"];
    assert!(pod.is_object() && pod["hostPID"].is_null(), "{pod}");
}

#[tokio::test(start_paused = true)]
async fn ownership_of_an_earlier_object_does_not_confirm_a_forged_run() {
    let harness = with_cluster().await;
    harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": ["shop"] }));
    start_tenant_job(&harness, "sums").await;
    let status = harness.get(TENANT_STREAM)["status"].take();
    for path in harness.owned_by(TENANT_STREAM) {
        harness.delete(&format!("shop:{path}"));
    }
    harness.patch(TENANT_STREAM, json!({ "metadata": { "finalizers": [] } }));
    harness.delete(TENANT_STREAM);
    harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": [] }));
    harness.create_dependent(TENANT_STREAM, spec_of("sums"));
    harness.patch(TENANT_STREAM, json!({ "status": status }));
    harness.wait_for_reason(TENANT_STREAM, "NotAllowed").await;
    harness.create_dependent(STREAM, spec_of("sums"));
    harness.wait_for_reason(STREAM, "Validating").await;

    harness.delete(TENANT_STREAM);
    harness.wait_for_deletion(TENANT_STREAM).await;
    assert!(
        harness
            .list("events")
            .into_iter()
            .any(|event| harness.get(&format!("shop:{event}"))["reason"] == "CleanupSkipped")
    );
}
