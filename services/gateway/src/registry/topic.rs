//! Creates the registry's topic, checks its settings, and protects it from the gateway's own APIs.

use super::store::{MAX_RECORD_BYTES, StoreConfig};
use crate::Gateway;
use crate::error::{ApiError, Result};
use crate::records::find_topic;
use anyhow::{Context as _, ensure};
use millrace_client::admin::{AlterConfig, ConfigResource, NewTopic};
use millrace_client::uuid::Uuid;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Topic};

const DEFAULT_TOPIC: &str = "_schemas";
const DEFAULT_REPLICATION_FACTOR: usize = 3;

/// Whether a topic stores schemas. `_schemas` always counts, because another gateway may use it.
pub fn stores_schemas(gateway: &Gateway, topic: &str) -> bool {
    let registry = gateway.registry.as_ref();
    topic == DEFAULT_TOPIC || registry.is_some_and(|registry| registry.store.config.topic == topic)
}

/// Fails if the topic stores schemas. `action` is what the caller tries, as in "delete".
pub fn protect_topic(gateway: &Gateway, topic: &str, action: &str) -> Result<()> {
    if !stores_schemas(gateway, topic) {
        return Ok(());
    }
    Err(ApiError::Forbidden(format!(
        "cannot {action} topic {topic}, because it stores the schemas of the schema registry"
    )))
}

/// Fails if the changes would let retention delete schemas.
pub fn protect_settings(gateway: &Gateway, topic: &str, changes: &[AlterConfig]) -> Result<()> {
    let compact = AlterConfig::Set("cleanup.policy".into(), "compact".into());
    if changes
        .iter()
        .any(|change| change.name() == compact.name() && *change != compact)
    {
        protect_topic(gateway, topic, "change cleanup.policy of")?;
    }
    Ok(())
}

/// Returns the topic's id, and rejects a topic that could lose or reorder schemas.
pub async fn prepare(
    admin: &Client,
    config: &StoreConfig,
    may_create: bool,
) -> anyhow::Result<Uuid> {
    let name = &config.topic;
    let topic = match find_topic(admin, name).await {
        Err(ApiError::TopicNotFound(_)) if may_create => create(admin, config).await?,
        topic => topic?,
    };
    ensure!(
        topic.partitions.len() == 1,
        "{name} must have exactly one partition. If it has no records, delete it with \
         `kafka-topics.sh --delete --topic {name}`, and the registry creates it. Otherwise copy \
         its partition 0 to a compacted topic with one partition, and name that in kafkastore.topic"
    );
    let settings = admin.describe_configs(&ConfigResource::topic(name)).await?;
    let policy = settings
        .into_iter()
        .find(|setting| setting.name == "cleanup.policy");
    ensure!(
        policy.and_then(|setting| setting.value).as_deref() == Some("compact"),
        "{name} must have cleanup.policy=compact. The registry starts by itself after \
         `kafka-configs.sh --alter --entity-type topics --entity-name {name} --add-config \
         cleanup.policy=compact,max.message.bytes={MAX_RECORD_BYTES}`"
    );
    Ok(topic.id)
}

async fn create(admin: &Client, config: &StoreConfig) -> anyhow::Result<Topic> {
    let name = &config.topic;
    let setting = |name: &str, value: String| (name.to_owned(), Some(value));
    let mut topic = NewTopic {
        name: name.clone(),
        partitions: Some(1),
        replication_factor: config.replication_factor,
        assignment: Vec::new(),
        configs: vec![
            setting("cleanup.policy", "compact".to_owned()),
            setting("max.message.bytes", MAX_RECORD_BYTES.to_string()),
        ],
    };

    // A cluster that is starting has too few brokers for its `default.replication.factor`.
    // Checking that first keeps the topic from getting fewer replicas than it should.
    let mut results = Vec::new();
    if config.replication_factor.is_none() {
        let check = NewTopic {
            replication_factor: None,
            ..topic.clone()
        };
        results = admin.create_topics(&[check], true).await?;
    }

    if results.iter().all(Result::is_ok) {
        if topic.replication_factor.is_none() {
            topic.replication_factor = Some(default_replication_factor(admin).await?);
        }
        results = admin.create_topics(&[topic], false).await?;
    }

    for result in results {
        if result.as_ref().err().and_then(|error| error.code())
            != Some(ErrorCode::TopicAlreadyExists)
        {
            result.with_context(|| format!("cannot create {name}"))?;
        }
    }
    Ok(find_topic(admin, name).await?)
}

/// Brokers that are down count too, because the topic keeps its replication factor for good.
async fn default_replication_factor(admin: &Client) -> anyhow::Result<i16> {
    let cluster = match admin.describe_cluster(true).await {
        // Apache Kafka lists fenced brokers only since version 4.0 (KIP-1073).
        Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => {
            admin.describe_cluster(false).await?
        }
        cluster => cluster?,
    };
    Ok(cluster.brokers.len().clamp(1, DEFAULT_REPLICATION_FACTOR) as i16)
}
