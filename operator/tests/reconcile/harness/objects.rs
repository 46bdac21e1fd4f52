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

    /// Acts as the StatefulSet controller: creates the missing pods and volume claims.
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
                self.start_pod(&pod, STATEFUL_SET);
            }
        }
        let status = json!({ "observedGeneration": set["metadata"]["generation"] });
        self.patch(STATEFUL_SET, json!({ "status": status }));
    }

    /// Creates a ready pod from the template of a StatefulSet, a Deployment or a Job.
    pub fn start_pod(&self, path: &str, owner: &str) {
        let mut pod = self.get(owner)["spec"]["template"].take();
        let status = json!({
            "podIP": UNREACHABLE_IP,
            "conditions": [{ "type": "Ready", "status": "True" }],
            "containerStatuses": [{
                "name": pod["spec"]["containers"][0]["name"],
                "ready": true,
                "state": { "running": {} },
            }],
        });
        pod["status"] = status;
        self.create_object(path, pod);
    }

    /// Creates a broker's pod for which the scheduler finds no node.
    pub fn create_unschedulable_pod(&self, path: &str) {
        let mut pod = self.get(STATEFUL_SET)["spec"]["template"].take();
        let condition =
            json!({ "type": "PodScheduled", "status": "False", "reason": "Unschedulable" });
        pod["status"] = json!({ "conditions": [condition] });
        self.create_object(path, pod);
    }

    /// Marks a pod as not ready, with no container running.
    pub fn crash_pod(&self, path: &str) {
        let status = json!({ "conditions": [], "containerStatuses": [] });
        self.patch(path, json!({ "status": status }));
    }
}
