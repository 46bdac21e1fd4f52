//! Tests of three engines in one process, with raft messages delivered by direct calls.

use super::isolation::assert_log_shrinks;
use super::{append, batch, contents, is_leader, options, wait_until};
use crate::{
    Engine, EngineOptions, Network, PartitionHandle, RaftTransport, ReplicaSpec, SharedNetwork,
};
use millrace_common::ports::{Ack, PeerId, RaftGroupId, Transport};
use millrace_metadata::BrokerId;
use millrace_partition::TopicConfig;
use parking_lot::Mutex;
use raft::eraftpb::Message;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::{Arc, Weak};
use tempfile::TempDir;

const BROKERS: [BrokerId; 3] = [0, 1, 2];
const METADATA: [PeerId; 3] = [PeerId(71), PeerId(72), PeerId(73)];
const GROUP: RaftGroupId = RaftGroupId(1);

/// The running engines, by broker id.
type EngineRegistry = Arc<Mutex<BTreeMap<BrokerId, Weak<Engine>>>>;

#[derive(Clone)]
struct InProcessNetwork {
    registry: EngineRegistry,
    routes: HashMap<(RaftGroupId, PeerId), BrokerId>,
}

impl Transport for InProcessNetwork {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        for message in messages {
            let to = self.routes.get(&(group, PeerId(message.to))).copied();
            let registry = self.registry.lock();
            let engine = to.and_then(|to| registry.get(&to)?.upgrade());
            drop(registry);
            if let Some(engine) = engine {
                engine.deliver(group, message);
            }
        }
    }
}

impl RaftTransport for InProcessNetwork {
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

impl Network for InProcessNetwork {
    fn for_partitions(&self) -> Box<dyn RaftTransport> {
        Box::new(self.clone())
    }

    fn for_metadata(&self) -> Box<dyn RaftTransport> {
        let mut network = self.clone();
        let members: Vec<_> = METADATA.into_iter().zip(BROKERS).collect();
        network.set_route(millrace_metadata::GROUP, &members);
        Box::new(network)
    }
}

struct Cluster {
    dirs: Vec<TempDir>,
    registry: EngineRegistry,
    engines: BTreeMap<BrokerId, Arc<Engine>>,
}

fn members() -> Vec<(PeerId, BrokerId)> {
    [1, 2, 3].map(PeerId).into_iter().zip(BROKERS).collect()
}

fn spec(broker: BrokerId) -> ReplicaSpec {
    ReplicaSpec {
        won_election: None,
        peer: PeerId(broker as u64 + 1),
        members: members(),
        config: TopicConfig::default(),
    }
}

impl Cluster {
    fn new() -> Cluster {
        let mut cluster = Cluster {
            dirs: BROKERS
                .map(|_| tempfile::tempdir().expect("a folder"))
                .into(),
            registry: EngineRegistry::default(),
            engines: BTreeMap::new(),
        };
        for broker in BROKERS {
            let engine = cluster.open(broker);
            engine
                .create_replicas(&[(GROUP, vec![PeerId(1), PeerId(2), PeerId(3)])])
                .expect("create");
            engine.bootstrap_metadata(&METADATA).expect("bootstrap");
        }
        for broker in BROKERS {
            cluster.start(broker);
        }
        cluster
    }

    fn options(&self, broker: BrokerId) -> EngineOptions {
        let dir: &Path = self.dirs[broker as usize].path();
        let mut options = options(&[dir]);
        // Ten silent ticks, for example on a busy disk, trigger an election.
        options.tick = std::time::Duration::from_millis(100);
        options.metadata_directory = Some(dir.to_owned());
        options.metadata_peer = METADATA[broker as usize];
        options.bootstraps_metadata = false;
        options.network = SharedNetwork(Arc::new(InProcessNetwork {
            registry: self.registry.clone(),
            routes: HashMap::new(),
        }));
        options
    }

    fn open(&mut self, broker: BrokerId) -> Arc<Engine> {
        let engine = Engine::open_dormant(&self.options(broker)).expect("it opens");
        let engine = Arc::new(engine);
        let mut registry = self.registry.lock();
        registry.insert(broker, Arc::downgrade(&engine));
        drop(registry);
        self.engines.insert(broker, engine.clone());
        engine
    }

    fn start(&self, broker: BrokerId) {
        for (_, started) in self.engines[&broker].start(vec![(GROUP, spec(broker))]) {
            started.expect("it starts");
        }
    }

    fn handle(&self, broker: BrokerId) -> PartitionHandle {
        self.engines[&broker].partition(GROUP).expect("it runs")
    }

    fn leader(&self) -> BrokerId {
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

    fn stop(&mut self, broker: BrokerId) {
        self.registry.lock().remove(&broker);
        let mut engine = self.engines.remove(&broker).expect("it runs");
        // A thread that delivers a message holds a reference to the engine briefly.
        wait_until("the last reference to the engine", || {
            Arc::get_mut(&mut engine).is_some()
        });
    }
}

#[test]
fn acknowledged_records_survive_leader_failure() {
    let mut cluster = Cluster::new();
    let mut expected = Vec::new();
    for round in 0..3 {
        let leader = cluster.leader();
        let values = [format!("{round}a"), format!("{round}b")];
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        append(&cluster.handle(leader), batch("k", &values)).expect("acknowledged");
        expected.extend(
            values
                .iter()
                .map(|value| value.to_string())
                .enumerate()
                .map(|(n, value)| format!("{}:{value}", round * 2 + n)),
        );
        cluster.stop(leader);
        let next = cluster.leader();
        assert_ne!(next, leader);
        assert_eq!(contents(&cluster.handle(next)), expected);
        cluster.open(leader);
        cluster.start(leader);
        wait_until("the restarted replica to catch up", || {
            contents(&cluster.handle(leader)) == expected
        });
    }
}

#[test]
fn metadata_is_replicated_to_all_brokers() {
    let cluster = Cluster::new();
    let runtime = super::runtime();
    let status = |broker: BrokerId| {
        let metadata = cluster.engines[&broker]
            .metadata()
            .expect("the metadata is online");
        runtime.block_on(metadata.status()).expect("a raft status")
    };
    let leader = || {
        BROKERS
            .into_iter()
            .find(|broker| status(*broker).role == millrace_raft::RaftRole::Leader)
    };
    let mut at = None;
    wait_until("a leader", || {
        at = leader();
        at.is_some()
    });
    let metadata = |broker: BrokerId| {
        cluster.engines[&broker]
            .metadata()
            .expect("the metadata is online")
    };
    let at = at.expect("a leader was found");
    let done = runtime
        .block_on(
            metadata(at).submit_local(millrace_metadata::MetadataCommand::AllocateProducerIds),
        )
        .expect("the leader commits the command");
    for broker in BROKERS {
        wait_until("the change", || {
            metadata(broker).image().version >= done.version
        });
        assert_eq!(metadata(broker).image().next_producer_id, 1000);
    }
}

#[test]
fn uncommitted_tail_does_not_stop_sealing_for_other_partitions() {
    const PAIR: RaftGroupId = RaftGroupId(2);
    let mut cluster = Cluster::new();
    let start_pair = |engine: &Engine, broker| {
        let spec = ReplicaSpec {
            members: members()[..2].to_vec(),
            ..spec(broker)
        };
        let (_, started) = engine.start(vec![(PAIR, spec)]).remove(0);
        started.expect("it starts")
    };
    let pair = [0, 1].map(|broker| {
        let engine = &cluster.engines[&broker];
        let created = engine.create_replicas(&[(PAIR, vec![PeerId(1), PeerId(2)])]);
        created.expect("create");
        start_pair(engine, broker)
    });
    let mut leader = None;
    wait_until("a leader of the pair", || {
        leader = pair
            .iter()
            .position(|it| it.positions().is_serving_leader());
        leader.is_some()
    });
    let leader = leader.expect("a leader was found");
    let stuck = pair[leader].clone();
    let follower = 1 - leader as BrokerId;
    drop(pair);
    // Cut the follower off first, because the leader steps down soon after losing it.
    let mut registry = cluster.registry.lock();
    registry.remove(&follower);
    drop(registry);
    let appended = stuck.append(batch("k", &["acks=1"]), 1000, Ack::Persisted);
    super::runtime().block_on(appended).expect("acknowledged");
    cluster.stop(follower);

    let engine = &cluster.engines[&(leader as BrokerId)];
    assert_log_shrinks(engine, || cluster.handle(cluster.leader()));
    assert!(engine.stats()[0].relocated_bytes > 0);
    assert!(contents(&stuck).is_empty(), "the record is not committed");

    let returned = start_pair(&cluster.open(follower), follower);
    wait_until("the record to be committed", || {
        contents(&returned) == ["0:acks=1"]
    });
}
