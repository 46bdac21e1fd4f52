//! KafkaMirrors, and the KafkaTopics of mirror topics. The tests do the work of the pods.

use crate::harness::{Broker, CLUSTER, Harness};
use crate::topic::{TOPIC, partitions};
use crate::workloads::with_cluster;
use millrace_client::admin::{ConfigResource, ConfigSource, NewTopic};
use millrace_client::{Client, ClientConfig};
use millrace_mirror::{Copier, CopierConfig, Selection};
use millrace_operator::kafka_settings::{Properties, describe_overrides};
use serde_json::{Value, json};
use std::time::Duration;

const MIRROR: &str = "kafkamirrors/east";
const COPIER: &str = "deployments/east-mirror-0";

fn spec() -> Value {
    json!({ "source": { "bootstrapServers": "east:9092", "secretName": "east" }, "topics": ".*" })
}

fn pod_template(harness: &Harness, path: &str) -> String {
    harness.get(path)["spec"]["template"].to_string()
}

/// Returns a cluster in which `orders` is a mirror with two partitions and unlimited retention.
async fn with_mirror_topic() -> Harness {
    let harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    let broker = Broker::start();
    let source = ClientConfig::new(vec![broker.address.clone()]);
    let topic = NewTopic {
        name: "orders".to_owned(),
        partitions: Some(2),
        replication_factor: None,
        assignment: Vec::new(),
        configs: [("retention.ms".to_owned(), Some("-1".to_owned()))].into(),
    };

    let copy = async move |target: Client| {
        Client::new(source.clone())
            .create_topics(&[topic], false)
            .await?;
        let config = CopierConfig::new(Selection::all());
        let copier = Copier::new(source, target.config().clone(), config);
        tokio::select! {
            result = copier.run() => panic!("the copier has ended: {result:?}"),
            () = tokio::time::sleep(Duration::from_secs(60)) => panic!("the mirror still lags"),
            () = caught_up(&target) => Ok(()),
        }
    };
    harness.kafka(copy).await;
    harness
}

async fn caught_up(target: &Client) {
    loop {
        let topics = millrace_mirror::status(target, &Selection::all()).await;
        if topics.iter().flatten().any(|topic| topic.lag() == Some(0)) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn promote(harness: &Harness) {
    let operation =
        async |client: Client| Ok(millrace_mirror::force_promote(&client, &Selection::all()).await);
    harness.kafka(operation).await.expect("a promotion");
}

async fn topic_settings(harness: &Harness) -> Properties {
    let operation = async |client: Client| {
        let topic = ConfigResource::topic("orders");
        describe_overrides(&client, &topic, ConfigSource::DynamicTopic).await
    };
    harness.kafka(operation).await
}

#[tokio::test(start_paused = true)]
async fn each_copier_has_a_shard_and_restarts_with_new_credentials() {
    let harness = with_cluster().await;
    harness.create_dependent(MIRROR, spec());
    harness.patch_spec(MIRROR, json!({ "replicas": 2 }));
    harness.wait_for_reason(MIRROR, "Starting").await;
    assert!(pod_template(&harness, "deployments/east-mirror-1").contains("--shard=1/2"));

    let before = pod_template(&harness, COPIER);
    harness.create_object("secrets/east", json!({}));
    harness
        .wait_until("a restart", || pod_template(&harness, COPIER) != before)
        .await;

    harness.patch_spec(MIRROR, json!({ "replicas": 1 }));
    harness.wait_for_deletion("deployments/east-mirror-1").await;
    harness.patch_spec(MIRROR, json!({ "topics": "(" }));
    harness.wait_for_reason(MIRROR, "Invalid").await;
}

#[tokio::test(start_paused = true)]
async fn each_promotion_is_attempted_once() {
    let mut harness = with_cluster().await;
    harness.create_dependent(MIRROR, spec());
    let promote = json!({ "topics": ["a.b", "c"], "accept": ["lag:c"] });
    harness.patch_spec(MIRROR, json!({ "promote": promote }));
    harness.wait_for_reason(MIRROR, "Promoting").await;
    let job = harness.list("jobs").remove(0);
    assert!(pod_template(&harness, &job).contains("--accept=lag:c"));
    assert!(pod_template(&harness, &job).contains(r"--topics=a\\.b|c"));
    assert!(!pod_template(&harness, &job).contains("--force"));

    let container = json!({ "state": { "terminated": { "exitCode": 1, "message": "it lags" } } });
    let failed = json!({ "status": { "phase": "Failed", "containerStatuses": [container] } });
    harness.start_pod("pods/promote", &job);
    harness.patch("pods/promote", failed);
    assert!(
        harness
            .wait_for_reason(MIRROR, "PromotionFailed")
            .await
            .contains("it lags")
    );
    harness.wait_for_deletion(&job).await;

    harness.patch_spec(
        MIRROR,
        json!({ "promote": { "topics": null, "force": true } }),
    );
    harness.wait_for_reason(MIRROR, "Promoting").await;
    let job = harness.list("jobs").remove(0);
    assert!(!pod_template(&harness, &job).contains("secretName"));
    harness.patch(&job, json!({ "status": { "succeeded": 1 } }));
    harness.wait_for_deletion(&job).await;

    harness.restart_operator().await;
    harness.patch_spec(MIRROR, json!({ "topics": "other" }));
    harness.wait_for_reason(MIRROR, "Starting").await;
    assert_eq!(harness.list("jobs"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn job_without_a_pod_is_not_replaced_and_reports_its_failure() {
    let harness = with_cluster().await;
    harness.create_dependent(MIRROR, spec());
    harness.patch_spec(MIRROR, json!({ "promote": { "attempt": 1 } }));
    harness.wait_for_reason(MIRROR, "Promoting").await;
    let jobs = harness.list("jobs");

    harness.patch_spec(MIRROR, json!({ "image": "new", "topics": "other" }));
    harness.run_for_secs(5).await;
    assert_eq!(harness.list("jobs"), jobs);

    let failed = json!({ "type": "Failed", "status": "True" });
    harness.patch(&jobs[0], json!({ "status": { "conditions": [failed] } }));
    harness.wait_for_reason(MIRROR, "PromotionFailed").await;
}

#[tokio::test(start_paused = true)]
async fn promotion_of_a_topic_outside_the_patterns_starts_no_job() {
    let harness = with_cluster().await;
    harness.create_dependent(MIRROR, spec());
    let request = json!({ "topics": ["orders", "payments"], "force": true });
    harness.patch_spec(MIRROR, json!({ "topics": "orders", "promote": request }));

    let message = harness.wait_for_reason(MIRROR, "PromotionFailed").await;
    assert!(message.contains("do not select payments"), "{message}");
    assert_eq!(harness.list("jobs"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn misspelled_topic_of_a_promotion_is_named() {
    let harness = with_mirror_topic().await;
    harness.create_dependent(MIRROR, spec());
    let request = json!({ "topics": ["orders", "paymnts"] });
    harness.patch_spec(MIRROR, json!({ "replicas": 0, "promote": request }));
    harness.wait_for_reason(MIRROR, "Promoting").await;

    let job = harness.list("jobs").remove(0);
    harness.patch(&job, json!({ "status": { "succeeded": 1 } }));
    let message = harness.wait_for_reason(MIRROR, "UnknownTopics").await;
    assert!(message.contains("named paymnts"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn status_shows_the_topics_within_the_grants() {
    const TENANT_MIRROR: &str = "shop:kafkamirrors/east";
    let harness = with_mirror_topic().await;
    harness.create_dependent(MIRROR, spec());
    harness.wait_for_reason(MIRROR, "Starting").await;
    harness.start_pod("pods/copier", COPIER);
    harness.wait_for_reason(MIRROR, "Ready").await;
    let orders = json!({ "name": "orders", "state": "Mirroring", "lag": 0 });
    assert_eq!(harness.get(MIRROR)["status"]["topics"], json!([orders]));

    harness.create_dependent(TENANT_MIRROR, spec());
    harness.patch_spec(TENANT_MIRROR, json!({ "replicas": 0 }));
    harness.wait_for_reason(TENANT_MIRROR, "NotAllowed").await;
    let grant = json!({ "namespace": "shop", "prefixes": ["shop."] });
    harness.patch_spec(CLUSTER, json!({ "grants": [grant] }));
    harness.wait_for_reason(TENANT_MIRROR, "NoTopics").await;

    promote(&harness).await;
    let is_promoted = || harness.get(MIRROR)["status"]["state"] == "Promoted";
    harness.wait_until("the promotion", is_promoted).await;
    harness.run_for_secs(1).await;
    harness.assert_no_writes_for_secs(35).await;
}

#[tokio::test(start_paused = true)]
async fn kafka_topic_waits_for_the_promotion_and_keeps_the_copied_retention() {
    let harness = with_mirror_topic().await;
    let copied = topic_settings(&harness).await;
    let spec = json!({ "partitions": 3, "config": { "max.message.bytes": 5000 } });
    harness.create_dependent(TOPIC, spec);
    assert!(
        harness
            .wait_for_reason(TOPIC, "Ready")
            .await
            .contains("mirror")
    );
    assert_eq!(partitions(&harness).await, Some(2));
    assert_eq!(topic_settings(&harness).await, copied);

    promote(&harness).await;
    harness.patch_spec(TOPIC, json!({ "partitions": 4 }));
    harness.wait_for_reason(TOPIC, "Ready").await;
    assert_eq!(partitions(&harness).await, Some(4));
    let settings = topic_settings(&harness).await;
    assert_eq!(settings["max.message.bytes"], "5000");
    assert_eq!(settings["retention.ms"], "-1");
}
