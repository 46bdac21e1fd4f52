//! Helpers for tests that run a replica engine on real disks.

use super::log_dir_host::RaftWorker;
use super::{AppendError, EngineOptions, PartitionHandle};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, PeerId};
use millrace_partition::FetchIsolation;
use millrace_raft::Reply;
use millrace_storage::log::LogOptions;
use millrace_wire::batch::split;
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
use std::path::Path;
use std::time::{Duration, Instant};

pub const ALL: Ack = Ack::Committed { voters: 1 };

pub fn options(dirs: &[&Path]) -> EngineOptions {
    let mut options = EngineOptions::new(dirs.iter().map(|dir| dir.to_path_buf()).collect());
    options.log_dir.log = LogOptions {
        segment_bytes: 256 << 10,
        spare_segments: 1,
        max_retained_bytes: 0,
    };
    options.log_dir.log_budget_bytes = 1 << 20;
    options.log_dir.log_limit_bytes = 2 << 20;
    options.log_dir.min_free_bytes = 1 << 20;
    options.log_dir.seal_files = 4;
    // Delay retention, because the test records have old timestamps.
    options.maintenance.initial_delay = options.maintenance.retention_check_interval;
    options
}

pub fn batch(key: &str, values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    for value in values {
        builder.push(1000, Some(key.as_bytes()), Some(value.as_bytes()));
    }
    builder.build().expect("a valid batch")
}

pub fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .expect("a runtime")
}

pub fn append(handle: &PartitionHandle, batches: Bytes) -> Result<Offset, AppendError> {
    runtime()
        .block_on(handle.append(batches, 1000, ALL))
        .map(|appended| appended.base_offset)
}

/// Generous enough that a timeout indicates a real hang, even when a build keeps the disk busy.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !done() {
        assert!(
            Instant::now() < deadline,
            "timed out after {TIMEOUT:?} waiting for {what}"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub fn is_leader(handle: &PartitionHandle) -> bool {
    handle.positions().role == millrace_partition::Role::Leader
}

/// Blocks the raft worker of `handle` until the result is dropped.
pub fn pause_worker(handle: &PartitionHandle) -> std::sync::mpsc::Sender<()> {
    let (guard, released) = std::sync::mpsc::channel();
    let hang = move |_: &mut RaftWorker| {
        let _ = released.recv();
    };
    handle.shared.call(hang).expect("the queue is not full");
    guard
}

/// Like [`pause_worker`], and also fills the worker's queue, as a hung disk read would.
pub fn hang_worker(handle: &PartitionHandle) -> std::sync::mpsc::Sender<()> {
    let guard = pause_worker(handle);
    // Raft messages and commands soon fill the queue of a hung worker.
    wait_until("a full queue", || {
        std::thread::sleep(Duration::from_millis(50));
        let queued = (0..).take_while(|_| handle.shared.call(|_| ()).is_ok());
        queued.count() == 0
    });
    guard
}

/// Adds a learner through the leader's `handle`. Returns true on success.
pub fn add_learner(handle: &PartitionHandle, peer: PeerId) -> bool {
    let mut single = ConfChangeSingle::default();
    single.set_change_type(ConfChangeType::AddLearnerNode);
    single.node_id = peer.0;
    let mut change = ConfChangeV2::default();
    change.set_changes(vec![single].into());
    let (sender, receiver) = std::sync::mpsc::channel();
    let group = handle.group();
    let reply = Reply::new(move |changed| {
        let _ = sender.send(changed);
    });
    let call = move |worker: &mut RaftWorker| worker.change_membership(group, &change, reply);
    handle
        .shared
        .call(call)
        .expect("the worker's queue is not full");
    let changed = receiver.recv_timeout(TIMEOUT);
    changed.expect("a reply").is_ok()
}

/// Returns all records as `offset:value`.
pub fn contents(handle: &PartitionHandle) -> Vec<String> {
    let mut found = Vec::new();
    let mut at = handle.positions().log_start;
    loop {
        let read = handle
            .read(at, FetchIsolation::HighWatermark, 1 << 20)
            .expect("read");
        if read.is_empty() {
            return found;
        }
        for batch in split(read).map(|batch| batch.expect("whole batches")) {
            for record in batch.records(1 << 20).expect("records") {
                let record = record.expect("record");
                let offset = batch.header().base_offset + i64::from(record.offset_delta);
                let value = record.value.unwrap_or_default();
                found.push(format!("{offset}:{}", String::from_utf8_lossy(&value)));
            }
            at = Offset(batch.header().next_offset());
        }
    }
}
