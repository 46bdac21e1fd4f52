//! A backup of the metadata is taken of a broker that runs, everything else is lost, and a cluster begins from it.

use super::several::{Brokers, create, failed, holds, in_sync, produce, succeeded};
use millrace_client::admin::{ConfigResource, QuotaChange, QuotaMatch, ResourceType};
use std::collections::BTreeMap;

const TOPIC: &str = "kept";

async fn retention(client: &millrace_client::Client) -> Option<String> {
    let resource = ConfigResource {
        kind: ResourceType::Topic,
        name: TOPIC.to_owned(),
    };
    let configs = client.describe_configs(&resource).await.expect("an answer");
    let mut found = configs.into_iter().filter(|one| one.name == "retention.ms");
    found.next().and_then(|one| one.value)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_settings_and_quotas_come_back_where_everything_was_lost() {
    let brokers = Brokers::new(3);
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1, 2]));
    let client = brokers.client_of(&[0, 1, 2]);
    let assignment: [&[i32]; 2] = [&[0, 1, 2], &[2, 1, 0]];
    create(&client, TOPIC, &assignment, &[("retention.ms", "12345678")]).await;
    let user = BTreeMap::from([("user".to_owned(), Some("alice".to_owned()))]);
    let set = QuotaChange::Set("producer_byte_rate".to_owned(), 4096.0);
    let altered = client.alter_quotas(&user, &[set], false).await;
    altered.expect("the quota is set");
    produce(&client, TOPIC, 0, 0..10).await;

    let file = brokers.dirs[0].path().join("metadata.backup");
    let file = file.to_str().expect("a name");
    let tool = |n: usize, arguments: &[&str]| {
        tokio::task::block_in_place(|| {
            brokers.tool(n, &["metadata", arguments[0]], &arguments[1..], "")
        })
    };
    let told = succeeded(&tool(0, &["backup", file]));
    assert!(told.contains("1 topics, 3 brokers"), "{told}");
    running.iter_mut().for_each(|broker| drop(broker.take()));
    let there = failed(&tool(0, &["restore", file]));
    assert!(there.contains("it is not replaced"), "{there}");
    for n in 0..3 {
        brokers.lose(n);
        brokers.format(n);
    }
    let damaged = brokers.dirs[0].path().join("damaged.backup");
    let mut bytes = std::fs::read(file).expect("it is there");
    *bytes.last_mut().expect("it holds something") ^= 1;
    std::fs::write(&damaged, bytes).expect("written");
    let refused = failed(&tool(1, &["restore", damaged.to_str().expect("a name")]));
    assert!(refused.contains("checksum"), "{refused}");
    // Not the first of the controllers: that one learns that there is a cluster.
    let told = succeeded(&tool(1, &["restore", file, "--without-records"]));
    assert!(told.contains("1 topics with 2 partitions"), "{told}");

    let _running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1, 2]));
    let client = brokers.client_of(&[0, 1, 2]);
    in_sync(&client, TOPIC, 3).await;
    let described = client.describe_topics(&[TOPIC.to_owned()], 100).await;
    let described = described.expect("an answer");
    let replicas = described[0].partitions.iter();
    let replicas: Vec<_> = replicas.map(|one| one.replicas.clone()).collect();
    assert_eq!(replicas, assignment);
    assert_eq!(retention(&client).await.as_deref(), Some("12345678"));
    let wanted = BTreeMap::from([("user".to_owned(), QuotaMatch::Any)]);
    let quotas = client.describe_quotas(&wanted, false).await;
    let quotas = quotas.expect("an answer");
    assert_eq!(quotas[0].1["producer_byte_rate"], 4096.0);
    // Empty, and written to.
    produce(&client, TOPIC, 0, 0..20).await;
    holds(&client, TOPIC, 0, 20).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_of_directories_that_are_left_are_used_again() {
    let brokers = Brokers::with_two_directories();
    let started = tokio::task::block_in_place(|| brokers.start(0));
    let client = brokers.client_of(&[0]);
    let assignment: [&[i32]; 6] = [&[0]; 6];
    create(&client, TOPIC, &assignment, &[]).await;
    for partition in 0..6 {
        produce(&client, TOPIC, partition, 0..50).await;
    }
    let file = brokers.dirs[0].path().join("metadata.backup");
    let file = file.to_str().expect("a name");
    let tool = |arguments: &[&str]| {
        tokio::task::block_in_place(|| {
            brokers.tool(0, &["metadata", arguments[0]], &arguments[1..], "")
        })
    };
    succeeded(&tool(&["backup", file]));
    create(&client, "later", &assignment, &[]).await;
    // By standard output: where it runs there may be nothing to copy files with.
    let piped = tool(&["backup", "-"]);
    succeeded(&piped);
    std::fs::write(format!("{file}.later"), &piped.stdout).expect("written");
    assert!(started.terminate().success());
    // The first directory, which holds the metadata, is lost; the other one is not.
    brokers.lose(0);
    brokers.format(0);
    let lacks = failed(&tool(&["restore", file]));
    assert!(
        lacks.contains("partitions that the backup does not know"),
        "{lacks}"
    );
    let keeps = failed(&tool(&["restore", file, "--without-records"]));
    assert!(keeps.contains("they are used again"), "{keeps}");
    succeeded(&tool(&["restore", &format!("{file}.later")]));

    let _started = tokio::task::block_in_place(|| brokers.start(0));
    let client = brokers.client_of(&[0]);
    let described = client.describe_topics(&[TOPIC.to_owned()], 100).await;
    let described = described.expect("an answer");
    let led: Vec<i32> = (0..6)
        .filter(|at| described[0].partitions[*at as usize].leader.is_some())
        .collect();
    println!("{led:?} were in the directory that is left");
    assert!(!led.is_empty() && led.len() < 6, "{led:?}");
    for partition in led {
        holds(&client, TOPIC, partition, 50).await;
        produce(&client, TOPIC, partition, 50..60).await;
    }
}
