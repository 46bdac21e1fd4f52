//! Any set of brokers runs out of space, while all brokers are up and the clients work. Consumers
//! must carry on. Removing the records of a bulk topic must then free the space on every broker,
//! and writes must resume without a restart. The volumes never get their capacity back.

use super::probe::{Probe, produce_once};
use super::settled::wait_until_settled;
use super::{ask_broker, warnings};
use crate::clients::{RECOVERY_LIMIT, eventually, ignore_code, random_duration};
use crate::cluster::MIN_FREE_BYTES;
use crate::faults::FaultKind;
use crate::plan::{BrokerId, SpaceRemedy};
use crate::run::World;
use crate::volume::StoredRun;
use futures_util::future::join_all;
use millrace_client::admin::{AlterConfig, BrokerState, ConfigResource, NewTopic, TopicRef};
use millrace_client::consumer::{
    ConsumerConfig, GroupConfig, GroupConsumer, OffsetReset, TopicSubscription,
};
use millrace_client::{Client, Error, TopicPartition};
use millrace_wire::ErrorCode;
use rand::seq::SliceRandom as _;
use std::time::Duration;
use tokio::time::sleep;

/// A topic with one partition and a replica on every broker. The ledger does not track it.
const BULK_TOPIC: &str = "bulk";
const BULK_RECORD_BYTES: usize = 32 << 10;

/// The most records that the bulk producer writes while the volumes fill up.
const MAX_FILLING_RECORDS: usize = 96;

/// The space that the bulk topic's files take in addition to their contents. A volume that is full
/// to the last byte accepts records only once it has regained more than [`MIN_FREE_BYTES`], and
/// replicating that much would take several times as long as the rest of a run.
const BALLAST_BYTES: u64 = MIN_FREE_BYTES * 3 / 2;

/// How long a request may need while volumes are full, with its retries.
const REQUEST_LIMIT: Duration = Duration::from_secs(30);

struct FullDisks {
    world: &'static World,
    client: Client,
    bulk: TopicPartition,
    brokers: Vec<BrokerId>,
}

pub async fn check_space_returns(world: &'static World, remedy: SpaceRemedy) {
    let disks = FullDisks {
        world,
        client: world.new_client(),
        bulk: TopicPartition::new(BULK_TOPIC, 0),
        brokers: world.plan.brokers().collect(),
    };
    disks.create_bulk_topic().await;
    disks.write_until_sealed().await;

    let processes = world.cluster.process_ids();
    disks.fill_some_volumes().await;
    disks.check_producers_are_refused().await;
    sleep(random_duration(3_000)).await;
    disks.check_consumers_work().await;

    tracing::info!(?remedy, "freeing space");
    let apply = async || disks.apply(remedy).await;
    eventually("the remedy is accepted", RECOVERY_LIMIT, apply).await;
    disks.check_recovery().await;
    check!(
        world.cluster.process_ids() == processes,
        "a broker has restarted while volumes were full"
    );
}

impl FullDisks {
    async fn create_bulk_topic(&self) {
        let topics = [NewTopic {
            name: BULK_TOPIC.to_owned(),
            partitions: Some(1),
            replication_factor: Some(self.brokers.len() as i16),
            assignment: Vec::new(),
            configs: Vec::new(),
        }];

        eventually("the bulk topic is created", RECOVERY_LIMIT, async || {
            // A broker that is being drained accepts no new replicas.
            self.client
                .alter_broker_states(&self.brokers, BrokerState::Active, false)
                .await?;
            let created = self.client.create_topics(&topics, false).await?.remove(0);
            ignore_code(created, ErrorCode::TopicAlreadyExists)
        })
        .await;
        wait_until_settled(self.world).await;
    }

    /// Writes until every broker has a file of the bulk topic, which can carry the ballast.
    async fn write_until_sealed(&self) {
        eventually("the bulk topic is sealed", RECOVERY_LIMIT, async || {
            let is_sealed = |broker: &BrokerId| !self.bulk_runs(*broker).is_empty();
            for _ in 0..16 {
                if self.brokers.iter().all(is_sealed) {
                    return Ok(());
                }
                self.write_bulk_record().await?;
            }
            Err(Error::Invalid("a broker has no sealed run".to_owned()))
        })
        .await;
    }

    /// Fills the volumes of a random set of brokers, while the bulk producer has records in flight.
    async fn fill_some_volumes(&self) {
        let mut chosen = self.brokers.clone();
        chosen.shuffle(&mut rand::rng());
        chosen.truncate(rand::random_range(1..=self.brokers.len()));

        let fill_soon = async |broker: &BrokerId| {
            sleep(random_duration(50)).await;
            self.fill(*broker);
        };
        let produce = async {
            for _ in 0..MAX_FILLING_RECORDS {
                let are_all_full = chosen.iter().all(|broker| self.is_full(*broker));
                if are_all_full || self.write_bulk_record().await.is_err() {
                    break;
                }
            }
        };
        tokio::join!(join_all(chosen.iter().map(fill_soon)), produce);
    }

    /// Fills the volume that has the broker's replica of the bulk topic.
    fn fill(&self, broker: BrokerId) {
        let runs = self.bulk_runs(broker);
        let Some(first_run) = runs.first() else {
            return;
        };
        tracing::info!(kind = ?FaultKind::FullDisk, broker, "fault begins");
        warnings::expect_for(FaultKind::FullDisk, broker);

        for run in &runs {
            run.add_ballast(BALLAST_BYTES / runs.len() as u64);
        }

        // Another process takes all or most of the space, or leaves the last bytes to producers.
        let free_bytes = match rand::random_range(0..3) {
            0 => 0,
            1 => rand::random_range(..MIN_FREE_BYTES),
            _ => MIN_FREE_BYTES + rand::random_range(0..512_u64 << 10),
        };
        first_run.volume.fill(Some(free_bytes));
    }

    /// Without a majority that has room, a producer must get the error that names the cause.
    async fn check_producers_are_refused(&self) {
        eventually("producers are refused", REQUEST_LIMIT, async || {
            let with_room = self.brokers.iter().filter(|broker| !self.is_full(**broker));
            if with_room.count() > self.brokers.len() / 2 {
                return Ok(());
            }

            match self.write_bulk_record().await {
                Err(error) if error.code() == Some(ErrorCode::KafkaStorageError) => Ok(()),
                other => Err(format!("a write ends with {other:?}")),
            }
        })
        .await;
    }

    /// A new group must form and read, and offsets must be committed.
    async fn check_consumers_work(&self) {
        let config = ConsumerConfig {
            reset: OffsetReset::Earliest,
            ..ConsumerConfig::default()
        };
        let group = GroupConfig::new(BULK_TOPIC);
        let subscription = TopicSubscription::Named(vec![BULK_TOPIC.to_owned()]);
        let mut member = GroupConsumer::new(self.world.new_client(), config, group, subscription);

        eventually("a group reads from full disks", REQUEST_LIMIT, async || {
            if member.poll(Duration::from_secs(1)).await?.is_empty() {
                return Err(Error::Invalid("it gets no records".to_owned()));
            }
            Ok(())
        })
        .await;
        let _ = member.close().await;

        let probe = self.probe();
        let commit = async || probe.commit_offset().await;
        eventually("a group commits on full disks", REQUEST_LIMIT, commit).await;
    }

    async fn apply(&self, remedy: SpaceRemedy) -> Result<(), Error> {
        match remedy {
            SpaceRemedy::ShorterRetention => {
                let topic = ConfigResource::topic(BULK_TOPIC);
                let change = [AlterConfig::Set("retention.ms".to_owned(), "1".to_owned())];
                self.client.alter_configs(&topic, &change, false).await
            }
            SpaceRemedy::DeleteRecords => {
                // The offset -1 stands for the high watermark.
                let targets = [(self.bulk.clone(), -1)];
                let results = self.client.delete_records(&targets).await?;
                results
                    .into_values()
                    .try_for_each(|result| result.map(drop))
            }
            SpaceRemedy::DeleteTopic => {
                let topics = [TopicRef::Name(BULK_TOPIC.to_owned())];
                let deleted = self.client.delete_topics(&topics).await?.remove(0);
                ignore_code(deleted, ErrorCode::UnknownTopicOrPartition)
            }
        }
    }

    async fn check_recovery(&self) {
        eventually(
            "every broker has free space",
            RECOVERY_LIMIT,
            async || match self.brokers.iter().find(|broker| self.is_full(**broker)) {
                Some(broker) => Err(format!("broker {broker} is full")),
                None => Ok(()),
            },
        )
        .await;

        let probe = self.probe();
        let write = async || probe.write(self.world.plan.partitions()).await;
        eventually("writes resume after full disks", RECOVERY_LIMIT, write).await;
        wait_until_settled(self.world).await;
    }

    async fn write_bulk_record(&self) -> Result<(), Error> {
        let reported = ask_broker(1).await.map_err(Error::Invalid)?;
        let leader = reported.get(&self.bulk).and_then(|state| state.leader);
        let leader = leader.ok_or(Error::from_code(ErrorCode::LeaderNotAvailable, None))?;

        let value = vec![b'.'; BULK_RECORD_BYTES];
        produce_once(leader, &self.bulk, None, Some(value.as_slice())).await?;
        Ok(())
    }

    fn bulk_runs(&self, broker: BrokerId) -> Vec<StoredRun> {
        let mut runs = self.world.cluster.stored_runs(broker);
        runs.retain(|run| run.partition == self.bulk);
        runs
    }

    fn is_full(&self, broker: BrokerId) -> bool {
        (0..self.world.plan.log_dir_count)
            .map(|index| self.world.cluster.volume(broker, index))
            .any(|volume| volume.available_bytes() < MIN_FREE_BYTES)
    }

    fn probe(&self) -> Probe {
        Probe {
            world: self.world,
            brokers: self.brokers.clone(),
        }
    }
}
