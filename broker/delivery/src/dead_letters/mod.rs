//! Writes the records that were rejected, or that reached the delivery limit, to their share
//! group's dead-letter topic (KIP-1191).
//!
//! The broker writes with its own authority. The right to write to the topic is checked when a
//! principal names it in the group's settings. A write is repeated until it is committed, and its
//! records stay unfinished until then.

mod append;
mod batch;

pub(super) use append::serve_other_brokers;

use super::delivery::Delivery;
use super::read::BatchReader;
use crate::{DeadLetterHost, ShareService};
use batch::DeadLetterBatch;
use bytes::Bytes;
use millrace_cluster::reconcile::HostedTopic;
use millrace_config::DEAD_LETTER_ENABLE_CONFIG;
use millrace_limits::Holder;
use millrace_metadata::{NewTopic, Placement, Requester};
use millrace_partition::FetchIsolation;
use millrace_process::clock;
use millrace_serving::ApiError;
use millrace_serving::topics::{self, batch_bytes_at};
use millrace_share::DeadLetter;
use millrace_wire::{ErrorCode, uuid};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const MAX_LETTERS_PER_WRITE: usize = 500;

/// The size of a read of the records to copy.
const READ_BYTES: u64 = 256 << 10;

/// The size limit for a batch of dead letters, which has to fit in a frame between brokers.
const MAX_BATCH_BYTES: usize = 16 << 20;

const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// A warning is logged after this many failures in a row, which a failover does not reach.
const FAILURES_BEFORE_WARNING: u64 = 60;

/// Writes the delivery's dead letters until it is closed.
pub(super) async fn write_all(service: &ShareService, delivery: &Delivery) {
    let mut failures: u64 = 0;
    while let Some(letters) = delivery.update(|state, _| {
        state.are_dead_letters_blocked = failures > 0;
        state.machine.dead_letters(MAX_LETTERS_PER_WRITE)
    }) {
        if letters.is_empty() {
            failures = 0;
            delivery.has_dead_letters.notified().await;
            continue;
        }

        // The box keeps this large future out of the tasks of all other deliveries.
        match Box::pin(write(service, delivery, letters)).await {
            Ok(()) => failures = 0,
            Err(error) => {
                failures += 1;
                if failures.is_multiple_of(FAILURES_BEFORE_WARNING)
                    && service.parts.log_limiter.try_acquire().is_some()
                {
                    tracing::warn!(
                        group = &*delivery.group,
                        reason = error.message,
                        "cannot write dead letters; their records wait"
                    );
                }
                sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

/// Writes one batch with the first of `letters`, and finishes their records.
async fn write(
    service: &ShareService,
    delivery: &Delivery,
    mut letters: Vec<DeadLetter>,
) -> Result<(), ApiError> {
    let holder = &delivery.holder;
    let config = service.group_config(&delivery.group);
    let name = config
        .dead_letter_topic
        .as_deref()
        .ok_or(ErrorCode::InvalidConfig)?;
    let target = find_target(service, holder, name).await?;
    let source = topics::find(
        &service.parts.replicas.hosted(),
        "",
        &delivery.id.topic,
        true,
    )
    .and_then(|topic| topics::leader_replica(topic, delivery.id.index, -1))?;

    let from = letters[0].offset;
    let max_bytes = MAX_BATCH_BYTES.min(target.config.max_message_bytes as usize);
    let read_bytes = READ_BYTES.max(batch_bytes_at(&source, from)) as usize;
    let _slot = service.dead_letter_writes.reserve(holder, 1).await;
    let mut memory = service
        .parts
        .fetched_records
        .reserve(holder, read_bytes.max(max_bytes))
        .await;

    let mut originals = Bytes::new();
    if config.copies_dead_letters {
        let reader = BatchReader {
            service,
            holder,
            handle: &delivery.handle,
            isolation: FetchIsolation::HighWatermark,
            max_bytes: READ_BYTES,
        };
        let batches = reader
            .read(from)
            .await?
            .ok_or(ErrorCode::OffsetNotAvailable)?;
        letters.retain(|letter| batches.offsets.contains(&letter.offset));
        originals = batches.records;
    }

    // Copying decompresses batches, whose memory the threads of the lookup pool bound.
    let batch = DeadLetterBatch {
        group: delivery.group.clone(),
        topic: source.topic.topic.name.clone(),
        partition: delivery.id.index,
        now_ms: clock::now_ms(),
        max_bytes,
    };
    let build = move || batch.build(&letters, originals);
    let (built, _) = service.parts.lookups.run(holder, build).await;
    let (records, offsets) = built?;
    memory.shrink_to(records.len());

    let index = delivery.id.index % target.topic.partitions.len() as i32;
    append::append(service, &target, index, records).await?;
    delivery.update(|state, _| state.machine.dead_letters_written(&offsets));
    Ok(())
}

/// Returns the topic if it may receive dead letters, after creating it if that is enabled.
async fn find_target(
    service: &ShareService,
    holder: &Holder,
    name: &str,
) -> Result<Arc<HostedTopic>, ApiError> {
    let unusable =
        |reason: &str| ApiError::new(ErrorCode::InvalidConfig, format!("topic {name} {reason}"));
    let host = service
        .parts
        .host
        .upgrade()
        .ok_or(ErrorCode::BrokerNotAvailable)?;
    let config = host.config();
    let prefix = &config.errors_deadletterqueue_topic_name_prefix;
    if !name.starts_with(prefix.as_str()) {
        return Err(unusable(&format!("does not have the prefix {prefix}")));
    }

    let is_missing = service.parts.metadata.image().topic(name).is_none();
    if is_missing && config.errors_deadletterqueue_auto_create_topics_enable {
        create_topic(&*host, holder, name).await?;
    }

    match service.parts.replicas.hosted().topic(name) {
        None => Err(unusable("does not exist")),
        Some(topic) if !topic.config.accepts_dead_letters => {
            Err(unusable(&format!("needs {DEAD_LETTER_ENABLE_CONFIG}=true")))
        }
        Some(topic) if topic.config.cleanup_policy.compacts => {
            Err(unusable("is compacted, but a dead letter may have no key"))
        }
        Some(topic) => Ok(topic.clone()),
    }
}

/// Creates a dead-letter topic within the allowances of `holder`.
async fn create_topic(
    host: &dyn DeadLetterHost,
    holder: &Holder,
    name: &str,
) -> Result<(), ApiError> {
    let config = host.config();
    let replicas = u16::try_from(config.default_replication_factor).unwrap_or(1);
    let topic = NewTopic {
        name: name.to_owned(),
        id: uuid::random(),
        partitions: u32::try_from(config.num_partitions).unwrap_or(1),
        placement: Placement::automatic(replicas, uuid::random().as_u128() as u64),
        configs: [(DEAD_LETTER_ENABLE_CONFIG.to_owned(), "true".to_owned())].into(),
    };
    let requester = Requester {
        principal: holder.name().to_string(),
        is_administrator: holder.is_administrator(),
        ..Requester::default()
    };
    host.create_topic(requester, topic).await
}
