//! Searches a partition for a batch that would stop its mirror: one that is too large, corrupt or
//! in a format from before Kafka 0.11.

use crate::MAX_BATCH_BYTES;
use bytes::Bytes;
use millrace_admin::offsets;
use millrace_client::admin::OffsetSpec;
use millrace_client::batches::{FetchLimits, FetchPosition, FetchedBatches};
use millrace_client::consumer::Isolation;
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use millrace_wire::{ErrorCode, batch};
use std::time::Duration;

const FETCH_LIMITS: FetchLimits = FetchLimits {
    max_wait: Duration::from_millis(500),
    max_bytes: 1 << 20,
    partition_max_bytes: 1 << 20,
};

/// Describes the first such batch that is read.
pub async fn find_problem(
    source: &Client,
    partition: &TopicPartition,
    reads_all: bool,
) -> Result<Option<String>, Error> {
    let partitions = std::slice::from_ref(partition);
    let list = |spec| offsets::list_all(source, partitions, spec, Isolation::ReadUncommitted);
    let end = list(OffsetSpec::Latest).await?[partition];
    let mut offset = list(OffsetSpec::Earliest).await?[partition];

    while offset < end {
        let fetched = source.retry("fetch", move || fetch(source, partition, offset));
        offset = match inspect(fetched.await?.bytes, offset) {
            Err(problem) => return Ok(Some(problem)),
            Ok(next) if reads_all => next,
            Ok(next) => next.max(end - 1),
        };
    }
    Ok(None)
}

/// Fetches at least one batch. `offset` must be below the high watermark.
async fn fetch(
    source: &Client,
    partition: &TopicPartition,
    offset: i64,
) -> Result<FetchedBatches, Error> {
    let no_leader = || Error::from_code(ErrorCode::LeaderNotAvailable, None);
    let topics = [&*partition.topic];
    let metadata = source
        .refresh(TopicSelection::Named(&topics), false)
        .await?;
    let leader = metadata.leader(&partition.topic, partition.partition);
    let leader = leader.ok_or_else(no_leader)?;

    let positions = [FetchPosition {
        partition: partition.clone(),
        offset,
        last_epoch: None,
    }];
    let mut results = source
        .fetch_batches(leader, &positions, FETCH_LIMITS)
        .await?;
    let fetched = results.remove(partition).ok_or_else(no_leader)??;

    // A throttled fetch is empty, and so is one that waits for tiered storage. Both are retried.
    if fetched.bytes.is_empty() {
        return Err(Error::TimedOut {
            operation: format!("reading {partition} at offset {offset}"),
            after: FETCH_LIMITS.max_wait,
        });
    }
    Ok(fetched)
}

/// Returns the offset after the complete batches that were fetched at `start`, or their problem.
fn inspect(bytes: Bytes, start: i64) -> Result<i64, String> {
    let mut offset = start;
    for batch in batch::split(bytes) {
        let checked = batch
            .map_err(|split| split.error)
            .and_then(|batch| batch.verify_crc().map(|()| batch));
        let batch = match checked {
            Ok(batch) => batch,
            Err(batch::Error::Truncated { .. }) if offset > start => break,
            Err(error) => return Err(format!("offset {offset} cannot be copied: {error}")),
        };

        let size = batch.header().size_bytes;
        if size > MAX_BATCH_BYTES {
            return Err(format!(
                "the batch at offset {offset} has {size} bytes, but the maximum is \
                 {MAX_BATCH_BYTES}"
            ));
        }
        offset = batch.header().next_offset();
    }
    Ok(offset.max(start + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_wire::builder::{BatchBuilder, BatchSettings};

    const MAGIC_AT: usize = 16;

    fn batch_of(value: &[u8]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        builder.push(1, None, Some(value));
        builder.build().expect("a batch").to_vec()
    }

    #[test]
    fn incomplete_last_batch_is_left_for_the_next_fetch() {
        let mut bytes = batch_of(b"value").repeat(2);
        bytes.pop();
        assert_eq!(inspect(bytes.into(), 0), Ok(1));
    }

    #[test]
    fn old_format_and_oversized_batch_are_found() {
        let mut old = batch_of(b"value");
        old[MAGIC_AT] = 1;
        let oversized = batch_of(&vec![0; MAX_BATCH_BYTES]);
        for (bytes, expected) in [(old, "message format 1"), (oversized, "the maximum is")] {
            let problem = inspect(bytes.into(), 0).expect_err("a problem");
            assert!(problem.contains(expected), "{problem}");
        }
    }
}
