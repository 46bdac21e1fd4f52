//! If a log directory loses its contents, its partitions go offline. They are not recreated,
//! because that would restart them at offset 0 after records were acknowledged.

use millrace_config::{BrokerConfig, ConfigSources};
use millrace_metadata::{MetadataCommand, NewTopic, Placement};
use millrace_server::server::Server;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use uuid::Uuid;

const PARTITIONS: u32 = 8;

pub async fn start(directories: &[&Path]) -> Server {
    let paths: Vec<_> = directories
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    let overrides = [
        "node.id=0".to_owned(),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        "millrace.metrics.listener=".to_owned(),
        "millrace.control.listener=".to_owned(),
        format!("log.dirs={}", paths.join(",")),
    ];
    let sources = ConfigSources {
        overrides: overrides.to_vec(),
        ..ConfigSources::default()
    };
    let loaded = BrokerConfig::load(&sources).expect("valid settings");
    Server::start(loaded.config)
        .await
        .expect("the broker starts")
}

/// Returns whether each partition is online, by index.
fn served(server: &Server) -> Vec<bool> {
    let hosting = server.broker.replicas.hosted();
    let topic = hosting.topic("t").expect("the topic exists");
    topic.partitions.iter().map(Option::is_some).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_directory_takes_its_partitions_offline() {
    let (first, second) = (tempfile::tempdir(), tempfile::tempdir());
    let metadata = first.expect("create temporary directory");
    let lost = second.expect("create temporary directory");
    let directories = [metadata.path(), lost.path()];
    let server = start(&directories).await;
    let new = NewTopic {
        name: "t".to_owned(),
        id: Uuid::new_v4(),
        partitions: PARTITIONS,
        placement: Placement::automatic(1, 0),
        configs: BTreeMap::new(),
    };
    let created = server
        .broker
        .metadata
        .submit(MetadataCommand::CreateTopic(new))
        .await;
    created.expect("create topic");
    let version = server.broker.metadata.image().version;
    let caught_up = server.broker.replicas.caught_up(version);
    tokio::time::timeout(Duration::from_secs(20), caught_up)
        .await
        .expect("replicas are created within 20 s");
    assert_eq!(served(&server), [true; PARTITIONS as usize]);
    server.stop().await;

    for subdir in ["log", "families"] {
        std::fs::remove_dir_all(lost.path().join(subdir)).expect("remove directory");
    }
    for _ in 0..2 {
        let server = start(&directories).await;
        let served = served(&server);
        let offline = served.iter().filter(|served| !**served).count();
        assert!(0 < offline && offline < PARTITIONS as usize, "{served:?}");
        server.stop().await;
    }
}
