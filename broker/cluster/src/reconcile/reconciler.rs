//! Applies one metadata image to the replica engine.

use super::action::{LocalReplicas, ReplicaAction, replica_action, unassigned};
use super::changes::{Changes, UpdatedTopic};
use super::directory_jobs::{DirectoryJobs, batches};
use super::topic::{HostedTopic, HostedTopics, awaits_leader};
use super::{evidence, labeling};
use crate::cluster::Cluster;
use crate::effective_config::EffectiveConfig;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::metrics::Metrics;
use millrace_common::ports::{PeerId, RaftGroupId, Term};
use millrace_config::{self as config, BrokerConfig, ThrottledReplicas};
use millrace_metadata::ReplicasByTopic;
use millrace_metadata::features::MILLRACE_VERSION;
use millrace_metadata::{self as metadata, BrokerId, MetadataCommand, MetadataImage};
use millrace_partition::{Role, TopicConfig};
use millrace_replica::{self as replica, Engine, ReplicaSpec};
use millrace_transfer::{ReplicationThrottles, ThrottleSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

/// How long a reconciliation waits for a metadata command to commit. The wait is short so that
/// existing replicas keep working when there is no active controller.
const SUBMIT_TIMEOUT: Duration = Duration::from_millis(500);

/// The replicas of a topic that are throttled as leaders, and as followers.
type ThrottledLists = (ThrottledReplicas, ThrottledReplicas);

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
    hosted: HostedTopics,
    /// The replicas that still needed action after the previous reconciliation.
    pending: BTreeSet<RaftGroupId>,
    /// The replicas whose labels this reconciliation failed to write, and which must not start.
    unlabeled: BTreeSet<RaftGroupId>,
    /// The stray that an administrator has asked the next reconciliation to delete.
    stray_to_delete: Option<RaftGroupId>,
    /// The topics that have throttled replicas.
    throttled_topics: BTreeMap<Uuid, ThrottledLists>,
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
            hosted: HostedTopics::default(),
            pending: BTreeSet::new(),
            unlabeled: BTreeSet::new(),
            stray_to_delete: None,
            throttled_topics: BTreeMap::new(),
            in_flight: None,
        }
    }

    /// Deletes, creates and starts replicas to match `image`, and returns the hosted topics.
    pub fn reconcile(&mut self, image: &MetadataImage) -> HostedTopics {
        let level = image.level(MILLRACE_VERSION.name);
        let is_full = self.config.update(image) || level != self.millrace_version;
        self.millrace_version = level;
        let config = self.config.current().clone();

        let mut retried = self.jobs.begin();
        retried.append(&mut self.pending);
        retried.append(&mut self.unlabeled);
        retried.extend(self.hosted.strays.iter().copied());
        let changes = Changes::find(image, &self.hosted, &config, &retried, is_full);
        let changed = &changes.updated;
        let local = if is_full || !self.hosted.is_complete || self.hosted.has_deferred {
            self.local_groups()
        } else {
            changes
                .groups()
                .filter(|group| self.engine.has_replica(*group) || self.engine.is_faulty(*group))
                .collect()
        };

        // Throttle a new replica before it starts.
        self.apply_throttles(image, &changes, &config);
        let local = self.set_strays_aside(image, local);
        self.track_losses(image, changed);

        let mut is_complete = self.delete(unassigned(image, self.broker, local));
        is_complete &= self.delete_stale(changed);
        is_complete &= self.create_replicas(changed, &config);
        is_complete &= self.write_labels(image, changed);
        let is_marked = self.mark_created(changed);
        is_complete &= is_marked;
        is_complete &= self.start(changed, &config, is_marked, image.last_rewind.term);
        is_complete &= self.record_cordon(image, &config);

        // Remove deleted topics first, to free their names and metric slots for new topics.
        changes
            .deleted
            .iter()
            .for_each(|topic| self.hosted.remove(&topic.id));
        let has_lost_name = |updated: &UpdatedTopic| {
            let before = self.hosted.topic_by_id(&updated.topic.id);
            before.is_some_and(|before| !image.topics.contains_key(&before.topic.name))
        };
        if !changes.deleted.is_empty() || changed.iter().any(has_lost_name) {
            self.metrics
                .topics
                .retain(|name| image.topics.contains_key(name));
        }
        let mut starting = self.hosted.starting.to_vec();
        for updated in changes.updated {
            starting.extend(self.update_hosted_topic(updated, &config));
        }
        starting.retain(awaits_leader);
        self.hosted.starting = starting.into();

        self.cluster.leadership().record_replica_change();
        self.hosted.version = image.version;
        self.hosted.is_complete = is_complete;
        self.hosted.has_deferred = self.jobs.end();
        self.hosted.clone()
    }

    /// Makes the next reconciliation delete the replica of `group`, if it is still a stray then.
    pub fn request_deletion(&mut self, group: RaftGroupId) {
        self.stray_to_delete = Some(group);
    }

    /// Updates the set of strays, and returns the replicas in `local` that are not strays.
    fn set_strays_aside(
        &mut self,
        image: &MetadataImage,
        mut local: BTreeSet<RaftGroupId>,
    ) -> BTreeSet<RaftGroupId> {
        let before = self.hosted.strays.clone();
        let history_id = self.cluster.components.history.id();
        let is_stray = |this: &Reconciler, group: RaftGroupId| {
            if this.jobs.is_deferred(group) {
                return before.contains(&group);
            }
            this.engine.directory_of(group).is_some()
                && evidence::is_stray(image, history_id, this.broker, group, &this.engine)
        };
        if let Some(group) = self.stray_to_delete.take()
            && is_stray(self, group)
        {
            tracing::warn!(%group, "deleting a stray replica at an administrator's request");
            self.delete(vec![group]);
            local.remove(&group);
        }
        let mut strays: BTreeSet<RaftGroupId> = local.union(&before).copied().collect();
        strays.retain(|group| is_stray(self, *group));
        let found = strays.difference(&before).count();
        if found > 0 {
            tracing::warn!(
                replicas = found,
                "keeping replicas that the metadata does not account for; see `millrace strays list`"
            );
        }
        // A running replica becomes a stray if an unclean election has continued without it.
        let running = strays
            .iter()
            .filter(|group| self.engine.partition(**group).is_some());
        let running = running.map(|group| (*group, ())).collect();
        self.jobs.run_by_directory(running, stop_replicas);

        local.retain(|group| !strays.contains(group));
        self.hosted.strays = Arc::new(strays);
        self.cluster
            .impact()
            .record_strays(self.hosted.strays.clone());
        local
    }

    /// Labels the strays, and the replicas that are about to run. Returns false if this must be
    /// retried.
    fn write_labels(&mut self, image: &MetadataImage, changed: &[UpdatedTopic]) -> bool {
        let may_run = |partition: &metadata::Partition| self.action(partition).may_run(true);
        let history_id = self.cluster.components.history.id();
        let mut labels = labeling::assigned_labels(
            image,
            history_id,
            self.broker,
            &self.engine,
            changed,
            may_run,
        );
        labels.extend(
            self.hosted
                .strays
                .iter()
                .filter_map(|group| labeling::stray_label(&self.engine, *group)),
        );
        self.unlabeled = labeling::write(&mut self.jobs, labels);
        self.unlabeled.is_empty()
    }

    /// Tells the controller whether all log directories are cordoned. Returns false if this must be
    /// retried.
    fn record_cordon(&mut self, image: &MetadataImage, config: &BrokerConfig) -> bool {
        let broker = self.broker;
        let is_cordoned = config.are_all_log_dirs_cordoned();
        let is_recorded = image
            .brokers
            .get(&broker)
            .is_none_or(|it| it.is_cordoned == is_cordoned);
        is_recorded
            || self.submit_command(
                MetadataCommand::SetLogDirsCordoned {
                    broker,
                    is_cordoned,
                },
                "cordoned log directories",
            )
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

    /// Returns true if the partition has a replica here that still needs action.
    fn is_pending(
        &self,
        partition: &metadata::Partition,
        handle: Option<&replica::PartitionHandle>,
    ) -> bool {
        match (partition.peer_of(self.broker), handle) {
            // An unclean election has not been applied yet.
            (peer, Some(handle)) => peer != Some(handle.peer()),
            (None, None) => false,
            (Some(_), None) => {
                self.engine.has_replica(partition.group)
                    // An earlier attempt failed.
                    || matches!(self.action(partition), ReplicaAction::Create(_) | ReplicaAction::Replace | ReplicaAction::DeleteStale)
            }
        }
    }

    fn local_groups(&self) -> BTreeSet<RaftGroupId> {
        let mut local: BTreeSet<RaftGroupId> = self
            .engine
            .partitions()
            .into_iter()
            .map(|handle| handle.group())
            .collect();
        local.extend(self.engine.dormant());
        // Include replicas that were corrupt at startup and never ran.
        local.extend(
            self.engine
                .faulty_replicas()
                .into_iter()
                .map(|(group, _)| group),
        );
        local.remove(&metadata::GROUP);
        local
    }

    fn delete(&mut self, groups: Vec<RaftGroupId>) -> bool {
        let groups = groups.into_iter().map(|group| (group, ())).collect();
        let results = self.jobs.run_by_directory(groups, delete_replicas);
        !results.contains(&false)
    }

    /// Notes the local replicas that must be rebuilt. The first reconciliation precedes serving, so
    /// a serving broker reports its losses even before the metadata and the leaders know them.
    fn track_losses(&self, image: &MetadataImage, changed: &[UpdatedTopic]) {
        let mut lost = Vec::new();
        let mut are_recorded = true;
        for (_, partition) in changed.iter().flat_map(UpdatedTopic::partitions) {
            let Some(peer) = partition.peer_of(self.broker) else {
                continue;
            };
            let replacement = match self.action(partition) {
                ReplicaAction::Replace => {
                    are_recorded = false;
                    peer + 1
                }
                ReplicaAction::DeleteStale if !partition.adding.contains(&self.broker) => peer,
                ReplicaAction::StayOffline if self.engine.is_complete() => peer,
                _ => continue,
            };
            lost.push((partition.group, replacement));
        }
        if are_recorded {
            self.cluster.leadership().health.mark_losses_recorded();
        }
        self.cluster.impact().record_lost_replicas(lost, image);
    }

    /// Deletes the data of raft peers that were replaced. The new peer cannot reuse that log,
    /// because its membership is obsolete.
    fn delete_stale(&mut self, changed: &[UpdatedTopic]) -> bool {
        let stale: Vec<RaftGroupId> = changed
            .iter()
            .flat_map(UpdatedTopic::partitions)
            .map(|(_, partition)| partition)
            .filter(|it| self.action(it) == ReplicaAction::DeleteStale)
            .map(|partition| partition.group)
            .collect();
        let is_complete = self.delete(stale.clone());
        for group in stale {
            if !self.jobs.is_deferred(group) && self.engine.directory_of(group).is_none() {
                tracing::warn!(%group, "deleted the data of a replica that was replaced");
            }
        }
        is_complete
    }

    /// Creates new replicas, and requests replacements for lost replicas.
    fn create_replicas(&mut self, changed: &[UpdatedTopic], config: &BrokerConfig) -> bool {
        let mut new = Vec::new();
        let mut lost = ReplicasByTopic::new();
        for updated @ UpdatedTopic { topic, .. } in changed {
            for (index, partition) in updated.partitions() {
                match self.action(partition) {
                    ReplicaAction::Create(voters) => new.push((partition.group, voters)),
                    ReplicaAction::Replace if injected::is_active(InjectedBug::EmptyVoter) => {
                        new.push((partition.group, partition.peers.clone()));
                    }
                    ReplicaAction::Replace => {
                        let replica = self.own_replica(index, partition);
                        lost.entry(topic.id).or_default().extend(replica);
                    }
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
        if new.is_empty() {
            return is_complete;
        }

        let jobs = &mut self.jobs;
        // An engine has at least one directory, so placement does not fail.
        let is_cordoned = |path: &str| config.is_cordoned(Path::new(path));
        let placed = self
            .engine
            .place_replicas(&new, |path| jobs.is_hung(path), is_cordoned);
        for (path, new) in batches(placed.unwrap_or_default()) {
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
    fn replace_lost(&mut self, lost: ReplicasByTopic) -> bool {
        if lost.is_empty() {
            return true;
        }
        let replicas: usize = lost.values().map(BTreeMap::len).sum();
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
    fn mark_created(&mut self, changed: &[UpdatedTopic]) -> bool {
        let mut topics = ReplicasByTopic::new();
        for updated @ UpdatedTopic { topic, .. } in changed {
            for (index, partition) in updated.partitions() {
                if self.action(partition) == ReplicaAction::MarkCreated {
                    let replica = self.own_replica(index, partition);
                    topics.entry(topic.id).or_default().extend(replica);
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

    /// Returns the entry of [`ReplicasByTopic`] for this broker's replica of the partition.
    fn own_replica(&self, index: usize, partition: &metadata::Partition) -> Option<(u32, PeerId)> {
        Some((index as u32, partition.peer_of(self.broker)?))
    }

    fn action(&self, partition: &metadata::Partition) -> ReplicaAction {
        let group = partition.group;
        if self.jobs.is_deferred(group)
            || self.hosted.strays.contains(&group)
            || self.unlabeled.contains(&group)
        {
            // This action changes nothing.
            return ReplicaAction::NotAssigned;
        }
        replica_action(partition, self.broker, &*self.engine)
    }

    /// Starts dormant replicas and updates the members of running replicas.
    fn start(
        &mut self,
        changed: &[UpdatedTopic],
        broker: &BrokerConfig,
        is_marked: bool,
        min_term: Term,
    ) -> bool {
        let mut specs = Vec::new();
        let mut terms = Vec::new();
        let mut survivors = Vec::new();
        let mut leaderless = Vec::new();
        let mut is_complete = true;

        for updated @ UpdatedTopic { config, topic, .. } in changed {
            let min_term = min_term.max(topic.first_term());
            for (_, partition) in updated.partitions() {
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
                    won_election: partition.election_won_by(peer).cloned(),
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
                    && !self.engine.is_faulty(group)
                    && self.action(partition).may_run(is_marked)
                {
                    specs.push((group, spec(members)));
                    let min_term = min_term.max(partition.first_term());
                    terms.extend((min_term > 0).then_some((group, min_term)));
                }
            }
        }

        let restarted = self.jobs.run_by_directory(survivors, restart_survivors);
        is_complete &= restarted.into_iter().all(|is_done| is_done);
        self.jobs.run_by_directory(terms, raise_terms);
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
    fn apply_throttles(&mut self, image: &MetadataImage, changes: &Changes, broker: &BrokerConfig) {
        for topic in &changes.deleted {
            self.throttled_topics.remove(&topic.id);
        }
        for UpdatedTopic { topic, config, .. } in &changes.updated {
            let lists = (
                config.leader_throttled.clone(),
                config.follower_throttled.clone(),
            );
            if lists.0.is_empty() && lists.1.is_empty() {
                self.throttled_topics.remove(&topic.id)
            } else {
                self.throttled_topics.insert(topic.id, lists)
            };
        }

        let me = self.broker;
        let throttled = |rate, select: fn(&ThrottledLists) -> &ThrottledReplicas| -> ThrottleSpec {
            let topics = self
                .throttled_topics
                .iter()
                .filter_map(|(id, lists)| Some((image.stored_topic(id)?, select(lists))));
            let groups = topics.flat_map(|(topic, replicas)| {
                let mine = (0..)
                    .zip(&topic.partitions)
                    .filter(move |(at, _)| replicas.contains(*at, me));
                mine.map(|(_, partition)| partition.group)
            });
            (rate, groups.collect())
        };

        let added = image
            .topics
            .reassigning()
            .filter(|partition| partition.adding.contains(&me));
        self.cluster.set_throttles(ReplicationThrottles {
            reassigned: (
                broker.reassignment_bytes_per_second,
                added.map(|partition| partition.group).collect(),
            ),
            sent: throttled(broker.leader_replication_throttled_rate, |lists| &lists.0),
            received: throttled(broker.follower_replication_throttled_rate, |lists| &lists.1),
        });
    }

    /// Returns the part of a topic's configuration that the engine needs.
    fn engine_config(&self, config: &config::TopicConfig, broker: &BrokerConfig) -> TopicConfig {
        TopicConfig {
            millrace_version: self.millrace_version,
            fills_replicas_from_tiered_end: broker.follower_fetch_last_tiered_offset_enable,
            ..TopicConfig::from_topic(config, broker.producer_id_expiration_ms.into())
        }
    }

    /// Returns the replicas of the topic that were not running before.
    fn update_hosted_topic(
        &mut self,
        updated: UpdatedTopic,
        broker: &BrokerConfig,
    ) -> Vec<replica::PartitionHandle> {
        let mut started = Vec::new();
        let for_engine = self.engine_config(&updated.config, broker);
        let before = self.hosted.stored_topic(&updated.topic.id);
        let mut partitions = before
            .map(|before| before.partitions.clone())
            .unwrap_or_default();
        partitions.extend((partitions.len()..updated.topic.partitions.len()).map(|_| None));
        for (index, partition) in updated.partitions() {
            let handle = self.engine.partition(partition.group);
            if handle
                .as_ref()
                .is_some_and(|handle| *handle.config() != for_engine)
            {
                self.engine.set_config(partition.group, for_engine.clone());
            }
            if self.is_pending(partition, handle.as_ref()) {
                self.pending.insert(partition.group);
            }
            let peer = |handle: &Option<replica::PartitionHandle>| Some(handle.as_ref()?.peer());
            if peer(&partitions[index]) != peer(&handle) {
                started.extend(handle.clone());
            }
            partitions[index] = handle;
        }

        // A chosen erase delay counts from the deletion. If the first pass came only after the topic
        // is removed, it would have no time left to copy a long log.
        let was_live = before.is_some_and(|before| !before.topic.is_kept());
        if was_live && updated.topic.is_kept() && broker.explicit_erase_step_ms().is_some() {
            for handle in partitions.iter().flatten() {
                handle.start_erase_delay();
            }
        }

        // A kept topic has no traffic, and must not take a slot of the metrics.
        let counters = if updated.topic.is_kept() {
            self.metrics.topics.other()
        } else {
            self.metrics.topics.for_topic(&updated.topic.name)
        };
        self.hosted.insert(HostedTopic {
            partitions,
            counters,
            config: updated.config,
            topic: updated.topic,
        });
        started
    }
}

/// Deletes replicas of one directory. Returns false if any deletion must be retried.
fn delete_replicas(engine: &Engine, groups: Vec<(RaftGroupId, ())>) -> bool {
    let groups: BTreeSet<RaftGroupId> = groups.into_iter().map(|(group, ())| group).collect();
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

fn stop_replicas(engine: &Engine, groups: Vec<(RaftGroupId, ())>) {
    for (group, ()) in groups {
        if let Err(error) = engine.stop(group) {
            tracing::error!(%group, %error, "cannot stop a stray replica");
        }
    }
}

impl LocalReplicas for Engine {
    fn has_replica(&self, group: RaftGroupId) -> bool {
        self.partition(group).is_some() || self.is_dormant(group)
    }

    fn belongs_to_another_peer(&self, group: RaftGroupId, peer: PeerId) -> bool {
        Engine::belongs_to_another_peer(self, group, peer)
    }

    fn running_peer(&self, group: RaftGroupId) -> Option<PeerId> {
        Some(self.partition(group)?.peer())
    }

    fn predates(&self, group: RaftGroupId, election: &metadata::UncleanElection) -> bool {
        Engine::predates(self, group, election)
    }

    fn is_faulty(&self, group: RaftGroupId) -> bool {
        Engine::is_faulty(self, group)
    }

    fn is_complete(&self) -> bool {
        Engine::is_complete(self)
    }
}

/// Skips the leader epochs that clients may have seen before the metadata was rewound.
fn raise_terms(engine: &Engine, terms: Vec<(RaftGroupId, Term)>) {
    for (group, term) in terms {
        engine.raise_term(group, term);
    }
}

/// Restarts the winners of unclean elections. Returns false if any must be retried.
fn restart_survivors(engine: &Engine, survivors: Vec<(RaftGroupId, ReplicaSpec)>) -> bool {
    let mut is_done = true;
    for (group, spec) in survivors {
        if let Err(error) = engine.restart_as_survivor(group, spec) {
            tracing::warn!(%group, %error, "cannot apply an unclean election yet");
            is_done = false;
        }
    }
    is_done
}
