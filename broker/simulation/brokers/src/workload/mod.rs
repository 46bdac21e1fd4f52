//! The clients. Each kind works until it is told to finish, and then checks that it has reached its
//! goal. An error is never a failure while faults are injected: only a wrong answer is.

mod administrator;
mod classic_group;
mod consumer_group;
pub mod offsets;
pub mod pipeline;
mod producers;
mod share_group;
mod transactions;
mod undeletions;

use crate::clients::{RECOVERY_LIMIT, eventually, random_duration};
use crate::ledger::RecordId;
use crate::plan::{COMPACTED_TOPIC, MAIN_TOPIC, TIERED_TOPIC, TopicPlan};
use crate::run::World;
use millrace_client::Error;
use millrace_client::admin::NewTopic;
use millrace_wire::ErrorCode;
use std::cell::RefCell;
use std::collections::BTreeSet;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// Idempotent producers, and consumers that read right behind them.
    Producers,
    Transactions,
    OffsetCommits,
    ClassicGroup,
    /// A group with the protocol of KIP-848.
    ConsumerGroup,
    ShareGroup,
    Administrator,
    Undeletions,
}

impl ClientKind {
    pub const ALL: [ClientKind; 8] = [
        ClientKind::Producers,
        ClientKind::Transactions,
        ClientKind::OffsetCommits,
        ClientKind::ClassicGroup,
        ClientKind::ConsumerGroup,
        ClientKind::ShareGroup,
        ClientKind::Administrator,
        ClientKind::Undeletions,
    ];
}

pub struct RunningClients {
    writers: JoinSet<()>,
    readers: JoinSet<()>,
}

pub fn start(world: &'static World) -> RunningClients {
    let mut writers = JoinSet::new();
    let mut readers = JoinSet::new();
    for kind in &world.plan.clients {
        match kind {
            ClientKind::Producers => writers.spawn_local(producers::run(world)),
            ClientKind::Transactions => writers.spawn_local(transactions::run(world)),
            ClientKind::OffsetCommits => writers.spawn_local(offsets::run(world)),
            ClientKind::Administrator => writers.spawn_local(administrator::run(world)),
            ClientKind::Undeletions => writers.spawn_local(undeletions::run(world)),
            ClientKind::ClassicGroup => readers.spawn_local(classic_group::run(world)),
            ClientKind::ConsumerGroup => readers.spawn_local(consumer_group::run(world)),
            ClientKind::ShareGroup => readers.spawn_local(share_group::run(world)),
        };
    }
    if world.plan.restore_window.is_some() {
        writers.spawn_local(pipeline::run(world));
    }
    RunningClients { writers, readers }
}

impl RunningClients {
    pub async fn finish(self, world: &World) {
        // A client that waits for a specific goal reports that first.
        let limit = 2 * RECOVERY_LIMIT;

        world.writes_ended.cancel();
        let writers = timeout(limit, self.writers.join_all()).await;
        check!(writers.is_ok(), "the writing clients do not finish");

        world.writes_finished.cancel();
        let readers = timeout(limit, self.readers.join_all()).await;
        check!(readers.is_ok(), "the reading clients do not finish");
    }
}

pub async fn create_topics(world: &World) {
    let client = world.new_client();
    let mut topics = Vec::from_iter(world.plan.topics.iter().map(new_topic));
    if world.plan.restore_window.is_some() {
        topics.extend(pipeline::topics());
    }

    eventually("the topics are created", RECOVERY_LIMIT, async || {
        for result in client.create_topics(&topics, false).await? {
            match result {
                Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error)?,
                _ => {}
            }
        }
        Ok::<(), Error>(())
    })
    .await;

    share_group::configure(&client).await;
    transactions::choose_protocol(&client).await;
}

fn new_topic(topic: &TopicPlan) -> NewTopic {
    let settings: &[(&str, &str)] = match topic.name {
        COMPACTED_TOPIC => &[
            ("cleanup.policy", "compact"),
            ("segment.ms", "1000"),
            ("min.cleanable.dirty.ratio", "0.1"),
            ("delete.retention.ms", "1000"),
        ],
        TIERED_TOPIC => &[
            ("remote.storage.enable", "true"),
            ("segment.ms", "1000"),
            ("local.retention.ms", "1000"),
        ],
        _ => &[],
    };

    let to_config = |(name, value): &(&str, &str)| (name.to_string(), Some(value.to_string()));
    NewTopic {
        name: topic.name.to_owned(),
        partitions: Some(topic.partition_count),
        replication_factor: Some(topic.replication_factor),
        assignment: Vec::new(),
        configs: settings.iter().map(to_config).collect(),
    }
}

/// Sleeps between two operations of a client. Now and then that is long enough for its partitions
/// to quiesce.
async fn think(max_ms: u64) {
    let max_ms = if rand::random_bool(0.03) {
        3_000
    } else {
        max_ms
    };
    sleep(random_duration(max_ms)).await;
}

/// Waits until the writes have finished, and a group has got every record of the main topic.
async fn wait_until_consumed(world: &World, group: &str, consumed: &RefCell<BTreeSet<RecordId>>) {
    world.writes_finished.cancelled().await;
    let partitions = world.plan.partitions_of(MAIN_TOPIC);
    let expected = world.ledger().retained_records(&partitions);

    let goal = format!("the group {group} has got every record");
    eventually(&goal, RECOVERY_LIMIT, async || {
        match expected.iter().find(|id| !consumed.borrow().contains(id)) {
            Some(id) => Err(format!("it lacks {:?}", world.ledger().record(*id))),
            None => Ok(()),
        }
    })
    .await;
}
