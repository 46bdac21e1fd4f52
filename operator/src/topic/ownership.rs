//! Tracks which topics a KafkaTopic owns, so that another namespace cannot take over an existing
//! topic without the cluster's consent.

use crate::api::KafkaTopic;
use crate::api::conditions::READY;
use crate::object_key::ObjectKey;
use kube::ResourceExt as _;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The status reason of a KafkaTopic whose topic exists and may not be adopted.
pub const ADOPTION_NOT_ALLOWED: &str = "AdoptionNotAllowed";

/// The topics that this process created. A topic's ID reaches the status only in a later reconcile.
#[derive(Debug, Default)]
pub struct CreatedTopics(Mutex<HashMap<ObjectKey, Created>>);

#[derive(Debug)]
struct Created {
    /// Distinguishes a recreated KafkaTopic from its predecessor.
    uid: Option<String>,
    topic_id: String,
}

impl CreatedTopics {
    pub fn record(&self, topic: &KafkaTopic, topic_id: String) {
        let uid = topic.uid();
        self.lock()
            .insert(ObjectKey::of(topic), Created { uid, topic_id });
    }

    /// Returns whether `topic` created or already manages the topic with this ID.
    pub fn is_owned(&self, topic: &KafkaTopic, topic_id: &str) -> bool {
        self.owned_ids(topic).contains(topic_id)
    }

    /// Returns the ID in the status and the ID of the topic that `topic` last created. If the topic
    /// was recreated, the two can differ, and either can be the current one.
    pub fn owned_ids(&self, topic: &KafkaTopic) -> BTreeSet<String> {
        let mut ids = BTreeSet::from_iter(topic.topic_id().map(str::to_owned));
        if let Some(created) = self.lock().get(&ObjectKey::of(topic))
            && created.uid == topic.uid()
        {
            ids.insert(created.topic_id.clone());
        }
        ids
    }

    pub fn forget(&self, key: &ObjectKey) {
        self.lock().remove(key);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectKey, Created>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether the KafkaTopic was denied its topic. Such an object must not block another
/// KafkaTopic that is entitled to the topic.
pub fn is_adoption_denied(topic: &KafkaTopic) -> bool {
    let mut conditions = topic.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.type_ == READY && condition.reason == ADOPTION_NOT_ALLOWED)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn topic(uid: &str) -> KafkaTopic {
        serde_json::from_value(json!({
            "apiVersion": "millrace.dev/v1", "kind": "KafkaTopic",
            "metadata": { "name": "carts", "namespace": "shop", "uid": uid },
            "spec": { "clusterRef": { "name": "events" } },
        }))
        .expect("a topic")
    }

    #[test]
    fn only_the_creating_object_owns_a_topic() {
        let created = CreatedTopics::default();
        assert!(!created.is_owned(&topic("1"), "a"));
        created.record(&topic("1"), "a".to_owned());
        assert!(created.is_owned(&topic("1"), "a"));
        assert!(!created.is_owned(&topic("1"), "b"), "recreated topic");
        assert!(!created.is_owned(&topic("2"), "a"), "recreated object");
    }
}
