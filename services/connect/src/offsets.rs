//! The stored offsets of a connector, and their changes through the REST API (KIP-875).
//!
//! A source's offsets are in a compacted topic, in the format of Kafka Connect's distributed mode.
//! A sink's offsets are those of its consumer group, except that a staged sink's are in its target.

use crate::connectors::PluginKind;
use crate::definition::ConnectorDefinition;
use crate::error::{Error, Result};
use crate::sink::{self, AnySink, OffsetChanges, Offsets, staged};
use crate::{task, worker_config};
use millrace_client::admin::{CommittedOffset, NewTopic, OffsetSpec};
use millrace_client::consumer::{Consumer, ConsumerConfig, Isolation, OffsetReset, StartPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, TopicPartition, TopicSelection};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A position in one input of a source, in JSON that the connector defines. The REST API uses the
/// same shape for the offsets of a sink.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SourceOffset {
    /// Identifies the input, as in `{"filename": "a.txt"}`.
    pub partition: Value,
    /// The position in that input, as in `{"position": 10}`. Null deletes the stored offset.
    pub offset: Value,
}

/// Reads and writes one source connector's entries in the worker's offsets topic.
pub struct SourceOffsetStore<'a> {
    client: &'a Client,
    producer: Producer,
    definition: &'a ConnectorDefinition,
}

impl<'a> SourceOffsetStore<'a> {
    pub fn new(
        client: &'a Client,
        definition: &'a ConnectorDefinition,
    ) -> Result<SourceOffsetStore<'a>> {
        let config = ProducerConfig {
            linger: Duration::ZERO,
            ..ProducerConfig::default()
        };
        Ok(SourceOffsetStore {
            client,
            producer: Producer::new(client.clone(), config)?,
            definition,
        })
    }

    /// Returns the connector's latest offsets. Reads the whole topic, and creates it if necessary.
    pub async fn read(&self) -> Result<Vec<SourceOffset>> {
        let name = &self.definition.offsets_topic;
        let configs = vec![("cleanup.policy".to_owned(), Some("compact".to_owned()))];
        task::ensure_topic(
            self.client,
            NewTopic {
                configs,
                partitions: Some(1),
                ..task::default_topic(name)
            },
        )
        .await?;

        // Find the end offsets, up to which the topic must be read.
        let metadata = self
            .client
            .refresh(TopicSelection::Named(&[name]), false)
            .await?;
        let topic = metadata
            .topics
            .get(name)
            .filter(|topic| !topic.partitions.is_empty())
            .ok_or_else(|| Error::retriable(format!("topic {name} is not available yet")))?;
        let latest = topic.partitions.iter().map(|partition| {
            (
                TopicPartition::new(name.as_str(), partition.id),
                OffsetSpec::Latest,
            )
        });
        let mut ends = BTreeMap::new();
        for (partition, found) in self
            .client
            .list_offsets(&Vec::from_iter(latest), Isolation::ReadUncommitted)
            .await?
        {
            ends.insert(partition, found?.offset);
        }

        let config = ConsumerConfig {
            isolation: Isolation::ReadCommitted,
            reset: OffsetReset::Earliest,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(self.client.clone(), config);
        consumer.assign(
            ends.keys()
                .map(|partition| (partition.clone(), StartPosition::Earliest)),
        );

        // A later record replaces an earlier one, and a null offset is a deletion.
        let mut offsets = BTreeMap::new();
        let read_all = async {
            while ends.iter().any(|(partition, end)| {
                consumer.consumed_offsets().get(partition).unwrap_or(&0) < end
            }) {
                for record in consumer.poll(Duration::from_millis(100)).await? {
                    let key =
                        serde_json::from_slice::<(String, Value)>(&record.key.unwrap_or_default());
                    if let Some((_, partition)) =
                        key.ok().filter(|(owner, _)| *owner == self.definition.name)
                    {
                        let offset = serde_json::from_slice(&record.value.unwrap_or_default())
                            .unwrap_or_default();
                        offsets.insert(partition.to_string(), SourceOffset { partition, offset });
                    }
                }
            }
            Ok(())
        };
        task::bounded(read_all).await?;

        Ok(offsets
            .into_values()
            .filter(|stored| !stored.offset.is_null())
            .collect())
    }

    pub async fn write(&self, offsets: &[SourceOffset]) -> Result<()> {
        for SourceOffset { partition, offset } in offsets {
            let record = ProducerRecord {
                topic: self.definition.offsets_topic.as_str().into(),
                key: Some(json!([self.definition.name, partition]).to_string().into()),
                value: (!offset.is_null()).then(|| offset.to_string().into()),
                ..ProducerRecord::default()
            };
            self.producer.send(record).await?.wait().await?;
        }
        Ok(())
    }
}

/// Returns a connector's offsets. The REST API shows those of a sink in the same shape.
pub async fn list(definition: &ConnectorDefinition) -> Result<Vec<SourceOffset>> {
    let client = worker_config::client(&definition.admin, "connect-offsets")?;
    let PluginKind::Sink(new) = definition.plugin.kind else {
        return SourceOffsetStore::new(&client, definition)?.read().await;
    };

    let stored: Offsets = match new(&definition.config, &definition.files).map_err(Error::fatal)? {
        AnySink::Direct(_) => client
            .list_group_offsets(&definition.group(), None)
            .await?
            .into_iter()
            .map(|(partition, committed)| (partition, committed.offset))
            .collect(),
        AnySink::Staged(mut sink) => {
            task::bounded(sink.connect()).await?;
            let partitions = sink::subscribed_partitions(&client, definition).await?;
            staged::list_offsets(&*sink, &partitions).await?
        }
    };

    let offsets = stored.into_iter().map(|(partition, offset)| SourceOffset {
        partition: json!({
            "kafka_topic": &*partition.topic,
            "kafka_partition": partition.partition,
        }),
        offset: json!({ "kafka_offset": offset }),
    });
    Ok(offsets.collect())
}

/// Changes the given offsets of a stopped connector, or deletes all if `changes` is `None`. The
/// inner error means that the request is invalid.
pub async fn alter(
    definition: &ConnectorDefinition,
    mut changes: Option<Vec<SourceOffset>>,
) -> Result<Result<(), String>> {
    let client = worker_config::client(&definition.admin, "connect-offsets")?;
    match definition.plugin.kind {
        PluginKind::Source(new) => {
            let source = new(&definition.config, &definition.files).map_err(Error::fatal)?;
            if let Err(problem) = changes
                .iter_mut()
                .flatten()
                .try_for_each(|change| source.accept_offset(change))
            {
                return Ok(Err(problem));
            }

            let store = SourceOffsetStore::new(&client, definition)?;
            let deletions = store.read().await?.into_iter().map(|stored| SourceOffset {
                offset: Value::Null,
                ..stored
            });
            store
                .write(&changes.unwrap_or_else(|| deletions.collect()))
                .await
                .map(Ok)
        }
        PluginKind::Sink(new) => {
            let parsed = changes.map(|all| {
                all.iter()
                    .map(parse_sink_offset)
                    .collect::<Option<BTreeMap<_, _>>>()
            });
            if let Some(None) = parsed {
                return Ok(Err(
                    "each entry needs kafka_topic and kafka_partition, and a \
                    kafka_offset or a null offset"
                        .to_owned(),
                ));
            }

            let sink = new(&definition.config, &definition.files).map_err(Error::fatal)?;
            alter_sink(&client, definition, sink, parsed.flatten()).await
        }
    }
}

fn parse_sink_offset(entry: &SourceOffset) -> Option<(TopicPartition, Option<i64>)> {
    let number = |value: &Value| {
        value
            .as_i64()
            .or_else(|| value.as_str()?.parse().ok())
            .filter(|number| *number >= 0)
    };
    let index = number(&entry.partition["kafka_partition"])?
        .try_into()
        .ok()?;
    let offset = if entry.offset.is_null() {
        None
    } else {
        Some(number(&entry.offset["kafka_offset"])?)
    };
    Some((
        TopicPartition::new(entry.partition["kafka_topic"].as_str()?, index),
        offset,
    ))
}

/// Changes the group's offsets, and then those that the sink stores in its target. The group comes
/// first, because its coordinator rejects the change while any task still runs.
async fn alter_sink(
    client: &Client,
    definition: &ConnectorDefinition,
    sink: AnySink,
    changes: Option<OffsetChanges>,
) -> Result<Result<(), String>> {
    let partitions = match &changes {
        Some(changes) => {
            let named = Vec::from_iter(changes.keys().cloned());
            Some(sink::assigned_partitions(client, &named).await?)
        }
        None => None,
    };

    match sink {
        AnySink::Direct(mut sink) => {
            task::bounded(sink.open(&Default::default())).await?;
            alter_group(client, &definition.group(), changes.as_ref()).await?;
            task::bounded(sink.forget_offsets(partitions.as_ref())).await?;
            Ok(Ok(()))
        }
        AnySink::Staged(mut sink) => {
            task::bounded(sink.connect()).await?;
            alter_group(client, &definition.group(), changes.as_ref()).await?;
            match partitions.zip(changes) {
                Some((partitions, changes)) => {
                    staged::alter_offsets(&*sink, &partitions, &changes).await
                }
                None => {
                    let partitions = sink::subscribed_partitions(client, definition).await?;
                    staged::reset_offsets(&*sink, &partitions).await.map(Ok)
                }
            }
        }
    }
}

/// Changes the given offsets of a group, or deletes the group if `changes` is `None`.
async fn alter_group(client: &Client, group: &str, changes: Option<&OffsetChanges>) -> Result<()> {
    let Some(changes) = changes else {
        return match client.delete_group(group).await {
            Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => Err(error.into()),
            _ => Ok(()),
        };
    };

    let deleted = BTreeSet::from_iter(
        changes
            .iter()
            .filter(|(_, offset)| offset.is_none())
            .map(|(partition, _)| partition.clone()),
    );
    let committed = BTreeMap::from_iter(changes.iter().filter_map(|(partition, offset)| {
        Some((partition.clone(), CommittedOffset::at((*offset)?)))
    }));

    let mut results = Vec::new();
    if !committed.is_empty() {
        results.extend(client.reset_group_offsets(group, &committed).await?);
    }
    if !deleted.is_empty() {
        results.extend(client.delete_group_offsets(group, &deleted).await?);
    }
    Ok(results.into_iter().try_for_each(|(_, result)| result)?)
}
