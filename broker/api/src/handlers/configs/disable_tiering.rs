//! Delays the response to a config change that disables tiered storage until it has taken effect.
//! The caller may then remove the bucket, or enable tiered storage again.

use crate::RequestContext;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The time for all topics of a request. It is well below the clients' default request timeout.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until no partition of a topic has records in the bucket, if its configs ask for that.
pub(crate) async fn wait(
    ctx: &RequestContext,
    name: &str,
    deadline: Instant,
) -> Result<(), ApiError> {
    loop {
        let image = ctx.broker.metadata.image();
        let topic = image
            .topic(name)
            .filter(|topic| topic.remote.is_some() && topic.is_tiering_disabled_with_deletion());
        let Some(topic) = topic else {
            return Ok(());
        };

        // A partition whose leader does not respond counts as remaining.
        let asked_at = Instant::now();
        let groups = BTreeSet::from_iter(topic.partitions.iter().map(|partition| partition.group));
        let ranges = ctx.broker.replicas.cluster().log_ranges(groups).await;
        let disabled = ranges
            .values()
            .filter(|range| range.tiered_end == 0)
            .count();
        let remaining = topic.partitions.len().saturating_sub(disabled);
        if remaining == 0 {
            return Ok(());
        }

        if Instant::now() >= deadline {
            let reason = format!(
                "The configs of topic '{name}' are stored, but {remaining} of its partitions have \
                 not confirmed that tiered storage is disabled. Check that they have leaders, and \
                 repeat the request."
            );
            return Err(ApiError::new(ErrorCode::RequestTimedOut, reason));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        ctx.record_wait(asked_at.elapsed());
    }
}
