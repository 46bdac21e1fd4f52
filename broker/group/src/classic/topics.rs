//! Extracts the subscribed topics from consumer protocol metadata, which is otherwise opaque to the
//! coordinator. Offsets of topics that are not subscribed may expire.

use super::state::ClassicGroup;
use crate::Name;
use millrace_wire::consumer_protocol::{PROTOCOL_TYPE, Subscription};
use std::collections::BTreeSet;

impl ClassicGroup {
    /// Returns true if the group's protocol type is `consumer`.
    pub fn uses_consumer_protocol(&self) -> bool {
        self.protocol_type.as_deref() == Some(PROTOCOL_TYPE)
    }

    /// Returns the topics that members subscribe to, or `None` if they cannot be determined.
    pub fn subscribed_topics(&self) -> Option<BTreeSet<Name>> {
        if !self.uses_consumer_protocol() {
            return None;
        }
        // An empty group has no subscriptions.
        if self.members.is_empty() {
            return Some(BTreeSet::new());
        }
        self.protocol.as_ref()?;
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            let subscription = Subscription::decode(self.metadata_of(member)).ok()?;
            topics.extend(subscription.topics.into_iter().map(Name::from));
        }
        Some(topics)
    }
}
