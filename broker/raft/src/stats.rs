//! A worker's counters, and the log lines that summarize them. A failure affects thousands of
//! groups at once, so these events are not logged for each group.

use millrace_common::ports::RaftGroupId;

/// The minimum number of ticks between two summaries.
const SUMMARY_INTERVAL_TICKS: u64 = 50;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerStats {
    /// The groups that are being ticked, which excludes quiesced groups.
    pub awake_groups: usize,
    /// The elections and leader transfers that are waiting for others to end.
    pub waiting_elections: usize,
    /// The elections and leader transfers that have been started.
    pub started_elections: u64,
    /// The leaders that have stepped down because their quorum check failed.
    pub step_downs: u64,
}

impl std::iter::Sum for WorkerStats {
    fn sum<I: Iterator<Item = Self>>(workers: I) -> Self {
        workers.fold(Self::default(), |sum, worker| WorkerStats {
            awake_groups: sum.awake_groups + worker.awake_groups,
            waiting_elections: sum.waiting_elections + worker.waiting_elections,
            started_elections: sum.started_elections + worker.started_elections,
            step_downs: sum.step_downs + worker.step_downs,
        })
    }
}

#[derive(Default)]
pub(super) struct Summary {
    pub(super) stats: WorkerStats,
    /// The group that stepped down last, as an example for the log.
    last_step_down: Option<RaftGroupId>,
    /// The counters at the previous summary.
    logged: WorkerStats,
    next_at: u64,
}

impl Summary {
    pub(super) fn count_step_down(&mut self, group: RaftGroupId) {
        self.stats.step_downs += 1;
        self.last_step_down = Some(group);
    }

    /// Logs the step-downs since the previous summary, and any backlog of elections.
    pub(super) fn log_if_due(&mut self, now: u64) {
        let has_news = self.last_step_down.is_some() || self.stats.waiting_elections > 0;
        if !has_news || now < self.next_at {
            return;
        }
        if let Some(example) = self.last_step_down.take() {
            tracing::warn!(
                groups = self.stats.step_downs - self.logged.step_downs,
                %example,
                "leaders stepped down because a majority of their replicas did not respond"
            );
        }
        if self.stats.waiting_elections > 0 {
            tracing::info!(
                waiting = self.stats.waiting_elections,
                started = self.stats.started_elections - self.logged.started_elections,
                "working through a backlog of elections"
            );
        }
        (self.logged, self.next_at) = (self.stats, now + SUMMARY_INTERVAL_TICKS);
    }
}
