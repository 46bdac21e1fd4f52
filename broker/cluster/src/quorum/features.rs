//! Keeps this broker's supported feature levels in the metadata during a rolling upgrade.
//!
//! A release that predates these ranges drops them, both from a registration that it handles as the
//! active controller and from the snapshots that it writes. So while a level remains to be
//! finalized, they are registered again whenever the controller changes or a broker restarts.

use super::Quorum;
use millrace_metadata::features::{self, MILLRACE_VERSION};
use millrace_metadata::{MetadataCommand, MetadataHandle};
use millrace_raft::RaftError;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Quorum {
    pub(crate) fn spawn_feature_registration(self: &Arc<Self>, metadata: MetadataHandle) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let registering = this.register_features(&metadata);
            this.context.stop.run_until_cancelled(registering).await;
        });
    }

    async fn register_features(&self, metadata: &MetadataHandle) {
        let mut registered_in = None;
        // A release that drops the ranges cannot run above the legacy level.
        while metadata.image().level(MILLRACE_VERSION.name) == MILLRACE_VERSION.legacy_level {
            let connectivity_changes = self.context.connectivity_changes.load(Ordering::Relaxed);
            let status = metadata.status().await;
            let state = status.map(|status| (status.term, connectivity_changes));
            if state.is_some() && state != registered_in {
                let command = MetadataCommand::RegisterFeatures {
                    broker: self.context.me,
                    features: features::supported(),
                };
                match metadata.submit(command).await {
                    // The controller is too old, or this broker was unregistered. A retry would be
                    // rejected too.
                    Ok(_) | Err(RaftError::Rejected(_)) => registered_in = state,
                    Err(error) => tracing::debug!(%error, "cannot register the feature levels yet"),
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}
