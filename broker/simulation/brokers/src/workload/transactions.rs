//! Transactional producers that commit, abort, and vanish in the middle of a transaction.
//!
//! Each transaction also commits its own number as an offset of the producer's group, so that the
//! offset must end up as that of the producer's last committed transaction.

use super::producers::{follow, producer_config};
use super::think;
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::ledger::{TransactionId, TransactionState, WriterId};
use crate::plan::TRANSACTIONS_TOPIC;
use crate::run::World;
use millrace_client::admin::{CommittedOffset, TransactionFilter, UpgradeType};
use millrace_client::consumer::{GroupMetadata, Isolation};
use millrace_client::producer::{ProducerConfig, TransactionError, TransactionalProducer};
use millrace_client::{Client, Error, TopicPartition};
use rand::seq::IndexedRandom as _;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::spawn_local;

const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_RECORDS: usize = 4;

/// In half of the runs, selects the protocol that came before KIP-890.
pub async fn choose_protocol(client: &Client) {
    if rand::random() {
        return;
    }

    let levels = BTreeMap::from([("transaction.version".to_owned(), 1)]);
    eventually("the feature is set", RECOVERY_LIMIT, async || {
        let results = client.update_features(&levels, UpgradeType::SafeDowngrade, false);
        results.await?.into_values().collect::<Result<(), Error>>()
    })
    .await;
}

pub async fn run(world: &'static World) {
    let partitions = world.plan.partitions_of(TRANSACTIONS_TOPIC);
    spawn_local(follow(world, partitions, Isolation::ReadCommitted));

    let mut applications = ["first", "second"].map(|name| Application {
        world,
        name,
        last_committed: None,
        in_doubt: Vec::new(),
    });
    let [first, second] = &mut applications;
    tokio::join!(first.run(), second.run());

    let client = world.new_client();
    wait_until_transactions_end(&client).await;
    for application in applications {
        application.check_offset(&client).await;
    }
}

/// The successive producers that have one transactional ID.
struct Application {
    world: &'static World,
    /// The transactional ID, and the ID of the group.
    name: &'static str,
    last_committed: Option<TransactionId>,
    /// The later transactions whose commit had no known outcome.
    in_doubt: Vec<TransactionId>,
}

impl Application {
    /// Works until the faults are over and one more transaction has been committed. It sometimes
    /// leaves a last transaction open, which must then time out.
    async fn run(&mut self) {
        let mut committed_before_end = None;
        let mut producer = None;

        loop {
            if !self.world.writes_ended.is_cancelled() {
                committed_before_end = self.last_committed;
            } else if self.last_committed != committed_before_end {
                break;
            }

            let (mut current, writer) = match producer.take() {
                Some(running) => running,
                None => (self.new_producer().await, self.world.ledger().new_writer()),
            };
            if self.run_transaction(&mut current, writer).await {
                producer = Some((current, writer));
            }
            think(400).await;
        }

        if let Some((mut current, writer)) = producer
            && rand::random_bool(0.1)
        {
            let id = self.world.ledger().new_transaction();
            let _ = self.write(&mut current, writer, id).await;
        }
    }

    async fn new_producer(&self) -> TransactionalProducer {
        let config = ProducerConfig {
            transactional_id: Some(self.name.to_owned()),
            transaction_timeout: TRANSACTION_TIMEOUT,
            ..producer_config()
        };

        loop {
            think(1_000).await;
            let client = self.world.new_client();
            if let Ok(producer) = TransactionalProducer::init(client, config.clone()).await {
                return producer;
            }
        }
    }

    /// Returns false if the producer must be replaced.
    async fn run_transaction(
        &mut self,
        producer: &mut TransactionalProducer,
        writer: WriterId,
    ) -> bool {
        let id = self.world.ledger().new_transaction();
        let written = self.write(producer, writer, id).await;

        // The application crashes, and leaves the transaction to its successor or to the timeout.
        if rand::random_bool(0.05) {
            return false;
        }
        if written.is_err() || rand::random_bool(0.25) {
            return producer.abort().await.is_ok();
        }

        *self.world.ledger().transaction(id) = TransactionState::Committing;
        match producer.commit().await {
            Ok(()) => {
                *self.world.ledger().transaction(id) = TransactionState::Committed;
                self.last_committed = Some(id);
                self.in_doubt.clear();
                true
            }
            Err(TransactionError::OutcomeUnknown { .. }) => {
                self.in_doubt.push(id);
                false
            }
            Err(_) => {
                self.world.ledger().rule_out_commit(id);
                producer.abort().await.is_ok()
            }
        }
    }

    async fn write(
        &self,
        producer: &mut TransactionalProducer,
        writer: WriterId,
        transaction: TransactionId,
    ) -> Result<(), TransactionError> {
        let world = self.world;
        let partitions = world.plan.partitions_of(TRANSACTIONS_TOPIC);
        producer.begin()?;

        for _ in 0..rand::random_range(1..=MAX_RECORDS) {
            let partition = partitions.choose(&mut rand::rng()).expect("partitions");
            let (id, record) = world
                .ledger()
                .new_record(partition, writer, Some(transaction));
            let delivery = producer.send(record).await?;
            spawn_local(async move {
                if let Ok(stored) = delivery.wait().await {
                    world.ledger().acknowledge(id, stored.offset);
                }
            });
        }

        let offset = CommittedOffset::at(transaction.0 as i64);
        let offsets = BTreeMap::from([(offset_partition(), offset)]);
        let group = GroupMetadata::without_member(self.name);
        producer.send_offsets(&offsets, &group).await?;

        think(50).await;
        Ok(())
    }

    async fn check_offset(&self, client: &Client) {
        let offsets = eventually("the offsets are stable", RECOVERY_LIMIT, async || {
            client.list_stable_group_offsets(self.name, None).await
        })
        .await;
        let offset = offsets.get(&offset_partition());
        let found = offset.map(|committed| TransactionId(committed.offset as usize));

        // The offset reveals the outcome, and the records must then agree with it.
        if let Some(id) = found.filter(|id| self.in_doubt.contains(id)) {
            *self.world.ledger().transaction(id) = TransactionState::Committed;
        } else {
            check!(
                found == self.last_committed,
                "the group {} has the offset of {found:?}, but the last commit was {:?}",
                self.name,
                self.last_committed
            );
        }
        for later in self
            .in_doubt
            .iter()
            .filter(|id| found.is_none_or(|found| **id > found))
        {
            self.world.ledger().rule_out_commit(*later);
        }
    }
}

fn offset_partition() -> TopicPartition {
    TopicPartition::new(TRANSACTIONS_TOPIC, 0)
}

async fn wait_until_transactions_end(client: &Client) {
    eventually("all transactions have ended", RECOVERY_LIMIT, async || {
        let listed = client
            .list_transactions(&TransactionFilter::default())
            .await;
        let listed = listed.map_err(|error| error.to_string())?;

        let has_ended = |state: &str| state == "Empty" || state.starts_with("Complete");
        match listed.iter().find(|listed| !has_ended(&listed.state)) {
            Some(open) => Err(format!("{open:?}")),
            None => Ok(()),
        }
    })
    .await;
}
