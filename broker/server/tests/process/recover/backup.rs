//! Metadata backup and restore. A backup is taken from a running broker, the disks are lost, and a
//! new cluster starts from the backup.

use super::multi_broker::{
    Brokers, assert_contains_numbers, create_topic, expect_failure, expect_success, produce,
    wait_in_sync,
};
use millrace_client::admin::{ConfigResource, QuotaChange, QuotaMatch, ResourceType};
use std::collections::BTreeMap;

const TOPIC: &str = "kept";

async fn retention(client: &millrace_client::Client) -> Option<String> {
    let resource = ConfigResource {
        kind: ResourceType::Topic,
        name: TOPIC.to_owned(),
    };
    let configs = client
        .describe_configs(&resource)
        .await
        .expect("describe configs");
    let mut found = configs
        .into_iter()
        .filter(|config| config.name == "retention.ms");
    found.next().and_then(|config| config.value)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_configs_and_quotas_are_restored_after_total_loss() {
    let brokers = Brokers::new(3);
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1, 2]));
    let client = brokers.client_for(&[0, 1, 2]);
    let assignment: [&[i32]; 2] = [&[0, 1, 2], &[2, 1, 0]];
    create_topic(&client, TOPIC, &assignment, &[("retention.ms", "12345678")]).await;
    let user = BTreeMap::from([("user".to_owned(), Some("alice".to_owned()))]);
    let set = QuotaChange::Set("producer_byte_rate".to_owned(), 4096.0);
    let altered = client.alter_quotas(&user, &[set], false).await;
    altered.expect("the quota is set");
    produce(&client, TOPIC, 0, 0..10).await;

    let file = brokers.dirs[0].path().join("metadata.backup");
    let file = file.to_str().expect("path is UTF-8");
    let tool = |n: usize, arguments: &[&str]| {
        tokio::task::block_in_place(|| {
            brokers.tool(n, &["metadata", arguments[0]], &arguments[1..], "")
        })
    };
    let output = expect_success(&tool(0, &["backup", file]));
    assert!(output.contains("1 topics, 3 brokers"), "{output}");
    running.iter_mut().for_each(|broker| drop(broker.take()));
    let already_exists = expect_failure(&tool(0, &["restore", file]));
    assert!(
        already_exists.contains("already has metadata, which is never overwritten"),
        "{already_exists}"
    );
    for n in 0..3 {
        brokers.lose_disk(n);
        brokers.format(n);
    }
    let corrupt = brokers.dirs[0].path().join("damaged.backup");
    let mut bytes = std::fs::read(file).expect("read backup");
    *bytes.last_mut().expect("the backup is not empty") ^= 1;
    std::fs::write(&corrupt, bytes).expect("write corrupt backup");
    let rejected = expect_failure(&tool(
        1,
        &["restore", corrupt.to_str().expect("path is UTF-8")],
    ));
    assert!(rejected.contains("checksum"), "{rejected}");
    // Restore on a broker other than the first controller, which must then discover the existing
    // cluster.
    let output = expect_success(&tool(1, &["restore", file, "--without-records"]));
    assert!(output.contains("1 topics with 2 partitions"), "{output}");

    let _running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1, 2]));
    let client = brokers.client_for(&[0, 1, 2]);
    wait_in_sync(&client, TOPIC, 3).await;
    let described = client
        .describe_topics(&[TOPIC.to_owned()], 100)
        .await
        .expect("describe topic");
    let replicas: Vec<_> = described[0]
        .partitions
        .iter()
        .map(|partition| partition.replicas.clone())
        .collect();
    assert_eq!(replicas, assignment);
    assert_eq!(retention(&client).await.as_deref(), Some("12345678"));
    let filter = BTreeMap::from([("user".to_owned(), QuotaMatch::Any)]);
    let quotas = client
        .describe_quotas(&filter, false)
        .await
        .expect("describe quotas");
    assert_eq!(quotas[0].1["producer_byte_rate"], 4096.0);
    // The restored partition is empty and accepts writes.
    produce(&client, TOPIC, 0, 0..20).await;
    assert_contains_numbers(&client, TOPIC, 0, 20).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_in_surviving_directories_are_reused() {
    let brokers = Brokers::with_two_directories();
    let started = tokio::task::block_in_place(|| brokers.start(0));
    let client = brokers.client_for(&[0]);
    let assignment: [&[i32]; 6] = [&[0]; 6];
    create_topic(&client, TOPIC, &assignment, &[]).await;
    for partition in 0..6 {
        produce(&client, TOPIC, partition, 0..50).await;
    }
    let file = brokers.dirs[0].path().join("metadata.backup");
    let file = file.to_str().expect("path is UTF-8");
    let tool = |arguments: &[&str]| {
        tokio::task::block_in_place(|| {
            brokers.tool(0, &["metadata", arguments[0]], &arguments[1..], "")
        })
    };
    expect_success(&tool(&["backup", file]));
    create_topic(&client, "later", &assignment, &[]).await;
    // Back up to stdout, which is useful where the broker's environment has no tool for copying
    // files.
    let piped = tool(&["backup", "-"]);
    expect_success(&piped);
    std::fs::write(format!("{file}.later"), &piped.stdout).expect("write backup");
    assert!(started.terminate().success());
    // The first directory, which holds the metadata, is lost. The second one survives.
    brokers.lose_disk(0);
    brokers.format(0);
    let conflicting = expect_failure(&tool(&["restore", file, "--without-records"]));
    assert!(
        conflicting.contains("omit --without-records to keep using them"),
        "{conflicting}"
    );
    expect_success(&tool(&["restore", &format!("{file}.later")]));

    let _started = tokio::task::block_in_place(|| brokers.start(0));
    let client = brokers.client_for(&[0]);
    let described = client
        .describe_topics(&[TOPIC.to_owned()], 100)
        .await
        .expect("describe topic");
    let online: Vec<i32> = (0..6)
        .filter(|at| described[0].partitions[*at as usize].leader.is_some())
        .collect();
    println!("partitions {online:?} were in the surviving directory");
    assert!(!online.is_empty() && online.len() < 6, "{online:?}");
    for partition in online {
        assert_contains_numbers(&client, TOPIC, partition, 50).await;
        produce(&client, TOPIC, partition, 50..60).await;
    }
}
