//! A log directory with many groups works on them in bounded steps.

use super::harness::{Harness, group};
use crate::seal::{self, MAX_SEAL_BATCH_GROUPS, SealScope};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn tiny_runs_are_sealed_in_bounded_batches() {
    let harness = Harness::new();
    let ids = Vec::from_iter(1..=MAX_SEAL_BATCH_GROUPS as u64 + 1);
    harness.create(&ids);
    for id in &ids {
        harness.append_unsynced(*id, 1, 1).expect("append");
    }
    let log_dir = &harness.log_dir;
    log_dir.log.sync().expect("sync");
    let checkpoints = Vec::from_iter(ids.iter().map(|id| harness.checkpoint(*id)));
    // The throttle is called once for each run, before the rows of its batch are written.
    let mut runs_in_first_batch = 0;
    let report = seal::throttled(log_dir, &checkpoints, SealScope::All, &mut |_| {
        let (runs, _) = log_dir
            .groups
            .sealed_runs(group(1))
            .expect("the group exists");
        runs_in_first_batch += usize::from(runs.is_empty());
    });
    assert_eq!(report.expect("seal").runs, ids.len() as u64);
    assert_eq!(runs_in_first_batch, MAX_SEAL_BATCH_GROUPS);
}

#[test]
fn search_for_needed_segments_does_not_block_the_log() {
    let harness = Harness::new();
    harness.create(&[1]);
    let log_dir = &*harness.log_dir;
    let storage = log_dir.groups.get(group(1)).expect("the group exists");
    let references = std::sync::Arc::strong_count(&storage);
    std::thread::scope(|scope| {
        // The search stops at this group until the lock is released.
        let blocked = storage.sealed.lock();
        scope.spawn(|| log_dir.release_oldest_segment().expect("release"));
        let deadline = Instant::now() + TIMEOUT;
        while std::sync::Arc::strong_count(&storage) == references {
            assert!(
                Instant::now() < deadline,
                "the search did not list the group"
            );
            std::thread::yield_now();
        }
        let (sender, synced) = channel();
        scope.spawn(move || sender.send(log_dir.log.sync().is_ok()));
        let result = synced.recv_timeout(TIMEOUT);
        drop(blocked);
        assert_eq!(result, Ok(true));
    });
}
