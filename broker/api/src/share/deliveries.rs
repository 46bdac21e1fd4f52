//! Starts and finds the [`Delivery`] of each group in each partition that this broker leads.

use super::delivery::Delivery;
use super::{PartitionId, dead_letters};
use crate::topics::{self, LocalReplica};
use crate::{Broker, RequestContext};
use millrace_common::ids::Offset;
use millrace_limits::Holder;
use millrace_metadata::acls::Operation;
use millrace_replica::PartitionHandle;
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// How often the broker looks for groups that have work to do although no member fetches.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The deliveries by group and partition.
#[derive(Default)]
pub(super) struct Deliveries(Mutex<HashMap<Arc<str>, HashMap<PartitionId, Arc<Delivery>>>>);

impl Deliveries {
    pub fn all(&self) -> Vec<Arc<Delivery>> {
        self.0
            .lock()
            .values()
            .flat_map(HashMap::values)
            .cloned()
            .collect()
    }

    pub fn of_group(&self, group: &str) -> Vec<Arc<Delivery>> {
        self.0
            .lock()
            .get(group)
            .into_iter()
            .flat_map(HashMap::values)
            .cloned()
            .collect()
    }

    fn remove_closed(&self) {
        self.0.lock().retain(|_, partitions| {
            partitions.retain(|_, delivery| !delivery.is_closed());
            !partitions.is_empty()
        });
    }
}

/// Returns the local leader of a partition that the caller may read.
pub(super) fn readable_leader(
    ctx: &RequestContext,
    id: PartitionId,
) -> Result<LocalReplica, ErrorCode> {
    ctx.authorize_topic(Operation::Read, "", &id.topic, true)?;
    let hosting = ctx.broker.replicas.hosted();
    let topic = topics::find(&hosting, "", &id.topic, true)?;
    topics::leader_replica(topic, id.index, -1)
}

/// Returns a group's delivery, and starts it at the expense of `holder` if necessary. A group that
/// has no start offset yet needs `first_offset`.
pub(super) fn open(
    broker: &Arc<Broker>,
    holder: &Holder,
    group: &Arc<str>,
    id: PartitionId,
    handle: &PartitionHandle,
    first_offset: Option<Offset>,
) -> Result<Arc<Delivery>, ErrorCode> {
    let mut groups = broker.share.deliveries.0.lock();
    let existing = groups.get(group).and_then(|partitions| partitions.get(&id));
    if let Some(delivery) = existing.filter(|delivery| delivery.is_current()) {
        return Ok(delivery.clone());
    }

    let delivery = Arc::new(Delivery::new(
        broker,
        holder,
        group,
        id,
        handle,
        first_offset,
    )?);
    groups
        .entry(group.clone())
        .or_default()
        .insert(id, delivery.clone());
    broker
        .share
        .tasks
        .spawn(run(broker.clone(), delivery.clone()));
    Ok(delivery)
}

async fn run(broker: Arc<Broker>, delivery: Arc<Delivery>) {
    tokio::select! {
        () = delivery.commit_changes(&broker) => {}
        () = dead_letters::write_all(&broker, &delivery) => {}
        () = broker.stopping.cancelled() => {}
    }
    delivery.close();
}

/// Runs the background work of share groups until the broker stops.
pub async fn run_share_delivery(broker: Arc<Broker>) {
    dead_letters::serve_other_brokers(&broker);

    let sweeps = async {
        loop {
            sweep(&broker).await;
            tokio::time::sleep(SWEEP_INTERVAL).await;
        }
    };
    tokio::select! {
        () = sweeps => {}
        () = broker.stopping.cancelled() => {}
    }

    broker.share.tasks.close();
    broker.share.tasks.wait().await;
    broker.share.deliveries.remove_closed();
}

async fn sweep(broker: &Arc<Broker>) {
    broker.share.deliveries.remove_closed();

    let topics: Vec<_> = broker.replicas.hosted().topics.values().cloned().collect();
    for hosted in topics {
        let topic = hosted.topic.id;
        for index in 0..hosted.topic.partitions.len() as i32 {
            if let Some(handle) = hosted.partition(index) {
                resume_groups(broker, PartitionId { topic, index }, handle);
            }
            tokio::task::coop::consume_budget().await;
        }
    }
}

/// Starts the deliveries that have dead letters to write, or deleted records to count.
fn resume_groups(broker: &Arc<Broker>, id: PartitionId, handle: &PartitionHandle) {
    let positions = handle.positions();
    if !positions.is_serving_leader() {
        return;
    }

    for (group, state) in handle.view().share_states().iter() {
        let has_lost_records = state
            .start()
            .is_some_and(|start| start < positions.log_start);
        if has_lost_records || state.has_dead_letters() {
            let holder = match &state.tenant {
                Some(tenant) => Holder::tenant(tenant.clone()),
                None => Holder::administrator(format!("Broker:{}", broker.id())),
            };
            // After an error, the next sweep tries again.
            let _ = open(broker, &holder, group, id, handle, None);
        }
    }
}
