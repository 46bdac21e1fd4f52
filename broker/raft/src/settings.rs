//! Limits and timeouts for a worker and its raft groups.

use raft::Config;

use millrace_common::ports::{Index, PeerId};

/// Raft settings. All durations are in ticks, whose length is set by the runtime (usually 100 ms).
#[derive(Clone, Debug)]
pub struct RaftSettings {
    /// A follower campaigns after hearing from no leader for one to two times this long. A leader
    /// steps down after not hearing from a quorum for this long. Both wait longer for a peer whose
    /// broker is responsive.
    pub election_ticks: usize,
    /// The heartbeat interval. It must be well below `election_ticks` to tolerate lost messages.
    pub heartbeat_ticks: usize,
    /// A leader whose followers are caught up quiesces the group after this many idle ticks.
    pub quiesce_after_ticks: u32,
    /// Maximum number of quiesced groups that one tick wakes, in turn, to check on their peers.
    pub wake_ups_per_tick: usize,
    /// Minimum time between two such wake-ups of the same group.
    pub wake_up_interval_ticks: usize,
    /// Maximum number of urgent groups, and of other groups, that one tick reaches. If more are
    /// awake, they take turns.
    pub max_groups_per_tick: usize,
    /// Maximum number of elections and leader transfers that a worker runs at once.
    pub max_elections: usize,
    /// Maximum size of an append message. A larger entry is sent on its own.
    pub max_append_bytes: u64,
    /// Maximum number of unacknowledged append messages per follower. Together with
    /// `max_append_bytes`, this bounds the memory that a slow follower uses on both the leader and
    /// itself.
    pub max_appends_in_flight: usize,
    /// Maximum uncommitted entry bytes per group. Further commands are rejected as overloaded.
    /// Commands that bypass backpressure have a higher limit.
    pub max_uncommitted_bytes: u64,
    /// Maximum committed entry bytes that a group applies at once, so that a replica with a large
    /// backlog does not starve the others.
    pub max_apply_bytes: u64,
    /// Maximum number of callers waiting on one group. Further commands are rejected as overloaded.
    pub max_waiters: usize,
    /// Commands that bypass backpressure may exceed a group's limits by this factor. Their senders
    /// bound them while entries commit, but keep sending after a timeout.
    pub bypass_factor: usize,
    /// Maximum number of batches submitted to the log and not yet completed. At the limit, new
    /// writes accumulate in the next batch (group commit). Two are enough to keep the disk busy
    /// meanwhile.
    pub max_batches_in_flight: usize,
    /// A higher limit that applies while the in-flight batches are small in total. The log writes
    /// everything queued at once, so a batch that is submitted early need not wait for a later
    /// write.
    pub max_small_batches_in_flight: usize,
    /// Maximum entry bytes per worker that are not yet durable. Further commands are rejected as
    /// overloaded. Appends from other leaders are bounded by their own `max_appends_in_flight`.
    pub max_unsynced_bytes: usize,
}

impl Default for RaftSettings {
    fn default() -> Self {
        RaftSettings {
            election_ticks: 10,
            heartbeat_ticks: 2,
            quiesce_after_ticks: 5,
            wake_ups_per_tick: 1,
            wake_up_interval_ticks: 600,
            max_groups_per_tick: 512,
            max_elections: 512,
            max_append_bytes: 1 << 20,
            max_appends_in_flight: 64,
            max_uncommitted_bytes: 16 << 20,
            max_apply_bytes: 4 << 20,
            max_waiters: 10_000,
            bypass_factor: 4,
            max_batches_in_flight: 2,
            max_small_batches_in_flight: 8,
            max_unsynced_bytes: 128 << 20,
        }
    }
}

impl RaftSettings {
    /// Returns the settings for one of `workers` that write to the same log, and so share the limit
    /// on unsynced bytes. Each keeps room for two groups that are at their own limit.
    pub fn shared_by(&self, workers: usize) -> RaftSettings {
        let least = self
            .max_unsynced_bytes
            .min(2 * self.max_uncommitted_bytes as usize);
        RaftSettings {
            max_unsynced_bytes: (self.max_unsynced_bytes / workers).max(least),
            ..self.clone()
        }
    }

    pub(super) fn raft_config(&self, peer: PeerId, applied: Index) -> Config {
        Config {
            id: peer.0,
            applied: applied.0,
            election_tick: self.election_ticks,
            heartbeat_tick: self.heartbeat_ticks,
            max_size_per_msg: self.max_append_bytes,
            max_inflight_msgs: self.max_appends_in_flight,
            // Raft only counts the bytes, which it would not do for `u64::MAX`. `Proposals` applies
            // the limit, because it depends on the command.
            max_uncommitted_size: u64::MAX / 2,
            max_committed_size_per_ready: self.max_apply_bytes,
            // Keeps a replica that rejoins after a network partition from deposing a healthy
            // leader.
            pre_vote: true,
            // Makes a partitioned leader step down and fail its waiters, and makes followers reject
            // votes while their leader is alive.
            check_quorum: true,
            ..Config::default()
        }
    }
}
