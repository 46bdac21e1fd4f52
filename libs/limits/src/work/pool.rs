//! A pool that runs jobs off the runtime's threads and serves their holders in turn.
//!
//! Each holder has its own queue. A free thread takes one job from the first holder in line, which
//! then moves to the end of the line. A tenant runs on at most half of the threads. The threads are
//! Tokio's blocking threads, so an idle pool has none.
//!
//! The queues need no bound of their own, because a job is queued only while a request waits for it.

use crate::{Holder, Holdings};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, oneshot};

type Job = Box<dyn FnOnce() + Send>;

/// A handle to the pool. The default pool has one thread for each core.
#[derive(Clone)]
pub struct WorkPool {
    threads: usize,
    scheduler: Arc<Mutex<Scheduler>>,
}

/// A snapshot of the pool, for metrics.
#[derive(Clone, Debug, Default)]
pub struct WorkStats {
    pub running: usize,
    pub queued: usize,
    /// The total duration of all finished jobs.
    pub busy: Duration,
    /// The running and queued jobs of the few holders that have the most, largest first.
    pub holders: Vec<(Arc<str>, usize)>,
}

#[derive(Default)]
struct Scheduler {
    /// The holders that have a running or queued job.
    queues: HashMap<Arc<str>, HolderQueue>,
    /// The holders that have a queued job, in the order in which they are served.
    line: VecDeque<Arc<str>>,
    running: usize,
    last_job_id: u64,
    busy: Duration,
}

#[derive(Default)]
struct HolderQueue {
    jobs: BTreeMap<u64, Job>,
    running: usize,
    max_running: usize,
}

impl Default for WorkPool {
    fn default() -> WorkPool {
        WorkPool::new(std::thread::available_parallelism().map_or(1, usize::from))
    }
}

impl WorkPool {
    /// Creates a pool. It has at least two threads, so that one tenant cannot occupy it.
    pub fn new(threads: usize) -> WorkPool {
        WorkPool {
            threads: threads.max(2),
            scheduler: Arc::default(),
        }
    }

    /// Runs `work` in the holder's turn, and returns its result and how long it ran.
    ///
    /// Dropping the future drops a queued job. A running job finishes, so `work` should own the
    /// reservations that cover it. A panic in `work` continues in the caller.
    pub async fn run<T: Send + 'static>(
        &self,
        holder: &Holder,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> (T, Duration) {
        let (sender, receiver) = oneshot::channel();
        let job = move || {
            let started = Instant::now();
            let result = catch_unwind(AssertUnwindSafe(work));
            let _ = sender.send((result, started.elapsed()));
        };
        let _cancel = CancelOnDrop {
            pool: self,
            holder,
            job_id: self.submit(holder, Box::new(job)),
        };
        match receiver.await {
            Ok((Ok(value), elapsed)) => (value, elapsed),
            Ok((Err(panic), _)) => resume_unwind(panic),
            // The runtime is shutting down, and is about to drop this task too.
            Err(_) => std::future::pending().await,
        }
    }

    /// Runs each poll of `future` as a job. The future occupies no thread while it waits, and may
    /// use the pool itself.
    pub async fn drive<T: Send + 'static>(
        &self,
        holder: &Holder,
        future: impl Future<Output = T> + Send + 'static,
    ) -> T {
        self.drive_reporting(holder, future, |_| ()).await
    }

    /// Like [`WorkPool::drive`]. Before each poll, `on_dequeued` learns how long that poll has
    /// waited for a thread.
    pub async fn drive_reporting<T: Send + 'static>(
        &self,
        holder: &Holder,
        future: impl Future<Output = T> + Send + 'static,
        on_dequeued: impl Fn(Duration) + Clone + Send + 'static,
    ) -> T {
        let wakeup = Arc::new(Wakeup::default());
        let mut future = Box::pin(future);
        loop {
            let waker = Waker::from(wakeup.clone());
            let on_dequeued = on_dequeued.clone();
            let queued_at = Instant::now();
            let poll = move || {
                on_dequeued(queued_at.elapsed());
                match future.as_mut().poll(&mut Context::from_waker(&waker)) {
                    Poll::Ready(value) => Ok(value),
                    Poll::Pending => Err(future),
                }
            };

            match self.run(holder, poll).await.0 {
                Ok(value) => return value,
                Err(pending) => future = pending,
            }
            wakeup.0.notified().await;
        }
    }

    pub fn stats(&self) -> WorkStats {
        let mut stats = WorkStats::default();
        let mut jobs = Holdings::default();
        let scheduler = self.scheduler.lock();
        (stats.running, stats.busy) = (scheduler.running, scheduler.busy);
        for (name, queue) in &scheduler.queues {
            stats.queued += queue.jobs.len();
            jobs.add(name, queue.running + queue.jobs.len());
        }
        drop(scheduler);
        stats.holders = jobs.largest();
        stats
    }

    fn submit(&self, holder: &Holder, job: Job) -> u64 {
        let max_running = if holder.is_administrator() {
            self.threads
        } else {
            self.threads / 2
        };
        let mut scheduler = self.scheduler.lock();
        let job_id = scheduler.enqueue(holder.name(), max_running, job);
        if scheduler.running < self.threads
            && let Some(first) = scheduler.start_next()
        {
            drop(scheduler);
            let pool = self.clone();
            tokio::task::spawn_blocking(move || pool.run_jobs(first));
        }
        job_id
    }

    /// Runs jobs on this thread until none may start.
    fn run_jobs(&self, first: (Arc<str>, Job)) {
        let mut next = Some(first);
        while let Some((name, job)) = next {
            let started = Instant::now();
            job();
            let mut scheduler = self.scheduler.lock();
            scheduler.finish(&name, started.elapsed());
            next = scheduler.start_next();
        }
    }
}

impl Scheduler {
    fn enqueue(&mut self, name: &Arc<str>, max_running: usize, job: Job) -> u64 {
        let queue = self.queues.entry(name.clone()).or_default();
        if queue.jobs.is_empty() {
            self.line.push_back(name.clone());
        }
        self.last_job_id += 1;
        queue.max_running = max_running;
        queue.jobs.insert(self.last_job_id, job);
        self.last_job_id
    }

    fn start_next(&mut self) -> Option<(Arc<str>, Job)> {
        let mut waiting = self.line.iter().map(|name| &self.queues[name]);
        let position = waiting.position(|queue| queue.running < queue.max_running)?;
        let name = self.line.remove(position)?;
        let queue = self.queues.get_mut(&name)?;
        let (_, job) = queue.jobs.pop_first()?;
        if !queue.jobs.is_empty() {
            self.line.push_back(name.clone());
        }
        queue.running += 1;
        self.running += 1;
        Some((name, job))
    }

    fn finish(&mut self, name: &Arc<str>, elapsed: Duration) {
        self.running -= 1;
        self.busy += elapsed;
        if let Some(queue) = self.queues.get_mut(name) {
            queue.running -= 1;
            if queue.running == 0 && queue.jobs.is_empty() {
                self.queues.remove(name);
            }
        }
    }

    fn cancel(&mut self, name: &Arc<str>, job_id: u64) -> Option<Job> {
        let queue = self.queues.get_mut(name)?;
        let job = queue.jobs.remove(&job_id)?;
        if queue.jobs.is_empty() {
            self.line.retain(|waiting| waiting != name);
            if queue.running == 0 {
                self.queues.remove(name);
            }
        }
        Some(job)
    }
}

/// Removes a job from its queue, unless it has started.
struct CancelOnDrop<'a> {
    pool: &'a WorkPool,
    holder: &'a Holder,
    job_id: u64,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        let mut scheduler = self.pool.scheduler.lock();
        let job = scheduler.cancel(self.holder.name(), self.job_id);
        // The job may own a future that cancels another job when it is dropped.
        drop(scheduler);
        drop(job);
    }
}

/// The waker of a driven future. It remembers a wakeup that arrives during a poll.
#[derive(Default)]
struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
