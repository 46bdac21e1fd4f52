//! A standalone controller that knows no other address loses its disk and is formatted as before.

use super::nodes::{Nodes, create_topic, voters, wait_until};
use rustix::process::Signal;
use tokio::task::block_in_place;

const ADVICE: &str = "format with --no-initial-controllers";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_bootstrap_stops_and_the_first_cluster_continues() {
    let mut nodes = Nodes::new(3);
    let peers = nodes.peer_ports.clone();
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &peers[..1]);
        nodes.format(n, Some(if n == 0 { &[0] } else { &[] }));
    }
    let mut running = block_in_place(|| nodes.start_all());
    let client = nodes.client_for(1);
    wait_until("the quorum to have three voters", async || {
        voters(&client).await == [0, 1, 2]
    })
    .await;
    create_topic(&client, "before", &[1, 2, 0]).await;
    // Each survivor must have applied the promotions to elect a leader without broker 0.
    for n in [1, 2] {
        wait_for_topics(&nodes, n, &["before"]).await;
    }

    // The survivors are paused, because broker 0 would join them if they reached it in time.
    drop(running[0].take());
    for survivor in running.iter().flatten() {
        survivor.signal(Signal::STOP);
    }
    nodes.replace_disk(0);
    nodes.format(0, Some(&[0]));
    let mistaken = block_in_place(|| nodes.start(0));
    // This partition has the same raft group ID as the first cluster's partition.
    create_topic(&nodes.client_for(0), "mistaken", &[0]).await;
    for survivor in running.iter().flatten() {
        survivor.signal(Signal::CONT);
    }
    wait_until("broker 0 to stop", async || {
        mistaken.log().contains("stopped because of a failure")
    })
    .await;
    let log = mistaken.log();
    assert!(
        log.contains(ADVICE) && !log.contains("broker connected"),
        "{log}"
    );
    drop(mistaken);

    let restarted = nodes.spawn(0);
    wait_until("the restart to fail", async || {
        restarted.log().contains(ADVICE)
    })
    .await;
    assert!(!restarted.log().contains("\"message\":\"serving\""));
    drop(restarted);

    wait_until("the survivors to elect a controller", async || {
        client
            .describe_quorum()
            .await
            .is_ok_and(|quorum| quorum.leader > 0)
    })
    .await;
    create_topic(&client, "after", &[1, 2]).await;

    nodes.replace_disk(0);
    nodes.configure(0, "broker,controller", &peers);
    nodes.format(0, Some(&[]));
    let _joined = block_in_place(|| nodes.start(0));
    wait_for_topics(&nodes, 0, &["before", "after"]).await;
}

/// Waits until a client that bootstraps from broker `n` finds a leader for each topic.
async fn wait_for_topics(nodes: &Nodes, n: usize, names: &[&str]) {
    let client = nodes.client_for(n);
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    wait_until("the topics to have leaders", async || {
        let topics = client.describe_topics(&names, 10).await.unwrap_or_default();
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        partitions
            .filter(|partition| partition.leader.is_some())
            .count()
            == names.len()
    })
    .await;
}
