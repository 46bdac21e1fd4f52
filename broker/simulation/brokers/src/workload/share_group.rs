//! A share group. It must get every record, and the brokers must confirm at most one acceptance of
//! each.

use super::{think, wait_until_consumed};
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::ledger::RecordId;
use crate::plan::MAIN_TOPIC;
use crate::run::World;
use millrace_client::Client;
use millrace_client::admin::{AlterConfig, ConfigResource};
use millrace_client::consumer::{
    AcknowledgeType, Isolation, ShareConfig, ShareConsumer, ShareRecord,
};
use std::cell::RefCell;
use std::collections::BTreeSet;

const GROUP: &str = "share";

#[derive(Default)]
struct Deliveries {
    received: RefCell<BTreeSet<RecordId>>,
    /// The records whose acceptance a broker has confirmed.
    accepted: RefCell<BTreeSet<RecordId>>,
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

        while let Ok(records) = member.poll().await
            && !rand::random_bool(0.01)
        {
            process(world, &mut member, &records, deliveries).await;
        }

        if rand::random() {
            member.close().await;
        }
        think(1_000).await;
    }
}

async fn process(
    world: &World,
    member: &mut ShareConsumer,
    records: &[ShareRecord],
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

    for id in accepted {
        let is_first = deliveries.accepted.borrow_mut().insert(id);
        check!(
            is_first,
            "{:?} was accepted twice",
            world.ledger().record(id)
        );
    }
}
