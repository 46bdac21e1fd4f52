//! Checks whether a mirror has missed a tombstone or a transaction marker.

use super::compare::Comparator;
use super::{Difference, LogPair};
use crate::Error;
use crate::settings::Settings;
use millrace_client::consumer::Isolation::{ReadCommitted, ReadUncommitted};
use millrace_client::{Client, TopicPartition};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// How long the mirror may take to reach the end that the source had when the audit began.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) enum Audit {
    Passed,
    Failed(Difference),
    /// The mirror is behind, or a transaction is open in the offsets to compare.
    Postponed,
}

/// Compares each key's latest value in the offsets below `end`.
pub(crate) async fn audit(
    source: &Client,
    target: &Client,
    partition: &TopicPartition,
    end: i64,
) -> Result<Audit, Error> {
    let logs = LogPair {
        is_compacted: true,
        ..LogPair::new(source, target, partition, &Settings::new())
    };
    if logs.source.end(ReadCommitted).await? < end {
        return Ok(Audit::Postponed);
    }

    // Every transaction below `end` has ended, so a mirror that has caught up has seen its marker.
    let source_end = logs.source.end(ReadUncommitted).await?;
    let started_at = Instant::now();
    while logs.target.end(ReadUncommitted).await? < source_end {
        if started_at.elapsed() > CATCH_UP_TIMEOUT {
            return Ok(Audit::Postponed);
        }
        sleep(POLL_INTERVAL).await;
    }
    let last_stable = logs.target.end(ReadCommitted).await?;
    if last_stable < end {
        return Ok(Audit::Failed(Difference::OpenTransaction(last_stable)));
    }

    let start = logs.source.start().await?.max(logs.target.start().await?);
    let range = start.min(end)..end;
    let difference = logs
        .find_difference(&range, &mut Comparator::new(true))
        .await?;
    Ok(difference.map_or(Audit::Passed, Audit::Failed))
}
