//! A topic is deleted in the middle of a transaction, and comes back: under its name, beside a
//! namesake, or in the place of one. It must then have the records and the offset of exactly the
//! committed transactions, and the namesake must keep its own.
//!
//! Each round has its own names. A round whose first steps fail under the faults is abandoned.

use super::producers::producer_config;
use super::think;
use crate::checks::fetch::fetch_committed;
use crate::clients::{RECOVERY_LIMIT, eventually, ignore_code};
use crate::faults::FaultKind;
use crate::os;
use crate::plan::UNDELETED_TOPIC_PREFIX;
use crate::run::World;
use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use millrace_client::admin::{CommittedOffset, NewTopic, OffsetSpec, TopicRef};
use millrace_client::consumer::{GroupMetadata, Isolation};
use millrace_client::producer::{
    ProducerConfig, ProducerRecord, TransactionError, TransactionalProducer,
};
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use millrace_wire::ErrorCode;
use millrace_wire::messages::Uuid;
use std::collections::BTreeMap;
use std::time::Duration;

const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(8);

/// The offset that the group commits in the namesake. In the original, it commits 1 and then 2.
const NAMESAKE_OFFSET: i64 = 7;

/// No kept topic gives way to a drain or a transaction before this time.
const MIN_KEPT_TIME: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Namesake {
    Absent,
    Stays,
    IsReplaced,
}

/// The name is that of the topic, the group and the transactional ID.
struct Round {
    world: &'static World,
    name: String,
}

pub async fn run(world: &'static World) {
    let mut number = 0;
    while !world.faults_ended.is_cancelled() {
        number += 1;
        let name = format!("{UNDELETED_TOPIC_PREFIX}{number}");
        if let Err(error) = (Round { world, name }).run().await {
            tracing::info!(number, %error, "abandoning a round of undeletion");
        }
        think(500).await;
    }
}

impl Round {
    async fn run(&self) -> Result<()> {
        let id = self.create(None).await;
        let mut producer = self.new_producer().await?;
        self.write(&mut producer, 1).await?;
        producer.commit().await?;
        self.write(&mut producer, 2).await?;

        let deleted_at = os::now();
        self.delete(id).await;
        think(1_500).await;

        let namesake =
            [Namesake::Absent, Namesake::Stays, Namesake::IsReplaced][rand::random_range(0..3)];
        let namesake_id = match namesake {
            Namesake::Absent => None,
            Namesake::Stays | Namesake::IsReplaced => Some(self.create(Some(id)).await),
        };

        // The group's commit in the namesake would supersede its pending offset, so it comes only
        // after the transaction's markers.
        let mut last_offsets = None;
        if rand::random() {
            last_offsets = Some(end_transaction(&mut producer).await);
            if namesake_id.is_some() {
                self.commit_in_namesake().await;
            }
        }
        let has_namesake_offset = last_offsets.is_some();

        let (name, replaced) = match namesake {
            Namesake::Stays => (format!("{}-back", self.name), None),
            Namesake::Absent | Namesake::IsReplaced => (self.name.clone(), namesake_id),
        };
        if !self.undelete(id, &name, replaced).await {
            let kept_time = os::now() - deleted_at;
            check!(
                kept_time >= MIN_KEPT_TIME || self.may_end_early(),
                "the deleted topic {} is gone after {kept_time:?}",
                self.name
            );
            return Ok(());
        }

        let last_offsets = match last_offsets {
            Some(known) => known,
            None => end_transaction(&mut producer).await,
        };
        let goal =
            format!("{name} is back ({namesake:?}) with one of the offsets {last_offsets:?}");
        eventually(&goal, RECOVERY_LIMIT, async || {
            self.check_original(&name, last_offsets).await?;
            if namesake == Namesake::Stays {
                self.check_namesake(has_namesake_offset).await?;
            }
            anyhow::Ok(())
        })
        .await;

        tracing::info!(name, ?namesake, ?last_offsets, "a topic has come back");
        Ok(())
    }

    /// Returns whether this run has a disk that fills, or a deadline for erasure of a few seconds.
    fn may_end_early(&self) -> bool {
        let plan = self.world.plan;
        plan.faults.contains(&FaultKind::FullDisk) || plan.has_short_erase_delay()
    }

    /// Creates the topic, and returns its ID. A broker that lags may still report `earlier_id`.
    async fn create(&self, earlier_id: Option<Uuid>) -> Uuid {
        let topic = [NewTopic {
            name: self.name.clone(),
            partitions: Some(1),
            replication_factor: Some(3),
            assignment: Vec::new(),
            configs: Vec::new(),
        }];
        eventually("a topic is created", RECOVERY_LIMIT, async || {
            let client = self.world.new_client();
            let created = client.create_topics(&topic, false).await?.remove(0);
            ignore_code(created, ErrorCode::TopicAlreadyExists)?;

            let metadata = client
                .refresh(TopicSelection::Named(&[&self.name]), false)
                .await?;
            let id = metadata.topics.get(&self.name).map(|topic| topic.id);
            id.filter(|id| Some(*id) != earlier_id)
                .context("it is not listed")
        })
        .await
    }

    async fn new_producer(&self) -> Result<TransactionalProducer> {
        let config = ProducerConfig {
            transactional_id: Some(self.name.clone()),
            transaction_timeout: TRANSACTION_TIMEOUT,
            ..producer_config()
        };
        Ok(TransactionalProducer::init(self.world.new_client(), config).await?)
    }

    /// Begins a transaction with `number` as its record and its offset.
    async fn write(&self, producer: &mut TransactionalProducer, number: i64) -> Result<()> {
        producer.begin()?;
        let record = ProducerRecord::new(self.name.as_str(), number.to_string());
        producer.send(record).await?.wait().await?;

        let group = GroupMetadata::without_member(&self.name);
        producer.send_offsets(&self.offsets(number), &group).await?;
        Ok(())
    }

    fn offsets(&self, offset: i64) -> BTreeMap<TopicPartition, CommittedOffset> {
        BTreeMap::from([(partition_of(&self.name), CommittedOffset::at(offset))])
    }

    async fn delete(&self, id: Uuid) {
        eventually("a topic is deleted", RECOVERY_LIMIT, async || {
            let deleted = self
                .world
                .new_client()
                .delete_topics(&[TopicRef::Id(id)])
                .await?;
            deleted
                .into_iter()
                .try_for_each(|result| ignore_code(result, ErrorCode::UnknownTopicId))
        })
        .await;
    }

    async fn commit_in_namesake(&self) {
        let offsets = self.offsets(NAMESAKE_OFFSET);
        eventually("the namesake has an offset", RECOVERY_LIMIT, async || {
            // This waits for the pending offset, which has the same name.
            let client = self.world.new_client();
            let partitions = [partition_of(&self.name)];
            client
                .list_stable_group_offsets(&self.name, Some(&partitions))
                .await?;

            let results = client.alter_group_offsets(&self.name, &offsets).await?;
            results.into_values().collect::<Result<(), Error>>()
        })
        .await;
    }

    /// Returns false if the topic is no longer kept.
    async fn undelete(&self, id: Uuid, name: &str, replaced: Option<Uuid>) -> bool {
        eventually("a topic is undeleted", RECOVERY_LIMIT, async || match self
            .world
            .new_client()
            .undelete_topic(id, name, replaced)
            .await
        {
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => Ok(false),
            result => result.map(|()| true),
        })
        .await
    }

    /// The records and the offset must agree, whichever of `last_offsets` it is.
    async fn check_original(&self, name: &str, last_offsets: &[i64]) -> Result<()> {
        let client = self.world.new_client();
        let values = committed_values(&client, name).await?;
        let offset = self.committed_offset(&client, name).await?;

        let offset = offset
            .filter(|offset| last_offsets.contains(offset))
            .with_context(|| format!("the group has the offset {offset:?}"))?;
        let expected = Vec::from_iter((1..=offset).map(|number| Bytes::from(number.to_string())));
        ensure!(
            values == expected,
            "it has {values:?} and the offset {offset}"
        );
        Ok(())
    }

    async fn check_namesake(&self, has_offset: bool) -> Result<()> {
        let client = self.world.new_client();
        let values = committed_values(&client, &self.name).await?;
        let offset = self.committed_offset(&client, &self.name).await?;

        ensure!(values.is_empty(), "the namesake has {values:?}");
        let expected = has_offset.then_some(NAMESAKE_OFFSET);
        ensure!(offset == expected, "the namesake has the offset {offset:?}");
        Ok(())
    }

    async fn committed_offset(&self, client: &Client, topic: &str) -> Result<Option<i64>> {
        let offsets = client.list_stable_group_offsets(&self.name, None).await?;
        Ok(offsets
            .get(&partition_of(topic))
            .map(|committed| committed.offset))
    }
}

/// Commits or aborts the second transaction, and returns the offsets that the group may then have.
async fn end_transaction(producer: &mut TransactionalProducer) -> &'static [i64] {
    if rand::random_bool(0.3) {
        // If this fails, the transaction times out.
        let _ = producer.abort().await;
        return &[1];
    }
    match producer.commit().await {
        Ok(()) => &[2],
        Err(TransactionError::OutcomeUnknown { .. }) => &[1, 2],
        Err(_) => &[1],
    }
}

fn partition_of(topic: &str) -> TopicPartition {
    TopicPartition::new(topic, 0)
}

/// Returns the committed values of a topic. Fails while it has an open transaction.
async fn committed_values(client: &Client, topic: &str) -> Result<Vec<Bytes>> {
    let partition = partition_of(topic);
    let query = [(partition.clone(), OffsetSpec::Latest)];
    let mut ends = client
        .list_offsets(&query, Isolation::ReadUncommitted)
        .await?;
    let end = ends.remove(&partition).context("no end offset")??.offset;

    let leader = client.metadata().leader(topic, 0).context("no leader")?;
    let mut values = Vec::new();
    let mut offset = 0;
    while offset < end {
        let fetched = fetch_committed(client, leader, &partition, offset).await?;
        ensure!(
            fetched.next_offset > offset,
            "a transaction is open at offset {offset}"
        );
        offset = fetched.next_offset;
        values.extend(
            fetched
                .records
                .into_iter()
                .filter_map(|record| record.value),
        );
    }
    Ok(values)
}
