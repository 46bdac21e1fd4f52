//! Kubernetes Events, which show the operator's decisions and their reasons in `kubectl describe`.

use crate::api::conditions::{Condition, READY, STALLED};
use k8s_openapi::api::core::v1::{Event as StoredEvent, ObjectReference};
use kube::Client;
use kube::api::{Api, ListParams};
use kube::runtime::events::{Event, EventType, Recorder, Reporter};

/// The API server rejects events with longer notes.
const MAX_NOTE_BYTES: usize = 1000;
/// Kubernetes merges repeated events, so an object rarely has more warnings than this.
const MAX_LISTED_WARNINGS: u32 = 50;

#[derive(Clone)]
pub struct EventPublisher {
    recorder: Recorder,
}

/// The contents of an event to publish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventInfo {
    pub is_warning: bool,
    /// A machine-readable reason in CamelCase.
    pub reason: String,
    pub note: String,
}

impl EventInfo {
    /// Returns an event for a change in the `Ready` condition's reason, or `None` if the reason is
    /// unchanged. An object that is ready from the start gets none, which saves a write for each
    /// topic.
    pub fn from_transition(before: &[Condition], after: &[Condition]) -> Option<EventInfo> {
        let ready = |conditions: &[Condition]| {
            conditions
                .iter()
                .find(|condition| condition.type_ == READY)
                .cloned()
        };
        let current = ready(after)?;
        let reason_before = ready(before).map_or(READY.to_owned(), |before| before.reason);
        if reason_before == current.reason {
            return None;
        }
        let is_stalled = after.iter().any(|condition| condition.type_ == STALLED);
        Some(EventInfo {
            is_warning: is_stalled,
            reason: current.reason,
            note: current.message,
        })
    }
}

impl EventPublisher {
    pub fn new(client: Client, identity: &str) -> EventPublisher {
        let reporter = Reporter {
            controller: crate::objects::names::MANAGER.to_owned(),
            instance: Some(identity.to_owned()),
        };
        EventPublisher {
            recorder: Recorder::new(client, reporter),
        }
    }

    /// Publishes an event on a best-effort basis. A failure is only logged.
    pub async fn publish(&self, reference: &ObjectReference, info: &EventInfo) {
        let mut note = info.note.clone();
        if note.len() > MAX_NOTE_BYTES {
            note.truncate(note.floor_char_boundary(MAX_NOTE_BYTES));
        }
        let event = Event {
            type_: if info.is_warning {
                EventType::Warning
            } else {
                EventType::Normal
            },
            reason: info.reason.clone(),
            note: Some(note),
            action: "Reconcile".to_owned(),
            secondary: None,
        };
        if let Err(error) = self.recorder.publish(&event, reference).await {
            tracing::debug!(%error, reason = info.reason, "cannot publish an event");
        }
    }
}

/// Returns the newest Warning event about the object with this UID, if it can be read.
pub async fn latest_warning(client: &Client, namespace: &str, uid: &str) -> Option<String> {
    let events: Api<StoredEvent> = Api::namespaced(client.clone(), namespace);
    let selected = ListParams::default()
        .fields(&format!("involvedObject.uid={uid},type=Warning"))
        .limit(MAX_LISTED_WARNINGS);
    let latest = events
        .list(&selected)
        .await
        .ok()?
        .into_iter()
        .max_by_key(|event| {
            let time = event.last_timestamp.as_ref();
            time.or(event.metadata.creation_timestamp.as_ref()).cloned()
        })?;
    let mut text = format!("{}: {}", latest.reason?, latest.message?);
    text.truncate(text.floor_char_boundary(MAX_NOTE_BYTES));
    Some(text)
}
