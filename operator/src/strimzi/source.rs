//! One of Strimzi's objects during its conversion. Fields are addressed by JSON pointers, and a
//! field that has been taken is `null`.

use super::Conversion;
use crate::api::GROUP;
use crate::api::validation::Schema;
use serde_json::{Map, Value, json};
use std::fmt;

const CLUSTER_LABEL: &str = "/metadata/labels/strimzi.io~1cluster";

/// The fields that identify the object, that Kubernetes maintains, or that only turn on KRaft.
const BOOKKEEPING: [&str; 15] = [
    "/apiVersion",
    "/kind",
    "/status",
    "/metadata/name",
    "/metadata/namespace",
    "/metadata/uid",
    "/metadata/resourceVersion",
    "/metadata/generation",
    "/metadata/creationTimestamp",
    "/metadata/managedFields",
    "/metadata/finalizers",
    "/metadata/annotations/kubectl.kubernetes.io~1last-applied-configuration",
    "/metadata/annotations/strimzi.io~1kraft",
    "/metadata/annotations/strimzi.io~1node-pools",
    CLUSTER_LABEL,
];

pub struct SourceObject<'a> {
    pub kind: &'a str,
    pub name: &'a str,
    original: &'a Value,
    remaining: Value,
    warnings: Vec<String>,
    errors: Vec<String>,
}

impl<'a> SourceObject<'a> {
    pub fn new(original: &'a Value) -> SourceObject<'a> {
        let mut source = SourceObject {
            kind: original["kind"].as_str().unwrap_or_default(),
            name: original["metadata"]["name"].as_str().unwrap_or_default(),
            original,
            remaining: original.clone(),
            warnings: Vec::new(),
            errors: Vec::new(),
        };
        for pointer in BOOKKEEPING {
            source.take(pointer);
        }
        if original["spec"] == json!({}) {
            source.take("/spec");
        }
        source
    }

    /// Returns a field of the input, even if it has been taken.
    pub fn get(&self, pointer: &str) -> &'a Value {
        self.original.pointer(pointer).unwrap_or(&Value::Null)
    }

    /// Returns the pointers to the items of a list.
    pub fn items(&self, pointer: &str) -> Vec<String> {
        let count = self.get(pointer).as_array().map_or(0, Vec::len);
        (0..count)
            .map(|index| format!("{pointer}/{index}"))
            .collect()
    }

    pub fn cluster_name(&self) -> Option<&'a str> {
        self.get(CLUSTER_LABEL).as_str()
    }

    pub fn take(&mut self, pointer: &str) -> Value {
        let field = self.remaining.pointer_mut(pointer);
        field.map(Value::take).unwrap_or_default()
    }

    /// Takes those parts of a field that have the same names in `schema`.
    pub fn take_known(&mut self, pointer: &str, schema: &Value) -> Value {
        let field = self.remaining.pointer_mut(pointer);
        field.map_or(Value::Null, |field| take_known(field, schema))
    }

    /// Renames a field of the map at `pointer`, unless the new name is set too.
    pub fn rename(&mut self, pointer: &str, old: &str, new: &str) {
        let value = self.get(pointer)[old].clone();
        if !value.is_null() && self.set_default(pointer, new, value) {
            self.take(&format!("{pointer}/{old}"));
        }
    }

    /// Adds a field to the map at `pointer`. Returns false if the field is set or there is no map.
    pub fn set_default(&mut self, pointer: &str, name: &str, value: Value) -> bool {
        match self.remaining.pointer_mut(pointer) {
            Some(map) if map.is_object() && map[name].is_null() => {
                map[name] = value;
                true
            }
            _ => false,
        }
    }

    /// Leaves out a field, and reports the reason if the field is set.
    pub fn omit(&mut self, pointer: &str, reason: &str) {
        if !self.take(pointer).is_null() {
            self.warn(pointer, &format!("not converted: {reason}"));
        }
    }

    pub fn warn(&mut self, pointer: &str, message: &str) {
        let warning = format!("{self}: {}: {message}", field_path(pointer));
        self.warnings.push(warning);
    }

    pub fn reject(&mut self, pointer: &str, message: &str) {
        let error = format!("{self}: {}: {message}", field_path(pointer));
        self.errors.push(error);
    }

    /// Returns Millrace's resource of the same name, and reports the rules that it violates.
    pub fn build(&mut self, kind: &str, schema: &Schema, mut spec: Value) -> Value {
        remove_nulls(&mut spec);
        let resource = json!({
            "apiVersion": format!("{GROUP}/v1"),
            "kind": kind,
            "metadata": { "name": self.name },
            "spec": spec,
        });
        for violation in schema.check(&resource, None) {
            let error = format!("{self}: the new {kind} would be invalid: {violation}");
            self.errors.push(error);
        }
        resource
    }

    /// Adds the messages so far, and one for each field that has not been taken.
    pub fn report_to(mut self, conversion: &mut Conversion) {
        for pointer in untaken_fields(self.original, &self.remaining, "") {
            let guards_listener = self.kind == "Kafka" && pointer.contains("/authentication");
            if guards_listener || pointer.contains("/authorization") {
                let message = "has no equivalent and may restrict access; remove it to go without";
                self.reject(&pointer, message);
            } else {
                self.warn(&pointer, "not converted");
            }
        }
        conversion.warnings.append(&mut self.warnings);
        conversion.errors.append(&mut self.errors);
    }
}

impl fmt::Display for SourceObject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

fn take_known(value: &mut Value, schema: &Value) -> Value {
    match (value, schema["properties"].as_object()) {
        (Value::Object(fields), Some(known)) if !fields.is_empty() => {
            let taken = fields.iter_mut().filter_map(|(name, field)| {
                Some((name.clone(), take_known(field, known.get(name)?)))
            });
            Value::Object(Map::from_iter(taken))
        }
        (Value::Array(items), _) if !items.is_empty() => items
            .iter_mut()
            .map(|item| take_known(item, &schema["items"]))
            .collect(),
        (value, _) => value.take(),
    }
}

/// Returns the pointers to the outermost fields from which nothing has been taken.
fn untaken_fields(original: &Value, remaining: &Value, pointer: &str) -> Vec<String> {
    match remaining {
        Value::Null => Vec::new(),
        Value::Object(fields) if remaining != original => fields
            .iter()
            .flat_map(|(name, field)| {
                let escaped = name.replace('/', "~1");
                untaken_fields(&original[name], field, &format!("{pointer}/{escaped}"))
            })
            .collect(),
        Value::Array(items) if remaining != original => items
            .iter()
            .enumerate()
            .flat_map(|(index, item)| {
                untaken_fields(&original[index], item, &format!("{pointer}/{index}"))
            })
            .collect(),
        _ => vec![pointer.to_owned()],
    }
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// Formats a pointer as Kubernetes names a field, as in `spec.listeners[0].port`.
fn field_path(pointer: &str) -> String {
    let path: String = pointer
        .split('/')
        .map(|segment| match segment.parse::<usize>() {
            Ok(index) => format!("[{index}]"),
            Err(_) => format!(".{}", segment.replace("~1", "/")),
        })
        .collect();
    path.trim_start_matches('.').to_owned()
}
