//! Applies the objects of a KafkaMirror, and follows its pods.
//!
//! Each value of `spec.promote` is attempted once. The status records the result, so that a later
//! change of the patterns or of the image promotes no further topic.

use super::objects::{self, MirrorObjects, PROMOTE};
use super::target::TopicPatterns;
use crate::api::mirror::{Promotion, PromotionResult};
use crate::api::{KafkaMirror, KafkaMirrorStatus};
use crate::dependent::Outcome;
use crate::objects::Kind;
use crate::untrusted::{MAX_MESSAGE_BYTES, cut};
use crate::workload::{Interruption, KafkaAccess, Workload, WorkloadContext, WorkloadPod};
use k8s_openapi::api::batch::v1::JobStatus;

/// The state of a mirror's pods.
pub struct PodOutcomes {
    pub copiers: Outcome,
    /// `Ready` unless a promotion is running or has failed.
    pub promotion: Outcome,
}

pub async fn deploy(
    context: &WorkloadContext,
    workload: &Workload,
    mirror: &KafkaMirror,
    patterns: &TopicPatterns,
    default_image: &str,
    status: &mut KafkaMirrorStatus,
) -> Result<PodOutcomes, Interruption> {
    let spec = &mirror.spec;
    let cluster = spec.cluster_ref.key(mirror);
    let access = context
        .kafka_access(workload, &cluster, spec.user_ref.as_ref())
        .await??;

    // A copier reads the settings for both clusters only at its start.
    let mut versions = vec![context.access_version(workload, &access).await?];
    if let Some(name) = &spec.source.secret_name {
        let source = KafkaAccess::Secret(name.clone());
        versions.push(context.access_version(workload, &source).await?);
    }

    // The Job is deleted only in the reconcile after its result has been stored.
    status
        .promotion
        .take_if(|result| Some(&result.request) != spec.promote.as_ref());
    let pending = spec.promote.as_ref().filter(|_| status.promotion.is_none());

    let builder = MirrorObjects {
        workload,
        spec,
        access: &access,
        default_image,
    };
    let (mut manifests, revision) =
        builder.copiers(&context.operator_namespace, &versions.join(" "));

    // An existing Job is left alone, because a new image or pattern would replace and rerun it.
    let mut kinds = objects::KINDS.to_vec();
    let mut job = None;
    if let Some(request) = pending {
        let revision = objects::promotion_revision(request);
        job = context
            .job_statuses(workload, PROMOTE, &revision)
            .await?
            .pop();
        let names = request.topics.as_deref().unwrap_or_default();
        if job.is_some() {
            kinds.retain(|kind| !matches!(kind, Kind::Job));
        } else if let Some(name) = patterns.find_unselected(names) {
            // The Job would promote this topic, which may belong to another KafkaMirror.
            let error = format!("spec.promote.topics: the mirror's patterns do not select {name}");
            status.promotion = Some(PromotionResult {
                request: request.clone(),
                error: Some(cut(&error, MAX_MESSAGE_BYTES)),
            });
        } else {
            manifests.push(builder.promotion_job(request));
        }
    }
    context.sync(workload, &kinds, &manifests).await?;

    let (promoters, copiers): (Vec<_>, Vec<_>) = context
        .pods(workload)
        .await?
        .into_iter()
        .partition(|pod| pod.component == PROMOTE);
    if let (Some(request), Some(job)) = (pending, &job) {
        status.promotion = find_result(request, job, &promoters);
    }

    let promotion = match &status.promotion {
        Some(PromotionResult {
            error: Some(error), ..
        }) => {
            let message = format!("{error}; change spec.promote.attempt to try again");
            Outcome::rejected("PromotionFailed", message)
        }
        None if pending.is_some() => {
            let pods = Vec::from_iter(&promoters);
            let problem = context.job_problem(workload, &pods).await;
            Outcome::waiting(
                "Promoting",
                problem.as_deref().unwrap_or("the promotion is running"),
            )
        }
        _ => Outcome::Ready,
    };
    let copiers = context
        .rollout(workload, &copiers, &revision, spec.replicas)
        .await;
    Ok(PodOutcomes { copiers, promotion })
}

/// Returns the result of the Job for `request`, if that Job has ended.
fn find_result(
    request: &Promotion,
    job: &JobStatus,
    pods: &[WorkloadPod],
) -> Option<PromotionResult> {
    let revision = objects::promotion_revision(request);
    let result = |error| PromotionResult {
        request: request.clone(),
        error,
    };
    if job.succeeded > Some(0) {
        return Some(result(None));
    }

    // Only the pod has the error message, but a drain may have deleted the pod.
    let has_job_failed = job
        .conditions
        .iter()
        .flatten()
        .any(|condition| condition.type_ == "Failed" && condition.status == "True");
    let failed = pods
        .iter()
        .find(|pod| pod.revision == revision && pod.has_ended && !pod.has_succeeded);
    let problem = failed
        .and_then(|pod| pod.problem.as_deref())
        .unwrap_or("the pod was stopped");
    (has_job_failed || failed.is_some()).then(|| result(Some(cut(problem, MAX_MESSAGE_BYTES))))
}
