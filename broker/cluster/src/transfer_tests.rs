//! Snapshot transfer over real peer connections.

use crate::{Cluster, ClusterBuilder, ClusterSettings, InitialController};
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataHandle};
use millrace_partition::TopicConfig;
use millrace_replica::test_util::{append, batch, contents, is_leader, options, wait_until};
use millrace_replica::{Engine, PartitionHandle, ReplicaSpec, SharedNetwork};
use millrace_rpc::{self as rpc, PeerAddress, Secrets};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

const BROKERS: [BrokerId; 3] = [0, 1, 2];
const GROUP: RaftGroupId = RaftGroupId(1);

fn peer_of(broker: BrokerId) -> PeerId {
    PeerId(broker as u64 + 1)
}

fn spec(broker: BrokerId) -> ReplicaSpec {
    ReplicaSpec {
        won_election: None,
        peer: peer_of(broker),
        members: BROKERS.map(|broker| (peer_of(broker), broker)).into(),
        config: TopicConfig::default(),
    }
}

struct Broker {
    engine: Arc<Engine>,
    cluster: Cluster,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Broker {
    fn start(
        runtime: &Runtime,
        id: BrokerId,
        controllers: &[InitialController],
        listener: TcpListener,
        dir: &TempDir,
    ) -> Broker {
        let _guard = runtime.enter();
        let secrets = Secrets::new(vec![b"a secret that is long enough".to_vec()]);
        let settings = ClusterSettings {
            peers: rpc::PeerSettings::new(id, "mill", secrets.expect("a secret")),
            metadata_replica: peer_of(id) + 100,
            metadata_directory: dir.path().to_owned(),
            controllers: controllers.to_vec(),
            bootstrap: Vec::new(),
            is_controller: true,
            max_replica_lag: Duration::from_secs(10),
            catch_up_bytes_per_second: 100 << 20,
            max_catch_up_backpressure: Duration::from_secs(600),
        };
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let builder = ClusterBuilder::new(settings, stop.clone(), &tasks);

        let mut options = options(&[dir.path()]);
        options.tick = Duration::from_millis(100);
        // A sealed run holds about ten entries.
        options.log_dir.base_run_bytes = 200 << 10;
        options.network = SharedNetwork(builder.network());
        let engine = Arc::new(Engine::open_dormant(&options).expect("it opens"));

        // This test has no metadata quorum to join, so the metadata stays empty and never responds.
        let (_, image) = watch::channel(Arc::default());
        let metadata = MetadataHandle::new(image, Arc::new(|_, _| {}), Arc::new(|_| {}));
        let cluster = builder.build(&engine, &metadata);
        cluster.peers().listen(vec![listener]);
        cluster.discovery().dial_known_brokers();
        Broker {
            engine,
            cluster,
            stop,
            tasks,
        }
    }

    fn handle(&self) -> PartitionHandle {
        self.engine.partition(GROUP).expect("it runs")
    }

    fn shut_down(self, runtime: &Runtime) {
        self.stop.cancel();
        self.tasks.close();
        runtime.block_on(async {
            let ended = tokio::time::timeout(Duration::from_secs(20), self.tasks.wait());
            ended.await.expect("the broker's tasks finish");
        });
        let engine = self.engine;
        wait_until("the last reference to the engine", || {
            Arc::strong_count(&engine) == 1
        });
    }
}

fn listen(runtime: &Runtime, port: u16) -> TcpListener {
    let bound = runtime.block_on(TcpListener::bind(("127.0.0.1", port)));
    bound.expect("a port")
}

#[test]
fn lagging_follower_catches_up_over_peer_connections() {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime");
    let dirs = BROKERS.map(|_| tempfile::tempdir().expect("a folder"));
    let mut listeners = Vec::from(BROKERS.map(|_| listen(&runtime, 0)));
    let ports: Vec<u16> = listeners
        .iter()
        .map(|listener| listener.local_addr().expect("it is bound").port())
        .collect();
    let controllers = BROKERS.map(|id| InitialController {
        id,
        address: PeerAddress {
            host: "127.0.0.1".to_owned(),
            port: ports[id as usize],
        },
    });
    // The last broker starts later.
    let late = listeners.pop().expect("three");
    let start = |id: BrokerId, listener| {
        let dir = &dirs[id as usize];
        let broker = Broker::start(&runtime, id, &controllers, listener, dir);
        let peers = BROKERS.map(peer_of).to_vec();
        broker
            .engine
            .create_replicas(&[(GROUP, peers)])
            .expect("create");
        for (_, started) in broker.engine.start(vec![(GROUP, spec(id))]) {
            started.expect("it starts");
        }
        broker
    };
    let mut brokers: Vec<Broker> = BROKERS
        .into_iter()
        .zip(listeners)
        .map(|(id, listener)| start(id, listener))
        .collect();
    let leader = |brokers: &[Broker]| {
        let mut found = None;
        wait_until("a leader", || {
            found = brokers.iter().position(|broker| {
                is_leader(&broker.handle()) && broker.handle().positions().has_committed_in_term
            });
            found.is_some()
        });
        found.expect("a leader was found")
    };
    let value = "x".repeat(20_000);
    for _ in 0..100 {
        wait_until("an acknowledgement", || {
            let at = leader(&brokers);
            append(&brokers[at].handle(), batch("k", &[&value])).is_ok()
        });
    }
    let at = leader(&brokers);
    let expected = contents(&brokers[at].handle());
    for broker in &brokers {
        wait_until("the commit index", || {
            broker.handle().positions().high_watermark.0 >= expected.len() as i64
        });
        broker.engine.seal_all();
    }
    brokers.push(start(2, late));
    wait_until("the follower to catch up", || {
        brokers[2].handle().positions().high_watermark.0 >= expected.len() as i64
    });
    assert!(
        contents(&brokers[2].handle()) == expected,
        "the follower's records differ"
    );
    let stats: Vec<_> = brokers
        .iter()
        .map(|broker| broker.cluster.snapshot_stats())
        .collect();
    assert!(stats[2].received_bytes > 2_000_000, "{stats:?}");
    assert!(
        stats[0].sent_bytes + stats[1].sent_bytes > 2_000_000,
        "{stats:?}"
    );
    for broker in brokers {
        broker.shut_down(&runtime);
    }
}
