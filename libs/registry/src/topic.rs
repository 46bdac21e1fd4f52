//! Creates the registry's topic, and checks its settings.

use super::store::{MAX_RECORD_BYTES, StoreConfig};
use anyhow::{Context as _, ensure};
use millrace_admin::topics::{self, FindTopicError};
use millrace_client::admin::{ConfigResource, NewTopic};
use millrace_client::uuid::Uuid;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Topic};

const DEFAULT_REPLICATION_FACTOR: usize = 3;

/// Returns the topic's id, and rejects a topic that could lose or reorder schemas.
pub async fn prepare(
    admin: &Client,
    config: &StoreConfig,
    may_create: bool,
) -> anyhow::Result<Uuid> {
    let name = &config.topic;
    let topic = match topics::find(admin, name).await {
        Err(FindTopicError::Missing(_)) if may_create => create(admin, config).await?,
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
    Ok(topics::find(admin, name).await?)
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
