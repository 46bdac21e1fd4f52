//! The watched topics or users, indexed by their names in Kafka. Every reconcile looks for other
//! objects with its own name, and must not scan all objects to do so.
//!
//! **Invariant:** the index matches the store whenever a reconcile runs, because the controller
//! calls [`NameIndex::update`] for each change before it polls any reconcile.

use super::owner::Contender;
use crate::object_key::ObjectKey;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{ObjectRef, Store};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

pub struct NameIndex<K: Contender> {
    store: Store<DeserializeGuard<K>>,
    entries: Mutex<IndexEntries<K>>,
}

struct IndexEntries<K> {
    /// The name under which each object is indexed.
    names: HashMap<ObjectKey, String>,
    objects: BTreeMap<(String, ObjectKey), Arc<DeserializeGuard<K>>>,
}

impl<K: Contender> NameIndex<K> {
    pub fn new(store: Store<DeserializeGuard<K>>) -> NameIndex<K> {
        let entries = Mutex::new(IndexEntries {
            names: HashMap::new(),
            objects: BTreeMap::new(),
        });
        NameIndex { store, entries }
    }

    /// Indexes the object as the store has it now. An object that cannot be parsed has no name.
    pub fn update(&self, key: &ObjectKey) {
        let mut entries = self.entries.lock();
        if let Some(name) = entries.names.remove(key) {
            entries.objects.remove(&(name, key.clone()));
        }
        let reference = ObjectRef::new(&key.name).within(&key.namespace);
        if let Some(object) = self.store.get(&reference)
            && let Ok(parsed) = &object.0
        {
            let name = parsed.kafka_name().to_owned();
            entries.names.insert(key.clone(), name.clone());
            entries.objects.insert((name, key.clone()), object);
        }
    }

    /// Returns an object that has this name in Kafka and satisfies `is_match`.
    pub fn find(&self, name: &str, is_match: impl Fn(&K) -> bool) -> Option<ObjectKey> {
        let lowest_key = ObjectKey {
            namespace: String::new(),
            name: String::new(),
        };
        let entries = self.entries.lock();
        let following = entries.objects.range((name.to_owned(), lowest_key)..);
        let ((_, key), _) = following
            .take_while(|((other, _), _)| other == name)
            .find(|(_, object)| object.0.as_ref().is_ok_and(&is_match))?;
        Some(key.clone())
    }
}
