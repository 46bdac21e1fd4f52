//! The KafkaTopic controller, which manages topics through the Kafka protocol.
//!
//! - `decide.rs` and `placement.rs` decide what to do, without I/O.
//! - `kafka.rs` sends the requests to the cluster.
//! - `ownership.rs` tells created topics from those that would have to be adopted.
//! - `reconcile.rs` reconciles one topic.
//! - `release.rs` removes all finalizers when the operator is uninstalled.
//!
//! A topic is deleted only if its `deletionPolicy` is `Delete`, and only if it has the ID that is
//! recorded in the status.

mod decide;
mod finalizer;
mod kafka;
mod ownership;
mod placement;
mod reconcile;
pub mod release;
mod status;

use crate::api::KafkaTopic;
use crate::cluster;
use crate::controller::run_controller;
use crate::object_key::ObjectKey;
use crate::observed::TriggerQueue;
use crate::runtime::ControllerRuntime;
use futures_util::{StreamExt as _, stream};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{self, Store};
use std::sync::Arc;

/// A KafkaTopic that may have failed to deserialize. One malformed object must not break the watch
/// for the others.
type GuardedTopic = DeserializeGuard<KafkaTopic>;

/// Runs the controller until shutdown. `clusters` holds the watched KafkaClusters, and `triggers`
/// yields the clusters whose topics must be reconciled.
pub async fn run(
    runtime: ControllerRuntime,
    clusters: Store<cluster::GuardedCluster>,
    triggers: TriggerQueue,
) {
    // Until the cluster store is ready, every topic's cluster would appear to be missing.
    tokio::select! {
        ready = clusters.wait_until_ready() => if ready.is_err() { return },
        () = runtime.stop.cancelled() => return,
    }
    let (topics, writer) = reflector::store();
    let topic_keys = {
        let topics = topics.clone();
        triggers
            .stream()
            .flat_map(move |cluster| stream::iter(topics_of_cluster(&cluster, &topics)))
    };
    let context = reconcile::TopicReconciler::new(&runtime, clusters, topics);
    run_controller(runtime, writer, topic_keys, Arc::new(context)).await;
}

fn topics_of_cluster(cluster: &ObjectKey, topics: &Store<GuardedTopic>) -> Vec<ObjectKey> {
    let topics = topics.state().into_iter();
    let matching = topics.filter(|topic| {
        let topic = topic.0.as_ref();
        topic.is_ok_and(|topic| reconcile::cluster_of(topic) == *cluster)
    });
    matching
        .map(|topic| ObjectKey::of(topic.as_ref()))
        .collect()
}
