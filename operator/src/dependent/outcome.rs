//! The outcome of a reconcile, and the conditions and the requeue interval that follow from it.

use super::owner::TAKEN;
use crate::api::conditions::{self, Condition, READY, RECONCILING, STALLED};
use crate::object_key::ObjectKey;
use crate::scheduler::Action;
use jiff::Timestamp;
use std::time::Duration;

/// The requeue interval while waiting for a temporary condition to clear.
pub const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// The periodic resync interval, after which manual changes in Kafka are reverted.
const RESYNC_INTERVAL: Duration = Duration::from_secs(120);

/// The outcome of a reconcile, with a reason and a message for the user.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    Ready,
    /// Waiting for a temporary condition to clear.
    Waiting {
        reason: &'static str,
        message: String,
    },
    /// Needs user action.
    Rejected {
        reason: &'static str,
        message: String,
    },
}

/// An early exit from a reconcile: either an outcome to write to the status, or an error to retry.
pub enum Interruption<E> {
    Report(Outcome),
    Retry(E),
}

impl<E> From<Outcome> for Interruption<E> {
    fn from(outcome: Outcome) -> Interruption<E> {
        Interruption::Report(outcome)
    }
}

impl Outcome {
    pub fn waiting(reason: &'static str, message: impl Into<String>) -> Outcome {
        let message = message.into();
        Outcome::Waiting { reason, message }
    }

    pub fn rejected(reason: &'static str, message: impl Into<String>) -> Outcome {
        let message = message.into();
        Outcome::Rejected { reason, message }
    }

    pub fn failing(cause: &impl std::error::Error) -> Outcome {
        let message = format!("reconciling keeps failing and will be retried: {cause}");
        Outcome::waiting("Failing", message)
    }

    pub fn cluster_does_not_answer(cluster: &ObjectKey, cause: &impl std::error::Error) -> Outcome {
        let message = format!("requests to the brokers of {cluster} keep failing: {cause}");
        Outcome::waiting("ClusterDoesNotAnswer", message)
    }

    pub fn no_cluster(cluster: &ObjectKey) -> Outcome {
        Outcome::waiting(
            "NoCluster",
            format!("KafkaCluster {cluster} does not exist in the namespaces that are watched"),
        )
    }

    pub fn cluster_not_ready(cluster: &ObjectKey) -> Outcome {
        Outcome::waiting(
            "ClusterNotReady",
            format!("no broker of {cluster} is ready"),
        )
    }

    pub fn requeue(&self) -> Action {
        Action::requeue(match self {
            // The deletion of a rival triggers no reconcile, and the check needs no request.
            Outcome::Waiting { .. } | Outcome::Rejected { reason: TAKEN, .. } => POLL_INTERVAL,
            Outcome::Ready | Outcome::Rejected { .. } => RESYNC_INTERVAL,
        })
    }

    pub fn set_conditions(
        &self,
        all: &mut Vec<Condition>,
        ready_message: &str,
        generation: Option<i64>,
        at: Timestamp,
    ) {
        let (kind, reason, message) = match self {
            Outcome::Ready => (None, "Ready", ready_message),
            Outcome::Waiting { reason, message } => (Some(RECONCILING), *reason, message.as_str()),
            Outcome::Rejected { reason, message } => (Some(STALLED), *reason, message.as_str()),
        };
        conditions::set(all, READY, kind.is_none(), reason, message, generation, at);
        for other in [RECONCILING, STALLED] {
            if kind == Some(other) {
                conditions::set(all, other, true, reason, message, generation, at)
            } else {
                conditions::clear(all, other)
            }
        }
    }
}
