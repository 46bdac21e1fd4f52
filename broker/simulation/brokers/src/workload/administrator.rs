//! An administrator who changes topics, moves replicas and leaders, and drains brokers while the
//! faults last. Every change that was acknowledged must be in effect in the end.

use super::think;
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::cluster::log_dir;
use crate::plan::{BrokerId, MAIN_TOPIC};
use crate::run::World;
use millrace_client::admin::{BrokerState, ElectionType, NewPartitions, NewTopic, TopicRef};
use millrace_client::{Client, Error, TopicPartition};
use rand::seq::{IndexedRandom as _, IteratorRandom as _, SliceRandom as _};
use std::collections::BTreeMap;

const MAX_SCRATCH_PARTITIONS: i32 = 3;

/// What is known about a topic that the administrator has created. No name is used twice.
#[derive(Clone, Copy, Debug)]
enum ScratchTopic {
    Exists { min_partitions: i32 },
    Deleted,
}

struct Administrator {
    world: &'static World,
    client: Client,
    /// A topic is removed from here while a change of it has no known outcome.
    topics: BTreeMap<String, ScratchTopic>,
    created_count: usize,
    draining: Option<BrokerId>,
}

pub async fn run(world: &'static World) {
    let mut administrator = Administrator {
        world,
        client: world.new_client(),
        topics: BTreeMap::new(),
        created_count: 0,
        draining: None,
    };

    while !world.faults_ended.is_cancelled() {
        if let Err(error) = administrator.make_random_change().await {
            tracing::info!(%error, "the administrator's change has failed");
        }
        think(1_500).await;
    }

    world.writes_ended.cancelled().await;
    administrator.check_topics().await;
}

impl Administrator {
    async fn make_random_change(&mut self) -> Result<(), Error> {
        match rand::random_range(0..10) {
            0 => self.create_topic().await,
            1 => self.delete_topic().await,
            2 => self.add_partition().await,
            3 | 4 => self.reassign().await,
            5 => self.cancel_reassignments().await,
            6 => self.toggle_drain().await,
            7 => self.delete_records().await,
            8 => self.move_to_other_log_dir().await,
            _ => self.elect_preferred_leaders().await,
        }
    }

    async fn create_topic(&mut self) -> Result<(), Error> {
        self.created_count += 1;
        let name = format!("scratch-{}", self.created_count);
        let topic = NewTopic {
            name: name.clone(),
            partitions: Some(1),
            replication_factor: Some(3),
            assignment: Vec::new(),
            configs: Vec::new(),
        };

        tracing::info!(name, "creating a topic");
        self.client
            .create_topics(&[topic], false)
            .await?
            .remove(0)?;
        self.topics
            .insert(name, ScratchTopic::Exists { min_partitions: 1 });
        Ok(())
    }

    /// Returns the name of a random topic that exists, and its least number of partitions.
    fn existing_topic(&self) -> Option<(String, i32)> {
        let existing = self.topics.iter().filter_map(|(name, topic)| match topic {
            ScratchTopic::Exists { min_partitions } => Some((name.clone(), *min_partitions)),
            ScratchTopic::Deleted => None,
        });
        existing.choose(&mut rand::rng())
    }

    async fn delete_topic(&mut self) -> Result<(), Error> {
        let Some((name, _)) = self.existing_topic() else {
            return Ok(());
        };

        tracing::info!(name, "deleting a topic");
        self.topics.remove(&name);
        let topics = [TopicRef::Name(name.clone())];
        self.client.delete_topics(&topics).await?.remove(0)?;
        self.topics.insert(name, ScratchTopic::Deleted);
        Ok(())
    }

    async fn add_partition(&mut self) -> Result<(), Error> {
        let Some((name, count @ ..MAX_SCRATCH_PARTITIONS)) = self.existing_topic() else {
            return Ok(());
        };
        let min_partitions = count + 1;
        let change = NewPartitions {
            topic: name.clone(),
            total: min_partitions,
            assignment: None,
        };

        tracing::info!(name, "adding a partition");
        self.client
            .create_partitions(&[change], false)
            .await?
            .remove(0)?;
        self.topics
            .insert(name, ScratchTopic::Exists { min_partitions });
        Ok(())
    }

    fn random_partition(&self) -> TopicPartition {
        let partitions = self.world.plan.partitions();
        partitions
            .choose(&mut rand::rng())
            .expect("partitions")
            .clone()
    }

    /// Moves a partition to random brokers, on at least as many as its topic was created with.
    async fn reassign(&self) -> Result<(), Error> {
        let plan = self.world.plan;
        let partition = self.random_partition();
        let topic = plan.topic(&partition.topic).expect("the topic is planned");

        let mut replicas = Vec::from_iter(plan.brokers());
        replicas.shuffle(&mut rand::rng());
        replicas.truncate(topic.replication_factor as usize + usize::from(rand::random_bool(0.2)));

        tracing::info!(%partition, ?replicas, "reassigning");
        let targets = BTreeMap::from([(partition, Some(replicas))]);
        let results = self.client.alter_reassignments(&targets, true).await?;
        results.into_values().collect()
    }

    async fn cancel_reassignments(&self) -> Result<(), Error> {
        let running = self.client.list_reassignments().await?;
        let targets = BTreeMap::from_iter(running.into_keys().map(|partition| (partition, None)));

        tracing::info!(partitions = ?targets.keys(), "cancelling reassignments");
        let results = self.client.alter_reassignments(&targets, true).await?;
        results.into_values().collect()
    }

    /// Begins to drain a broker, or ends the drain. A drained broker also leaves the metadata
    /// quorum, so three other brokers must be controllers.
    async fn toggle_drain(&mut self) -> Result<(), Error> {
        let plan = self.world.plan;
        let broker = rand::random_range(plan.brokers());
        let is_spare = plan.controller_count > 3 || broker > plan.controller_count;

        if let Some(broker) = self.draining {
            tracing::info!(broker, "ending a drain");
            self.client
                .alter_broker_states(&[broker], BrokerState::Active, false)
                .await?;
            self.draining = None;
        } else if is_spare {
            tracing::info!(broker, "draining");
            self.draining = Some(broker);
            self.client
                .alter_broker_states(&[broker], BrokerState::Draining, false)
                .await?;
        }
        Ok(())
    }

    /// Deletes the older half of a partition of the main topic.
    async fn delete_records(&self) -> Result<(), Error> {
        let partitions = self.world.plan.partitions_of(MAIN_TOPIC);
        let partition = partitions.choose(&mut rand::rng()).expect("partitions");

        let offset = {
            let mut ledger = self.world.ledger();
            let history = ledger.partition(partition);
            let last_offset = history
                .records
                .last_key_value()
                .map_or(0, |(last, _)| *last);
            history.deletable_below = history.deletable_below.max(last_offset / 2);
            history.deletable_below
        };

        tracing::info!(%partition, offset, "deleting records");
        let results = self
            .client
            .delete_records(&[(partition.clone(), offset)])
            .await?;
        for result in results.into_values() {
            result?;
            self.world.ledger().partition(partition).deleted_below = offset;
        }
        Ok(())
    }

    async fn move_to_other_log_dir(&self) -> Result<(), Error> {
        let plan = self.world.plan;
        let broker = rand::random_range(plan.brokers());
        let path = log_dir(broker, rand::random_range(..plan.log_dir_count));
        let targets = BTreeMap::from([(self.random_partition(), path.display().to_string())]);

        tracing::info!(broker, ?targets, "moving a replica to a log directory");
        let results = self.client.alter_replica_log_dirs(broker, &targets).await?;
        results.into_values().collect()
    }

    async fn elect_preferred_leaders(&self) -> Result<(), Error> {
        tracing::info!("electing the preferred leaders");
        self.client
            .elect_leaders(ElectionType::Preferred, None)
            .await?;
        Ok(())
    }

    async fn check_topics(&self) {
        let list = async || self.client.list_topics().await;
        let listed = eventually("the topics can be listed", RECOVERY_LIMIT, list).await;

        for (name, expected) in &self.topics {
            let topic = listed.iter().find(|topic| topic.name == *name);
            let found = topic.map(|topic| topic.partitions.len() as i32);
            let is_as_expected = match expected {
                ScratchTopic::Exists { min_partitions } => {
                    found.is_some_and(|count| count >= *min_partitions)
                }
                ScratchTopic::Deleted => found.is_none(),
            };
            check!(
                is_as_expected,
                "{name} has {found:?} partitions, but is {expected:?}"
            );
        }
    }
}
