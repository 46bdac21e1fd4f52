//! A test harness with three engines and an in-process network.

use crate::limits::TransferLimits;
use crate::protocol::{Chunk, Import, TransferRequest, TransferResponse};
use crate::{
    ReplicationThrottles, ResponseFuture, SnapshotTransfer, SnapshotTransferStats,
    SnapshotTransport, TransferSettings,
};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId, Transport};
use millrace_metadata::BrokerId;
use millrace_partition::{FetchIsolation, TopicConfig};
use millrace_replica::test_util::{append, batch, contents, is_leader, options, wait_until};
use millrace_replica::{
    Engine, EngineOptions, Network, PartitionHandle, RaftTransport, ReplicaSpec, SharedNetwork,
};
use millrace_rpc::RpcError;
use parking_lot::Mutex;
use raft::eraftpb::Message;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub const BROKERS: [BrokerId; 3] = [0, 1, 2];
pub const GROUP: RaftGroupId = RaftGroupId(1);
/// A batch of a large transfer holds three entries of [`Harness::fill`], in four chunks.
pub const LIMITS: TransferLimits = TransferLimits {
    full_reservation_bytes: 208 << 10,
    chunk_bytes: 16 << 10,
};

/// A fault injected into a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkFault {
    None,
    Lost,
    Corrupted,
    /// The chunk is delayed until [`TestNetwork::release`].
    Held,
}

/// How the network handles a raft snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotMode {
    Transfer,
    /// The snapshot is sent without its records and installed without a check.
    Unchecked,
    /// The snapshot is sent without its records, but the follower checks for them.
    CheckedByFollower,
    /// The snapshot is dropped.
    Dropped,
}

#[derive(Clone)]
struct Node {
    engine: Weak<Engine>,
    snapshot_transfer: SnapshotTransfer,
    stop: CancellationToken,
}

pub struct TestNetwork {
    nodes: Mutex<BTreeMap<BrokerId, Node>>,
    mode: Mutex<SnapshotMode>,
    fault: Mutex<Box<dyn FnMut(&Chunk) -> ChunkFault + Send>>,
    chunks: Mutex<Vec<(Chunk, TransferResponse)>>,
    imports: Mutex<Vec<(Import, TransferResponse)>>,
    credited_bytes: AtomicUsize,
    underestimates: AtomicBool,
    /// The senders of the held chunks.
    held: Mutex<Vec<BrokerId>>,
    released: Semaphore,
    unchecked_snapshots: AtomicUsize,
    runtime: tokio::runtime::Handle,
}

impl TestNetwork {
    fn node(&self, broker: BrokerId) -> Option<Node> {
        self.nodes.lock().get(&broker).cloned()
    }

    pub fn set_mode(&self, mode: SnapshotMode) {
        *self.mode.lock() = mode;
    }

    pub fn inject(&self, fault: impl FnMut(&Chunk) -> ChunkFault + Send + 'static) {
        *self.fault.lock() = Box::new(fault);
    }

    /// Returns the chunks that received a response, in order.
    pub fn chunks(&self) -> Vec<(Chunk, TransferResponse)> {
        self.chunks.lock().clone()
    }

    /// Returns the imports that received a response, in order.
    pub fn imports(&self) -> Vec<(Import, TransferResponse)> {
        self.imports.lock().clone()
    }

    /// Answers probes so that every transfer starts with the smallest reservation.
    pub fn underestimate(&self) {
        self.underestimates.store(true, Ordering::Relaxed);
    }

    pub fn credited_bytes(&self) -> usize {
        self.credited_bytes.load(Ordering::Relaxed)
    }

    pub fn held(&self) -> usize {
        self.held.lock().len()
    }

    /// Returns the sender of the first held chunk, which may no longer be the leader.
    pub fn held_sender(&self) -> BrokerId {
        self.held.lock()[0]
    }

    pub fn release(&self) {
        self.released.close();
    }

    pub fn unchecked_snapshots(&self) -> usize {
        self.unchecked_snapshots.load(Ordering::Relaxed)
    }

    async fn call(
        &self,
        from: BrokerId,
        to: BrokerId,
        mut request: Bytes,
    ) -> Result<Bytes, RpcError> {
        let (decoded, _) = TransferRequest::decode(request.clone()).expect("the request decodes");
        if let TransferRequest::Probe(announcement) = &decoded
            && self.underestimates.load(Ordering::Relaxed)
        {
            return Ok(TransferResponse::Needs(announcement.next_offset).encode());
        }

        if let TransferRequest::Chunk(chunk) = &decoded {
            let fault = (self.fault.lock())(chunk);
            match fault {
                ChunkFault::None => {}
                ChunkFault::Lost => return Err(RpcError::ConnectionLost),
                ChunkFault::Corrupted => {
                    let mut changed = request.to_vec();
                    *changed.last_mut().expect("it is not empty") ^= 1;
                    request = changed.into();
                }
                ChunkFault::Held => {
                    self.held.lock().push(from);
                    let _ = self.released.acquire().await;
                }
            }
        }
        let node = self.node(to).ok_or(RpcError::NotConnected)?;
        let response = node.snapshot_transfer.handle_request(from, request).await;
        match (
            decoded,
            TransferResponse::decode(&response).expect("a reply"),
        ) {
            (TransferRequest::Chunk(chunk), reply) => self.chunks.lock().push((chunk, reply)),
            (TransferRequest::Import(import), reply) => self.imports.lock().push((import, reply)),
            (_, TransferResponse::Credit(bytes)) => {
                self.credited_bytes
                    .fetch_add(bytes as usize, Ordering::Relaxed);
            }
            _ => {}
        }
        Ok(response)
    }

    /// Delivers a snapshot immediately and reports the result to the sender.
    fn post(&self, from: BrokerId, to: BrokerId, group: RaftGroupId, message: Message) {
        let peer = message.to;
        let mode = *self.mode.lock();
        let node = self.node(to);
        let is_delivered = node.is_some();
        match node {
            Some(node) if mode == SnapshotMode::Unchecked => {
                if let Some(engine) = node.engine.upgrade() {
                    engine.deliver(group, message);
                }
            }
            Some(node) => node.snapshot_transfer.on_snapshot(from, group, message),
            None => {}
        }
        if let Some(engine) = self.node(from).and_then(|node| node.engine.upgrade()) {
            engine.snapshot_sent(group, PeerId(peer), is_delivered);
        }
    }
}

struct InProcessSnapshotTransport {
    net: Arc<TestNetwork>,
    me: BrokerId,
}

impl SnapshotTransport for InProcessSnapshotTransport {
    fn request(&self, to: BrokerId, request: Bytes, timeout: Duration) -> ResponseFuture<'_> {
        Box::pin(async move {
            let response = tokio::time::timeout(timeout, self.net.call(self.me, to, request)).await;
            response.unwrap_or(Err(RpcError::TimedOut))
        })
    }

    fn send_raft_message(&self, to: BrokerId, group: RaftGroupId, message: Message) {
        self.net.post(self.me, to, group, message);
    }
}

#[derive(Clone)]
struct InProcessRaftTransport {
    net: Arc<TestNetwork>,
    me: BrokerId,
    routes: HashMap<(RaftGroupId, PeerId), BrokerId>,
}

impl Transport for InProcessRaftTransport {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        for message in messages {
            let Some(to) = self.routes.get(&(group, PeerId(message.to))).copied() else {
                continue;
            };
            if !SnapshotTransfer::is_snapshot(&message) {
                let engine = self.net.node(to).and_then(|node| node.engine.upgrade());
                if let Some(engine) = engine {
                    engine.deliver(group, message);
                }
                continue;
            }
            let mode = *self.net.mode.lock();
            match mode {
                SnapshotMode::Transfer => {
                    if let Some(node) = self.net.node(self.me) {
                        node.snapshot_transfer.enqueue(group, message);
                    }
                }
                SnapshotMode::Dropped => {}
                SnapshotMode::Unchecked | SnapshotMode::CheckedByFollower => {
                    self.net.unchecked_snapshots.fetch_add(1, Ordering::Relaxed);
                    let net = self.net.clone();
                    let me = self.me;
                    let post = async move { net.post(me, to, group, message) };
                    self.net.runtime.spawn(post);
                }
            }
        }
    }
}

impl RaftTransport for InProcessRaftTransport {
    fn set_route(&mut self, group: RaftGroupId, members: &[(PeerId, BrokerId)]) {
        self.routes.extend(
            members
                .iter()
                .map(|(peer, broker)| ((group, *peer), *broker)),
        );
    }

    fn remove_route(&mut self, group: RaftGroupId) {
        self.routes.retain(|(id, _), _| *id != group);
    }
}

impl Network for InProcessRaftTransport {
    fn for_partitions(&self) -> Box<dyn RaftTransport> {
        Box::new(self.clone())
    }

    fn for_metadata(&self) -> Box<dyn RaftTransport> {
        Box::new(self.clone())
    }
}

pub fn peer_of(broker: BrokerId) -> PeerId {
    PeerId(broker as u64 + 1)
}

pub fn spec(broker: BrokerId) -> ReplicaSpec {
    ReplicaSpec {
        won_election: None,
        peer: peer_of(broker),
        members: BROKERS.map(|broker| (peer_of(broker), broker)).into(),
        config: TopicConfig::default(),
    }
}

/// Returns options for which a sealed run holds about ten of the entries written by
/// [`Harness::fill`].
pub fn small_run_options(dir: &TempDir) -> EngineOptions {
    let mut options = options(&[dir.path()]);
    options.tick = Duration::from_millis(100);
    options.log_dir.base_run_bytes = 200 << 10;
    options
}

/// Returns the number of records that can actually be read, regardless of the high watermark.
pub fn readable(handle: &PartitionHandle) -> usize {
    let positions = handle.positions();
    let mut at = positions.log_start;
    let mut found = 0;
    while at < positions.high_watermark {
        let Ok(read) = handle.read(at, FetchIsolation::HighWatermark, 1) else {
            return found;
        };
        if read.is_empty() {
            return found;
        }
        for batch in millrace_wire::batch::split(read) {
            let batch = batch.expect("whole batches");
            found += 1;
            at = Offset(batch.header().next_offset());
        }
    }
    found
}

pub struct Harness {
    pub engines: BTreeMap<BrokerId, Arc<Engine>>,
    pub net: Arc<TestNetwork>,
    dirs: Vec<TempDir>,
    bytes_per_second: u64,
    pub runtime: Runtime,
}

impl Harness {
    /// Starts three brokers. Brokers not in `voters` get empty replicas that are not members yet.
    pub fn new(voters: &[BrokerId]) -> Harness {
        Harness::with_rate_limit(voters, 100 << 20)
    }

    pub fn with_rate_limit(voters: &[BrokerId], bytes_per_second: u64) -> Harness {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        let net = Arc::new(TestNetwork {
            nodes: Mutex::default(),
            mode: Mutex::new(SnapshotMode::Transfer),
            fault: Mutex::new(Box::new(|_| ChunkFault::None)),
            chunks: Mutex::default(),
            imports: Mutex::default(),
            credited_bytes: AtomicUsize::new(0),
            underestimates: AtomicBool::new(false),
            held: Mutex::default(),
            released: Semaphore::new(0),
            unchecked_snapshots: AtomicUsize::new(0),
            runtime: runtime.handle().clone(),
        });
        let dirs = BROKERS.map(|_| tempfile::tempdir().expect("a folder"));
        let mut harness = Harness {
            engines: BTreeMap::new(),
            net,
            dirs: dirs.into(),
            bytes_per_second,
            runtime,
        };
        let peers: Vec<PeerId> = voters.iter().copied().map(peer_of).collect();
        for broker in BROKERS {
            let engine = harness.open(broker);
            let initial_voters = if voters.contains(&broker) {
                peers.clone()
            } else {
                Vec::new()
            };
            engine
                .create_replicas(&[(GROUP, initial_voters)])
                .expect("create");
        }
        for broker in BROKERS {
            harness.start(broker);
        }
        harness
    }

    fn open(&mut self, broker: BrokerId) -> Arc<Engine> {
        let mut options = small_run_options(&self.dirs[broker as usize]);
        options.network = SharedNetwork(Arc::new(InProcessRaftTransport {
            net: self.net.clone(),
            me: broker,
            routes: HashMap::new(),
        }));
        let engine = Arc::new(Engine::open_dormant(&options).expect("it opens"));
        let transport = Box::new(InProcessSnapshotTransport {
            net: self.net.clone(),
            me: broker,
        });
        let settings = TransferSettings {
            bytes_per_second: self.bytes_per_second,
            max_backpressure: Duration::from_secs(600),
            limits: LIMITS,
        };
        let stop = CancellationToken::new();
        let _guard = self.runtime.enter();
        let snapshot_transfer = SnapshotTransfer::new(
            transport,
            &engine,
            settings,
            stop.clone(),
            &TaskTracker::new(),
        );
        let node = Node {
            engine: Arc::downgrade(&engine),
            snapshot_transfer,
            stop,
        };
        self.net.nodes.lock().insert(broker, node);
        self.engines.insert(broker, engine.clone());
        engine
    }

    fn start(&self, broker: BrokerId) {
        for (_, started) in self.engines[&broker].start(vec![(GROUP, spec(broker))]) {
            started.expect("it starts");
        }
    }

    pub fn restart(&mut self, broker: BrokerId) {
        self.open(broker);
        self.start(broker);
    }

    pub fn stop(&mut self, broker: BrokerId) {
        let node = self.net.nodes.lock().remove(&broker);
        if let Some(node) = node {
            node.stop.cancel();
        }
        let engine = self.engines.remove(&broker).expect("it runs");
        // A thread that delivers a message holds a reference to the engine briefly.
        wait_until("the last reference to the engine", || {
            Arc::strong_count(&engine) == 1
        });
    }

    pub fn handle(&self, broker: BrokerId) -> PartitionHandle {
        self.engines[&broker].partition(GROUP).expect("it runs")
    }

    pub fn leader(&self) -> BrokerId {
        let find_leader = || {
            let mut brokers = self.engines.keys().copied();
            brokers.find(|broker| {
                is_leader(&self.handle(*broker))
                    && self.handle(*broker).positions().has_committed_in_term
            })
        };
        let mut found = None;
        wait_until("a leader", || {
            found = find_leader();
            found.is_some()
        });
        found.expect("a leader was found")
    }

    /// Appends `count` entries and waits for each acknowledgement.
    pub fn fill(&self, count: usize) {
        let value = "x".repeat(20_000);
        for n in 0..count {
            wait_until("an acknowledgement", || {
                let leader = self.handle(self.leader());
                append(&leader, batch("k", &[&format!("{n}{value}")])).is_ok()
            });
        }
    }

    pub fn seal(&self) {
        for engine in self.engines.values() {
            engine.seal_all();
        }
    }

    /// Stops a follower, then appends and seals records on the other brokers. Returns the leader
    /// and the stopped follower.
    pub fn make_follower_lag(&mut self) -> (BrokerId, BrokerId) {
        self.fill(1);
        let lagging = BROKERS
            .into_iter()
            .rfind(|broker| *broker != self.leader())
            .expect("there are three");
        wait_until("the first record", || {
            self.handle(lagging).positions().high_watermark > Offset(0)
        });
        self.stop(lagging);
        self.fill(50);
        // A follower seals only the records that it knows are committed.
        let end = self.handle(self.leader()).positions().high_watermark;
        for broker in self.engines.keys() {
            wait_until("the commit index", || {
                self.handle(*broker).positions().high_watermark >= end
            });
        }
        self.seal();
        (self.leader(), lagging)
    }

    pub fn contents_of_leader(&self) -> Vec<String> {
        contents(&self.handle(self.leader()))
    }

    pub fn await_contents(&self, broker: BrokerId, expected: &[String]) {
        let end = self.handle(self.leader()).positions().high_watermark;
        wait_until("the follower to catch up", || {
            self.handle(broker).positions().high_watermark >= end
        });
        // Not `assert_eq!`, which would print the long values.
        assert!(
            contents(&self.handle(broker)) == expected,
            "the follower's records differ"
        );
    }

    pub fn throttle_received(&self, broker: BrokerId, bytes_per_second: u64) {
        let node = self.net.node(broker).expect("the broker is running");
        node.snapshot_transfer.set_throttles(ReplicationThrottles {
            received: (bytes_per_second, [GROUP].into()),
            ..ReplicationThrottles::default()
        });
    }

    pub fn stats(&self, broker: BrokerId) -> SnapshotTransferStats {
        self.net
            .node(broker)
            .expect("the broker is running")
            .snapshot_transfer
            .stats()
    }

    /// Sends a request from `from` to `to` and returns the response.
    pub fn call(&self, to: BrokerId, from: BrokerId, request: Bytes) -> TransferResponse {
        let node = self.net.node(to).expect("the broker is running");
        let response = self
            .runtime
            .block_on(node.snapshot_transfer.handle_request(from, request));
        TransferResponse::decode(&response).expect("a reply")
    }
}

impl Drop for Harness {
    fn drop(&mut self) {
        self.net.release();
        for broker in BROKERS {
            if self.engines.contains_key(&broker) && !std::thread::panicking() {
                self.stop(broker);
            }
        }
    }
}
