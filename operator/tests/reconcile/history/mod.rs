//! The result depends on the spec, and not on its history.
//!
//! A [`Scenario`] runs random sequences of spec edits, edits by other tools, deletions, restores
//! and operator restarts. It then creates the last spec on a new API server, and compares the
//! objects. `MILLRACE_SEEDS` sets the number of sequences.

mod cluster;
mod rollouts;
mod settings;
mod workloads;

use crate::harness::{CLUSTER, Harness, field, leaf_paths};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const DEFAULT_SEEDS: u64 = 3;
const STEPS: usize = 16;
/// Longer than the interval at which the operator polls a resource that is waiting.
const SETTLE_SECS: u64 = 4;

pub struct Scenario {
    /// The path of the resource whose spec is edited and whose objects are compared.
    pub resource: &'static str,
    pub initial_spec: Value,
    /// Returns a valid merge patch for the given spec.
    pub edit: fn(&mut SmallRng, &Value) -> Value,
    /// Acts as Kubernetes' own controllers after each step.
    pub run_controllers: fn(&Harness),
}

/// Returns a random number generator for each sequence, and prints its seed.
pub fn seeded_rngs() -> impl Iterator<Item = SmallRng> {
    let count = std::env::var("MILLRACE_SEEDS")
        .map_or(DEFAULT_SEEDS, |count| count.parse().expect("a number"));
    (0..count)
        .inspect(|seed| println!("seed {seed}"))
        .map(SmallRng::seed_from_u64)
}

/// Returns a merge patch for about half of the fields in `choices`, which has a list of values for
/// each field.
pub fn choose_fields(rng: &mut SmallRng, choices: &Value) -> Value {
    let mut patch = json!({});
    for (name, values) in choices.as_object().expect("a map") {
        if rng.random() {
            let values = values.as_array().expect("a list");
            patch[name] = values.choose(rng).expect("a value").clone();
        }
    }
    patch
}

impl Scenario {
    pub async fn check(&self) {
        for mut rng in seeded_rngs() {
            let mut harness = self.start(self.initial_spec.clone()).await;
            for _ in 0..STEPS {
                self.step(&mut harness, &mut rng).await;
            }
            let spec = harness.get(self.resource)["spec"].take();
            let actual = self.finish(harness).await;
            let expected = self.finish(self.start(spec).await).await;
            assert!(!expected.is_empty(), "the last spec was rejected");
            for name in actual.keys().chain(expected.keys()) {
                assert_eq!(actual.get(name), expected.get(name), "{name}");
            }
        }
    }

    /// The resources' UIDs, and therefore the cluster's ID, are the same in every run.
    async fn start(&self, spec: Value) -> Harness {
        let harness = Harness::without_broker();
        if self.resource == CLUSTER {
            harness.create(CLUSTER, spec);
        } else {
            harness.create(CLUSTER, json!({}));
            harness.create_dependent(self.resource, spec);
        }
        harness.run_for_secs(SETTLE_SECS).await;
        (self.run_controllers)(&harness);
        harness
    }

    async fn step(&self, harness: &mut Harness, rng: &mut SmallRng) {
        // Running pods would make a change wait for brokers, which this harness lacks.
        for pod in harness.list("pods") {
            harness.delete(&pod);
        }
        let mut objects = harness.owned_by(self.resource);
        objects.retain(|path| !path.starts_with("secrets/"));
        let object = objects.choose(rng).expect("an object");
        match rng.random_range(0..10) {
            0..4 => {
                let patch = (self.edit)(rng, &harness.get(self.resource)["spec"]);
                println!("edit the spec: {patch}");
                harness.patch_spec(self.resource, patch);
            }
            4..7 => objects
                .iter()
                .for_each(|object| edit_field(harness, rng, object)),
            7 => {
                println!("delete {object}");
                harness.delete(object);
            }
            8 => {
                println!("restore the objects");
                objects
                    .iter()
                    .for_each(|object| harness.restore_from_backup(object));
            }
            _ => {
                println!("restart the operator");
                harness.restart_operator().await;
            }
        }
        harness.resync(self.resource).await;
        (self.run_controllers)(harness);
    }

    /// Stops the operator, and returns the comparable fields of the resource's objects.
    async fn finish(&self, mut harness: Harness) -> BTreeMap<String, Value> {
        harness.run_for_secs(SETTLE_SECS).await;
        harness.stop_operator().await.expect("a clean shutdown");
        let mut all = BTreeMap::new();
        for path in harness.owned_by(self.resource) {
            for (name, value) in comparable_fields(&path, &harness.get(&path)) {
                all.insert(format!("{path} {name}"), value);
            }
        }
        all
    }
}

/// Changes or removes a random field that the operator has set.
fn edit_field(harness: &Harness, rng: &mut SmallRng, path: &str) {
    let object = harness.get(path);
    let mut fields = leaf_paths(&object);
    fields.retain(
        |names| match Vec::from_iter(names.iter().map(String::as_str))[..] {
            // These fields are immutable, and additional brokers would have to be drained.
            ["spec", "selector" | "volumeClaimTemplates" | "replicas", ..] => {
                !path.starts_with("statefulsets/")
            }
            // The StatefulSet is the record of a node pool's broker IDs.
            ["spec", "ordinals", ..] => false,
            ["spec" | "data", ..] | ["metadata", "labels" | "annotations", ..] => true,
            _ => false,
        },
    );
    let names = fields.choose(rng).expect("a field");
    let value = match field(&object, names) {
        _ if rng.random_ratio(1, 3) => Value::Null,
        Value::Bool(value) => json!(!value),
        Value::Number(_) => json!(77),
        Value::String(_) => json!("edited"),
        _ => Value::Null,
    };
    let is_apply = !value.is_null() && rng.random();
    let patch = names
        .iter()
        .rfold(value, |value, name| json!({ name: value }));
    println!("edit {path}: {patch}");
    if is_apply {
        harness.apply_as("argocd-controller", path, &patch);
    } else {
        harness.patch_as("helm", path, &patch);
    }
}

/// Omits the fields that the API server assigns, and those that derive from generated keys.
fn comparable_fields(path: &str, object: &Value) -> Vec<(String, Value)> {
    let is_secret = path.starts_with("secrets/");
    // The operator never deletes Secrets, so it empties that of a removed gateway.
    if is_secret && leaf_paths(&object["data"]).is_empty() {
        return Vec::new();
    }
    let fields = leaf_paths(object).into_iter().filter_map(|names| {
        let value = match Vec::from_iter(names.iter().map(String::as_str))[..] {
            ["status", ..]
            | [
                "metadata",
                "uid" | "resourceVersion" | "generation" | "managedFields" | "creationTimestamp",
            ] => {
                return None;
            }
            ["data", _] if is_secret => json!("generated"),
            [.., "millrace.dev/revision" | "millrace.dev/manifest-hash"]
                if path.starts_with("deployments/") =>
            {
                json!("generated")
            }
            _ => field(object, &names).clone(),
        };
        (value != json!({})).then(|| (names.join("."), value))
    });
    fields.collect()
}
