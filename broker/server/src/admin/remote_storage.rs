//! The metrics of tiered storage. A broker without it has none of their series.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_common::metrics::table::{self, Metric};
use millrace_remote::{FailureReason, Operation, RemoteStorage};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub(super) fn remote_storage(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let storage = broker.remote_storage.as_deref();
    let single = |metric: &'static Metric, value: fn(&RemoteStorage) -> u64| {
        MetricFamily::optional(metric, storage.map(value).map(MetricValue::Integer))
    };

    let seconds = |metric: &'static Metric, value: fn(&RemoteStorage) -> Option<Duration>| {
        let seconds = storage
            .and_then(value)
            .map(|duration| duration.as_secs_f64());
        MetricFamily::optional(metric, seconds.map(MetricValue::Float))
    };

    let mut errors = Vec::new();
    if let Some(stats) = storage.map(RemoteStorage::stats) {
        for operation in Operation::ALL {
            errors.extend(FailureReason::ALL.map(|reason| {
                let labels = vec![operation.label().to_owned(), reason.label().to_owned()];
                let count = load(stats.errors(operation, reason));
                (labels, MetricValue::Integer(count))
            }));
        }
    }

    families.extend([
        single(&table::REMOTE_UP, |it| it.is_up().into()),
        single(&table::REMOTE_UPLOADED_BYTES, |it| {
            load(&it.stats().uploaded_bytes)
        }),
        single(&table::REMOTE_UPLOADED_OBJECTS, |it| {
            load(&it.stats().uploaded_objects)
        }),
        single(&table::REMOTE_DOWNLOADED_BYTES, |it| {
            load(&it.stats().downloaded_bytes)
        }),
        single(&table::REMOTE_UNREAD_BLOCKS, |it| {
            load(&it.stats().unread_blocks)
        }),
        single(&table::REMOTE_DELETED_OBJECTS, |it| {
            load(&it.stats().deleted_objects)
        }),
        MetricFamily::new(&table::REMOTE_ERRORS, errors),
        single(&table::REMOTE_UPLOAD_LAG, |it| {
            it.leader_totals().pending_bytes
        }),
        single(&table::REMOTE_UPLOAD_DELAY, |it| {
            let due_since = it.leader_totals().due_since;
            due_since.map_or(0, |since| since.elapsed().as_secs())
        }),
        single(&table::REMOTE_STORED_BYTES, |it| {
            it.leader_totals().stored_bytes
        }),
        single(&table::REMOTE_RESTORING, |it| {
            it.leader_totals().restoring_partitions
        }),
        single(&table::REMOTE_DIVERGED, |it| {
            it.leader_totals().diverged_offsets
        }),
        seconds(&table::RESTORE_POINT_AGE, RemoteStorage::restore_point_age),
        seconds(&table::RESTORE_POINT_MAX_AGE, |storage| {
            Some(storage.max_restore_point_age())
        }),
        seconds(
            &table::RESTORE_POINT_PAUSE,
            RemoteStorage::last_commit_pause,
        ),
        single(&table::RESTORE_POINTS_ABANDONED, |storage| {
            load(&storage.stats().abandoned_points)
        }),
    ]);
}

fn load(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}
