//! Keeps upgrades reversible: holds `millrace.version` until the spec allows a higher level, and
//! refuses an image that lacks the finalized level. See `docs/design/feature-levels.md`.
//!
//! **Invariant:** once the level is known, pods get only the image in `status.upgrade.image`. A
//! reconcile may either change that field or raise the level, and it raises the level only if all
//! pods run that image.

mod decide;
mod image_check;

use super::Error;
use super::context::ClusterReconciler;
use super::health::HealthHistory;
use super::roll::PodStates;
use super::status::is_settled;
use crate::api::KafkaCluster;
use crate::api::conditions::READY;
use crate::api::upgrade::UpgradeStatus;
use crate::clients::ClusterEndpoint;
use crate::events::EventInfo;
use crate::object_key::ObjectKey;
use crate::objects::ClusterPlan;
use crate::observed::ClusterSnapshot;
use decide::{BrokerLevels, UpgradeDetails};
use jiff::Timestamp;
use kube::Resource as _;
use millrace_client::Client;
use millrace_client::admin::UpgradeType;
use millrace_client::wire::features::MILLRACE_VERSION;
use std::collections::BTreeMap;

/// The result of one reconcile for the image and the feature level.
#[derive(Debug, Default)]
pub struct UpgradeProgress {
    /// `None` until a broker has reported the level.
    pub status: Option<UpgradeStatus>,
    pub details: UpgradeDetails,
    has_failed_request: bool,
}

impl UpgradeProgress {
    /// Returns the stored state with the delay stopped, as for a paused cluster.
    pub fn unchanged(cluster: &KafkaCluster) -> UpgradeProgress {
        let status = cluster.upgrade_status().map(|stored| UpgradeStatus {
            finalizes_at: None,
            ..stored.clone()
        });
        UpgradeProgress {
            status,
            ..UpgradeProgress::default()
        }
    }

    pub fn is_in_progress(&self) -> bool {
        self.has_failed_request || self.details.reconciling.is_some()
    }

    pub fn is_delay_running(&self) -> bool {
        let status = self.status.as_ref();
        status.is_some_and(|status| status.finalizes_at.is_some())
    }
}

impl ClusterReconciler {
    pub async fn advance_upgrade(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        health: &HealthHistory,
        snapshot: &ClusterSnapshot,
    ) -> Result<UpgradeProgress, Error> {
        let cluster = plan.cluster;
        let spec = &cluster.spec.upgrade;
        let mut progress = UpgradeProgress::unchanged(cluster);

        // The level is not cached, because an administrator can raise it with kafka-features.sh.
        // During a rollout, the supported levels would depend on the broker that answers.
        let needs_levels = pod_states.is_rolled_out() || plan.is_image_pending();
        let endpoint =
            ClusterEndpoint::of(cluster).filter(|_| needs_levels && health.has_controller);
        let answer = match &endpoint {
            Some(endpoint) => self.clients.call(endpoint, fetch_levels).await,
            None => Ok(None),
        };
        let (levels, mut error) = match answer {
            Ok(levels) => (levels, None),
            Err(cause) => (
                None,
                Some(format!("cannot read the feature level: {cause}")),
            ),
        };
        progress.has_failed_request = error.is_some();
        if progress.status.is_none() && levels.is_none() {
            return Ok(progress);
        }
        let status = progress.status.get_or_insert_with(|| UpgradeStatus {
            image: plan.requested_image().to_owned(),
            ..UpgradeStatus::default()
        });

        if plan.is_image_pending() {
            progress.details = self.review_image(plan, status, levels).await?;
            return Ok(progress);
        }
        status.refused_image = None;
        self.delete_image_checks(plan).await?;

        // All nodes run the accepted image if there is an answer.
        if let Some((endpoint, levels)) = endpoint.zip(levels) {
            decide::set_level(status, levels.finalized);
            status.supported_feature_level = Some(levels.highest_supported);
            status.finalizes_at = ready_since(cluster, snapshot)
                .and_then(|since| decide::finalizes_at(spec, status, since));

            if health.problem().is_none()
                && !is_rolling(cluster)
                && let Some(level) = decide::due_level(spec, status, Timestamp::now())
            {
                match self.finalize(cluster, &endpoint, level).await {
                    Ok(()) => decide::set_level(status, level),
                    Err(cause) => error = Some(format!("cannot raise the feature level: {cause}")),
                }
            }
        }

        progress.details = decide::describe_level(spec, status, error.as_deref());
        Ok(progress)
    }

    /// Checks the requested image. Without `levels` the stored level applies, because the image
    /// may be the repair of brokers that do not answer.
    async fn review_image(
        &self,
        plan: &ClusterPlan<'_>,
        status: &mut UpgradeStatus,
        levels: Option<BrokerLevels>,
    ) -> Result<UpgradeDetails, Error> {
        // The broker that answered may lag behind the stored level.
        if let Some(levels) = levels.filter(|levels| levels.finalized > status.feature_level) {
            decide::set_level(status, levels.finalized);
        }

        let image = plan.requested_image();
        let report = if decide::needs_check(&plan.cluster.spec.upgrade, status, image) {
            Some(self.check_image(plan).await?)
        } else {
            self.delete_image_checks(plan).await?;
            None
        };
        Ok(decide::judge_image(status, image, report))
    }

    async fn finalize(
        &self,
        cluster: &KafkaCluster,
        endpoint: &ClusterEndpoint,
        level: i32,
    ) -> Result<(), millrace_client::Error> {
        let operation = move |client| raise_level(client, level);
        self.clients.call(endpoint, operation).await?;

        let note = format!("finalized feature level {level}; images that lack it are now refused");
        tracing::info!(cluster = %ObjectKey::of(cluster), "{note}");
        let event = EventInfo {
            is_warning: false,
            reason: "Finalized".to_owned(),
            note,
        };
        let events = &self.reporter.events;
        events.publish(&cluster.object_ref(&()), &event).await;
        Ok(())
    }
}

fn is_rolling(cluster: &KafkaCluster) -> bool {
    let status = cluster.status.as_ref();
    status.is_some_and(|status| status.roll.is_some())
}

/// Returns since when the cluster has been Ready, if it is Ready with its current pods.
fn ready_since(cluster: &KafkaCluster, snapshot: &ClusterSnapshot) -> Option<Timestamp> {
    let mut conditions = cluster.status.as_ref()?.conditions.iter();
    let ready = conditions.find(|condition| condition.type_ == READY)?;
    is_settled(cluster, snapshot).then_some(ready.last_transition_time.0)
}

async fn fetch_levels(client: Client) -> Result<Option<BrokerLevels>, millrace_client::Error> {
    let features = client.describe_features().await?;
    let feature = features.by_name.get(MILLRACE_VERSION.name);
    Ok(feature.and_then(|feature| {
        let (_, highest) = feature.supported?;
        Some(BrokerLevels {
            finalized: feature.finalized?.into(),
            highest_supported: highest.into(),
        })
    }))
}

async fn raise_level(client: Client, level: i32) -> Result<(), millrace_client::Error> {
    let level = i16::try_from(level).unwrap_or(i16::MAX);
    let levels = BTreeMap::from([(MILLRACE_VERSION.name.to_owned(), level)]);
    let results = client
        .update_features(&levels, UpgradeType::Upgrade, false)
        .await?;
    results.into_values().collect()
}
