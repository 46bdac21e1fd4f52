//! Reads and edits objects as a user or one of Kubernetes' own controllers would. An object is
//! named by a path such as `pods/events-broker-0`, or `shop:kafkatopics/orders` with a namespace.

use super::Harness;
use super::store::Key;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

pub const CLUSTER: &str = "kafkaclusters/events";
pub const STATEFUL_SET: &str = "statefulsets/events-broker";

/// A TCP connection to the broadcast address fails at once, without sending a packet.
const UNREACHABLE_IP: &str = "255.255.255.255";

impl Harness {
    /// Returns the object, or `null` if it does not exist.
    pub fn get(&self, path: &str) -> Value {
        self.api
            .lock()
            .store
            .get(&Key::parse(path))
            .unwrap_or_default()
    }

    pub fn exists(&self, path: &str) -> bool {
        !self.get(path).is_null()
    }

    /// Returns the paths of the objects that Kubernetes would delete together with `owner`.
    pub fn owned_by(&self, owner: &str) -> Vec<String> {
        let uid = &self.get(owner)["metadata"]["uid"];
        self.find(|_, object| object["metadata"]["ownerReferences"][0]["uid"] == *uid)
    }

    /// Returns the paths of all objects of a kind.
    pub fn list(&self, resource: &str) -> Vec<String> {
        self.find(|key, _| key.resource == resource)
    }

    fn find(&self, is_match: impl Fn(&Key, &Value) -> bool) -> Vec<String> {
        let state = self.api.lock();
        let found = state
            .store
            .objects
            .iter()
            .filter(|(key, object)| is_match(key, object));
        found.map(|(key, _)| key.path()).collect()
    }

    pub fn create_object(&self, path: &str, object: Value) {
        let created = self.api.lock().store.create(&Key::parse(path), object);
        created.expect("the name is free");
    }

    pub fn create(&self, path: &str, spec: Value) {
        self.create_object(path, json!({ "spec": spec }));
    }

    /// Creates a resource whose `clusterRef` names `CLUSTER`.
    pub fn create_dependent(&self, path: &str, mut spec: Value) {
        let cluster = Key::parse(CLUSTER);
        spec["clusterRef"] = json!({ "name": cluster.name, "namespace": cluster.namespace });
        self.create(path, spec);
    }

    pub fn patch(&self, path: &str, patch: Value) {
        let patched = self.api.lock().store.patch(&Key::parse(path), &patch);
        patched.expect("the object exists");
    }

    /// Writes a status as the operator would have, so that the operator can remove its fields.
    pub fn apply_status(&self, path: &str, patch: &Value) {
        let store = &mut self.api.lock().store;
        let applied = store.apply(&Key::parse(path), "millrace-operator", true, patch);
        applied.expect("the object exists");
    }

    /// Dates an object this many minutes from now, because the wall clock cannot be advanced.
    pub fn set_creation_time(&self, path: &str, minutes: i64) {
        let time = Timestamp::now() + SignedDuration::from_mins(minutes);
        let metadata = json!({ "creationTimestamp": format!("{time:.0}") });
        self.patch(path, json!({ "metadata": metadata }));
    }

    pub fn patch_spec(&self, path: &str, spec: Value) {
        self.patch(path, json!({ "spec": spec }));
    }

    pub fn delete(&self, path: &str) {
        let deleted = self
            .api
            .lock()
            .store
            .delete(&Key::parse(path), &Value::Null);
        deleted.expect("the object exists");
    }

    /// Creates `CLUSTER`, starts its pods, and waits until it is ready. Without a broker, the
    /// cluster only gets as far as applying its dynamic settings.
    pub async fn create_ready_cluster(&self, spec: Value) {
        self.create(CLUSTER, spec);
        self.wait_for_object(STATEFUL_SET).await;
        self.sync_stateful_set();
        let reason = if self.broker.is_some() {
            "Ready"
        } else {
            "Configuring"
        };
        self.wait_for_reason(CLUSTER, reason).await;
    }

    /// Acts as the StatefulSet controller and the kubelets: creates the missing pods and volume
    /// claims, and starts the new pods. No node has the label `disk=none`.
    pub fn sync_stateful_set(&self) {
        let set = self.get(STATEFUL_SET);
        for id in 0..set["spec"]["replicas"].as_i64().expect("a number") {
            let claim = format!("persistentvolumeclaims/data-events-broker-{id}");
            if !self.exists(&claim) {
                let mut bound = set["spec"]["volumeClaimTemplates"][0].clone();
                bound["status"]["capacity"] = bound["spec"]["resources"]["requests"].clone();
                self.create_object(&claim, bound);
            }
            let pod = format!("pods/events-broker-{id}");
            if !self.exists(&pod) {
                self.create_object(&pod, set["spec"]["template"].clone());
            }
            let created = self.get(&pod);
            if created["spec"]["nodeSelector"]["disk"] == "none" {
                self.make_unschedulable(&pod);
            } else if created["status"].is_null() {
                self.make_ready(&pod);
            }
        }
        self.observe_stateful_set();
    }

    /// Reports that the StatefulSet controller has seen the current spec.
    fn observe_stateful_set(&self) {
        let set = self.get(STATEFUL_SET);
        let status = json!({ "observedGeneration": set["metadata"]["generation"] });
        self.patch(STATEFUL_SET, json!({ "status": status }));
    }

    /// Creates a ready pod from the template of a StatefulSet, a Deployment or a Job.
    pub fn start_pod(&self, path: &str, owner: &str) {
        self.create_object(path, self.get(owner)["spec"]["template"].take());
        self.make_ready(path);
    }

    pub fn make_ready(&self, path: &str) {
        let pod = self.get(path);
        let status = json!({
            "podIP": UNREACHABLE_IP,
            "conditions": [{ "type": "Ready", "status": "True" }],
            "containerStatuses": [{
                "name": pod["spec"]["containers"][0]["name"],
                "ready": true,
                "state": { "running": {} },
            }],
        });
        self.patch(path, json!({ "status": status }));
    }

    /// Creates a broker's pod for which the scheduler finds no node.
    pub fn create_unschedulable_pod(&self, path: &str) {
        self.create_object(path, self.get(STATEFUL_SET)["spec"]["template"].take());
        self.make_unschedulable(path);
    }

    pub fn make_unschedulable(&self, path: &str) {
        let condition =
            json!({ "type": "PodScheduled", "status": "False", "reason": "Unschedulable" });
        self.patch(path, json!({ "status": { "conditions": [condition] } }));
    }

    /// Returns whether the operator has deleted a pod, or has replaced it with one yet to start.
    pub fn is_restarting(&self, pod: &str) -> bool {
        self.get(pod)["status"].is_null()
    }

    pub async fn wait_for_restart(&self, pod: &str) {
        let what = format!("the restart of {pod}");
        self.wait_until(&what, || self.is_restarting(pod)).await;
    }

    /// Returns the number of pods that are not restarting.
    pub fn count_started_pods(&self) -> usize {
        let pods = self.list("pods");
        pods.iter().filter(|pod| !self.is_restarting(pod)).count()
    }

    /// Lets time pass, during which the StatefulSet controller sees changes but creates no pod.
    pub async fn run_without_new_pods(&self, seconds: u64) {
        for _ in 0..seconds {
            self.observe_stateful_set();
            self.run_for_secs(1).await;
        }
    }

    /// Marks a pod as not ready, with no container running.
    pub fn crash_pod(&self, path: &str) {
        let status = json!({ "conditions": [], "containerStatuses": [] });
        self.patch(path, json!({ "status": status }));
    }
}
