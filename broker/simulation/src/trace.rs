//! A bounded log of the most recent events of a run.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// The most recent events, printed when a run fails.
#[derive(Clone, Default)]
pub struct Trace(Arc<Mutex<VecDeque<String>>>);

const MAX_EVENTS: usize = 60;

impl Trace {
    pub fn record(&self, event: String) {
        let mut events = self.0.lock();
        if events.len() == MAX_EVENTS {
            events.pop_front();
        }
        events.push_back(event);
    }

    pub fn text(&self) -> String {
        let events = self.0.lock();
        events.iter().map(|event| format!("  {event}\n")).collect()
    }
}
