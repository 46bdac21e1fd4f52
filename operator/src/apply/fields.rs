//! Reads `metadata.managedFields`, in which the API server records the fields of each manager.
//!
//! A write that changes or removes a field also removes that field from the entries of all other
//! managers. An object is therefore unedited if the operator's entry still lists every field of the
//! manifest. Unlike a comparison of values, this test is not misled by defaults, normalized
//! quantities or mutating webhooks.
//!
//! An entry is a tree in the FieldsV1 format. `f:<name>` is a field, `k:<keys>` is a list item with
//! these keys, `v:<value>` is a member of a set, and `{}` is a value that is owned as a whole.

use crate::objects::names;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry, ObjectMeta};
use serde_json::{Map, Value, json};

/// Returns the fields that `manager` has applied and still owns, other than those of the status.
pub fn applied_fields<'a>(object: &'a ObjectMeta, manager: &str) -> Option<&'a Value> {
    let entry = object
        .managed_fields
        .iter()
        .flatten()
        .find(|entry| is_entry_of(entry, manager, "Apply"))?;
    Some(&entry.fields_v1.as_ref()?.0)
}

/// Returns whether the operator owns every field that the manifest's `body` sets.
pub fn owns_all(object: &ObjectMeta, body: &Value) -> bool {
    let Some(fields) = applied_fields(object, names::MANAGER) else {
        return false;
    };
    // The fields that identify an object have no manager.
    let mut body = body.clone();
    for path in [
        "/apiVersion",
        "/kind",
        "/metadata/name",
        "/metadata/namespace",
    ] {
        if let Some(field) = body.pointer_mut(path) {
            *field = Value::Null;
        }
    }
    covers(fields, &body)
}

/// Returns whether the entry is that of a tool that has created the object from a backup. Such a
/// tool owns every field, including the operator's label.
pub fn is_from_restore(entry: &ManagedFieldsEntry) -> bool {
    let label = format!("f:{}", names::MANAGED_BY_LABEL);
    let owns_label = |fields: &FieldsV1| fields.0["f:metadata"]["f:labels"][&label].is_object();
    let manager = entry.manager.as_deref().unwrap_or_default();
    !manager.starts_with(names::MANAGER) && entry.fields_v1.as_ref().is_some_and(owns_label)
}

pub fn is_from_own_merge_patch(entry: &ManagedFieldsEntry) -> bool {
    is_entry_of(entry, names::MANAGER, "Update")
}

/// Returns the object's entries, of which the selected ones no longer own any value. Server-side
/// apply removes a field only if no other entry lists it.
pub fn release(
    object: &ObjectMeta,
    is_selected: fn(&ManagedFieldsEntry) -> bool,
) -> Vec<ManagedFieldsEntry> {
    let mut entries = object.managed_fields.clone().unwrap_or_default();
    for entry in entries.iter_mut().filter(|entry| is_selected(entry)) {
        // If no entry remained, the next apply would give all fields to `before-first-apply`.
        entry.fields_v1 = Some(FieldsV1(json!({ "f:metadata": { "f:labels": {} } })));
    }
    entries
}

fn is_entry_of(entry: &ManagedFieldsEntry, manager: &str, operation: &str) -> bool {
    entry.manager.as_deref() == Some(manager)
        && entry.operation.as_deref() == Some(operation)
        && entry.subresource.as_deref().is_none_or(str::is_empty)
}

fn covers(fields: &Value, value: &Value) -> bool {
    if fields.as_object().is_some_and(Map::is_empty) {
        return true;
    }
    match value {
        Value::Null => true,
        // An apply records every empty map, even one that is not stored, but not every empty list.
        Value::Object(children) if children.is_empty() => fields.is_object(),
        Value::Object(children) => children
            .iter()
            .all(|(name, child)| covers(&fields[format!("f:{name}")], child)),
        Value::Array(items) => items.iter().all(|item| {
            fields
                .as_object()
                .into_iter()
                .flatten()
                .any(|(element, fields)| identifies(element, item) && covers(fields, item))
        }),
        _ => false,
    }
}

/// Returns whether a `k:` or `v:` path element refers to the list item.
fn identifies(element: &str, item: &Value) -> bool {
    let (prefix, text) = element.split_once(':').unwrap_or_default();
    match (prefix, serde_json::from_str::<Value>(text)) {
        ("v", Ok(value)) => value == *item,
        // A manifest may omit a key that has a default, such as a port's protocol.
        ("k", Ok(Value::Object(keys))) => keys
            .iter()
            .all(|(name, key)| item.get(name).is_none_or(|value| value == key)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_of_any_field_or_list_item_is_noticed() {
        let body = json!({
            "emptyDir": {},
            "env": [],
            "finalizers": ["a"],
            "selector": { "app": "gateway" },
            "ports": [{ "name": "rest", "port": 80 }, { "name": "registry", "port": 81 }],
        });
        let port = json!({ ".": {}, "f:name": {}, "f:port": {} });
        let key = |port: u16| format!(r#"k:{{"port":{port},"protocol":"TCP"}}"#);
        let fields = json!({
            "f:finalizers": { r#"v:"a""#: {} },
            "f:emptyDir": {},
            "f:selector": {},
            "f:ports": { key(80): port, key(81): port },
        });
        assert!(covers(&fields, &body));
        for loss in [
            json!({ "f:emptyDir": null }),
            json!({ "f:finalizers": null }),
            json!({ "f:selector": null }),
            json!({ "f:ports": { key(81): null } }),
            json!({ "f:ports": { key(80): { "f:name": null } } }),
        ] {
            let remaining = crate::objects::merge_json(fields.clone(), loss);
            assert!(!covers(&remaining, &body), "{remaining}");
        }
    }
}
