//! One step from an image of the metadata to the engine.

use super::duty::{Duty, Stock, duty, unwanted};
use super::effective::Effective;
use super::topic::{HostedTopic, Hosting};
use crate::{Cluster, Throttled, Throttles};
use millrace_config::{self as config, BrokerConfig, ThrottledReplicas, TopicSettings};
use millrace_replica::{self as replica, Engine, Spec};
use millrace_metadata::{self as metadata, BrokerId, Command, Image, Topic};
use millrace_common::metrics::Metrics;
use millrace_partition::{Role, TopicConfig};
use millrace_common::planted::{self, Planted};
use millrace_common::ports::{GroupId, PeerId};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use uuid::Uuid;

/// How long a step waits for the metadata to take what it is told. As long as nobody leads it what is here already goes on.
const TELLING: Duration = Duration::from_millis(500);

pub struct Follower {
    engine: Arc<Engine>,
    metadata: metadata::Handle,
    runtime: tokio::runtime::Handle,
    /// With it the hosted topics' settings were computed.
    config: Effective,
    cluster: Cluster,
    broker: BrokerId,
    metrics: Arc<Metrics>,
    hosted: HashMap<Arc<str>, Arc<HostedTopic>>,
    /// What an earlier step has told, and was not answered yet.
    telling: Option<JoinHandle<Result<metadata::Output, metadata::Error>>>,
}

impl Follower {
    /// Within the runtime whose blocking threads will call [`Follower::step`].
    pub fn new(
        engine: Arc<Engine>,
        metadata: metadata::Handle,
        cluster: Cluster,
        config: Arc<BrokerConfig>,
        metrics: Arc<Metrics>,
    ) -> Follower {
        Follower {
            engine,
            metadata,
            runtime: tokio::runtime::Handle::current(),
            cluster,
            broker: config.node_id,
            config: Effective::new(config),
            metrics,
            hosted: HashMap::new(),
            telling: None,
        }
    }

    pub fn step(&mut self, image: &Image) -> Hosting {
        let is_same = !self.config.follow(image);
        let config = self.config.now().clone();
        let changed = image.topics.values().filter(|topic| {
            !is_same
                || self.hosted.get(topic.name.as_str()).is_none_or(|hosted| {
                    !Arc::ptr_eq(&hosted.topic, topic) || self.lacks_a_replica(hosted)
                })
        });
        let changed: Vec<(Arc<Topic>, config::TopicConfig)> = changed
            .map(|topic| (topic.clone(), topic_config(topic, &config)))
            .collect();
        let mut is_complete = self.delete_unknown(image);
        is_complete &= self.delete_past(&changed);
        is_complete &= self.make(&changed);
        let is_marked = self.mark(&changed);
        is_complete &= is_marked;
        is_complete &= self.start(&changed, &config, is_marked);
        // Deleted ones first, so that new ones find their places.
        self.metrics
            .topics
            .retain(|name| image.topics.contains_key(name));
        for (topic, topic_config) in changed {
            self.host(topic, topic_config, &config);
        }
        self.hosted
            .retain(|name, _| image.topics.contains_key(&**name));
        self.throttle(&config);
        let names = self
            .hosted
            .iter()
            .map(|(name, hosted)| (hosted.topic.id, name.clone()));
        Hosting {
            version: image.version,
            is_complete,
            names: names.collect(),
            topics: self.hosted.clone(),
        }
    }

    /// Tells the metadata, one thing after another. False when it has not taken it, or not yet: then the next step tells it again.
    fn tell(&mut self, command: Command, what: &str) -> bool {
        let earlier = self.telling.take();
        let is_earlier = earlier.is_some();
        let metadata = self.metadata.clone();
        let submit = async move { metadata.submit(command).await };
        let mut telling = earlier.unwrap_or_else(|| self.runtime.spawn(submit));
        let told = async { tokio::time::timeout(TELLING, &mut telling).await };
        match self.runtime.block_on(told) {
            Ok(Ok(Ok(_))) => !is_earlier,
            Ok(Ok(Err(error))) => {
                tracing::error!(%error, "cannot tell the metadata {what}");
                false
            }
            // It does not panic, and is not aborted but at the end.
            Ok(Err(_)) => false,
            Err(_) => {
                self.telling = Some(telling);
                false
            }
        }
    }

    fn is_mine(&self, replicas: &[BrokerId]) -> bool {
        replicas.contains(&self.broker)
    }

    /// Whether there is something to be done for a replica that does not run.
    fn lacks_a_replica(&self, hosted: &HostedTopic) -> bool {
        let is_due = |partition: &metadata::Partition| {
            self.engine.has(partition.group)
                // It was tried, and failed.
                || matches!(self.duty(partition), Duty::Make(_) | Duty::Replace)
        };
        let mut partitions = hosted.topic.partitions.iter().zip(&hosted.partitions);
        partitions.any(|(partition, handle)| {
            handle.is_none() && self.is_mine(&partition.replicas) && is_due(partition)
        }) || hosted.partitions.len() < hosted.topic.partitions.len()
    }

    fn delete_unknown(&self, image: &Image) -> bool {
        let mut is_complete = true;
        let here = self.engine.partitions().into_iter();
        let mut here: BTreeSet<GroupId> = here.map(|handle| handle.group()).collect();
        here.extend(self.engine.dormant());
        // One that was damaged when it was opened never ran.
        here.extend(self.engine.damaged().into_iter().map(|(group, _)| group));
        here.remove(&metadata::GROUP);
        let gone: BTreeSet<GroupId> = unwanted(image, self.broker, here).into_iter().collect();
        let deleted = self.engine.delete_together(&gone);
        if !deleted.is_empty() {
            tracing::info!(replicas = deleted.len(), "replicas deleted");
        }
        for group in gone.difference(&deleted).copied() {
            match self.engine.delete(group) {
                Ok(()) => tracing::info!(%group, "replica deleted"),
                Err(error) => {
                    tracing::error!(%group, %error, "cannot delete a replica");
                    is_complete = false;
                }
            }
        }
        is_complete
    }

    /// Deletes what this broker held as another raft peer: it is damaged, or this broker was away when the metadata gave it a new one.
    /// Started as the new one its log would name members that are none.
    fn delete_past(&self, changed: &[(Arc<Topic>, config::TopicConfig)]) -> bool {
        let partitions = changed.iter().flat_map(|(topic, _)| &topic.partitions);
        let mut is_complete = true;
        for partition in partitions.filter(|partition| self.duty(partition) == Duty::Clear) {
            let group = partition.group;
            match self.engine.delete(group) {
                Ok(()) => {
                    tracing::warn!(%group, "a replica of this broker has been replaced; what it held is deleted")
                }
                Err(error) => {
                    tracing::error!(%group, %error, "cannot delete a replica that was replaced");
                    is_complete = false;
                }
            }
        }
        is_complete
    }

    /// Makes the replicas that were never made, and asks for others in the place of those that are lost.
    fn make(&mut self, changed: &[(Arc<Topic>, config::TopicConfig)]) -> bool {
        let mut new = Vec::new();
        let mut lost: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for (topic, _) in changed {
            for (index, partition) in topic.partitions.iter().enumerate() {
                match self.duty(partition) {
                    Duty::Make(voters) => new.push((partition.group, voters)),
                    Duty::Replace if planted::is(Planted::EmptyVoter) => {
                        new.push((partition.group, partition.peers.clone()));
                    }
                    Duty::Replace => lost.entry(topic.id).or_default().push(index as u32),
                    Duty::Miss => {
                        tracing::error!(
                            topic = topic.name,
                            partition = index,
                            "replica is offline: its data is not in any directory that could be opened"
                        );
                    }
                    Duty::Nothing | Duty::Clear | Duty::Spare | Duty::Mark | Duty::Run => {}
                }
            }
        }
        let is_replaced = self.replace(lost);
        if new.is_empty() {
            return is_replaced;
        }
        match self.engine.make(&new) {
            Ok(()) => is_replaced,
            Err(error) => {
                tracing::error!(%error, replicas = new.len(), "cannot make replicas");
                false
            }
        }
    }

    /// Every directory is here, and what was made is not: its disk was lost, or cleared. Others have it, and will fill new replicas;
    /// those are other raft peers, since these may have voted.
    fn replace(&mut self, lost: BTreeMap<Uuid, Vec<u32>>) -> bool {
        if lost.is_empty() {
            return true;
        }
        let replicas: usize = lost.values().map(Vec::len).sum();
        tracing::warn!(
            replicas,
            "replicas are lost with their directory; new ones take their places"
        );
        let broker = self.broker;
        let command = Command::ReplaceReplicas {
            broker,
            topics: lost,
        };
        self.tell(command, "that replicas are lost")
    }

    /// Lets the metadata know what was made; only then it takes part. False when that must be tried again.
    fn mark(&mut self, changed: &[(Arc<Topic>, config::TopicConfig)]) -> bool {
        let mut topics: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for (topic, _) in changed {
            for (index, partition) in (0..).zip(&topic.partitions) {
                if self.duty(partition) == Duty::Mark {
                    topics.entry(topic.id).or_default().push(index);
                }
            }
        }
        if topics.is_empty() {
            return true;
        }
        let broker = self.broker;
        self.tell(
            Command::MarkMade { broker, topics },
            "what replicas were made",
        )
    }

    fn duty(&self, partition: &metadata::Partition) -> Duty {
        duty(partition, self.broker, &*self.engine)
    }

    /// Lets replicas take part.
    fn start(
        &self,
        changed: &[(Arc<Topic>, config::TopicConfig)],
        broker: &BrokerConfig,
        is_marked: bool,
    ) -> bool {
        let mut specs = Vec::new();
        let mut to_lead = Vec::new();
        for (topic, config) in changed {
            for partition in &topic.partitions {
                let group = partition.group;
                let Some(peer) = partition.peer_of(self.broker) else {
                    continue;
                };
                let members: Vec<_> = match partition.replicas.len() {
                    1 => Vec::new(),
                    _ => partition.members().collect(),
                };
                if let Some(handle) = self.engine.partition(group) {
                    self.engine.set_members(group, members);
                    // There was no quorum when it was started, perhaps.
                    if partition.has_quorum() && handle.positions().role == Role::Leaderless {
                        to_lead.push(handle);
                    }
                } else if self.engine.is_dormant(group)
                    && !self.engine.is_damaged(group)
                    && self.duty(partition).may_run(is_marked)
                {
                    let config = engine_config(config, broker);
                    specs.push((
                        group,
                        Spec {
                            peer,
                            members,
                            config,
                        },
                    ));
                }
            }
        }
        let mut is_complete = true;
        for (group, started) in self.engine.start(specs) {
            match started {
                Ok(handle) if handle.members().is_empty() => {}
                Ok(handle) => to_lead.push(handle),
                Err(error) => {
                    tracing::error!(%group, %error, "partition stays offline");
                    is_complete = false;
                }
            }
        }
        self.begin(to_lead);
        is_complete
    }

    /// Replicas that have no leader yet elect one at once.
    fn begin(&self, to_lead: Vec<replica::Handle>) {
        let _entered = self.runtime.enter();
        self.cluster.begin(to_lead);
    }

    /// What Kafka's tool sets on topics and brokers while it moves replicas.
    fn throttle(&self, broker: &BrokerConfig) {
        let me = self.broker;
        let throttled = |rate, of: fn(&config::TopicConfig) -> &ThrottledReplicas| -> Throttled {
            let groups = self.hosted.values().flat_map(|hosted| {
                let replicas = of(&hosted.config);
                let partitions = (0..).zip(&hosted.topic.partitions);
                let mine = partitions.filter(move |(at, _)| replicas.contains(*at, me));
                mine.map(|(_, partition)| partition.group)
            });
            (rate, groups.collect())
        };
        self.cluster.throttle(Throttles {
            sent: throttled(broker.leader_replication_throttled_rate, |topic| {
                &topic.leader_throttled
            }),
            taken: throttled(broker.follower_replication_throttled_rate, |topic| {
                &topic.follower_throttled
            }),
        });
    }

    fn host(&mut self, topic: Arc<Topic>, config: config::TopicConfig, broker: &BrokerConfig) {
        let for_engine = engine_config(&config, broker);
        let partitions = topic.partitions.iter().map(|partition| {
            let handle = self.engine.partition(partition.group)?;
            if *handle.config() != for_engine {
                self.engine.set_config(partition.group, for_engine.clone());
            }
            Some(handle)
        });
        let hosted = HostedTopic {
            partitions: partitions.collect(),
            counters: self.metrics.topics.of(&topic.name),
            config,
            topic: topic.clone(),
        };
        self.hosted
            .insert(topic.name.as_str().into(), Arc::new(hosted));
    }
}

impl Stock for Engine {
    fn has(&self, group: GroupId) -> bool {
        self.partition(group).is_some() || self.is_dormant(group)
    }

    fn is_of_another_peer(&self, group: GroupId, peer: PeerId) -> bool {
        Engine::is_of_another_peer(self, group, peer)
    }

    fn is_damaged(&self, group: GroupId) -> bool {
        Engine::is_damaged(self, group)
    }

    fn is_whole(&self) -> bool {
        Engine::is_whole(self)
    }
}

/// What is in effect for a topic.
pub fn topic_config(topic: &Topic, broker: &BrokerConfig) -> config::TopicConfig {
    config::TopicConfig::new(&settings(&topic.name, &topic.configs), broker)
}

fn settings(name: &str, configs: &BTreeMap<String, String>) -> TopicSettings {
    let pairs = configs
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let (settings, passed_over) = TopicSettings::from_stored(pairs);
    for error in passed_over {
        tracing::warn!(topic = name, %error, "a stored topic setting is passed over");
    }
    settings
}

/// What the engine must know of it.
fn engine_config(config: &config::TopicConfig, broker: &BrokerConfig) -> TopicConfig {
    TopicConfig::of(config, broker.producer_id_expiration_ms.into())
}
