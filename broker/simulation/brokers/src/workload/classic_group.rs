//! A classic consumer group whose members come and go. It must get every record at least once.

use super::{think, wait_until_consumed};
use crate::clients::random_duration;
use crate::ledger::RecordId;
use crate::os;
use crate::plan::MAIN_TOPIC;
use crate::run::World;
use millrace_client::consumer::{
    ConsumerConfig, GroupConfig, GroupConsumer, Isolation, OffsetReset, TopicSubscription,
};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

const GROUP: &str = "classic";
const MAX_MEMBER_LIFETIME_MS: u64 = 30_000;

pub async fn run(world: &World) {
    let consumed = RefCell::default();
    tokio::select! {
        () = run_members(world, &consumed) => {}
        () = run_members(world, &consumed) => {}
        () = wait_until_consumed(world, GROUP, &consumed) => {}
    }
}

/// Runs one member after the other. Each leaves the group or vanishes.
async fn run_members(world: &World, consumed: &RefCell<BTreeSet<RecordId>>) {
    loop {
        let mut member = new_member(world);
        let end = os::now() + random_duration(MAX_MEMBER_LIFETIME_MS);

        while os::now() < end
            && let Ok(records) = member.poll(Duration::from_secs(1)).await
        {
            for record in records {
                let id = world.ledger().observe(&record, Isolation::ReadUncommitted);
                consumed.borrow_mut().insert(id);
            }
        }

        if rand::random() {
            let _ = member.close().await;
        }
        think(1_000).await;
    }
}

fn new_member(world: &World) -> GroupConsumer {
    let consumer = ConsumerConfig {
        reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    };
    let group = GroupConfig {
        session_timeout: Duration::from_secs(6),
        heartbeat_interval: Duration::from_secs(1),
        max_poll_interval: Duration::from_secs(15),
        auto_commit: Some(Duration::from_secs(1)),
        ..GroupConfig::new(GROUP)
    };

    let client = world.new_client();
    let subscription = TopicSubscription::Named(vec![MAIN_TOPIC.to_owned()]);
    GroupConsumer::new(client, consumer, group, subscription)
}
