//! Rolling restarts guided by `/restart-impact`.

use super::metrics::get;
use super::{
    Acknowledged, BROKERS, Harness, PARTITIONS, TIMEOUT, TOPIC, create_topic, new_topic, produce,
    read_all,
};
use millrace_client::admin::NewTopic;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Asks the broker at `port` for the impact of restarting the given brokers.
async fn impact(port: u16, brokers: &str) -> Value {
    let response = get(port, &format!("/restart-impact?brokers={brokers}"))
        .await
        .expect("the port is open");
    let (head, body) = response
        .split_once("\r\n\r\n")
        .expect("response has headers and a body");
    assert!(head.starts_with("HTTP/1.1 200"), "{response}");
    serde_json::from_str(body).expect("body is JSON")
}

async fn wait_until_safe(port: u16, brokers: &str) -> Value {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let impact = impact(port, brokers).await;
        if impact["safe"] == true {
            return impact;
        }
        assert!(
            Instant::now() < deadline,
            "restarting {brokers} never became safe: {impact}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns the sorted, distinct topics of the entries that refer to `broker`.
fn topics(entries: &Value, broker: i32) -> Vec<&str> {
    let mut topics: Vec<&str> = entries
        .as_array()
        .expect("JSON array")
        .iter()
        .filter(|entry| entry["broker"] == broker)
        .filter_map(|entry| entry["topic"].as_str())
        .collect();
    topics.sort_unstable();
    topics.dedup();
    topics
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_replica_partition_stays_available_while_either_broker_is_stopped() {
    let mut harness = Harness::new(false);
    let ports = harness.enable_metrics();
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    let pairs = vec![vec![0, 1], vec![1, 0], vec![0, 1]];
    let min_isr_1 = ("min.insync.replicas".to_owned(), Some("1".to_owned()));
    let pairs = NewTopic {
        configs: vec![min_isr_1],
        ..new_topic(TOPIC, pairs)
    };
    create_topic(&client, pairs).await;
    let mut sent = 0;
    for n in [1, 0] {
        wait_until_safe(ports[2], &n.to_string()).await;
        let broker = brokers[n].take().expect("the broker is running");
        let status = tokio::task::block_in_place(|| broker.terminate());
        assert!(status.success(), "broker {n} shuts down cleanly: {status}");
        let stop = Arc::new(AtomicBool::new(false));
        let producing = produce(client.clone(), Acknowledged::default(), stop.clone());
        let producing = tokio::spawn(producing);
        tokio::time::sleep(Duration::from_secs(2)).await;
        stop.store(true, Ordering::Relaxed);
        sent += producing.await.expect("each record is acknowledged");
        brokers[n] = Some(tokio::task::block_in_place(|| harness.start(n)));
    }
    read_all(&client, sent).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_restart_causes_no_outage() {
    let mut harness = Harness::new(false);
    let ports = harness.enable_metrics();
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    let everywhere = vec![vec![0, 1, 2], vec![1, 2, 0], vec![2, 0, 1]];
    let new_topics = [
        new_topic(TOPIC, everywhere),
        new_topic("pair", vec![vec![0, 1]]),
        new_topic("single", vec![vec![2]]),
    ];
    for created in client
        .create_topics(&new_topics, false)
        .await
        .expect("CreateTopics response")
    {
        created.expect("create topic");
    }

    // Restarting one broker is safe, even though partitions without a spare replica become
    // unavailable.
    let single = wait_until_safe(ports[0], "0").await;
    assert_eq!(
        (&single["restartable"], &single["down"]),
        (&json!([0]), &json!([]))
    );
    // "pair" is unavailable for acks=all, because it needs both of its replicas.
    assert_eq!(topics(&single["unavailable"], 0), ["pair"]);
    let both = impact(ports[2], "0,2").await;
    assert_eq!(
        (&both["safe"], &both["restartable"]),
        (&json!(false), &json!([0]))
    );
    assert_eq!(topics(&both["blockedBy"], 2), ["__cluster_metadata", TOPIC]);
    assert_eq!(both["blockedByCount"], PARTITIONS + 1);
    assert_eq!(topics(&both["unavailable"], 2), ["single"]);

    // The report accounts for a dead broker immediately, without waiting for failure detection.
    drop(brokers[1].take());
    let with_one_down = impact(ports[0], "2").await;
    assert_eq!(
        (&with_one_down["safe"], &with_one_down["down"]),
        (&json!(false), &json!([1]))
    );
    brokers[1] = Some(tokio::task::block_in_place(|| harness.start(1)));

    let acknowledged = Acknowledged::default();
    let stop = Arc::new(AtomicBool::new(false));
    let producing = tokio::spawn(produce(client.clone(), acknowledged, stop.clone()));
    let controller = wait_until_safe(ports[0], "2").await["metadataLeader"].as_u64();
    let last = controller.expect("there is an active controller") as usize;
    for n in (1..=BROKERS).map(|step| (last + step) % BROKERS) {
        wait_until_safe(ports[(n + 1) % BROKERS], &n.to_string()).await;
        let broker = brokers[n].take().expect("the broker is running");
        let status = tokio::task::block_in_place(|| broker.terminate());
        assert!(status.success(), "broker {n} shuts down cleanly: {status}");
        let log = std::fs::read_to_string(harness.dirs[n].path().join("server.log"))
            .expect("read log file");
        assert!(!log.contains("controlled shutdown timed out"), "{log}");
        brokers[n] = Some(tokio::task::block_in_place(|| harness.start(n)));
    }
    stop.store(true, Ordering::Relaxed);
    let sent = producing.await.expect("each record is acknowledged");
    let found = read_all(&client, sent).await;
    assert_eq!(found.iter().map(Vec::len).sum::<usize>() as u64, sent);
}
