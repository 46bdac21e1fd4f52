//! The sending side of announcements: one task for each other broker, with one batch in flight.

use super::batch::{AnnouncementBatch, MAX_BATCH_ANNOUNCEMENTS};
use crate::leadership::LeaderCache;
use std::time::Duration;
use tokio::sync::watch;

/// How long a batch waits for its response. The wait is short at the start of a connection, and
/// doubles with each failure, because the recipient drops its responses until its own side of the
/// handshake is complete.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_millis(100);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The delay before a batch is sent again. It doubles with each failure.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Another broker, as the task that sends announcements to it sees it.
pub(super) trait Recipient {
    fn is_up(&self) -> bool;

    /// Sends `batch`. Returns the position that the recipient has reached, if that is known
    /// within `timeout`.
    fn send(
        &self,
        batch: AnnouncementBatch,
        timeout: Duration,
    ) -> impl Future<Output = Option<u64>> + Send;
}

/// Keeps `recipient` informed of this broker's leaderships. `connections` changes whenever a
/// connection to the recipient is established. Returns when that channel closes.
pub(super) async fn deliver(
    leaders: &LeaderCache,
    recipient: &impl Recipient,
    mut connections: watch::Receiver<()>,
) {
    let mut position = 0;
    loop {
        connections.mark_unchanged();
        let next_connection = tokio::select! {
            biased;
            changed = connections.changed() => changed,
            () = send_changes(leaders, recipient, &mut position) => {
                connections.changed().await
            }
        };
        if next_connection.is_err() {
            return;
        }
    }
}

/// Sends the changes after `position` for as long as the recipient is up. The first batch is sent
/// even if it is empty, because only the response reveals that a restarted recipient has nothing.
async fn send_changes(leaders: &LeaderCache, recipient: &impl Recipient, position: &mut u64) {
    let mut backoff = MIN_BACKOFF;
    let mut timeout = FIRST_RESPONSE_TIMEOUT;
    while recipient.is_up() {
        let after = *position;
        let (announcements, upto) = leaders.own_changes(after, MAX_BATCH_ANNOUNCEMENTS);
        let batch = AnnouncementBatch {
            after,
            upto,
            announcements,
            ..AnnouncementBatch::default()
        };
        match recipient.send(batch, timeout).await {
            Some(reached) if reached == upto || reached != after => {
                (*position, backoff, timeout) = (reached, MIN_BACKOFF, RESPONSE_TIMEOUT);
                leaders.wait_for_own_change(reached).await;
            }
            // The batch or its response was lost, or the recipient has no space for it yet.
            _ => {
                tokio::time::sleep(backoff).await;
                backoff = MAX_BACKOFF.min(backoff * 2);
                timeout = RESPONSE_TIMEOUT.min(timeout * 2);
            }
        }
    }
}
