//! The objects of the fake API server, with resource versions, generations, finalizers and
//! server-side apply. There is no validation, defaulting or garbage collection.

use super::managed_fields::{ManagedFields, Manager};
use axum::http::StatusCode;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tokio::sync::watch;

/// The namespace of an object whose path names none.
pub const NAMESPACE: &str = "kafka";

/// Identifies an object, or a collection if the name is empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub namespace: String,
    /// The plural name of the kind, as in a URL.
    pub resource: String,
    pub name: String,
}

impl Key {
    pub fn new(namespace: &str, resource: &str, name: &str) -> Key {
        Key {
            namespace: namespace.to_owned(),
            resource: resource.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Parses `[namespace:]resource/name`.
    pub fn parse(path: &str) -> Key {
        let (namespace, path) = path.split_once(':').unwrap_or((NAMESPACE, path));
        let (resource, name) = path.split_once('/').expect("a resource and a name");
        Key::new(namespace, resource, name)
    }

    pub fn path(&self) -> String {
        format!("{}/{}", self.resource, self.name)
    }
}

pub type ApiResult = Result<Value, StatusCode>;

#[derive(Default)]
pub struct Store {
    pub objects: BTreeMap<Key, Value>,
    /// All watch events. The current resource version is their number. An event that changes
    /// labels also has the `previous` object.
    pub events: watch::Sender<Vec<(Key, Value)>>,
}

impl Store {
    pub fn version(&self) -> usize {
        self.events.borrow().len()
    }

    pub fn get(&self, key: &Key) -> ApiResult {
        self.objects.get(key).cloned().ok_or(StatusCode::NOT_FOUND)
    }

    pub fn create(&mut self, key: &Key, mut object: Value) -> ApiResult {
        if self.objects.contains_key(key) {
            return Err(StatusCode::CONFLICT);
        }
        let metadata = json!({
            "namespace": key.namespace,
            "name": key.name,
            "uid": format!("uid-{:06}", self.version()),
            "generation": 1,
        });
        merge(&mut object["metadata"], &metadata);
        Ok(self.publish(key, "ADDED", object))
    }

    pub fn replace(&mut self, key: &Key, mut object: Value) -> ApiResult {
        let current = self.get(key)?;
        check_preconditions(&current, &object["metadata"])?;
        if object == current {
            return Ok(current);
        }
        if object["spec"] != current["spec"] {
            let generation = current["metadata"]["generation"].as_i64();
            object["metadata"]["generation"] = json!(generation.unwrap_or(0) + 1);
        }
        let metadata = &object["metadata"];
        let is_gone =
            metadata["deletionTimestamp"].is_string() && metadata["finalizers"][0].is_null();
        Ok(self.publish(key, if is_gone { "DELETED" } else { "MODIFIED" }, object))
    }

    /// Creates an object whose fields all belong to `manager`.
    pub fn create_as(&mut self, key: &Key, manager: &str, mut object: Value) -> ApiResult {
        record_update(Some(manager), &Value::Null, &mut object);
        self.create(key, object)
    }

    /// Applies a merge patch whose fields get no manager.
    pub fn patch(&mut self, key: &Key, patch: &Value) -> ApiResult {
        self.patch_as(key, None, patch)
    }

    pub fn patch_as(&mut self, key: &Key, manager: Option<&str>, patch: &Value) -> ApiResult {
        let current = self.get(key)?;
        let mut object = current.clone();
        merge(&mut object, patch);
        record_update(manager, &current, &mut object);
        self.replace(key, object)
    }

    /// Creates or patches an object, and overrides conflicts. Removes the fields that `manager` no
    /// longer sets, unless they have another manager.
    pub fn apply(&mut self, key: &Key, manager: &str, is_status: bool, patch: &Value) -> ApiResult {
        let manager = Manager {
            name: manager.to_owned(),
            is_apply: true,
            is_status,
        };
        let current = self.get(key).unwrap_or_default();
        check_preconditions(&current, &json!({ "uid": patch["metadata"]["uid"] }))?;
        let mut object = current.clone();
        let mut fields = ManagedFields::of(&current);
        fields.prune(&manager, &mut object);
        merge(&mut object, patch);
        fields.release_changed(&current, &object);
        fields.acquire(manager, &Value::Null, patch);
        fields.store(&mut object);
        if current.is_null() {
            self.create(key, object)
        } else {
            self.replace(key, object)
        }
    }

    pub fn delete(&mut self, key: &Key, preconditions: &Value) -> ApiResult {
        check_preconditions(&self.get(key)?, preconditions)?;
        let now = Timestamp::now().to_string();
        // The containers of a pod stop at once.
        let metadata = json!({ "deletionTimestamp": now, "deletionGracePeriodSeconds": 0 });
        self.patch(key, &json!({ "metadata": metadata }))
    }

    fn publish(&mut self, key: &Key, event_type: &str, mut object: Value) -> Value {
        object["metadata"]["resourceVersion"] = json!((self.version() + 1).to_string());
        let previous = if event_type == "DELETED" {
            self.objects.remove(key)
        } else {
            self.objects.insert(key.clone(), object.clone())
        };
        let mut event = json!({ "type": event_type, "object": object });
        if let Some(previous) = previous
            && previous["metadata"]["labels"] != object["metadata"]["labels"]
        {
            event["previous"] = previous;
        }
        self.events
            .send_modify(|events| events.push((key.clone(), event)));
        object
    }
}

fn check_preconditions(current: &Value, expected: &Value) -> Result<(), StatusCode> {
    for field in ["uid", "resourceVersion"] {
        if !expected[field].is_null() && expected[field] != current["metadata"][field] {
            return Err(StatusCode::CONFLICT);
        }
    }
    Ok(())
}

/// Applies a JSON merge patch (RFC 7386), or a strategic one that deletes items from a list.
fn merge(target: &mut Value, patch: &Value) {
    let (Some(fields), Some(changes)) = (target.as_object_mut(), patch.as_object()) else {
        return target.clone_from(patch);
    };
    for (name, change) in changes {
        if let Some(list) = name.strip_prefix("$deleteFromPrimitiveList/") {
            let deleted = change.as_array().expect("a list");
            if let Some(items) = fields.get_mut(list).and_then(Value::as_array_mut) {
                items.retain(|item| !deleted.contains(item));
            }
        } else if change.is_null() {
            fields.remove(name);
        } else {
            merge(fields.entry(name).or_insert(json!({})), change);
        }
    }
}

/// Updates the managed fields for a write other than an apply.
fn record_update(manager: Option<&str>, before: &Value, object: &mut Value) {
    let mut fields = ManagedFields::of(object);
    fields.release_changed(before, object);
    if let Some(name) = manager {
        let manager = Manager {
            name: name.to_owned(),
            is_apply: false,
            is_status: false,
        };
        fields.acquire(manager, before, object);
    }
    fields.store(object);
}
