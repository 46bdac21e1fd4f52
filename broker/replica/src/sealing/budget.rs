//! Adapts the budgets of the shared log to its load, about once a second.

use super::lifetime::local_retention;
use crate::log_dir_host::LogDirHost;
use millrace_process::clock::now_ms;
use millrace_storage::indexed;
use millrace_storage::log_dir::LogDir;
use std::time::Duration;

/// The replayed log holds the writes of this time, so that a follower which pauses briefly finds
/// its entries there and needs no snapshot transfer.
pub(super) const REPLAYED_TIME: Duration = Duration::from_secs(8);

/// The replayed log's budget falls by at most this part in one step. A sudden drop would put the
/// log above its limit.
const SHRINK_DIVISOR: u64 = 64;

/// Tells the directory how much of its log is records that will expire there.
pub(super) fn count_live_bytes(host: &LogDirHost) {
    let log_dir = &host.log_dir;
    let now_ms = now_ms();

    // While the bucket is down, tiered records outlast their local retention.
    let mut overdue_bytes = 0;
    for shared in host.partitions() {
        let config = shared.config.read().clone();
        if config.tiering.is_some()
            && let Ok(group) = log_dir.groups.get(shared.group)
        {
            let from = shared.view.positions().upload_start();
            overdue_bytes += indexed::overdue_bytes(&group, from, local_retention(&config), now_ms);
        }
    }
    log_dir.count_live_bytes(overdue_bytes);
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
