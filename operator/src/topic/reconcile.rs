//! Reconciles one KafkaTopic.

use super::GuardedTopic;
use super::decide::{self, AvailableBrokers, Decision, TopicAction, TopicState};
use super::ownership::{self, ADOPTION_NOT_ALLOWED, CreatedTopics};
use super::{kafka, status};
use crate::api::grant::{self, Access, Denial};
use crate::api::topic::TopicDeletionPolicy;
use crate::api::{KafkaCluster, KafkaTopic, validation};
use crate::clients::{ClusterEndpoint, KafkaClients};
use crate::cluster;
use crate::controller::{Reconciler, is_stale_write};
use crate::dependent::{self, Dependent as _, Outcome, finalizer};
use crate::object_key::ObjectKey;
use crate::preconditions;
use crate::report::StatusReporter;
use crate::runtime::ControllerRuntime;
use crate::validation_cache::ValidationCache;
use jiff::Timestamp;
use kube::runtime::controller::Action;
use kube::runtime::reflector::Store;
use kube::{Client, ResourceExt as _};
use millrace_client::wire::ErrorCode;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The delay before the next step, after the cluster has accepted a change.
const NEXT_STEP_DELAY: Duration = Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("Kafka request failed: {0}")]
    Kafka(#[from] millrace_client::Error),
}

pub struct TopicReconciler {
    client: Client,
    reporter: StatusReporter,
    clusters: Store<cluster::GuardedCluster>,
    topics: Store<GuardedTopic>,
    clients: Arc<KafkaClients>,
    validation: ValidationCache,
    created: CreatedTopics,
}

impl TopicReconciler {
    pub fn new(
        runtime: &ControllerRuntime,
        clusters: Store<cluster::GuardedCluster>,
        topics: Store<GuardedTopic>,
    ) -> TopicReconciler {
        TopicReconciler {
            client: runtime.scope.client.clone(),
            reporter: runtime.reporter.clone(),
            clusters,
            topics,
            clients: runtime.clients.clone(),
            validation: ValidationCache::default(),
            created: CreatedTopics::default(),
        }
    }
}

impl Reconciler<KafkaTopic> for TopicReconciler {
    type Error = Error;

    async fn reconcile(&self, topic: &KafkaTopic) -> Result<Action, Error> {
        let cluster_key = topic.cluster_key();
        let cluster = dependent::find_cluster(&self.clusters, &cluster_key);
        let cluster = cluster.as_deref();
        if topic.metadata.deletion_timestamp.is_some() {
            return self.finalize(topic, &cluster_key, cluster).await;
        }
        self.sync_finalizer(topic).await?;
        let check = || validation::topic(topic);
        let generation = topic.metadata.generation;
        if let Some(message) =
            self.validation
                .validation_error(&ObjectKey::of(topic), generation, check)
        {
            let reason = "Invalid";
            let outcome = Outcome::Rejected { reason, message };
            return self.report(topic, None, &outcome).await;
        }
        let (endpoint, access) = match self.resolve(topic, &cluster_key, cluster) {
            Ok(resolved) => resolved,
            Err(outcome) => return self.report(topic, None, &outcome).await,
        };
        let name = topic.topic_name();
        let (state, brokers) = kafka::fetch_state(&self.clients, &endpoint, name).await?;
        if let Some(state) = &state
            && access != Access::Adopt
            && !self.created.is_owned(topic, &state.id)
        {
            let message = format!(
                "topic {name} already exists; choose another name, or ask the owner of \
                 KafkaCluster {cluster_key} to set adoptExisting: true in this namespace's entry \
                 in spec.grants"
            );
            let reason = ADOPTION_NOT_ALLOWED;
            let outcome = Outcome::Rejected { reason, message };
            return self.report(topic, None, &outcome).await;
        }
        let status = cluster.and_then(|cluster| cluster.0.as_ref().ok()?.status.as_ref());
        let available = AvailableBrokers {
            brokers: &brokers,
            expected: status.map_or(0, |status| status.replicas),
        };
        let mut decision = decide::decide(topic, state.as_ref(), available);
        if let (TopicAction::Reassign(_), Some(state)) = (&decision.action, &state) {
            let prepared = kafka::prepare_reassignment(
                &self.clients,
                &endpoint,
                name,
                state.partitions.clone(),
                brokers.clone(),
            );
            match &prepared.await {
                Some(brokers) => {
                    decision = decide::decide(
                        topic,
                        Some(state),
                        AvailableBrokers {
                            brokers,
                            ..available
                        },
                    )
                }
                None => decision.action = TopicAction::wait_for_reassignment(),
            }
        }
        let Decision { action, rejections } = decision;
        let state = state.filter(|_| !matches!(action, TopicAction::SkipAdoption));
        let outcome = match &action {
            TopicAction::Idle if rejections.is_empty() => Outcome::Ready,
            TopicAction::Idle | TopicAction::SkipAdoption => Outcome::Rejected {
                reason: "Refused",
                message: rejections.join("; "),
            },
            TopicAction::Wait { reason, message } => Outcome::Waiting {
                reason,
                message: message.clone(),
            },
            action => match kafka::execute(&self.clients, &endpoint, name, action.clone()).await {
                Ok(created) => {
                    if let Some(id) = created {
                        self.created.record(topic, id);
                    }
                    tracing::info!(
                        topic = %ObjectKey::of(topic),
                        cluster = %cluster_key,
                        ?action,
                        "applied a topic change"
                    );
                    return Ok(Action::requeue(NEXT_STEP_DELAY));
                }
                // The topic was just created, and the broker that described it had stale metadata.
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                    return Ok(Action::requeue(NEXT_STEP_DELAY));
                }
                Err(error) if error.is_retriable() => return Err(error.into()),
                // The cluster's default replication factor was used, which is not checked
                // beforehand.
                Err(error)
                    if error.code() == Some(ErrorCode::InvalidReplicationFactor)
                        && available.any_down() =>
                {
                    Outcome::Waiting {
                        reason: "BrokersAway",
                        message: error.to_string(),
                    }
                }
                Err(error) => Outcome::Rejected {
                    reason: "RefusedByCluster",
                    message: error.to_string(),
                },
            },
        };
        self.report(topic, state.as_ref(), &outcome).await
    }

    /// Retriable Kafka errors count as transient, because the cluster's own status reports its
    /// problems.
    fn is_transient(error: &Error) -> bool {
        match error {
            Error::Api(error) => is_stale_write(error),
            Error::Kafka(error) => error.is_retriable(),
        }
    }

    async fn report_failure(&self, topic: &KafkaTopic, error: &Error) {
        let Error::Kafka(error) = error else {
            return;
        };
        let cluster_key = topic.cluster_key();
        let message = format!("requests to the brokers of {cluster_key} keep failing: {error}");
        let reason = "ClusterDoesNotAnswer";
        let outcome = Outcome::Waiting {
            reason,
            message: with_retain_hint(topic, message),
        };
        if let Err(error) = self.report(topic, None, &outcome).await {
            tracing::debug!(
                topic = %ObjectKey::of(topic),
                %error,
                "cannot write the status; will retry"
            );
        }
    }

    fn forget(&self, key: &ObjectKey) {
        self.validation.forget(key);
        self.created.forget(key);
    }
}

impl TopicReconciler {
    /// Returns the endpoint of the topic's cluster and the access that it grants, or the reason why
    /// the topic cannot be reconciled.
    fn resolve(
        &self,
        topic: &KafkaTopic,
        cluster_key: &ObjectKey,
        cluster: Option<&cluster::GuardedCluster>,
    ) -> Result<(ClusterEndpoint, Access), Outcome> {
        let rejected = |reason, message| Err(Outcome::Rejected { reason, message });
        let cluster = dependent::parsed(cluster, cluster_key)?;
        let namespace = topic.namespace().unwrap_or_default();
        let access = match access(topic, cluster_key, cluster) {
            Ok(access) => access,
            Err(Denial::NoGrant) => {
                let message = format!(
                    "KafkaCluster {cluster_key} does not allow topics from this namespace; add \
                     {namespace} to its spec.allowedNamespaces or spec.grants"
                );
                return rejected("NotAllowed", message);
            }
            Err(Denial::OutsidePrefixes(prefixes)) => {
                let message = format!(
                    "KafkaCluster {cluster_key} allows this namespace only topic names that start \
                     with {}; use such a name, or extend its spec.grants",
                    prefixes.join(" or ")
                );
                return rejected("NotAllowed", message);
            }
        };
        if let Some(other) = self.older_duplicate(topic, cluster_key, cluster) {
            let message = format!(
                "topic {} is already managed by the older KafkaTopic {other}; delete one of the \
                 two",
                topic.topic_name()
            );
            return rejected("Taken", message);
        }
        match ClusterEndpoint::of(cluster) {
            Some(endpoint) => Ok((endpoint, access)),
            None => Err(Outcome::cluster_not_ready(cluster_key)),
        }
    }

    /// Returns an older KafkaTopic for the same topic, ignoring those that may not manage it.
    fn older_duplicate(
        &self,
        topic: &KafkaTopic,
        cluster_key: &ObjectKey,
        cluster: &KafkaCluster,
    ) -> Option<ObjectKey> {
        let age = |other: &KafkaTopic| (other.metadata.creation_timestamp.clone(), other.uid());
        let is_older_duplicate = |other: &GuardedTopic| {
            let Ok(other) = &other.0 else {
                return false;
            };
            other.topic_name() == topic.topic_name()
                && other.uid() != topic.uid()
                && other.cluster_key() == *cluster_key
                && access(other, cluster_key, cluster).is_ok()
                && !ownership::is_adoption_denied(other)
                && age(other) < age(topic)
        };
        let duplicate = self.topics.find(is_older_duplicate)?;
        Some(ObjectKey::of(duplicate.as_ref()))
    }

    async fn report(
        &self,
        topic: &KafkaTopic,
        state: Option<&TopicState>,
        outcome: &Outcome,
    ) -> Result<Action, Error> {
        let status = status::build(topic, state, outcome, Timestamp::now());
        self.reporter
            .report(topic, topic.status.as_ref(), &status)
            .await?;
        Ok(outcome.requeue())
    }

    /// Ensures that the finalizer is present exactly if `deletionPolicy` is `Delete`.
    async fn sync_finalizer(&self, topic: &KafkaTopic) -> Result<(), Error> {
        let needs_finalizer = topic.spec.deletion_policy == TopicDeletionPolicy::Delete;
        if finalizer::is_present::<KafkaTopic>(topic) != needs_finalizer {
            finalizer::set_present::<KafkaTopic>(&self.client, topic, needs_finalizer).await?;
        }
        Ok(())
    }

    /// Deletes the topic if required, and then removes the finalizer. If the cluster no longer
    /// exists, there is nothing to delete or wait for.
    async fn finalize(
        &self,
        topic: &KafkaTopic,
        cluster_key: &ObjectKey,
        cluster: Option<&cluster::GuardedCluster>,
    ) -> Result<Action, Error> {
        if !finalizer::is_present::<KafkaTopic>(topic) {
            return Ok(Action::await_change());
        }
        let should_delete = topic.spec.deletion_policy == TopicDeletionPolicy::Delete;
        let ids = if should_delete && dependent::is_live(cluster) {
            self.created.owned_ids(topic)
        } else {
            BTreeSet::new()
        };
        for id in ids.iter().map(String::as_str) {
            // The watch may not yet show that the user has chosen to keep the topic.
            preconditions::check_unchanged(&self.client, topic).await?;
            match self.resolve(topic, cluster_key, cluster) {
                Ok((endpoint, _)) if !self.may_delete(topic, &endpoint, id).await? => {}
                Ok((endpoint, _)) => match kafka::delete(&self.clients, &endpoint, id).await {
                    Ok(()) => {
                        tracing::info!(
                            topic = %ObjectKey::of(topic),
                            cluster = %cluster_key,
                            id,
                            "deleted the topic"
                        );
                    }
                    Err(error) if error.is_retriable() => return Err(error.into()),
                    Err(error) => {
                        let reason = "RefusedByCluster";
                        let message = format!("cannot delete the topic: {error}");
                        let outcome = Outcome::Rejected {
                            reason,
                            message: with_retain_hint(topic, message),
                        };
                        return self.report(topic, None, &outcome).await;
                    }
                },
                Err(Outcome::Rejected { .. } | Outcome::Ready) => {}
                Err(Outcome::Waiting { reason, message }) => {
                    let message = with_retain_hint(topic, message);
                    let outcome = Outcome::Waiting { reason, message };
                    return self.report(topic, None, &outcome).await;
                }
            }
        }
        finalizer::set_present::<KafkaTopic>(&self.client, topic, false).await?;
        Ok(Action::await_change())
    }

    /// Returns whether the topic with this ID may be deleted. For another namespace, the ID must
    /// belong to the granted name, because the namespace's users may be able to write the status.
    async fn may_delete(
        &self,
        topic: &KafkaTopic,
        endpoint: &ClusterEndpoint,
        id: &str,
    ) -> Result<bool, Error> {
        if topic.namespace() == Some(topic.cluster_key().namespace) {
            return Ok(true);
        }
        let (state, _) = kafka::fetch_state(&self.clients, endpoint, topic.topic_name()).await?;
        Ok(state.is_some_and(|state| state.id == id))
    }
}

/// If the object is being deleted, appends a hint on how to delete it without its topic.
fn with_retain_hint(topic: &KafkaTopic, message: String) -> String {
    match topic.metadata.deletion_timestamp {
        Some(_) => format!(
            "{message}; to delete this object and keep its topic, set deletionPolicy: Retain"
        ),
        None => message,
    }
}

/// Returns what the cluster allows the KafkaTopic to do with its topic.
fn access(
    topic: &KafkaTopic,
    cluster_key: &ObjectKey,
    cluster: &KafkaCluster,
) -> Result<Access, Denial> {
    let namespace = topic.namespace().unwrap_or_default();
    if namespace == cluster_key.namespace {
        return Ok(Access::Adopt);
    }
    grant::access(&cluster.spec.topic_grants(), &namespace, topic.topic_name())
}
