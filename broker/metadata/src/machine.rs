//! The metadata state machine. It holds the committed image and, on the active controller, a second
//! image that includes uncommitted proposals.

use super::change::{
    ChangeKind, ConfigsChanged, FeaturesChanged, MetadataChange, MetadataSnapshot,
    PartitionReassigned, PartitionRecord, PartitionsAdded, ProducerIdsAllocated, ProgressRecorded,
    ReplicasCreated, TopicDeleted, TopicPinChanged, TopicRecord, TopicReplicas,
    VotingExclusionChanged,
};
use super::command::{MetadataCommand, MetadataOutput, MetadataRejection, NewTopic, Placement};
use super::features::{self, MILLRACE_VERSION};
use super::image::{Broker, ConfigResource, MetadataImage, Partition, Topic};
use super::limits::{self, MetadataLimits};
use super::{
    BrokerId, PRODUCER_ID_BLOCK, adoption, broker_state, placement, quotas, unclean_election,
};
use bytes::Bytes;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, PreparedCommand, StateMachine};
use prost::Message as _;
use raft::eraftpb::{Entry, EntryType};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use uuid::Uuid;

/// The local metadata log cannot be decoded or applied, so the broker must stop.
#[derive(Clone, Debug, thiserror::Error)]
#[error("metadata: {0}")]
pub struct MetadataFault(pub String);

#[derive(Debug)]
pub struct MetadataStateMachine {
    image: watch::Sender<Arc<MetadataImage>>,
    /// The image including uncommitted changes. Only set while this replica is the leader.
    uncommitted: Option<UncommittedState>,
    pending: Option<MetadataChange>,
    limits: MetadataLimits,
}

#[derive(Debug)]
struct UncommittedState {
    term: u64,
    image: MetadataImage,
}

impl MetadataStateMachine {
    /// Creates the empty state of a new cluster.
    pub fn new() -> MetadataStateMachine {
        MetadataStateMachine::with(MetadataImage::default())
    }

    /// Restores the state from the output of [`StateMachine::snapshot`].
    pub fn from_snapshot_row(row: &[u8]) -> Result<MetadataStateMachine, MetadataFault> {
        decode(row).map(MetadataStateMachine::with)
    }

    fn with(image: MetadataImage) -> MetadataStateMachine {
        MetadataStateMachine {
            image: watch::Sender::new(Arc::new(image)),
            uncommitted: None,
            pending: None,
            limits: MetadataLimits::UNLIMITED,
        }
    }

    /// Sets the limits that this replica enforces while it is the active controller.
    pub fn with_limits(self, limits: MetadataLimits) -> MetadataStateMachine {
        MetadataStateMachine { limits, ..self }
    }

    /// Returns the current committed image.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.image.borrow().clone()
    }

    /// Modifies the image without a log entry. This is only safe if no other replica applies the
    /// log that produced it.
    pub fn amend(&mut self, change: impl FnOnce(&mut MetadataImage)) {
        self.uncommitted = None;
        self.pending = None;
        self.image.send_modify(|image| change(Arc::make_mut(image)));
    }

    pub fn watch(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.image.subscribe()
    }
}

impl Default for MetadataStateMachine {
    fn default() -> MetadataStateMachine {
        MetadataStateMachine::new()
    }
}

/// Returns the result that `command` would have against `image`, without changing anything.
pub fn preview(
    image: &MetadataImage,
    command: MetadataCommand,
    limits: MetadataLimits,
) -> Result<MetadataOutput, MetadataRejection> {
    limits::check_command(&command)?;
    decide_within(image, command, limits).map(|(_, output)| output)
}

/// Like [`decide`], but rejects a change that exceeds the limits.
fn decide_within(
    image: &MetadataImage,
    command: MetadataCommand,
    limits: MetadataLimits,
) -> Result<(Option<ChangeKind>, MetadataOutput), MetadataRejection> {
    let (change, output) = decide(image, command)?;
    if let Some(change) = &change {
        limits.check(image, change)?;
    }
    Ok((change, output))
}

/// Validates `command` and returns its change and output. The change is `None` if the image already
/// reflects the command. A change is rejected until the cluster has finalized its level.
fn decide(
    image: &MetadataImage,
    command: MetadataCommand,
) -> Result<(Option<ChangeKind>, MetadataOutput), MetadataRejection> {
    let (change, output) = change_for(image, command)?;
    if let Some(change) = &change {
        let required = change.required_level();
        let finalized = image.level(MILLRACE_VERSION.name);
        if required > finalized {
            return Err(MetadataRejection::FeatureNotFinalized {
                required,
                finalized,
            });
        }
    }
    Ok((change, output))
}

fn change_for(
    image: &MetadataImage,
    command: MetadataCommand,
) -> Result<(Option<ChangeKind>, MetadataOutput), MetadataRejection> {
    match command {
        MetadataCommand::RegisterBroker(broker) => {
            features::check_broker(image, &broker).map_err(MetadataRejection::Feature)?;
            if image.fenced_replicas.contains(&broker.metadata_replica) {
                return Err(MetadataRejection::Fenced(broker.id));
            }
            let replicas = image.usage.replicas(broker.id);
            if broker.is_dedicated_controller && replicas > 0 {
                let broker = broker.id;
                return Err(MetadataRejection::NeedsBrokerRole { broker, replicas });
            }
            let known = image
                .brokers
                .get(&broker.id)
                .is_some_and(|known| **known == broker);
            let change = (!known).then(|| ChangeKind::BrokerRegistered(broker.record()));
            Ok((change, MetadataOutput::Done))
        }
        MetadataCommand::UnregisterBroker(id) => {
            let change = broker_state::decide_unregister(image, id)?;
            Ok((Some(change), MetadataOutput::Done))
        }
        MetadataCommand::SetBrokerStates { brokers, state } => {
            let change = broker_state::decide_change(image, &brokers, state)?;
            Ok((change, MetadataOutput::Done))
        }
        MetadataCommand::SetLogDirsCordoned {
            broker,
            is_cordoned,
        } => {
            let known = image.brokers.get(&broker);
            let known = known.ok_or(MetadataRejection::UnknownBroker(broker))?;
            change_for(
                image,
                MetadataCommand::RegisterBroker(Broker {
                    is_cordoned,
                    ..Broker::clone(known)
                }),
            )
        }
        MetadataCommand::ExcludeFromVoting {
            broker,
            is_excluded,
        } => {
            if !image.brokers.contains_key(&broker) {
                return Err(MetadataRejection::UnknownBroker(broker));
            }
            let record = VotingExclusionChanged {
                broker,
                is_excluded,
            };
            let is_change = image.excluded_from_voting.contains(&broker) != is_excluded;
            let change = is_change.then_some(ChangeKind::VotingExclusionChanged(record));
            Ok((change, MetadataOutput::Done))
        }
        MetadataCommand::RecordProgress(mut progress) => {
            for entry in &mut progress {
                let before = image.replica_progress.get(&entry.replica);
                entry.index = entry.index.max(before.map_or(0, |before| before.index));
            }
            progress.retain(|entry| image.replica_progress.get(&entry.replica) != Some(entry));
            let is_change = !progress.is_empty();
            let change = ChangeKind::ProgressRecorded(ProgressRecorded { progress });
            Ok((is_change.then_some(change), MetadataOutput::Done))
        }
        MetadataCommand::BootstrapFeatures(_) if !image.features.is_empty() => {
            Ok((None, MetadataOutput::Done))
        }
        MetadataCommand::BootstrapFeatures(levels) => {
            features::check_release(&levels).map_err(MetadataRejection::Feature)?;
            let change = ChangeKind::FeaturesChanged(FeaturesChanged { levels });
            Ok((Some(change), MetadataOutput::Done))
        }
        MetadataCommand::UpdateFeatures {
            controller,
            updates,
        } => {
            let levels = features::update(image, controller, &updates)
                .map_err(MetadataRejection::Feature)?;
            let is_change = !levels.is_empty();
            let change = ChangeKind::FeaturesChanged(FeaturesChanged { levels });
            Ok((is_change.then_some(change), MetadataOutput::Done))
        }
        MetadataCommand::CreateTopic(new) => {
            // This is a retry whose first response was lost with the previous controller.
            if let Some(created) = image.topic_by_id(&new.id) {
                return Ok((None, MetadataOutput::Topic(created.clone())));
            }
            let record = create_topic(image, new)?;
            let topic = Topic::from_record(&record)
                .map_err(|MetadataFault(reason)| MetadataRejection::InvalidPartitions(reason))?;
            Ok((
                Some(ChangeKind::TopicCreated(record)),
                MetadataOutput::Topic(Arc::new(topic)),
            ))
        }
        MetadataCommand::DeleteTopic(id) => {
            let topic = image
                .topic_by_id(&id)
                .ok_or(MetadataRejection::UnknownTopic)?;
            let id = id.as_bytes().to_vec();
            Ok((
                Some(ChangeKind::TopicDeleted(TopicDeleted { id })),
                MetadataOutput::Topic(topic.clone()),
            ))
        }
        MetadataCommand::AddPartitions {
            id,
            total,
            placement,
        } => {
            let topic = image
                .topic_by_id(&id)
                .ok_or(MetadataRejection::UnknownTopic)?;
            let is_manual = matches!(placement, Placement::Manual(_));
            let partitions = add_partitions(image, topic, total, placement)?;
            let added = PartitionsAdded {
                id: id.as_bytes().to_vec(),
                partitions,
                is_manual,
            };
            Ok((
                Some(ChangeKind::PartitionsAdded(added)),
                MetadataOutput::Done,
            ))
        }
        MetadataCommand::ChangeConfigs { resource, changes } => {
            change_configs(image, &resource, changes)
        }
        MetadataCommand::MarkCreated { broker, topics } => {
            let created = ChangeKind::ReplicasCreated(replicas_on(broker, topics));
            Ok((Some(created), MetadataOutput::Done))
        }
        MetadataCommand::ReplaceReplicas { broker, topics } => {
            let replaced = ChangeKind::ReplicasReplaced(replicas_on(broker, topics));
            Ok((Some(replaced), MetadataOutput::Done))
        }
        MetadataCommand::Reassign {
            id,
            partition,
            replicas,
        } => {
            let current = partition_of(image, &id, partition)?;
            // Pinning an internal topic keeps its coordinator from restoring the removed replicas.
            let is_internal = image
                .topic_by_id(&id)
                .is_some_and(|topic| topic.is_internal());
            let is_manual = replicas.as_ref().is_some_and(|target| {
                !only_resizes(current, target)
                    || (is_internal && target.len() < current.original_replicas().len())
            });
            let target = match replicas {
                Some(target) => {
                    placement::check_one(image, &target)?;
                    target
                }
                None if current.is_reassigning() => current.original_replicas(),
                None => return Err(MetadataRejection::NoReassignment),
            };
            let record = reassign(image, id, partition, &target)?;
            let record = record.map(|record| PartitionReassigned {
                is_manual,
                ..record
            });
            Ok((
                record.map(ChangeKind::PartitionReassigned),
                MetadataOutput::Done,
            ))
        }
        MetadataCommand::MovePartition {
            id,
            partition,
            is_pinned,
            from,
            to,
        } => {
            let current = partition_of(image, &id, partition)?;
            let has_same_pin = image
                .topic_by_id(&id)
                .is_some_and(|it| it.is_pinned == is_pinned);
            // The only change to a reassignment in progress is to cancel it.
            let is_interfering = current.is_reassigning() && to != current.original_replicas();
            if current.replicas != from || !has_same_pin || is_interfering {
                return Err(MetadataRejection::PartitionChanged);
            }
            let record = reassign(image, id, partition, &to)?;
            Ok((
                record.map(ChangeKind::PartitionReassigned),
                MetadataOutput::Done,
            ))
        }
        MetadataCommand::SetTopicPin { id, is_pinned } => {
            let topic = image
                .topic_by_id(&id)
                .ok_or(MetadataRejection::UnknownTopic)?;
            let id = id.as_bytes().to_vec();
            let change = ChangeKind::TopicPinChanged(TopicPinChanged { id, is_pinned });
            Ok((
                (topic.is_pinned != is_pinned).then_some(change),
                MetadataOutput::Done,
            ))
        }
        MetadataCommand::EndReassignment {
            id,
            partition,
            peers,
            last_peer,
        } => {
            let current = partition_of(image, &id, partition)?;
            let next = current.with_reassignment_completed();
            // The target may have changed again in the meantime.
            let is_target =
                current.is_reassigning() && next.peers == peers && last_peer == current.last_peer;
            Ok((
                is_target.then(|| reassignment_change(id, partition, &next)),
                MetadataOutput::Done,
            ))
        }
        MetadataCommand::ElectUncleanLeader {
            id,
            partition,
            surveyed,
            survivor,
            term,
        } => {
            let current = partition_of(image, &id, partition)?;
            let peer = surveyed.peer_of(survivor).unwrap_or(0);
            let next = unclean_election::decide(current, &surveyed, survivor, peer, term)?;
            let record = next.map(|next| assignment_record(id, partition, &next));
            Ok((
                record.map(ChangeKind::UncleanLeaderElected),
                MetadataOutput::Done,
            ))
        }
        MetadataCommand::AdoptStray(request) => {
            Ok((adoption::decide(image, &request)?, MetadataOutput::Done))
        }
        MetadataCommand::AllocateProducerIds => {
            let first = image.next_producer_id;
            let next = first
                .checked_add(PRODUCER_ID_BLOCK)
                .ok_or(MetadataRejection::ProducerIdsExhausted)?;
            let change = ChangeKind::ProducerIdsAllocated(ProducerIdsAllocated { next });
            Ok((Some(change), MetadataOutput::ProducerIds(first)))
        }
        MetadataCommand::ChangeQuotas(alterations) => {
            let changed = quotas::decide(&image.quotas, alterations);
            Ok((changed.map(ChangeKind::QuotasChanged), MetadataOutput::Done))
        }
        MetadataCommand::CreateAcls(acls) => {
            let changed = image.acls.decide_create(acls);
            Ok((changed.map(ChangeKind::AclsChanged), MetadataOutput::Done))
        }
        MetadataCommand::DeleteAcls(filters) => {
            let (changed, matches) = image.acls.decide_delete(&filters)?;
            Ok((
                changed.map(ChangeKind::AclsChanged),
                MetadataOutput::DeletedAcls(matches),
            ))
        }
        MetadataCommand::BootstrapScram(_) if !image.scram.decoy_secret().is_empty() => {
            Ok((None, MetadataOutput::Done))
        }
        MetadataCommand::ChangeScram(changed) | MetadataCommand::BootstrapScram(changed) => Ok((
            Some(ChangeKind::ScramChanged(changed)),
            MetadataOutput::Done,
        )),
    }
}

fn partition_of<'a>(
    image: &'a MetadataImage,
    id: &Uuid,
    partition: u32,
) -> Result<&'a Partition, MetadataRejection> {
    let topic = image
        .topic_by_id(id)
        .ok_or(MetadataRejection::UnknownTopic)?;
    let partition = topic.partitions.get(partition as usize);
    partition.ok_or(MetadataRejection::UnknownTopic)
}

/// Returns the record that starts a reassignment to `target`, unless nothing would change.
fn reassign(
    image: &MetadataImage,
    id: Uuid,
    partition: u32,
    target: &[BrokerId],
) -> Result<Option<PartitionReassigned>, MetadataRejection> {
    let current = partition_of(image, &id, partition)?;
    placement::check_accepting(
        image,
        target.iter().filter(|it| !current.replicas.contains(it)),
    )?;
    if !current.can_be_reassigned() && target != current.replicas {
        return Err(MetadataRejection::NotCreated(current.replicas.clone()));
    }
    let next = current.with_reassignment(target);
    let is_change = next.replicas != current.replicas
        || next.adding != current.adding
        || next.removing != current.removing;
    Ok(is_change.then(|| assignment_record(id, partition, &next)))
}

/// Returns whether `target` only adds or only removes replicas. That is how tools change the
/// replication factor, which says nothing about where the replicas should be.
fn only_resizes(current: &Partition, target: &[BrokerId]) -> bool {
    let original = current.original_replicas();
    let kept = target
        .iter()
        .filter(|broker| original.contains(broker))
        .count();
    original.len() != target.len() && kept == original.len().min(target.len())
}

fn reassignment_change(id: Uuid, partition: u32, next: &Partition) -> ChangeKind {
    ChangeKind::PartitionReassigned(assignment_record(id, partition, next))
}

fn assignment_record(id: Uuid, partition: u32, next: &Partition) -> PartitionReassigned {
    PartitionReassigned {
        id: id.as_bytes().to_vec(),
        partition,
        assignment: Some(next.record()),
        is_manual: false,
    }
}

fn replicas_on(broker: BrokerId, topics: BTreeMap<Uuid, Vec<u32>>) -> ReplicasCreated {
    let topics = topics.into_iter().map(|(id, partitions)| TopicReplicas {
        id: id.as_bytes().to_vec(),
        partitions,
    });
    let topics = topics.collect();
    ReplicasCreated { broker, topics }
}

fn create_topic(image: &MetadataImage, new: NewTopic) -> Result<TopicRecord, MetadataRejection> {
    if image.topics.contains_key(&new.name) {
        return Err(MetadataRejection::TopicExists(new.name));
    }
    if let Some(other) = image.topics.colliding(&new.name) {
        let other = other.to_owned();
        return Err(MetadataRejection::TopicCollides {
            name: new.name,
            other,
        });
    }
    if new.partitions == 0 {
        let reason = "a topic must have at least 1 partition";
        return Err(MetadataRejection::InvalidPartitions(reason.to_owned()));
    }
    let mut placement = new.placement;
    // Continue the round-robin of the existing partitions, so that small topics stay balanced.
    if let Placement::Automatic { seed, .. } = &mut placement {
        *seed = 0;
    }
    let is_pinned = matches!(placement, Placement::Manual(_));
    let first = u32::try_from(image.usage.partitions()).unwrap_or(0);
    let replicas = assign_replicas(image, first, new.partitions, placement, None)?;
    Ok(TopicRecord {
        id: new.id.as_bytes().to_vec(),
        name: new.name,
        partitions: partition_records(image, replicas),
        configs: new.configs,
        is_pinned,
    })
}

fn add_partitions(
    image: &MetadataImage,
    topic: &Topic,
    total: u32,
    placement: Placement,
) -> Result<Vec<PartitionRecord>, MetadataRejection> {
    let existing = topic.partitions.len() as u32;
    if total < existing {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "topic {} has {existing} partition(s), so {total} would not be an increase: the count \
             can only grow",
            topic.name
        )));
    }
    if total == existing {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "the partition count is already {existing}: the new count must be higher"
        )));
    }
    if topic.is_internal() {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "internal topic {} must keep its {existing} partition(s): the count determines where \
             each group or transactional ID is stored, so a change would hide their state",
            topic.name
        )));
    }
    let replication_factor = topic
        .partitions
        .first()
        .map(|first| first.target_members().count());
    let replicas = assign_replicas(
        image,
        existing,
        total - existing,
        placement,
        replication_factor,
    )?;
    Ok(partition_records(image, replicas))
}

fn assign_replicas(
    image: &MetadataImage,
    first: u32,
    count: u32,
    placement: Placement,
    replication_factor: Option<usize>,
) -> Result<Vec<Vec<BrokerId>>, MetadataRejection> {
    let (first, count) = (first as usize, count as usize);
    match placement {
        Placement::Automatic {
            replicas,
            seed,
            down,
        } => Ok(placement::place(
            image,
            &down,
            first..first + count,
            replicas.into(),
            seed,
        )?),
        Placement::Manual(replicas) => {
            if replicas.len() != count {
                return Err(placement::PlacementRejection::Assignment(format!(
                    "expected a replica assignment for each of the {count} new partition(s), but \
                     got {}",
                    replicas.len()
                ))
                .into());
            }
            placement::check(image, &replicas, replication_factor)?;
            placement::check_accepting(image, replicas.iter().flatten())?;
            Ok(replicas)
        }
    }
}

fn partition_records(image: &MetadataImage, replicas: Vec<Vec<BrokerId>>) -> Vec<PartitionRecord> {
    replicas
        .into_iter()
        .zip(image.next_group..)
        .map(|(replicas, group)| PartitionRecord {
            group,
            peers: (1..=replicas.len() as PeerId).collect(),
            last_peer: replicas.len() as PeerId,
            is_original: true,
            unclean_election: None,
            adding: Vec::new(),
            removing: Vec::new(),
            replicas,
            created: Vec::new(),
        })
        .collect()
}

fn change_configs(
    image: &MetadataImage,
    resource: &ConfigResource,
    changes: BTreeMap<String, Option<String>>,
) -> Result<(Option<ChangeKind>, MetadataOutput), MetadataRejection> {
    if let ConfigResource::Topic(id) = resource {
        image
            .topic_by_id(id)
            .ok_or(MetadataRejection::UnknownTopic)?;
    }
    let none = BTreeMap::new();
    let current = image.configs(resource).unwrap_or(&none);
    let mut record = ConfigsChanged {
        resource: Some(resource.record()),
        ..Default::default()
    };
    for (name, value) in changes {
        match value {
            Some(value) if current.get(&name) != Some(&value) => {
                record.set.insert(name, value);
            }
            None if current.contains_key(&name) => record.removed.push(name),
            _ => {}
        }
    }
    let is_change = !record.set.is_empty() || !record.removed.is_empty();
    Ok((
        is_change.then_some(ChangeKind::ConfigsChanged(record)),
        MetadataOutput::Done,
    ))
}

fn decode(row: &[u8]) -> Result<MetadataImage, MetadataFault> {
    let body = row.get(SnapshotHeader::LEN..).ok_or_else(|| {
        MetadataFault(format!(
            "the snapshot is truncated: it has only {} bytes",
            row.len()
        ))
    })?;
    let snapshot = MetadataSnapshot::decode(body)
        .map_err(|error| MetadataFault(format!("the snapshot cannot be decoded: {error}")))?;
    MetadataImage::from_snapshot(&snapshot)
}

fn decode_change(entry: &Entry) -> Result<Option<MetadataChange>, MetadataFault> {
    if entry.get_entry_type() != EntryType::EntryNormal || entry.data.is_empty() {
        return Ok(None);
    }
    MetadataChange::decode(&*entry.data)
        .map(Some)
        .map_err(|error| MetadataFault(format!("entry {} cannot be decoded: {error}", entry.index)))
}

impl StateMachine for MetadataStateMachine {
    type Command = MetadataCommand;
    type Output = MetadataOutput;
    type Rejection = MetadataRejection;
    type Fault = MetadataFault;

    fn prepare(
        &mut self,
        term: u64,
        command: MetadataCommand,
    ) -> Result<PreparedCommand<MetadataOutput>, MetadataRejection> {
        self.pending = None;
        let uncommitted = self
            .uncommitted
            .as_ref()
            .filter(|uncommitted| uncommitted.term == term)
            .ok_or(MetadataRejection::NotLeader { term })?;
        let (kind, output) = decide_within(&uncommitted.image, command, self.limits)?;
        let Some(kind) = kind else {
            // The no-op may depend on an uncommitted change, so wait for that to commit.
            let index = uncommitted.image.version;
            return Ok(PreparedCommand::After { index, output });
        };
        let change = MetadataChange { kind: Some(kind) };
        let data = Bytes::from(change.encode_to_vec());
        self.pending = Some(change);
        Ok(PreparedCommand::Entry {
            context: Bytes::new(),
            data,
            output,
        })
    }

    fn rejection_depends_on(&self) -> u64 {
        self.uncommitted
            .as_ref()
            .map_or(0, |uncommitted| uncommitted.image.version)
    }

    fn proposed(&mut self, _term: u64, index: u64) {
        let (Some(uncommitted), Some(change)) = (&mut self.uncommitted, self.pending.take()) else {
            debug_assert!(false, "entry {index} was proposed without being prepared");
            return;
        };
        // This cannot fail, because `decide` produced the change from this same image.
        let applied = uncommitted.image.apply(index, &change);
        debug_assert!(applied.is_ok(), "{applied:?}");
    }

    fn become_leader(&mut self, term: u64, unapplied: &[Entry]) {
        let mut image = (**self.image.borrow()).clone();
        for entry in unapplied {
            let applied = decode_change(entry).and_then(|change| match change {
                Some(change) => image.apply(entry.index, &change),
                None => Ok(()),
            });
            if applied.is_err() {
                // Applying this entry will fault the replica. Until then, reject all commands.
                self.uncommitted = None;
                return;
            }
        }
        self.pending = None;
        self.uncommitted = Some(UncommittedState { term, image });
    }

    fn become_follower(&mut self, _term: u64, _leader: PeerId) {
        self.uncommitted = None;
        self.pending = None;
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), MetadataFault> {
        let Some(change) = decode_change(entry)? else {
            return Ok(());
        };
        let mut applied = Ok(());
        // The image's maps are only copied if a reader currently holds it.
        self.image
            .send_modify(|image| applied = Arc::make_mut(image).apply(entry.index, &change));
        applied
    }

    fn persisted(&mut self, _index: u64) {}

    fn snapshot(&mut self) -> Result<Bytes, MetadataFault> {
        let header = SnapshotHeader {
            next_offset: Offset(0),
            log_start: Offset(0),
        };
        let mut out = header.encode().to_vec();
        let encoded = self.image.borrow().to_snapshot().encode(&mut out);
        encoded.map_err(|error| MetadataFault(error.to_string()))?;
        Ok(out.into())
    }

    fn restore(&mut self, snapshot: &raft::eraftpb::Snapshot) -> Result<(), MetadataFault> {
        let image = decode(&snapshot.data)?;
        self.uncommitted = None;
        self.pending = None;
        self.image.send_replace(Arc::new(image));
        Ok(())
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
