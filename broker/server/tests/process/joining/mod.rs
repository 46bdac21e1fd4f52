//! Cluster formation with `controller.quorum.bootstrap.servers`, where brokers know addresses but
//! no node IDs. They must form one cluster regardless of which brokers are listed and of any
//! invalid addresses in the list.

mod nodes;
mod second_bootstrap;
use crate::support::ports;
use crate::support::server;

use millrace_client::admin::{RaftVoter, VoterEndpoint};
use millrace_wire::ErrorCode;
use nodes::{Nodes, create_topic, voters, wait_until};
use std::time::Duration;

const OFFSETS: &str = "__consumer_offsets";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_form_cluster_from_bootstrap_addresses() {
    let mut nodes = Nodes::new(4);
    let dead = ports::free_port();
    let [first, second, third] = [0, 1, 2].map(|n| nodes.peer_ports[n]);
    // The list includes each broker's own address and one where nothing listens.
    let all = [dead, first, second, third];
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &all);
    }
    // Broker 3 has to discover the active controller through a broker that is not the controller.
    nodes.configure(3, "broker", &[third]);
    nodes.format(0, Some(&[0]));
    nodes.format(1, Some(&[]));
    nodes.format(2, Some(&[]));
    nodes.format(3, None);
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    wait_until("the quorum to have three voters", async || {
        voters(&client).await == [0, 1, 2]
    })
    .await;
    create_topic(&client, "wide", &[0, 1, 2, 3]).await;

    // None of the configured addresses works now, so the broker must use the addresses it has
    // learned.
    drop(running[3].take());
    let client_port = nodes.client_ports[0];
    nodes.configure(3, "broker", &[dead, client_port]);
    running[3] = Some(tokio::task::block_in_place(|| nodes.start(3)));
    let fourth = running[3].as_ref().expect("the broker is running");
    for expected in [
        "no broker found at an address in controller.quorum.bootstrap.servers",
        "check that the address is a listener in controller.listener.names and not a client \
         listener",
    ] {
        wait_until(expected, async || fourth.log().contains(expected)).await;
    }

    // The initial controller loses its disk and is formatted as before. It must join the existing
    // cluster instead of bootstrapping a new one.
    drop(running[0].take());
    nodes.replace_disk(0);
    nodes.format(0, Some(&[0]));
    running[0] = Some(tokio::task::block_in_place(|| nodes.start(0)));
    let first_client = nodes.client_for(0);
    let topics = first_client
        .describe_topics(&["wide".to_owned()], 10)
        .await
        .expect("broker 0 knows the topic");
    assert_eq!(topics[0].partitions[0].replicas, [0, 1, 2, 3]);
    wait_until("broker 0 to be a voter again", async || {
        voters(&client).await == [0, 1, 2]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_topic_gains_replicas_as_cluster_grows() {
    let mut nodes = Nodes::new(3);
    let first = nodes.peer_ports[0];
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &[first]);
        nodes.format(n, Some(if n == 0 { &[0] } else { &[] }));
    }
    let mut running = vec![tokio::task::block_in_place(|| nodes.start(0))];
    let client = nodes.client_for(0);
    let replicas = async || {
        let topics = [OFFSETS.to_owned()];
        let topics = client
            .describe_topics(&topics, 100)
            .await
            .unwrap_or_default();
        let mut counts: Vec<usize> = topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|partition| partition.replicas.len())
            .collect();
        counts.dedup();
        counts
    };
    wait_until("the offsets topic to be created", async || {
        client.find_coordinator("g").await.is_ok() && replicas().await == [1]
    })
    .await;
    running.extend([1, 2].map(|n| tokio::task::block_in_place(|| nodes.start(n))));
    wait_until("every partition to have three replicas", async || {
        replicas().await == [3]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn initial_controllers_bootstrap_together() {
    let mut nodes = Nodes::new(3);
    let peers = nodes.peer_ports.clone();
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &peers);
        nodes.format(n, Some(&[0, 1, 2]));
    }
    let running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    assert_eq!(
        voters(&client).await,
        [0, 1, 2],
        "all three are initial voters"
    );
    create_topic(&client, "wide", &[0, 1, 2]).await;
    drop(running);
}

/// With `MILLRACE_TEST_FULL=1`, also checks that a voter is replaced after it has been down for a
/// minute.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seven_brokers_have_five_voters_and_all_host_partitions() {
    let mut nodes = Nodes::new(7);
    let peers = nodes.peer_ports.clone();
    for n in 0..7 {
        nodes.configure(n, "broker,controller", &peers[..3]);
        nodes.format(n, Some(if n < 3 { &[0, 1, 2] } else { &[] }));
    }
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    wait_until("the quorum to have five voters", async || {
        voters(&client).await.len() == 5
    })
    .await;
    create_topic(&client, "low", &[0, 1, 2, 3, 4]).await;
    create_topic(&client, "high", &[6, 5, 4, 3, 2]).await;
    if std::env::var_os("MILLRACE_TEST_FULL").is_none() {
        return;
    }
    let quorum = client.describe_quorum().await.expect("describe quorum");
    let follower = quorum.voters.iter().find(|voter| voter.id != quorum.leader);
    let stopped = follower.expect("the quorum has a follower").id;
    drop(running[stopped as usize].take());
    wait_until("the stopped voter to be replaced", async || {
        let voters = voters(&client).await;
        voters.len() == 5 && !voters.contains(&stopped)
    })
    .await;
    let others: Vec<i32> = (0..7).filter(|n| *n != stopped).collect();
    create_topic(&client, "wide", &others).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manually_removed_voter_stays_removed_until_added() {
    let mut nodes = Nodes::new(3);
    let peers = nodes.peer_ports.clone();
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &peers);
        nodes.format(n, Some(&[0, 1, 2]));
    }
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    let quorum = client.describe_quorum().await.expect("describe quorum");
    for voter in &quorum.voters {
        let expected = nodes.directory_ids[voter.id as usize];
        assert_eq!(
            voter.directory, expected,
            "directory ID of broker {}",
            voter.id
        );
    }
    // Remove the leader, which is the hardest case.
    let leader = quorum.leader;
    let voter = |n: i32| RaftVoter {
        id: n,
        directory: nodes.directory_ids[n as usize],
    };
    let endpoint = |n: i32| VoterEndpoint {
        listener: "CONTROLLER".to_owned(),
        host: "127.0.0.1".to_owned(),
        port: nodes.peer_ports[n as usize],
    };
    let endpoints = [endpoint(leader)];
    let result = client.add_raft_voter(voter(leader), &endpoints);
    assert_eq!(error_code_of(result.await), Some(ErrorCode::DuplicateVoter));
    let result = client.add_raft_voter(voter(leader), &[]);
    assert_eq!(error_code_of(result.await), Some(ErrorCode::InvalidRequest));
    let wrong_directory = RaftVoter {
        directory: nodes.directory_ids[(leader as usize + 1) % 3],
        ..voter(leader)
    };
    let result = client.remove_raft_voter(wrong_directory);
    assert_eq!(error_code_of(result.await), Some(ErrorCode::VoterNotFound));

    let removed = client.remove_raft_voter(voter(leader)).await;
    removed.expect("remove voter");
    let others: Vec<i32> = (0..3).filter(|n| *n != leader).collect();
    wait_until("the voter to be removed", async || {
        voters(&client).await == others
    })
    .await;
    let at = leader as usize;
    drop(running[at].take());
    running[at] = Some(tokio::task::block_in_place(|| nodes.start(at)));
    // The controller reconciles the voters once per second.
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(voters(&client).await, others);
    create_topic(&client, "wide", &[0, 1, 2]).await;

    let added = client.add_raft_voter(voter(leader), &endpoints);
    added.await.expect("add voter");
    wait_until("all brokers to be voters", async || {
        voters(&client).await == [0, 1, 2]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_disk_is_rejected_and_fresh_disk_is_accepted() {
    let mut nodes = Nodes::new(3);
    let peers = nodes.peer_ports.clone();
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &peers);
        nodes.format(n, Some(&[0, 1, 2]));
    }
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    create_topic(&client, "before", &[0, 1, 2]).await;
    // Shut down cleanly so that the copy is consistent and its only defect is its age.
    let broker = running[2].take().expect("the broker is running");
    assert!(tokio::task::block_in_place(|| broker.terminate()).success());
    nodes.copy(2, "data", "copy");
    running[2] = Some(tokio::task::block_in_place(|| nodes.start(2)));
    create_topic(&client, "after", &[0, 1, 2]).await;
    drop(running[2].take());

    nodes.replace_disk(2);
    nodes.copy(2, "copy", "data");
    let stale = nodes.spawn(2);
    wait_until("the broker to log why it stops", async || {
        stale.log().contains("of broker 2 is an old copy")
    })
    .await;
    assert!(!stale.log().contains("\"message\":\"serving\""));

    // Following the advice in the error message fixes the problem.
    nodes.replace_disk(2);
    nodes.format(2, Some(&[0, 1, 2]));
    running[2] = Some(tokio::task::block_in_place(|| nodes.start(2)));
    wait_until("all brokers to be voters", async || {
        voters(&client).await == [0, 1, 2]
    })
    .await;
    // A restart with an up-to-date disk is still accepted.
    drop(running[2].take());
    running[2] = Some(tokio::task::block_in_place(|| nodes.start(2)));
}

fn error_code_of(result: Result<(), millrace_client::Error>) -> Option<ErrorCode> {
    match result {
        Err(millrace_client::Error::Kafka { code, .. }) => Some(code),
        other => panic!("{other:?}"),
    }
}
