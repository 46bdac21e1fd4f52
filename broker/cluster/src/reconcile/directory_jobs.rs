//! Runs the reconciler's disk operations so that a hung log directory delays only its own replicas.
//!
//! Each operation is a job on a blocking thread. A job that exceeds its timeout continues in the
//! background, and its directory gets no other job until it ends. The replicas of that job, and of
//! the jobs that could not start, are *deferred*: the reconciler makes no decision about them,
//! because their state on disk is unknown or out of date.

use millrace_common::ports::GroupId;
use millrace_replica::Engine;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, channel};
use std::time::Duration;
use tokio_util::task::TaskTracker;

/// How long a reconciliation waits for a job. A hung directory causes this delay only once.
const JOB_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout at startup, when one job starts all replicas of a directory.
const STARTUP_JOB_TIMEOUT: Duration = Duration::from_secs(30);

struct OverdueJob {
    groups: Vec<GroupId>,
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
    deferred: BTreeSet<GroupId>,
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
    pub fn begin(&mut self) -> BTreeSet<GroupId> {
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

    pub fn is_deferred(&self, group: GroupId) -> bool {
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
        groups: Vec<GroupId>,
        job: impl FnOnce(&Engine) -> T + Send + 'static,
    ) -> Option<T> {
        if self.is_hung(&directory) {
            self.deferred.extend(groups);
            return None;
        }
        let ((result_sender, result), (guard, running)) = (channel(), channel::<()>());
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

    /// Runs `job` once for each directory, with the items whose replicas it holds. Returns the
    /// results of the jobs that were not deferred.
    pub fn run_by_directory<I: Send + 'static, T: Send + 'static>(
        &mut self,
        items: Vec<(GroupId, I)>,
        job: fn(&Engine, Vec<(GroupId, I)>) -> T,
    ) -> Vec<T> {
        let mut by_directory: BTreeMap<String, Vec<(GroupId, I)>> = BTreeMap::new();
        for item in items.into_iter().filter(|item| !self.is_deferred(item.0)) {
            let directory = self.engine.directory_of(item.0).unwrap_or_default();
            by_directory.entry(directory).or_default().push(item);
        }
        let results = by_directory.into_iter().filter_map(|(directory, items)| {
            let groups = items.iter().map(|(group, _)| *group).collect();
            self.run(directory, groups, move |engine| job(engine, items))
        });
        results.collect()
    }
}
