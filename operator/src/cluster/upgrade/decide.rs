//! Decides whether an image is accepted and when the feature level is raised, without I/O.

use crate::api::upgrade::{Upgrade, UpgradeStatus};
use crate::cluster::readiness::ConditionDetail;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;

/// One broker's answer about `millrace.version`.
#[derive(Clone, Copy, Debug)]
pub struct BrokerLevels {
    pub finalized: i32,
    pub highest_supported: i32,
}

/// The levels of a feature that an image supports.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct LevelRange {
    pub min: i32,
    pub max: i32,
}

/// The state of the check of an image.
#[derive(Debug)]
pub enum ImageReport {
    Pending,
    /// The pod has no node for this reason, but an autoscaler may still add one.
    Unscheduled(String),
    /// The check cannot run for this reason. Kubernetes keeps trying.
    Failed(String),
    Supports(LevelRange),
}

/// An upgrade's contribution to the cluster's conditions.
#[derive(Debug, Default)]
pub struct UpgradeDetails {
    pub stalled: Option<ConditionDetail>,
    pub reconciling: Option<ConditionDetail>,
    /// Additions to the message of a Ready cluster.
    pub notes: Vec<String>,
}

/// Records the finalized level. Findings about other images hold only for the previous level.
pub fn set_level(status: &mut UpgradeStatus, level: i32) {
    if level != status.feature_level {
        status.feature_level = level;
        status.rollback_image = None;
        status.refused_image = None;
        status.finalizes_at = None;
    }
}

/// Returns whether a Job must report the levels of `image`. A rollback never waits for one.
pub fn needs_check(spec: &Upgrade, status: &UpgradeStatus, image: &str) -> bool {
    let known = [
        status.rollback_image.as_deref(),
        status.refused_image.as_deref(),
    ];
    !spec.skip_image_check && !known.contains(&Some(image))
}

/// Accepts or refuses a requested image in `status`. `report` is `None` if it needed no check.
pub fn judge_image(
    status: &mut UpgradeStatus,
    image: &str,
    report: Option<ImageReport>,
) -> UpgradeDetails {
    let level = status.feature_level;
    let is_refused = match &report {
        Some(ImageReport::Supports(levels)) => !(levels.min..=levels.max).contains(&level),
        _ => status.refused_image.as_deref() == Some(image),
    };
    status.refused_image = is_refused.then(|| image.to_owned());

    let mut details = UpgradeDetails::default();
    if is_refused {
        let message = format!(
            "image {image} does not support the finalized feature level {level}, so no broker was \
             given it; set spec.image to {}, or to another image with that level",
            status.image
        );
        details.stalled = Some(ConditionDetail::new("ImageRefused", message));
    } else if let Some(ImageReport::Failed(cause)) = &report {
        let message = format!(
            "cannot read the feature levels of image {image}, so no broker was given it: {cause}"
        );
        details.stalled = Some(ConditionDetail::new("ImageCheckFailed", message));
    } else {
        // An accepted image makes the pods outdated only in the next reconcile.
        let mut message = format!("checking that image {image} supports feature level {level}");
        match report {
            Some(ImageReport::Pending) => {}
            Some(ImageReport::Unscheduled(cause)) => message += &format!(": {cause}"),
            _ => accept_image(status, image),
        }
        details.reconciling = Some(ConditionDetail::new("CheckingImage", message));
    }
    details
}

fn accept_image(status: &mut UpgradeStatus, image: &str) {
    let previous = std::mem::replace(&mut status.image, image.to_owned());
    let was_rolled_out = status.supported_feature_level.take().is_some();
    status.rollback_image = match status.rollback_image.take() {
        Some(rollback) if rollback == image => None,
        Some(rollback) if !was_rolled_out => Some(rollback),
        _ => Some(previous),
    };
}

/// Returns the highest supported level, if it is not finalized yet.
fn available_level(status: &UpgradeStatus) -> Option<i32> {
    let supported = status.supported_feature_level?;
    (supported > status.feature_level).then_some(supported)
}

/// Returns when the delay of a cluster that has been Ready since `ready_since` ends.
pub fn finalizes_at(
    spec: &Upgrade,
    status: &UpgradeStatus,
    ready_since: Timestamp,
) -> Option<Time> {
    available_level(status)?;
    let delay = SignedDuration::from_secs(spec.finalize_after_seconds?.into());
    ready_since.checked_add(delay).ok().map(Time)
}

/// Returns the level that a healthy, fully updated cluster should finalize now.
pub fn due_level(spec: &Upgrade, status: &UpgradeStatus, now: Timestamp) -> Option<i32> {
    let available = available_level(status)?;
    if status.finalizes_at.as_ref().is_some_and(|end| end.0 <= now) {
        return Some(available);
    }
    let requested = spec.feature_level?;
    (status.feature_level < requested && requested <= available).then_some(requested)
}

/// Compares the level with the spec. `error` is the failure of a request to read or raise it.
pub fn describe_level(
    spec: &Upgrade,
    status: &UpgradeStatus,
    error: Option<&str>,
) -> UpgradeDetails {
    let level = status.feature_level;
    let mut details = UpgradeDetails::default();

    match (spec.feature_level, status.supported_feature_level) {
        (Some(requested), Some(supported)) if requested > supported => {
            let message = format!(
                "spec.upgrade.featureLevel is {requested}, but the highest level of image {} is \
                 {supported}",
                status.image
            );
            details.stalled = Some(ConditionDetail::new("Rejected", message));
        }
        (Some(requested), _) if requested > level => {
            let cause = error.unwrap_or("all nodes must be updated, and all partitions healthy");
            let message = format!("feature level {requested} is not finalized yet: {cause}");
            details.reconciling = Some(ConditionDetail::new("Finalizing", message));
        }
        (Some(requested), _) if requested < level => details.notes.push(format!(
            "feature level {level} is finalized, and cannot be lowered to {requested}"
        )),
        _ => {}
    }

    if let Some(available) = available_level(status) {
        details.notes.push(format!(
            "the feature level is held at {level}, so a rollback is possible until level \
             {available} is finalized (see spec.upgrade)"
        ));
        details.notes.extend(error.map(str::to_owned));
    }
    details
}
