//! The KafkaMirror controller.
//!
//! - `objects.rs` builds the pods that run `millracectl mirror`, and `deploy.rs` applies them.
//! - `target.rs` reads the topics' state from the target cluster, so it needs no running copier.
//! - `progress.rs` turns that state into the status, without I/O.
//! - `awaited.rs` tells other controllers which topics a mirror is about to copy.
//!
//! **Invariant:** the operator never connects to the source, and only reads from the target. Pods
//! make every change, including a promotion, so the ACLs of the mirror's KafkaUser apply.

pub mod awaited;
mod deploy;
mod objects;
mod progress;
mod target;

use crate::api::conditions::Condition;
use crate::api::mirror::MirrorProgress;
use crate::api::validation::MIRRORS;
use crate::api::{KafkaMirror, KafkaMirrorStatus};
use crate::cluster::Error;
use crate::controller::{Failure, Reconciler};
use crate::dependent::Outcome;
use crate::object_key::ObjectKey;
use crate::report::HasConditions;
use crate::scheduler::Action;
use crate::validation_cache::ValidationCache;
use crate::workload::{self, Interruption, Workload, WorkloadContext, WorkloadResource};
use jiff::Timestamp;
use millrace_mirror::State;
use std::sync::Arc;
use target::TopicPatterns;

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>, default_image: String) {
    let reconciler = MirrorReconciler {
        context: context.clone(),
        default_image,
        validation: ValidationCache::default(),
    };
    context.run(|_| reconciler).await;
}

impl WorkloadResource for KafkaMirror {
    fn ready_message(&self, status: &KafkaMirrorStatus) -> String {
        progress::ready_message(&status.progress)
    }

    fn outcome_fields(status: &mut KafkaMirrorStatus) -> (&mut Option<i64>, &mut Vec<Condition>) {
        (&mut status.observed_generation, &mut status.conditions)
    }
}

impl HasConditions for KafkaMirrorStatus {
    fn conditions(&self) -> &[Condition] {
        &self.conditions
    }
}

struct MirrorReconciler {
    context: Arc<WorkloadContext>,
    default_image: String,
    validation: ValidationCache,
}

impl Reconciler<KafkaMirror> for MirrorReconciler {
    type Error = Error;

    async fn reconcile(&self, mirror: &KafkaMirror) -> Result<Action, Error> {
        // Kubernetes deletes the pods, and the topics stay as they are.
        if mirror.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }

        let mut status = mirror.status.clone().unwrap_or_default();
        let (outcome, current) = match self.sync(mirror, &mut status).await {
            Ok(result) => result,
            Err(Interruption::Report(outcome)) => (outcome, MirrorProgress::default()),
            Err(Interruption::Retry(error)) => return Err(error),
        };

        progress::record(&mut status, current, Timestamp::now());
        self.context.report(mirror, status, &outcome).await?;
        Ok(workload::requeue(&outcome))
    }

    fn is_transient(error: &Error) -> bool {
        workload::is_transient(error)
    }

    async fn report_failure(
        &self,
        mirror: &KafkaMirror,
        failure: &Failure<Error>,
    ) -> Result<(), Error> {
        self.context.report_failure(mirror, failure).await
    }

    fn forget(&self, key: &ObjectKey) {
        self.validation.forget(key);
    }
}

impl MirrorReconciler {
    async fn sync(
        &self,
        mirror: &KafkaMirror,
        status: &mut KafkaMirrorStatus,
    ) -> Result<(Outcome, MirrorProgress), Interruption> {
        let context = &*self.context;
        let workload =
            Workload::new(mirror, "mirror", &mirror.spec.template).with_user_ids(context.user_ids);
        context.check(mirror, &workload, &MIRRORS, &self.validation)?;
        let patterns = TopicPatterns::compile(&mirror.spec)?;

        let image = &self.default_image;
        let pods = deploy::deploy(context, &workload, mirror, &patterns, image, status).await?;
        let (topics, current) = match target::read_topics(context, mirror, patterns).await {
            Ok(topics) => {
                let outcome = progress::unknown_topics(&mirror.spec, &topics)
                    .unwrap_or_else(|| progress::outcome(&topics));
                (outcome, progress::summarize(topics))
            }
            Err(outcome) => (outcome, MirrorProgress::default()),
        };

        // The copiers no longer matter once all topics are promoted, and the source may be gone.
        let is_promoted = current.state.as_deref() == Some(State::Promoted.name());
        let outcome = if pods.promotion != Outcome::Ready {
            pods.promotion
        } else if pods.copiers != Outcome::Ready && !is_promoted {
            pods.copiers
        } else {
            topics
        };
        Ok((outcome, current))
    }
}
