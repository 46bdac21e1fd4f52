//! Unclean elections in a cluster of five, whose metadata quorum survives the loss of two brokers.

use crate::support::multi_broker::{
    Brokers, TIMEOUT, assert_contains_numbers, create_topic, produce, wait_in_sync,
};
use crate::support::server::ServerProcess;
use millrace_client::admin::ElectionType;
use millrace_client::{Client, Error, TopicPartition};
use millrace_wire::ErrorCode;
use rustix::process::Signal;
use std::time::{Duration, Instant};

const TOPIC: &str = "orders";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

struct Cluster {
    brokers: Brokers,
    running: Vec<Option<ServerProcess>>,
}

impl Cluster {
    /// Starts the brokers, and replicates records 0 to 9 to brokers 0, 1 and 2.
    async fn start(brokers: Brokers) -> Cluster {
        let running = brokers.start_all(&[0, 1, 2, 3, 4]);
        let cluster = Cluster { brokers, running };
        create_topic(&cluster.client(), TOPIC, &[&[0, 1, 2]], &[]).await;
        wait_in_sync(&cluster.client(), TOPIC, 3).await;
        produce(&cluster.client(), TOPIC, 0, 0..10).await;
        cluster
    }

    /// Returns a new client of a broker that is never stopped.
    fn client(&self) -> Client {
        self.brokers.client_for(&[4])
    }

    fn kill(&mut self, nodes: &[usize]) {
        nodes.iter().for_each(|n| self.running[*n] = None);
    }

    fn restart(&mut self, nodes: &[usize]) {
        self.kill(nodes);
        let mut started = self.brokers.start_all(nodes);
        nodes
            .iter()
            .for_each(|n| self.running[*n] = started[*n].take());
    }

    fn signal(&self, nodes: &[usize], signal: Signal) {
        let servers = nodes.iter().filter_map(|n| self.running[*n].as_ref());
        servers.for_each(|server| server.signal(signal));
    }

    fn logs(&self) -> String {
        self.running
            .iter()
            .flatten()
            .map(ServerProcess::log)
            .collect()
    }

    /// Requests an unclean election, and retries until its result has the `expected` code.
    async fn elect(&self, expected: Option<ErrorCode>) -> Result<(), Error> {
        let deadline = Instant::now() + TIMEOUT;
        let partitions = [TopicPartition::new(TOPIC, 0)];
        loop {
            let results = self
                .client()
                .elect_leaders(ElectionType::Unclean, Some(&partitions))
                .await;
            let result =
                results.and_then(|mut results| results.remove(&partitions[0]).expect("a result"));
            if result.as_ref().map_or_else(
                |error| expected.is_some() && error.code() == expected,
                |()| expected.is_none(),
            ) {
                return result;
            }
            assert!(
                Instant::now() < deadline,
                "expected {expected:?}, got {result:?}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until `leader`, or any broker, leads with `in_sync` replicas. Returns the epoch.
    async fn wait_for_leader(&self, leader: Option<i32>, in_sync: usize) -> i32 {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let topics = self
                .client()
                .describe_topics(&[TOPIC.to_owned()], 100)
                .await;
            let found = topics
                .ok()
                .and_then(|mut topics| topics.pop()?.partitions.pop());
            if let Some(found) = &found
                && found.in_sync.len() == in_sync
                && found.leader.is_some()
                && leader.is_none_or(|leader| found.leader == Some(leader))
            {
                return found.leader_epoch;
            }
            assert!(
                Instant::now() < deadline,
                "waiting for leader {leader:?} with {in_sync} in sync: {found:?}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Makes sure that broker 0 has records 0 to 19, and that only brokers 1 and 2 have the
    /// acknowledged records 1000 to 1049. Leaves broker 0 down.
    async fn diverge(&mut self) {
        self.kill(&[2]);
        produce(&self.client(), TOPIC, 0, 10..20).await;
        self.restart(&[2]);
        self.kill(&[0]);
        produce(&self.client(), TOPIC, 0, 1000..1050).await;
    }

    /// Reassigns the partition, and waits until `replicas` are its only voters.
    async fn reassign(&self, replicas: &[i32]) {
        let client = self.client();
        let deadline = Instant::now() + TIMEOUT;
        let target = [(TopicPartition::new(TOPIC, 0), Some(replicas.to_vec()))].into();
        let results = client.alter_reassignments(&target, true).await;
        let mut results = results.expect("a response").into_values();
        results
            .try_for_each(|result| result)
            .expect("the reassignment starts");
        while !client
            .list_reassignments()
            .await
            .is_ok_and(|pending| pending.is_empty())
        {
            assert!(
                Instant::now() < deadline,
                "never moved to {replicas:?}: {}",
                self.logs()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks that brokers 1 and 2 were refilled with records `0..count`, by letting them serve
    /// without broker 0.
    async fn assert_refilled(&mut self, count: u64) {
        self.reassign(&[1, 2]).await;
        self.kill(&[0]);
        produce(&self.client(), TOPIC, 0, count..count + 5).await;
        assert_contains_numbers(&self.client(), TOPIC, 0, count + 5).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_replicas_that_return_together_with_their_volumes_are_refilled() {
    let brokers = Brokers::new(5);
    let mut cluster = Cluster::start(brokers).await;
    cluster
        .elect(Some(ErrorCode::ElectionNotNeeded))
        .await
        .expect_err("a majority runs");
    cluster.diverge().await;
    let old_epoch = cluster.wait_for_leader(None, 2).await;
    cluster.kill(&[1, 2]);
    cluster.restart(&[0]);

    cluster.elect(None).await.expect("broker 0 is elected");
    assert!(
        cluster.logs().contains("\"log_end_offset\":20"),
        "{}",
        cluster.logs()
    );
    let epoch = cluster.wait_for_leader(Some(0), 1).await;
    assert!(epoch > old_epoch + 1_000, "{old_epoch} to {epoch}");
    produce(&cluster.client(), TOPIC, 0, 20..30).await;

    // The survivor's disk still has the old membership.
    cluster.restart(&[0]);
    produce(&cluster.client(), TOPIC, 0, 30..40).await;

    // The old replicas are a majority of the old group, and the survivor is not there to stop them.
    cluster.kill(&[0]);
    cluster.restart(&[1, 2]);
    cluster
        .elect(Some(ErrorCode::EligibleLeadersNotAvailable))
        .await
        .expect_err("they are empty");
    cluster.restart(&[0]);
    cluster.reassign(&[0, 1, 2, 3]).await;
    // Restart once more, with the new group's membership changes in the log.
    cluster.restart(&[0]);
    cluster.assert_refilled(40).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_replicas_that_never_restarted_are_refilled() {
    let mut cluster = Cluster::start(Brokers::new(5)).await;
    cluster.diverge().await;
    cluster.signal(&[1, 2], Signal::STOP);
    cluster.restart(&[0]);
    cluster.elect(None).await.expect("broker 0 is elected");
    produce(&cluster.client(), TOPIC, 0, 20..30).await;
    // One of them still believes that it is the leader.
    cluster.signal(&[1, 2], Signal::CONT);
    cluster.assert_refilled(30).await;
}
