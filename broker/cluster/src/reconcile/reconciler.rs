//! Applies one metadata image to the replica engine.

use super::action::{LocalReplicas, ReplicaAction, replica_action, unassigned};
use super::directory_jobs::DirectoryJobs;
use super::effective_config::EffectiveConfig;
use super::topic::{HostedTopic, HostedTopics};
use crate::{Cluster, ReplicationThrottles, ThrottleSpec};
use millrace_common::injected::{self, InjectedBug};
use millrace_common::metrics::Metrics;
use millrace_common::ports::{GroupId, PeerId};
use millrace_config::{self as config, BrokerConfig, ThrottledReplicas, TopicSettings};
use millrace_metadata::features::MILLRACE_VERSION;
use millrace_metadata::{self as metadata, BrokerId, MetadataCommand, MetadataImage, Topic};
use millrace_partition::{Role, TopicConfig};
use millrace_replica::{self as replica, Engine, ReplicaSpec};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

/// How long a reconciliation waits for a metadata command to commit. The wait is short so that
/// existing replicas keep working when there is no active controller.
const SUBMIT_TIMEOUT: Duration = Duration::from_millis(500);

pub struct Reconciler {
    engine: Arc<Engine>,
    jobs: DirectoryJobs,
    metadata: metadata::MetadataHandle,
    runtime: tokio::runtime::Handle,
    /// The configuration from which the hosted topics' settings were computed.
    config: EffectiveConfig,
    /// The finalized level of `millrace.version` that the hosted partitions were given.
    millrace_version: i16,
    cluster: Cluster,
    broker: BrokerId,
    metrics: Arc<Metrics>,
    hosted: HashMap<Arc<str>, Arc<HostedTopic>>,
    /// A command submitted by an earlier reconciliation that has not completed yet.
    in_flight: Option<JoinHandle<Result<metadata::MetadataOutput, metadata::MetadataError>>>,
}

impl Reconciler {
    /// Must be called within the runtime whose blocking threads will call
    /// [`Reconciler::reconcile`].
    pub fn new(
        engine: Arc<Engine>,
        metadata: metadata::MetadataHandle,
        cluster: Cluster,
        config: Arc<BrokerConfig>,
        metrics: Arc<Metrics>,
        tasks: &TaskTracker,
    ) -> Reconciler {
        Reconciler {
            jobs: DirectoryJobs::new(engine.clone(), tasks.clone()),
            engine,
            metadata,
            runtime: tokio::runtime::Handle::current(),
            cluster,
            broker: config.node_id,
            config: EffectiveConfig::new(config),
            millrace_version: MILLRACE_VERSION.min,
            metrics,
            hosted: HashMap::new(),
            in_flight: None,
        }
    }

    /// Deletes, creates and starts replicas to match `image`, and returns the hosted topics.
    pub fn reconcile(&mut self, image: &MetadataImage) -> HostedTopics {
        let level = image.level(MILLRACE_VERSION.name);
        let is_same = !self.config.update(image) && level == self.millrace_version;
        self.millrace_version = level;
        let config = self.config.current().clone();
        let deferred = self.jobs.begin();
        let was_deferred = |topic: &Topic| {
            let mut partitions = topic.partitions.iter();
            !deferred.is_empty() && partitions.any(|partition| deferred.contains(&partition.group))
        };
        let changed = image.topics.values().filter(|topic| {
            !is_same
                || was_deferred(topic)
                || self.hosted.get(topic.name.as_str()).is_none_or(|hosted| {
                    !Arc::ptr_eq(&hosted.topic, topic) || self.has_pending_replica(hosted)
                })
        });
        let changed: Vec<(Arc<Topic>, config::TopicConfig)> = changed
            .map(|topic| (topic.clone(), topic_config(topic, &config)))
            .collect();
        let mut is_complete = self.delete_unassigned(image);
        is_complete &= self.delete_stale(&changed);
        is_complete &= self.create_replicas(&changed);
        let is_marked = self.mark_created(&changed);
        is_complete &= is_marked;
        is_complete &= self.start(&changed, &config, is_marked);
        // Remove the metrics of deleted topics first, to free slots for new topics.
        self.metrics
            .topics
            .retain(|name| image.topics.contains_key(name));
        for (topic, topic_config) in changed {
            self.update_hosted_topic(topic, topic_config, &config);
        }
        self.hosted
            .retain(|name, _| image.topics.contains_key(&**name));
        self.apply_throttles(&config);
        let names = self
            .hosted
            .iter()
            .map(|(name, hosted)| (hosted.topic.id, name.clone()));
        HostedTopics {
            version: image.version,
            is_complete,
            has_deferred: self.jobs.end(),
            names: names.collect(),
            topics: self.hosted.clone(),
        }
    }

    /// Submits a metadata command, with at most one in flight. Returns false if it has not been
    /// committed, in which case the next reconciliation submits it again.
    fn submit_command(&mut self, command: MetadataCommand, what: &str) -> bool {
        let earlier = self.in_flight.take();
        let is_earlier = earlier.is_some();
        let metadata = self.metadata.clone();
        let submit = async move { metadata.submit(command).await };
        let mut in_flight = earlier.unwrap_or_else(|| self.runtime.spawn(submit));
        let result = async { tokio::time::timeout(SUBMIT_TIMEOUT, &mut in_flight).await };
        match self.runtime.block_on(result) {
            Ok(Ok(Ok(_))) => !is_earlier,
            Ok(Ok(Err(error))) => {
                tracing::error!(%error, "cannot record {what} in the metadata");
                false
            }
            // The task does not panic, and is aborted only at shutdown.
            Ok(Err(_)) => false,
            Err(_) => {
                self.in_flight = Some(in_flight);
                false
            }
        }
    }

    fn is_mine(&self, replicas: &[BrokerId]) -> bool {
        replicas.contains(&self.broker)
    }

    /// Returns true if the topic has an assigned replica that still needs action.
    fn has_pending_replica(&self, hosted: &HostedTopic) -> bool {
        let needs_action = |partition: &metadata::Partition| {
            self.engine.has_replica(partition.group)
                // An earlier attempt failed.
                || matches!(self.action(partition), ReplicaAction::Create(_) | ReplicaAction::Replace)
        };
        let mut partitions = hosted.topic.partitions.iter().zip(&hosted.partitions);
        partitions.any(|(partition, handle)| {
            match handle {
                // An unclean election has not been applied yet.
                Some(handle) => partition.peer_of(self.broker) != Some(handle.peer()),
                None => self.is_mine(&partition.replicas) && needs_action(partition),
            }
        }) || hosted.partitions.len() < hosted.topic.partitions.len()
    }

    fn delete_unassigned(&mut self, image: &MetadataImage) -> bool {
        let local = self.engine.partitions().into_iter();
        let mut local: BTreeSet<GroupId> = local.map(|handle| handle.group()).collect();
        local.extend(self.engine.dormant());
        // Include replicas that were corrupt at startup and never ran.
        local.extend(
            self.engine
                .corrupt_replicas()
                .into_iter()
                .map(|(group, _)| group),
        );
        local.remove(&metadata::GROUP);
        self.delete(unassigned(image, self.broker, local))
    }

    fn delete(&mut self, groups: Vec<GroupId>) -> bool {
        let groups = groups.into_iter().map(|group| (group, ())).collect();
        let results = self.jobs.run_by_directory(groups, delete_replicas);
        !results.contains(&false)
    }

    /// Deletes the data of raft peers that were replaced. The new peer cannot reuse that log,
    /// because its membership is obsolete.
    fn delete_stale(&mut self, changed: &[(Arc<Topic>, config::TopicConfig)]) -> bool {
        let partitions = changed.iter().flat_map(|(topic, _)| &topic.partitions);
        let stale = partitions.filter(|it| self.action(it) == ReplicaAction::DeleteStale);
        let stale: Vec<GroupId> = stale.map(|partition| partition.group).collect();
        let is_complete = self.delete(stale.clone());
        for group in stale {
            if !self.jobs.is_deferred(group) && self.engine.directory_of(group).is_none() {
                tracing::warn!(%group, "deleted the data of a replica that was replaced");
            }
        }
        is_complete
    }

    /// Creates new replicas, and requests replacements for lost replicas.
    fn create_replicas(&mut self, changed: &[(Arc<Topic>, config::TopicConfig)]) -> bool {
        let mut new = Vec::new();
        let mut lost: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for (topic, _) in changed {
            for (index, partition) in topic.partitions.iter().enumerate() {
                match self.action(partition) {
                    ReplicaAction::Create(voters) => new.push((partition.group, voters)),
                    ReplicaAction::Replace if injected::is_active(InjectedBug::EmptyVoter) => {
                        new.push((partition.group, partition.peers.clone()));
                    }
                    ReplicaAction::Replace => lost.entry(topic.id).or_default().push(index as u32),
                    ReplicaAction::StayOffline => {
                        tracing::error!(
                            topic = topic.name,
                            partition = index,
                            "replica is offline: its data is not in any directory that could be \
                             opened"
                        );
                    }
                    ReplicaAction::NotAssigned
                    | ReplicaAction::DeleteStale
                    | ReplicaAction::AwaitRebuild
                    | ReplicaAction::MarkCreated
                    | ReplicaAction::TakeOver
                    | ReplicaAction::Run => {}
                }
            }
        }
        let mut is_complete = self.replace_lost(lost);
        let jobs = &mut self.jobs;
        // An engine has at least one directory, so placement does not fail.
        let placed = self.engine.place_replicas(&new, |path| jobs.is_hung(path));
        for (path, new) in placed.unwrap_or_default() {
            let groups = new.iter().map(|(group, _)| *group).collect();
            let created = jobs.run(path.clone(), groups, move |engine| {
                let created = engine.create_replicas_in(&path, &new);
                created.inspect_err(|error| {
                    tracing::error!(%error, replicas = new.len(), "cannot create replicas");
                })
            });
            is_complete &= !matches!(created, Some(Err(_)));
        }
        is_complete
    }

    /// Requests replacements for replicas that are missing although all directories are online,
    /// because their disk was lost or wiped. The other replicas will fill them. They get new peer
    /// ids, because the lost replicas may have voted.
    fn replace_lost(&mut self, lost: BTreeMap<Uuid, Vec<u32>>) -> bool {
        if lost.is_empty() {
            return true;
        }
        let replicas: usize = lost.values().map(Vec::len).sum();
        tracing::warn!(
            replicas,
            "replicas were lost with their log directory; replacing them"
        );
        let broker = self.broker;
        let command = MetadataCommand::ReplaceReplicas {
            broker,
            topics: lost,
        };
        self.submit_command(command, "lost replicas")
    }

    /// Records newly created replicas in the metadata, which is required before they can run.
    /// Returns false if this must be retried.
    fn mark_created(&mut self, changed: &[(Arc<Topic>, config::TopicConfig)]) -> bool {
        let mut topics: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for (topic, _) in changed {
            for (index, partition) in (0..).zip(&topic.partitions) {
                if self.action(partition) == ReplicaAction::MarkCreated {
                    topics.entry(topic.id).or_default().push(index);
                }
            }
        }
        if topics.is_empty() {
            return true;
        }
        let broker = self.broker;
        self.submit_command(
            MetadataCommand::MarkCreated { broker, topics },
            "created replicas",
        )
    }

    fn action(&self, partition: &metadata::Partition) -> ReplicaAction {
        match self.jobs.is_deferred(partition.group) {
            // This action changes nothing.
            true => ReplicaAction::NotAssigned,
            false => replica_action(partition, self.broker, &*self.engine),
        }
    }

    /// Starts dormant replicas and updates the members of running replicas.
    fn start(
        &mut self,
        changed: &[(Arc<Topic>, config::TopicConfig)],
        broker: &BrokerConfig,
        is_marked: bool,
    ) -> bool {
        let mut specs = Vec::new();
        let mut survivors = Vec::new();
        let mut leaderless = Vec::new();
        let mut is_complete = true;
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
                let spec = |members| ReplicaSpec {
                    peer,
                    members,
                    config: self.engine_config(config, broker),
                    won_election: partition.election_won_by(peer),
                };
                if let Some(handle) = self.engine.partition(group) {
                    self.engine.set_members(group, members.clone());
                    if handle.peer() != peer && self.action(partition) == ReplicaAction::TakeOver {
                        survivors.push((group, spec(members)));
                        continue;
                    }
                    // The group may have had no quorum when the replica started.
                    if partition.has_quorum() && handle.positions().role == Role::Leaderless {
                        leaderless.push(handle);
                    }
                } else if self.engine.is_dormant(group)
                    && !self.engine.is_corrupt(group)
                    && self.action(partition).may_run(is_marked)
                {
                    specs.push((group, spec(members)));
                }
            }
        }
        let restarted = self.jobs.run_by_directory(survivors, restart_survivors);
        is_complete &= restarted.into_iter().all(|is_done| is_done);
        let started = self.jobs.run_by_directory(specs, Engine::start);
        for (group, started) in started.into_iter().flatten() {
            match started {
                Ok(handle) if handle.members().is_empty() => {}
                Ok(handle) => leaderless.push(handle),
                Err(error) => {
                    tracing::error!(%group, %error, "cannot start partition; it stays offline");
                    is_complete = false;
                }
            }
        }
        self.start_elections(leaderless);
        is_complete
    }

    /// Starts elections immediately for replicas that have no leader yet.
    fn start_elections(&self, leaderless: Vec<replica::PartitionHandle>) {
        let _entered = self.runtime.enter();
        self.cluster.leadership().elect_initial_leaders(leaderless);
    }

    /// Applies the replication throttles that Kafka's reassignment tool sets on topics and brokers.
    fn apply_throttles(&self, broker: &BrokerConfig) {
        let me = self.broker;
        let throttled =
            |rate, select: fn(&config::TopicConfig) -> &ThrottledReplicas| -> ThrottleSpec {
                let groups = self.hosted.values().flat_map(|hosted| {
                    let replicas = select(&hosted.config);
                    let partitions = (0..).zip(&hosted.topic.partitions);
                    let mine = partitions.filter(move |(at, _)| replicas.contains(*at, me));
                    mine.map(|(_, partition)| partition.group)
                });
                (rate, groups.collect())
            };
        self.cluster.set_throttles(ReplicationThrottles {
            sent: throttled(broker.leader_replication_throttled_rate, |topic| {
                &topic.leader_throttled
            }),
            received: throttled(broker.follower_replication_throttled_rate, |topic| {
                &topic.follower_throttled
            }),
        });
    }

    /// Returns the part of a topic's configuration that the engine needs.
    fn engine_config(&self, config: &config::TopicConfig, broker: &BrokerConfig) -> TopicConfig {
        TopicConfig {
            millrace_version: self.millrace_version,
            ..TopicConfig::from_topic(config, broker.producer_id_expiration_ms.into())
        }
    }

    fn update_hosted_topic(
        &mut self,
        topic: Arc<Topic>,
        config: config::TopicConfig,
        broker: &BrokerConfig,
    ) {
        let for_engine = self.engine_config(&config, broker);
        let partitions = topic.partitions.iter().map(|partition| {
            let handle = self.engine.partition(partition.group)?;
            if *handle.config() != for_engine {
                self.engine.set_config(partition.group, for_engine.clone());
            }
            Some(handle)
        });
        let hosted = HostedTopic {
            partitions: partitions.collect(),
            counters: self.metrics.topics.for_topic(&topic.name),
            config,
            topic: topic.clone(),
        };
        self.hosted
            .insert(topic.name.as_str().into(), Arc::new(hosted));
    }
}

/// Deletes replicas of one directory. Returns false if any deletion must be retried.
fn delete_replicas(engine: &Engine, groups: Vec<(GroupId, ())>) -> bool {
    let groups: BTreeSet<GroupId> = groups.into_iter().map(|(group, ())| group).collect();
    let deleted = engine.delete_many(&groups);
    if !deleted.is_empty() {
        tracing::info!(replicas = deleted.len(), "replicas deleted");
    }
    let mut is_complete = true;
    for group in groups.difference(&deleted).copied() {
        match engine.delete(group) {
            Ok(()) => tracing::info!(%group, "replica deleted"),
            Err(error) => {
                tracing::error!(%group, %error, "cannot delete a replica");
                is_complete = false;
            }
        }
    }
    is_complete
}

impl LocalReplicas for Engine {
    fn has_replica(&self, group: GroupId) -> bool {
        self.partition(group).is_some() || self.is_dormant(group)
    }

    fn belongs_to_another_peer(&self, group: GroupId, peer: PeerId) -> bool {
        Engine::belongs_to_another_peer(self, group, peer)
    }

    fn predates(&self, group: GroupId, election: metadata::UncleanElection) -> bool {
        Engine::predates(self, group, election)
    }

    fn is_corrupt(&self, group: GroupId) -> bool {
        Engine::is_corrupt(self, group)
    }

    fn is_complete(&self) -> bool {
        Engine::is_complete(self)
    }
}

/// Returns the effective configuration of a topic.
pub fn topic_config(topic: &Topic, broker: &BrokerConfig) -> config::TopicConfig {
    config::TopicConfig::new(&settings(&topic.name, &topic.configs), broker)
}

fn settings(name: &str, configs: &BTreeMap<String, String>) -> TopicSettings {
    let pairs = configs
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let (settings, skipped) = TopicSettings::from_stored(pairs);
    for error in skipped {
        tracing::warn!(topic = name, %error, "skipping an invalid stored topic setting");
    }
    settings
}

/// Restarts the winners of unclean elections. Returns false if any must be retried.
fn restart_survivors(engine: &Engine, survivors: Vec<(GroupId, ReplicaSpec)>) -> bool {
    let mut is_done = true;
    for (group, spec) in survivors {
        if let Err(error) = engine.restart_as_survivor(group, spec) {
            tracing::warn!(%group, %error, "cannot apply an unclean election yet");
            is_done = false;
        }
    }
    is_done
}
