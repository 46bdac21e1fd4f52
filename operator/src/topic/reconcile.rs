//! Reconciles one KafkaTopic.

use super::TopicOwners;
use super::creation::CreationBatcher;
use super::decide::{self, AvailableBrokers, Decision, TopicAction, TopicState};
use super::ownership::{self, CreatedTopics};
use super::{finalize, kafka, status};
use crate::api::grant::Access;
use crate::api::{KafkaCluster, KafkaTopic, KafkaTopicStatus, validation};
use crate::clients::{ClusterEndpoint, KafkaClients};
use crate::cluster;
use crate::controller::{Failure, Reconciler, is_stale_write};
use crate::dependent::ledger::{Owners, OwnershipLedger};
use crate::dependent::name_index::NameIndex;
use crate::dependent::owner::{self, ADOPTION_NOT_ALLOWED, Contender as _};
use crate::dependent::{self, Dependent as _, Outcome, finalizer};
use crate::events::EventInfo;
use crate::object_key::ObjectKey;
use crate::report::StatusReporter;
use crate::runtime::ControllerRuntime;
use crate::scheduler::Action;
use crate::scope::WatchScope;
use crate::validation_cache::ValidationCache;
use jiff::Timestamp;
use kube::Resource as _;
use kube::runtime::reflector::Store;
use millrace_client::uuid;
use millrace_client::wire::ErrorCode;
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
    pub(super) scope: WatchScope,
    pub(super) reporter: StatusReporter,
    pub(super) clusters: Store<cluster::GuardedCluster>,
    topics: NameIndex<KafkaTopic>,
    pub(super) ledger: Arc<OwnershipLedger<KafkaTopic>>,
    pub(super) clients: Arc<KafkaClients>,
    validation: ValidationCache,
    creations: CreationBatcher,
    pub(super) created: CreatedTopics,
    pub(super) deletions: finalize::PendingDeletions,
}

impl TopicReconciler {
    pub fn new(
        runtime: &ControllerRuntime,
        clusters: Store<cluster::GuardedCluster>,
        topics: TopicOwners,
    ) -> TopicReconciler {
        TopicReconciler {
            scope: runtime.scope.clone(),
            reporter: runtime.reporter.clone(),
            ledger: topics.ledger,
            clusters,
            topics: NameIndex::new(topics.objects),
            clients: runtime.clients.clone(),
            validation: ValidationCache::default(),
            creations: CreationBatcher::default(),
            created: CreatedTopics::default(),
            deletions: Default::default(),
        }
    }
}

impl Reconciler<KafkaTopic> for TopicReconciler {
    type Error = Error;

    async fn reconcile(&self, topic: &KafkaTopic) -> Result<Action, Error> {
        let cluster_key = topic.cluster_key();
        let cluster = dependent::find_cluster(&self.clusters, &cluster_key);
        let cluster = cluster.as_deref();
        self.created.forget_outdated(topic);

        if topic.metadata.deletion_timestamp.is_some() {
            return self.finalize(topic).await;
        }
        let needs_finalizer = finalize::needs_finalizer(topic);
        if finalizer::is_present::<KafkaTopic>(topic) != needs_finalizer {
            finalizer::set_present::<KafkaTopic>(&self.scope.client, topic, needs_finalizer)
                .await?;
            // The write triggers the next reconcile. A status written by this one would conflict.
            return Ok(Action::await_change());
        }

        let parsed = cluster.and_then(|cluster| cluster.0.as_ref().ok());
        let owners = self.ledger.read_for(parsed, topic).await?;
        let resolved = self.resolve(topic, &cluster_key, cluster, &owners);
        if let Err(outcome) = &resolved
            && let Some(cluster) = parsed
            && topic.access(cluster).is_none()
        {
            return self
                .report_without_access(topic, cluster, &owners, outcome)
                .await;
        }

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

        let (endpoint, access) = match resolved {
            Ok(resolved) => resolved,
            Err(outcome) => return self.report(topic, None, &outcome).await,
        };
        let name = topic.topic_name();
        let (state, brokers) = kafka::fetch_state(&self.clients, &endpoint, topic).await?;
        let is_managed = state
            .as_ref()
            .is_some_and(|state| self.created.is_managed(topic, &state.id));

        if let Some(state) = &state
            && access != Access::Adopt
            && !self.created.is_owned(topic, &state.id, &owners)
        {
            let message = format!(
                "topic {name} already exists; choose another name, or ask the owner of \
                 KafkaCluster {cluster_key} to set adoptExisting: true in this namespace's entry \
                 in spec.grants"
            );
            let reason = ADOPTION_NOT_ALLOWED;
            let outcome = Outcome::Rejected { reason, message };
            return self.report_unadopted(topic, &state.id, &outcome).await;
        }

        let status = parsed.and_then(|cluster| cluster.status.as_ref());
        let available = AvailableBrokers {
            brokers: &brokers,
            expected: status.map_or(0, |status| status.replicas),
        };
        let mut decision = decide::decide(topic, state.as_ref(), is_managed, available);

        if let (TopicAction::Reassign(_), Some(state)) = (&decision.action, &state) {
            let prepared = kafka::prepare_reassignment(
                &self.clients,
                &endpoint,
                name,
                state.partitions.clone(),
                brokers.clone(),
            );
            match &prepared.await? {
                Some(brokers) => {
                    decision = decide::decide(
                        topic,
                        Some(state),
                        is_managed,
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
        let outcome = match &action {
            TopicAction::Idle if rejections.is_empty() => state
                .as_ref()
                .map_or(Outcome::Ready, TopicState::availability),
            TopicAction::Idle | TopicAction::SkipAdoption => Outcome::Rejected {
                reason: "Rejected",
                message: rejections.join("; "),
            },
            TopicAction::Wait { reason, message } => Outcome::Waiting {
                reason,
                message: message.clone(),
            },
            action => match self.execute(topic, &endpoint, action.clone()).await {
                Ok(()) => {
                    tracing::info!(
                        topic = %ObjectKey::of(topic),
                        cluster = %cluster_key,
                        ?action,
                        "applied a topic change"
                    );
                    if access != Access::Adopt
                        && let Some((cluster, id)) = parsed.zip(self.created.unrecorded_id(topic))
                    {
                        return self.report_created(topic, cluster, &id).await;
                    }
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
                    reason: "RejectedByCluster",
                    message: error.to_string(),
                },
            },
        };

        // Removing a refused object must not delete a topic that existed before it.
        if let Some(state) = &state
            && !is_managed
            && matches!(outcome, Outcome::Rejected { .. })
        {
            return self.report_unadopted(topic, &state.id, &outcome).await;
        }
        if let Some((cluster, state)) = parsed.zip(state.as_ref())
            && let Some(refusal) = self.ledger.record(cluster, topic, &state.id).await?
        {
            return self.report(topic, None, &refusal).await;
        }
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

    async fn report_failure(
        &self,
        topic: &KafkaTopic,
        failure: &Failure<Error>,
    ) -> Result<(), Error> {
        let outcome = match failure {
            Failure::Reconcile(Error::Kafka(error)) => {
                Outcome::cluster_does_not_answer(&topic.cluster_key(), error)
            }
            _ => Outcome::failing(failure),
        };
        self.report(topic, None, &outcome).await.map(drop)
    }

    fn observe(&self, key: &ObjectKey) {
        self.topics.update(key);
    }

    fn forget(&self, key: &ObjectKey) {
        self.validation.forget(key);
        self.created.forget(key);
        self.deletions.forget(key);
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
        owners: &Owners,
    ) -> Result<(ClusterEndpoint, Access), Outcome> {
        let cluster = dependent::parsed(cluster, cluster_key)?;
        let access = ownership::access(topic, topic.topic_name(), cluster)?;
        if let Some(other) = owner::rival(&self.topics, topic, cluster, owners) {
            return Err(owner::taken("topic", topic, access, &other));
        }
        Ok((dependent::endpoint(cluster)?, access))
    }

    pub(super) async fn report(
        &self,
        topic: &KafkaTopic,
        state: Option<&TopicState>,
        outcome: &Outcome,
    ) -> Result<Action, Error> {
        let status = status::build(topic, state, outcome, Timestamp::now());
        self.write_status(topic, &status).await?;
        Ok(outcome.requeue())
    }

    /// Stores the ID of a new topic that the object would not be allowed to adopt. The next
    /// reconcile may wait behind thousands of others, and a restart until then would lose the ID.
    async fn report_created(
        &self,
        topic: &KafkaTopic,
        cluster: &KafkaCluster,
        id: &str,
    ) -> Result<Action, Error> {
        if let Some(refusal) = self.ledger.record(cluster, topic, id).await? {
            return self.report(topic, None, &refusal).await;
        }
        let status = status::created(topic, id, Timestamp::now());
        self.write_status(topic, &status).await?;
        // The write normally triggers the next reconcile much sooner.
        Ok(Action::requeue(dependent::POLL_INTERVAL))
    }

    /// Reports why the existing topic with this ID is not adopted.
    async fn report_unadopted(
        &self,
        topic: &KafkaTopic,
        id: &str,
        outcome: &Outcome,
    ) -> Result<Action, Error> {
        let status = status::unadopted(topic, id, outcome, Timestamp::now());
        self.write_status(topic, &status).await?;
        Ok(outcome.requeue())
    }

    /// An object that has lost its grant keeps ownership only until another object adopts the
    /// topic. It would otherwise take the topic back when the grant returns.
    async fn report_without_access(
        &self,
        topic: &KafkaTopic,
        cluster: &KafkaCluster,
        owners: &Owners,
        outcome: &Outcome,
    ) -> Result<Action, Error> {
        let mut status = status::build(topic, None, outcome, Timestamp::now());
        let mut action = outcome.requeue();
        if owner::is_owned_by_another(&self.topics, topic, cluster, owners) {
            self.created.forget(&ObjectKey::of(topic));
            status::clear_topic(&mut status);
        } else if topic.owned_id().or(topic.previous_topic_id()).is_some() {
            // An adoption by another object triggers no reconcile, and the check needs no request.
            action = Action::requeue(dependent::POLL_INTERVAL);
        }
        self.write_status(topic, &status).await?;
        Ok(action)
    }

    async fn write_status(
        &self,
        topic: &KafkaTopic,
        status: &KafkaTopicStatus,
    ) -> Result<(), Error> {
        self.reporter
            .report(topic, topic.status.as_ref(), status)
            .await?;
        let known = topic.status.as_ref().and_then(|old| old.recreated.as_ref());
        if let Some(recreation) = status.recreated.as_ref().filter(|new| known != Some(new)) {
            let event = EventInfo {
                is_warning: true,
                reason: "Recreated".to_owned(),
                note: format!("the topic {}", status::describe(recreation)),
            };
            tracing::info!(topic = %ObjectKey::of(topic), "{}", event.note);
            let reference = topic.object_ref(&());
            self.reporter.events.publish(&reference, &event).await;
        }
        Ok(())
    }

    async fn execute(
        &self,
        topic: &KafkaTopic,
        endpoint: &ClusterEndpoint,
        action: TopicAction,
    ) -> Result<(), millrace_client::Error> {
        let TopicAction::Create(new) = action else {
            return kafka::alter(&self.clients, endpoint, topic.topic_name(), action).await;
        };
        let created = self.creations.create(&self.clients, endpoint, new).await?;
        self.created.record(topic, uuid::to_text(created.id));

        // The operator never undeletes, because the deletion may have been meant to drop the records.
        if let Some(deleted) = &created.deleted_namesake {
            let event = EventInfo {
                is_warning: true,
                reason: "DeletedTopicKept".to_owned(),
                note: status::describe_deleted_namesake(deleted),
            };
            tracing::info!(topic = %ObjectKey::of(topic), "{}", event.note);
            let reference = topic.object_ref(&());
            self.reporter.events.publish(&reference, &event).await;
        }
        Ok(())
    }
}
