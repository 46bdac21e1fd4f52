//! Brokers that know addresses and no ids (`controller.quorum.bootstrap.servers`): whichever of them are named, and whatever else is, they
//! make one cluster.

mod nodes;
use crate::support::ports;
use crate::support::server;

use millrace_client::admin::{RaftVoter, VoterEndpoint};
use millrace_wire::ErrorCode;
use nodes::{Nodes, create, until, voters};
use std::time::Duration;

const OFFSETS: &str = "__consumer_offsets";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_that_know_addresses_only_make_one_cluster() {
    let mut nodes = Nodes::new(4);
    let dead = ports::free_port();
    let [first, second, third] = [0, 1, 2].map(|n| nodes.peers[n]);
    // Its own address among them, and one where nobody is.
    let all = [dead, first, second, third];
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &all);
    }
    // Who leads the metadata it must hear of from somebody who does not.
    nodes.configure(3, "broker", &[third]);
    nodes.format(0, Some(&[0]));
    nodes.format(1, Some(&[]));
    nodes.format(2, Some(&[]));
    nodes.format(3, None);
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    until("three of them vote", async || {
        voters(&client).await == [0, 1, 2]
    })
    .await;
    create(&client, "wide", &[0, 1, 2, 3]).await;

    // No address of the settings is good any more: what it has learned of the others is.
    drop(running[3].take());
    let for_clients = nodes.clients[0];
    nodes.configure(3, "broker", &[dead, for_clients]);
    running[3] = Some(tokio::task::block_in_place(|| nodes.start(3)));
    let fourth = running[3].as_ref().expect("it runs");
    for expected in [
        "no broker is found at an address of controller.quorum.bootstrap.servers",
        "is that a listener of controller.listener.names, and not one for clients?",
    ] {
        until(expected, async || fourth.log().contains(expected)).await;
    }

    // The first of all lost its disk, and is formatted as it was at the beginning: there is a cluster already.
    drop(running[0].take());
    nodes.clear(0);
    nodes.format(0, Some(&[0]));
    running[0] = Some(tokio::task::block_in_place(|| nodes.start(0)));
    let alone = nodes.client_of(0);
    let topics = alone.describe_topics(&["wide".to_owned()], 10).await;
    let topics = topics.expect("it knows of the topic");
    assert_eq!(topics[0].partitions[0].replicas, [0, 1, 2, 3]);
    until("it votes again", async || {
        voters(&client).await == [0, 1, 2]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn committed_offsets_get_the_replicas_that_a_small_cluster_had_no_brokers_for() {
    let mut nodes = Nodes::new(3);
    let first = nodes.peers[0];
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &[first]);
        nodes.format(n, Some(if n == 0 { &[0] } else { &[] }));
    }
    let mut running = vec![tokio::task::block_in_place(|| nodes.start(0))];
    let client = nodes.client_of(0);
    let replicas = async || {
        let topics = [OFFSETS.to_owned()];
        let topics = client.describe_topics(&topics, 100).await;
        let topics = topics.unwrap_or_default();
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let mut counts: Vec<usize> = partitions.map(|one| one.replicas.len()).collect();
        counts.dedup();
        counts
    };
    until("a group is asked for", async || {
        client.find_coordinator("g").await.is_ok() && replicas().await == [1]
    })
    .await;
    running.extend([1, 2].map(|n| tokio::task::block_in_place(|| nodes.start(n))));
    until("all of it has three replicas", async || {
        replicas().await == [3]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_that_are_named_when_they_are_formatted_begin_together() {
    let mut nodes = Nodes::new(3);
    let peers = nodes.peers.clone();
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &peers);
        nodes.format(n, Some(&[0, 1, 2]));
    }
    let running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    assert_eq!(voters(&client).await, [0, 1, 2], "from the beginning");
    create(&client, "wide", &[0, 1, 2]).await;
    drop(running);
}

/// With `MILLRACE_TEST_FULL=1` also who votes when one of the five is away for a minute.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_seven_brokers_five_vote_and_all_hold_partitions() {
    let mut nodes = Nodes::new(7);
    let peers = nodes.peers.clone();
    for n in 0..7 {
        nodes.configure(n, "broker,controller", &peers[..3]);
        nodes.format(n, Some(if n < 3 { &[0, 1, 2] } else { &[] }));
    }
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    until("five vote", async || voters(&client).await.len() == 5).await;
    create(&client, "low", &[0, 1, 2, 3, 4]).await;
    create(&client, "high", &[6, 5, 4, 3, 2]).await;
    if std::env::var_os("MILLRACE_TEST_FULL").is_none() {
        return;
    }
    let quorum = client.describe_quorum().await.expect("an answer");
    let follower = quorum.voters.iter().find(|one| one.id != quorum.leader);
    let away = follower.expect("five vote").id;
    drop(running[away as usize].take());
    until("another votes in its place", async || {
        let voters = voters(&client).await;
        voters.len() == 5 && !voters.contains(&away)
    })
    .await;
    let others: Vec<i32> = (0..7).filter(|n| *n != away).collect();
    create(&client, "wide", &others).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_was_removed_by_hand_stays_removed_until_it_is_added() {
    let mut nodes = Nodes::new(3);
    let peers = nodes.peers.clone();
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &peers);
        nodes.format(n, Some(&[0, 1, 2]));
    }
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    let quorum = client.describe_quorum().await.expect("an answer");
    for voter in &quorum.voters {
        let expected = nodes.directories[voter.id as usize];
        assert_eq!(voter.directory, expected, "of broker {}", voter.id);
    }
    // Who leads is the hardest to remove.
    let leader = quorum.leader;
    let voter = |n: i32| RaftVoter {
        id: n,
        directory: nodes.directories[n as usize],
    };
    let endpoint = |n: i32| VoterEndpoint {
        listener: "CONTROLLER".to_owned(),
        host: "127.0.0.1".to_owned(),
        port: nodes.peers[n as usize],
    };
    let endpoints = [endpoint(leader)];
    let refused = client.add_raft_voter(voter(leader), &endpoints);
    assert_eq!(code(refused.await), Some(ErrorCode::DuplicateVoter));
    let refused = client.add_raft_voter(voter(leader), &[]);
    assert_eq!(code(refused.await), Some(ErrorCode::InvalidRequest));
    let of_another = RaftVoter {
        directory: nodes.directories[(leader as usize + 1) % 3],
        ..voter(leader)
    };
    let refused = client.remove_raft_voter(of_another);
    assert_eq!(code(refused.await), Some(ErrorCode::VoterNotFound));

    let removed = client.remove_raft_voter(voter(leader)).await;
    removed.expect("it is removed");
    let others: Vec<i32> = (0..3).filter(|n| *n != leader).collect();
    until("it does not vote", async || voters(&client).await == others).await;
    let at = leader as usize;
    drop(running[at].take());
    running[at] = Some(tokio::task::block_in_place(|| nodes.start(at)));
    // Who votes is looked at each second.
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(voters(&client).await, others);
    create(&client, "wide", &[0, 1, 2]).await;

    let added = client.add_raft_voter(voter(leader), &endpoints);
    added.await.expect("it is added");
    until("all vote", async || voters(&client).await == [0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_copy_of_a_disk_is_refused_with_the_reason_and_a_new_disk_is_not() {
    let mut nodes = Nodes::new(3);
    let peers = nodes.peers.clone();
    for n in 0..3 {
        nodes.configure(n, "broker,controller", &peers);
        nodes.format(n, Some(&[0, 1, 2]));
    }
    let mut running = tokio::task::block_in_place(|| nodes.start_all());
    let client = nodes.client();
    create(&client, "before", &[0, 1, 2]).await;
    // In order, so that the copy is whole: nothing but its age is wrong with it.
    let ended = running[2].take().expect("it runs");
    assert!(tokio::task::block_in_place(|| ended.terminate()).success());
    nodes.copy(2, "data", "copy");
    running[2] = Some(tokio::task::block_in_place(|| nodes.start(2)));
    create(&client, "after", &[0, 1, 2]).await;
    // What a leader had nobody else can write down in time.
    while client
        .describe_quorum()
        .await
        .is_ok_and(|quorum| quorum.leader == 2)
    {
        let ended = running[2].take().expect("it runs");
        assert!(tokio::task::block_in_place(|| ended.terminate()).success());
        running[2] = Some(tokio::task::block_in_place(|| nodes.start(2)));
    }
    // A leader that was just elected does not know yet what the others have.
    until("the leader knows what it has", async || {
        let quorum = client.describe_quorum().await.unwrap_or_default();
        let mut voters = quorum.voters.iter();
        voters.any(|voter| voter.id == 2 && voter.log_end_offset >= quorum.high_watermark)
    })
    .await;
    drop(running[2].take());
    // Who leads writes down within a second what it had.
    tokio::time::sleep(Duration::from_secs(5)).await;

    nodes.clear(2);
    nodes.copy(2, "copy", "data");
    let old = nodes.spawn(2);
    until("it says why it stops", async || {
        old.log()
            .contains("has failed: its directories are an old copy")
    })
    .await;
    assert!(!old.log().contains("\"message\":\"serving\""));

    // What it is told to do helps.
    nodes.clear(2);
    nodes.format(2, Some(&[0, 1, 2]));
    running[2] = Some(tokio::task::block_in_place(|| nodes.start(2)));
    until("all vote", async || voters(&client).await == [0, 1, 2]).await;
    // And a disk that is as it was is nothing new.
    drop(running[2].take());
    running[2] = Some(tokio::task::block_in_place(|| nodes.start(2)));
}

fn code(refused: Result<(), millrace_client::Error>) -> Option<ErrorCode> {
    match refused {
        Err(millrace_client::Error::Kafka { code, .. }) => Some(code),
        other => panic!("{other:?}"),
    }
}
