//! Restoring a stale backup keeps the replicas that it does not account for.

use super::multi_broker::{
    Brokers, TIMEOUT, assert_contains_numbers, create_topic, expect_failure, expect_success,
    produce,
};
use crate::support::ports::free_port;
use millrace_client::TopicPartition;
use millrace_client::admin::TopicRef;
use millrace_cluster::reconcile::Stray;
use millrace_common::ports::RaftGroupId;
use millrace_rocksdb::RocksColumnFamilies;
use millrace_storage::column_families::ColumnFamilies as _;
use millrace_storage::keys;
use millrace_wire::meta_properties::MetaProperties;
use std::collections::BTreeMap;
use std::process::Output;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

/// Returns brokers whose first log directories hold only the metadata.
fn with_metadata_directories(count: usize) -> Brokers {
    let mut brokers = Brokers::new(count);
    for n in 0..count {
        let first = brokers.data(n);
        let second = brokers.dirs[n].path().join("second");
        let meta = MetaProperties::read(&first)
            .expect("read meta.properties")
            .expect("directory is formatted");
        meta.write(&second).expect("format directory");
        let first = first.display();
        let second = second.display();
        let port = free_port();
        let settings = format!(
            "log.dirs={first},{second}\ncordoned.log.dirs={first}\n\
             millrace.control.listener=127.0.0.1:{port}\n"
        );
        brokers.add_settings(n, &settings);
    }
    brokers
}

fn tool(brokers: &Brokers, n: usize, command: &str) -> Output {
    let words: Vec<&str> = command.split(' ').collect();
    block_in_place(|| brokers.tool(n, &words[..2], &words[2..], ""))
}

/// Returns the topic of each stray on broker `n`.
fn strays(brokers: &Brokers, n: usize) -> Vec<String> {
    let listed = tool(brokers, n, "strays list --json");
    expect_success(&listed);
    let strays: Vec<Stray> = serde_json::from_slice(&listed.stdout).expect("a list of strays");
    strays
        .into_iter()
        .map(|stray| stray.topic)
        .map(Option::unwrap_or_default)
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_newer_than_the_backup_are_kept_until_adopted_or_deleted() {
    let brokers = with_metadata_directories(2);
    let running = block_in_place(|| brokers.start_all(&[0, 1]));
    let client = brokers.client_for(&[0, 1]);
    create_topic(&client, "moved", &[&[1]], &[]).await;
    produce(&client, "moved", 0, 0..10).await;
    let file = brokers.dirs[0].path().join("metadata.backup");
    let file = file.display().to_string();
    expect_success(&tool(&brokers, 1, &format!("metadata backup {file}")));

    let target = BTreeMap::from([(TopicPartition::new("moved", 0), Some(vec![0]))]);
    let started = client.alter_reassignments(&target, true).await;
    started.expect("start the move");
    let deadline = Instant::now() + TIMEOUT;
    while !client.list_reassignments().await.expect("list").is_empty() {
        assert!(Instant::now() < deadline, "the move did not finish");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    create_topic(&client, "later", &[&[0, 1], &[0, 1]], &[]).await;
    let partitions = [("moved", 0), ("later", 0), ("later", 1)];
    for partition in 0..2 {
        produce(&client, "later", partition, 0..10).await;
    }
    drop(running);
    for n in 0..2 {
        brokers.lose_disk(n);
        brokers.format(n);
    }
    expect_success(&tool(&brokers, 0, &format!("metadata restore {file}")));
    expect_success(&tool(&brokers, 1, "metadata join"));

    let running = block_in_place(|| brokers.start_all(&[0, 1]));
    assert_eq!(strays(&brokers, 0), ["moved", "later", "later"]);
    for topic in ["moved", "later"] {
        expect_success(&tool(&brokers, 0, &format!("strays adopt --topic {topic}")));
    }
    for (topic, partition) in partitions {
        produce(&client, topic, partition, 10..20).await;
    }
    let rejected = expect_failure(&tool(&brokers, 1, "strays adopt --topic later"));
    assert!(
        rejected.contains("the partition is available"),
        "{rejected}"
    );
    expect_failure(&tool(&brokers, 1, "strays delete --topic later"));

    drop(running);
    let _running = block_in_place(|| brokers.start_all(&[0, 1]));
    assert_eq!(strays(&brokers, 1), ["later", "later"]);
    expect_success(&tool(&brokers, 1, "strays delete --topic later --yes"));
    assert!(strays(&brokers, 0).is_empty() && strays(&brokers, 1).is_empty());
    for (topic, partition) in partitions {
        assert_contains_numbers(&client, topic, partition, 20).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_bootstrap_keeps_a_replica_that_has_lost_its_label() {
    let mut brokers = with_metadata_directories(1);
    brokers.add_settings(0, "millrace.deleted.topic.retention.ms=0\n");
    let [second, spare] = ["second", "spare"].map(|name| brokers.dirs[0].path().join(name));
    let running = block_in_place(|| brokers.start(0));
    let client = brokers.client_for(&[0]);
    create_topic(&client, "orders", &[&[0]], &[]).await;
    produce(&client, "orders", 0, 0..10).await;
    drop(running);
    let families = RocksColumnFamilies::open(second.join("families")).expect("open RocksDB");
    families
        .put(&[(keys::label(RaftGroupId(1)), None)])
        .expect("remove the label");
    families.flush().expect("flush");
    drop(families);

    // While the disk is away, a new cluster uses and deletes the same raft group.
    std::fs::rename(&second, &spare).expect("remove the disk");
    let meta = MetaProperties::read(&spare).expect("read meta.properties");
    meta.expect("formatted").write(&second).expect("format");
    brokers.lose_disk(0);
    brokers.format(0);
    let running = block_in_place(|| brokers.start(0));
    let client = brokers.client_for(&[0]);
    create_topic(&client, "other", &[&[0]], &[]).await;
    let deleted = client
        .delete_topics(&[TopicRef::Name("other".to_owned())])
        .await;
    deleted.expect("a response").remove(0).expect("deleted");
    drop(running);

    std::fs::remove_dir_all(&second).expect("remove the new disk");
    std::fs::rename(&spare, &second).expect("return the disk");
    let _running = block_in_place(|| brokers.start(0));
    assert_eq!(strays(&brokers, 0), [""]);
}
