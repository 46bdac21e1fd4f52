//! The one reference that is filled in late.
//!
//! The components need the connections and the engine, and both of these call back into the
//! components: the connections through the dispatcher, and the engine through its raft transports.
//! The dispatcher and the transports are therefore created first, with an empty slot.
//!
//! **Invariant:** the slot is filled before this broker listens, dials or gives a raft group its
//! routes. Until then, no message is sent or received, and no other broker is up.

use crate::cluster::Components;
use std::sync::{Arc, OnceLock};

#[derive(Clone, Default)]
pub(crate) struct ComponentSlot(Arc<OnceLock<Arc<Components>>>);

impl ComponentSlot {
    pub fn fill(&self, components: Arc<Components>) {
        // The builder is consumed when it fills the slot, so there is no second call.
        let _ = self.0.set(components);
    }

    pub fn get(&self) -> Option<&Arc<Components>> {
        self.0.get()
    }
}
