//! Runs one long-lived future for each object of a controller, and passes triggers to it.
//!
//! The `applier` of `kube` is not used, because it polls every started reconcile whenever one of
//! them wakes up. Reconciles wait for a slot of their namespace, so thousands can be started, and
//! working through them would take quadratic time.

use crate::object_key::ObjectKey;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::watch;

/// The result of a reconcile, which says when to reconcile again if there is no trigger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Action {
    requeue_after: Option<Duration>,
}

impl Action {
    pub fn requeue(delay: Duration) -> Action {
        Action {
            requeue_after: Some(delay),
        }
    }

    pub fn await_change() -> Action {
        Action {
            requeue_after: None,
        }
    }
}

/// The triggers of one object. Any number of them count as one.
pub struct ObjectTriggers(watch::Receiver<()>);

impl ObjectTriggers {
    /// Discards the triggers so far, because a reconcile is about to read the current state.
    pub fn clear(&mut self) {
        self.0.mark_unchanged();
    }

    /// Waits for a trigger, or until `action` asks for the next reconcile.
    pub async fn wait(&mut self, action: Action) {
        match action.requeue_after {
            Some(delay) => drop(tokio::time::timeout(delay, self.0.changed()).await),
            None => drop(self.0.changed().await),
        }
    }
}

/// The futures of all objects. Their number is bounded by the objects and the queued triggers.
#[derive(Default)]
pub struct Scheduler {
    triggers: HashMap<ObjectKey, watch::Sender<()>>,
    running: FuturesUnordered<BoxFuture<'static, ObjectKey>>,
}

impl Scheduler {
    /// Triggers the object's future, or calls `start` if the object has none.
    pub fn trigger<F>(&mut self, key: ObjectKey, start: impl FnOnce(ObjectKey, ObjectTriggers) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if let Some(triggers) = self.triggers.get(&key) {
            return triggers.send_replace(());
        }
        let (sender, receiver) = watch::channel(());
        self.triggers.insert(key.clone(), sender);
        let future = start(key.clone(), ObjectTriggers(receiver));
        self.running.push(future.map(|()| key).boxed());
    }

    /// Returns the objects that have a future.
    pub fn keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.triggers.keys()
    }

    /// Runs the futures until all have ended. Canceling the call only pauses them.
    pub async fn run(&mut self) {
        while let Some(key) = self.running.next().await {
            self.triggers.remove(&key);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.running.is_empty()
    }
}
