//! Reading ahead: a client that got as much as it takes at once, and has more before it, asks for that next. It is read while the client
//! looks at what it has. Where an answer had no room for all partitions, those that got nothing come first in the next (KIP-74), and are read instead.
//!
//! What lies below a mark does not change, so it may be sent later than it was read. Whether the client may have it is looked at when it asks.

use millrace_common::budget::{Budget, Share};
use millrace_replica::Handle;
use millrace_partition::Mark;
use millrace_common::ports::GroupId;
use millrace_common::ids::Offset;
use bytes::Bytes;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// For one client; partitions beyond are read when they are asked for.
const MAX_READS: usize = 8;

/// What a client does not ask for by then is let go.
const KEPT: Duration = Duration::from_secs(1);

/// Records that a client may ask for.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    pub group: GroupId,
    pub from: Offset,
    pub mark: Mark,
    pub max_bytes: u64,
}

/// What is read ahead for one client.
#[derive(Clone, Debug, Default)]
pub struct Ahead(Arc<Mutex<Reads>>);

#[derive(Debug, Default)]
struct Reads {
    reads: Vec<Read>,
    /// Whether somebody lets go of what is not asked for.
    is_watched: bool,
}

#[derive(Debug)]
struct Read {
    wanted: Wanted,
    began: Instant,
    task: JoinHandle<Option<(Bytes, Share)>>,
}

impl Ahead {
    fn lock(&self) -> MutexGuard<'_, Reads> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads on a thread that may wait for the disk, if there is memory to spare.
    pub fn begin(&self, handle: &Handle, wanted: Wanted, memory: &Budget) {
        let mut reads = self.lock();
        let is_of_it = |read: &Read| read.wanted.group == wanted.group;
        if reads.reads.len() >= MAX_READS || reads.reads.iter().any(is_of_it) {
            return;
        }
        let Some(share) = memory.take_spare(wanted.max_bytes as usize) else {
            return;
        };
        let handle = handle.clone();
        let task = tokio::task::spawn_blocking(move || {
            // What fails here fails again when it is asked for, and is said then.
            let records = handle.read(wanted.from, wanted.mark, wanted.max_bytes);
            // One batch may be larger than what is counted for it.
            let fits = |records: &Bytes| records.len() as u64 <= wanted.max_bytes;
            records.ok().filter(fits).map(|records| (records, share))
        });
        reads.reads.push(Read {
            wanted,
            began: Instant::now(),
            task,
        });
        if !reads.is_watched {
            reads.is_watched = true;
            tokio::spawn(self.clone().watch());
        }
    }

    pub fn is_full(&self) -> bool {
        self.lock().reads.len() >= MAX_READS
    }

    pub fn forget(&self) {
        self.lock().reads.clear();
    }

    async fn watch(self) {
        loop {
            tokio::time::sleep(KEPT).await;
            let mut reads = self.lock();
            reads.reads.retain(|read| read.began.elapsed() < KEPT);
            if reads.reads.is_empty() {
                reads.is_watched = false;
                return;
            }
        }
    }

    /// What was read ahead, if it is no more than is wanted now. A client that asks for another place in the partition has left this one.
    pub async fn take(&self, wanted: Wanted) -> Option<Bytes> {
        let read = {
            let reads = &mut self.lock().reads;
            let is_of_it = |read: &Read| read.wanted.group == wanted.group;
            let at = reads.iter().position(is_of_it)?;
            reads.swap_remove(at)
        };
        let place = |wanted: &Wanted| (wanted.from, wanted.mark);
        if place(&read.wanted) != place(&wanted) || read.wanted.max_bytes > wanted.max_bytes {
            return None;
        }
        let (records, _) = read.task.await.ok()??;
        (!records.is_empty()).then_some(records)
    }
}
