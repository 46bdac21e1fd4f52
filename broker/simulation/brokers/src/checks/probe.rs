//! Single writes to partitions and coordinators, with which the checks find out whether the cluster
//! works. Unlike a producer, they do not retry.

use super::ask_broker;
use crate::clients::{CoordinatorKind, connect, connect_to_coordinator, text};
use crate::plan::BrokerId;
use crate::run::World;
use crate::workload::offsets;
use futures_util::future::join_all;
use millrace_client::{Error, TopicPartition};
use millrace_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_wire::messages::{InitProducerIdRequest, ProduceRequest, TopicName, TransactionalId};
use millrace_wire::{BatchBuilder, BatchSettings};
use rand::seq::IndexedRandom as _;

/// The ID of the group and the transactional ID that the checks use.
const PROBE_ID: &str = "probe";

/// The last version that names topics instead of giving their IDs.
const PRODUCE_VERSION: i16 = 12;

pub struct Probe {
    pub world: &'static World,
    /// The brokers that are asked for leaders and coordinators.
    pub brokers: Vec<BrokerId>,
}

impl Probe {
    fn random_broker(&self) -> BrokerId {
        *self.brokers.choose(&mut rand::rng()).expect("brokers")
    }

    /// Writes to the partitions, and to both kinds of coordinator.
    pub async fn write(&self, partitions: Vec<TopicPartition>) -> Result<(), String> {
        let reported = ask_broker(self.random_broker()).await?;

        let produce = async |partition: &TopicPartition| {
            let leader = reported.get(partition).and_then(|state| state.leader);
            let leader = leader.ok_or_else(|| format!("{partition} has no leader"))?;
            let produced = self.produce(leader, partition).await;
            produced.map_err(|error| format!("cannot write to {partition}: {error}"))
        };
        let (produced, committed, initialized) = tokio::join!(
            join_all(partitions.iter().map(produce)),
            self.commit_offset(),
            self.init_producer(),
        );

        committed.map_err(|error| format!("cannot commit an offset: {error}"))?;
        initialized.map_err(|error| format!("cannot initialize a producer: {error}"))?;
        produced.into_iter().collect()
    }

    async fn produce(&self, leader: BrokerId, partition: &TopicPartition) -> Result<(), Error> {
        let writer = self.world.ledger().new_writer();
        let (id, record) = self.world.ledger().new_record(partition, writer, None);
        let key = record.key.as_deref();
        let offset = produce_once(leader, partition, key, record.value.as_deref()).await?;
        self.world.ledger().acknowledge(id, offset);
        Ok(())
    }

    pub async fn commit_offset(&self) -> Result<(), Error> {
        let broker = self.random_broker();
        let coordinator = connect_to_coordinator(broker, CoordinatorKind::Group, PROBE_ID).await?;
        offsets::commit(&coordinator, PROBE_ID, 0).await
    }

    async fn init_producer(&self) -> Result<(), Error> {
        let broker = self.random_broker();
        let coordinator =
            connect_to_coordinator(broker, CoordinatorKind::Transaction, PROBE_ID).await?;
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(PROBE_ID))))
            .with_transaction_timeout_ms(1_000);
        Error::check(coordinator.send(&request).await?.error_code, None)
    }
}

/// Sends one record with `acks=all`, and returns its offset.
pub async fn produce_once(
    leader: BrokerId,
    partition: &TopicPartition,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
) -> Result<i64, Error> {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.push(millrace_process::clock::now_ms(), key, value);

    let data = PartitionProduceData::default()
        .with_index(partition.partition)
        .with_records(Some(batch.build().expect("a valid batch")));
    let topic = TopicProduceData::default()
        .with_name(TopicName(text(&partition.topic)))
        .with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(2_000)
        .with_topic_data(vec![topic]);

    let response = connect(leader)
        .await?
        .send_version(PRODUCE_VERSION, &request)
        .await?;
    let stored = &response.responses[0].partition_responses[0];
    Error::check(stored.error_code, None)?;
    Ok(stored.base_offset)
}
