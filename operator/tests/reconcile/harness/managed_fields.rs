//! Tracks the managers of each field in `metadata.managedFields`, as the API server does. Unlike in
//! Kubernetes, every list is owned as a whole and no map is.

use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The names of the fields that lead from an object to a value.
pub type FieldPath = Vec<String>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Manager {
    pub name: String,
    pub is_apply: bool,
    pub is_status: bool,
}

pub struct ManagedFields(BTreeMap<Manager, BTreeSet<FieldPath>>);

impl ManagedFields {
    pub fn of(object: &Value) -> ManagedFields {
        let entries = object["metadata"]["managedFields"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|entry| {
                let manager = Manager {
                    name: entry["manager"].as_str().expect("a manager").to_owned(),
                    is_apply: entry["operation"] == "Apply",
                    is_status: entry["subresource"] == "status",
                };
                let paths = leaf_paths(&entry["fieldsV1"])
                    .into_iter()
                    .map(|path| path.iter().map(|name| name[2..].to_owned()).collect());
                (manager, paths.collect())
            });
        ManagedFields(entries.collect())
    }

    /// Removes the fields that only `manager` owns from the object.
    pub fn prune(&mut self, manager: &Manager, object: &mut Value) {
        for path in self.0.remove(manager).unwrap_or_default() {
            if !self.0.values().any(|others| others.contains(&path)) {
                remove(object, &path);
            }
        }
    }

    /// Takes the fields that a write changes from their managers. The status is exempt, so that a
    /// test can prepare a status in the operator's place.
    pub fn release_changed(&mut self, before: &Value, after: &Value) {
        for (_, paths) in self.0.iter_mut().filter(|(manager, _)| !manager.is_status) {
            paths.retain(|path| field(before, path) == field(after, path));
        }
    }

    /// Gives `manager` the fields of `written` that differ from those of `before`.
    pub fn acquire(&mut self, manager: Manager, before: &Value, written: &Value) {
        let paths = leaf_paths(written)
            .into_iter()
            .filter(|path| is_managed(path) && field(before, path) != field(written, path));
        self.0.entry(manager).or_default().extend(paths);
    }

    pub fn store(mut self, object: &mut Value) {
        self.0.retain(|_, paths| !paths.is_empty());
        let entries = Vec::from_iter(self.0.into_iter().map(|(manager, paths)| {
            let mut fields = json!({});
            for path in paths {
                let names = path.iter().map(|name| format!("f:{name}"));
                *names.fold(&mut fields, |parent, name| &mut parent[name]) = json!({});
            }
            json!({
                "manager": manager.name,
                "operation": if manager.is_apply { "Apply" } else { "Update" },
                "subresource": manager.is_status.then_some("status"),
                "fieldsV1": fields,
            })
        }));
        if !entries.is_empty() || object["metadata"]["managedFields"].is_array() {
            object["metadata"]["managedFields"] = entries.into();
        }
    }
}

/// Returns the paths of all scalars, lists and empty maps.
pub fn leaf_paths(value: &Value) -> Vec<FieldPath> {
    let mut all = Vec::new();
    for (name, child) in value.as_object().into_iter().flatten() {
        let mut paths = leaf_paths(child);
        if paths.is_empty() {
            paths.push(FieldPath::new());
        }
        paths
            .iter_mut()
            .for_each(|path| path.insert(0, name.clone()));
        all.extend(paths);
    }
    all
}

pub fn field<'a>(object: &'a Value, path: &[String]) -> &'a Value {
    path.iter().fold(object, |parent, name| &parent[name])
}

fn is_managed(path: &[String]) -> bool {
    match path[0].as_str() {
        "apiVersion" | "kind" => false,
        "metadata" => path.get(1).is_some_and(|name| {
            ["labels", "annotations", "ownerReferences", "finalizers"].contains(&name.as_str())
        }),
        _ => true,
    }
}

/// Removes a field, and the maps that become empty. Returns whether nothing remains of `target`.
fn remove(target: &mut Value, path: &[String]) -> bool {
    let Some(fields) = target.as_object_mut() else {
        return true;
    };
    if let [name, rest @ ..] = path
        && fields
            .get_mut(name)
            .is_some_and(|child| remove(child, rest))
    {
        fields.remove(name);
    }
    fields.is_empty()
}
