//! A share group. It must get every record, and must not get one again after a broker has confirmed
//! its acceptance.

use super::{think, wait_until_consumed};
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::ledger::RecordId;
use crate::os;
use crate::plan::MAIN_TOPIC;
use crate::run::World;
use millrace_client::Client;
use millrace_client::admin::{AlterConfig, ConfigResource};
use millrace_client::consumer::{
    AcknowledgeType, Isolation, ShareConfig, ShareConsumer, ShareRecord,
};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const GROUP: &str = "share";

#[derive(Default)]
struct Deliveries {
    received: RefCell<BTreeSet<RecordId>>,
    /// When a broker first confirmed the acceptance of each record.
    accepted_at: RefCell<BTreeMap<RecordId, Duration>>,
}

pub async fn configure(client: &Client) {
    let group = ConfigResource::group(GROUP);
    let reset = [AlterConfig::Set(
        "share.auto.offset.reset".into(),
        "earliest".into(),
    )];
    eventually(
        "the share group is configured",
        RECOVERY_LIMIT,
        async || client.alter_configs(&group, &reset, false).await,
    )
    .await;
}

pub async fn run(world: &World) {
    let deliveries = Deliveries::default();
    tokio::select! {
        () = run_members(world, &deliveries) => {}
        () = run_members(world, &deliveries) => {}
        () = wait_until_consumed(world, GROUP, &deliveries.received) => {}
    }
}

/// Runs one member after the other. Each leaves the group or vanishes with its locks.
async fn run_members(world: &World, deliveries: &Deliveries) {
    loop {
        let config = ShareConfig::new(GROUP, MAIN_TOPIC);
        let mut member = ShareConsumer::new(world.new_client(), config);

        // A poll may return the result of a fetch that the previous poll has started.
        let mut previous_poll_at = os::now();
        loop {
            let polled_at = os::now();
            match member.poll().await {
                Ok(records) if !rand::random_bool(0.01) => {
                    process(world, &mut member, &records, previous_poll_at, deliveries).await;
                }
                _ => break,
            }
            previous_poll_at = polled_at;
        }

        if rand::random() {
            member.close().await;
        }
        think(1_000).await;
    }
}

/// `fetched_after` is a time before the fetch of the records began.
async fn process(
    world: &World,
    member: &mut ShareConsumer,
    records: &[ShareRecord],
    fetched_after: Duration,
    deliveries: &Deliveries,
) {
    let observe = |shared: &ShareRecord| {
        world
            .ledger()
            .observe(&shared.record, Isolation::ReadUncommitted)
    };
    deliveries
        .received
        .borrow_mut()
        .extend(records.iter().map(observe));
    think(200).await;

    let mut accepted = Vec::new();
    let decide = |shared: &ShareRecord| {
        if shared.delivery_count == 1 && rand::random_bool(0.1) {
            return AcknowledgeType::Release;
        }
        accepted.push(observe(shared));
        AcknowledgeType::Accept
    };
    if member.acknowledge(records, decide).await.is_err() {
        return;
    }

    // As on Kafka, a late acknowledgement of a finished record succeeds, and a deposed leader may
    // deliver one. Only a leader that does both has lost the first acceptance.
    for id in accepted {
        let first_at = *deliveries
            .accepted_at
            .borrow_mut()
            .entry(id)
            .or_insert(os::now());
        check!(
            first_at >= fetched_after,
            "{:?} was delivered again after its acceptance at {first_at:?}",
            world.ledger().record(id)
        );
    }
}
