//! After any edits of `spec.config`, a real broker has the settings of the last spec. In between,
//! it has either all of the previous values or all of the next ones.

use crate::harness::{CLUSTER, Harness};
use millrace_client::admin::{ConfigResource, ResourceType};
use millrace_operator::objects::is_dynamic;
use millrace_settings::table;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

const POD: &str = "pods/events-broker-0";
const TOPIC: &str = "kafkatopics/orders";

/// The settings that the edits change, each with two values besides its default.
const CHOICES: [(&str, [i64; 2]); 5] = [
    ("log.retention.ms", [1000, 604_800_000]),
    ("log.retention.minutes", [5, 100_000]),
    ("log.retention.hours", [1, 720]),
    ("log.retention.bytes", [1 << 20, 1 << 30]),
    ("message.max.bytes", [1000, 2_000_000]),
];
const TOPIC_SETTINGS: [&str; 3] = ["retention.ms", "retention.bytes", "max.message.bytes"];

/// Returns the values of `TOPIC_SETTINGS` that Kafka defines for a broker with this file.
fn expected(config: &Value) -> [i64; 3] {
    let get = |name: &str| config[name].as_i64();
    let minutes =
        get("log.retention.minutes").or(get("log.retention.hours").map(|hours| hours * 60));
    [
        get("log.retention.ms").unwrap_or(minutes.unwrap_or(7 * 24 * 60) * 60_000),
        get("log.retention.bytes").unwrap_or(-1),
        get("message.max.bytes").unwrap_or(1_048_588),
    ]
}

async fn effective(harness: &Harness) -> [i64; 3] {
    let topic = ConfigResource {
        kind: ResourceType::Topic,
        name: "orders".to_owned(),
    };
    let entries = harness
        .kafka(async move |client| client.describe_configs(&topic).await)
        .await;
    TOPIC_SETTINGS.map(|name| {
        let entry = entries.iter().find(|entry| entry.name == name);
        entry
            .and_then(|entry| entry.value.as_ref()?.parse().ok())
            .expect(name)
    })
}

/// Restarts the real broker with the settings file of the pod.
fn start_broker(harness: &mut Harness) {
    let pod = harness.get(POD);
    let file = pod["metadata"]["annotations"]["millrace.dev/settings"].as_str();
    let chosen = file
        .expect("a settings file")
        .lines()
        .filter(|line| CHOICES.iter().any(|(name, _)| line.starts_with(name)));
    harness.restart_broker(chosen.map(str::to_owned).collect());
}

async fn start(config: &Value) -> Harness {
    let mut harness = Harness::with_broker();
    harness.admin.set(
        "/restart-impact",
        Ok(json!({ "restartable": [0], "restartableAlone": [0], "metadataLeader": 0 })),
    );
    harness
        .create_ready_cluster(json!({ "replicas": 1, "config": config }))
        .await;
    harness.create_dependent(TOPIC, json!({}));
    harness.wait_for_reason(TOPIC, "Ready").await;
    start_broker(&mut harness);
    assert_eq!(effective(&harness).await, expected(config));
    harness
}

fn set_config(harness: &Harness, config: &Value) {
    let all = CHOICES.map(|(name, _)| (name.to_owned(), config[name].clone()));
    harness.patch_spec(CLUSTER, json!({ "config": Map::from_iter(all) }));
}

async fn check(configs: &[Value]) {
    let mut harness = start(&configs[0]).await;
    for edit in configs.windows(2) {
        let (old, new) = (expected(&edit[0]), expected(&edit[1]));
        let assert_old_or_new = |actual: [i64; 3]| {
            assert!(
                [old, new].contains(&actual),
                "{actual:?} between {} and {}",
                edit[0],
                edit[1]
            );
        };
        set_config(&harness, &edit[1]);
        for _ in 0..2 {
            harness.run_for_secs(1).await;
            assert_old_or_new(effective(&harness).await);
            let is_restarting = !harness.exists(POD);
            harness.sync_stateful_set();
            if is_restarting {
                start_broker(&mut harness);
                assert_old_or_new(effective(&harness).await);
            }
        }
        harness.wait_for_reason(CLUSTER, "Ready").await;
        assert_eq!(
            effective(&harness).await,
            new,
            "after {} and {}",
            edit[0],
            edit[1]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn removed_setting_does_not_return_to_an_earlier_value() {
    check(&[
        json!({ "log.retention.ms": 1000 }),
        json!({ "log.retention.ms": 604_800_000 }),
        json!({}),
        json!({ "log.retention.hours": 1 }),
        json!({ "log.retention.hours": 1, "log.retention.ms": -1 }),
        json!({ "log.retention.hours": 720 }),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn settings_are_those_of_the_last_spec() {
    let configs = (0..20u8).map(|seed| {
        let random = CHOICES.iter().zip(Sha256::digest([seed]));
        let set = random.filter_map(|((name, values), byte)| {
            Some((*name, *values.get(usize::from(byte % 4))?))
        });
        Value::from_iter(set)
    });
    check(&Vec::from_iter(configs)).await;
}

#[tokio::test(start_paused = true)]
async fn new_pod_has_the_dynamic_settings_even_if_the_operator_cannot_apply_them() {
    let mut harness = start(&json!({ "log.retention.hours": 720 })).await;
    harness.restart_operator_without_broker().await;
    set_config(&harness, &json!({ "log.retention.ms": -1 }));
    harness.run_for_secs(3).await;
    harness.sync_stateful_set();
    harness.wait_for_deletion(POD).await;
    harness.sync_stateful_set();
    start_broker(&mut harness);
    assert_eq!(effective(&harness).await[0], -1);
}

#[tokio::test(start_paused = true)]
async fn crashing_broker_gets_a_corrected_dynamic_setting() {
    let harness = Harness::without_broker();
    harness
        .create_ready_cluster(json!({ "config": { "message.max.bytes": 1 } }))
        .await;
    harness.crash_pod(POD);
    let state = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
    harness.patch(
        POD,
        json!({ "status": { "containerStatuses": [{ "name": "broker", "state": state }] } }),
    );
    set_config(&harness, &json!({}));
    harness.run_for_secs(1).await;
    harness.sync_stateful_set();
    harness.wait_for_deletion(POD).await;
    assert_eq!(harness.list("pods").len(), 2);
}

#[tokio::test(start_paused = true)]
async fn every_dynamic_setting_can_be_set_to_its_default_to_hide_an_old_value() {
    let harness = start(&json!({})).await;
    let dynamic = table::broker_settings().filter(|row| is_dynamic(row));
    let file = String::from_iter(dynamic.map(|row| format!("{}=12345\n", row.name)));
    harness.patch(
        POD,
        json!({ "metadata": { "annotations": { "millrace.dev/settings": file } } }),
    );
    harness.assert_no_writes_for_secs(2).await;
}
