//! A single-threaded test cluster with an in-memory network.

use parking_lot::Mutex;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use raft::SnapshotStatus;
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState, Message, MessageType,
};

use super::ledger::{Command, Ledger, Rejected};
use super::memory::{FakeGroupLog, FakeLogStore};
use crate::{
    Delivery, GroupConfig, MembershipChangeError, RaftError, RaftRole, RaftSettings, RaftStatus,
    Reply, Worker,
};
use millrace_common::ports::{Ack, PeerId, RaftGroupId, Transport};

pub(super) const GROUP: RaftGroupId = RaftGroupId(7);

#[derive(Clone, Default)]
pub(super) struct FakeTransport {
    pub sent: Rc<RefCell<Vec<(RaftGroupId, Message)>>>,
    /// The peers whose brokers are reported as alive.
    pub up: Rc<RefCell<BTreeSet<PeerId>>>,
    /// The peers whose brokers report a hung worker.
    pub hung: Rc<RefCell<BTreeSet<PeerId>>>,
}

impl Transport for FakeTransport {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        let mut wire = self.sent.borrow_mut();
        wire.extend(messages.into_iter().map(|message| (group, message)));
    }

    fn is_up(&self, _group: RaftGroupId, peer: PeerId) -> bool {
        self.up.borrow().contains(&peer)
    }

    fn is_responsive(&self, group: RaftGroupId, peer: PeerId) -> bool {
        self.is_up(group, peer) && !self.hung.borrow().contains(&peer)
    }
}

/// Holds the result of a request once its reply has been sent.
pub(super) struct ResponseSlot<T, R>(Arc<Mutex<Option<Outcome<T, R>>>>);

type Outcome<T, R> = Result<T, RaftError<R>>;

impl<T: Clone, R: Clone> ResponseSlot<T, R> {
    pub(super) fn get(&self) -> Option<Result<T, RaftError<R>>> {
        self.0.lock().clone()
    }
}

pub(super) fn reply_pair<T: Send + 'static, R: Send + 'static>() -> (Reply<T, R>, ResponseSlot<T, R>)
{
    let slot = Arc::new(Mutex::new(None));
    let response = ResponseSlot(slot.clone());
    let reply = Reply::new(move |result| {
        let before = slot.lock().replace(result);
        assert!(before.is_none(), "the reply was sent twice");
    });
    (reply, response)
}

pub(super) type TestWorker = Worker<FakeLogStore, Ledger, FakeTransport>;

/// Opens a replica whose state machine is as of the log's base index.
pub(super) fn open(worker: &mut TestWorker, disk: &FakeLogStore, group: RaftGroupId, peer: PeerId) {
    let image = disk.durable(group);
    let log: FakeGroupLog = disk.open(group);
    let config = GroupConfig {
        group,
        peer,
        applied: image.base,
        membership_index: image.membership.0,
        seed: peer.0,
    };
    let ledger = Ledger::from_state(&image.state);
    worker.add(&config, log, ledger).expect("the log is valid");
}

pub(super) fn append(
    worker: &mut TestWorker,
    group: RaftGroupId,
    text: &str,
    ack: Ack,
) -> ResponseSlot<String, Rejected> {
    submit(worker, group, Command::Append(text.to_owned()), ack)
}

pub(super) fn submit(
    worker: &mut TestWorker,
    group: RaftGroupId,
    command: Command,
    ack: Ack,
) -> ResponseSlot<String, Rejected> {
    let (reply, response) = reply_pair();
    worker.command(group, command, ack, reply);
    response
}

/// Syncs all submitted batches and processes the resulting readies.
pub(super) fn sync_all(worker: &mut TestWorker, disk: &FakeLogStore) {
    while worker.run_ready() {}
    while let Some(token) = disk.sync_one() {
        worker.persisted(token, Ok::<(), String>(()));
        while worker.run_ready() {}
    }
}

pub(super) struct Node {
    pub(super) disk: FakeLogStore,
    pub(super) worker: TestWorker,
}

/// One raft group with a replica on each broker. Peer IDs equal broker IDs.
pub(super) struct Cluster {
    pub(super) nodes: BTreeMap<PeerId, Node>,
    pub(super) wire: FakeTransport,
    pub(super) partitioned: BTreeSet<PeerId>,
    /// The senders and recipients between which messages are lost.
    pub(super) blocked: BTreeSet<(PeerId, PeerId)>,
    pub(super) settings: RaftSettings,
}

impl Cluster {
    pub(super) fn new(voters: &[u64], others: &[u64]) -> Self {
        let mut cluster = Cluster {
            nodes: BTreeMap::new(),
            wire: FakeTransport::default(),
            partitioned: BTreeSet::new(),
            blocked: BTreeSet::new(),
            settings: RaftSettings {
                // Periodic wake-ups would hide an event that fails to wake a group.
                wake_ups_per_tick: 0,
                ..RaftSettings::default()
            },
        };
        for peer in voters.iter().chain(others) {
            let disk = FakeLogStore::default();
            if voters.contains(peer) {
                disk.bootstrap(GROUP, voters, &[]);
            }
            cluster.start(PeerId(*peer), disk);
        }
        cluster
    }

    fn start(&mut self, peer: PeerId, disk: FakeLogStore) {
        let mut worker = Worker::new(self.settings.clone(), disk.clone(), self.wire.clone());
        open(&mut worker, &disk, GROUP, peer);
        self.nodes.insert(peer, Node { disk, worker });
    }

    pub(super) fn crash(&mut self, peer: PeerId) {
        let node = self.nodes.remove(&peer).expect("up");
        drop(node.worker);
        node.disk.crash();
        self.start(peer, node.disk);
    }

    pub(super) fn node(&mut self, peer: PeerId) -> &mut Node {
        self.nodes.get_mut(&peer).expect("up")
    }

    pub(super) fn worker(&mut self, peer: PeerId) -> &mut TestWorker {
        &mut self.node(peer).worker
    }

    pub(super) fn ledger(&self, peer: PeerId) -> &Ledger {
        self.nodes[&peer].worker.machine(GROUP).expect("open")
    }

    pub(super) fn status(&self, peer: PeerId) -> RaftStatus {
        self.nodes[&peer].worker.status(GROUP).expect("open")
    }

    pub(super) fn leaders(&self) -> Vec<PeerId> {
        let mut leaders: Vec<PeerId> = self.nodes.keys().copied().collect();
        leaders.retain(|peer| self.status(*peer).role == RaftRole::Leader);
        leaders
    }

    /// Delivers a message, or drops it if either side is partitioned. Reports the outcome of
    /// snapshots.
    pub(super) fn deliver(&mut self, message: Message) {
        let (from, to) = (PeerId(message.from), PeerId(message.to));
        let is_snapshot = message.get_msg_type() == MessageType::MsgSnapshot;
        let is_cut = self.partitioned.contains(&from)
            || self.partitioned.contains(&to)
            || self.blocked.contains(&(from, to));
        let mut arrived = false;
        if let (false, Some(node)) = (is_cut, self.nodes.get_mut(&to)) {
            arrived = node.worker.message(GROUP, message) == Delivery::Accepted;
        }
        if is_snapshot && let Some(node) = self.nodes.get_mut(&from) {
            let status = if arrived {
                SnapshotStatus::Finish
            } else {
                SnapshotStatus::Failure
            };
            node.worker.report_snapshot(GROUP, to, status);
        }
    }

    /// Syncs all disks and delivers all messages until the cluster is idle.
    pub(super) fn settle(&mut self) {
        self.settle_with(|_| true);
    }

    /// Like [`Cluster::settle`], but `admit` may change a message, or return false to drop it.
    pub(super) fn settle_with(&mut self, mut admit: impl FnMut(&mut Message) -> bool) {
        for round in 0.. {
            assert!(round < 1000, "the cluster did not settle");
            for node in self.nodes.values_mut() {
                sync_all(&mut node.worker, &node.disk);
            }
            let messages = std::mem::take(&mut *self.wire.sent.borrow_mut());
            if messages.is_empty() {
                return;
            }
            for (_, mut message) in messages {
                if admit(&mut message) {
                    self.deliver(message);
                }
            }
        }
    }

    pub(super) fn tick(&mut self, ticks: usize) {
        for _ in 0..ticks {
            for node in self.nodes.values_mut() {
                node.worker.tick();
            }
            self.settle();
        }
    }

    /// Makes `peer` the leader by having it campaign.
    pub(super) fn elect(&mut self, peer: PeerId) {
        self.settle();
        self.worker(peer).campaign(GROUP);
        self.settle();
        assert_eq!(self.leaders(), [peer]);
    }

    pub(super) fn append(
        &mut self,
        peer: PeerId,
        text: &str,
        voters: usize,
    ) -> ResponseSlot<String, Rejected> {
        append(self.worker(peer), GROUP, text, Ack::Committed { voters })
    }

    /// Requests leadership confirmation from `peer`.
    pub(super) fn confirm_leadership(&mut self, peer: PeerId) -> ResponseSlot<(), Rejected> {
        let (reply, response) = reply_pair();
        self.worker(peer).confirm_leadership(GROUP, reply);
        response
    }

    pub(super) fn change(
        &mut self,
        peer: PeerId,
        changes: &[(ConfChangeType, PeerId)],
    ) -> ResponseSlot<ConfState, MembershipChangeError> {
        let (reply, response) = reply_pair();
        let change = membership_change(changes);
        self.worker(peer).change_membership(GROUP, &change, reply);
        response
    }
}

pub(super) fn membership_change(changes: &[(ConfChangeType, PeerId)]) -> ConfChangeV2 {
    let mut change = ConfChangeV2::default();
    for (kind, peer) in changes {
        let mut single = ConfChangeSingle::default();
        single.set_change_type(*kind);
        single.node_id = peer.0;
        change.changes.push(single);
    }
    change
}
