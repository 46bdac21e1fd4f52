//! This broker among the others: who is there, who leads what, and what is asked of whom.
//!
//! `hub.rs` hears what other brokers say; `meeting.rs` finds those that are not known by id; `copies.rs` keeps out brokers whose disks were put
//! back to an older state; `founding.rs` is how the metadata's first voters come together and how later brokers join them; `voting.rs` is who votes
//! on it by hand; `forward.rs` hands commands to who leads the metadata; `leaders.rs` knows who leads each partition, by what their leaders
//! tell; `succession.rs` sees to it that a partition whose leader is lost has another one soon, and hands leaderships over before this broker
//! ends; `health.rs` sees to it that a disk that hangs leads nothing; `preference.rs` gives leaderships back to whom they are meant for; `sync.rs` says which replicas are in sync;
//! `members.rs` makes those members of a partition's group that the metadata says should be; `shipping/` sends records to
//! followers that are far behind; `reseed.rs` gives up replicas here that are damaged, for new ones; `impact/` says what a restart of brokers would take.
//!
//! What decides here without a socket or a clock is open to the simulation, which plays it with faults: `voters.rs` says who founds a cluster,
//! who is let in and who votes on the metadata; `members.rs` which change of a group's members comes next; `turns.rs` who stands for election.
//!
//! **Invariant:** nothing that is known here by hearsay decides what is committed: raft does. A rumour that is wrong sends a client to the
//! wrong broker, which says so; and nobody is believed to lead what he has no replica of.

pub mod reconcile;
mod copies;
mod forward;
mod founding;
mod health;
mod hub;
pub mod impact;
mod leaders;
mod meeting;
pub mod members;
mod preference;
mod reseed;
mod shipping;
mod standing;
mod succession;
mod sync;
pub mod turns;
pub mod voters;
mod voting;

pub use founding::Error as FoundingError;
pub use leaders::{Lead, Leaders};
pub use preference::PreferError;
pub use shipping::{ShippingStats, Throttled, Throttles};
pub use standing::{Quorum, Standing, Standpoint};
pub use voting::{VoterChange, VoterKey, VoterRefusal};

use millrace_replica::{self as replica, Courier, Engine, Network};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_rpc::{self as rpc, Address, AskError, Lane, Peers};
use millrace_common::ports::{GroupId, PeerId, Transport};
use bytes::Bytes;
use health::Health;
use meeting::Meetings;
use raft::eraftpb::Message;
use shipping::{Asked, Shipping, Ways};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Longer than clients wait for one answer, most of them.
const LISTED: Duration = Duration::from_secs(12);

/// Of who only wants to know whether a broker is there.
const THERE_PATIENCE: Duration = Duration::from_millis(100);
const LOOKING: Duration = Duration::from_millis(1);

/// One of the brokers that the settings name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Controller {
    pub id: BrokerId,
    pub address: Address,
}

pub struct Settings {
    pub peers: rpc::Settings,
    /// The raft peer that this broker's replica of the metadata is.
    pub metadata_replica: PeerId,
    /// With whom the metadata began, or is to begin; this broker may be one of them.
    pub controllers: Vec<Controller>,
    /// Where others are to be found, whoever they are.
    pub bootstrap: Vec<Address>,
    /// Whether this broker's replica of the metadata may vote.
    pub is_controller: bool,
    /// `replica.lag.time.max.ms`
    pub lag: Duration,
    /// How fast records go to followers that are far behind, all together.
    pub catch_up_bytes_per_second: u64,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

struct Inner {
    me: BrokerId,
    metadata_replica: PeerId,
    /// Of this process, by chance.
    run: u64,
    /// The last entry that the replica of the metadata here had when this process began.
    log_end: OnceLock<u64>,
    /// The run of each replica of the metadata, as its broker said last.
    runs: Mutex<BTreeMap<PeerId, u64>>,
    /// Where others will be listened to.
    listeners: Mutex<Vec<TcpListener>>,
    controllers: Vec<Controller>,
    bootstrap: Vec<Address>,
    meetings: Meetings,
    /// One task at a time says whom to dial.
    looking: Mutex<()>,
    /// Whether this broker's replica of the metadata belongs to it.
    has_joined: AtomicBool,
    is_controller: bool,
    /// Whether clients are served: not yet, or not for long any more, when this broker starts or ends.
    is_serving: AtomicBool,
    lag: Duration,
    leaders: Leaders,
    health: Health,
    /// Damaged replicas that were given up for new ones, since the start.
    reseeded: AtomicU64,
    /// How often a broker has come or gone.
    comings_and_goings: AtomicU64,
    /// How often a replica here came to lead, since the start.
    won: AtomicU64,
    /// The brokers that are connected, and what they said of themselves.
    up: Mutex<BTreeMap<BrokerId, hub::About>>,
    /// When the others were lost; all of them when this broker began.
    lost_at: Mutex<BTreeMap<BrokerId, Instant>>,
    began: Instant,
    peers: OnceLock<Peers>,
    shipping: OnceLock<Shipping>,
    /// Not held: who closes the engine must be the last to have it, and raft's couriers lead back here.
    engine: OnceLock<Weak<Engine>>,
    metadata: OnceLock<metadata::Handle>,
    runtime: tokio::runtime::Handle,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Cluster {
    /// Nothing is heard or said before [`Cluster::join`]: others are told first of all what this broker has.
    pub fn start(
        settings: Settings,
        listeners: Vec<TcpListener>,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Cluster {
        let inner = Arc::new(Inner {
            me: settings.peers.broker,
            metadata_replica: settings.metadata_replica,
            run: uuid::Uuid::new_v4().as_u64_pair().0,
            log_end: OnceLock::new(),
            runs: Mutex::default(),
            listeners: Mutex::new(listeners),
            controllers: settings.controllers,
            bootstrap: settings.bootstrap,
            meetings: Meetings::default(),
            looking: Mutex::default(),
            has_joined: AtomicBool::new(false),
            is_controller: settings.is_controller,
            is_serving: AtomicBool::new(false),
            lag: settings.lag,
            leaders: Leaders::default(),
            health: Health::default(),
            reseeded: AtomicU64::new(0),
            comings_and_goings: AtomicU64::new(0),
            won: AtomicU64::new(0),
            up: Mutex::default(),
            lost_at: Mutex::default(),
            began: Instant::now(),
            peers: OnceLock::new(),
            shipping: OnceLock::new(),
            engine: OnceLock::new(),
            metadata: OnceLock::new(),
            runtime: tokio::runtime::Handle::current(),
            stop: stop.clone(),
            tasks: tasks.clone(),
        });
        let handler = Arc::new(hub::Hub(inner.clone()));
        let peers = Peers::start(settings.peers, Vec::new(), handler, stop.clone(), tasks);
        let ways = Box::new(ShippingWays(peers.clone()));
        let shipping = shipping::Settings::new(settings.catch_up_bytes_per_second);
        let shipping = Shipping::new(ways, shipping, stop, tasks);
        // The first and only time.
        let _ = inner.peers.set(peers);
        let _ = inner.shipping.set(shipping);
        Cluster { inner }
    }

    /// Listens to other brokers, and looks for those that the settings or the metadata name.
    fn open(&self) {
        let listeners = std::mem::take(&mut *lock(&self.inner.listeners));
        self.inner.peers().listen(listeners);
        self.inner.look_for();
        self.seek();
    }

    /// What the engine's raft messages go through.
    pub fn network(&self) -> Arc<dyn Network> {
        Arc::new(Wires(self.inner.clone()))
    }

    /// From now on what others say reaches the engine, and commands the one who leads the metadata. Returns when this broker's replica of
    /// the metadata belongs to it.
    pub async fn join(
        &self,
        engine: Arc<Engine>,
        metadata: &metadata::Handle,
    ) -> Result<(), FoundingError> {
        let _ = self.inner.engine.set(Arc::downgrade(&engine));
        if let Some(shipping) = self.inner.shipping.get() {
            shipping.serve(&engine);
        }
        let _ = self.inner.metadata.set(metadata.clone());
        let log_end = match engine.has_metadata() {
            true => self.metadata_log_end(metadata).await?,
            false => 0,
        };
        let _ = self.inner.log_end.set(log_end);
        self.open();
        self.forward(metadata);
        self.found(&engine, metadata).await?;
        self.inner.has_joined.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Follows the metadata, and tells of what this broker leads, until the end.
    pub fn follow(&self, metadata: &metadata::Handle) {
        let (cluster, mut images) = (self.clone(), metadata.watch());
        let stop = self.inner.stop.clone();
        self.inner.tasks.spawn(async move {
            loop {
                let image = images.borrow_and_update().clone();
                cluster.inner.look_for();
                cluster.leaders().confirm(&image);
                tokio::select! {
                    () = stop.cancelled() => return,
                    changed = images.changed() => if changed.is_err() { return },
                }
            }
        });
        self.spread_leaders();
        self.watch_followers();
        self.keep_members();
        self.watch_disks();
        self.watch_damage();
    }

    pub fn me(&self) -> BrokerId {
        self.inner.me
    }

    /// Whether a broker is there, as far as this one can see. It itself is.
    pub fn is_up(&self, broker: BrokerId) -> bool {
        self.inner.is_up(broker)
    }

    /// Whether a broker is there now, and not only a moment ago: it is asked. One that takes its time is there, and so is, for who may be cut off himself, every one.
    pub async fn is_there(&self, broker: BrokerId) -> bool {
        if broker != self.me() && self.is_up(broker) {
            let question = hub::encode(&());
            let peers = self.inner.peers();
            let asked = peers.ask(broker, hub::THERE, question, THERE_PATIENCE);
            if let Err(AskError::NotConnected | AskError::Lost) = asked.await {
                // This is heard of in a moment, unless only one of the two ways to it is broken.
                let deadline = Instant::now() + THERE_PATIENCE;
                while self.is_up(broker) && Instant::now() < deadline {
                    tokio::time::sleep(LOOKING).await;
                }
            }
        }
        self.may_be_up(broker)
    }

    /// Whether clients may be sent to a broker. Who sees no more than half of the brokers may be the one that is cut off, and names all of them:
    /// a client that asked it would else know of nobody but this broker, and stay with it.
    pub fn may_be_up(&self, broker: BrokerId) -> bool {
        self.inner.is_up(broker) || self.inner.may_be_cut_off()
    }

    /// Whether clients are told where a broker is: also for a while after it was lost, as by Kafka. librdkafka takes one that is missing for removed for good,
    /// and may wait for itself for ever when it finds leaders meanwhile (its issue 5476).
    pub fn is_listed(&self, broker: BrokerId) -> bool {
        self.may_be_up(broker) || {
            let lost_at = lock(&self.inner.lost_at).get(&broker).copied();
            lost_at.unwrap_or(self.inner.began).elapsed() < LISTED
        }
    }

    /// Those that are there.
    pub fn up(&self) -> BTreeSet<BrokerId> {
        let mut up: BTreeSet<BrokerId> = self.inner.up().keys().copied().collect();
        up.insert(self.inner.me);
        up
    }

    /// How many brokers there are to be at least.
    pub fn expected(&self) -> usize {
        self.inner.controllers.len()
    }

    pub fn leaders(&self) -> &Leaders {
        &self.inner.leaders
    }

    /// How often a replica here came to lead its partition, since the start.
    pub fn elections_won(&self) -> u64 {
        self.inner.won.load(Ordering::Relaxed)
    }

    pub fn peers(&self) -> &Peers {
        self.inner.peers()
    }

    /// From now on new replicas are filled no faster than this.
    pub fn throttle(&self, throttles: Throttles) {
        if let Some(shipping) = self.inner.shipping.get() {
            shipping.throttle(throttles);
        }
    }

    pub fn shipping_stats(&self) -> ShippingStats {
        let shipping = self.inner.shipping.get();
        shipping.map_or_else(ShippingStats::default, Shipping::stats)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Inner {
    fn peers(&self) -> &Peers {
        self.peers.get().expect("set before anybody else has this")
    }

    /// Dials all brokers that are known.
    fn look_for(&self) {
        {
            // Who knew less must not have the last word.
            let _one = lock(&self.looking);
            self.peers().set_addresses(self.others());
        }
        self.tell_routes();
    }

    /// Where all other brokers are that are known, the newest address first: as they said to this one, by the metadata, by the settings.
    fn others(&self) -> BTreeMap<BrokerId, Vec<Address>> {
        let mut others = self.meetings.known();
        let mut add = |broker: BrokerId, address: Address| {
            let addresses: &mut Vec<Address> = others.entry(broker).or_default();
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        };
        if let Some(metadata) = self.metadata.get() {
            for broker in metadata.image().brokers.values() {
                if let Some(peer) = &broker.peer {
                    let (host, port) = (peer.host.clone(), peer.port);
                    add(broker.id, Address { host, port });
                }
            }
        }
        for controller in &self.controllers {
            add(controller.id, controller.address.clone());
        }
        others.remove(&self.me);
        others
    }

    fn engine(&self) -> Option<Arc<Engine>> {
        self.engine.get()?.upgrade()
    }

    fn up(&self) -> MutexGuard<'_, BTreeMap<BrokerId, hub::About>> {
        lock(&self.up)
    }

    /// Whether a broker is there, as far as this one can see. It itself is.
    fn is_up(&self, broker: BrokerId) -> bool {
        broker == self.me || self.up().contains_key(&broker)
    }

    fn may_be_cut_off(&self) -> bool {
        let metadata = self.metadata.get();
        let known = metadata.map_or(0, |metadata| metadata.image().brokers.len());
        let there = self.up().len() + 1;
        there * 2 <= known
    }

    /// Whether another broker that is there has this replica of the metadata.
    fn is_connected(&self, metadata_replica: PeerId) -> bool {
        let up = self.up();
        up.values()
            .any(|about| about.metadata_replica == metadata_replica)
    }

    fn broker_of(&self, metadata_replica: PeerId) -> Option<BrokerId> {
        let members = self.metadata_members();
        let found = members.iter().find(|(peer, _)| *peer == metadata_replica);
        found.map(|(_, broker)| *broker)
    }

    /// Which replica of the metadata is on which broker: as brokers said when they came, or as is written.
    fn metadata_members(&self) -> Vec<(PeerId, BrokerId)> {
        let mut members: Vec<(PeerId, BrokerId)> = vec![(self.metadata_replica, self.me)];
        let up = self.up();
        members.extend(up.iter().map(|(id, about)| (about.metadata_replica, *id)));
        drop(up);
        if let Some(metadata) = self.metadata.get() {
            for broker in metadata.image().brokers.values() {
                if members
                    .iter()
                    .all(|(peer, _)| *peer != broker.metadata_replica)
                {
                    members.push((broker.metadata_replica, broker.id));
                }
            }
        }
        members
    }

    fn tell_routes(&self) {
        if let Some(engine) = self.engine() {
            engine.set_metadata_members(self.metadata_members());
        }
    }

    /// The partitions here that have a replica on `broker`, too.
    fn shared_with(&self, broker: BrokerId) -> Vec<GroupId> {
        let Some(engine) = self.engine() else {
            return Vec::new();
        };
        let partitions = engine.partitions().into_iter();
        let is_shared = |handle: &replica::Handle| {
            let members = handle.members();
            members.iter().any(|(_, other)| *other == broker)
        };
        let shared = partitions.filter(is_shared);
        shared.map(|handle| handle.group()).collect()
    }

    /// The replicas here that follow one on `broker`.
    fn followers_of(&self, broker: BrokerId) -> Vec<(replica::Handle, PeerId)> {
        let Some(engine) = self.engine() else {
            return Vec::new();
        };
        let mut followers = Vec::new();
        for handle in engine.partitions() {
            if let millrace_partition::Role::Follower { leader } = handle.positions().role
                && handle.broker_of(leader) == Some(broker)
            {
                followers.push((handle, leader));
            }
        }
        followers
    }
}

/// The way of raft's messages.
struct Wires(Arc<Inner>);

impl Network for Wires {
    fn for_partitions(&self) -> Box<dyn Courier> {
        Box::new(Route {
            courier: self.0.peers().transport(Lane::Bulk),
            shipping: self.0.shipping.get().cloned(),
            watch: Some(self.0.clone()),
        })
    }

    fn for_metadata(&self) -> Box<dyn Courier> {
        Box::new(Route {
            courier: self.0.peers().transport(Lane::Urgent),
            // The metadata's snapshot holds everything.
            shipping: None,
            // It is one group, and all rests on it: it ticks.
            watch: None,
        })
    }
}

struct Route {
    courier: rpc::Courier,
    /// What takes snapshots that only name records.
    shipping: Option<Shipping>,
    /// Who sees the brokers.
    watch: Option<Arc<Inner>>,
}

impl Transport for Route {
    fn send(&mut self, group: GroupId, mut messages: Vec<Message>) {
        if let Some(shipping) = &self.shipping
            && messages.iter().any(Shipping::concerns)
        {
            let snapshots = messages.extract_if(.., |message| Shipping::concerns(message));
            snapshots.for_each(|message| shipping.take(group, message));
        }
        self.courier.send(group, messages);
    }

    fn flush(&mut self) {
        self.courier.flush();
    }

    fn is_up(&self, group: GroupId, peer: PeerId) -> bool {
        let Some(watch) = &self.watch else {
            return false;
        };
        let broker = self.courier.broker_of(group, peer);
        broker.is_some_and(|broker| watch.is_up(broker))
    }
}

impl Courier for Route {
    fn set_route(&mut self, group: GroupId, members: &[(PeerId, BrokerId)]) {
        self.courier.set_route(group, members.iter().copied());
    }

    fn forget(&mut self, group: GroupId) {
        self.courier.forget(group);
    }
}

/// The way of what is shipped.
struct ShippingWays(Peers);

impl Ways for ShippingWays {
    fn ask(&self, to: BrokerId, question: Bytes, timeout: Duration) -> Asked<'_> {
        Box::pin(self.0.ask_in_bulk(to, hub::SHIP, question, timeout))
    }

    fn post(&self, to: BrokerId, group: GroupId, message: Message) {
        let mut courier = self.0.transport(Lane::Bulk);
        courier.set_route(group, std::iter::once((message.to, to)));
        courier.send(group, vec![message]);
        courier.flush();
    }
}
