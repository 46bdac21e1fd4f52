//! Helpers for tests that run a replica engine on real disks.

use super::hosted::RaftWorker;
use super::{AppendError, EngineOptions, Handle, };
use millrace_partition::{Mark};
use millrace_raft::Reply;
use millrace_common::ports::{Ack, PeerId};
use millrace_common::ids::Offset;
use millrace_storage::log::LogOptions;
use bytes::Bytes;
use millrace_wire::batch::split;
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
use std::path::Path;
use std::time::{Duration, Instant};

pub const ALL: Ack = Ack::Committed { voters: 1 };

pub fn options(dirs: &[&Path]) -> EngineOptions {
    let mut options = EngineOptions::new(dirs.iter().map(|dir| dir.to_path_buf()).collect());
    options.shard.log = LogOptions {
        segment_bytes: 256 << 10,
        spare_segments: 1,
        kept_bytes: 0,
    };
    options.shard.log_budget_bytes = 1 << 20;
    options.shard.log_limit_bytes = 2 << 20;
    options.shard.packed_below_bytes = 64 << 10;
    options.shard.min_free_bytes = 1 << 20;
    // What is written here is old.
    options.housekeeping.initial_delay = options.housekeeping.retention_check_interval;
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

pub fn append(handle: &Handle, batches: Bytes) -> Result<Offset, AppendError> {
    runtime()
        .block_on(handle.append(batches, 1000, ALL))
        .map(|appended| appended.base_offset)
}

/// So long that only what never comes is missed, also where the disk is busy with a build's output.
pub const PATIENCE: Duration = Duration::from_secs(60);

pub fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !done() {
        assert!(
            Instant::now() < deadline,
            "waited for {what} for {PATIENCE:?}"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub fn leads(handle: &Handle) -> bool {
    handle.positions().role == millrace_partition::Role::Leader
}

/// Lets a replica learn, on the part of who leads. Says whether that is so.
pub fn add_learner(handle: &Handle, peer: PeerId) -> bool {
    let mut single = ConfChangeSingle::default();
    single.set_change_type(ConfChangeType::AddLearnerNode);
    single.node_id = peer;
    let mut change = ConfChangeV2::default();
    change.set_changes(vec![single].into());
    let (sender, answered) = std::sync::mpsc::channel();
    let group = handle.group();
    let reply = Reply::new(move |changed| {
        let _ = sender.send(changed);
    });
    let ask = move |worker: &mut RaftWorker| worker.change_membership(group, &change, reply);
    handle.shared.call(ask).expect("the worker has time");
    let changed = answered.recv_timeout(PATIENCE);
    changed.expect("an answer").is_ok()
}

/// All records as `offset:value`.
pub fn contents(handle: &Handle) -> Vec<String> {
    let mut found = Vec::new();
    let mut at = handle.positions().log_start;
    loop {
        let read = handle.read(at, Mark::HighWatermark, 1 << 20).expect("read");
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
