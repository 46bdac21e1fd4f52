//! Hosts the local replica of the metadata raft group. It shares its directory's log, but has a
//! dedicated raft worker so that partition load cannot delay it.

use super::failure::MetadataFailure;
use super::network::WorkerTransport;
use super::{EngineOptions, Error};
use millrace_common::entry::StateBase;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::liveness::StepTimer;
use millrace_common::ports::{Ack, Index, PeerId, StateMachine as _};
use millrace_metadata::{self as metadata, GROUP, MetadataStateMachine};
use millrace_raft::runtime::{RuntimeSettings, WorkerHandle, WorkerThread};
use millrace_raft::{GroupConfig, Worker};
use millrace_storage as storage;
use millrace_storage::log_dir::LogDir;
use millrace_storage::seal::Checkpoint;
use millrace_storage::writer::{LogThread, Submitter};
use parking_lot::Mutex;
use raft::SnapshotStatus;
use raft::eraftpb::Message;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;
use tokio::sync::oneshot;

/// How long to wait for the worker to add the group.
const WORKER_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) type MetadataWorker = Worker<Submitter, MetadataStateMachine, WorkerTransport>;

pub(super) struct MetadataHost {
    runtime: WorkerThread<Submitter, MetadataStateMachine, WorkerTransport>,
    handle: metadata::MetadataHandle,
    failure: MetadataFailure,
    path: String,
    log_dir: Arc<LogDir>,
    peer: PeerId,
    observer: metadata::CommitObserver,
    /// Holds the state machine until the group is created and started.
    unstarted: Mutex<Option<MetadataStateMachine>>,
}

impl MetadataHost {
    /// Opens the metadata replica. In a new directory, creates the group if `bootstraps_metadata`
    /// is set.
    pub fn open(
        path: &str,
        log_dir: &Arc<LogDir>,
        log_thread: &LogThread,
        options: &EngineOptions,
        others_are_empty: bool,
        failure: MetadataFailure,
    ) -> Result<MetadataHost, Error> {
        let is_new = !log_dir.groups.ids().contains(&GROUP);
        // Empty metadata could bootstrap a new cluster, which would reuse the partitions' IDs.
        if is_new
            && !(others_are_empty
                && log_dir.groups.ids().is_empty()
                && log_dir.groups.corrupt().is_empty())
        {
            return Err(group_error(
                "the metadata is missing, but partitions exist: run `millrace metadata join` if \
                 another broker has the metadata, and otherwise `millrace metadata restore`",
            ));
        }

        let machine = if is_new {
            MetadataStateMachine::new()
        } else {
            read_machine(path, log_dir)?
        };
        let machine = machine.with_limits(options.metadata_limits);
        let image = machine.watch();

        if injected::is_active(InjectedBug::PrematureDeletion) {
            let mut unknown = log_dir.groups.ids();
            unknown
                .retain(|group| *group != GROUP && image.borrow().partition_of(*group).is_none());
            let _ = log_dir.delete_all(&unknown.into_iter().collect());
        }

        let settings = RuntimeSettings {
            name: format!("metadata {path}"),
            tick: options.tick,
            ..Default::default()
        };
        let raft = options.raft.clone();
        let submitters = log_thread.submitters();
        let faults = failure.clone();
        let transport = WorkerTransport::for_metadata(options);
        let new_worker =
            move |handle: WorkerHandle<Submitter, MetadataStateMachine, WorkerTransport>| {
                let submitter = submitters.submitter(Arc::new(move |token, result| {
                    handle.persisted(token, result)
                }));
                Worker::new(raft, submitter, transport)
                    .on_fault(move |_, fault| faults.signal(&fault.to_string()))
            };
        let runtime =
            WorkerThread::spawn(&settings, new_worker, |_, _| ()).map_err(|error| Error::Io {
                path: path.to_owned(),
                reason: error.to_string(),
            })?;

        let commands = runtime.handle();
        let submit = Arc::new(move |command, reply| {
            commands.command(GROUP, command, Ack::Committed { voters: 1 }, reply);
        });
        let worker = runtime.handle();
        let query_status = Arc::new(move |sender: oneshot::Sender<_>| {
            let _ = worker.call(move |worker| {
                let _ = sender.send(worker.status(GROUP));
            });
        });

        let host = MetadataHost {
            handle: metadata::MetadataHandle::new(image, submit, query_status),
            runtime,
            failure,
            path: path.to_owned(),
            log_dir: log_dir.clone(),
            peer: options.metadata_peer,
            observer: options.metadata_observer,
            unstarted: Mutex::new(Some(machine)),
        };
        match (is_new, options.bootstraps_metadata) {
            (true, true) => host.bootstrap(&[options.metadata_peer])?,
            (true, false) => {}
            (false, _) => host.start()?,
        }
        Ok(host)
    }

    /// Creates and starts the group.
    pub fn bootstrap(&self, voters: &[PeerId]) -> Result<(), Error> {
        if self.is_bootstrapped() {
            return Err(group_error("a metadata replica already exists"));
        }
        self.log_dir
            .create(&[(GROUP, voters.to_vec())])
            .map_err(|error| storage_error(&self.path, error))?;
        self.start()
    }

    pub fn is_bootstrapped(&self) -> bool {
        self.unstarted.lock().is_none()
    }

    fn start(&self) -> Result<(), Error> {
        let mut unstarted = self.unstarted.lock();
        let Some(mut machine) = unstarted.take() else {
            return Ok(());
        };
        let start = self
            .log_dir
            .groups
            .start_state(GROUP)
            .map_err(|error| storage_error(&self.path, error))?;
        // The worker applies committed entries before it stores the new commit index, so the
        // observer has received the entries up to the stored one. That index is rarely written, so
        // the observer may also have received any later entry in the log.
        let commit = Index(start.log.hard_state().commit);
        let last = start.log.last_index();
        machine.observe(self.observer, commit.next()..last.next());
        let config = GroupConfig {
            group: GROUP,
            peer: self.peer,
            applied: start.applied,
            membership_index: start.applied,
            seed: GROUP.0 ^ self.peer.0,
        };
        let (sender, added) = channel();
        let log = start.log;
        let add = move |worker: &mut MetadataWorker| {
            let added = worker.add(&config, log, machine);
            let _ = sender.send(added.map_err(|error| error.to_string()));
        };
        self.runtime
            .handle()
            .call(add)
            .map_err(|full| group_error(&full.to_string()))?;
        added
            .recv_timeout(WORKER_TIMEOUT)
            .map_err(|_| group_error("timed out waiting for the raft worker"))?
            .map_err(|reason| group_error(&reason))
    }

    /// Delivers a raft message. It is dropped if the worker's queue is full, which raft tolerates
    /// like network loss.
    pub fn deliver(&self, message: Message) {
        let _ = self.runtime.handle().message(GROUP, message);
    }

    /// Runs `call` on the worker. It is dropped if the worker's queue is full.
    pub fn call(&self, call: impl FnOnce(&mut MetadataWorker) + Send + 'static) {
        let _ = self.runtime.handle().call(call);
    }

    pub fn report_snapshot(&self, peer: PeerId, status: SnapshotStatus) {
        let worker = self.runtime.handle();
        worker.report_snapshot(GROUP, peer, status);
    }

    /// Returns the signal for a failure of the directory's log or of the replica itself.
    pub fn failure(&self) -> MetadataFailure {
        self.failure.clone()
    }

    pub fn timer(&self) -> StepTimer {
        self.runtime.timer()
    }

    pub fn handle(&self) -> metadata::MetadataHandle {
        self.handle.clone()
    }

    /// Asynchronously sends a checkpoint of the group to `to`. Sends nothing if the worker's queue
    /// is full.
    pub fn checkpoint(&self, to: Sender<Checkpoint>) {
        let _ = self.runtime.handle().call(move |worker| {
            let Some(status) = worker.status(GROUP) else {
                return;
            };
            let Some(machine) = worker.machine_mut(GROUP) else {
                return;
            };
            match machine.snapshot() {
                Ok(machine) => {
                    let _ = to.send(Checkpoint {
                        aborted: Vec::new(),
                        group: GROUP,
                        applied: status.applied,
                        conf_state: status.membership.into(),
                        state_machine: machine,
                        base: StateBase::None,
                    });
                }
                Err(error) => tracing::error!(%error, "cannot take a checkpoint of the metadata"),
            }
        });
    }

    /// Stops the worker. Returns an error if it panicked.
    pub fn stop(self) -> std::thread::Result<()> {
        self.runtime.stop()
    }
}

fn read_machine(path: &str, log_dir: &LogDir) -> Result<MetadataStateMachine, Error> {
    let start = log_dir
        .groups
        .start_state(GROUP)
        .map_err(|error| storage_error(path, error))?;
    if start.state_machine.is_empty() {
        Ok(MetadataStateMachine::new())
    } else {
        MetadataStateMachine::from_snapshot_row(&start.state_machine)
            .map_err(|fault| group_error(&fault.to_string()))
    }
}

fn group_error(reason: &str) -> Error {
    Error::Group {
        group: GROUP,
        reason: reason.to_owned(),
    }
}

fn storage_error(path: &str, error: storage::Error) -> Error {
    Error::Storage {
        path: path.to_owned(),
        error,
    }
}
