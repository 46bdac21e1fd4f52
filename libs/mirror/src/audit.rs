//! Compares a compacted mirror with its source, after it has been behind for too long.
//!
//! Compaction removes a tombstone or a transaction marker some time after the records that it
//! applies to. A copier that has those records, and then finds a gap, cannot tell what the gap held.
//! It marks the mirror as *unverified* and continues. Once the mirror has caught up, this loop reads
//! both logs, and either clears the mark or stops the partition.

use crate::topics::Plan;
use crate::{Error, Monitor, cluster, records, verify};
use millrace_client::admin::{DescribedMirror, MirrorChange};
use millrace_client::{Client, TopicPartition};
use millrace_wire::mirror::MirrorMode;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::info;

/// The pause after a failure, because each attempt can read a whole partition twice.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);

/// Audits one partition at a time, until the future is dropped.
pub(crate) async fn run(
    source: Client,
    target: Client,
    monitor: &Monitor,
    mut plan: watch::Receiver<Arc<Plan>>,
) -> ! {
    loop {
        let _ = plan.changed().await;
        let current = Arc::clone(&plan.borrow_and_update());
        for partition in current.values().flat_map(|topic| &topic.unverified) {
            if let Err(error) = Box::pin(audit(&source, &target, partition)).await {
                monitor.report(partition, &error);
                sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

async fn audit(source: &Client, target: &Client, partition: &TopicPartition) -> Result<(), Error> {
    let Some(mirror) = describe(target, partition).await? else {
        return Ok(());
    };
    let Some(up_to_offset) = mirror.unverified_end_offset else {
        return Ok(());
    };

    let source_topic_id = mirror.source_topic_id;
    match verify::audit(source, target, partition, up_to_offset).await? {
        verify::Audit::Postponed => Ok(()),
        verify::Audit::Failed(difference) => {
            let reason = format!(
                "compaction on the source removed a tombstone or a transaction marker before it \
                 was copied: {difference}"
            );
            records::stop(target, partition, source_topic_id, &reason).await
        }
        verify::Audit::Passed => {
            let change = MirrorChange::Verified {
                source_topic_id,
                up_to_offset,
            };
            cluster::alter_one(target, partition, change).await?;
            info!("{partition} lacks none of the source's tombstones");
            Ok(())
        }
    }
}

async fn describe(
    target: &Client,
    partition: &TopicPartition,
) -> Result<Option<DescribedMirror>, Error> {
    cluster::metadata(target).await.map_err(Error::Target)?;
    let mut results = target.describe_mirrors_once(vec![partition.clone()]).await;
    let mirror = results.remove(partition).transpose();
    let mirror = mirror.map_err(Error::Target)?;
    Ok(mirror.filter(|mirror| mirror.mode == MirrorMode::Following))
}
