//! The conditions of a cluster with `spec.tieredStorage`, from the brokers' `/cluster-health`.
//!
//! - `TieredStorageReady` says whether the brokers can use the bucket. It does not affect `Ready`,
//!   because the brokers serve their local records, and can be restarted, without the bucket.
//! - `BackedUp` says whether the newest restore point is recent and complete. It does not affect
//!   `Ready` either.
//! - `Restored` exists while the spec has `restoreFrom`, or the brokers report an unfinished
//!   restore. The cluster is not Ready while this condition is false.
//!
//! **Invariant:** `TieredStorageReady` is true only if the latest request was answered, and the
//! answer lists every ready broker as healthy.

use super::broker_admin::RemoteStorageHealth;
use super::readiness::{ConditionDetail, format_brokers};
use super::status::StatusInputs;
use crate::api::conditions::{self, Condition};
use crate::events::EventInfo;
use jiff::Timestamp;
use std::collections::BTreeSet;

const TIERED_STORAGE_READY: &str = "TieredStorageReady";
const BACKED_UP: &str = "BackedUp";
const RESTORED: &str = "Restored";

const BACKUP_TOPICS: &str = "millrace.remote.storage.backup.topics";

const BUCKET_INACCESSIBLE: &str = "BucketInaccessible";
const NOT_REPORTED: &str = "NotReported";
const NOT_RESTORED: &str = "NotRestored";
const OTHER_SOURCE: &str = "OtherSource";
const POINT_INCOMPLETE: &str = "RestorePointIncomplete";
const POINT_OVERDUE: &str = "RestorePointOverdue";
const RESTORING: &str = "Restoring";

/// A condition's status, which is `None` if it is unknown, and its reason and message.
type Assessment = (Option<bool>, ConditionDetail);

impl StatusInputs<'_> {
    pub fn set_tiered_conditions(&self, all: &mut Vec<Condition>, at: Timestamp) {
        let generation = self.cluster.metadata.generation;
        for (kind, assessment) in [
            (TIERED_STORAGE_READY, self.assess_bucket()),
            (BACKED_UP, self.assess_backup()),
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

    /// Returns why the `Restored` condition is false, if it is. `needs_user` selects the reasons
    /// that do not end by waiting, or the others.
    pub fn restore_detail(&self, needs_user: bool) -> Option<ConditionDetail> {
        let (status, detail) = self.assess_restore()?;
        (status == Some(false) && (detail.reason != RESTORING) == needs_user).then_some(detail)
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
            self.pools
                .iter()
                .any(|pool| pool.spec.is_broker() && pool.ids().contains(id))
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

    /// Returns the time of the newest complete restore point. While the brokers do not report one,
    /// the last known time stays, because that is when it is needed.
    pub fn last_restore_point(&self) -> Option<String> {
        let points = self
            .remote_storage()
            .and_then(|report| report.restore_points.as_ref());
        match points.and_then(|points| points.newest_complete_ms) {
            Some(time_ms) => Some(format!("{:.3}", Timestamp::from_millisecond(time_ms).ok()?)),
            None => self.cluster.status.as_ref()?.last_restore_point.clone(),
        }
    }

    fn assess_backup(&self) -> Option<Assessment> {
        self.cluster.spec.tiered_storage.as_ref()?;
        let points = self
            .remote_storage()
            .and_then(|report| report.restore_points.as_ref());
        let Some(points) = points else {
            return Some(unknown(
                "no active controller reports on the restore points".to_owned(),
            ));
        };

        // The report may be from before the brokers got a new list of topics.
        let wanted = self
            .cluster
            .spec
            .config
            .get(BACKUP_TOPICS)
            .map(ToString::to_string);
        let wanted = wanted
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::trim);
        let mut wanted = wanted.filter(|pattern| !pattern.is_empty());
        let lacks_topics =
            wanted.any(|pattern| !points.topic_patterns.iter().any(|other| other == pattern));

        Some(match (&points.problem, points.newest_complete_ms) {
            _ if lacks_topics && !points.is_overdue => {
                unknown(format!("no restore point has all of {BACKUP_TOPICS} yet"))
            }
            (None, Some(_)) => {
                let message = "the newest restore point is recent and complete";
                (
                    Some(true),
                    ConditionDetail::new("RestorePointCurrent", message),
                )
            }
            (None, None) => unknown("the first restore point is being taken".to_owned()),
            (Some(problem), _) => {
                let reason = if points.is_overdue {
                    POINT_OVERDUE
                } else {
                    POINT_INCOMPLETE
                };
                let message = format!("there is no new, complete restore point: {problem}");
                (Some(false), ConditionDetail::new(reason, message))
            }
        })
    }

    fn assess_restore(&self) -> Option<Assessment> {
        let wanted = &self.cluster.spec.tiered_storage.as_ref()?.restore_from;
        let wanted = wanted.as_ref().map(|source| &source.cluster_id);
        let mut conditions = self.cluster.status.iter().flat_map(|old| &old.conditions);
        let before = conditions.find(|old| old.type_ == RESTORED);

        let Some(report) = self.remote_storage() else {
            // Without this, the cluster could become Ready once `restoreFrom` has been removed.
            if let Some(old) = before.filter(|old| old.reason == RESTORING && wanted.is_none()) {
                return Some((Some(false), ConditionDetail::new(RESTORING, &old.message)));
            }
            let wanted = wanted?;
            return Some(match before.filter(|old| old.status == "True") {
                Some(old) => (Some(true), ConditionDetail::new(RESTORED, &old.message)),
                None => unknown(format!(
                    "no broker reports on the restore of cluster {wanted}; see the Ready condition"
                )),
            });
        };

        let failed =
            |reason, message: String| Some((Some(false), ConditionDetail::new(reason, message)));
        // Only ready brokers report, and none becomes ready before `restoreFrom` has been applied.
        let Some(restore) = &report.restore else {
            let cluster = "already had topics";
            return failed(NOT_RESTORED, describe_other_volumes(cluster, wanted?));
        };

        let source = &restore.source;
        let remaining = report.restoring_partitions;
        // Such a cluster lacks topics or ACLs, whatever the spec or an earlier status says.
        if !restore.is_complete {
            let message = format!(
                "the restore from {source} has not created all topics, and consumer groups are \
                 unavailable; if it is no longer running, continue it with `millrace restore`"
            );
            return failed(RESTORING, message);
        }

        if let Some(wanted) = wanted.filter(|wanted| !source.contains(*wanted)) {
            let cluster = format!("was restored from {source}");
            return failed(OTHER_SOURCE, describe_other_volumes(&cluster, wanted));
        }

        // The summary names the new cluster's directory, so it differs after another restore.
        let summary = format!("restored from {source}: {}", restore.summary);
        // After the cluster's restore, the remaining partitions are those of single topics.
        let had_finished = match before {
            Some(old) if wanted.is_none() => old.reason != RESTORING,
            Some(old) => old.message == summary,
            None => wanted.is_none(),
        };
        if remaining > 0 && !had_finished {
            let mut message =
                format!("restoring from {source}, with {remaining} partition(s) to go");
            if let Some(problem) = report.problems.first() {
                message += &format!("; broker {}: {}", problem.broker, problem.reason);
            }
            return failed(RESTORING, message);
        }

        wanted.map(|_| (Some(true), ConditionDetail::new(RESTORED, summary)))
    }
}

/// The volumes may hold the only copy of records, so this must not advise deleting them.
fn describe_other_volumes(cluster: &str, wanted: &str) -> String {
    format!(
        "cluster {wanted} was not restored, because the volumes hold a cluster that {cluster}; \
         remove restoreFrom to keep that one, or restore into a KafkaCluster with another name"
    )
}

fn unknown(message: String) -> Assessment {
    (None, ConditionDetail::new(NOT_REPORTED, message))
}

/// Replaces the existing conditions about the bucket, when a reconcile could not refresh them.
pub fn set_unknown(all: &mut Vec<Condition>, generation: Option<i64>, at: Timestamp) {
    for kind in [TIERED_STORAGE_READY, BACKED_UP] {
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
}

/// Returns an event for each of these conditions that has a new reason, unless it is unknown.
pub fn events(before: &[Condition], after: &[Condition]) -> Vec<EventInfo> {
    let changed = after.iter().filter(|new| {
        let is_same = |old: &Condition| old.type_ == new.type_ && old.reason == new.reason;
        [TIERED_STORAGE_READY, BACKED_UP, RESTORED].contains(&new.type_.as_str())
            && new.reason != NOT_REPORTED
            && !before.iter().any(is_same)
    });
    let event = |condition: &Condition| EventInfo {
        is_warning: condition.status == "False" && condition.reason != RESTORING,
        reason: condition.reason.clone(),
        note: condition.message.clone(),
    };
    changed.map(event).collect()
}
