//! Polls the Metadata of every broker. A leader epoch has one leader, and no broker process reports
//! an epoch that is lower than one that it has reported before (KIP-320).

use super::reported_partitions;
use crate::clients::{connect, metadata, random_duration};
use crate::plan::BrokerId;
use crate::run::World;
use millrace_client::{Error, TopicPartition};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::task::spawn_local;
use tokio::time::sleep;

const MAX_POLL_INTERVAL_MS: u64 = 500;

type LeadersByEpoch = RefCell<BTreeMap<(TopicPartition, i32), BrokerId>>;

pub fn watch_all_brokers(world: &World) {
    let leaders = Rc::new(LeadersByEpoch::default());
    for broker in world.plan.brokers() {
        let leaders = leaders.clone();
        spawn_local(async move {
            loop {
                let _ = watch_process(broker, &leaders).await;
                sleep(random_duration(MAX_POLL_INTERVAL_MS)).await;
            }
        });
    }
}

/// Polls on one connection until it fails, so that all responses come from the same process.
async fn watch_process(broker: BrokerId, leaders: &LeadersByEpoch) -> Result<(), Error> {
    let connection = connect(broker).await?;
    let mut last_epochs = BTreeMap::new();

    loop {
        for (partition, state) in reported_partitions(&metadata(&connection).await?) {
            let epoch = state.epoch;
            if let Some(last_epoch) = last_epochs.insert(partition.clone(), epoch) {
                check!(
                    epoch >= last_epoch,
                    "broker {broker} has lowered the epoch of {partition} from {last_epoch}: {state:?}"
                );
            }

            if let Some(leader) = state.leader
                && let Some(other) = leaders
                    .borrow_mut()
                    .insert((partition.clone(), epoch), leader)
            {
                check!(
                    other == leader,
                    "epoch {epoch} of {partition} has the leaders {other} and {leader}"
                );
            }
        }
        sleep(random_duration(MAX_POLL_INTERVAL_MS)).await;
    }
}
