//! Copies record batches, with one task for each broker of the source.
//!
//! - This module assigns each partition of the plan to the task of its leader on the source.
//! - `fetcher` is that task. It fetches the next batches while it appends the previous ones.
//! - `cursor` decides, without I/O, what to append and when a partition must stop.
//! - `throttle` limits the rate of all tasks together.
//!
//! Only the headers of batches are read. A task holds at most two fetch responses, so memory grows
//! with the source's brokers, and not with the lag.

mod cursor;
mod fetcher;
#[cfg(test)]
mod tests;
mod throttle;

use crate::topics::{Plan, Retention};
use crate::{Error, Monitor, cluster};
use fetcher::Fetcher;
use millrace_client::admin::MirrorChange;
use millrace_client::{Client, ClientConfig, Error as ClientError, TopicPartition, TopicSelection};
use millrace_wire::ErrorCode;
use millrace_wire::messages::Uuid;
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;
use throttle::Throttle;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;

/// The size of the largest batch that a mirror accepts.
pub const MAX_BATCH_BYTES: usize = 16 << 20;

/// The delay before a partition is tried again after a failure, and between lookups of leaders.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// The partitions of one fetcher.
type Assignment = BTreeMap<TopicPartition, Retention>;

/// The state that all fetchers share.
struct FetcherContext {
    source: Client,
    throttle: Throttle,
    monitor: Monitor,
    /// Asks for a new lookup of the source's leaders.
    stale_leaders: Notify,
}

/// A running fetcher, which stops when the handle is dropped.
struct FetcherHandle {
    assignment: watch::Sender<Arc<Assignment>>,
    _task: AbortOnDropHandle<()>,
}

/// Copies the records of the partitions in `plan` until the future is dropped.
pub(crate) async fn copy(
    source: &ClientConfig,
    target: &ClientConfig,
    max_bytes_per_second: Option<NonZeroU64>,
    monitor: &Monitor,
    mut plan: watch::Receiver<Arc<Plan>>,
) -> ! {
    let context = Arc::new(FetcherContext {
        source: Client::new(source.clone()),
        throttle: Throttle::new(max_bytes_per_second),
        monitor: monitor.clone(),
        stale_leaders: Notify::new(),
    });
    let mut fetchers: BTreeMap<i32, FetcherHandle> = BTreeMap::new();
    loop {
        tokio::select! {
            _ = plan.changed() => {}
            () = context.stale_leaders.notified() => {}
        }
        let current = Arc::clone(&plan.borrow_and_update());
        let assignments = assign(&context, &current).await;

        fetchers.retain(|broker, _| assignments.contains_key(broker));
        for (broker, assignment) in assignments {
            let handle = fetchers.entry(broker).or_insert_with(|| {
                let (sender, receiver) = watch::channel(Arc::default());
                let fetcher = Fetcher::new(broker, Arc::clone(&context), target.clone());
                FetcherHandle {
                    assignment: sender,
                    _task: AbortOnDropHandle::new(tokio::spawn(fetcher.run(receiver))),
                }
            });
            handle.assignment.send_replace(Arc::new(assignment));
        }
        sleep(RETRY_BACKOFF).await;
    }
}

/// Looks up the source's leaders, and returns the partitions of each.
async fn assign(context: &FetcherContext, plan: &Plan) -> BTreeMap<i32, Assignment> {
    let names = Vec::from_iter(plan.keys().map(String::as_str));
    if let Err(error) = context
        .source
        .refresh(TopicSelection::Named(&names), false)
        .await
    {
        context.monitor.report("records", &Error::Source(error));
    }

    let metadata = context.source.metadata();
    let mut assignments: BTreeMap<i32, Assignment> = BTreeMap::new();
    for topic in plan.values() {
        for tp in &topic.partitions {
            let Some(leader) = metadata.leader(&tp.topic, tp.partition) else {
                let error = ClientError::from_code(ErrorCode::LeaderNotAvailable, None);
                context.source.prepare_retry(&error);
                context.stale_leaders.notify_one();
                continue;
            };
            assignments
                .entry(leader)
                .or_default()
                .insert(tp.clone(), topic.retention);
        }
    }
    assignments
}

/// Stops a partition for good, and stores the reason on the target.
pub(crate) async fn stop(
    target: &Client,
    partition: &TopicPartition,
    source_topic_id: Uuid,
    reason: &str,
) -> Result<(), Error> {
    let change = MirrorChange::Stop {
        source_topic_id,
        reason: reason.to_owned(),
    };
    cluster::alter_one(target, partition, change).await?;
    warn!("stopped mirroring {partition}: {reason}");
    Ok(())
}
