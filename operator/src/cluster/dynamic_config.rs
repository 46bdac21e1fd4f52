//! Dynamic broker settings, which are stored as cluster-wide defaults and take effect without a
//! restart.
//!
//! They are also in the settings file, so that a new broker never runs without them. A broker falls
//! back to that file when a cluster-wide default is deleted, and a pod keeps the file with which it
//! was created. It may have an old value of the setting, or of a synonym such as
//! `log.retention.hours`.
//!
//! **Invariant:** a setting goes from its previous value directly to that of the spec. A removed
//! setting is set to its default, and is deleted only when no pod could fall back to another value.

use crate::clients::{ClusterEndpoint, KafkaClients};
use crate::kafka_settings::{self, Properties};
use crate::objects::{ClusterPlan, is_dynamic};
use crate::observed::ClusterSnapshot;
use millrace_client::admin::{ConfigResource, ConfigSource, ResourceType};
use millrace_client::{Client, Error};
use millrace_settings::{Synonym, table};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DynamicConfig {
    /// The settings of the spec, and the defaults that hide old values in the pods' files.
    desired: Properties,
    /// The spec's static settings, while a pod is outdated or missing. Nothing is deleted then.
    upcoming_static: Option<Properties>,
}

impl DynamicConfig {
    pub fn new(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> DynamicConfig {
        let revisions = plan.revisions();
        let static_settings = plan.static_settings();
        let pods = &snapshot.pods;
        let sets = &snapshot.sets;
        let is_rolled_out = pods.len() == revisions.len()
            && pods
                .values()
                .all(|pod| revisions.get(&pod.id) == Some(&pod.revision))
            && sets.values().all(|set| set.is_generation_observed);
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let files: Vec<Properties> = snapshot
            .settings_files()
            .map(|file| file.iter().map(owned).collect())
            .collect();
        // This also makes a change of a synonym take effect together with the dynamic settings.
        let hiding = table::broker_settings()
            .filter(|row| is_dynamic(row))
            .filter_map(|row| {
                let value = fallback(row.name, &static_settings)?;
                let differs = |file| fallback(row.name, file).as_ref() != Some(&value);
                files
                    .iter()
                    .any(differs)
                    .then(|| (row.name.to_owned(), value))
            });
        DynamicConfig {
            desired: hiding.chain(plan.dynamic_settings()).collect(),
            upcoming_static: (!is_rolled_out).then_some(static_settings),
        }
    }

    /// Updates the cluster-wide defaults. Per-broker overrides are left unchanged.
    pub async fn apply(
        self,
        clients: &KafkaClients,
        cluster: &ClusterEndpoint,
    ) -> Result<(), Error> {
        let operation = async move |client: Client| {
            let all_brokers = ConfigResource {
                kind: ResourceType::Broker,
                name: String::new(),
            };
            let source = ConfigSource::DynamicDefaultBroker;
            let current = kafka_settings::describe_overrides(&client, &all_brokers, source).await?;
            let changes = kafka_settings::changes(&current, &self.target(&current));
            if changes.is_empty() {
                return Ok(());
            }
            tracing::info!(
                ?changes,
                "updating the cluster-wide dynamic broker settings"
            );
            client.alter_configs(&all_brokers, &changes, false).await
        };
        clients.call(cluster, operation).await
    }

    fn target(self, current: &Properties) -> Properties {
        let Some(upcoming) = &self.upcoming_static else {
            return self.desired;
        };
        let pinned = current.iter().map(|(name, value)| {
            (
                name.clone(),
                fallback(name, upcoming).unwrap_or_else(|| value.clone()),
            )
        });
        pinned.chain(self.desired).collect()
    }
}

/// Returns the value of a setting in a broker that has only `static_settings`.
fn fallback(name: &str, static_settings: &Properties) -> Option<String> {
    let value = |name: &str| {
        let specified = static_settings.get(name).map(String::as_str);
        specified.or_else(|| table::broker_setting(name)?.default)
    };
    let converted = static_synonyms(name).find_map(|synonym| {
        let number: i64 = value(synonym.name)?.trim().parse().ok()?;
        // Any negative time means that there is no limit.
        Some(number.saturating_mul(synonym.factor).max(-1).to_string())
    });
    value(name).map(str::to_owned).or(converted)
}

/// Returns the settings in other units that apply if `name` is unset, in order of precedence.
fn static_synonyms(name: &str) -> impl Iterator<Item = &'static Synonym> {
    let chains = table::TOPIC
        .iter()
        .filter_map(|row| row.synonyms.split_first());
    chains
        .filter(move |(first, _)| first.name == name)
        .flat_map(|(_, rest)| rest)
}
