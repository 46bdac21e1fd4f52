//! Tests of the log thread.

use super::harness::Harness;
use crate::disk::UnsyncedWrites;
use crate::writer::LogThread;
use millrace_common::ports::LogStore as _;
use std::sync::Arc;
use std::sync::mpsc::channel;

#[test]
fn the_log_grows_no_faster_than_the_sealer_allows() {
    let harness = Harness::new();
    harness.create(&[1]);
    let log = LogThread::spawn(harness.log_dir.clone(), "fake", |_| ()).expect("a thread starts");
    let (done, wait) = channel();
    let completion = Arc::new(move |token, result: Result<(), _>| {
        let _ = done.send((token, result.is_ok()));
    });
    let mut submitter = log.submitters().submitter(completion);
    let mut write = |token| {
        let (_, writes) = harness.stage(1, 1, 1_000).expect("stage");
        submitter.submit(token, writes);
        assert_eq!(wait.recv(), Ok((token, true)));
    };
    let stalls = || harness.log_dir.stats().stall_times.count();
    let directory_log = &harness.log_dir.log;
    directory_log.set_write_allowance(Some(500));
    assert_eq!(directory_log.max_backlog_bytes(), 8 << 10);
    (1..9).for_each(&mut write);
    assert_eq!(stalls(), 0);
    // This write stalls for the maximum time and then proceeds.
    write(9);
    assert_eq!(stalls(), 1);
    assert!(harness.log_dir.stats().stall_times.sum_us >= 200_000);
    directory_log.set_write_allowance(None);
    write(10);
    assert_eq!(stalls(), 1);
}

#[test]
fn stopping_the_log_thread_makes_the_end_marker_durable() {
    let harness = Harness::new();
    harness.create(&[1]);
    let log = LogThread::spawn(harness.log_dir.clone(), "fake", |_| ()).expect("a thread starts");
    harness.append(1, 1, 1_000).expect("append");
    drop(log);
    let marker = harness.disk.contents("synced-end").expect("a marker");
    let disk = harness.disk.crash(UnsyncedWrites::Lost);
    assert_eq!(disk.contents("synced-end"), Some(marker));
}
