//! Reconciles one KafkaSchema.

use super::registry::{RegisteredVersion, SubjectClient};
use super::{Error, Interruption, login, ownership};
use crate::api::conditions::Condition;
use crate::api::grant::Access;
use crate::api::schema::CompatibilityLevel;
use crate::api::validation::SCHEMAS;
use crate::api::{KafkaCluster, KafkaSchema, KafkaSchemaStatus};
use crate::apply::Applier;
use crate::controller::{Failure, Reconciler};
use crate::dependent::ledger::{Owners, OwnershipLedger};
use crate::dependent::name_index::NameIndex;
use crate::dependent::{self, Dependent as _, Outcome, owner};
use crate::gateway;
use crate::mirror::awaited;
use crate::object_key::ObjectKey;
use crate::report::HasConditions;
use crate::scheduler::Action;
use crate::topic::{self, TopicOwners};
use crate::validation_cache::ValidationCache;
use crate::workload::{self, WorkloadContext, WorkloadResource};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use millrace_client::Client;
use std::sync::Arc;

/// The longest text that the registry stores for one version.
const MAX_STORED_BYTES: usize = 512 << 10;

pub struct SchemaReconciler {
    context: Arc<WorkloadContext>,
    schemas: NameIndex<KafkaSchema>,
    ledger: OwnershipLedger<KafkaSchema>,
    topics: TopicOwners,
    /// The context's applier would evict the gateway's cache entry, which covers KafkaUsers too.
    applier: Applier,
    validation: ValidationCache,
}

impl Reconciler<KafkaSchema> for SchemaReconciler {
    type Error = Error;

    async fn reconcile(&self, schema: &KafkaSchema) -> Result<Action, Error> {
        if schema.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }

        let mut status = schema.status.clone().unwrap_or_default();
        status.subject = Some(schema.subject().to_owned());
        let outcome = match self.sync(schema, &mut status).await {
            Ok(()) => Outcome::Ready,
            Err(Interruption::Report(outcome)) => outcome,
            Err(Interruption::Retry(error)) => return Err(error),
        };
        self.context.report(schema, status, &outcome).await?;

        // A rejection is polled, because a new grant or referenced version triggers no reconcile.
        Ok(match outcome {
            Outcome::Ready => outcome.requeue(),
            _ => workload::requeue(&outcome),
        })
    }

    /// The cluster's own status reports the problems of its brokers and its gateway.
    fn is_transient(error: &Error) -> bool {
        match error {
            Error::Kubernetes(error) => workload::is_transient(error),
            Error::Kafka(error) => error.is_retriable(),
            Error::Registry(_) => true,
        }
    }

    async fn report_failure(
        &self,
        schema: &KafkaSchema,
        failure: &Failure<Error>,
    ) -> Result<(), Error> {
        let status = schema.status.clone().unwrap_or_default();
        let outcome = Outcome::failing(failure);
        Ok(self.context.report(schema, status, &outcome).await?)
    }

    fn observe(&self, key: &ObjectKey) {
        self.schemas.update(key);
    }

    fn forget(&self, key: &ObjectKey) {
        self.validation.forget(key);
    }
}

impl SchemaReconciler {
    pub fn new(
        context: Arc<WorkloadContext>,
        schemas: Store<DeserializeGuard<KafkaSchema>>,
        topics: TopicOwners,
    ) -> SchemaReconciler {
        let clusters = context.clusters.clone();
        SchemaReconciler {
            ledger: OwnershipLedger::new(&context.runtime, clusters, schemas.clone()),
            schemas: NameIndex::new(schemas),
            topics,
            applier: Applier::new(context.client().clone()),
            validation: ValidationCache::default(),
            context,
        }
    }

    async fn sync(
        &self,
        schema: &KafkaSchema,
        status: &mut KafkaSchemaStatus,
    ) -> Result<(), Interruption> {
        let key = ObjectKey::of(schema);
        let generation = schema.metadata.generation;
        let check = || SCHEMAS.check_resource(schema);
        if let Some(message) = self.validation.validation_error(&key, generation, check) {
            return Err(Outcome::rejected("Invalid", message).into());
        }

        // The registry sees only the operator's rights, so the namespace's are checked first.
        let cluster_key = schema.cluster_key();
        let found = dependent::find_cluster(&self.context.clusters, &cluster_key);
        let cluster = dependent::parsed(found.as_deref(), &cluster_key)?;
        let owners = self.claim(schema, cluster).await?;
        let subject = SubjectClient {
            clients: &self.context.runtime.clients,
            endpoint: login::endpoint(&self.context, &self.applier, cluster).await?,
            schema,
        };

        // A registry that has lost its topic would give the IDs in stored records to other schemas.
        let is_new = !subject.exists().await?;
        if is_new && let Some(id) = status.schema_id {
            let message = format!(
                "the registry no longer has subject {}, whose records may need schema ID {id}; \
                 import its versions, or recreate this KafkaSchema to register it with a new ID",
                schema.subject()
            );
            return Err(Outcome::rejected("SubjectLost", message).into());
        }

        if is_new {
            self.wait_for_mirror(cluster).await?;
        }

        // A new level applies to a new schema in the same edit. A first version needs no level,
        // and must leave no settings behind if it is rejected.
        if !is_new {
            status.compatibility = Some(sync_level(&subject).await?);
        }
        let registered = match subject.look_up().await? {
            Some(registered) => registered,
            None => {
                let bytes = ownership::size_without_new_text(schema, &owners, is_new);
                ownership::check_allowance(schema, &owners, bytes + schema.spec.schema.len())?;
                self.register(&subject, cluster, bytes).await?
            }
        };
        if is_new {
            status.compatibility = Some(sync_level(&subject).await?);
        }

        status.schema_id = Some(registered.id);
        status.version = Some(registered.version);
        status.latest_version = subject.latest_version().await?;
        Ok(())
    }

    /// Keeps a standby's registry empty until its topic has become a mirror. Otherwise the topic
    /// could not be mirrored, and the copied records would be decoded with the wrong schemas.
    async fn wait_for_mirror(&self, cluster: &KafkaCluster) -> Result<(), Interruption> {
        let Some(topic) = cluster.spec.gateway.as_ref().map(gateway::schemas_topic) else {
            return Ok(());
        };
        let Some(mirror) = awaited::find_mirror_of(&self.context, cluster, &topic).await? else {
            return Ok(());
        };

        let message = format!(
            "KafkaMirror {mirror} has yet to copy the registry's topic {topic}; if the source has \
             no such topic, or another kind of registry, add it to spec.excludeTopics"
        );
        let endpoint = dependent::endpoint(cluster)?;
        let operation = async move |client: Client| awaited::is_untouched(&client, &topic).await;
        let is_untouched = self
            .context
            .runtime
            .clients
            .call(&endpoint, operation)
            .await;
        if is_untouched.map_err(Error::Kafka)? {
            return Err(Outcome::waiting("WaitingForMirror", message).into());
        }
        Ok(())
    }

    /// Checks that the object may manage its subject, and records that. Returns the earlier owners.
    async fn claim(
        &self,
        schema: &KafkaSchema,
        cluster: &KafkaCluster,
    ) -> Result<Owners, Interruption> {
        let owners = self.ledger.read_for(Some(cluster), schema).await?;
        let required_topics = ownership::required_topics(schema, cluster)?;
        if let Some(rival) = owner::rival(&self.schemas, schema, cluster, &owners) {
            // Deleting the rival deletes no subject, so no access needs a warning against it.
            return Err(owner::taken("subject", schema, Access::Adopt, &rival).into());
        }

        for name in required_topics {
            let endpoint = dependent::endpoint(cluster)?;
            let id = topic::fetch_id(&self.context.runtime.clients, &endpoint, name)
                .await
                .map_err(Error::Kafka)?;
            let topic_owners = self.topics.ledger.read(cluster).await?;
            ownership::check_topic_owner(schema, name, id.as_deref(), &topic_owners)?;
        }

        let subject = schema.subject();
        match self.ledger.record(cluster, schema, subject).await? {
            Some(refusal) => Err(refusal.into()),
            None => Ok(owners),
        }
    }

    /// Adds a version, and then records the subject's new size, so that a rejection costs nothing.
    async fn register(
        &self,
        subject: &SubjectClient<'_>,
        cluster: &KafkaCluster,
        bytes_without_text: usize,
    ) -> Result<RegisteredVersion, Interruption> {
        let schema = subject.schema;
        let id = subject.register().await?;
        tracing::info!(schema = %ObjectKey::of(schema), "registered a new version");

        // A tenant can make the lookup fail or miss, by changing the subject in the meantime.
        let found = subject.look_up().await;
        let text_bytes = match &found {
            Ok(Some(version)) if version.id == id => version.schema.len(),
            _ => MAX_STORED_BYTES,
        };
        let bytes = bytes_without_text + text_bytes;
        self.ledger
            .reserve_bytes(cluster, schema, schema.subject(), bytes, bytes)
            .await?;

        let missing = Outcome::waiting("Registering", "the registry does not show the new version");
        Ok(found?.ok_or(missing)?)
    }
}

/// Makes the subject's compatibility level match the spec, and returns the level that applies.
async fn sync_level(subject: &SubjectClient<'_>) -> Result<CompatibilityLevel, Interruption> {
    let specified = subject.schema.spec.compatibility;
    let level = match specified {
        Some(level) => level,
        None => subject.default_level().await?,
    };

    let own = subject.own_level().await?;
    if own != specified && own != Some(level) {
        subject.set_level(specified).await?;
        let schema = ObjectKey::of(subject.schema);
        tracing::info!(%schema, compatibility = ?level, "changed the compatibility level");
    }
    Ok(level)
}

impl HasConditions for KafkaSchemaStatus {
    fn conditions(&self) -> &[Condition] {
        &self.conditions
    }
}

impl WorkloadResource for KafkaSchema {
    fn ready_message(&self, status: &KafkaSchemaStatus) -> String {
        let version = status.version.unwrap_or_default();
        let message = format!("the schema is registered as version {version}");
        match status.latest_version.filter(|latest| *latest > version) {
            Some(latest) => format!("{message}, but the subject's latest version is {latest}"),
            None => message,
        }
    }

    fn outcome_fields(status: &mut KafkaSchemaStatus) -> (&mut Option<i64>, &mut Vec<Condition>) {
        (&mut status.observed_generation, &mut status.conditions)
    }
}
