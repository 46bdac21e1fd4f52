//! The conditions of a cluster with `spec.tieredStorage`, from the brokers' `/cluster-health`.
//!
//! - `TieredStorageReady` says whether the brokers can use the bucket. It does not affect `Ready`,
//!   because the brokers serve their local records, and can be restarted, without the bucket.
//! - `Restored` exists while the spec has `restoreFrom`, or the brokers report an unfinished
//!   restore. The cluster is not Ready while this condition is false.
//!
//! **Invariant:** `TieredStorageReady` is true only if the latest request was answered, and the
//! answer lists every ready broker as healthy.

use super::broker_admin::{RemoteStorageHealth, RestoreReport};
use super::readiness::{ConditionDetail, format_brokers};
use super::status::StatusInputs;
use crate::api::conditions::{self, Condition};
use crate::events::EventInfo;
use jiff::Timestamp;
use std::collections::BTreeSet;

const TIERED_STORAGE_READY: &str = "TieredStorageReady";
const RESTORED: &str = "Restored";

const BUCKET_INACCESSIBLE: &str = "BucketInaccessible";
const NOT_REPORTED: &str = "NotReported";
const NOT_RESTORED: &str = "NotRestored";
const OTHER_SOURCE: &str = "OtherSource";

/// A condition's status, which is `None` if it is unknown, and its reason and message.
type Assessment = (Option<bool>, ConditionDetail);

impl StatusInputs<'_> {
    pub fn set_tiered_conditions(&self, all: &mut Vec<Condition>, at: Timestamp) {
        let generation = self.cluster.metadata.generation;
        for (kind, assessment) in [
            (TIERED_STORAGE_READY, self.assess_bucket()),
            (RESTORED, self.assess_restore()),
        ] {
            match assessment {
                Some((status, ConditionDetail { reason, message })) => {
                    conditions::set(all, kind, status, reason, message, generation, at);
                }
                None => conditions::clear(all, kind),
            }
        }
    }

    /// Returns why the `Restored` condition is false, if it is.
    pub fn restore_detail(&self) -> Option<ConditionDetail> {
        let (status, detail) = self.assess_restore()?;
        (status == Some(false)).then_some(detail)
    }

    fn remote_storage(&self) -> Option<&RemoteStorageHealth> {
        self.observations.health.remote_storage.as_ref()
    }

    fn assess_bucket(&self) -> Option<Assessment> {
        let url = &self.cluster.spec.tiered_storage.as_ref()?.url;
        let Some(report) = self.remote_storage() else {
            return Some(unknown(format!("no broker reports on {url}")));
        };
        if let Some(first) = report.problems.first() {
            let ids = BTreeSet::from_iter(report.problems.iter().map(|problem| problem.broker));
            let brokers = format_brokers(&Vec::from_iter(ids));
            let message = format!("{brokers} cannot use {url}: {}", first.reason);
            let detail = ConditionDetail::new(BUCKET_INACCESSIBLE, message);
            return Some((Some(false), detail));
        }
        // A dedicated controller that is not the active one has no need to use the bucket.
        let is_broker = |id: &i32| {
            let mut pools = self.pools.iter();
            pools.any(|pool| pool.spec.is_broker() && pool.ids().contains(id))
        };
        let pods = self.snapshot.pods.values().filter(|pod| pod.is_ready);
        let ready = BTreeSet::from_iter(pods.map(|pod| pod.id).filter(is_broker));
        let unreported = Vec::from_iter(ready.difference(&report.healthy).copied());
        Some(if ready.is_empty() {
            unknown(format!("no broker reports on {url}"))
        } else if unreported.is_empty() {
            let message = format!("all ready brokers can use {url}");
            (
                Some(true),
                ConditionDetail::new("BucketAccessible", message),
            )
        } else {
            let brokers = format_brokers(&unreported);
            unknown(format!("no report on {url} from {brokers}"))
        })
    }

    fn assess_restore(&self) -> Option<Assessment> {
        let tiered = self.cluster.spec.tiered_storage.as_ref()?;
        let report = self.remote_storage();
        let restore = report.and_then(|report| report.restore.as_ref());
        let remaining = report.map_or(0, |report| report.restoring_partitions);
        let restoring = |restore: &RestoreReport| {
            let source = &restore.source;
            let message = format!("restoring from {source}, with {remaining} partition(s) to go");
            (Some(false), ConditionDetail::new("Restoring", message))
        };
        // Such a cluster lacks topics or ACLs, whatever the spec or an earlier status says.
        if let Some(restore) = restore.filter(|restore| !restore.is_complete) {
            return Some(restoring(restore));
        }
        let source = &tiered.restore_from.as_ref()?.cluster_id;
        let mut before = self.cluster.status.iter().flat_map(|old| &old.conditions);
        let finished = before.find(|old| old.type_ == RESTORED && old.status == "True");
        let restored = |message: String| (Some(true), ConditionDetail::new("Restored", message));
        Some(match (restore, finished) {
            (Some(restore), _) if !restore.source.contains(source) => {
                let message = format!(
                    "the volumes hold a cluster that was restored from {}, and not from {source}",
                    restore.source
                );
                (Some(false), ConditionDetail::new(OTHER_SOURCE, message))
            }
            (Some(restore), _) if remaining == 0 => restored(format!(
                "restored from {}: {}",
                restore.source, restore.summary
            )),
            (_, Some(finished)) => restored(finished.message.clone()),
            (Some(restore), None) => restoring(restore),
            // Only ready brokers report, and none becomes ready before its restore has begun.
            (None, None) if report.is_some() => {
                let message = format!(
                    "the volumes hold a cluster that already had topics, so {source} was not \
                     restored; remove restoreFrom to keep that cluster"
                );
                (Some(false), ConditionDetail::new(NOT_RESTORED, message))
            }
            (None, None) => unknown(format!(
                "no broker reports on the restore of cluster {source}; see the Ready condition"
            )),
        })
    }
}

fn unknown(message: String) -> Assessment {
    (None, ConditionDetail::new(NOT_REPORTED, message))
}

/// Replaces an existing `TieredStorageReady` condition, when a reconcile could not refresh it.
pub fn set_unknown(all: &mut Vec<Condition>, generation: Option<i64>, at: Timestamp) {
    let kind = TIERED_STORAGE_READY;
    if all.iter().any(|condition| condition.type_ == kind) {
        let message = "reconciling keeps failing, so the brokers' reports are not read";
        conditions::set(
            all,
            kind,
            None::<bool>,
            NOT_REPORTED,
            message,
            generation,
            at,
        );
    }
}

/// Returns an event for each of these conditions that has a new reason, unless it is unknown.
pub fn events(before: &[Condition], after: &[Condition]) -> Vec<EventInfo> {
    let changed = after.iter().filter(|new| {
        let is_same = |old: &Condition| old.type_ == new.type_ && old.reason == new.reason;
        [TIERED_STORAGE_READY, RESTORED].contains(&new.type_.as_str())
            && new.reason != NOT_REPORTED
            && !before.iter().any(is_same)
    });
    let event = |condition: &Condition| EventInfo {
        is_warning: [BUCKET_INACCESSIBLE, NOT_RESTORED, OTHER_SOURCE].contains(&&*condition.reason),
        reason: condition.reason.clone(),
        note: condition.message.clone(),
    };
    changed.map(event).collect()
}
