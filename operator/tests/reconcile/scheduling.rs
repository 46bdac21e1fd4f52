//! The scheduler, which runs the reconciles of every controller.

use futures_util::FutureExt as _;
use millrace_operator::object_key::ObjectKey;
use millrace_operator::scheduler::{Action, Scheduler};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn trigger_polls_only_the_future_of_its_own_object() {
    const OBJECTS: usize = 50;
    let polls = Arc::new(AtomicUsize::new(0));
    let mut scheduler = Scheduler::default();
    // The first round starts the futures, and the second ends them one at a time.
    for index in (0..OBJECTS).chain(0..OBJECTS) {
        let key = ObjectKey {
            namespace: "kafka".to_owned(),
            name: index.to_string(),
        };
        let polls = polls.clone();
        scheduler.trigger(key, async move |_, mut triggers| {
            let mut wait = pin!(triggers.wait(Action::await_change()));
            let counted = poll_fn(|context| {
                polls.fetch_add(1, Ordering::Relaxed);
                wait.poll_unpin(context)
            });
            counted.await;
        });
        let _ = tokio::time::timeout(Duration::from_secs(1), scheduler.run()).await;
    }
    assert_eq!(polls.load(Ordering::Relaxed), 2 * OBJECTS);
    assert_eq!(scheduler.keys().count(), 0);
}
