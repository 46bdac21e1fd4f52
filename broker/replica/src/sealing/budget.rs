//! Adapts the budgets of the shared log to its load, about once a second.

use super::lifetime::{local_retention, short_age};
use crate::log_dir_host::LogDirHost;
use millrace_common::ports::RaftGroupId;
use millrace_process::clock::now_ms;
use millrace_storage::indexed;
use millrace_storage::log_dir::LogDir;
use std::collections::HashSet;
use std::time::Duration;

/// The replayed log holds the writes of this time, so that a follower which pauses briefly finds
/// its entries there and needs no snapshot transfer.
pub(super) const REPLAYED_TIME: Duration = Duration::from_secs(8);

/// The replayed log's budget falls by at most this part in one step. A sudden drop would put the
/// log above its limit.
const SHRINK_DIVISOR: u64 = 64;

/// Tells the directory how much of its log is records that will expire there, and whether the
/// oldest ones are among them. Records that stay for longer than `max_lifetime` are not.
pub(super) fn count_live_bytes(host: &LogDirHost, max_lifetime: Duration) {
    let log_dir = &host.log_dir;
    let now_ms = now_ms();
    let (pinning, _) = indexed::pinning_oldest_segment(log_dir);
    let pinning = HashSet::<RaftGroupId>::from_iter(pinning);

    let mut total_overdue_bytes = 0;
    let mut are_oldest_expiring = true;
    for shared in host.partitions() {
        let config = shared.config.read().clone();
        let retention = local_retention(&config);

        // While the bucket is down, tiered records outlast their local retention.
        let mut overdue_bytes = 0;
        if config.tiering.is_some()
            && let Ok(group) = log_dir.groups.get(shared.group)
        {
            let from = shared.view.positions().upload_start();
            overdue_bytes = indexed::overdue_bytes(&group, from, retention, now_ms);
        }
        total_overdue_bytes += overdue_bytes;

        if pinning.contains(&shared.group) {
            let expires_by_age = short_age(retention, max_lifetime).is_some();
            // Only new records push out the old ones.
            let expires_by_size = retention.max_bytes.is_some()
                && log_dir.groups.tail_bytes(shared.group).unwrap_or(0) > 0;
            are_oldest_expiring &= config.cleanup_policy.is_delete()
                && overdue_bytes == 0
                && (expires_by_age || expires_by_size);
        }
    }

    log_dir.count_live_bytes(total_overdue_bytes);
    log_dir.set_oldest_runs_expiring(are_oldest_expiring);
}

/// Sizes the replayed log for `recent_bytes`, which were written in the last [`REPLAYED_TIME`].
pub(super) fn size_replayed_log(log_dir: &LogDir, recent_bytes: u64) {
    let log = &log_dir.log;
    let options = log_dir.options();
    let min_bytes = options.max_replayed_bytes;

    let mut wanted_bytes = recent_bytes.min(min_bytes + options.max_replay_growth_bytes);
    if wanted_bytes > min_bytes {
        // Leave room for indexed segments, and bound the memory of the entries.
        let ids = log_dir.groups.ids();
        let entries: u64 = ids.iter().map(|id| log_dir.groups.tail_entries(*id)).sum();
        let entry_bytes = log.filled_bytes() / entries.max(1);
        wanted_bytes = wanted_bytes
            .min(log_dir.log_budget().max_dead_bytes / 2)
            .min(options.max_replayed_entries.saturating_mul(entry_bytes));
    }

    let mut least_growth = log.replay_growth_bytes();
    if !log.over_budget() {
        least_growth = least_growth.saturating_sub((min_bytes + least_growth) / SHRINK_DIVISOR);
    }
    log.set_replay_growth_bytes(wanted_bytes.saturating_sub(min_bytes).max(least_growth));
}
