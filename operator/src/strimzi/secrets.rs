//! Carries over the CAs and passwords, so that clients need only a new address.
//!
//! Both operators give their Secrets the same names. The credentials therefore go into Secrets with
//! other names, which the new resources refer to. Values stay in Base64 and appear in no message.

use super::source::SourceObject;
use crate::pki::{CERTIFICATE_KEY, PRIVATE_KEY_KEY};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The Secrets of the input, and those that the output needs. Both maps hold `data` by name.
pub struct Secrets<'a> {
    input: BTreeMap<&'a str, &'a Value>,
    output: BTreeMap<String, Value>,
}

impl<'a> Secrets<'a> {
    pub fn new(objects: &'a [Value]) -> Secrets<'a> {
        let input = objects
            .iter()
            .filter(|object| object["kind"] == "Secret")
            .filter_map(|secret| Some((secret["metadata"]["name"].as_str()?, secret.get("data")?)))
            .collect();
        Secrets {
            input,
            output: BTreeMap::new(),
        }
    }

    /// Joins the certificate and the key of a CA, and returns the name of the new Secret.
    pub fn import_authority(&mut self, key_secret: &str) -> Option<String> {
        let data = json!({
            CERTIFICATE_KEY: self.value(&format!("{key_secret}-cert"), "ca.crt")?,
            PRIVATE_KEY_KEY: self.value(key_secret, "ca.key")?,
        });
        Some(self.import(key_secret, data))
    }

    /// Copies a user's password, and returns the `authentication.password` that refers to it.
    pub fn import_password(&mut self, secret: &str) -> Option<Value> {
        let data = json!({ "password": self.value(secret, "password")? });
        let name = self.import(secret, data);
        Some(json!({ "valueFrom": { "secretKeyRef": { "name": name, "key": "password" } } }))
    }

    /// Copies the Secret that the field at `pointer` names, if that field is set.
    pub fn copy_referenced(&mut self, source: &mut SourceObject<'_>, pointer: &str) {
        let Some(name) = source.get(pointer).as_str() else {
            return;
        };
        if let Some(&data) = self.input.get(name) {
            self.output.insert(name.to_owned(), data.clone());
            let message = format!("Secret {name} is copied once, and the copy is never renewed");
            source.warn(pointer, &message);
        } else {
            let message = format!("the input lacks Secret {name}; create it in the new namespace");
            source.warn(pointer, &message);
        }
    }

    pub fn into_manifests(self) -> impl Iterator<Item = Value> {
        self.output.into_iter().map(|(name, data)| {
            json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": { "name": name },
                "data": data,
            })
        })
    }

    fn value(&self, secret: &str, key: &str) -> Option<&str> {
        self.input.get(secret)?.get(key)?.as_str()
    }

    fn import(&mut self, original_name: &str, data: Value) -> String {
        let name = format!("{original_name}-imported");
        self.output.insert(name.clone(), data);
        name
    }
}
