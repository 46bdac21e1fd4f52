//! Tracks which topics a KafkaTopic owns, so that another namespace cannot take over an existing
//! topic without the cluster's consent.

use crate::api::grant::{self, Access, Denial};
use crate::api::{KafkaCluster, KafkaTopic};
use crate::dependent::ledger::{Owners, Recorded};
use crate::dependent::owner::{self, Contender};
use crate::dependent::{Dependent, Outcome};
use crate::object_key::ObjectKey;
use kube::ResourceExt as _;
use parking_lot::Mutex;
use std::collections::HashMap;

impl Contender for KafkaTopic {
    const NAME_FIELD: &'static str = "topicName";

    fn kafka_name(&self) -> &str {
        self.topic_name()
    }

    fn owned_id(&self) -> Option<&str> {
        let inherited = self.status.as_ref()?.inherited_topic_id.as_deref();
        self.topic_id().or(inherited)
    }

    fn access(&self, cluster: &KafkaCluster) -> Option<Access> {
        access(self, self.topic_name(), cluster).ok()
    }

    fn competes(&self, cluster: &KafkaCluster, _: &Owners) -> bool {
        let conditions = self.status.iter().flat_map(|status| &status.conditions);
        self.access(cluster).is_some() && !owner::is_adoption_denied(conditions)
    }
}

impl Recorded for KafkaTopic {
    fn owned_ids(&self) -> Vec<String> {
        let ids = self.owned_id().into_iter().chain(self.previous_topic_id());
        ids.filter(|id| millrace_client::uuid::parse(id).is_ok())
            .map(str::to_owned)
            .collect()
    }

    fn is_granted(&self, cluster: &KafkaCluster) -> bool {
        self.access(cluster).is_some()
    }
}

/// Returns what the cluster allows a KafkaTopic or a KafkaSchema to do with the named topic.
pub fn access(
    object: &impl Dependent,
    topic: &str,
    cluster: &KafkaCluster,
) -> Result<Access, Outcome> {
    if object.is_local() {
        return Ok(Access::Adopt);
    }

    let namespace = object.namespace().unwrap_or_default();
    grant::access(&cluster.spec.topic_grants(), &namespace, topic).map_err(|denial| {
        let cluster_key = object.cluster_key();
        let message = match denial {
            Denial::NoGrant => format!(
                "KafkaCluster {cluster_key} does not allow topics from this namespace; add \
                 {namespace} to its spec.allowedNamespaces or spec.grants"
            ),
            Denial::OutsidePrefixes(prefixes) => format!(
                "KafkaCluster {cluster_key} allows this namespace only topic names that start \
                 with {}; use such a name instead of {topic}, or extend its spec.grants",
                prefixes.join(" or ")
            ),
        };
        Outcome::rejected("NotAllowed", message)
    })
}

/// The IDs of the topics that this process created. An ID may reach the status only in a later
/// reconcile.
#[derive(Debug, Default)]
pub struct CreatedTopics(Mutex<HashMap<ObjectKey, (Creator, String)>>);

/// A KafkaTopic at the time when it created a topic. The ID no longer applies once the object is
/// replaced, names another topic, or has recorded a newer ID.
#[derive(Debug, PartialEq)]
struct Creator {
    uid: Option<String>,
    cluster: ObjectKey,
    topic_name: String,
    owned_id: Option<String>,
}

impl Creator {
    fn of(topic: &KafkaTopic) -> Creator {
        Creator {
            uid: topic.uid(),
            cluster: topic.cluster_key(),
            topic_name: topic.topic_name().to_owned(),
            owned_id: topic.owned_id().map(str::to_owned),
        }
    }
}

impl CreatedTopics {
    pub fn record(&self, topic: &KafkaTopic, topic_id: String) {
        self.0
            .lock()
            .insert(ObjectKey::of(topic), (Creator::of(topic), topic_id));
    }

    /// Returns whether `topic` has created or adopted the topic with this ID.
    pub fn is_managed(&self, topic: &KafkaTopic, id: &str) -> bool {
        topic.topic_id() == Some(id) || self.unrecorded_id(topic).as_deref() == Some(id)
    }

    /// Returns whether the topic with this ID belongs to `topic`, even if its status is forged.
    pub fn is_owned(&self, topic: &KafkaTopic, id: &str, owners: &Owners) -> bool {
        let is_in_status = topic.owned_id() == Some(id) || topic.previous_topic_id() == Some(id);
        (is_in_status && owners.confirms(topic, id))
            || self.unrecorded_id(topic).as_deref() == Some(id)
    }

    /// Returns the ID of a topic that `topic` has created, if it is not in the status yet.
    pub fn unrecorded_id(&self, topic: &KafkaTopic) -> Option<String> {
        let created = self.0.lock();
        let (creator, id) = created.get(&ObjectKey::of(topic))?;
        (*creator == Creator::of(topic)).then(|| id.clone())
    }

    /// Drops the ID once the object's owned ID has changed. It would otherwise apply again after a
    /// restore of the cluster's volumes has brought back the earlier owned ID.
    pub fn forget_outdated(&self, topic: &KafkaTopic) {
        let mut created = self.0.lock();
        let key = ObjectKey::of(topic);
        let entry = created.get(&key);
        if entry.is_some_and(|(creator, _)| creator.owned_id.as_deref() != topic.owned_id()) {
            created.remove(&key);
        }
    }

    pub fn forget(&self, key: &ObjectKey) {
        self.0.lock().remove(key);
    }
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
        assert!(!created.is_managed(&topic("1"), "a"));
        created.record(&topic("1"), "a".to_owned());
        assert!(created.is_managed(&topic("1"), "a"));
        assert!(!created.is_managed(&topic("1"), "b"), "recreated topic");
        assert!(!created.is_managed(&topic("2"), "a"), "recreated object");
        let mut corrected = topic("1");
        corrected.spec.topic_name = Some("baskets".to_owned());
        assert!(!created.is_managed(&corrected, "a"), "another topic name");
    }
}
