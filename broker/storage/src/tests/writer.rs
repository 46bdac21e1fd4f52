//! The log thread: how fast it writes.

use super::rig::Rig;
use millrace_common::ports::LogStore as _;
use crate::writer::LogThread;
use std::sync::Arc;
use std::sync::mpsc::channel;

#[test]
fn the_log_grows_no_faster_than_the_sealer_allows() {
    let rig = Rig::new();
    rig.create(&[1]);
    let log = LogThread::spawn(rig.shard.clone(), "twin", |_| ()).expect("a thread starts");
    let (done, wait) = channel();
    let told = Arc::new(move |token, result: Result<(), _>| {
        let _ = done.send((token, result.is_ok()));
    });
    let mut submitter = log.submitters().submitter(told);
    let mut write = |token| {
        let (_, writes) = rig.stage(1, 1, 1_000).expect("it is staged");
        submitter.submit(token, writes);
        assert_eq!(wait.recv(), Ok((token, true)));
    };
    let stalls = || rig.shard.stats().stall_times.count();
    log.allow(Some(2_500));
    (1..4).for_each(&mut write);
    assert_eq!(stalls(), 0);
    // It waits as long as it may, and is written all the same.
    write(4);
    assert_eq!(stalls(), 1);
    assert!(rig.shard.stats().stall_times.sum_us >= 200_000);
    log.allow(None);
    write(5);
    assert_eq!(stalls(), 1);
}
