//! Merges user overrides into generated objects, much like a `kubectl` strategic merge patch.

use serde_json::{Map, Value};

/// Merges `patch` into `base`. Maps are merged recursively, and `null` deletes a key. Lists whose
/// items all have a merge key are merged by that key. Any other value replaces the base.
pub fn merge_json(base: Value, patch: Value) -> Value {
    match (base, patch) {
        (Value::Object(base), Value::Object(patch)) => Value::Object(merge_maps(base, patch)),
        (Value::Array(base), Value::Array(patch))
            if has_merge_keys(&base) && has_merge_keys(&patch) =>
        {
            Value::Array(merge_lists(base, patch))
        }
        (_, patch) => patch,
    }
}

fn merge_maps(mut base: Map<String, Value>, patch: Map<String, Value>) -> Map<String, Value> {
    for (name, value) in patch {
        match (value, base.remove(&name)) {
            (Value::Null, _) => {}
            (value, Some(existing)) => {
                base.insert(name, merge_json(existing, value));
            }
            (value, None) => {
                base.insert(name, value);
            }
        }
    }
    base
}

fn has_merge_keys(list: &[Value]) -> bool {
    !list.is_empty() && list.iter().all(|item| merge_key(item).is_some())
}

/// Returns a list item's merge key. Paths take precedence over `name`, because one volume can be
/// mounted at several paths.
fn merge_key(item: &Value) -> Option<&str> {
    let keys = ["mountPath", "devicePath", "name"];
    keys.iter().find_map(|key| item.get(key))?.as_str()
}

fn merge_lists(mut base: Vec<Value>, patch: Vec<Value>) -> Vec<Value> {
    for item in patch {
        match base
            .iter_mut()
            .find(|existing| merge_key(existing) == merge_key(&item))
        {
            Some(existing) => *existing = merge_json(existing.take(), item),
            None => base.push(item),
        }
    }
    base
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn check(base: Value, patch: Value, expected: Value) {
        assert_eq!(merge_json(base, patch), expected);
    }

    #[test]
    fn maps_are_merged_and_null_deletes() {
        check(
            json!({"a": 1, "b": {"c": 2, "d": 3}}),
            json!({"b": {"c": 4, "d": null}, "e": 5}),
            json!({"a": 1, "b": {"c": 4}, "e": 5}),
        );
    }

    #[test]
    fn containers_are_merged_by_name_and_arguments_replaced() {
        check(
            json!([{"name": "broker", "image": "one", "args": ["a", "b"]}]),
            json!([{"name": "broker", "args": ["c"]}, {"name": "sidecar"}]),
            json!([{"name": "broker", "image": "one", "args": ["c"]}, {"name": "sidecar"}]),
        );
    }

    #[test]
    fn a_volume_is_mounted_at_several_paths() {
        let data = json!({"name": "data", "mountPath": "/var/lib/millrace"});
        let more = json!({"name": "data", "mountPath": "/extra", "subPath": "extra"});
        check(json!([data]), json!([more]), json!([data, more]));
    }
}
