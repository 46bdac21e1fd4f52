//! A log directory that hangs must not delay metadata changes for the other directories.

use crate::lost_directory::start;
use millrace_metadata::{MetadataCommand, NewTopic, Placement};
use millrace_replica::PartitionHandle;
use millrace_replica::test_util::{hang_worker, wait_until};
use millrace_server::server::Server;
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

async fn change(server: &Server, command: MetadataCommand) {
    let broker = &server.broker;
    broker.metadata.submit(command).await.expect("commit");
    let caught_up = broker.replicas.caught_up(broker.metadata.image().version);
    let reconciled = tokio::time::timeout(Duration::from_secs(20), caught_up).await;
    reconciled.expect("the change is reconciled within 20 s");
}

async fn create(server: &Server, name: &str) -> (Uuid, Vec<PartitionHandle>) {
    let id = Uuid::new_v4();
    let new = NewTopic {
        name: name.to_owned(),
        id,
        partitions: 4,
        placement: Placement::automatic(1, 0),
        configs: BTreeMap::new(),
    };
    change(server, MetadataCommand::CreateTopic(new)).await;
    let hosted = server.broker.replicas.hosted();
    let running = hosted
        .topic(name)
        .expect("the topic")
        .partitions
        .iter()
        .map(|handle| handle.clone().expect("the replica runs"));
    (id, running.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_directory_defers_only_its_own_replicas() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("create temporary directory"));
    let server = start(&[dirs[0].path(), dirs[1].path()]).await;
    let hung_path = Some(dirs[1].path().display().to_string());
    let is_on_hung = |handle: &PartitionHandle| handle.directory() == hung_path;
    let (old, replicas) = create(&server, "old").await;
    let on_hung = replicas.into_iter().find(is_on_hung);
    let hang = hang_worker(&on_hung.expect("both directories are used"));

    change(&server, MetadataCommand::DeleteTopic(old)).await;
    let (_, replicas) = create(&server, "new").await;
    assert!(!replicas.iter().any(is_on_hung));
    assert!(server.broker.replicas.hosted().has_deferred);

    drop((hang, replicas));
    wait_until("the deferred deletion", || {
        !server.broker.replicas.hosted().has_deferred
    });
    let engine = server.broker.replicas.engine();
    assert_eq!((engine.partitions().len(), engine.dormant().len()), (4, 0));
    server.stop().await;
}
