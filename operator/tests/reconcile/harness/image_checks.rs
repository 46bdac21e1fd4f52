//! Runs the Jobs that check broker images, in place of the Job controller and the kubelet.

use super::store::{Key, Store};
use serde_json::{Value, json};
use std::collections::HashMap;

#[derive(Default)]
pub struct ImageChecks {
    /// The state of the container for each image, or `null` if its pod is never created. Other
    /// images support every level.
    pub states: HashMap<&'static str, Value>,
}

impl ImageChecks {
    /// Creates or deletes the pod of a Job that has just been written. The pod has the Job's name.
    pub fn sync_pod(&self, store: &mut Store, job: &Key) {
        if !job.name.contains("-check-") {
            return;
        }
        let key = Key::new(&job.namespace, "pods", &job.name);
        let Ok(mut job) = store.get(job) else {
            store.objects.remove(&key);
            return;
        };

        let mut pod = job["spec"]["template"].take();
        let container = &pod["spec"]["containers"][0];
        let state = match self
            .states
            .get(container["image"].as_str().expect("an image"))
        {
            Some(Value::Null) => return,
            Some(state) => state.clone(),
            None => supports_level(i16::MAX),
        };
        let status = json!({ "name": container["name"], "state": state });
        pod["status"] = json!({ "containerStatuses": [status] });
        // The pod exists already if the Job was only updated.
        store.create(&key, pod).ok();
    }
}

/// Returns the state of a container that has reported this highest level.
pub fn supports_level(highest: i16) -> Value {
    let levels = json!({ "millrace.version": { "min": 1, "max": highest } });
    json!({ "terminated": { "exitCode": 0, "message": levels.to_string() } })
}
