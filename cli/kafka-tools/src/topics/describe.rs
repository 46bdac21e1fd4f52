//! `kafka-topics --describe`: prints one line for each topic and one for each of its partitions.

use super::options::{DescribeFilter, TopicsArgs};
use super::{TopicCommandError, matching_topics, require_match};
use crate::{Output, log};
use millrace_admin::ignored_settings;
use millrace_client::admin::{ConfigEntry, ConfigResource, ConfigSource, Reassignment};
use millrace_client::{Client, Error, Partition, Topic, TopicPartition, uuid};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Kafka's default limit on the partitions in one DescribeTopicPartitions response.
const DEFAULT_PARTITIONS_PER_RESPONSE: i32 = 2000;

impl DescribeFilter {
    fn describes_topics(&self) -> bool {
        !self.only_under_replicated
            && !self.only_unavailable
            && !self.only_under_min_isr
            && !self.only_at_min_isr
    }

    fn describes_partitions(&self) -> bool {
        !self.only_overridden
    }
}

pub async fn run(
    client: &Client,
    args: &TopicsArgs,
    out: &mut Output,
) -> Result<(), TopicCommandError> {
    let filter = args.filter;
    let topics = match args.topic_id.as_deref().filter(|id| !id.is_empty()) {
        Some(id) => describe_by_id(client, id, args.if_exists).await?,
        None => {
            let pattern = args.topic.as_deref();
            let names = matching_topics(client, args, pattern).await?;
            if let Some(pattern) = pattern {
                require_match(&names, pattern, args.if_exists)?;
            }
            let limit = args.partition_size_limit_per_response;
            let topics = if names.is_empty() {
                Vec::new()
            } else {
                client
                    .describe_topics(&names, limit.unwrap_or(DEFAULT_PARTITIONS_PER_RESPONSE))
                    .await?
            };
            // A topic may have been deleted since it was listed.
            topics
                .into_iter()
                .filter(|topic| topic.error.is_none())
                .collect()
        }
    };
    if topics.is_empty() {
        return Ok(());
    }

    let moving = client.list_reassignments().await.unwrap_or_default();
    for topic in topics {
        let resource = ConfigResource::topic(&topic.name);
        let configs = client.describe_configs(&resource).await?;
        let alive = &client.metadata().brokers;
        let is_broker_alive = |id: i32| alive.is_empty() || alive.contains_key(&id);
        out.write_all(
            format_topic(&topic, &configs, &moving, filter, &is_broker_alive).as_bytes(),
        )?;

        if filter.describes_topics() {
            out.flush()?;
            log::config_warnings(&resource, &ignored_settings::among(&resource, &configs));
        }
    }
    Ok(())
}

async fn describe_by_id(
    client: &Client,
    id: &str,
    if_exists: bool,
) -> Result<Vec<Topic>, TopicCommandError> {
    let parsed =
        uuid::parse(id).map_err(|error| TopicCommandError::InvalidArgument(error.to_string()))?;
    match client.describe_topic_id(parsed).await {
        Ok(topic) => {
            let names = [topic.name.clone()];
            Ok(client
                .describe_topics(&names, DEFAULT_PARTITIONS_PER_RESPONSE)
                .await?)
        }
        Err(Error::Kafka { .. }) if if_exists => Ok(Vec::new()),
        Err(Error::Kafka { .. }) => Err(TopicCommandError::InvalidArgument(format!(
            "TopicId '{id}' does not exist as expected"
        ))),
        Err(error) => Err(error.into()),
    }
}

fn format_topic(
    topic: &Topic,
    configs: &[ConfigEntry],
    moving: &BTreeMap<TopicPartition, Reassignment>,
    filter: DescribeFilter,
    is_broker_alive: &dyn Fn(i32) -> bool,
) -> String {
    let mut text = String::new();
    let non_default: Vec<&ConfigEntry> = configs
        .iter()
        .filter(|config| config.source != ConfigSource::Default)
        .collect();
    let reassignment =
        |partition: &Partition| moving.get(&TopicPartition::new(topic.name.as_str(), partition.id));

    if filter.describes_topics() && (!filter.only_overridden || !non_default.is_empty()) {
        let first = topic.partitions.first();
        let factor = first.map_or(0, |first| {
            // Replicas that a reassignment is adding do not count toward the replication factor.
            let adding = reassignment(first).map_or(0, |moving| moving.adding.len());
            first.replicas.len().saturating_sub(adding)
        });
        let overrides = non_default.iter().map(|config| {
            format!(
                "{}={}",
                config.name,
                config.value.as_deref().unwrap_or("null")
            )
        });
        let _ = write!(
            text,
            "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {factor}\tConfigs: {}",
            topic.name,
            uuid::to_text(topic.id),
            topic.partitions.len(),
            overrides.collect::<Vec<_>>().join(","),
        );
        text.push('\n');
    }

    if !filter.describes_partitions() {
        return text;
    }
    let min_isr: usize = configs
        .iter()
        .find(|config| config.name == "min.insync.replicas")
        .and_then(|config| config.value.as_ref()?.parse().ok())
        .unwrap_or(1);
    for partition in &topic.partitions {
        if is_selected(
            partition,
            reassignment(partition),
            min_isr,
            filter,
            is_broker_alive,
        ) {
            write_partition(&mut text, &topic.name, partition, reassignment(partition));
        }
    }
    text
}

fn is_selected(
    partition: &Partition,
    moving: Option<&Reassignment>,
    min_isr: usize,
    filter: DescribeFilter,
    is_broker_alive: &dyn Fn(i32) -> bool,
) -> bool {
    let replicas = match moving {
        Some(moving) => moving.replicas.len().saturating_sub(moving.adding.len()),
        None => partition.replicas.len(),
    };
    let in_sync = partition.in_sync.len();
    let is_available = partition.leader.is_some_and(is_broker_alive);
    (!filter.only_under_replicated || in_sync < replicas)
        && (!filter.only_unavailable || !is_available)
        && (!filter.only_under_min_isr || in_sync < min_isr)
        && (!filter.only_at_min_isr || in_sync == min_isr)
}

fn write_partition(
    text: &mut String,
    topic: &str,
    partition: &Partition,
    moving: Option<&Reassignment>,
) {
    let list = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let eligible = |ids: &Option<Vec<i32>>| ids.as_deref().map_or("N/A".to_owned(), list);
    let leader = partition
        .leader
        .map_or("none".to_owned(), |leader| leader.to_string());
    let _ = write!(
        text,
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}\tElr: \
         {}\tLastKnownElr: {}",
        partition.id,
        list(&partition.replicas),
        list(&partition.in_sync),
        eligible(&partition.eligible_leaders),
        eligible(&partition.last_known_eligible_leaders),
    );
    if let Some(moving) = moving {
        let _ = write!(
            text,
            "\tAdding Replicas: {}\tRemoving Replicas: {}",
            list(&moving.adding),
            list(&moving.removing)
        );
    }
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};
    use millrace_client::wire::ErrorCode;
    use millrace_client::wire::messages::Uuid;

    fn partition(id: i32, leader: Option<i32>, in_sync: &[i32]) -> Partition {
        Partition {
            id,
            error: ErrorCode::None,
            leader,
            leader_epoch: 0,
            replicas: vec![1, 2],
            in_sync: in_sync.to_vec(),
            offline: Vec::new(),
            eligible_leaders: Some(Vec::new()),
            last_known_eligible_leaders: Some(Vec::new()),
        }
    }

    fn check(filter: DescribeFilter, expected: Expect) {
        let topic = Topic {
            name: "t".to_owned(),
            id: Uuid::from_bytes(*b"0123456789abcdef"),
            error: ErrorCode::None,
            is_internal: false,
            partitions: vec![partition(0, Some(1), &[1, 2]), partition(1, None, &[2])],
        };
        let entry = |name: &str, value: &str, source| ConfigEntry {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source,
            is_sensitive: false,
            is_read_only: false,
            ignored_reason: None,
            synonyms: Vec::new(),
        };
        let configs = [
            entry("min.insync.replicas", "2", ConfigSource::DynamicTopic),
            entry("segment.bytes", "1073741824", ConfigSource::Default),
            entry("retention.ms", "1000", ConfigSource::DynamicTopic),
        ];
        let moving = Reassignment {
            replicas: vec![1, 2],
            adding: vec![2],
            removing: vec![],
        };
        let moving = BTreeMap::from([(TopicPartition::new("t", 1), moving)]);
        let output = format_topic(&topic, &configs, &moving, filter, &|_| true);
        // Replace tabs, because the snapshot would treat a leading tab as indentation.
        expected.assert_eq(&output.replace('\t', "|"));
    }

    #[test]
    fn columns_match_kafka() {
        check(
            DescribeFilter::default(),
            expect![[r#"
                Topic: t|TopicId: MDEyMzQ1Njc4OWFiY2RlZg|PartitionCount: 2|ReplicationFactor: 2|Configs: min.insync.replicas=2,retention.ms=1000
                |Topic: t|Partition: 0|Leader: 1|Replicas: 1,2|Isr: 1,2|Elr: |LastKnownElr: 
                |Topic: t|Partition: 1|Leader: none|Replicas: 1,2|Isr: 2|Elr: |LastKnownElr: |Adding Replicas: 2|Removing Replicas: 
            "#]],
        );
    }

    #[test]
    fn filters_select_matching_lines() {
        let unavailable = DescribeFilter {
            only_unavailable: true,
            ..DescribeFilter::default()
        };
        check(
            unavailable,
            expect![[r#"
                |Topic: t|Partition: 1|Leader: none|Replicas: 1,2|Isr: 2|Elr: |LastKnownElr: |Adding Replicas: 2|Removing Replicas: 
            "#]],
        );
        let overridden = DescribeFilter {
            only_overridden: true,
            ..DescribeFilter::default()
        };
        check(
            overridden,
            expect![[r#"
                Topic: t|TopicId: MDEyMzQ1Njc4OWFiY2RlZg|PartitionCount: 2|ReplicationFactor: 2|Configs: min.insync.replicas=2,retention.ms=1000
            "#]],
        );
        let at_min = DescribeFilter {
            only_at_min_isr: true,
            ..DescribeFilter::default()
        };
        check(
            at_min,
            expect![[r#"
                |Topic: t|Partition: 0|Leader: 1|Replicas: 1,2|Isr: 1,2|Elr: |LastKnownElr: 
            "#]],
        );
    }
}
