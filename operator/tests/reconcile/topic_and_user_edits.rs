//! After any sequence of edits, a topic, a user and its Secret are those of the last spec applied
//! afresh. IDs, generated credentials and the partition count are the exceptions.

use crate::harness::Harness;
use crate::topic::TOPIC;
use crate::user::{SECRET, USER, with_user};
use millrace_client::admin::{AclFilter, ConfigResource, ConfigSource};
use millrace_operator::kafka_settings;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

const SEEDS: u64 = 12;
const EDITS_PER_SEED: usize = 4;
/// The password of the Secret `own`, in Base64.
const OWN_PASSWORD: &str = "c2VjcmV0";

/// A seeded generator of merge patches, in which `null` removes a field.
struct Edits(u64);

impl Edits {
    fn pick(&mut self, options: Value) -> Value {
        self.0 = BuildHasherDefault::<DefaultHasher>::new().hash_one(self.0);
        let options = options.as_array().expect("a list");
        options[self.0 as usize % options.len()].clone()
    }

    fn topic(&mut self) -> Value {
        json!({ "config": {
            "retention.ms": self.pick(json!([null, -1, "060000", 604_800_000])),
            "cleanup.policy": self.pick(json!([null, "compact", "compact,delete"])),
            "min.cleanable.dirty.ratio": self.pick(json!([null, "0.10"])),
            "leader.replication.throttled.replicas": self.pick(json!([null, "*"])),
        }})
    }

    fn user(&mut self) -> Value {
        let acls = [(); 2].map(|()| {
            json!({
                "resource": {
                    "type": self.pick(json!(["topic", "group"])),
                    "name": "bills",
                    "patternType": self.pick(json!(["literal", "prefix"])),
                },
                "operations": self.pick(json!([["Read"], ["Read", "Describe"], ["All"]])),
                "host": self.pick(json!(["*", "192.0.2.1"])),
                "type": self.pick(json!(["allow", "deny"])),
            })
        });
        let own = json!({ "valueFrom": { "secretKeyRef": { "name": "own", "key": "password" } } });
        let rotation = self.pick(json!([null, 1, 2]));
        let labels = json!({ "team": self.pick(json!([null, "a", "b"])) });
        json!({
            "authentication": self.pick(json!([
                { "type": null, "password": null, "rotation": rotation },
                { "type": null, "password": own, "rotation": null },
                { "type": "tls", "password": null, "rotation": rotation },
                { "type": "oauth", "password": null, "rotation": null },
            ])),
            "authorization": self.pick(json!([null, { "acls": [acls[0]] }, { "acls": acls }])),
            "quotas": {
                "producerByteRate": self.pick(json!([null, 1024, 2048])),
                "controllerMutationRate": self.pick(json!([null, 0.5])),
            },
            "template": { "secret": { "metadata": { "labels": labels } } },
        })
    }
}

/// Waits until both objects are reconciled, and returns the state of Kafka and of the Secret.
async fn settled_state(harness: &Harness) -> Value {
    harness.wait_for_reason(TOPIC, "Ready").await;
    // The cluster has only a SCRAM listener. Other users get everything but client settings.
    let is_scram = harness.get(USER)["spec"]["authentication"]["type"].is_null();
    let reason = if is_scram { "Ready" } else { "NoListener" };
    harness.wait_for_reason(USER, reason).await;
    let kafka = harness.kafka(async |client| {
        let topic = ConfigResource::topic("orders");
        let source = ConfigSource::DynamicTopic;
        let settings = kafka_settings::describe_overrides(&client, &topic, source).await?;
        let acls = BTreeSet::from_iter(client.describe_acls(&AclFilter::ANY).await?);
        let quotas = client.describe_quotas(&BTreeMap::new(), false).await?;
        let credentials = client.describe_scram_credentials(&[]).await?;
        Ok(format!("{settings:?} {acls:?} {quotas:?} {credentials:?}"))
    });
    let kafka = kafka.await;
    let mut secret = harness.get(SECRET);
    if secret["data"]["password"] != OWN_PASSWORD {
        let data = secret["data"].as_object_mut().expect("a Secret");
        for (_, value) in data.iter_mut().filter(|(key, _)| *key != "username") {
            *value = json!("may contain generated credentials");
        }
    }
    let metadata = &secret["metadata"];
    json!([
        kafka,
        secret["data"],
        metadata["labels"],
        metadata["annotations"]
    ])
}

#[tokio::test(start_paused = true)]
async fn edited_topic_and_user_equal_fresh_ones() {
    let harness = with_user(USER).await;
    harness.create_object(
        "secrets/own",
        json!({ "data": { "password": OWN_PASSWORD } }),
    );
    harness.create_dependent(TOPIC, json!({ "deletionPolicy": "Delete" }));
    for seed in 0..SEEDS {
        let mut edits = Edits(seed);
        for _ in 0..EDITS_PER_SEED {
            harness.patch_spec(TOPIC, edits.topic());
            harness.patch_spec(USER, edits.user());
            // The next edit arrives after the first step of this edit, or after its last step.
            if edits.pick(json!([true, false])) == true {
                let start = tokio::time::Instant::now();
                harness
                    .wait_until("one step", || start.elapsed().as_millis() > 50)
                    .await;
            } else {
                settled_state(&harness).await;
            }
        }
        let edited = settled_state(&harness).await;
        let specs = [TOPIC, USER].map(|path| (path, harness.get(path)["spec"].take()));
        for path in [TOPIC, USER, SECRET] {
            harness.delete(path);
            harness.wait_for_deletion(path).await;
        }
        for (path, spec) in specs {
            harness.create(path, spec);
        }
        assert_eq!(edited, settled_state(&harness).await, "seed {seed}");
    }
}
