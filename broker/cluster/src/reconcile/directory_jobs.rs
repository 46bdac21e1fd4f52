//! Runs the reconciler's disk operations so that a hung log directory delays only its own replicas.
//!
//! Each operation is a job on a blocking thread. A job that exceeds its timeout continues in the
//! background, and its directory gets no other job until it ends. The replicas of that job, and of
//! the jobs that could not start, are *deferred*: the reconciler makes no decision about them,
//! because their state on disk is unknown or out of date.

use millrace_common::ports::RaftGroupId;
use millrace_replica::Engine;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, channel};
use std::time::Duration;
use tokio_util::task::TaskTracker;

/// How long a reconciliation waits for a job. A hung directory causes this delay only once.
const JOB_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout at startup, when the raft workers are also replaying the logs.
const STARTUP_JOB_TIMEOUT: Duration = Duration::from_secs(30);

/// The most replicas in one job. More could exceed the timeout on a healthy disk, and would fill a
/// raft worker's queue, which then drops the messages of all its groups.
const MAX_REPLICAS_PER_JOB: usize = 4096;

struct OverdueJob {
    groups: Vec<RaftGroupId>,
    /// Disconnects when the job ends.
    running: Receiver<()>,
}

pub struct DirectoryJobs {
    engine: Arc<Engine>,
    runtime: tokio::runtime::Handle,
    tasks: TaskTracker,
    timeout: Duration,
    /// By directory path.
    overdue: BTreeMap<String, OverdueJob>,
    deferred: BTreeSet<RaftGroupId>,
}

impl DirectoryJobs {
    pub fn new(engine: Arc<Engine>, tasks: TaskTracker) -> DirectoryJobs {
        DirectoryJobs {
            engine,
            runtime: tokio::runtime::Handle::current(),
            tasks,
            timeout: STARTUP_JOB_TIMEOUT,
            overdue: BTreeMap::new(),
            deferred: BTreeSet::new(),
        }
    }

    /// Begins a reconciliation. Returns the replicas that the previous one deferred.
    pub fn begin(&mut self) -> BTreeSet<RaftGroupId> {
        self.overdue
            .retain(|_, job| job.running.try_recv() == Err(TryRecvError::Empty));
        let in_progress = self.overdue.values().flat_map(|job| &job.groups);
        std::mem::replace(&mut self.deferred, in_progress.copied().collect())
    }

    /// Ends a reconciliation. Returns true if it deferred any replica.
    pub fn end(&mut self) -> bool {
        self.timeout = JOB_TIMEOUT;
        !self.deferred.is_empty()
    }

    pub fn is_deferred(&self, group: RaftGroupId) -> bool {
        self.deferred.contains(&group)
    }

    pub fn is_hung(&self, directory: &str) -> bool {
        self.overdue.contains_key(directory)
    }

    /// Runs `job`, which changes the replicas `groups` in `directory`. Returns `None` if they are
    /// deferred instead.
    pub fn run<T: Send + 'static>(
        &mut self,
        directory: String,
        groups: Vec<RaftGroupId>,
        job: impl FnOnce(&Engine) -> T + Send + 'static,
    ) -> Option<T> {
        if self.is_hung(&directory) {
            self.deferred.extend(groups);
            return None;
        }
        let (result_sender, result) = channel();
        let (guard, running) = channel::<()>();
        let engine = self.engine.clone();
        let job = move || {
            let _ = result_sender.send(job(&engine));
            drop(guard);
        };
        self.tasks.spawn_blocking_on(job, &self.runtime);
        match result.recv_timeout(self.timeout) {
            Ok(result) => return Some(result),
            // The runtime is shutting down.
            Err(RecvTimeoutError::Disconnected) => {}
            Err(RecvTimeoutError::Timeout) => tracing::warn!(
                path = directory,
                replicas = groups.len(),
                "log directory is not responding; deferring changes to its replicas"
            ),
        }
        self.deferred.extend(&groups);
        self.overdue
            .insert(directory, OverdueJob { groups, running });
        None
    }

    /// Runs `job` for each directory, with batches of the items whose replicas it holds. Returns
    /// the results of the jobs that were not deferred.
    pub fn run_by_directory<I: Send + 'static, T: Send + 'static>(
        &mut self,
        items: Vec<(RaftGroupId, I)>,
        job: fn(&Engine, Vec<(RaftGroupId, I)>) -> T,
    ) -> Vec<T> {
        let mut by_directory: BTreeMap<String, Vec<(RaftGroupId, I)>> = BTreeMap::new();
        for item in items.into_iter().filter(|item| !self.is_deferred(item.0)) {
            let directory = self.engine.directory_of(item.0).unwrap_or_default();
            by_directory.entry(directory).or_default().push(item);
        }
        let results = batches(by_directory).filter_map(|(directory, items)| {
            let groups = items.iter().map(|(group, _)| *group).collect();
            self.run(directory, groups, move |engine| job(engine, items))
        });
        results.collect()
    }
}

/// Splits the items of each log directory into batches. One job handles one batch.
pub fn batches<T>(
    by_directory: BTreeMap<String, Vec<T>>,
) -> impl Iterator<Item = (String, Vec<T>)> {
    by_directory.into_iter().flat_map(|(directory, items)| {
        let mut items = items.into_iter();
        std::iter::from_fn(move || {
            let batch = Vec::from_iter(items.by_ref().take(MAX_REPLICAS_PER_JOB));
            (!batch.is_empty()).then(|| (directory.clone(), batch))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_replica::test_util::options;

    #[tokio::test]
    async fn many_replicas_are_split_into_bounded_jobs() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let engine = Engine::open_dormant(&options(&[dir.path()])).expect("the engine opens");
        let mut jobs = DirectoryJobs::new(Arc::new(engine), TaskTracker::new());
        let items = Vec::from_iter((0..10_000).map(|id| (RaftGroupId(id), ())));
        let batches = jobs.run_by_directory(items.clone(), |_, batch| batch);
        assert_eq!(
            Vec::from_iter(batches.iter().map(Vec::len)),
            [4096, 4096, 1808]
        );
        assert!(batches.concat() == items);
    }
}
