//! Test brokers with handlers that record their callbacks.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use bytes::Bytes;
use raft::eraftpb::Message;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::{
    BrokerId, PeerAddress, PeerHandler, PeerSettings, Peers, Refusal, RpcResponder, Secrets,
};
use millrace_common::ports::{PeerId, RaftGroupId};

/// How long a test waits for an expected event. Generous, for busy machines.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(40);

pub const CLUSTER: &str = "mill";

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    Discovered(BrokerId, Vec<PeerAddress>),
    Up(BrokerId, Bytes),
    Down(BrokerId),
    Keepalive(BrokerId, Bytes),
    Raft(BrokerId, Vec<(RaftGroupId, Message)>),
    Notification(BrokerId, u16, Bytes),
    Unreachable(BrokerId),
    Snapshot(RaftGroupId, PeerId, bool),
}

/// The recorder echoes requests of this kind immediately, and holds all others unanswered.
pub const ECHO: u16 = 1;

#[derive(Default)]
pub struct Recorder {
    pub broker_info: Bytes,
    /// Replaces the default keepalive payload.
    pub payload: Mutex<Option<Bytes>>,
    /// Blocks the handling of the next notification until the sender is dropped.
    pub notification_gate: Mutex<Option<mpsc::Receiver<()>>>,
    events: Mutex<Vec<Event>>,
    pub requests: Mutex<Vec<(BrokerId, RpcResponder)>>,
}

impl Recorder {
    fn add(&self, event: Event) {
        self.events.lock().push(event);
    }

    pub fn events(&self) -> Vec<Event> {
        self.events.lock().clone()
    }

    pub fn ups_and_downs(&self) -> Vec<Event> {
        let mut events = self.events();
        events.retain(|event| matches!(event, Event::Up(..) | Event::Down(_)));
        events
    }

    pub fn notifications(&self) -> Vec<Bytes> {
        let events = self.events();
        events
            .into_iter()
            .filter_map(|event| match event {
                Event::Notification(_, _, body) => Some(body),
                _ => None,
            })
            .collect()
    }

    pub fn raft_messages(&self) -> Vec<(RaftGroupId, Message)> {
        let events = self.events();
        events
            .into_iter()
            .filter_map(|event| match event {
                Event::Raft(_, messages) => Some(messages),
                _ => None,
            })
            .flatten()
            .collect()
    }
}

impl PeerHandler for Recorder {
    fn broker_info(&self, _: Option<BrokerId>) -> Bytes {
        self.broker_info.clone()
    }
    fn keepalive_payload(&self) -> Bytes {
        let payload = self.payload.lock().clone();
        payload.unwrap_or(Bytes::from_static(b"beat"))
    }
    fn check_admission(&self, _: BrokerId, broker_info: &Bytes) -> Result<(), Refusal> {
        match &broker_info[..] {
            b"unwanted" => Err(Refusal::Other("it is unwanted".to_owned())),
            _ => Ok(()),
        }
    }
    fn on_discovered(&self, broker: BrokerId, at: Vec<PeerAddress>) {
        self.add(Event::Discovered(broker, at));
    }
    fn on_up(&self, broker: BrokerId, broker_info: Bytes) {
        self.add(Event::Up(broker, broker_info));
    }
    fn on_down(&self, broker: BrokerId) {
        self.add(Event::Down(broker));
    }
    fn on_reconnected(&self, _: BrokerId) {}
    fn on_keepalive(&self, from: BrokerId, body: Bytes) {
        self.add(Event::Keepalive(from, body));
    }
    fn on_raft_messages(&self, from: BrokerId, messages: Vec<(RaftGroupId, Message)>) {
        self.add(Event::Raft(from, messages));
    }
    fn on_notification(&self, from: BrokerId, kind: u16, body: Bytes) {
        let gate = self.notification_gate.lock().take();
        if let Some(gate) = gate {
            let _ = tokio::task::block_in_place(|| gate.recv());
        }
        self.add(Event::Notification(from, kind, body));
    }
    fn on_request(&self, from: BrokerId, kind: u16, body: Bytes, responder: RpcResponder) {
        match kind {
            ECHO => responder.send(body),
            _ => {
                let mut requests = self.requests.lock();
                requests.push((from, responder));
            }
        }
    }
    fn on_unreachable(&self, to: BrokerId) {
        self.add(Event::Unreachable(to));
    }
    fn on_snapshot_sent(&self, group: RaftGroupId, peer: PeerId, delivered: bool) {
        self.add(Event::Snapshot(group, peer, delivered));
    }
}

/// A test broker. Dropping it breaks its connections, like a process exit.
pub struct Broker {
    pub id: BrokerId,
    pub peers: Peers,
    pub recorder: Arc<Recorder>,
    pub addr: SocketAddr,
    stop: CancellationToken,
    tasks: TaskTracker,
}

pub fn secret(byte: u8) -> Vec<u8> {
    vec![byte; 32]
}

pub fn secrets(bytes: &[u8]) -> Secrets {
    Secrets::new(bytes.iter().map(|byte| secret(*byte)).collect()).expect("long enough")
}

/// Returns settings with timeouts long enough for a busy machine.
pub fn settings(id: BrokerId) -> PeerSettings {
    PeerSettings {
        idle_timeout: Duration::from_secs(20),
        // The brokers that tests play by hand accept only one lane.
        lane_connect_timeout: Duration::MAX,
        ..PeerSettings::new(id, CLUSTER, secrets(&[1]))
    }
}

impl Broker {
    pub async fn start(settings: PeerSettings) -> Broker {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        Broker::start_at(settings, listener)
    }

    pub fn start_at(settings: PeerSettings, listener: TcpListener) -> Broker {
        let at = listener.local_addr().expect("it is bound");
        let id = settings.broker;
        let recorder = Arc::new(Recorder {
            broker_info: Bytes::from(format!("about {id}")),
            ..Recorder::default()
        });
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let peers = Peers::start(
            settings,
            vec![listener],
            recorder.clone(),
            stop.clone(),
            &tasks,
        );
        Broker {
            id,
            peers,
            recorder,
            addr: at,
            stop,
            tasks,
        }
    }

    pub fn set_peers(&self, others: &[(BrokerId, SocketAddr)]) {
        let mut addresses: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, at) in others {
            addresses.entry(*id).or_default().push(address(*at));
        }
        self.peers.set_addresses(addresses);
    }

    pub async fn kill(self) {
        self.stop.cancel();
        self.tasks.close();
        within("the broker's tasks stop", self.tasks.wait()).await;
    }

    pub async fn until_up(&self, other: BrokerId) {
        until(&format!("{} sees {other} up", self.id), || {
            self.peers.is_up(other)
        })
        .await;
    }

    pub async fn until_recorded(&self, what: &str, condition: impl Fn(&Recorder) -> bool) {
        until(what, || condition(&self.recorder)).await;
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

pub fn address(at: SocketAddr) -> PeerAddress {
    PeerAddress {
        host: at.ip().to_string(),
        port: at.port(),
    }
}

pub async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(TEST_TIMEOUT, future).await {
        Ok(value) => value,
        Err(_) => panic!("timed out waiting until {what}"),
    }
}

/// Starts brokers 1 and 2 and waits until each sees the other as up, and can send on both lanes.
pub async fn pair() -> (Broker, Broker) {
    pair_of(settings(1), settings(2)).await
}

pub async fn pair_of(one: PeerSettings, two: PeerSettings) -> (Broker, Broker) {
    let one = Broker::start(one).await;
    let two = Broker::start(two).await;
    one.set_peers(&[(two.id, two.addr)]);
    two.set_peers(&[(one.id, one.addr)]);
    one.until_up(two.id).await;
    two.until_up(one.id).await;
    for (from, to) in [(&one, two.id), (&two, one.id)] {
        let peer = from.peers.context.peer(to).expect("the peer is up");
        let is_connected = || peer.queue(crate::Lane::Bulk).instance().is_some();
        until("the bulk lane is connected", is_connected).await;
    }
    (one, two)
}
