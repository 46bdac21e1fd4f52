//! Writes an object's status when it has changed, and publishes an event for the change.

use crate::api::conditions::Condition;
use crate::events::{EventInfo, EventPublisher};
use crate::object_key::ObjectKey;
use crate::objects::names;
use kube::api::{Api, Patch, PatchParams};
use kube::core::{DeserializeGuard, NamespaceResourceScope};
use kube::{Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt::Debug;

pub trait HasConditions {
    fn conditions(&self) -> &[Condition];

    /// Returns the events for changes in conditions other than `Ready`.
    fn other_events(&self, _before: &[Condition]) -> Vec<EventInfo> {
        Vec::new()
    }
}

#[derive(Clone)]
pub struct StatusReporter {
    client: Client,
    manager: &'static str,
    pub events: EventPublisher,
}

impl StatusReporter {
    pub fn new(client: Client, events: EventPublisher) -> StatusReporter {
        StatusReporter {
            client,
            manager: names::MANAGER,
            events,
        }
    }

    /// Returns a reporter for a second controller of the same objects, which owns other fields.
    pub fn with_manager(&self, manager: &'static str) -> StatusReporter {
        StatusReporter {
            manager,
            ..self.clone()
        }
    }

    /// Writes the status if it differs from `before`.
    ///
    /// The write succeeds only if the object still has the resource version that was read. A status
    /// holds state, such as a cluster ID, a scale-down's phase or the ID of the topic to delete. A
    /// stale read must neither undo that state nor pass it on to a new object of the same name.
    pub async fn report<K, S>(
        &self,
        object: &K,
        before: Option<&S>,
        status: &S,
    ) -> Result<(), kube::Error>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned,
        S: HasConditions + PartialEq + Serialize,
    {
        if before == Some(status) {
            return Ok(());
        }

        let key = ObjectKey::of(object);
        let patch = json!({
            "apiVersion": K::api_version(&()),
            "kind": K::kind(&()),
            "metadata": { "name": key.name, "resourceVersion": object.meta().resource_version },
            "status": status,
        });
        // The response may not parse, because a handover also writes to malformed objects.
        let api: Api<DeserializeGuard<K>> = Api::namespaced(self.client.clone(), &key.namespace);
        let parameters = PatchParams::apply(self.manager).force();
        api.patch_status(&key.name, &parameters, &Patch::Apply(&patch))
            .await?;

        let before = before.map_or(&[][..], HasConditions::conditions);
        let mut events = status.other_events(before);
        events.extend(EventInfo::from_transition(before, status.conditions()));
        // `Ready` can repeat the reason of another condition.
        events.dedup_by(|next, previous| next.reason == previous.reason);
        for event in events {
            let kind = K::kind(&());
            let EventInfo { reason, note, .. } = &event;
            tracing::info!(%kind, object = %key, reason, "{note}");
            self.events.publish(&object.object_ref(&()), &event).await;
        }
        Ok(())
    }
}
