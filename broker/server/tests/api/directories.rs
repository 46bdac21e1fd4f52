//! AlterReplicaLogDirs and DescribeLogDirs: moving replicas between a broker's log directories.

use crate::admin_http::harness::{captured_log, log_filter};
use crate::harness::{Broker, Client, batch, error, name, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use millrace_wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Maximum time to wait for a move to finish.
const TIMEOUT: Duration = Duration::from_secs(60);

struct TwoDirBroker {
    broker: Broker,
    paths: [String; 2],
    _directories: [TempDir; 2],
}

async fn start_with_two_dirs() -> TwoDirBroker {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let paths = [0, 1].map(|n: usize| directories[n].path().display().to_string());
    let broker = Broker::start(&[&format!("log.dirs={}", paths.join(","))]).await;
    TwoDirBroker {
        broker,
        paths,
        _directories: directories,
    }
}

/// The location of a current or future replica, as reported by DescribeLogDirs.
#[derive(Debug, PartialEq, Eq)]
struct ReplicaLocation {
    path: String,
    bytes: i64,
    lag: i64,
}

/// Returns the current and future locations of `t-0`.
async fn locations(client: &mut Client) -> (ReplicaLocation, Option<ReplicaLocation>) {
    let all = DescribeLogDirsRequest::default().with_topics(None);
    let mut current = Vec::new();
    let mut future = Vec::new();
    for directory in client.call(4, &all).await.results {
        assert_eq!(error(directory.error_code), ErrorCode::None);
        let topics = directory.topics.iter().filter(|topic| **topic.name == *"t");
        for partition in topics.flat_map(|topic| &topic.partitions) {
            if partition.partition_index != 0 {
                continue;
            }
            let found = ReplicaLocation {
                path: directory.log_dir.to_string(),
                bytes: partition.partition_size,
                lag: partition.offset_lag,
            };
            if partition.is_future_key {
                future.push(found)
            } else {
                current.push(found)
            }
        }
    }
    assert!(future.len() <= 1, "{future:?}");
    assert_eq!(current.len(), 1, "{current:?}");
    (current.remove(0), future.pop())
}

async fn alter(
    client: &mut Client,
    version: i16,
    path: &str,
    topic: &str,
    index: i32,
) -> ErrorCode {
    let requested = AlterReplicaLogDirTopic::default()
        .with_name(name(topic))
        .with_partitions(vec![index]);
    let directory = AlterReplicaLogDir::default()
        .with_path(text(path))
        .with_topics(vec![requested]);
    let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![directory]);
    let response = client.call(version, &request).await;
    error(response.results[0].partitions[0].error_code)
}

async fn wait_for_move(client: &mut Client) -> ReplicaLocation {
    let started = Instant::now();
    loop {
        let (current, future) = locations(client).await;
        if future.is_none() {
            client.wait_for_leaders("t").await;
            return current;
        }
        assert!(
            started.elapsed() < TIMEOUT,
            "timed out waiting for the move to finish: {future:?}"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_moves_to_requested_directory() {
    let TwoDirBroker {
        mut broker,
        paths,
        _directories,
    } = start_with_two_dirs().await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    client.produce_records("t", 0, 20).await;
    let before = client.values("t", 0, 0).await;
    for version in [1, 2] {
        let (source, _) = locations(&mut client).await;
        let destination = paths.iter().find(|path| **path != source.path).unwrap();
        let code = alter(&mut client, version, destination, "t", 0).await;
        assert_eq!(code, ErrorCode::None);
        let now = wait_for_move(&mut client).await;
        assert_eq!(&now.path, destination);
        assert!(now.bytes >= source.bytes, "{now:?} {source:?}");
        assert_eq!(client.values("t", 0, 0).await, before);
    }
    client.produce_records("t", 0, 1).await;
    let after = client.values("t", 0, 0).await;
    assert_eq!(after.len(), before.len() + 1);
    let (location, _) = locations(&mut client).await;
    broker = broker.restart().await;
    let mut client = broker.connect().await;
    client.wait_for_leaders("t").await;
    assert_eq!(client.values("t", 0, 0).await, after);
    let (now, future) = locations(&mut client).await;
    assert_eq!((now.path, future), (location.path, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn future_replica_is_reported_until_move_is_canceled() {
    let TwoDirBroker {
        broker,
        paths,
        _directories,
    } = start_with_two_dirs().await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    // Copying is throttled, so this much data takes a while to move.
    let value = "x".repeat(900_000);
    for _ in 0..40 {
        let produced = client.produce("t", 0, batch(&[&value])).await;
        assert_eq!(error(produced.error_code), ErrorCode::None);
    }
    let mut seen = false;
    for _ in 0..10 {
        let (source, _) = locations(&mut client).await;
        let destination = paths.iter().find(|path| **path != source.path).unwrap();
        assert_eq!(
            alter(&mut client, 2, destination, "t", 0).await,
            ErrorCode::None
        );
        let (_, future) = locations(&mut client).await;
        assert_eq!(
            alter(&mut client, 2, &source.path, "t", 0).await,
            ErrorCode::None
        );
        let now = wait_for_move(&mut client).await;
        assert_eq!(now.path, source.path, "the move was canceled");
        if let Some(future) = future {
            assert_eq!(&future.path, destination);
            assert!(future.lag > 0 && future.lag <= 40, "{future:?}");
            seen = true;
            break;
        }
    }
    assert!(seen, "no move lasted long enough to be observed");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_replica_or_directory_is_rejected() {
    let TwoDirBroker {
        broker,
        paths,
        _directories,
    } = start_with_two_dirs().await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    let (source, _) = locations(&mut client).await;
    let source = &*source.path;
    let cases = [
        (source, "t", 0, ErrorCode::None),
        ("/no/such", "t", 0, ErrorCode::LogDirNotFound),
        (source, "t", 7, ErrorCode::UnknownTopicOrPartition),
        (&*paths[0], "no", 0, ErrorCode::UnknownTopicOrPartition),
        (&*paths[1], "no", 0, ErrorCode::UnknownTopicOrPartition),
    ];
    for version in 1..=2 {
        for (path, topic, index, code) in cases {
            let actual = alter(&mut client, version, path, topic, index).await;
            assert_eq!(actual, code, "{path} {topic}-{index}");
        }
    }
    let (now, future) = locations(&mut client).await;
    assert_eq!((&*now.path, future), (source, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn move_that_fails_after_its_start_has_one_audited_outcome() {
    const TOPIC: &str = "failed-move";
    log_filter();
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic(TOPIC, 1, &[]).await;
    client.produce_records(TOPIC, 0, 1).await;
    let replicas = &broker.server.broker.replicas;
    let version = broker.server.broker.metadata.image().version;
    let caught_up = tokio::time::timeout(TIMEOUT, replicas.caught_up(version)).await;
    caught_up.expect("the topic is reconciled in time");

    // The handler still finds the replica, as it does when a deletion overtakes the request.
    let hosted = replicas.hosted();
    let replica = hosted.topic(TOPIC).unwrap().partition(0).unwrap();
    let path = replica.directory().unwrap();
    replicas.engine().delete(replica.group()).unwrap();
    let code = alter(&mut client, 2, &path, TOPIC, 0).await;
    assert_eq!(code, ErrorCode::ReplicaNotAvailable);

    let log = captured_log();
    let is_audited = |line: &&str| line.contains(TOPIC) && line.contains("move partition 0");
    let lines = Vec::from_iter(log.lines().filter(is_audited));
    assert_eq!(lines.len(), 2, "{lines:#?}");
    assert!(lines[0].contains("admin_started"), "{lines:#?}");
    assert!(lines[1].contains("REPLICA_NOT_AVAILABLE"), "{lines:#?}");
}
