//! A minimal load generator: builds batches, keeps a bounded number in flight, and measures
//! latency.

use crate::report::{Latencies, cpu_seconds};
use bytes::{Bytes, BytesMut};
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::{FetchIsolation, Role, TopicConfig};
use millrace_process::clock::now_ms;
use millrace_replica::{Engine, EngineOptions, PartitionHandle};
use millrace_storage::stats::LogDirStats;
use millrace_wire::{BatchBuilder, BatchSettings};
use parking_lot::{Condvar, Mutex};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The limit on unacknowledged data: several commit groups, and at least `MIN_WINDOW` appends.
pub const WINDOW_BYTES: usize = 8 << 20;
const MIN_WINDOW: usize = 4;

/// The most acknowledgments to wait for at once when the window is full.
const MAX_ACK_BATCH: usize = 64;

#[derive(Clone, Copy)]
pub struct Workload {
    pub partitions: u64,
    pub batch_bytes: usize,
    pub budget_bytes: u64,
}

pub struct Bench {
    pub window_bytes: usize,
    workload: Workload,
    dir: PathBuf,
    engine: Option<Engine>,
    handles: Vec<PartitionHandle>,
    batch: Bytes,
}

/// Collects append latencies. They are consumed in batches, because a wakeup for each would cost
/// more than the append.
#[derive(Default)]
struct AckCollector {
    state: Mutex<AckState>,
    enough: Condvar,
}

#[derive(Default)]
struct AckState {
    elapsed: Vec<Duration>,
    /// The number of latencies that the waiting thread needs, or 0 if no thread is waiting.
    count: usize,
}

impl AckCollector {
    fn record(&self, elapsed: Duration) {
        let mut state = self.state.lock();
        state.elapsed.push(elapsed);
        if state.elapsed.len() == state.count {
            self.enough.notify_one();
        }
    }

    /// Waits for at least `count` latencies, moves all available ones to `into`, and returns their
    /// number.
    fn take(&self, count: usize, into: &mut Vec<Duration>) -> usize {
        let mut state = self.state.lock();
        state.count = count;
        while state.elapsed.len() < count {
            self.enough.wait(&mut state);
        }
        state.count = 0;
        let taken = state.elapsed.len();
        into.append(&mut state.elapsed);
        taken
    }
}

pub struct RunResult {
    pub bytes: u64,
    pub seconds: f64,
    pub log_bytes: u64,
    pub column_family_bytes: u64,
    pub expired_bytes: u64,
    pub syncs: u64,
    /// The CPU time of the whole process, including the load generator.
    pub cpu_seconds: f64,
    latencies: Latencies,
}

impl RunResult {
    pub fn bytes_per_second(&self) -> f64 {
        self.bytes as f64 / self.seconds
    }

    pub fn cpu_seconds_per_gb(&self) -> f64 {
        self.cpu_seconds / (self.bytes as f64 / 1e9)
    }

    pub fn group_bytes(&self) -> u64 {
        self.log_bytes / self.syncs.max(1)
    }

    pub fn percentile_ms(&self, p: f64) -> f64 {
        self.latencies.percentile_ms(p)
    }
}

fn options(dir: &Path, workload: Workload) -> EngineOptions {
    let mut options = EngineOptions::new(vec![dir.to_path_buf()]);
    let budget = workload.budget_bytes;
    options.log_dir.set_log_bounds(budget, budget / 2 * 3);
    options
}

impl Bench {
    pub fn new(dir: &Path, workload: Workload) -> Bench {
        let dir = dir.join("engine");
        let _ = std::fs::remove_dir_all(&dir);
        let engine = Engine::open(&options(&dir, workload), &|_| TopicConfig::default())
            .expect("the engine opens");
        let new: Vec<_> = (1..=workload.partitions)
            .map(|id| (RaftGroupId(id), TopicConfig::default()))
            .collect();
        let handles = engine.create(&new).expect("create partitions");
        let mut builder = BatchBuilder::new(BatchSettings::default());
        let value = vec![b'v'; workload.batch_bytes - 61 - 20];
        builder.push(now_ms(), None, Some(&value));
        let batch = builder.build().expect("a valid batch");
        let bench = Bench {
            window_bytes: WINDOW_BYTES,
            workload,
            dir,
            engine: Some(engine),
            handles,
            batch,
        };
        bench.wait_for_leaders();
        bench
    }

    fn engine(&self) -> &Engine {
        self.engine
            .as_ref()
            .expect("the engine is closed only during reopen")
    }

    fn wait_for_leaders(&self) {
        for handle in &self.handles {
            while handle.positions().role != Role::Leader {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
    }

    fn stats(&self) -> LogDirStats {
        self.engine().stats()[0]
    }

    pub fn run(&self, time: Duration, rate: Option<u32>) -> RunResult {
        let start = Instant::now();
        self.run_while(rate, |_| start.elapsed() < time)
    }

    pub fn run_until(&self, rate: u32, done: impl Fn() -> bool) -> RunResult {
        self.run_while(Some(rate), |_| !done())
    }

    pub fn run_bytes(&self, bytes: u64) -> RunResult {
        self.run_while(None, |sent| sent < bytes)
    }

    /// Like `run_bytes`, but triggers retention about once per segment, because the regular
    /// retention interval is longer than the benchmark.
    pub fn run_with_retention(&self, bytes: u64) -> RunResult {
        std::thread::scope(|scope| {
            let run = scope.spawn(|| self.run_bytes(bytes));
            while !run.is_finished() {
                self.engine().run_retention();
                std::thread::sleep(Duration::from_millis(200));
            }
            run.join().expect("the run ends")
        })
    }

    /// Appends once to each partition.
    pub fn append_once(&self) {
        let bytes = self.workload.partitions * self.batch.len() as u64;
        self.run_bytes(bytes);
    }

    fn run_while(
        &self,
        rate: Option<u32>,
        mut should_continue: impl FnMut(u64) -> bool,
    ) -> RunResult {
        let before = self.stats();
        let cpu = cpu_seconds();
        let window = (self.window_bytes / self.batch.len()).max(MIN_WINDOW);
        let acks = Arc::new(AckCollector::default());
        let mut latencies = Latencies::default();
        let mut sent = 0;
        let mut in_flight = 0usize;
        let mut n = 0u32;
        let start = Instant::now();
        while should_continue(sent) {
            let mut due = Instant::now();
            match rate {
                Some(rate) => {
                    due = start + Duration::from_secs_f64(f64::from(n) / f64::from(rate));
                    std::thread::sleep(due.saturating_duration_since(Instant::now()));
                }
                None => {
                    if in_flight >= window {
                        let ack_batch = (window / 8).clamp(1, MAX_ACK_BATCH);
                        in_flight -= acks.take(ack_batch, &mut latencies.0);
                    }
                }
            }
            let handle = &self.handles[n as usize % self.handles.len()];
            // Allocate a new buffer for each request, as reading from a socket would.
            let bytes = BytesMut::from(&self.batch[..]).freeze();
            let acks = acks.clone();
            handle.append_with_callback(
                bytes,
                now_ms(),
                Ack::Committed { voters: 1 },
                move |result| {
                    result.expect("the append is acknowledged");
                    acks.record(due.elapsed());
                },
            );
            sent += self.batch.len() as u64;
            in_flight += 1;
            n += 1;
        }
        while latencies.0.len() < n as usize {
            acks.take(n as usize - latencies.0.len(), &mut latencies.0);
        }
        let after = self.stats();
        RunResult {
            bytes: sent,
            seconds: start.elapsed().as_secs_f64(),
            log_bytes: after.log_bytes - before.log_bytes,
            column_family_bytes: after.column_family_bytes - before.column_family_bytes,
            expired_bytes: after.expired_bytes - before.expired_bytes,
            syncs: after.log_syncs - before.log_syncs,
            cpu_seconds: cpu_seconds() - cpu,
            latencies,
        }
    }

    /// Sets `retention.bytes` on every partition.
    pub fn set_retention_bytes(&self, bytes: u64) {
        for handle in &self.handles {
            let config = TopicConfig {
                retention_bytes: Some(bytes),
                ..(*handle.config()).clone()
            };
            self.engine().set_config(handle.group(), config);
        }
    }

    /// Runs retention and waits until the disk space is reclaimed.
    pub fn run_retention(&self) {
        self.engine().run_retention();
        while self.engine().directories()[0].trash_bytes > 0 {
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    pub fn seal_all(&self) {
        self.engine().seal_all();
    }

    pub fn disk_bytes(&self) -> (u64, u64) {
        self.engine().disk_bytes().expect("sizes can be read")
    }

    /// Reads all partitions one after another, and returns the throughput in bytes per second.
    pub fn read_all(&self) -> f64 {
        let start = Instant::now();
        let mut bytes = 0;
        for handle in &self.handles {
            let mut at = handle.positions().log_start;
            let end = handle.positions().high_watermark;
            while at < end {
                let read = handle
                    .read(at, FetchIsolation::HighWatermark, 1 << 20)
                    .expect("read");
                bytes += read.len() as u64;
                let batches = read.len() / self.batch.len();
                // Each batch holds one record.
                at = at + batches as i64;
            }
        }
        bytes as f64 / start.elapsed().as_secs_f64()
    }

    /// Closes and reopens the engine. Returns the seconds until every partition has a leader.
    pub fn reopen(&mut self) -> f64 {
        self.handles.clear();
        self.engine = None;
        let start = Instant::now();
        let engine = Engine::open(&options(&self.dir, self.workload), &|_| {
            TopicConfig::default()
        })
        .expect("the engine opens");
        self.handles = engine.partitions();
        self.engine = Some(engine);
        self.wait_for_leaders();
        start.elapsed().as_secs_f64()
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        self.handles.clear();
        self.engine = None;
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}
