//! Finds the copier's position in a partition from Kafka's log alone.

use super::{Phase, RecordCopier};
use crate::Error;
use crate::back::RECORD_PRODUCER_ID;
use crate::back::cursor::{Cursor, sequence_after};
use crate::back::foreign::{Depth, first_foreign_offset, last_header};
use crate::back::survey::{Cluster, Origin};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use millrace_client::{Client, TopicPartition};
use millrace_process::clock::now_ms;
use std::collections::BTreeMap;
use std::time::Instant;

/// The partitions that one round examines, so that the others are still copied meanwhile.
const MAX_PARTITIONS_PER_ROUND: usize = 128;

const CONCURRENT_PARTITIONS: usize = 8;

impl RecordCopier<'_> {
    /// Examines some of the unverified partitions. Returns whether any of them can continue.
    pub(super) async fn resume(&mut self) -> bool {
        let now = Instant::now();
        let mut due = Vec::from_iter(self.partitions.iter().filter(|(_, partition)| {
            matches!(partition.phase, Phase::Unverified) && partition.paused_until <= now
        }));
        due.sort_by_key(|(_, partition)| partition.paused_until);
        let origins: BTreeMap<TopicPartition, Origin> = due
            .into_iter()
            .take(MAX_PARTITIONS_PER_ROUND)
            .map(|(tp, partition)| (tp.clone(), partition.origin))
            .collect();
        if origins.is_empty() {
            return false;
        }

        // A partition stays unverified unless it has a result.
        self.refresh_leaders().await;
        let mut results = find_phases(&self.kafka, &self.millrace, &origins).await;
        let mut has_resumed = false;
        for (tp, partition) in &mut self.partitions {
            match results.remove(tp) {
                None => {}
                Some(Ok(Phase::Copying(cursor))) => {
                    partition.advance(cursor);
                    has_resumed = true;
                }
                Some(Ok(Phase::Stopped(reason))) => partition.stop(tp, reason),
                Some(Ok(Phase::Unverified)) => partition.pause(),
                Some(Err(error)) => {
                    self.copier.monitor.report(tp, &error);
                    partition.pause();
                }
            }
        }
        has_resumed
    }
}

type Phases = BTreeMap<TopicPartition, Result<Phase, Error>>;

async fn find_phases(
    kafka: &Client,
    millrace: &Client,
    origins: &BTreeMap<TopicPartition, Origin>,
) -> Phases {
    let partitions = Vec::from_iter(origins.keys().cloned());
    let mut examinations = Vec::new();
    for (tp, end) in Cluster::kafka(kafka).ends(&partitions).await {
        let examination = async move {
            let phase = match end {
                Ok(end) => examine(kafka, millrace, &tp, origins[&tp], end).await,
                Err(error) => Err(error),
            };
            (tp, phase)
        };
        examinations.push(examination.boxed());
    }

    let mut phases: Phases = stream::iter(examinations)
        .buffer_unordered(CONCURRENT_PARTITIONS)
        .collect()
        .await;
    find_sequences(kafka, &mut phases).await;
    phases
}

/// Decides whether the copier may continue at `end`. The cursor still lacks its sequence number.
async fn examine(
    kafka: &Client,
    millrace: &Client,
    tp: &TopicPartition,
    origin: Origin,
    end: i64,
) -> Result<Phase, Error> {
    let promoted_at = origin.promoted_at;
    if end < promoted_at {
        return Ok(Phase::Stopped(format!(
            "Kafka's log ends at offset {end}, below the promotion at {promoted_at}"
        )));
    }
    if let Some(offset) =
        first_foreign_offset(kafka, millrace, tp, promoted_at, Depth::Tail).await?
    {
        return Ok(Phase::Stopped(format!(
            "Kafka has a foreign record at offset {offset}"
        )));
    }

    // A missed tombstone matters only to the records that Kafka already has.
    let mut caught_up_ms = now_ms();
    if origin.tombstone_retention.is_some()
        && let Some(last) = last_header(kafka, tp, end).await?
    {
        caught_up_ms = caught_up_ms.min(last.max_timestamp_ms);
    }
    Ok(Phase::Copying(Cursor {
        offset: end,
        sequence: 0,
        caught_up_ms,
    }))
}

/// Gives each cursor the sequence number that Kafka expects at its offset.
///
/// Kafka's producer state includes the batches above the high watermark, which an earlier write may
/// have left there. It therefore applies only if the whole log still ends at the cursor afterward.
async fn find_sequences(kafka: &Client, phases: &mut Phases) {
    let partitions = Vec::from_iter(
        phases
            .iter()
            .filter(|(_, phase)| matches!(phase, Ok(Phase::Copying(_))))
            .map(|(tp, _)| tp.clone()),
    );
    if partitions.is_empty() {
        return;
    }
    let described = kafka.describe_producers(&partitions, None).boxed().await;
    let log_ends = kafka.log_end_offsets_once(&partitions).boxed().await;

    for (tp, phase) in phases {
        let Ok(Phase::Copying(cursor)) = *phase else {
            continue;
        };
        let producers = described.as_ref().and_then(|results| results[tp].as_ref());
        *phase = match (producers, &log_ends[tp]) {
            (Err(error), _) | (_, Err(error)) => Err(Error::Source(error.clone())),
            (Ok(_), Ok(log_end)) if log_end.offset != cursor.offset => Ok(Phase::Unverified),
            (Ok(producers), Ok(_)) => {
                let sequence = producers
                    .iter()
                    .find(|producer| producer.producer_id == RECORD_PRODUCER_ID)
                    .map_or(0, |producer| sequence_after(producer.last_sequence));
                Ok(Phase::Copying(Cursor { sequence, ..cursor }))
            }
        };
    }
}
