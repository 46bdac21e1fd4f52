//! Reconciles this broker's replicas with the metadata. It creates the replicas assigned to this
//! broker, deletes those that the metadata has removed, and applies topic configuration changes.
//! It keeps any other replica as a stray; see [`evidence`].
//!
//! Request handlers look up partitions through [`Replicas`], which lags slightly behind the
//! metadata image. A caller that changes the metadata can wait for the effect with
//! [`Replicas::caught_up`].

pub(crate) mod action;
mod changes;
mod directory_jobs;
pub mod evidence;
mod labeling;
mod reconciler;
mod strays;
mod topic;

pub use strays::{Stray, StrayError};
pub use topic::{HostedTopic, HostedTopics};

use crate::cluster::Cluster;
use millrace_common::metrics::Metrics;
use millrace_common::ports::{Index, RaftGroupId};
use millrace_config::BrokerConfig;
use millrace_metadata as metadata;
use millrace_replica::Engine;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The delay before a failed reconciliation is retried. It limits a full disk to one log line per
/// second.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// How often a starting broker checks whether its partitions have leaders.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Clone)]
pub struct Replicas {
    hosted: watch::Receiver<Arc<HostedTopics>>,
    engine: Arc<Engine>,
    cluster: Cluster,
    metadata: metadata::MetadataHandle,
    /// The strays to delete. The reconciler does so, because it may then create a replica.
    stray_deletions: mpsc::Sender<RaftGroupId>,
}

impl Replicas {
    /// Reconciles once before returning, and then on every metadata change until `stop`.
    pub async fn start(
        engine: Arc<Engine>,
        metadata: metadata::MetadataHandle,
        cluster: Cluster,
        config: Arc<BrokerConfig>,
        metrics: Arc<Metrics>,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Replicas {
        let mut images = metadata.watch();
        let mut reconciler = reconciler::Reconciler::new(
            engine.clone(),
            metadata.clone(),
            cluster.clone(),
            config,
            metrics,
            tasks,
        );

        let image = images.borrow_and_update().clone();
        let (sender, hosted) = watch::channel(Arc::new(HostedTopics::default()));
        reconciler = reconcile_once(reconciler, image, &sender).await;

        let (stray_deletions, mut strays_to_delete) = mpsc::channel::<RaftGroupId>(1);
        tasks.spawn(async move {
            loop {
                let is_complete = sender.borrow().is_complete;
                let has_deferred = sender.borrow().has_deferred;
                let changed = async {
                    match is_complete {
                        true if has_deferred => {
                            let changed = tokio::time::timeout(RETRY_BACKOFF, images.changed());
                            !matches!(changed.await, Ok(Err(_)))
                        }
                        true => images.changed().await.is_ok(),
                        false => {
                            tokio::time::sleep(RETRY_BACKOFF).await;
                            true
                        }
                    }
                };

                tokio::select! {
                    () = stop.cancelled() => return,
                    is_open = changed => if !is_open { return },
                    Some(group) = strays_to_delete.recv() => reconciler.request_deletion(group),
                }
                let image = images.borrow_and_update().clone();
                reconciler = reconcile_once(reconciler, image, &sender).await;
            }
        });

        Replicas {
            hosted,
            engine,
            cluster,
            metadata,
            stray_deletions,
        }
    }

    /// Returns the current hosted topics.
    pub fn hosted(&self) -> Arc<HostedTopics> {
        self.hosted.borrow().clone()
    }

    /// Waits until every newly started replica is a serving leader, a follower or offline, or until
    /// `deadline`. Clients that connect earlier would get not-leader errors.
    pub async fn wait_for_leaders(&self, deadline: tokio::time::Instant) {
        let starting = self.hosted().starting.clone();
        for handle in starting.iter() {
            while topic::awaits_leader(handle) {
                if tokio::time::Instant::now() >= deadline {
                    return;
                }
                tokio::time::sleep(LEADER_POLL_INTERVAL).await;
            }
        }
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub fn engine(&self) -> &Arc<Engine> {
        &self.engine
    }

    /// Waits until the hosted topics reflect at least metadata `version`, and returns them. The
    /// caller is responsible for a timeout.
    pub async fn as_of(&self, version: Index) -> Arc<HostedTopics> {
        let mut hosted = self.hosted.clone();
        // This fails only when the broker is shutting down.
        let _ = hosted.wait_for(|hosted| hosted.version >= version).await;
        self.hosted()
    }

    /// Waits until metadata `version` is fully reconciled on this broker. The caller is responsible
    /// for a timeout.
    pub async fn caught_up(&self, version: Index) {
        let mut hosted = self.hosted.clone();
        // This fails only when the broker is shutting down.
        let _ = hosted
            .wait_for(|hosted| hosted.version >= version && hosted.is_complete)
            .await;
    }
}

/// Runs one reconciliation on a blocking thread and publishes the result.
async fn reconcile_once(
    mut reconciler: reconciler::Reconciler,
    image: Arc<metadata::MetadataImage>,
    to: &watch::Sender<Arc<HostedTopics>>,
) -> reconciler::Reconciler {
    let work = tokio::task::spawn_blocking(move || {
        let hosted = reconciler.reconcile(&image);
        (reconciler, hosted)
    });
    let (reconciler, hosted) = work
        .await
        .expect("reconciliation neither panics nor is aborted");
    to.send_replace(Arc::new(hosted));
    reconciler
}
