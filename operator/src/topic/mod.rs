//! The KafkaTopic controller, which manages topics through the Kafka protocol.
//!
//! - `decide.rs` decides what to do, without I/O.
//! - `kafka.rs` sends the requests to the cluster, and `creation.rs` batches those for new topics.
//! - `ownership.rs` tells created topics from those that would have to be adopted.
//! - `reconcile.rs` reconciles one topic, and `finalize.rs` handles the deletion of its object.
//!
//! A topic is deleted only if its `deletionPolicy` is `Delete`, no other KafkaTopic can take it
//! over, and it has the ID that is recorded in the status or was created for this object by this
//! process.

mod creation;
mod decide;
mod finalize;
mod kafka;
mod ownership;
mod reconcile;
mod status;

pub use kafka::fetch_id;
pub use ownership::access;

use crate::api::KafkaTopic;
use crate::cluster;
use crate::controller::run_controller;
use crate::dependent;
use crate::dependent::ledger::OwnershipLedger;
use crate::observed::TriggerQueue;
use crate::runtime::ControllerRuntime;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, Store};
use std::sync::Arc;

/// A KafkaTopic that may have failed to deserialize. One malformed object must not break the watch
/// for the others.
type GuardedTopic = DeserializeGuard<KafkaTopic>;

/// The watched KafkaTopics and their ledger, from which the ownership of subjects follows too.
#[derive(Clone)]
pub struct TopicOwners {
    pub objects: Store<GuardedTopic>,
    pub ledger: Arc<OwnershipLedger<KafkaTopic>>,
}

impl TopicOwners {
    /// Also returns the writer with which [`run`] fills the store.
    pub fn new(
        runtime: &ControllerRuntime,
        clusters: Store<cluster::GuardedCluster>,
    ) -> (TopicOwners, Writer<GuardedTopic>) {
        let (objects, writer) = reflector::store();
        let ledger = Arc::new(OwnershipLedger::new(runtime, clusters, objects.clone()));
        (TopicOwners { objects, ledger }, writer)
    }
}

/// Runs the controller until shutdown. `clusters` holds the watched KafkaClusters, and `triggers`
/// yields the clusters whose topics must be reconciled.
pub async fn run(
    runtime: ControllerRuntime,
    clusters: Store<cluster::GuardedCluster>,
    triggers: TriggerQueue,
    topics: TopicOwners,
    writer: Writer<GuardedTopic>,
) {
    // Until the cluster store is ready, every topic's cluster would appear to be missing.
    tokio::select! {
        ready = clusters.wait_until_ready() => if ready.is_err() { return },
        () = runtime.stop.cancelled() => return,
    }
    let topic_keys = dependent::of_triggered_clusters(triggers, topics.objects.clone());
    let context = reconcile::TopicReconciler::new(&runtime, clusters, topics);
    run_controller(runtime, writer, topic_keys, Arc::new(context)).await;
}
