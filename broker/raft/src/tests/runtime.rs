//! Tests of the worker thread and its handle.

use std::assert_matches;
use std::sync::mpsc;
use std::time::Duration;

use super::ledger::{Command, Ledger, Rejected};
use super::memory::FakeLogStore;
use super::network::{FakeTransport, GROUP, open};
use crate::runtime::{QueueFull, RuntimeSettings, WorkerHandle, WorkerThread};
use crate::{RaftError, RaftSettings, Reply, Worker};
use millrace_common::ports::{Ack, GroupWrite, LogStore, PeerId, RaftGroupId};

const DEADLINE: Duration = Duration::from_secs(60);

/// A log store that syncs immediately and reports the completion through the event queue, like a
/// log writer thread.
struct InstantLogStore {
    disk: FakeLogStore,
    handle: WorkerHandle<InstantLogStore, Ledger, FakeTransport>,
}

impl LogStore for InstantLogStore {
    type Log = <FakeLogStore as LogStore>::Log;

    fn submit(&mut self, token: u64, writes: Vec<(RaftGroupId, GroupWrite)>) {
        self.disk.submit(token, writes);
        assert_eq!(self.disk.sync_one(), Some(token));
        self.handle.persisted(token, Ok::<(), String>(()));
    }
}

fn spawn(max_queued_events: usize) -> WorkerThread<InstantLogStore, Ledger, FakeTransport> {
    let settings = RuntimeSettings {
        max_queued_events,
        tick: Duration::from_millis(5),
        ..RuntimeSettings::default()
    };
    let make = |handle: WorkerHandle<InstantLogStore, Ledger, FakeTransport>| {
        let disk = FakeLogStore::default();
        disk.bootstrap(GROUP, &[1], &[]);
        let store = InstantLogStore {
            disk: disk.clone(),
            handle,
        };
        let mut worker = Worker::new(RaftSettings::default(), store, FakeTransport::default());
        let image = disk.durable(GROUP);
        let config = crate::GroupConfig {
            group: GROUP,
            peer: PeerId(1),
            applied: image.base,
            membership_index: image.membership.0,
            seed: 0,
        };
        worker
            .add(&config, disk.open(GROUP), Ledger::default())
            .unwrap();
        worker
    };
    WorkerThread::spawn(&settings, make, |_, _| {}).unwrap()
}

type ResponseReceiver = mpsc::Receiver<Result<String, RaftError<Rejected>>>;

fn reply() -> (Reply<String, Rejected>, ResponseReceiver) {
    let (sender, responses) = mpsc::channel();
    let reply = Reply::new(move |result| {
        let _ = sender.send(result);
    });
    (reply, responses)
}

#[test]
fn commands_complete_on_the_worker_thread() {
    let runtime = spawn(1000);
    let handle = runtime.handle();
    let responses: Vec<ResponseReceiver> = (0..100)
        .map(|n| {
            let (reply, responses) = reply();
            let ack = Ack::Committed { voters: 1 };
            handle.command(GROUP, Command::Append(format!("c{n}")), ack, reply);
            responses
        })
        .collect();
    for (n, response) in responses.iter().enumerate() {
        assert_eq!(
            response.recv_timeout(DEADLINE).unwrap(),
            Ok(format!("c{n}"))
        );
    }
    runtime.stop().unwrap();
    let (late, response) = reply();
    handle.command(GROUP, Command::Done, Ack::Proposed, late);
    assert_eq!(
        response.recv_timeout(DEADLINE).unwrap(),
        Err(RaftError::Stopped)
    );
}

#[test]
fn full_queue_rejects_commands_but_accepts_completions() {
    let runtime = spawn(3);
    let handle = runtime.handle();
    // Once this command completes, the queue is empty.
    let (first, response) = reply();
    let ack = Ack::Committed { voters: 1 };
    handle.command(GROUP, Command::Append("first".to_owned()), ack, first);
    assert!(response.recv_timeout(DEADLINE).unwrap().is_ok());
    // Block the worker so that the queue fills up.
    let (release, held) = mpsc::channel::<()>();
    let (started, is_held) = mpsc::channel();
    handle
        .call(move |_| {
            started.send(()).unwrap();
            let _ = held.recv_timeout(DEADLINE);
        })
        .unwrap();
    is_held.recv_timeout(DEADLINE).unwrap();
    let responses: Vec<ResponseReceiver> = (0..6)
        .map(|_| {
            let (reply, responses) = reply();
            handle.command(GROUP, Command::Done, Ack::Proposed, reply);
            responses
        })
        .collect();
    for response in &responses[3..] {
        assert_eq!(
            response.recv_timeout(DEADLINE).unwrap(),
            Err(RaftError::Overloaded)
        );
    }
    let mut message = raft::eraftpb::Message::default();
    assert_eq!(handle.message(GROUP, message.clone()), Ok(()), "small");
    message.mut_entries().push_default().data = vec![0; 1024].into();
    assert_eq!(handle.message(GROUP, message), Err(QueueFull));
    handle.persisted(77, Ok::<(), String>(()));
    release.send(()).unwrap();
    for response in &responses[..3] {
        assert_eq!(
            response.recv_timeout(DEADLINE).unwrap(),
            Ok("done".to_owned())
        );
    }
    // The unexpected completion was delivered, and it took the worker offline.
    let (late, response) = reply();
    handle.command(GROUP, Command::Done, Ack::Proposed, late);
    assert_matches!(
        response.recv_timeout(DEADLINE).unwrap(),
        Err(RaftError::Faulty(_))
    );
    runtime.stop().unwrap();
}

#[test]
fn pending_commands_fail_when_the_worker_stops() {
    let runtime = spawn(100);
    let handle = runtime.handle();
    let (reply, response) = reply();
    // The command is still queued when the worker stops.
    let (started, is_held) = mpsc::channel();
    let (release, held) = mpsc::channel::<()>();
    handle
        .call(move |_| {
            started.send(()).unwrap();
            let _ = held.recv_timeout(DEADLINE);
        })
        .unwrap();
    is_held.recv_timeout(DEADLINE).unwrap();
    drop(runtime);
    handle.command(GROUP, Command::Done, Ack::Proposed, reply);
    release.send(()).unwrap();
    assert_eq!(
        response.recv_timeout(DEADLINE).unwrap(),
        Err(RaftError::Stopped)
    );
}

#[test]
fn message_for_unknown_group_reaches_the_callback() {
    let (sender, unknown) = mpsc::channel();
    let make = |_: WorkerHandle<FakeLogStore, Ledger, FakeTransport>| {
        let disk = FakeLogStore::default();
        disk.bootstrap(GROUP, &[1], &[]);
        let mut worker = Worker::new(
            RaftSettings::default(),
            disk.clone(),
            FakeTransport::default(),
        );
        open(&mut worker, &disk, GROUP, PeerId(1));
        worker
    };
    let runtime = WorkerThread::spawn(&RuntimeSettings::default(), make, move |group, _| {
        sender.send(group).unwrap();
    })
    .unwrap();
    let handle = runtime.handle();
    handle.message(RaftGroupId(99), Default::default()).unwrap();
    assert_eq!(unknown.recv_timeout(DEADLINE).unwrap(), RaftGroupId(99));
    runtime.stop().unwrap();
}
