//! Brokers that restart when `/restart-impact` says that they may.

use super::watched::get;
use super::{
    Acknowledged, BROKERS, PARTITIONS, PATIENCE, Rig, TOPIC, make, produce, read_all, topic,
};
use millrace_client::admin::NewTopic;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// What a broker says of the restart of some.
async fn impact(port: u16, brokers: &str) -> Value {
    let answer = get(port, &format!("/restart-impact?brokers={brokers}")).await;
    let answer = answer.expect("the port is open");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head, and a body");
    assert!(head.starts_with("HTTP/1.1 200"), "{answer}");
    serde_json::from_str(body).expect("JSON")
}

async fn until_safe(port: u16, brokers: &str) -> Value {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let impact = impact(port, brokers).await;
        if impact["safe"] == true {
            return impact;
        }
        assert!(Instant::now() < deadline, "{brokers} never may: {impact}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The topics of a list, each once, as far as they concern this broker.
fn topics(named: &Value, broker: i32) -> Vec<&str> {
    let named = named.as_array().expect("a list").iter();
    let of_broker = named.filter(|one| one["broker"] == broker);
    let mut topics: Vec<&str> = of_broker.filter_map(|one| one["topic"].as_str()).collect();
    topics.sort_unstable();
    topics.dedup();
    topics
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_replicas_go_on_while_either_of_their_brokers_is_stopped() {
    let mut rig = Rig::new(false);
    let ports = rig.watch();
    let mut brokers = tokio::task::block_in_place(|| rig.start_all());
    let client = rig.client();
    let pairs = vec![vec![0, 1], vec![1, 0], vec![0, 1]];
    let one_suffices = ("min.insync.replicas".to_owned(), Some("1".to_owned()));
    let pairs = NewTopic {
        configs: vec![one_suffices],
        ..topic(TOPIC, pairs)
    };
    make(&client, pairs).await;
    let mut sent = 0;
    for n in [1, 0] {
        until_safe(ports[2], &n.to_string()).await;
        let broker = brokers[n].take().expect("it runs");
        let status = tokio::task::block_in_place(|| broker.terminate());
        assert!(status.success(), "broker {n} ends in order: {status}");
        let stop = Arc::new(AtomicBool::new(false));
        let producing = produce(client.clone(), Acknowledged::default(), stop.clone());
        let producing = tokio::spawn(producing);
        tokio::time::sleep(Duration::from_secs(2)).await;
        stop.store(true, Ordering::Relaxed);
        sent += producing.await.expect("each record is acknowledged");
        brokers[n] = Some(tokio::task::block_in_place(|| rig.start(n)));
    }
    read_all(&client, sent).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_restart_one_after_the_other_without_an_outage() {
    let mut rig = Rig::new(false);
    let ports = rig.watch();
    let mut brokers = tokio::task::block_in_place(|| rig.start_all());
    let client = rig.client();
    let everywhere = vec![vec![0, 1, 2], vec![1, 2, 0], vec![2, 0, 1]];
    let topics_made = [
        topic(TOPIC, everywhere),
        topic("pair", vec![vec![0, 1]]),
        topic("single", vec![vec![2]]),
    ];
    for made in client
        .create_topics(&topics_made, false)
        .await
        .expect("an answer")
    {
        made.expect("a topic");
    }

    // One at a time, whatever has no replica to spare.
    let one = until_safe(ports[0], "0").await;
    assert_eq!((&one["together"], &one["down"]), (&json!([0]), &json!([])));
    // With acks=all, since it is to be on two of its two.
    assert_eq!(topics(&one["unavailable"], 0), ["pair"]);
    let two = impact(ports[2], "0,2").await;
    assert_eq!(
        (&two["safe"], &two["together"]),
        (&json!(false), &json!([0]))
    );
    assert_eq!(topics(&two["blockedBy"], 2), ["__cluster_metadata", TOPIC]);
    assert_eq!(two["blockedByCount"], PARTITIONS + 1);
    assert_eq!(topics(&two["unavailable"], 2), ["single"]);

    // Nobody has to notice first that one is gone.
    drop(brokers[1].take());
    let without = impact(ports[0], "2").await;
    assert_eq!(
        (&without["safe"], &without["down"]),
        (&json!(false), &json!([1]))
    );
    brokers[1] = Some(tokio::task::block_in_place(|| rig.start(1)));

    let acknowledged = Acknowledged::default();
    let stop = Arc::new(AtomicBool::new(false));
    let producing = tokio::spawn(produce(client.clone(), acknowledged, stop.clone()));
    let last = until_safe(ports[0], "2").await["metadataLeader"].as_u64();
    let last = last.expect("somebody leads the metadata") as usize;
    for n in (1..=BROKERS).map(|step| (last + step) % BROKERS) {
        until_safe(ports[(n + 1) % BROKERS], &n.to_string()).await;
        let broker = brokers[n].take().expect("it runs");
        let status = tokio::task::block_in_place(|| broker.terminate());
        assert!(status.success(), "broker {n} ends in order: {status}");
        let log = std::fs::read_to_string(rig.dirs[n].path().join("server.log"));
        let log = log.expect("it has a log");
        assert!(!log.contains("ends while it still leads"), "{log}");
        brokers[n] = Some(tokio::task::block_in_place(|| rig.start(n)));
    }
    stop.store(true, Ordering::Relaxed);
    let sent = producing.await.expect("each record is acknowledged");
    let found = read_all(&client, sent).await;
    assert_eq!(found.iter().map(Vec::len).sum::<usize>() as u64, sent);
}
